import { describe, expect, test } from "vitest";
import { z } from "zod";
import { fromBinaryString } from "../../base/bytes.ts";
import { application, collection, type Key } from "../../src/application/index.ts";
import { encodePayload } from "../../src/application/json.ts";
import { contextOf } from "../fixtures/naiveChain.ts";
import { appOf, FakeNode, testGenesis } from "./fakeNode.ts";

const ANN = "ab".repeat(32);
const idOf = (height: number): string => String(height).repeat(64);
const ASSETS = application("assets", {
  assets: collection<unknown, Key>().versioned(),
  cars: collection().versioned(),
  authorNames: collection(),
}).operation("set", z.any(), ([name, key, value], state) => {
  const entries = state[name as "assets"];
  if (value === null) entries.delete(key);
  else entries.set(key, value);
});

/** A node whose state was written by these transactions, one in each block. */
function nodeWith(...transactions: readonly (readonly unknown[])[][]): FakeNode {
  const node = new FakeNode(testGenesis({ application: { name: "assets", initialState: {} } }));
  node.description = ASSETS.describe();
  const state = {
    get: (key: string) => node.state.get(key)?.value,
    range: () => [],
    put: (key: string, value: Uint8Array) => void node.state.set(key, { key: fromBinaryString(key), value }),
    delete: (key: string) => void node.state.delete(key),
  };
  ASSETS.initialize(null, state, 1);
  for (const [index, writes] of transactions.entries()) {
    const context = {
      ...contextOf(index + 1, 1_000 * (index + 1), 1),
      author: ANN,
      transactionId: () => idOf(index + 1),
    };
    ASSETS.execute(encodePayload(writes.map((set) => ({ set }))), state, context);
  }
  return node;
}

const NODE = nodeWith(
  [
    ["assets", "a", 1],
    ["authorNames", ANN, { name: "ann" }],
  ],
  [["assets", "a", 2]],
  [
    ["cars", "z", 0],
    ["assets", "a", null],
    ["assets", ["b", 7], "new"],
  ],
);

async function get(url: string, node = NODE) {
  const answer = await (await appOf(node)).inject(url);
  return { status: answer.statusCode, ...answer.json() };
}

describe("The history of an entry", () => {
  const HISTORY = '/v1/collections/assets/history?key="a"';

  test("comes in pages, with the names of the authors", async () => {
    expect(await get(`${HISTORY}&limit=2`)).toMatchObject({
      versions: [
        { number: 3, deleted: true, transaction: idOf(3), authorName: "ann" },
        { number: 2, value: 2 },
      ],
      count: 3,
      next: 2,
    });
    expect(await get(`${HISTORY}&limit=2&before=2`)).toMatchObject({ versions: [{ value: 1 }], next: null });
    expect(await get("/v1/collections")).toMatchObject({ versioned: ["assets", "cars"] });
  });

  test.each([
    ["time=2999", [{ value: 2 }]],
    ["time=1970-01-01T01:00:01%2B01:00", [{ value: 1 }]],
    ["height=0", []],
  ])("begins with the version that was in force at %s", async (moment, versions) => {
    expect(await get(`${HISTORY}&limit=1&${moment}`)).toMatchObject({ versions });
  });

  test.each([
    [`${HISTORY}&time=Tuesday`, "INVALID_REQUEST"],
    [`${HISTORY}&height=1000`, "BEHIND"],
    ["/v1/collections/assets/history?key=a", "INVALID_REQUEST"],
    ['/v1/collections/authorNames/history?key="a"', "NO_HISTORY"],
  ])("is refused for %s", async (url, code) => {
    expect(await get(url)).toMatchObject({ error: { code } });
  });

  test("ends a page at 8 MiB", async () => {
    const node = nodeWith(...Array.from("abcdefghi", (letter) => [["assets", "a", letter.repeat(1024 * 1024)]]));
    const { versions, next } = await get(HISTORY, node);
    expect([versions.length, next]).toEqual([8, 2]);
  });
});

test("The changes of a transaction come in pages, with the values before and after", async () => {
  const url = `/v1/transactions/${idOf(3)}/changes?limit=2`;
  const { changes, next } = await get(url);
  expect(changes).toEqual([
    { collection: "assets", key: "a", number: 3, before: 2 },
    { collection: "assets", key: ["b", 7], number: 1, after: "new" },
  ]);
  expect(await get(`${url}&cursor=${next}`)).toMatchObject({
    changes: [{ collection: "cars", after: 0 }],
    next: null,
  });
  expect(await get(`/v1/transactions/${idOf(9)}/changes`)).toMatchObject({ changes: [], next: null });
});
