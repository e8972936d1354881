/**
 * `cairn bench readers`: measures the cost of readers for the leader of a network under load: many event streams, and
 * one client that pages through the keys. Reports CPU time, which other load on the machine affects little.
 */
import { type ClientRequest, get } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { Command } from "@commander-js/extra-typings";
import { submitBulkWrites, LoadClient, makeTransaction } from "../network/loadClient.ts";
import { type NetworkProcesses, type NodeProcess, poll, withNetwork } from "../network/processes.ts";
import { readResourceUsage, formatResourceUsage } from "../network/resourceUsage.ts";
import { round } from "./statistics.ts";
import { flag, type FlagsOf, integer } from "./flags.ts";
import { defineBenchmark } from "./runner.ts";
import { getOwnerHeaders, fetchAsOwner } from "../network/fetchAsOwner.ts";

const BATCH_MS = 20;
const SAMPLE_MS = 250;
const OPEN_MS = 60_000;
const ACCEPT_MS = 30_000;
const PAGE_KEYS = 1_000;
const SHAPE = { bytes: 256, keys: "random" } as const;

function makeCommand() {
  return new Command("bench readers")
    .description("Measures the cost of event streams and lists of keys for the leader of three producers under load.")
    .addOption(flag.seconds(10))
    .option("--streams <n>", "number of event streams", integer(1, 200), 200)
    .option("--streams-load <n>", "transactions per second during the measurement of streams", integer(1, 50_000), 500)
    .option("--pages-load <n>", "transactions per second during the measurement of lists", integer(1, 50_000), 5_000)
    .option("--keys <n>", "number of keys that are written before and then listed", integer(0, 100_000_000), 0)
    .addOption(flag.basePort())
    .addHelpText(
      "after",
      "\nExamples:\n  cairn bench readers --seconds 5 --streams 50\n  cairn bench readers --keys 1000000",
    );
}

type Flags = FlagsOf<typeof makeCommand>;

export const run = defineBenchmark(makeCommand, (flags) =>
  withNetwork({ producers: 3, followers: 0, basePort: flags.basePort }, async (network) => {
    await network.startAll(["--log-level", "warn"]);
    return { lines: [await measureEventStreamCost(network, flags), await measureKeyPagingCost(network, flags)] };
  }),
);

async function measureEventStreamCost(
  network: NetworkProcesses,
  { streamsLoad, streams, seconds }: Flags,
): Promise<string> {
  const leader = await waitForLeaderAndConvergence(network);
  const alone = await runUnderLoad(leader, streamsLoad, seconds, async () => undefined);
  await waitForLeaderAndConvergence(network);
  const readers = Array.from({ length: streams }, () => new StreamReader(leader.url));
  await poll("streams", OPEN_MS, async () => readers.every(({ isOpen }) => isOpen) || undefined);
  let behind = 0;
  // Measure until every reader has received all blocks, so that a slow machine's CPU cost is not underestimated.
  const read = await runUnderLoad(leader, streamsLoad, seconds, async (until) => {
    for (let left = 1; left > 0 || performance.now() < until; await sleep(SAMPLE_MS)) {
      const { height } = (await leader.fetchStatus()).irreversible;
      left = Math.max(...readers.map((reader) => (reader.hasEnded ? 0 : height - reader.height)));
      if (readers.every((reader) => reader.blocks > 0)) behind = Math.max(behind, left);
    }
  });
  const cutOff = readers.filter(({ hasEnded }) => hasEnded).length;
  for (const reader of readers) reader.close();
  const blocks = readers.reduce((sum, reader) => sum + reader.blocks, 0);
  const each = ((read.cpuSeconds - alone.cpuSeconds) / blocks) * 1e6;
  return (
    `${streams} streams with ${read.taken} tx/s: ${round(each, 0)} µs of CPU time for each block and stream, ` +
    `${round(blocks / streams, 0)} blocks in ${round(read.seconds, 1)} s, at most ${behind} blocks behind, ` +
    `${cutOff} cut off, ${read.views} changes of the leader (${alone.views} without readers)`
  );
}

