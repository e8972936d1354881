/** The rows of the table: nodes that have come about in different ways, inside the test's own process. */
import { cpSync, existsSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, vi } from "vitest";
import type { Application } from "../../chain/execution/application.ts";
import { hashSnapshotRoot, signedRootMessage } from "../../consensus/snapshotProof.ts";
import { SILENT, startHttp } from "../../src/index.ts";
import type { NodeApi } from "../../src/node/apiTypes.ts";
import { SnapshotManager } from "../../src/node/disk/snapshotManager.ts";
import { BackfillService } from "../../src/node/disk/backfillService.ts";
import { makeSnapshot } from "../../src/snapshot/makeSnapshot.ts";
import { SnapshotFolder } from "../../src/snapshot/snapshotFolder.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { deleteBlocks } from "../fixtures/deleteBlocks.ts";
import { ALL_KEYS } from "../fixtures/makeChain.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { chainOf, directoryOf, startIn } from "../node/filledNode.ts";
import type { Lack } from "./cells.ts";

export let root = scratchDirectory();

/** Returns a path in the test file's directory. A worker loads this module once, so each file makes a new one. */
export function at(...names: string[]): string {
  if (!existsSync(root)) root = scratchDirectory();
  return join(root, ...names);
}

/** Runs a command that has to succeed. @returns its output */
export async function cairn(line: string): Promise<string> {
  const { status, out, err } = await answerOf(line.split(" "), at());
  expect(status, `cairn ${line}: ${out}${err}`).toBe(0);
  return out;
}

interface Running {
  readonly url: string;
  readonly api: NodeApi;
  stop(): Promise<void>;
}

/** The nodes that run, by the names of their directories. */
export const running = new Map<string, Running>();

export async function start(name: string): Promise<Running> {
  const node = await startIn(at(name));
  const { http: settings } = directoryOf(at(name)).config;
  const http = await startHttp(node.api, { ...settings, port: 0, log: SILENT });
  const started = { url: http.url, api: node.api, stop: () => http.close().then(() => node.stop()) };
  running.set(name, started);
  return started;
}

export async function stop(...names: string[]): Promise<void> {
  await Promise.all(names.map(async (name) => running.get(name)?.stop()));
  for (const name of names) running.delete(name);
}

/** Waits until a running node has a block as irreversible, with its certificate. */
export async function reached(name: string, height: number): Promise<void> {
  const newest = () => running.get(name)?.api.blocks(height, 1)[0];
  await vi.waitFor(
    () => expect(newest()?.certificate, `The certificate of block ${height} on ${name}`).toBeDefined(),
    60_000,
  );
}

/** Makes a follower on the databases of a chain of `makeChain`. */
export async function followerOn(chain: string, name: string, flags: string): Promise<void> {
  await cairn(`join ${name} ${chain}/genesis.json --yes ${flags}`);
  cpSync(at(chain), at(name), { recursive: true });
}

/**
 * Gives a directory the snapshot of its state, signed by its producers.
 * @param expiryAheadMs time for which the snapshot has blocks; default: the chain's limit
 */
export async function signSnapshot(
  name: string,
  height: number,
  producers: number[],
  expiryAheadMs?: number,
  application?: Application,
) {
  const chain = chainOf(at(name), application);
  const folder = SnapshotFolder.open(at(name), Number.POSITIVE_INFINITY, SILENT);
  const file = folder.getTemporaryPath(height);
  makeSnapshot({ ...chain, ...(expiryAheadMs && { expiryAheadMs }), height, file });
  const snapshot = await folder.add(file, height);
  const signatures = producers
    .map((index) => ALL_KEYS[index]!)
    .map((key) => ({ signer: key.publicKey, signature: key.sign(hashSnapshotRoot(chain.chainId, snapshot)) }))
    .sort((a, b) => a.signer.localeCompare(b.signer));
  await folder.addProof(height, signedRootMessage.encode({ root: snapshot, signatures }));
  folder.close();
}

export interface Row {
  readonly kind: string;
  /** Makes the directory. @param flags the addresses of a new node and of its peer */
  readonly make: (name: string, flags: string) => Promise<unknown>;
  /** Things that the node lacks for good. */
  readonly lacks?: readonly Lack[];
  /** Things that it lacks until a further block comes. */
  readonly lacksWhileIdle?: readonly Lack[];
  /** Things that it lacks until it has had a link. */
  readonly lacksAtFirst?: readonly Lack[];
  /** Whether the node gets its chain from a peer, so that its directory lacks it before its start. */
  readonly fetches?: "blocks" | "a snapshot";
}

