/**
 * One client with the addresses of all producers, thousands of transactions in flight, and streams, while the leader is
 * killed again and again. Each outcome is compared with the chain in a node's files, and each stream with its blocks.
 */
import {
  CairnClient,
  ClientError,
  type Outcome,
  type PreparedTransaction,
  type Unknown,
} from "../../src/client/index.ts";
import { toHex } from "../../base/bytes.ts";
import { quantile, round } from "../../tools/bench/statistics.ts";
import { OrderWorkload } from "../../tools/consortium/orderWorkload.ts";
import { Consortium } from "../../tools/consortium/consortium.ts";
import { type NodeProcess, poll } from "../../tools/network/processes.ts";
import { readIrreversibleBlocks } from "../../tools/network/compareStoppedNodes.ts";
import { Pacer } from "./pacer.ts";
import { type SoakOptions, type SoakReport, withCrashNetwork } from "./underLoad.ts";

const STREAMS = 5;
const BATCH = 250;
/** Lifetime of transactions that may expire while the leader changes. The others have the default, and must not fail. */
const SHORT_MS = 300;
/** One batch of this many has such transactions. */
const SHORT_EVERY = 8;
/** One batch of this many is submitted as single transactions at the same time. */
const SINGLE_EVERY = 3;
const TIMEOUT_MS = 120_000;
const SHOWN_FAULTS = 20;

/** Keeps about `transactions` in flight, and kills the leader `times` times. */
export async function rideThroughKills(options: SoakOptions): Promise<SoakReport> {
  const { engine, producers, times, transactions: inFlight, port, isLight, note } = options;
  const stop = new AbortController();
  try {
    return await withCrashNetwork({ engine, producers, followers: 1, basePort: port }, async (network) => {
      await network.startAll();
      const urls = network.nodes.slice(0, producers).map((node) => node.url);
      const rotated = (by: number): string[] => urls.map((_, i) => urls[(i + by) % urls.length] as string);
      const buyers = network instanceof Consortium ? await OrderWorkload.register(network) : undefined;
      const pacer = new Pacer(isLight);
      const ride = new Ride(urls, inFlight, stop.signal, buyers, pacer);
      const streams = Array.from({ length: STREAMS }, (_, i) => new StreamReader(rotated(i), stop.signal));
      for (let i = 0; i < times; i++) {
        await ride.settle(inFlight);
        const leader = await pacer.pollAtFullLoad("a leader", TIMEOUT_MS, () => network.findLeader());
        await leader.stop("SIGKILL");
        note(`kill ${i + 1} of ${times}: ${leader.node.name}; ${JSON.stringify(ride.outcomes())}`);
        await ride.settle(inFlight);
        await leader.start();
      }
      await ride.stop();
      const { height } = await network.awaitConvergence(TIMEOUT_MS);
      await poll(
        "all blocks in all streams",
        TIMEOUT_MS,
        async () => streams.every((each) => each.hasEnded || each.ids.length >= height) || undefined,
      );
      stop.abort();
      await Promise.all(streams.map((each) => each.ended));
      const stateFaults = await buyers?.findStateMismatches(network.nodes, ride.outcomes()["irreversible"] ?? 0);
      await network.stopAll();
      const blocks = [...readIrreversibleBlocks((network.nodes[0] as NodeProcess).node.dir)].map((block) => ({
        id: block.id,
        transactions: idsOf(block.transactionIds),
      }));
      const faults = [
        ...(stateFaults ?? []),
        ...ride.faults(blocks.map((each) => each.transactions)),
        ...streams.flatMap((each, i) =>
          each.faults(
            blocks.map(({ id }) => id),
            i,
            height,
          ),
        ),
      ];
      const more = faults.length - SHOWN_FAULTS;
      return {
        figures: {
          ...ride.outcomes(),
          "median ms until the outcome": round(quantile(ride.latenciesMs, 0.5), 0),
          "ms for the slowest of 100": round(quantile(ride.latenciesMs, 0.99), 0),
          height,
        },
        faults: more > 0 ? [...faults.slice(0, SHOWN_FAULTS), `and ${more} more`] : faults,
      };
    });
  } finally {
    stop.abort();
  }
}

function idsOf(bytes: Uint8Array): string[] {
  return Array.from({ length: bytes.length / 32 }, (_, i) => toHex(bytes.subarray(32 * i, 32 * i + 32)));
}

/** Submits transactions, and keeps the outcome of each. */
class Ride {
  readonly latenciesMs: number[] = [];
  readonly #client: CairnClient;
  readonly #buyers: OrderWorkload | undefined;
  readonly #pacer: Pacer;
  readonly #told = new Map<string, Outcome | Unknown | undefined>();
  readonly #shortLived = new Set<string>();
  readonly #workers: readonly Promise<void>[];
  #settled = 0;
  #batches = 0;
  #keys = 0;
  #isRunning = true;

