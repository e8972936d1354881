/** Checks Ed25519 signatures: a few on the calling thread, and many on other threads, so that the event loop stays free. */
import { availableParallelism } from "node:os";
import { TokenBucket } from "../../base/tokenBucket.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import { packSignatureClaims, verifySignature } from "./signatureCheck.ts";
import { locateWorker, Thread } from "./thread.ts";

export { verifySignature };

const WORKER = locateWorker("./signatureWorker.js", import.meta.url);
const WORKER_LIMITS = { maxYoungGenerationSizeMb: 1, maxOldGenerationSizeMb: 32 };

/**
 * Number of signatures that are always verified on the calling thread. They take 0.5 ms, as long as a round trip to a
 * worker thread on a busy machine.
 */
export const INLINE_VERIFY_MAX = 12;
/** Number of signatures sent to a thread in one batch. Longer lists are spread over the threads. */
export const BATCH_SIGNATURES = 128;
/**
 * Maximum number of verifier threads. One keeps up with transaction execution; only verifying a stored chain needs
 * more.
 */
const THREADS_MAX = Math.max(1, Math.min(4, availableParallelism() - 1));
/** Time after which an idle thread ends and gives its memory back. */
const IDLE_MS = 10_000;
/**
 * Number of signatures that take about as long to verify as a thread takes to start. With fewer of them in
 * {@link IDLE_MS}, a thread would cost more than it saves, and a block would wait for its start.
 */
const THREAD_START_SIGNATURES = 1_000;

const inlineBudget = new TokenBucket(
  THREAD_START_SIGNATURES,
  () => performance.now(),
  IDLE_MS / THREAD_START_SIGNATURES,
);

/** Verifies all signatures, and returns the results in the same order. */
export async function verifySignatures(claims: readonly SignatureClaim[]): Promise<boolean[]> {
  if (claims.length <= INLINE_VERIFY_MAX) return claims.map(verifySignature);
  if (threads.size === 0 && claims.length <= BATCH_SIGNATURES && inlineBudget.hasToken) {
    inlineBudget.charge(claims.length);
    return claims.map(verifySignature);
  }
  const batches: Promise<boolean[]>[] = [];
  for (let at = 0; at < claims.length; at += BATCH_SIGNATURES)
    batches.push(pickLeastBusyThread().check(claims.slice(at, at + BATCH_SIGNATURES)));
  return (await Promise.all(batches)).flat();
}

const threads = new Set<SignatureThread>();

function pickLeastBusyThread(): SignatureThread {
  const [least] = [...threads].sort((a, b) => a.waiting - b.waiting);
  if (least !== undefined && (least.waiting < 2 || threads.size >= THREADS_MAX)) return least;
  return new SignatureThread();
}

interface Job {
  readonly claims: readonly SignatureClaim[];
  readonly resolve: (verdicts: boolean[]) => void;
}

/** A thread that answers batches in their order. It keeps the process alive only while it has work. */
class SignatureThread {
  readonly #worker = new Thread(WORKER, undefined, WORKER_LIMITS);
  readonly #jobs: Job[] = [];
  readonly #idle = setTimeout(() => this.#jobs.length === 0 && this.#end(), IDLE_MS).unref();

  constructor() {
    threads.add(this);
    this.#worker.on("message", (verdicts: Uint8Array) => {
      this.#jobs.shift()?.resolve(Array.from(verdicts, (verdict) => verdict === 1));
      if (this.#jobs.length > 0) return;
      this.#worker.unref();
      this.#idle.refresh();
    });
    this.#worker.on("error", () => this.#end());
  }

  get waiting(): number {
    return this.#jobs.length;
  }

  check(claims: readonly SignatureClaim[]): Promise<boolean[]> {
    const packed = packSignatureClaims(claims);
    this.#worker.ref();
    this.#worker.postMessage(packed, [packed]);
    return new Promise((resolve) => this.#jobs.push({ claims, resolve }));
  }

  /** Ends the thread. If it has failed, its pending batches are verified on the calling thread. */
  #end(): void {
    threads.delete(this);
    clearTimeout(this.#idle);
    void this.#worker.terminate();
    for (const { claims, resolve } of this.#jobs.splice(0)) resolve(claims.map(verifySignature));
  }
}