async function measureKeyPagingCost(network: NetworkProcesses, { pagesLoad, seconds, keys }: Flags): Promise<string> {
  if (keys > 0) await submitBulkWrites((await waitForLeaderAndConvergence(network)).url, keys, "sequential");
  const alone = await runUnderLoad(
    await waitForLeaderAndConvergence(network),
    pagesLoad,
    seconds,
    async () => undefined,
  );
  const leader = await waitForLeaderAndConvergence(network);
  let pages = 0;
  let slowestMs = 0;
  const list = async (until: number): Promise<void> => {
    // List at least the prefilled keys. This ends even if writes outpace the listing, since new keys sort after them.
    for (let cursor = ""; performance.now() < until || pages * PAGE_KEYS < keys; pages++) {
      const asked = performance.now();
      const answer = await fetchAsOwner(`${leader.url}/v1/kv?prefix=&limit=${PAGE_KEYS}${cursor}`);
      const { next } = (await answer.json()) as { next: string | null };
      cursor = next === null ? "" : `&cursor=${next}`;
      slowestMs = Math.max(slowestMs, performance.now() - asked);
    }
  };
  const read = await runUnderLoad(leader, pagesLoad, seconds, list, true);
  const each = read.cpuSeconds / pages - (alone.cpuSeconds / alone.seconds) * (read.seconds / pages);
  return (
    `pages of ${PAGE_KEYS} keys with ${read.taken} tx/s: ${pages} in ${round(read.seconds, 1)} s, ` +
    `${round(each * 1_000, 1)} ms of CPU time each, slowest ${round(slowestMs, 0)} ms, ` +
    `${read.views} changes of the leader (${alone.views} without readers); ${formatResourceUsage(network.nodes.map(readResourceUsage))}`
  );
}

/** Waits until all nodes have converged, and returns the leader. */
async function waitForLeaderAndConvergence(network: NetworkProcesses): Promise<NodeProcess> {
  await network.awaitConvergence();
  return network.awaitLeader();
}

interface Load {
  /** Elapsed time until the load and the `work` callback had both finished. */
  readonly seconds: number;
  /** CPU time that the node used. */
  readonly cpuSeconds: number;
  /** Transactions per second that the node accepted. */
  readonly taken: number;
  /** Number of view changes. */
  readonly views: number;
}

/**
 * Sends a number of transactions per second to a node while `work` runs.
 * @param untilDone whether the load goes on until `work` is done, even after `seconds`
 */
async function runUnderLoad(
  node: NodeProcess,
  rate: number,
  seconds: number,
  work: (until: number) => Promise<void>,
  untilDone = false,
): Promise<Load> {
  const client = new LoadClient(node.url);
  const { view } = (await node.fetchStatus()).consensus;
  const cpuBefore = await fetchCpuSeconds(node);
  const started = performance.now();
  const until = started + seconds * 1_000;
  let taken = 0;
  const send = async (count: number): Promise<void> => {
    const batch = Array.from({ length: count }, () => makeTransaction(SHAPE, Date.now()));
    // Transactions that a node refuses during a change of the leader are not sent again, and do not count.
    const results = await client.submitBatch(batch, "accepted", ACCEPT_MS).catch(() => []);
    taken += results.filter(({ status }) => status === "accepted").length;
  };
  let isDone = !untilDone;
  const under = [work(until).finally(() => (isDone = true))];
  for (let sent = 0; performance.now() < until || !isDone; await sleep(BATCH_MS)) {
    const due = Math.floor(((performance.now() - started) / 1_000) * rate);
    if (due > sent) under.push(send(due - sent));
    sent = due;
  }
  const loadSeconds = (performance.now() - started) / 1_000;
  await Promise.all(under);
  client.close();
  return {
    seconds: (performance.now() - started) / 1_000,
    cpuSeconds: (await fetchCpuSeconds(node)) - cpuBefore,
    taken: Math.round(taken / loadSeconds),
    views: (await node.fetchStatus()).consensus.view - view,
  };
}

async function fetchCpuSeconds(node: NodeProcess): Promise<number> {
  const text = await (await fetchAsOwner(`${node.url}/metrics`)).text();
  return Number(/^cairn_process_cpu_seconds_total (\S+)/m.exec(text)?.[1]);
}

const ID = Buffer.from("id: ");
const NEXT_ID = Buffer.from("\n\nid: ");
const HEIGHT_DIGITS = 16;

/** Reads an event stream. Parses only the event ids to save CPU time, because all readers share this process. */
class StreamReader {
  readonly #request: ClientRequest;
  blocks = 0;
  height = 0;
  isOpen = false;
  hasEnded = false;

  constructor(url: string) {
    this.#request = get(`${url}/v1/stream`, { agent: false, headers: getOwnerHeaders(url) }, (response) => {
      this.isOpen = true;
      response.on("data", (chunk: Buffer) => this.#onChunk(chunk));
      response.on("error", () => undefined);
      response.on("close", () => (this.hasEnded = true));
    });
    this.#request.on("error", () => (this.hasEnded = true));
  }

  close(): void {
    this.#request.destroy();
  }

  /** Counts the ids. An id is at the start of a chunk or after an empty line. */
  #onChunk(chunk: Buffer): void {
    let at = chunk.subarray(0, ID.length).equals(ID) ? 0 : chunk.indexOf(NEXT_ID);
    for (; at !== -1; at = chunk.indexOf(NEXT_ID, at + 1)) {
      const start = chunk.indexOf(ID, at) + ID.length;
      this.height = Number.parseInt(chunk.toString("latin1", start, start + HEIGHT_DIGITS), 10);
      this.blocks++;
    }
  }
}
