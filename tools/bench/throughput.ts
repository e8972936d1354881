/** Measures irreversible transactions per second, and their latency, with a fixed number of transactions in flight. */
import {
  LoadClient,
  type LoadResult,
  type LoadTransaction,
  makeTransaction,
  type TransactionShape,
} from "../network/loadClient.ts";
import { keepCalling } from "./closedLoop.ts";
import { medianBy, quantile, round, sumBy } from "./statistics.ts";

export interface ThroughputSettings {
  readonly shape: TransactionShape;
  /** Number of transactions in flight at any time. */
  readonly inFlight: number;
  readonly seconds: number;
  /**
   * "single" sends each transaction in its own HTTP request. "batch" sends many per request, over at least four
   * connections and at least two per node.
   */
  readonly requests: "single" | "batch";
  /** Timeout for a transaction's outcome, ms. */
  readonly timeoutMs?: number;
}

export type ThroughputRow = ThroughputSettings & LoadResults;

export interface LoadResults {
  readonly irreversible: number;
  readonly transactionsPerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly longestMs: number;
  /** Number of transactions that did not become irreversible, and how many of these expired. */
  readonly failed: number;
  readonly expired: number;
  /** Number of times that a node refused a transaction for lack of capacity. */
  readonly refused: number;
}

/** Combines repeated runs: medians of rate and latency, the longest wait, and sums of the failures. */
export function combineRuns(runs: readonly LoadResults[]): Omit<LoadResults, "irreversible"> {
  return {
    transactionsPerSecond: medianBy(runs, (run) => run.transactionsPerSecond),
    p50Ms: medianBy(runs, (run) => run.p50Ms),
    p99Ms: medianBy(runs, (run) => run.p99Ms),
    longestMs: Math.max(...runs.map((run) => run.longestMs)),
    failed: sumBy(runs, (run) => run.failed),
    expired: sumBy(runs, (run) => run.expired),
    refused: sumBy(runs, (run) => run.refused),
  };
}

/** Accumulates the responses of a measurement, which begins when the tally is constructed. */
export class ResponseTally {
  readonly #begunAt = performance.now();
  readonly #latencies: number[] = [];
  readonly #counts = { irreversible: 0, failed: 0, expired: 0 };

  /** Records the latency and the results of one request that contained `size` transactions. */
  add(size: number, results: readonly LoadResult[], sentAt: number): void {
    this.#latencies.push(performance.now() - sentAt);
    const irreversible = results.filter(({ status }) => status === "irreversible").length;
    this.#counts.irreversible += irreversible;
    this.#counts.failed += size - irreversible;
    this.#counts.expired += results.filter(({ status }) => status === "expired").length;
  }

  /** Ends the measurement, and closes its clients. */
  finish(clients: readonly LoadClient[]): LoadResults {
    const seconds = (performance.now() - this.#begunAt) / 1000;
    for (const client of clients) client.close();
    return {
      ...this.#counts,
      refused: clients.reduce((sum, { refusals }) => sum + refusals, 0),
      transactionsPerSecond: Math.round(this.#counts.irreversible / seconds),
      p50Ms: round(quantile(this.#latencies, 0.5)),
      p99Ms: round(quantile(this.#latencies, 0.99)),
      longestMs: round(quantile(this.#latencies, 1)),
    };
  }
}

const CONNECTIONS = 4;
const TIMEOUT_MS = 20_000;
/** Largest size of a request, in bytes. It is below the limit of the node. */
const REQUEST_BYTES = 15 * 1024 * 1024;

/**
 * Runs one throughput measurement.
 * @param urls URL of one node, or of several nodes among which the connections are spread
 * @param make returns the next transaction for in-flight slot `at`. By default the transaction writes a new key
 */
export async function measureThroughput(
  urls: string | readonly string[],
  settings: ThroughputSettings,
  make: (at: number) => LoadTransaction = () => makeTransaction(settings.shape, Date.now()),
): Promise<ThroughputRow> {
  const { shape, inFlight, seconds, requests, timeoutMs = TIMEOUT_MS } = settings;
  const clients = [urls].flat().map((url) => new LoadClient(url, { comesAgain: true }));
  const most = requests === "single" ? 1 : Math.floor(REQUEST_BYTES / shape.bytes);
  const size = Math.min(most, Math.ceil(inFlight / Math.max(CONNECTIONS, 2 * clients.length)));
  const connections = Math.ceil(inFlight / size);
  const tally = new ResponseTally();
  await keepCalling(connections, { seconds }, async (connection) => {
    const client = clients[connection % clients.length] as LoadClient;
    const transactions = Array.from({ length: size }, (_, index) => make(connection * size + index));
    const sent = performance.now();
    const answer =
      requests === "single"
        ? client.submitOne(transactions[0] as (typeof transactions)[number], "irreversible", timeoutMs)
        : client.submitBatch(transactions, "irreversible", timeoutMs);
    // A transaction that the node had no capacity to accept within the timeout counts as failed.
    const results = await answer.then((each) => [each].flat()).catch(() => []);
    tally.add(size, results, sent);
  });
  return { ...settings, ...tally.finish(clients) };
}