  constructor(
    urls: readonly string[],
    inFlight: number,
    signal: AbortSignal,
    buyers: OrderWorkload | undefined,
    pacer: Pacer,
  ) {
    this.#pacer = pacer;
    this.#buyers = buyers;
    this.#client = new CairnClient(urls);
    signal.addEventListener("abort", () => (this.#isRunning = false));
    const size = Math.min(BATCH, Math.ceil(inFlight / 4));
    this.#workers = Array.from({ length: Math.ceil(inFlight / size) }, () => this.#work(size));
  }

  /** Waits until this many more transactions have an outcome. */
  async settle(count: number): Promise<void> {
    const target = this.#settled + count;
    await this.#pacer.pollAtFullLoad(`${count} outcomes`, TIMEOUT_MS, async () => this.#settled >= target || undefined);
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    this.#pacer.stop();
    await Promise.all(this.#workers);
  }

  /** Returns how many transactions had each outcome. */
  outcomes(): Record<string, number> {
    const counts: Record<string, number> = {};
    for (const outcome of this.#told.values()) {
      const status = outcome?.status ?? "in flight";
      counts[status] = (counts[status] ?? 0) + 1;
    }
    return counts;
  }

  /** Compares every outcome with the chain. @param blocks ids of each block's transactions, from height 1 */
  faults(blocks: readonly (readonly string[])[]): string[] {
    const places = new Map<string, string>();
    const faults: string[] = [];
    for (const [i, ids] of blocks.entries())
      for (const [index, id] of ids.entries()) {
        if (places.has(id)) faults.push(`${id} is in the chain more than once`);
        else places.set(id, `${i + 1}/${index}`);
      }
    for (const [id, outcome] of this.#told) {
      const place = places.get(id);
      switch (outcome?.status) {
        case "irreversible":
        case "rejected": {
          const told = `${outcome.height}/${outcome.index}`;
          if (place !== told) faults.push(`${id} told ${outcome.status} at ${told}, is at ${place ?? "no place"}`);
          break;
        }
        case "expired":
        case "invalid":
          if (place !== undefined) faults.push(`${id} told ${outcome.status}, is in the chain at ${place}`);
          else if (!this.#shortLived.has(id)) faults.push(`${id} has failed: ${JSON.stringify(outcome)}`);
          break;
        case "accepted":
        case "included":
        case undefined:
          faults.push(`${id}: only ${outcome?.status ?? "nothing"} was told`);
          break;
        case "unknown":
          faults.push(`${id}: not known at its time limit: ${outcome.message}`);
      }
    }
    return faults;
  }

  async #work(size: number): Promise<void> {
    while (this.#isRunning) {
      const number = this.#batches++;
      const expiresInMs = number % SHORT_EVERY === 0 ? SHORT_MS : undefined;
      const batch = Array.from({ length: size }, () => this.#prepare(expiresInMs));
      for (const { id } of batch) this.#told.set(id, undefined);
      if (expiresInMs !== undefined) for (const { id } of batch) this.#shortLived.add(id);
      const began = performance.now();
      const outcomes = await (number % SINGLE_EVERY === 0
        ? Promise.all(batch.map((each) => this.#submit(each)))
        : this.#client.submitMany(batch));
      this.latenciesMs.push(performance.now() - began);
      for (const outcome of outcomes) this.#told.set(outcome.id, outcome);
      this.#settled += outcomes.length;
      await this.#pacer.rest(performance.now() - began);
    }
  }

  async #submit(transaction: PreparedTransaction): Promise<Outcome | Unknown> {
    try {
      return await this.#client.submit(transaction);
    } catch (error) {
      return { status: "unknown", id: transaction.id, pending: false, message: String(error) };
    }
  }

  #prepare(expiresInMs: number | undefined): PreparedTransaction {
    if (this.#buyers !== undefined) return this.#buyers.signOrder({ expiresInMs });
    const key = `ride/${this.#keys++}`;
    return this.#client.prepare({ put: { key, value: key.padEnd(100, ".") } }, { expiresInMs });
  }
}

/** Reads a stream of blocks from the first one on. */
class StreamReader {
  readonly ids: string[] = [];
  readonly ended: Promise<void>;
  hasEnded = false;
  #broken: string | undefined;

  constructor(urls: readonly string[], signal: AbortSignal) {
    this.ended = this.#read(new CairnClient(urls), signal);
  }

  /** @param atLeast number of blocks that the stream had to give; the chain may have grown by an empty one since */
  faults(blockIds: readonly string[], number: number, atLeast: number): string[] {
    if (this.#broken !== undefined) return [`stream ${number}: ${this.#broken}`];
    const wrong = this.ids.findIndex((id, i) => blockIds[i] !== id);
    if (wrong !== -1) return [`stream ${number}: another block ${wrong + 1} than the chain has`];
    return this.ids.length >= atLeast ? [] : [`stream ${number}: ends at ${this.ids.length} of ${atLeast}`];
  }

  async #read(client: CairnClient, signal: AbortSignal): Promise<void> {
    try {
      for await (const { height, id } of client.stream({ from: 1, signal })) {
        if (height !== this.ids.length + 1) this.#broken ??= `block ${height} after ${this.ids.length}`;
        this.ids.push(id);
      }
    } catch (error) {
      if (!(error instanceof ClientError && error.code === "ABORTED")) this.#broken ??= String(error);
    }
    this.hasEnded = true;
  }
}
