/** Submits encoded transactions of the key-value store to a node, in batches over connections that stay open. */
import { Agent, request } from "node:http";
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { writeVarint, countVarintBytes } from "../../chain/block/protobufScan.ts";
import { encodeTransaction, computeTransactionId } from "../../chain/block/transaction.ts";
import { WAIT_MAX_MS } from "../../src/api/limits.ts";
import { encodeKvPayload } from "../../src/kv/kvPayload.ts";
import { toHex, utf8 } from "../../base/bytes.ts";
import { getOwnerHeaders } from "./fetchAsOwner.ts";

export interface LoadTransaction {
  readonly id: string;
  readonly bytes: Uint8Array;
}

export interface TransactionShape {
  /** Approximate size of the whole encoded transaction. */
  readonly bytes: number;
  readonly keys: "sequential" | "random";
}

const FRAME_BYTES = 60;
/** Pause that nodes ask for by `Retry-After`, ms. */
const RETRY_AFTER_MS = 1_000;
let counter = 0;

// Fresh random bytes for each transaction would take a third of the client's CPU time. So values are slices of one
// random buffer, and nonces are a random prefix plus a counter.
const RANDOM_POOL = randomBytes(1024 * 1024);
const NONCE_START = randomBytes(10);

function sliceRandomBytes(bytes: number): Uint8Array {
  const at = Math.floor(Math.random() * (RANDOM_POOL.length - bytes));
  return RANDOM_POOL.subarray(at, at + bytes);
}

function nextNonce(): Uint8Array {
  const nonce = Buffer.alloc(16);
  nonce.set(NONCE_START);
  nonce.writeUIntBE(counter, 10, 6);
  return nonce;
}

/** Makes a transaction that puts a value under a new key. */
export function makeTransaction({ bytes, keys }: TransactionShape, now: number, lifetimeMs = 50_000): LoadTransaction {
  counter++;
  const key =
    keys === "sequential"
      ? counter.toString(16).padStart(16, "0")
      : Math.floor(Math.random() * 2 ** 48)
          .toString(16)
          .padStart(16, "0");
  const value = sliceRandomBytes(Math.max(1, bytes - FRAME_BYTES - key.length));
  const encoded = encodeTransaction({
    payload: encodeKvPayload([{ kind: "put", key: utf8(key), value }]),
    nonce: nextNonce(),
    expiresAt: now + lifetimeMs,
  });
  return { id: toHex(computeTransactionId(encoded)), bytes: encoded };
}

/** A line of the batch endpoint's answer. */
export interface LoadResult {
  readonly id: string;
  readonly status: string;
  readonly height?: number;
  readonly index?: number;
}

/** Encodes transactions for the batch endpoint, each prefixed with its length. */
export function encodeBatch(transactions: readonly LoadTransaction[]): Buffer {
  const bytes = transactions.reduce((sum, { bytes: each }) => sum + countVarintBytes(each.length) + each.length, 0);
  const buffer = Buffer.allocUnsafe(bytes);
  let at = 0;
  for (const { bytes: each } of transactions) {
    at = writeVarint(buffer, at, each.length);
    buffer.set(each, at);
    at += each.length;
  }
  return buffer;
}

export interface LoadClientOptions {
  /** Whether to resend transactions that the node refuses for lack of capacity, until the timeout. */
  readonly comesAgain?: boolean;
  /** Aborts all pending requests, and makes later requests fail. */
  readonly signal?: AbortSignal;
}

class BusyError extends Error {}

function formatWait(wait: string, timeoutMs: number): string {
  return `wait=${wait}&timeout=${Math.min(timeoutMs, WAIT_MAX_MS)}`;
}

export class LoadClient {
  /** Number of times that the node refused a transaction for lack of capacity. */
  refusals = 0;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #url: string;
  readonly #comesAgain: boolean;
  readonly #signal: AbortSignal | undefined;

  constructor(url: string, { comesAgain = false, signal }: LoadClientOptions = {}) {
    this.#url = url;
    this.#comesAgain = comesAgain;
    this.#signal = signal;
    signal?.addEventListener("abort", () => this.close());
  }

