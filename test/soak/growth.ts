/** Measures the time, memory and disk that many transactions cost. */
import { encodeTransaction, computeTransactionId } from "../../chain/block/transaction.ts";
import { toHex, utf8 } from "../../base/bytes.ts";
import { encodeKvPayload } from "../../src/kv/kvPayload.ts";
import { quantile, round } from "../../tools/bench/statistics.ts";
import { submitBulkWrites, type LoadTransaction } from "../../tools/network/loadClient.ts";
import { BLOCK_INTERVAL_MS, generateChainOffline } from "../../tools/network/offlineChain.ts";
import { type NodeProcess, withNetwork } from "../../tools/network/processes.ts";
import { listDifferences, readStoppedNode } from "../../tools/network/compareStoppedNodes.ts";
import { readResourceUsage, formatResourceUsage } from "../../tools/network/resourceUsage.ts";
import { Load, type SoakOptions, type SoakReport } from "./underLoad.ts";

/** A network takes many transactions by batches. All chains have to hold each of them once. */
export function takeMany({ engine, producers, followers, transactions, port, note }: SoakOptions): Promise<SoakReport> {
  return withNetwork({ engine, producers, followers, basePort: port }, async (network) => {
    await network.startAll(["--log-level", "warn"]);
    const leader = await network.awaitLeader();
    const began = performance.now();
    const rate = (done: number): number => Math.round((1000 * done) / (performance.now() - began));
    const failed = await submitBulkWrites(leader.url, transactions, "sequential", (done) =>
      note(`${done} irreversible, ${rate(done)}/s; ${formatResourceUsage(network.nodes.map(readResourceUsage))}`),
    );
    const perSecond = rate(transactions);
    const memory = Math.max(...network.nodes.map((node) => readResourceUsage(node).mostResidentMegabytes));
    const { height } = await network.awaitConvergence();
    await network.stopAll();
    const stopped = network.nodes.map(({ node }) => readStoppedNode(node.name, node.dir));
    const faults = listDifferences(stopped);
    if (failed > 0) faults.push(`${failed} transactions were not answered irreversible`);
    for (const { name, transactions: stored } of stopped) {
      if (stored.size !== transactions || stored.repeated > 0)
        faults.push(
          `${name}: ${stored.size} transactions, ${stored.repeated} more than once, expected ${transactions}`,
        );
    }
    return { figures: { "transactions/s": perSecond, "memory of a node, MB": memory, height }, faults };
  });
}

/** Number of blocks that a node keeps: as few as it may. */
const KEEP_BLOCKS = 512;
/** Blocks are also kept while their transactions may be repeated, and back to the newest snapshot. Both times are short. */
const EXPIRY_MS = 5_000;
const SNAPSHOT_SECONDS = 2;
const TRANSACTIONS_PER_BLOCK = 2;
const VALUE_BYTES = 2_000;
const LOOK_EVERY_MS = 1_000;
/** A producer has deleted its old blocks when its disk stays as it is for this long. */
const SETTLED_MS = 30_000;
const WATCH_MS = 3_600_000;
const MAY_GROW = 1.25;

/**
 * A producer with a chain of `times` times KEEP_BLOCKS blocks begins to delete it. A new follower joins, and follows as
 * many new blocks. Its directory must not grow meanwhile. Another producer keeps all blocks.
 */
