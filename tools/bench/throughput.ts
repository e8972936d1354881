/** Measures irreversible transactions per second, and their latency, with a fixed number of transactions in flight. */
import { LoadClient, type LoadTransaction, makeTransaction, type TransactionShape } from "../network/load.ts";
import { quantile, round } from "./common.ts";

export interface ThroughputSettings {
  readonly shape: TransactionShape;
  /** Number of transactions in flight at any time. */
  readonly inFlight: number;
  readonly seconds: number;
  /**
   * "single" sends each transaction in its own HTTP request. "batch" sends many in one, over four connections when
   * these are enough, and at least two for each node.
   */
  readonly requests: "single" | "batch";
}

export interface ThroughputRow extends ThroughputSettings {
  readonly irreversible: number;
  readonly transactionsPerSecond: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly longestMs: number;
  readonly failed: number;
}

const CONNECTIONS = 4;
const PATIENCE_MS = 20_000;
/** Largest size of a request, in bytes. It is below the limit of the node. */
const REQUEST_BYTES = 15 * 1024 * 1024;

/**
 * @param urls one node, or several that share the connections
 * @param make returns the next transaction at position `at` of those in flight. By default it writes a new key
 */
export async function measureThroughput(
  urls: string | readonly string[],
  settings: ThroughputSettings,
  make: (at: number) => LoadTransaction = () => makeTransaction(settings.shape, Date.now()),
): Promise<ThroughputRow> {
  const { shape, inFlight, seconds, requests } = settings;
  const clients = [urls].flat().map((url) => new LoadClient(url, { comesAgain: true }));
  const most = requests === "single" ? 1 : Math.floor(REQUEST_BYTES / shape.bytes);
  const size = Math.min(most, Math.ceil(inFlight / Math.max(CONNECTIONS, 2 * clients.length)));
  const connections = Math.ceil(inFlight / size);
  const latencies: number[] = [];
  let done = 0;
  let failed = 0;
  const started = performance.now();
  const until = started + seconds * 1000;
  const worker = async (connection: number): Promise<void> => {
    const client = clients[connection % clients.length] as LoadClient;
    while (performance.now() < until) {
      const transactions = Array.from({ length: size }, (_, index) => make(connection * size + index));
      const sent = performance.now();
      const answer =
        requests === "single"
          ? client.single(transactions[0] as (typeof transactions)[number], "irreversible", PATIENCE_MS)
          : client.batch(transactions, "irreversible", PATIENCE_MS);
      // A transaction that found no room within the time limit counts as failed.
      const results = await answer.then((each) => [each].flat()).catch(() => []);
      latencies.push(performance.now() - sent);
      const irreversible = results.filter(({ status }) => status === "irreversible").length;
      done += irreversible;
      failed += size - irreversible;
    }
  };
  await Promise.all(Array.from({ length: connections }, (_, connection) => worker(connection)));
  const elapsed = (performance.now() - started) / 1000;
  for (const client of clients) client.close();
  return {
    ...settings,
    irreversible: done,
    transactionsPerSecond: Math.round(done / elapsed),
    p50Ms: round(quantile(latencies, 0.5)),
    p99Ms: round(quantile(latencies, 0.99)),
    longestMs: round(quantile(latencies, 1)),
    failed,
  };
}