const restoredSnapshot = (from: string, flag: string) => async (name: string, flags: string) => {
  await cairn(`snapshot create ${from} --out ${name}.snapshot${flag}`);
  await cairn(`snapshot restore ${name}.snapshot ${name} --trust-source --genesis idle/genesis.json ${flags}`);
};
const empty = (name: string, flags: string) => cairn(`join ${name} idle/genesis.json --yes ${flags}`);

/**
 * The rows are made from these directories: `idle` has the chain, `earlier` and `away` a beginning of it. `signed` has a signed
 * snapshot, too, and `middle` one of a longer beginning. The snapshot of `young` has all blocks, as that of a chain in its first minute has.
 */
export const ROWS: readonly Row[] = [
  { kind: "has all blocks", make: (name, flags) => followerOn("idle", name, flags) },
  { kind: "caught up across changes of producers, engine and rules", make: empty, fetches: "blocks" },
  {
    kind: "joined by a snapshot",
    make: empty,
    fetches: "a snapshot",
    lacks: ["old blocks"],
    lacksWhileIdle: ["newest receipts"],
  },
  {
    kind: "has a gap, because it had blocks before it joined by a snapshot",
    make: (name, flags) => followerOn("away", name, flags),
    fetches: "a snapshot",
    lacks: ["old blocks", "blocks after its archive"],
    lacksWhileIdle: ["newest receipts"],
  },
  {
    kind: "was restored from a backup",
    make: async (name, flags) => {
      await cairn("backup create earlier backup");
      await cairn("backup create idle backup");
      await cairn(`backup restore backup ${name} --genesis idle/genesis.json ${flags}`);
    },
  },
  {
    kind: "was restored from a backup that begins with a snapshot",
    make: async (name, flags) => {
      deleteBlocks(at("middle"), 10);
      await cairn("backup create middle based");
      // A node with all blocks would fill the gap.
      cpSync(at("idle"), at("idlePruned"), { recursive: true });
      deleteBlocks(at("idlePruned"), 10);
      await cairn("backup create idlePruned based");
      await cairn("backup verify based");
      await cairn(`backup restore based ${name} --genesis idle/genesis.json ${flags}`);
    },
    lacks: ["old blocks"],
  },
  {
    kind: "was restored from a signed snapshot",
    make: restoredSnapshot("signed", " --signed"),
    lacks: ["old blocks"],
    lacksWhileIdle: ["newest receipts"],
    lacksAtFirst: ["certificate"],
  },
  {
    kind: "was restored from a signed snapshot of a young chain",
    make: restoredSnapshot("young", " --signed"),
    lacks: ["old receipts"],
    lacksWhileIdle: ["newest receipts"],
    lacksAtFirst: ["certificate"],
  },
  {
    kind: "was restored from an unsigned snapshot",
    make: restoredSnapshot("idle", ""),
    lacks: ["old blocks", "first blocks and a signed snapshot"],
  },
  {
    kind: "is pruned",
    make: async (name, flags) => {
      await followerOn("signed", name, flags);
      deleteBlocks(at(name), 20);
    },
    lacks: ["old blocks"],
  },
  {
    kind: "has just crashed",
    // A crash loses the newest writes to state.db and index.db, which are not synced.
    make: async (name, flags) => {
      await followerOn("idle", name, flags);
      for (const file of ["state.db", "index.db"]) cpSync(at("earlier", file), at(name, file));
    },
  },
];

/** Lets no node of this process give history pages, like those of release 0.4.0. A backfill stalls at once. */
export function withholdHistory(): void {
  const facts = Object.getOwnPropertyDescriptor(BackfillService.prototype, "facts")!;
  vi.spyOn(BackfillService.prototype, "facts", "get").mockImplementation(function (this: BackfillService) {
    const found = facts.get!.call(this);
    return found && { ...found, isStalled: true };
  });
  vi.spyOn(BackfillService.prototype, "readReceipts").mockReturnValue(undefined);
}

/** Starts a node that takes a snapshot although the chain is short. */
export async function startJoining(name: string): Promise<void> {
  const open = SnapshotManager.open.bind(SnapshotManager);
  const spy = vi.spyOn(SnapshotManager, "open").mockImplementation((...given) => {
    const snapshots = open(...given);
    if (snapshots !== undefined) snapshots.folder.joinBlocks = 10;
    return snapshots;
  });
  await start(name).finally(() => spy.mockRestore());
}

/** Writes an application that is not packed. @returns its file */
export function writeApplication(): string {
  const shop = new URL("../fixtures/shop.ts", import.meta.url).pathname;
  mkdirSync(at("shop"));
  writeFileSync(at("shop", "application.ts"), `export { SHOP as default } from ${JSON.stringify(shop)};\n`);
  return at("shop", "application.ts");
}