export function prune({ times, port, note }: SoakOptions): Promise<SoakReport> {
  const blocks = times * KEEP_BLOCKS;
  const time = Date.now() - blocks * BLOCK_INTERVAL_MS - 60_000;
  const size = { producers: 2, followers: 1, basePort: port, time, limits: { expiryAheadMs: EXPIRY_MS } };
  return withNetwork(size, async (network) => {
    const [archive, producer, follower] = network.nodes as readonly [NodeProcess, NodeProcess, NodeProcess];
    await generateChainOffline({
      producers: [archive.node.dir, producer.node.dir],
      followers: [],
      blocks,
      transactionsPerBlock: TRANSACTIONS_PER_BLOCK,
      transactionBytes: VALUE_BYTES,
      transaction: (_, at) => putAgain(at).bytes,
      onProgress: note,
    });
    const all = ["--set", `storage.snapshotSeconds=${SNAPSHOT_SECONDS}`];
    const newest = [...all, "--set", `storage.keepBlocks=${KEEP_BLOCKS}`];
    await Promise.all([archive.start(all), producer.start(newest), follower.start(newest)]);
    await network.awaitLeader();
    const load = new Load([archive], { batch: 1, transaction: () => putAgain(Date.now()) });
    try {
      const sizes = await watchDisks(producer, follower, 2 * blocks, note);
      await load.stop();
      await network.awaitConvergence();
      const kept = await Promise.all(network.nodes.map(async (node) => (await node.fetchStatus()).firstHeight ?? 0));
      const faults = kept.map((first) => first > 0).join() === "false,true,true" ? [] : [`first blocks ${kept.join()}`];
      const mostMegabytes = (isFirstHalf: boolean): number =>
        Math.max(
          ...sizes.filter(({ height }) => height < 1.5 * blocks === isFirstHalf).map(({ megabytes }) => megabytes),
        );
      const [before, after] = [mostMegabytes(true), mostMegabytes(false)];
      if (after > MAY_GROW * before) faults.push(`the follower's directory grows: ${before} MB, then ${after} MB`);
      const figures = {
        "MB of a node that keeps all": readResourceUsage(archive).diskMegabytes,
        "MB of a producer that deletes": readResourceUsage(producer).diskMegabytes,
        "MB of the follower in the first half": before,
        "MB of the follower in the second half": after,
        "ms for a transaction": round(quantile(load.latenciesMs, 0.5), 1),
        "ms for the slowest of 100": round(quantile(load.latenciesMs, 0.99), 1),
      };
      return { figures, faults };
    } finally {
      load.abort();
    }
  });
}

interface DiskSize {
  readonly height: number;
  readonly megabytes: number;
}

/** Looks at the follower's directory until it has reached a height and the producer has deleted its old ones. */
async function watchDisks(
  producer: NodeProcess,
  follower: NodeProcess,
  blocks: number,
  note: SoakOptions["note"],
): Promise<readonly DiskSize[]> {
  const sizes: DiskSize[] = [];
  const until = performance.now() + WATCH_MS;
  let smallest = { megabytes: Number.POSITIVE_INFINITY, at: performance.now() };
  for (;;) {
    const { height } = (await follower.fetchStatus()).irreversible;
    const [left, megabytes] = [readResourceUsage(producer).diskMegabytes, readResourceUsage(follower).diskMegabytes];
    sizes.push({ height, megabytes });
    if (sizes.length % 20 === 0) note(`block ${height} of ${blocks}: ${megabytes} MB, the producer has ${left} MB`);
    const now = performance.now();
    if (left < smallest.megabytes) smallest = { megabytes: left, at: now };
    if (height >= blocks && now > smallest.at + SETTLED_MS) return sizes;
    if (now > until) throw new Error(`the follower is at block ${height} of ${blocks} after ${WATCH_MS} ms`);
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS));
  }
}

let count = 0;

/** Puts a value under the same key each time, so that the state stays small. */
function putAgain(time: number): LoadTransaction {
  const nonce = new Uint8Array(16);
  new DataView(nonce.buffer).setUint32(0, ++count);
  const value = utf8(`${count}`.padEnd(VALUE_BYTES, "."));
  const payload = encodeKvPayload([{ kind: "put", key: utf8("key"), value }]);
  const bytes = encodeTransaction({ payload, nonce, expiresAt: time + EXPIRY_MS });
  return { id: toHex(computeTransactionId(bytes)), bytes };
}
