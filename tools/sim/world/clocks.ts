/**
 * Simulated clocks. The clock of a machine has an offset, runs too fast or too slow, and jumps when somebody sets it. A
 * process also has a monotonic time, which nobody can set.
 */
import type { SeededRandom } from "./seededRandom.ts";
import type { EventQueue } from "./eventQueue.ts";
import type { FaultProfile } from "../faultProfiles.ts";

/** Time that an exact clock shows at virtual time 0, milliseconds since the epoch. */
export const START_TIME_MS = 1_700_000_000_000;

/** Largest error of a clock that counts as accurate, ms. */
const CLOCK_TOLERANCE_MS = 100;
const REMEMBERED_MS = 15_000;

export class NodeClock {
  readonly #queue: EventQueue;
  readonly #offsetMs: number;
  readonly #rate: number;
  /** Accumulated clock error from all jumps, and from drift up to the last change of the drift rate, ms. */
  #adjustmentMs = 0;
  #driftMsPerS = 0;
  #driftsSinceMs = 0;
  #wasSetAtMs = Number.NEGATIVE_INFINITY;
  /**
   * Total length of all earlier freezes of the monotonic clock, and the start and end of the last freeze, in virtual
   * microseconds. The clock freezes while a virtual machine migrates.
   */
  #frozenUs = 0;
  #standsFromUs = 0;
  #standsUntilUs = 0;

  constructor(queue: EventQueue, { offsetMs, driftPpm }: FaultProfile["clock"], random: SeededRandom) {
    this.#queue = queue;
    this.#offsetMs = Math.floor(random.between(-offsetMs, offsetMs));
    this.#rate = 1 + random.between(-driftPpm, driftPpm) / 1e6;
  }

  /** The time that the clock shows, whole milliseconds since the epoch. */
  get ms(): number {
    const stoodMs = Math.floor(this.#totalFrozenUs / 1000);
    return START_TIME_MS + this.#offsetMs + this.monotonicMs + stoodMs + this.#errorMs;
  }

  /** Error of the clock because it was set or drifts, ms. */
  get #errorMs(): number {
    return this.#adjustmentMs + Math.floor(((this.monotonicMs - this.#driftsSinceMs) * this.#driftMsPerS) / 1000);
  }

  /** True while the clock is wrong, and for 15 s afterwards, because other nodes may still use its earlier readings. */
  get isWrong(): boolean {
    const isRemembered = this.monotonicMs < this.#wasSetAtMs + REMEMBERED_MS;
    return isRemembered || this.#driftMsPerS !== 0 || Math.abs(this.#errorMs) > CLOCK_TOLERANCE_MS;
  }

  /** Monotonic time since the run began, whole milliseconds. */
  get monotonicMs(): number {
    return Math.floor(((this.#queue.now - this.#totalFrozenUs) * this.#rate) / 1000);
  }

  get #totalFrozenUs(): number {
    return this.#frozenUs + Math.min(this.#queue.now, this.#standsUntilUs) - this.#standsFromUs;
  }

  /** Freezes the monotonic clock for `ms`. The wall clock does not lose that time. */
  freeze(ms: number): void {
    const { now } = this.#queue;
    if (now >= this.#standsUntilUs) {
      this.#frozenUs += this.#standsUntilUs - this.#standsFromUs;
      this.#standsFromUs = now;
    }
    this.#standsUntilUs = Math.max(this.#standsUntilUs, now + Math.ceil(ms * 1000));
  }

  /**
   * Returns the virtual time at which the monotonic time reaches `ms`, rounded up, microseconds. It is never before
   * now.
   */
  toVirtualUs(ms: number): number {
    const stoodUs = this.#frozenUs + this.#standsUntilUs - this.#standsFromUs;
    return Math.max(this.#queue.now, stoodUs + Math.ceil((Math.ceil(ms) * 1000) / this.#rate) + 1);
  }

  jump(ms: number): void {
    this.#adjustmentMs += ms;
    this.#wasSetAtMs = this.monotonicMs;
  }

  /** Makes the clock gain or lose time from now on. */
  drift(msPerS: number): void {
    this.#adjustmentMs = this.#errorMs;
    this.#driftsSinceMs = this.monotonicMs;
    this.#driftMsPerS = msPerS;
  }

  resetSkewAndDrift(): void {
    if (this.isWrong) this.#wasSetAtMs = this.monotonicMs;
    this.#adjustmentMs = this.#driftMsPerS = 0;
  }
}

/** Largest error of a permanently wrong clock: a day, ms. */
const OFFSET_MAX_MS = 24 * 3_600_000;
/** Largest drift of a permanently wrong clock, ms a second. */
const DRIFT_MAX = 500;
const JUMPS_EVERY_MS = 5_000;

/** A machine whose clock can be set. */
interface SettableClock {
  jumpClock(ms: number): void;
  driftClock(msPerS: number): void;
  resetClock(): void;
}

/** Skews each node's clock permanently, in one of three ways: an offset, a drift, or repeated jumps. */
export function skewClocks(nodes: readonly SettableClock[], queue: EventQueue, random: SeededRandom): void {
  for (const node of nodes) {
    const own = random.split();
    const ways = [
      () => node.jumpClock(drawOffsetMs(own)),
      () => node.driftClock(Math.floor(own.between(-DRIFT_MAX, DRIFT_MAX))),
      () => scheduleRepeatedClockJumps(node, queue, own),
    ];
    own.pick(ways)();
  }
}

function scheduleRepeatedClockJumps(node: SettableClock, queue: EventQueue, random: SeededRandom): void {
  node.resetClock();
  node.jumpClock(drawOffsetMs(random));
  queue.schedule(queue.now + 1000 * random.drawInterval(JUMPS_EVERY_MS), () =>
    scheduleRepeatedClockJumps(node, queue, random),
  );
}

/** Draws a clock offset on a logarithmic scale, so that milliseconds are as likely as hours. */
function drawOffsetMs(random: SeededRandom): number {
  return Math.floor(OFFSET_MAX_MS ** random.between(0, 1)) * (random.chance(0.5) ? 1 : -1);
}
