/**
 * Failure detector of one link: sends pings, repeats them with growing timeouts, and measures the round-trip time. All
 * data from the peer counts as a sign of life, so a peer that is busy sending is never considered dead.
 */
import { BoundedMap } from "../../base/boundedMap.ts";

/**
 * Weight of a longer sample in the smoothed round-trip time (alpha in RFC 6298). A shorter sample replaces the value
 * outright, because slow answers often come from a busy peer and not from the network path.
 */
const RTT_WEIGHT = 1 / 8;

/**
 * Number of initial pings sent without the usual interval. The first sample is often too high, because a node is still
 * starting.
 */
const WARMUP_PINGS = 3;

/** Silence of a peer after which an outgoing message is followed by a ping, ms. This detects a dead peer early. */
const SILENT_MS = 500;

/** Maximum number of unanswered pings that are remembered. Beyond it the oldest is forgotten. */
const MAX_OUTSTANDING = 16;

export interface PingerOptions {
  readonly intervalMs: number;
  readonly timeoutsMs: readonly number[];
  readonly send: (id: number) => void;
  /** Called when the peer did not answer any of the repeated pings. */
  readonly onUnresponsive: (pings: number) => void;
}

export class Pinger {
  readonly #options: PingerOptions;
  readonly #sentAtMs = new BoundedMap<number, number>(MAX_OUTSTANDING);
  #nextId = 1;
  #timer: NodeJS.Timeout | undefined;
  /** Number of pings answered in time. */
  #pongCount = 0;
  #heardAtMs = performance.now();
  /** Time of the first ping sent since data was last received, ms. */
  #firstUnansweredAtMs: number | undefined;
  #waiting: ((lives: boolean) => void)[] = [];
  #stopped = false;
  /** Number of unanswered pings after which the peer counts as unresponsive. */
  #pingsMax = 0;
  /** Smoothed round-trip time; undefined before the first answer. */
  rttMs: number | undefined;

  constructor(options: PingerOptions) {
    this.#options = options;
  }

  /** Time since the first unanswered ping, ms; 0 if no ping is unanswered. */
  get unansweredMs(): number {
    return this.#firstUnansweredAtMs === undefined ? 0 : performance.now() - this.#firstUnansweredAtMs;
  }

  /** Sends pings until {@link stop}. @param patience multiplies the number of pings that may stay unanswered */
  start(patience = 1): void {
    this.#pingsMax = patience * (this.#options.timeoutsMs.length + 1);
    this.#ping(0);
  }

  stop(): void {
    this.#stopped = true;
    clearTimeout(this.#timer);
    this.#sentAtMs.clear();
    this.#resolveProbes(false);
  }

  onDataReceived(): void {
    this.#heardAtMs = performance.now();
    this.#firstUnansweredAtMs = undefined;
    if (this.#waiting.length > 0) this.#resolveProbes(true);
  }

  /** Follows an outgoing message with a ping if the peer has been silent for a while. */
  onDataSent(): void {
    if (this.#firstUnansweredAtMs === undefined && performance.now() - this.#heardAtMs >= SILENT_MS) this.#send();
  }

  /** Updates the round-trip time from a pong. Unknown ids and repeated pongs are ignored. */
  onPong(id: number): void {
    const sentAtMs = this.#sentAtMs.get(id);
    if (sentAtMs === undefined) return;
    this.#sentAtMs.delete(id);
    const sampleMs = performance.now() - sentAtMs;
    const before = this.rttMs ?? sampleMs;
    this.rttMs = sampleMs < before ? sampleMs : before + RTT_WEIGHT * (sampleMs - before);
  }

  /** Whether any data arrives within `timeoutMs`. Sends a ping so that the peer answers. */
  async probe(timeoutMs: number): Promise<boolean> {
    if (this.#stopped) return false;
    this.#send();
    return new Promise<boolean>((resolve) => {
      const timer = setTimeout(() => resolve(false), timeoutMs);
      this.#waiting.push((lives) => {
        clearTimeout(timer);
        resolve(lives);
      });
    });
  }

  #resolveProbes(lives: boolean): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const answer of waiting) answer(lives);
  }

  #ping(resend: number): void {
    if (this.#stopped) return;
    const { timeoutsMs, intervalMs } = this.#options;
    const sentAtMs = this.#send();
    const timeoutMs = timeoutsMs[Math.min(resend, timeoutsMs.length - 1)] ?? intervalMs;
    this.#timer = setTimeout(() => {
      // After a pause of this process, timers fire before sockets are read. Defer the check, so that a waiting pong is
      // seen first.
      setImmediate(() => this.#onPingTimeout(sentAtMs, resend));
    }, timeoutMs);
  }

  #onPingTimeout(sentAtMs: number, resend: number): void {
    if (this.#stopped) return;
    const { intervalMs, onUnresponsive } = this.#options;
    if (this.#heardAtMs > sentAtMs) {
      if (resend === 0) this.#pongCount++;
      if (resend === 0 && this.#pongCount < WARMUP_PINGS) return this.#ping(0);
      const waitMs = Math.max(0, sentAtMs + intervalMs - performance.now());
      this.#timer = setTimeout(() => this.#ping(0), waitMs);
    } else if (resend + 1 < this.#pingsMax) {
      this.#ping(resend + 1);
    } else {
      onUnresponsive(resend + 1);
    }
  }

  #send(): number {
    const id = this.#nextId;
    this.#nextId = (id % 0xffff_ffff) + 1;
    const nowMs = performance.now();
    this.#sentAtMs.set(id, nowMs);
    this.#firstUnansweredAtMs ??= nowMs;
    this.#options.send(id);
    return nowMs;
  }
}
