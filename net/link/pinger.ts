/**
 * Failure detector of one link: sends pings, repeats them with growing timeouts, and measures the round-trip time. All
 * data from the peer counts as a sign of life, so a peer that is busy sending is never considered dead.
 */
import { BoundedMap } from "../../base/boundedMap.ts";
import { HYSTERESIS_MS, UNANSWERED_RTT_MS } from "../transport/constants.ts";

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

/**
 * Silence of a peer after which an outgoing message is followed by a ping, ms. This detects a dead peer early. The
 * first message in a silence allows more, because idle BFT producers hear from each other only once a second.
 */
const SILENT_MS = { firstMessage: 1_000, laterMessage: 500 } as const;

/** Share of the interval by which a regular ping may be early, so that it shares the packet of a message. */
const EARLY_SHARE = 1 / 5;

/** Maximum number of unanswered pings that are remembered. Beyond it the oldest is forgotten. */
const MAX_OUTSTANDING = 16;

export interface PingerOptions {
  readonly intervalMs: number;
  readonly timeoutsMs: readonly number[];
  readonly send: (id: number) => void;
  /** Called when the round-trip time has changed. A peer that leaves a ping unanswered counts as slow. */
  readonly onRoundTrip: (ms: number) => void;
  /** Called when the peer did not answer any of the repeated pings. */
  readonly onUnresponsive: (pings: number) => void;
}

export class Pinger {
  readonly #options: PingerOptions;
  readonly #sentAtMs = new BoundedMap<number, number>(MAX_OUTSTANDING);
  #nextId = 1;
  /** Timer of the next regular ping, or of the timeout of the last one. */
  #timer: NodeJS.Timeout | undefined;
  /** The regular ping after which no data has arrived yet, or else the time from which the next may be sent, ms. */
  #state:
    | { readonly kind: "awaiting"; readonly sentAtMs: number; readonly resend: number }
    | { readonly kind: "resting"; readonly earliestMs: number } = { kind: "resting", earliestMs: Infinity };
  /** Number of pings answered in time. */
  #pongCount = 0;
  #heardAtMs = performance.now();
  #hasSentSinceHeard = false;
  /** Time of the first ping sent since data was last received, ms. */
  #firstUnansweredAtMs: number | undefined;
  #unansweredTimer: NodeJS.Timeout | undefined;
  #reportedMs = Number.NEGATIVE_INFINITY;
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
    this.#reportedMs = Number.NEGATIVE_INFINITY;
    this.#ping(0);
  }

  stop(): void {
    this.#stopped = true;
    clearTimeout(this.#timer);
    clearTimeout(this.#unansweredTimer);
    this.#sentAtMs.clear();
    this.#resolveProbes(false);
  }

  onDataReceived(): void {
    this.#heardAtMs = performance.now();
    this.#hasSentSinceHeard = false;
    if (this.#firstUnansweredAtMs === undefined || this.#stopped) return;
    this.#firstUnansweredAtMs = undefined;
    clearTimeout(this.#unansweredTimer);
    if (this.#state.kind === "awaiting") this.#scheduleNextPing(this.#state.sentAtMs, this.#state.resend);
    this.#resolveProbes(true);
    this.#reportRoundTrip(this.rttMs);
  }

  /** Follows an outgoing message with a ping if one is nearly due, or if the peer has been silent for a while. */
  onDataSent(): void {
    if (this.#firstUnansweredAtMs !== undefined) return;
    const nowMs = performance.now();
    const silentMaxMs = this.#hasSentSinceHeard ? SILENT_MS.laterMessage : SILENT_MS.firstMessage;
    this.#hasSentSinceHeard = true;
    if (this.#state.kind === "resting" && nowMs >= this.#state.earliestMs) this.#ping(0);
    else if (nowMs - this.#heardAtMs >= silentMaxMs) this.#send();
  }

  /** Updates the round-trip time from a pong. Unknown ids and repeated pongs are ignored. */
  onPong(id: number): void {
    const sentAtMs = this.#sentAtMs.get(id);
    if (sentAtMs === undefined) return;
    this.#sentAtMs.delete(id);
    const sampleMs = performance.now() - sentAtMs;
    const before = this.rttMs ?? sampleMs;
    this.rttMs = sampleMs < before ? sampleMs : before + RTT_WEIGHT * (sampleMs - before);
    this.#reportRoundTrip(this.rttMs);
  }

  /** Leaves out changes that are too small to affect a route. */
  #reportRoundTrip(ms: number | undefined): void {
    if (ms === undefined || this.#stopped) return;
    const wasSlow = this.#reportedMs >= UNANSWERED_RTT_MS;
    const isSlow = ms >= UNANSWERED_RTT_MS;
    if (isSlow === wasSlow && Math.abs(ms - this.#reportedMs) < HYSTERESIS_MS) return;
    this.#reportedMs = ms;
    this.#options.onRoundTrip(ms);
  }

  /** Whether any data arrives within `timeoutMs`. Sends a ping so that the peer answers. */
  async probe(timeoutMs: number): Promise<boolean> {
    if (this.#stopped) return false;
    this.#send();
    return new Promise<boolean>((resolve) => {
      const timer = setTimeoutAfterReads(timeoutMs, () => resolve(false));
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
    const { timeoutsMs, intervalMs, onUnresponsive } = this.#options;
    const state = (this.#state = { kind: "awaiting", sentAtMs: performance.now(), resend });
    clearTimeout(this.#timer);
    this.#timer = setTimeoutAfterReads(timeoutsMs[Math.min(resend, timeoutsMs.length - 1)] ?? intervalMs, () => {
      if (this.#state !== state || this.#stopped) return;
      if (resend + 1 < this.#pingsMax) this.#ping(resend + 1);
      else onUnresponsive(resend + 1);
    });
    this.#send();
  }

  #scheduleNextPing(sentAtMs: number, resend: number): void {
    const { timeoutsMs, intervalMs } = this.#options;
    const isWarmingUp = resend === 0 && ++this.#pongCount < WARMUP_PINGS;
    const pauseMs = isWarmingUp ? (timeoutsMs[0] ?? intervalMs) : intervalMs;
    this.#state = { kind: "resting", earliestMs: sentAtMs + (1 - EARLY_SHARE) * pauseMs };
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#ping(0), Math.max(0, sentAtMs + pauseMs - performance.now()));
  }

  #send(): void {
    const id = this.#nextId;
    this.#nextId = (id % 0xffff_ffff) + 1;
    const nowMs = performance.now();
    this.#sentAtMs.set(id, nowMs);
    if (this.#firstUnansweredAtMs === undefined) {
      this.#firstUnansweredAtMs = nowMs;
      this.#unansweredTimer = setTimeoutAfterReads(UNANSWERED_RTT_MS, () => {
        if (this.#firstUnansweredAtMs === nowMs) this.#reportRoundTrip(Math.max(this.rttMs ?? 0, UNANSWERED_RTT_MS));
      });
    }
    this.#options.send(id);
  }
}

/** After a pause of this process, timers fire before sockets are read. This timer lets a waiting pong be seen first. */
function setTimeoutAfterReads(delayMs: number, run: () => void): NodeJS.Timeout {
  return setTimeout(() => setImmediate(run), delayMs);
}
