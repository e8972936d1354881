/** Kills nodes and commands of an aged consortium under load, during each step that copies or deletes history or state. */
import assert from "node:assert/strict";
import { cpSync, existsSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { createSeededRandom } from "../../../base/random.ts";
import { readNodeKey } from "../../../src/directory/keys.ts";
import { ChainReader } from "../../../src/storage/chain/chainReader.ts";
import { PACKAGE } from "../../../tools/bench/project.ts";
import { copyChain, ensureAgedChain } from "../../../tools/bench/years/chainCache.ts";
import { CAIRN, NodeProcess, poll, runProgram } from "../../../tools/network/processes.ts";
import { listDifferences, readStoppedNode } from "../../../tools/network/compareStoppedNodes.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import type { SoakOptions, SoakReport } from "../underLoad.ts";
import { Killer, type NodeStep } from "./killer.ts";
import { request, TIMEOUT_MS, Witness } from "./witness.ts";

const SNAPSHOTS = ["--set", "storage.snapshotSeconds=30"];

interface Scene {
  readonly killer: Killer;
  readonly witness: Witness;
  readonly source: NodeProcess;
  readonly blocks: number;
  readonly backup: string;
  /** The admitted follower, which never runs. New nodes take turns with its ports. */
  readonly template: NodeProcess;
  readonly newNodes: NodeProcess[];
}

export async function killDuringHistory(options: SoakOptions): Promise<SoakReport> {
  const { blocks, seed, port, dir, note } = options;
  const age = { blocks, entries: 6 * blocks, changes: Math.ceil(blocks / 100) };
  const kept = await ensureAgedChain(dir || scratchDirectory(), age, { checkout: PACKAGE, basePort: port });
  const consortium = copyChain(kept, scratchDirectory());
  const producers = consortium.nodes.slice(0, -1);
  const [source, , , victim, template] = consortium.nodes;
  await Promise.all(producers.map((node) => node.start(SNAPSHOTS)));
  const [killer, witness] = [
    new Killer(createSeededRandom(seed), options),
    new Witness(source, createSeededRandom(~seed)),
  ];
  const scene: Scene = { source, killer, witness, blocks, template, backup: `${source.node.dir}.backup`, newNodes: [] };
  const { faults, reads, acknowledged } = witness;
  try {
    await poll("a signed snapshot", TIMEOUT_MS, async () => (await source.fetchStatus()).snapshot);
    await killJoin(scene);
    await killBackup(scene);
    await killRestore(scene);
    await killArchive(scene);
    await killProducer(scene, victim);
    await witness.stop();
    note("  checks the nodes");
    const { height } = await consortium.awaitConvergence();
    for (const node of [...scene.newNodes, victim]) {
      await awaitHistory(node, height);
      await witness.checkOperations(node);
      assert.equal(await node.stop("SIGTERM"), 0);
    }
    await consortium.stopAll();
    await checkFiles(source, [...scene.newNodes, victim]);
  } catch (error) {
    faults.unshift(error.stack);
  } finally {
    await witness.stop();
    await Promise.all([...producers, ...scene.newNodes].map((node) => node.stop("SIGKILL")));
  }
  const ofWitness = { acknowledged: acknowledged.length, "right answers": reads.right, refusals: reads.refused };
  return { figures: { ...killer.counts, ...ofWitness }, faults: faults.slice(0, 20) };
}

async function killJoin(scene: Scene): Promise<void> {
  const node = addNode(scene, "joined");
  cpSync(scene.template.node.dir, node.node.dir, { recursive: true });
  await scene.killer.killNode(node, describeJoin(scene, node));
  await scene.killer.killNode(node, describeBackfill(node, "peers"));
}

async function killBackup({ killer, backup, source }: Scene): Promise<void> {
  const create = ["backup", "create", source.url, backup, "--genesis", join(source.node.dir, "genesis.json")];
  const ms = await time(create);
  rmSync(backup, { recursive: true });
  await killer.killCommand("backup create", create, ms / 2, () => watchChange(backup));
  await run(create);
  const audit = ["backup", "verify", backup, "--audit", `${backup}.audit`];
  await killer.killCommand("an audit", audit, 4_000, () => watchChange(`${backup}.audit/state/state.db-wal`, 2));
  const { checks } = JSON.parse(await run([...audit, "--json"]));
  killer.counts["height from which the audit went on"] = checks.find(({ kind }) => kind === "audited")?.to ?? 0;
}

/** No producer admits the restored node until its history is whole, so all of that comes from the backup. */
async function killRestore(scene: Scene): Promise<void> {
  const node = addNode(scene, "restored");
  const { dir } = node.node;
  const restore = listRestoreWords(scene, node);
  const isRestored = (): boolean => existsSync(join(dir, "chain.db"));
  await scene.killer.killCommand("backup restore", restore, 0.8 * (await time(restore)), () => {
    if (isRestored()) rmSync(dir, { recursive: true });
    return watchChange(dir);
  });
  if (!isRestored()) await run(restore);
  await scene.killer.killNode(node, describeBackfill(node, "a backup"));
  await awaitHistory(node, scene.blocks);
  await node.stop("SIGKILL");
  await admit(scene, node);
}

/** A node with half of the chain joins by a snapshot, which moves its blocks into its archive. */
async function killArchive(scene: Scene): Promise<void> {
  const node = addNode(scene, "returned");
  const height = scene.blocks >> 1;
  await run([...listRestoreWords(scene, node), "--to", String(height)]);
  await admit(scene, node);
  await scene.killer.killNode(node, describeJoin(scene, node));
  await scene.killer.killNode(node, describeBackfill(node, "the archive", height));
}

/** A producer prunes its blocks, and then fetches them again. */
async function killProducer({ killer, witness, blocks }: Scene, node: NodeProcess): Promise<void> {
  witness.subject = node;
  await node.stop("SIGKILL");
  let first = 1;
  witness.isPruning = true;
  await killer.killNode(node, {
    name: "pruning",
    flags: [...SNAPSHOTS, "--set", "storage.keepBlocks=10"],
    hasBegun: ({ firstHeight = 0 }) => firstHeight > first,
    withinMs: 50,
    wasInterrupted: () => (first = readFirstHeight(node)) < blocks,
  });
  witness.isPruning = false;
  await killer.killNode(node, describeBackfill(node, "peers"));
  await awaitHistory(node, blocks);
  await node.stop("SIGKILL");
  let hasFlushed: (() => boolean) | undefined;
  await killer.killNode(node, {
    name: "or just after a flush of the state and its tree",
    flags: SNAPSHOTS,
    hasBegun: ({ sync }) => sync !== undefined && (hasFlushed ??= watchChange(join(node.node.dir, "state.db-wal")))(),
    withinMs: 5,
    wasInterrupted: () => ((hasFlushed = undefined), true),
  });
}

function describeJoin({ blocks }: Scene, { node }: NodeProcess): NodeStep {
  const isJoining = (): boolean => ["joining", "joined"].some((name) => existsSync(join(node.dir, name)));
  return {
    name: "a join by snapshot",
    flags: SNAPSHOTS,
    hasBegun: ({ sync, head }) => (sync?.joining !== undefined && isJoining()) || head?.height > blocks,
    withinMs: 1_000,
    wasInterrupted: isJoining,
  };
}

function describeBackfill(node: NodeProcess, from: string, below = Infinity): NodeStep {
  /** Heights that the present run has wanted. A second one shows that pages are being written. */
  const wanted = new Set<number>();
  const isOver = (): boolean => node.stderr.includes("has copied its history");
  return {
    name: `the backfill from ${from}`,
    flags: SNAPSHOTS,
    hasBegun: ({ backfill, sync, firstHeight, head }) =>
      (backfill !== undefined && wanted.add(backfill.height).size > 1 && backfill.height <= below) ||
      isOver() ||
      (firstHeight <= 1 && sync.state === "synced" && head.height > 0),
    withinMs: 150,
    wasInterrupted: () => (wanted.clear(), readFirstHeight(node) > 1),
  };
}

function addNode({ template: { node }, newNodes, witness }: Scene, name: string): NodeProcess {
  witness.subject = new NodeProcess({ ...node, name, dir: `${node.dir}.${name}` });
  newNodes.push(witness.subject);
  return witness.subject;
}

async function admit({ source }: Scene, { node }: NodeProcess): Promise<void> {
  const { publicKey } = readNodeKey(join(node.dir, "node.key")).value;
  await run(["followers", "admit", source.node.dir, publicKey, "--name", node.name]);
}

function listRestoreWords({ backup }: Scene, { node }: NodeProcess): string[] {
  return ["backup", "restore", backup, node.dir, "--listen", node.address, "--http", new URL(node.url).host];
}

/** Starts a node, and waits until it says that it has all blocks up to a height. */
async function awaitHistory(node: NodeProcess, height: number): Promise<void> {
  await node.start(SNAPSHOTS);
  await poll(`the history of ${node.node.name}`, TIMEOUT_MS, async () => {
    const { backfill, firstReceiptHeight, irreversible } = (await request(`${node.url}/v1/status`))?.body ?? {};
    return (backfill === undefined && firstReceiptHeight <= 1 && irreversible.height >= height) || undefined;
  }).catch((error) => assert.fail(`${error}\n${node.stderr}`));
}

async function checkFiles(source: NodeProcess, nodes: readonly NodeProcess[]): Promise<void> {
  const stopped = [source, ...nodes].map(({ node }) => readStoppedNode(node.name, node.dir));
  assert.deepEqual(listDifferences(stopped), []);
  for (const { transactions } of stopped) assert.equal(transactions.repeated, 0);
  for (const [index, { node }] of nodes.entries()) {
    const { checks } = JSON.parse(await run(["inspect", node.dir, "verify", "--json"]));
    assert.partialDeepStrictEqual(checks, [{ kind: "executed", from: 1, to: stopped[index + 1].blockIds.length }]);
  }
}

function readFirstHeight({ node }: NodeProcess): number {
  const reader = ChainReader.open(node.dir);
  try {
    return reader.readFirstHeight();
  } finally {
    reader.close();
  }
}

/** Returns a test of whether a file or folder has been seen to change so many times from now on. */
function watchChange(path: string, times = 1): () => boolean {
  const readTime = (): number | undefined => statSync(path, { throwIfNoEntry: false })?.mtimeMs;
  const seen = new Set([readTime()]);
  return () => seen.add(readTime()).size > times;
}

function run(words: readonly string[]): Promise<string> {
  return runProgram(process.execPath, [CAIRN, ...words], { withinMs: 3 * TIMEOUT_MS });
}

async function time(words: readonly string[]): Promise<number> {
  const began = performance.now();
  await run(words);
  return performance.now() - began;
}
