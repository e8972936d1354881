/** Followers that have a long chain to fetch, from sources that fail or are Byzantine, while the chain grows. */
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { SYNC_LIMITS } from "../../consensus/sync/constants.ts";
import { readNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { formatFault } from "../../src/inspect/verificationReport.ts";
import { verifyDirectory } from "../../src/inspect/verifyDirectory.ts";
import { createKvApplication } from "../../src/kv/kv.ts";
import { quantile, round } from "../../tools/bench/statistics.ts";
import { BLOCK_INTERVAL_MS, generateChainOffline } from "../../tools/network/offlineChain.ts";
import { type NetworkProcesses, type NodeProcess, poll, withNetwork } from "../../tools/network/processes.ts";
import { listStateDifferences, hashState } from "../../tools/network/compareStoppedNodes.ts";
import { readResourceUsage } from "../../tools/network/resourceUsage.ts";
import { Load, type SoakOptions, type SoakReport, crashUnderLoad } from "./underLoad.ts";
import { createSeededRandom } from "../../base/random.ts";
import { TEST_SEED } from "../fixtures/seed.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

const BYZANTINE_SOURCE = fileURLToPath(new URL("./byzantineSource.ts", import.meta.url));
/** A live node may be this many blocks behind what another node says a moment later. */
const LIVE_BLOCKS = 64;
const SYNCED_WITHIN_MS = 1_800_000;
const TRANSACTION_BYTES = 256;
const REPLAYS = ["--set", "storage.snapshotSeconds=0"];

/** Waits until a follower is synced. It must not say so while it is behind `producer`. */
async function awaitSynced(
  follower: NodeProcess,
  producer: NodeProcess,
  { note, faults }: Pick<SoakOptions, "note"> & { readonly faults: string[] },
  /** Called with each height of the follower; true when the wait goes on in any case. */
  onHeight: (height: number) => Promise<boolean> = async () => false,
): Promise<void> {
  let notedAt = performance.now();
  await poll("the follower synced", SYNCED_WITHIN_MS, async () => {
    // The follower has to know of this height before it may call itself synced, so the producer is asked first.
    const target = (await producer.fetchStatus()).irreversible.height;
    const { sync, head, irreversible } = await follower.fetchStatus();
    if (performance.now() > notedAt + 2_000) {
      notedAt = performance.now();
      note(`${sync.state}: ${irreversible.height} of ${sync.target}, ${sync.rate} blocks/s`);
    }
    const behind = target - head.height;
    if (sync.state === "synced" && behind > LIVE_BLOCKS)
      faults.push(`says synced at height ${head.height}, ${behind} blocks behind`);
    const goesOn = await onHeight(irreversible.height);
    return (!goesOn && sync.state === "synced" && behind <= LIVE_BLOCKS) || undefined;
  });
}

/** A follower is away for some seconds while the chain grows. */
export function comeBackLate({ engine, producers, seconds, port, note }: SoakOptions): Promise<SoakReport> {
  return crashUnderLoad({ engine, producers, followers: 1, basePort: port }, async ({ network, figures, faults }) => {
    const [producer] = network.nodes as [NodeProcess];
    const follower = network.nodes.at(-1) as NodeProcess;
    await follower.stop("SIGTERM");
    const left = (await producer.fetchStatus()).irreversible.height;
    note(`the follower is away for ${seconds} s`);
    await sleep(seconds * 1000);
    // With fewer blocks it would not be behind.
    figures["missed blocks"] = await poll("blocks that the follower misses", SYNCED_WITHIN_MS, async () => {
      const missed = (await producer.fetchStatus()).irreversible.height - left;
      return missed > 2 * LIVE_BLOCKS ? missed : undefined;
    });
    const began = performance.now();
    await follower.start();
    await awaitSynced(follower, producer, { note, faults });
    figures["caught up after ms"] = Math.round(performance.now() - began);
  });
}

/** Makes a network whose first nodes have a long chain already. */
function withOldChain(
  { blocks, transactions, port, note }: SoakOptions,
  { producers, followers, filled }: { readonly producers: number; readonly followers: number; readonly filled: number },
  work: (network: NetworkProcesses) => Promise<SoakReport>,
): Promise<SoakReport> {
  const time = Date.now() - blocks * BLOCK_INTERVAL_MS - 5_000;
  return withNetwork({ producers, followers, basePort: port, time }, async (network) => {
    note("fills the directories of those that have the chain");
    const dirs = network.nodes.map(({ node }) => node.dir);
    await generateChainOffline({
      producers: dirs.slice(0, producers),
      followers: dirs.slice(producers, filled),
      blocks,
      transactionsPerBlock: Math.max(1, Math.round(transactions / blocks)),
      transactionBytes: TRANSACTION_BYTES,
      onProgress: note,
    });
    return work(network);
  });
}

/** Stops all nodes and compares their states, byte for byte. Their heads were equal, and so were all blocks below. */
async function stateFaults(network: NetworkProcesses): Promise<string[]> {
  const { height } = await network.awaitConvergence();
  const nodes = network.nodes.filter((node) => node.running);
  await network.stopAll();
  const states = nodes.map(({ node }) => ({ name: node.name, state: hashState(node.dir) }));
  const behind = states.filter(({ state }) => state.height < height);
  return [
    ...behind.map(({ name, state }) => `${name}: its state is of block ${state.height}, all had ${height}`),
    ...listStateDifferences(states),
  ];
}

/**
 * The last blocks that a killed node has called irreversible come from the others again: some ranges that are pulled.
 */
const LAST_WORD_BLOCKS = 4 * SYNC_LIMITS.rangeBlocks;

/**
 * A new follower pulls a long chain. Of its sources one producer stands still for a while, one is killed, and a
 * follower serves damaged blocks. The new follower itself is killed `times` times, and what is left verifies.
 */
export function pullFromBadSources(options: SoakOptions): Promise<SoakReport> {
  const { blocks, times, note } = options;
  return withOldChain(options, { producers: 3, followers: 2, filled: 4 }, async (network) => {
    const [byzantine, follower] = network.nodes.slice(3) as [NodeProcess, NodeProcess];
    const producers = network.nodes.slice(0, 3);
    const faults: string[] = [];
    await Promise.all([...producers.map((node) => node.start()), byzantine.start([], BYZANTINE_SOURCE)]);
    const leader = await network.awaitLeader();
    const [slow, dying] = producers.filter((node) => node !== leader) as [NodeProcess, NodeProcess];
    const load = new Load([leader]);
    const startFollower = (): Promise<void> => follower.start([...REPLAYS, "--peer", byzantine.node.address]);
    const lost: number[] = [];
    const kill = async (at: number): Promise<void> => {
      await follower.stop("SIGKILL");
      const verified = await verifiedBlocks(follower, faults);
      if (verified < at - LAST_WORD_BLOCKS) faults.push(`killed at ${at}: only ${verified} blocks are there`);
      await startFollower();
      const back = (await follower.fetchStatus()).head.height;
      note(`killed at ${at}, back at ${back}; what it left verifies up to block ${verified}`);
      if (back < at) faults.push(`killed at ${at}, back at ${back} only`);
      lost.push(at - back);
    };
    const events = [
      ...Array.from({ length: times }, (_, i) => ({
        at: (i + 0.5) / times,
        what: "the follower is killed",
        act: kill,
      })),
      { at: 0.6, what: "the producer that stood still goes on", act: async () => slow.signal("SIGCONT") },
      { at: 0.7, what: "another producer is killed", act: () => dying.stop("SIGKILL") },
      { at: 0.9, what: "the killed producer comes back", act: () => dying.start() },
    ].sort((a, b) => a.at - b.at);
    try {
      slow.signal("SIGSTOP");
      note(`a producer stands still; the follower starts, ${blocks} blocks behind`);
      await startFollower();
      await awaitSynced(follower, leader, { note, faults }, async (height) => {
        const [next] = events;
        if (next === undefined || height < next.at * blocks) return next !== undefined;
        events.shift();
        note(next.what);
        await next.act(height);
        return true;
      });
      await load.stop();
      faults.push(...(await stateFaults(network)));
    } finally {
      load.abort();
    }
    const forgeries = readFileSync(`${follower.node.dir}.log`, "utf8").split("reason=misbehaviour").length - 1;
    if (forgeries === 0) faults.push("no damaged block was found");
    return { figures: { kills: lost.length, "damaged ranges found": forgeries }, faults };
  });
}

/** Verifies what a killed node has left. Returns the number of blocks. */
async function verifiedBlocks({ node }: NodeProcess, faults: string[]): Promise<number> {
  const read = readNodeDirectory(node.dir, {});
  if (!read.ok) throw new Error(read.error.messages.join("; "));
  const report = await verifyDirectory(node.dir, read.value.genesis, createKvApplication(), () => undefined);
  if (report.fault !== undefined) faults.push(`what a killed node left: ${formatFault(report.fault)}`);
  return report.blocks;
}

/** A new follower pulls a long chain, and nothing else happens: how long it takes, and how much CPU time. */
export function pull(options: SoakOptions): Promise<SoakReport> {
  const { blocks, transactions, note } = options;
  return withOldChain(options, { producers: 3, followers: 1, filled: 3 }, async (network) => {
    const faults: string[] = [];
    const follower = network.nodes.at(-1) as NodeProcess;
    await Promise.all(network.nodes.slice(0, 3).map((node) => node.start()));
    const leader = await network.awaitLeader();
    const began = performance.now();
    await follower.start(REPLAYS);
    await awaitSynced(follower, leader, { note, faults });
    const seconds = (performance.now() - began) / 1000;
    const { processorSeconds, mostResidentMegabytes } = readResourceUsage(follower);
    faults.push(...(await stateFaults(network)));
    const figures = {
      seconds: round(seconds, 1),
      "blocks/s": Math.round(blocks / seconds),
      "transactions/s": Math.round(transactions / seconds),
      "CPU seconds of the follower": processorSeconds,
      "memory of the follower, MB": mostResidentMegabytes,
    };
    return { figures, faults };
  });
}

/** Snapshots are made soon after the start, and seldom while nodes join. */
const SNAPSHOTS = ["--set", "storage.snapshotSeconds=40"];
const SNAPSHOT_WITHIN_MS = 600_000;
/** Time in which latency is measured before anybody joins, ms. */
const CALM_MS = 5_000;
/** Longest life of the follower that is killed again and again, ms. */
const LIFE_MS = 700;

/**
 * New followers join a loaded network at the same time, by a snapshot or by the whole chain. The first of them is
 * killed `times` times.
 */
export function join(bySnapshot: boolean, options: SoakOptions): Promise<SoakReport> {
  const { followers, times, note } = options;
  const random = createSeededRandom(TEST_SEED);
  return withOldChain(options, { producers: 3, followers, filled: 3 }, async (network) => {
    const producers = network.nodes.slice(0, 3);
    const joining = network.nodes.slice(3) as [NodeProcess, ...NodeProcess[]];
    const [first] = producers as [NodeProcess];
    await Promise.all(producers.map((node) => node.start(SNAPSHOTS)));
    await network.awaitLeader();
    // Two clients with one transaction at a time make many small blocks.
    const load = new Load([first, first], { batch: 1 });
    const figures: Record<string, number | string> = {};
    const faults: string[] = [];
    const tellLatency = (when: string): void => {
      const latenciesMs = load.latenciesMs.splice(0);
      figures[`ms for a transaction ${when}`] = round(quantile(latenciesMs, 0.5), 1);
      figures[`ms for the slowest of 100 ${when}`] = round(quantile(latenciesMs, 0.99), 1);
    };
    try {
      const snapshot = await poll(
        "a signed snapshot",
        SNAPSHOT_WITHIN_MS,
        async () => (await first.fetchStatus()).snapshot,
      );
      load.latenciesMs.length = 0;
      await sleep(CALM_MS);
      tellLatency("before");
      await longestStepMs(first);
      note(`the state has ${snapshot.bytes} bytes: ${followers} followers ${bySnapshot ? "join" : "replay the chain"}`);
      const began = performance.now();
      const flags = bySnapshot ? SNAPSHOTS : REPLAYS;
      await Promise.all(joining.map((node) => node.start(flags)));
      for (let i = 0; i < times; i++) {
        await sleep(random.below(LIFE_MS));
        await joining[0].stop("SIGKILL");
        await joining[0].start(flags);
      }
      await poll("all synced", SYNCED_WITHIN_MS, async () => {
        const states = await Promise.all(joining.map(async (node) => (await node.fetchStatus()).sync.state));
        return states.every((state) => state === "synced") || undefined;
      });
      figures["all synced after s"] = round((performance.now() - began) / 1000, 1);
      tellLatency("meanwhile");
      figures["longest step of a producer, ms"] = round(await longestStepMs(first), 0);
      await load.stop();
      await network.awaitConvergence();
      for (const node of joining) {
        const { firstHeight } = await node.fetchStatus();
        if (bySnapshot && firstHeight === 1) faults.push(`${node.node.name} has replayed the chain`);
      }
      figures["memory of a producer, MB"] = readResourceUsage(first).mostResidentMegabytes;
      figures["memory of a follower, MB"] = readResourceUsage(joining.at(-1) as NodeProcess).mostResidentMegabytes;
      faults.push(...(await stateFaults(network)));
      return { figures, faults };
    } finally {
      load.abort();
    }
  });
}

/** Returns the longest step since the last call, ms. */
async function longestStepMs({ url }: NodeProcess): Promise<number> {
  const metrics = await (await fetchAsOwner(`${url}/metrics`)).text();
  return 1_000 * Number(/^\w*replica_longest_step_seconds (\S+)$/m.exec(metrics)?.[1]);
}
