/** Snapshots on a full disk. */
import { cpSync, mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, expect, it } from "vitest";
import type { Input } from "../../consensus/replica/types.ts";
import { signedRootMessage } from "../../consensus/snapshotProof.ts";
import { SILENT } from "../../src/system/logging.ts";
import { SnapshotManager } from "../../src/node/disk/snapshotManager.ts";
import { SnapshotDownloadStore } from "../../src/snapshot/snapshotDownloadStore.ts";
import { StoredSnapshot } from "../../src/storage/storedSnapshot.ts";
import { ChainReader } from "../../src/storage/chain/chainReader.ts";
import { chainOf, fillNode, snapshotOf } from "../node/filledNode.ts";
import { useSmallDisk } from "../storage/smallDisk.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const BLOCKS = 20;
const root = scratchDirectory();
const source = join(root, "source");
const value = "x".repeat(900_000);
beforeAll(() => fillNode(source, BLOCKS, {}, { a: value, b: value, c: value }));

const disk = useSmallDisk(32);
const onDisk = it.skipIf(!disk.isThere);

/** Collects the log, and can wait for a line. */
function listen() {
  const lines: string[] = [];
  let wake = (): void => undefined;
  const write = (_level: string, _layer: string, message: string): void => {
    lines.push(message);
    wake();
  };
  const heard = async (words: string): Promise<void> => {
    while (!lines.some((line) => line.includes(words))) await new Promise<void>((resolve) => (wake = resolve));
    lines.length = 0;
  };
  return { log: { ...SILENT, write }, heard };
}

onDisk("a snapshot that has no room is left out, and leaves nothing; the next one is made", async () => {
  const dir = join(disk.dir, "node");
  cpSync(source, dir, { recursive: true });
  const { log, heard } = listen();
  const { promise, resolve } = Promise.withResolvers<unknown>();
  const host = {
    step: resolve,
    getSyncTargetHeight: () => BLOCKS,
    built: expect.unreachable,
    failed: expect.unreachable,
  };
  const held = { first: 1, count: BLOCKS };
  const snapshots = SnapshotManager.open(chainOf(dir), { snapshotEveryMs: 1_000 }, held, log, host)!;
  const flush = { height: BLOCKS, id: "", changes: [], blocks: [], isSnapshotDue: true as const };
  disk.fill();
  snapshots.onBeforeFlush(flush);
  await new Promise<void>((goOn) => snapshots.onFlushed(BLOCKS, goOn));
  await heard("no snapshot is made");
  expect(readdirSync(join(dir, "snapshots"))).toEqual([]);
  disk.makeRoom();
  snapshots.onBeforeFlush(flush);
  await new Promise<void>((goOn) => snapshots.onFlushed(BLOCKS, goOn));
  expect(await promise).toMatchObject({ kind: "snapshotMade", root: { height: BLOCKS } });
  await snapshots.stop();
});

onDisk("a node that joins waits for room, and goes on by itself", async () => {
  const file = join(root, "snapshot");
  const { root: made, hashes } = snapshotOf(source, BLOCKS, file);
  const dir = join(disk.dir, "node");
  mkdirSync(dir);
  const { log, heard } = listen();
  const { promise: built, resolve } = Promise.withResolvers<string>();
  const { promise: ready, resolve: isReady } = Promise.withResolvers<unknown>();
  const kept = new Set<number>();
  const step = (input: Input): void => {
    if (input.kind === "joinReady") isReady(input);
    if (input.kind === "partKept") kept.add(input.index);
  };
  const failed = (error: Error): never => expect.fail(error.message);
  const joining = new SnapshotDownloadStore({ ...chainOf(source), dir }, log, {
    step,
    onDatabasesBuilt: resolve,
    onFatalError: failed,
  });
  joining.onEffect({ kind: "join", proof: signedRootMessage.encode({ root: made, signatures: [] }), hashes });
  await ready;
  disk.fill();
  const snapshot = StoredSnapshot.open(file);
  for (const [index, part] of [...snapshot.readParts()].entries()) joining.onEffect({ kind: "keepPart", index, part });
  snapshot.close();
  const chain = ChainReader.open(source);
  joining.onEffect({ kind: "keepBlocks", blocks: chain.readRange(1, BLOCKS) });
  chain.close();
  await heard("no space left");
  expect(kept.size).toBe(0);
  disk.makeRoom();
  await expect.poll(() => kept.size).toBe(made.parts);
  disk.fill();
  joining.onEffect({ kind: "install" });
  await heard("no space left");
  disk.makeRoom();
  expect(await built).toBe(join(dir, "joining"));
  await joining.stop();
});
