/**
 * Failure detector of one link: sends pings, repeats them with growing timeouts, and measures the round-trip time. All
 * data from the peer counts as a sign of life, so a peer that is busy sending is never considered dead.
 */

/**
 * Weight of a longer round trip in the smoothed one (alpha in RFC 6298). A shorter one replaces it completely, because
 * a busy machine answers late, especially when it starts, and that says nothing about the path.
 */
const RTT_WEIGHT = 1 / 8;

/** Number of first pings that follow each other without a pause. The first one often finds one side busy starting. */
const WARMUP_PINGS = 3;

/**
 * If the peer has been silent for this time, a message to it is followed by a ping, ms. So it is soon known whether it
 * is alive.
 */
const SILENT_MS = 500;

/** Maximum number of unanswered pings that are remembered. Beyond it the oldest is forgotten. */
const MAX_OUTSTANDING = 16;

export interface PingerOptions {
  readonly intervalMs: number;
  readonly timeoutsMs: readonly number[];
  readonly send: (id: number) => void;
  /** Called when the peer did not answer any of the repeated pings. */
  readonly onSilent: () => void;
}

export class Pinger {
  readonly #options: PingerOptions;
  readonly #sentAtMs = new Map<number, number>();
  #nextId = 1;
  #timer: NodeJS.Timeout | undefined;
  /** Number of pings answered in time. */
  #pongCount = 0;
  #heardAtMs = performance.now();
  /** Time of the first ping since the last sign of life, ms. */
  #firstUnansweredAtMs: number | undefined;
  #waiting: ((lives: boolean) => void)[] = [];
  #stopped = false;
  /** Smoothed round-trip time; undefined before the first answer. */
  rttMs: number | undefined;

  constructor(options: PingerOptions) {
    this.#options = options;
  }

  /** Time for which a ping has been waiting for a sign of life, ms; 0 if none waits. */
  get unansweredMs(): number {
    return this.#firstUnansweredAtMs === undefined ? 0 : performance.now() - this.#firstUnansweredAtMs;
  }

  /** Sends the first ping, and continues until {@link stop}. */
  start(): void {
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
      // If this process was stopped for a while, timers run before sockets are read. So the check waits until they were
      // read.
      setImmediate(() => this.#onPingTimeout(sentAtMs, resend));
    }, timeoutMs);
  }

  #onPingTimeout(sentAtMs: number, resend: number): void {
    if (this.#stopped) return;
    const { timeoutsMs, intervalMs, onSilent } = this.#options;
    if (this.#heardAtMs > sentAtMs) {
      if (resend === 0) this.#pongCount++;
      if (resend === 0 && this.#pongCount < WARMUP_PINGS) return this.#ping(0);
      const waitMs = Math.max(0, sentAtMs + intervalMs - performance.now());
      this.#timer = setTimeout(() => this.#ping(0), waitMs);
    } else if (resend < timeoutsMs.length) {
      this.#ping(resend + 1);
    } else {
      onSilent();
    }
  }

  #send(): number {
    const id = this.#nextId;
    this.#nextId = (id % 0xffff_ffff) + 1;
    const nowMs = performance.now();
    this.#sentAtMs.set(id, nowMs);
    this.#firstUnansweredAtMs ??= nowMs;
    if (this.#sentAtMs.size > MAX_OUTSTANDING) {
      for (const oldest of this.#sentAtMs.keys()) {
        this.#sentAtMs.delete(oldest);
        break;
      }
    }
    this.#options.send(id);
    return nowMs;
  }
}
