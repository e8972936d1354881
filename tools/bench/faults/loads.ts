/** Extra loads for `cairn bench faults`: one member's bulk import, an overload, and CPU starvation. */
import { setTimeout as sleep } from "node:timers/promises";
import type { PreparedTransaction } from "../../../src/client/index.ts";
import type { OrderWorkload } from "../../consortium/orderWorkload.ts";
import { LoadClient, type LoadTransaction } from "../../network/loadClient.ts";
import type { NodeProcess } from "../../network/processes.ts";
import { keepCalling } from "../closedLoop.ts";
import { type LoadResults, ResponseTally } from "../throughput.ts";

export interface Import {
  readonly inFlight: number;
  /** Operations in each transaction. */
  readonly operations: number;
}

const IMPORT_CONNECTIONS = 16;
const IMPORT_RETRY_MS = 200;

/**
 * Keeps transactions in flight at a node until `signal` aborts.
 * @returns the number that became irreversible
 */
export async function runBulkImport(
  url: string,
  { inFlight, operations }: Import,
  sign: (operations: number) => LoadTransaction,
  timeoutMs: number,
  signal: AbortSignal,
): Promise<number> {
  const client = new LoadClient(url, { comesAgain: true, signal });
  let irreversible = 0;
  await keepCalling(IMPORT_CONNECTIONS, { signal }, async () => {
    const batch = Array.from({ length: inFlight / IMPORT_CONNECTIONS }, () => sign(operations));
    const results = await client.submitBatch(batch, "irreversible", timeoutMs).catch(() => sleep(IMPORT_RETRY_MS, []));
    irreversible += results.filter(({ status }) => status === "irreversible").length;
  });
  return irreversible;
}

/** Interval of the requests to each node, ms. */
const OFFER_EVERY_MS = 200;
/**
 * Maximum age at which a refused transaction is resubmitted, ms. Reuse avoids signing, which would take CPU time from
 * the nodes.
 */
const REUSE_MAX_AGE_MS = 2_000;

/** Offers transactions at a fixed rate, whatever the nodes answer, and waits for the outcomes of the accepted ones. */
export async function runFixedRateLoad(
  urls: readonly string[],
  perSecond: number,
  seconds: number,
  sign: () => PreparedTransaction,
  { lifetimeMs, callTimeoutMs }: Pick<OrderWorkload, "lifetimeMs" | "callTimeoutMs">,
): Promise<LoadResults> {
  const clients = urls.map((url) => new LoadClient(url));
  const size = Math.ceil((perSecond * OFFER_EVERY_MS) / 1_000 / urls.length);
  const tally = new ResponseTally();
  let spare: PreparedTransaction[] = [];
  const offer = async (client: LoadClient): Promise<void> => {
    const batch = Array.from({ length: size }, () => spare.pop() ?? sign());
    const sentAt = performance.now();
    const results = await client.trySubmitBatch(batch, callTimeoutMs).catch(() => []);
    const refused = batch.filter((_, index) => results[index]?.status === "full");
    spare.push(...refused);
    if (refused.length < size) tally.add(size - refused.length, results, sentAt);
  };
  const offers: Promise<void>[] = [];
  const begunAt = performance.now();
  for (let ms = OFFER_EVERY_MS; ms <= 1_000 * seconds; ms += OFFER_EVERY_MS) {
    spare = spare.filter(({ expiresAt }) => expiresAt > Date.now() + lifetimeMs - REUSE_MAX_AGE_MS);
    offers.push(...clients.map(offer));
    await sleep(Math.max(0, begunAt + ms - performance.now()));
  }
  await Promise.all(offers);
  return tally.finish(clients);
}

/** Length of a starved node's time slice, ms, and slices per cycle. Each node runs for one slice per cycle. */
const SLICE_MS = 10;
const SLICES = 10;

/** Lets each node run for a tenth of the time, one after the other, until `signal` aborts. */
export async function starveCpu(nodes: readonly NodeProcess[], signal: AbortSignal): Promise<void> {
  for (const node of nodes) node.signal("SIGSTOP");
  const cell = new Int32Array(new SharedArrayBuffer(4));
  for (let dueAt = performance.now(); !signal.aborted;)
    for (const node of nodes) {
      const begunAt = performance.now();
      node.signal("SIGCONT");
      // Block instead of using a timer, which would fire late while this process signs and let the node run too long.
      Atomics.wait(cell, 0, 0, SLICE_MS);
      node.signal("SIGSTOP");
      dueAt += ((performance.now() - begunAt) * SLICES) / nodes.length;
      await sleep(Math.max(0, dueAt - performance.now()));
    }
  for (const node of nodes) node.signal("SIGCONT");
}
