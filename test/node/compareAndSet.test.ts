/** A compare-and-set that expects a certain write, although its block has other writes of the key. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { KvOperation } from "../../src/client/index.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { type SoleNode, startSoleNode } from "../fixtures/soleNode.ts";
import { block } from "../client/streamedBlocks.ts";
import { json, VirtualNodes } from "../client/virtual.ts";

let root = "";
let node: SoleNode;

beforeAll(async () => {
  root = scratchDirectory();
  node = await startSoleNode(join(root, "kv"));
  await node.client.submit(put("first"));
});
afterAll(async () => {
  await node.stop();
});

interface Written {
  readonly id: string;
  readonly height: number;
  readonly index: number;
  readonly receipt: { readonly version: number };
}

const put = (key: string): KvOperation => ({ put: { key, value: "same" } });

/** Submits transactions again and again, until they are the first of one block. */
async function writeInOneBlock({ client }: SoleNode, ...transactions: readonly (KvOperation | KvOperation[])[]) {
  for (;;) {
    const outcomes = (await client.submitMany(transactions)) as readonly Written[];
    const height = outcomes[0]?.height ?? 0;
    if (outcomes.every((each, index) => each.height === height && each.index === index))
      return { height, ids: outcomes.map(({ id }) => id), versions: outcomes.map(({ receipt }) => receipt.version) };
  }
}

const inOneBlock = async (...operations: readonly KvOperation[]) => (await writeInOneBlock(node, ...operations)).ids;

async function swaps(key: string, id = ""): Promise<unknown> {
  const expectedVersion = await node.client.kvVersionAfter(key, id);
  const outcome = await node.client.submit({ compareAndSet: { key, expectedVersion, value: "swapped" } });
  return "receipt" in outcome && typeof outcome.receipt === "object" && outcome.receipt.ok;
}

test.each([
  ["a put", (key: string) => [put(key)]],
  ["a deletion and a put", (key: string) => [{ delete: { key } }, put(key)]],
  ["a put beside another key", (key: string) => [[put(`${key} too`), put(key)]]],
])("The version in a receipt does not match after %s in the same block", async (key, listLater) => {
  const { height, versions } = await writeInOneBlock(node, put(key), ...listLater(key));
  expect(versions).toEqual(versions.map((_, index) => index * 100_000_000_000 + height));
  expect((await node.client.kvGet(key))?.version).toBe(versions.at(-1));
  const results = [];
  for (const expectedVersion of versions)
    results.push(await node.client.submit({ compareAndSet: { key, expectedVersion, value: "swapped" } }));
  expect(results).toMatchObject(versions.map((_, at) => ({ receipt: { ok: at === versions.length - 1 } })));
});

test("Before rules 9, the writes of a block share a version, and only kvVersionAfter tells them apart", async () => {
  const old = await startSoleNode(join(root, "old"), undefined, undefined, 8);
  try {
    const { height, ids, versions } = await writeInOneBlock(old, put("a"), put("a"));
    expect(versions).toEqual([height, height]);
    const expected = await Promise.all(ids.map((id) => old.client.kvVersionAfter("a", id)));
    expect(expected).toEqual([Number.MAX_SAFE_INTEGER, height]);
  } finally {
    await old.stop();
  }
});

test("Of two writes in one block only the later one can be swapped, and only once", async () => {
  const [earlier, later] = await inOneBlock(put("a"), put("a"));
  expect([await swaps("a", earlier), await swaps("a", later), await swaps("a", later)]).toEqual([false, true, false]);
});

test("A failed compare-and-set and a write of a longer key replace nothing, and are not a write of the key", async () => {
  const [mine, failed, longer] = await inOneBlock(
    put("b"),
    { compareAndSet: { key: "b", expectedVersion: 0, value: "" } },
    put("bb"),
  );
  expect([await swaps("b", failed), await swaps("b", longer), await swaps("b", mine)]).toEqual([false, false, true]);
});

test("`cairn kv put --if-write` does the same", async () => {
  const ids = await inOneBlock(put("c"), put("c"));
  const statuses = [];
  for (const id of ids)
    statuses.push((await answerOf(["kv", "put", "c", "x", "--if-write", id, "--url", node.url], root)).status);
  expect(statuses).toEqual([1, 0]);
});

test("`cairn kv put --if-version` takes the version of a second write in a block", async () => {
  await inOneBlock(put("d"), put("d"));
  const version = String((await node.client.kvGet("d"))?.version);
  expect((await answerOf(["kv", "put", "d", "x", "--if-version", version, "--url", node.url], root)).status).toBe(0);
});

test("An unknown transaction is an error", async () => {
  await expect(node.client.kvVersionAfter("a", "0".repeat(64))).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
});

test("A block that may still be undone gives no version", async () => {
  const id = "1".repeat(64);
  const transaction = { id, index: 0, bytes: "", operations: [put("a")] };
  const placed = { id, status: "included", height: 5, index: 0, blockId: id, transaction };
  const reversible = {
    ...block(5),
    status: "pending",
    transactions: [transaction],
    receipts: [{ ok: true, version: 5 }],
  };
  const nodes = new VirtualNodes({ a: ({ path }) => json(path === "/v1/blocks/5" ? reversible : placed) });
  await expect(nodes.run(nodes.client().kvVersionAfter("a", id))).rejects.toMatchObject({ code: "BEHIND" });
});
