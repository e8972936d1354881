/** Network, time and random numbers for the client, from the web platform. Tests replace them. */

import { computeBackoffMs } from "../../../base/backoff.ts";

export interface Platform {
  fetch(url: string, init: RequestInit): Promise<Response>;
  /** Milliseconds since the epoch. */
  now(): number;
  /** Resolves after `ms`, or at once when the signal aborts. Never rejects. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
  /** Returns a random number that is at least 0 and below 1. */
  random(): number;
  randomBytes(count: number): Uint8Array;
  /**
   * Maximum connections per host; six in browsers over HTTP/1.1. Block streams use at most half of them, transactions
   * that wait for an outcome a third, and the live queries of all tabs a third.
   */
  readonly connections: number;
}

const isNode =
  (globalThis as { readonly process?: { readonly versions?: { readonly node?: string } } }).process?.versions?.node !==
  undefined;

export const WEB_PLATFORM: Platform = {
  fetch: (url, init) => fetch(url, init),
  now: () => Date.now(),
  sleep,
  random: () => Math.random(),
  randomBytes,
  connections: isNode ? Number.POSITIVE_INFINITY : 6,
};

/** Buffer of random bytes for nonces. One call to the system's generator costs as much as encoding a transaction. */
const randomPool = new Uint8Array(4_096);
let randomUsed = randomPool.length;

function randomBytes(count: number): Uint8Array {
  if (count > randomPool.length) return crypto.getRandomValues(new Uint8Array(count));
  if (randomUsed + count > randomPool.length) {
    crypto.getRandomValues(randomPool);
    randomUsed = 0;
  }
  return randomPool.slice(randomUsed, (randomUsed += count));
}

/** Maximum delay of `setTimeout`. A longer delay, including `Infinity`, would fire after 1 ms. */
export const TIMER_MAX_MS = 2 ** 31 - 1;

function sleep(ms: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, Math.max(0, Math.min(ms, TIMER_MAX_MS)));
    signal?.addEventListener("abort", end);
  });
}

/**
 * Returns a random retry delay below an exponentially growing bound ("full jitter"), so that clients do not all retry
 * at once.
 */
export function backoffMs(
  attempt: number,
  { random }: Pick<Platform, "random">,
  leftMs = Number.POSITIVE_INFINITY,
): number {
  return Math.max(0, Math.min(leftMs, random() * computeBackoffMs(BACKOFF_MS, BACKOFF_MAX_MS, attempt)));
}

const BACKOFF_MS = 50;
const BACKOFF_MAX_MS = 2_000;
