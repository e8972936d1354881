/** Proofs of as many bytes as a node puts into one: verifiers take them. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, it } from "vitest";
import { z } from "zod";
import { application, collection } from "../../../src/application/index.ts";
import { LightClient } from "../../../src/client/light/index.ts";
import { LIST_BYTES } from "../../../src/directory/httpLimits.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { type SoleNode, startSoleNode } from "../../fixtures/soleNode.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const MIB = 1024 * 1024;
const FILES = application("files", { pages: collection<string>(), books: collection<string>() }).operation(
  "fill",
  z.object({ to: z.enum(["pages", "books"]), count: z.number(), bytes: z.number() }),
  ({ to, count, bytes }, state) => {
    for (let at = 0; at < count; at++) state[to].set(`${at}`, "x".repeat(bytes));
  },
);

let root = "";
let node: SoleNode;

beforeAll(async () => {
  root = scratchDirectory();
  node = await startSoleNode(join(root, "files"), FILES);
  const { client } = node;
  for (const fill of [
    { to: "pages", count: 13, bytes: MIB } as const,
    { to: "books", count: 1, bytes: 13 * MIB } as const,
  ])
    await client.submit(await client.for(FILES).prepare({ fill }));
});
afterAll(() => node.stop());

it("A proven page of large entries ends with the entry that reaches the size limit", async () => {
  const light = await LightClient.open(node.genesis, [node.url], { timeoutMs: 60_000 });
  const { entries, more } = await light.entries("pages");
  expect([entries.length, more]).toEqual([LIST_BYTES / MIB, true]);
});

it(
  "The light client accepts a single entry that is larger than the size limit of a page",
  { tags: ["release"] },
  async () => {
    const light = await LightClient.open(node.genesis, [node.url], { timeoutMs: 60_000 });
    expect((await light.entry<string>("books", "0")).value?.length).toBe(13 * MIB);
  },
);

it("A saved answer with a full page can be checked", { tags: ["release"] }, async () => {
  const file = join(root, "page.json");
  writeFileSync(file, await (await fetchAsOwner(`${node.url}/v1/collections/pages?proof=true`)).text());
  const { status, err } = await answerOf(["tx", "verify", file, "--genesis", node.genesisFile], root);
  expect(status, err).toBe(0);
});
