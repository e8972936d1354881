/** Files of snapshots that producers have signed. */
import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, it } from "vitest";
import { utf8 } from "../../base/bytes.ts";
import { verifyNode } from "../inspect/verifyNode.ts";
import { createKvApplication } from "../../src/kv/kv.ts";
import { generateNodeKey, type NodeKey } from "../../src/directory/keys.ts";
import { createSnapshotVerifier, installSnapshot } from "../../src/snapshot/installSnapshot.ts";
import { SignedSnapshotVerifier } from "../../src/snapshot/snapshotVerifier.ts";
import { readSnapshot, type SnapshotRecord, writeSnapshot } from "../../src/snapshot/snapshotFile.ts";
import { getProofPath, getSnapshotDir, getSnapshotPath } from "../../src/storage/storedSnapshot.ts";
import { readSignedOrCurrentSnapshot, readUpToDateSnapshot } from "../../src/snapshot/takeSnapshot.ts";
import { chainOf, directoryOf, fillNode, proofOf, snapshotOf, startIn, transactionOf } from "../node/filledNode.ts";
import { ALL_KEYS, makeChain, SMALL_CHAIN } from "../fixtures/makeChain.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const BLOCKS = 240;
const root = scratchDirectory();
const source = join(root, "source");
const kv = createKvApplication();

/** Gives a node a snapshot that this key has signed. */
function prove(dir: string, key: Pick<NodeKey, "publicKey" | "sign">, height = BLOCKS): void {
  mkdirSync(getSnapshotDir(dir), { recursive: true });
  const { root: made } = snapshotOf(dir, height, getSnapshotPath(dir, height));
  writeFileSync(getProofPath(dir, height), proofOf(made, chainOf(dir).chainId, key));
}

beforeAll(async () => {
  await fillNode(source, BLOCKS, { "p2p.listen": "127.0.0.1:0" });
  prove(source, directoryOf(source).key);
});

async function recordsOf(dir = source): Promise<SnapshotRecord[]> {
  const records: SnapshotRecord[] = [];
  for await (const record of readSnapshot(writeSnapshot(readSignedOrCurrentSnapshot(dir)))) records.push(record);
  return records;
}

async function* from(records: readonly SnapshotRecord[]): AsyncGenerator<SnapshotRecord, void, undefined> {
  yield* records;
}

async function check(records: readonly SnapshotRecord[]): Promise<SignedSnapshotVerifier> {
  const reader = from(records);
  const opened = await createSnapshotVerifier(reader, () => kv);
  if (!(opened instanceof SignedSnapshotVerifier)) throw new Error("it is not proven");
  for await (const record of reader) opened.verifyRecord(record);
  opened.finish();
  return opened;
}

it("a proven snapshot is checked by the genesis alone", async () => {
  expect(await check(await recordsOf())).toMatchObject({ height: BLOCKS, blocks: 122, entries: 3 * BLOCKS + 1 });
});

it("a node that is made of a proven snapshot continues the chain, and gives the snapshot to others", async () => {
  const dir = join(root, "restored");
  const node = { key: generateNodeKey(), settings: { "p2p.listen": "127.0.0.1:0" } };
  const options = { node, resolveApplication: () => kv, onProgress: () => undefined };
  expect(await installSnapshot(dir, from(await recordsOf()), options)).toMatchObject({ ok: true });
  expect(await verifyNode(dir)).toMatchObject({ ok: true, blocks: 122 });
  expect(await recordsOf(dir)).toEqual(await recordsOf());
  const running = await startIn(dir);
  expect(running.api.status()).toMatchObject({ irreversible: { height: BLOCKS }, node: { role: "follower" } });
  expect(running.api.read(utf8("first"), "irreversible")).toBeDefined();
  await running.stop();
});

it("a backup has writes after the proven snapshot, although their state is not signed", async () => {
  const kindOf = async (dir: string) => (await readUpToDateSnapshot(dir).next()).value?.kind;
  expect(await kindOf(source)).toBe("offer");
  const dir = join(root, "later");
  cpSync(source, dir, { recursive: true });
  const node = await startIn(dir);
  await expect.poll(() => node.api.status().consensus.leader).toBeTruthy();
  const [late] = await node.api.submit([transactionOf("late", Date.now() + 50_000)], "irreversible", 60_000);
  expect(late).toMatchObject({ status: "irreversible" });
  await node.stop();
  expect(await kindOf(dir)).toBe("head");
});

it("a file proves more changes than an offer holds, and a reader of format 3 gets the unsigned state then", async () => {
  const dir = join(root, "changed");
  const changes = Array.from({ length: 257 }, (_, i) => ({ height: 2 + 2 * i, producers: [i === 256 ? 5 : i % 2] }));
  const blocks = 520;
  await makeChain(dir, {
    ...SMALL_CHAIN,
    blocks,
    transactionsPerBlock: 1,
    blocksPerCertificate: 1,
    reversible: 0,
    changes,
  });
  prove(dir, ALL_KEYS[5], blocks);
  const records = await recordsOf(dir);
  expect(await check(records)).toMatchObject({ height: blocks });
  const { certificate } = records[0].offer.steps[100];
  certificate[certificate.length - 1] ^= 1;
  await expect(check(records)).rejects.toThrow("a signature does not hold");
});

describe("a proven snapshot is refused", () => {
  it("when somebody else has signed it", async () => {
    const dir = join(root, "forged");
    cpSync(source, dir, { recursive: true });
    prove(dir, generateNodeKey());
    await expect(recordsOf(dir).then(check)).rejects.toThrow("no quorum of the producers has signed it");
  });

  it.each([
    [
      "a part is changed",
      "part",
      (bytes: Uint8Array) => void (bytes[bytes.length - 1]! ^= 1),
      "not what the producers",
    ],
    ["a block is changed", "block", (bytes: Uint8Array) => void (bytes[100]! ^= 1), "block|decode"],
  ])("when %s", async (_, kind, change, words) => {
    const records = structuredClone(await recordsOf());
    const record = records.findLast((each) => each.kind === kind)!;
    change((record.kind === "part" ? record.part : (record as { block: Uint8Array }).block) as Uint8Array);
    await expect(check(records)).rejects.toThrow(new RegExp(words));
  });

  it("when a block is missing", async () => {
    const records = await recordsOf();
    const blocks = records.filter(({ kind }) => kind === "block");
    for (const missing of [blocks[0], blocks[50], blocks.at(-1)])
      await expect(check(records.filter((each) => each !== missing))).rejects.toThrow("block");
  });
});
