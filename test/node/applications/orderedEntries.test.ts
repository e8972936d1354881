/** Lists of a collection by an index, by a value, and in descending order, on a running node. */
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { z } from "zod";
import { application, collection } from "../../../src/application/index.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const OWNERS = ["ann", "anna", "ann\0x", "bob"];
const ALL = Array.from({ length: 240 }, (_, key) => ({ key, value: { owner: OWNERS[key % 4]!, size: key % 3 } }));
const lots = collection<{ owner: string; size: number }, number>()
  .index("owner", ({ owner, size }) => [owner, size])
  .counted();
const node = await startSoleNode(
  join(scratchDirectory(), "node"),
  application("lots", { lots }).genesis(z.unknown(), (_, state) =>
    ALL.forEach(({ key, value }) => state.lots.set(key, value)),
  ),
);
afterAll(() => node.stop());

const get = async (query: string) =>
  JSON.parse(await (await fetchAsOwner(`${node.url}/v1/collections${query}`)).text());

async function keysOf(query: string, limit: number): Promise<number[]> {
  const keys: number[] = [];
  for (
    let page = await get(`/lots?${query}&limit=${limit}`);
    ;
    page = await get(`/lots?${query}&limit=${limit}&cursor=${page.next}`)
  ) {
    expect(page.entries.length).toBe(page.next === null ? Math.min(limit, page.entries.length) : limit);
    for (const { key, value } of page.entries) expect(value).toEqual(ALL[keys[keys.push(key) - 1]!]!.value);
    if (page.next === null) return keys;
  }
}

const byOwner = ALL.toSorted(({ value: a }, { value: b }) =>
  a.owner === b.owner ? a.size - b.size : a.owner < b.owner ? -1 : 1,
);

it.each([
  ["index=owner", byOwner],
  ["index=owner&prefix=an", byOwner.filter(({ value }) => value.owner !== "bob")],
  ['index=owner&value="ann"', byOwner.filter(({ value }) => value.owner === "ann")],
  ['index=owner&value=["bob",2]', byOwner.filter(({ value }) => value.owner === "bob" && value.size === 2)],
  ['index=owner&value="nobody"', []],
  ["value=7", [ALL[7]!]],
  ["value=[]", ALL],
])("The pages of %s have each entry once, in both directions", async (query, entries) => {
  const keys = entries.map(({ key }) => key);
  for (const limit of [20, 1000]) {
    expect(await keysOf(query, limit)).toEqual(keys);
    expect(await keysOf(`${query}&reverse=true`, limit)).toEqual(keys.toReversed());
  }
});

it("A node names the indexes, and each entry's value in the index", async () => {
  expect((await get("")).indexes).toEqual({ lots: ["owner"] });
  expect((await get("/lots?index=owner&limit=1")).entries[0].indexed).toEqual(["ann", 0]);
});

it.each([
  ["index=size", "it has owner"],
  ["index=owner&proof=true", "cannot be used with"],
  ["reverse=true&key=1", "cannot be used with"],
  ["value=ann", "a string in quotes"],
  ["value={}", "value: a key is"],
  ["value=1&prefix=a", "either value or prefix"],
])("The parameters %s are refused with their reason", async (query, words) => {
  expect((await get(`/lots?${query}`)).error).toMatchObject({
    code: "INVALID_REQUEST",
    message: expect.stringContaining(words),
  });
});