  /** Submits transactions in one request. Rejects when the node cannot be reached or answers with an error. */
  async submitBatch(transactions: readonly LoadTransaction[], wait: string, timeoutMs: number): Promise<LoadResult[]> {
    const text = await this.#post(
      `/v1/transactions/batch?${formatWait(wait, timeoutMs)}`,
      encodeBatch(transactions),
      timeoutMs,
      transactions.length,
    );
    const results = text
      .split("\n")
      .filter((line) => line !== "")
      .map((line) => JSON.parse(line) as LoadResult);
    const full = transactions.filter((_, index) => results[index]?.status === "full");
    this.refusals += full.length;
    if (!this.#comesAgain || full.length === 0) return results;
    await sleep(RETRY_AFTER_MS);
    const left = timeoutMs - RETRY_AFTER_MS;
    const later = left > 0 ? await this.submitBatch(full, wait, left) : [];
    return results.map((result) => (result.status === "full" ? (later.shift() ?? result) : result));
  }

  /** Like {@link submitBatch}, but reports each transaction as `full` if the node refuses the whole request. */
  async trySubmitBatch(transactions: readonly LoadTransaction[], timeoutMs: number): Promise<LoadResult[]> {
    try {
      return await this.submitBatch(transactions, "irreversible", timeoutMs);
    } catch (error) {
      if (!(error instanceof BusyError)) throw error;
      return transactions.map(({ id }) => ({ id, status: "full" }));
    }
  }

  /** Submits one transaction in a request of its own. */
  async submitOne(transaction: LoadTransaction, wait: string, timeoutMs: number): Promise<LoadResult> {
    const text = await this.#post(`/v1/transactions?${formatWait(wait, timeoutMs)}`, transaction.bytes, timeoutMs);
    return JSON.parse(text) as LoadResult;
  }

  close(): void {
    this.#agent.destroy();
  }

  async #post(path: string, body: Uint8Array, timeoutMs: number, count = 1): Promise<string> {
    const until = performance.now() + timeoutMs;
    for (;;) {
      this.#signal?.throwIfAborted();
      const { status, text } = await this.#sendRequest(path, body, timeoutMs);
      if (status < 300) return text;
      const message = `HTTP ${status}: ${text.slice(0, 300)}`;
      if (status !== 429 && status !== 503) throw new Error(message);
      this.refusals += count;
      if (!this.#comesAgain || performance.now() >= until) throw new BusyError(message);
      await sleep(RETRY_AFTER_MS);
    }
  }

  #sendRequest(path: string, body: Uint8Array, timeoutMs: number): Promise<{ status: number; text: string }> {
    return new Promise((resolve, reject) => {
      const headers = {
        "content-type": "application/octet-stream",
        "content-length": body.length,
        ...getOwnerHeaders(this.#url),
      };
      const sent = request(`${this.#url}${path}`, { method: "POST", agent: this.#agent, headers }, (response) => {
        const chunks: Buffer[] = [];
        response.on("data", (chunk: Buffer) => chunks.push(chunk));
        response.on("error", reject);
        response.on("end", () => resolve({ status: response.statusCode ?? 0, text: Buffer.concat(chunks).toString() }));
      });
      sent.setTimeout(timeoutMs + 5_000, () => sent.destroy(new Error("no answer")));
      sent.on("error", reject);
      sent.end(body);
    });
  }
}

const FILL_BATCH = 500;
const FILL_CONNECTIONS = 4;
const FILL_NOTES = 20;
const FILL_TRIES = 3;

/** Submits `count` transactions of 256 bytes in batches. Returns how many were not answered `irreversible`. */
export async function submitBulkWrites(
  url: string,
  count: number,
  keys: TransactionShape["keys"],
  progress: (done: number) => void = () => undefined,
): Promise<number> {
  const client = new LoadClient(url, { comesAgain: true });
  let next = 0;
  let done = 0;
  let failed = 0;
  let toldAt = 0;
  const worker = async (): Promise<void> => {
    while (next < count) {
      const size = Math.min(FILL_BATCH, count - next);
      next += size;
      let batch = Array.from({ length: size }, () => makeTransaction({ bytes: 256, keys }, Date.now()));
      // A busy machine may answer late, so resubmit unconfirmed transactions. Each is still committed only once.
      for (let tries = 0; batch.length > 0 && tries < FILL_TRIES; tries++) {
        const results = await client.submitBatch(batch, "irreversible", 20_000);
        const committed = results.filter(({ status }) => status === "irreversible" || status === "inChain");
        const ids = new Set(committed.map(({ id }) => id));
        batch = batch.filter(({ id }) => !ids.has(id));
      }
      failed += batch.length;
      done += size;
      if (done < toldAt + count / FILL_NOTES) continue;
      toldAt = done;
      progress(done);
    }
  };
  await Promise.all(Array.from({ length: FILL_CONNECTIONS }, worker));
  client.close();
  return failed;
}
