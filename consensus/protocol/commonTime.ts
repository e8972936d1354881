/**
 * The cluster's common time: the median of the producers' clocks, so that a wrong clock misleads nobody, not even its
 * own node (docs/design/protocol.md, section 4, "Time").
 *
 * Of five clocks at 10:00:00, 10:00:01, 10:00:01, 10:59:00 and 03:12:00 the median is 10:00:01. With an even number of
 * clocks, the time continues from where it was, clamped between the two middle ones.
 */
import { TIME_MAX_MS } from "../../chain/constants.ts";
import type { Ledger } from "../../chain/ledger.ts";
import { listConfigurations, makeSingleSet, type ProducerSets } from "../../chain/producers/producerSets.ts";
import type { ClockReading } from "../messages/clockReading.ts";
import type { EngineAdapter } from "../engines/engineAdapters.ts";
import type { PeerKey } from "../../base/key.ts";
import type { StepEffects } from "./stepEffects.ts";
import { CLOCK_SKEW_WARN_MS } from "../constants.ts";
import type { CoreOptions } from "./options.ts";

type SignedClockReading = { readonly signer: string; readonly at: number; readonly clock: ClockReading };

/** Time for which a producer's clock reading stays valid, ms: four presence intervals. */
export const CLOCK_READING_TTL_MS = 12_000;
/** Window in which the least delayed message is chosen to estimate a producer's clock, ms. */
export const CLOCK_SAMPLE_WINDOW_MS = 4_000;
/** Time for which a clock must be wrong, or right again, before that is reported, ms. */
export const CLOCK_SKEW_DEBOUNCE_MS = 5_000;
/** Time for which prompt readings prove that this machine's clock is not ahead, ms. Clocks drift by a few ms in it. */
const PEAK_WINDOW_MS = 60_000;

export interface Clocks {
  /** Monotonic time in ms, from an arbitrary origin. */
  now(): number;
  /** This machine's wall clock, ms. It may be wrong. */
  getWallTime(): number;
}

/**
 * A producer's clock reading minus the monotonic `now`, ms. Unlike the reading itself, it stays valid as time passes.
 */
type ClockOffset = ClockReading;

interface ProducerClock {
  /**
   * Highest clock offset received in the sampling window that began at `since`. The field `before` has that of the
   * previous window.
   */
  readonly best: ClockOffset;
  readonly before: ClockOffset;
  readonly since: number;
  readonly heardAt: number;
  /** Timestamp in the producer's newest liveness announcement. */
  readonly noticeAt: number;
  /** Time at which a clock reading last arrived over the producer's own link, ms. */
  readonly linkAt: number;
}

export class CommonTime {
  readonly #options: CoreOptions;
  readonly #clocks: Clocks;
  readonly #effects: Pick<StepEffects<never>, "log">;
  readonly #ledger: Ledger;
  readonly #getEngineAdapter: () => EngineAdapter;
  readonly #known = new Map<PeerKey, ProducerClock>();
  /** Common time minus `now`, ms; undefined until a quorum's clock readings have arrived. */
  #offsetMs: number | undefined;
  /** Time at which the common time's offset was computed, ms; undefined if a clock reading has arrived since. */
  #computedAt: number | undefined;
  /** The other inputs of that computation: the producers, the own clock's offset, and the first expiry of a reading. */
  #computedFrom: { readonly sets: ProducerSets; readonly ownMs: number; readonly until: number } | undefined;
  /** Whether the log currently warns that this machine's clock is wrong. */
  #isSkewed = false;
  /** Greatest offsets of the common time in the window that ends at `until`, and in the one before, ms. */
  #peakOffset = { ms: -Infinity, beforeMs: -Infinity, until: -Infinity };
  /** Time since which the clock's skew status has differed from the logged one, ms; undefined if they agree. */
  #skewChangedAt: number | undefined;

  constructor(
    options: CoreOptions,
    clocks: Clocks,
    effects: Pick<StepEffects<never>, "log">,
    ledger: Ledger,
    getEngineAdapter: () => EngineAdapter,
  ) {
    this.#options = options;
    this.#clocks = clocks;
    this.#effects = effects;
    this.#ledger = ledger;
    this.#getEngineAdapter = getEngineAdapter;
  }

  /** Records a clock reading that arrived over its producer's own link. */
  onClockReading(producer: PeerKey, reading: ClockReading): void {
    if (this.#isOtherProducer(producer)) this.#recordReading(producer, reading, { linkAt: this.#clocks.now() });
    this.#logClockSkew();
  }

  #isOtherProducer(producer: PeerKey): boolean {
    return producer !== this.#options.self && this.#ledger.head.setsAfter.members.includes(producer);
  }

  #recordReading(
    producer: PeerKey,
    { clock, time }: ClockReading,
    how: Pick<ProducerClock, "noticeAt"> | Pick<ProducerClock, "linkAt">,
  ): void {
    const now = this.#clocks.now();
    // The common time lies between the clocks, so their bound keeps it encodable while it runs on.
    const told = { clock: Math.min(clock, TIME_MAX_MS) - now, time: time - now };
    const known = this.#getProducerClock(producer, now);
    // Delay makes a clock look slow, so use the greatest reading within a window. The previous window counts too,
    // because a window's first message may be late.
    if (known !== undefined && now < known.since + CLOCK_SAMPLE_WINDOW_MS)
      this.#known.set(producer, { ...known, best: getMaxOffset(known.best, told), heardAt: now, ...how });
    else {
      const { best = told, noticeAt = 0, linkAt = Number.NEGATIVE_INFINITY } = known ?? {};
      this.#known.set(producer, { best: told, before: best, since: now, heardAt: now, noticeAt, linkAt, ...how });
    }
    this.#computedAt = undefined;
  }

  /**
   * Whether a liveness announcement has a newer clock reading of its signer. Even a time far from the local one counts,
   * because the local clock may be wrong.
   */
  hasNewerClockReading({ signer, at }: SignedClockReading): boolean {
    const known = this.#getProducerClock(signer, this.#clocks.now());
    return this.#isOtherProducer(signer) && (known === undefined || at > known.noticeAt);
  }

  /**
   * Records the clock reading in a producer's liveness announcement.
   * @returns whether it was new
   */
  onLivenessNotice(notice: SignedClockReading): boolean {
    if (!this.hasNewerClockReading(notice)) return false;
    const { signer, at, clock } = notice;
    const known = this.#known.get(signer);
    // Prefer recent readings from the direct connection to the signer, because any peer can replay an announcement from
    // a time when the signer's clock was wrong.
    if (known !== undefined && this.#clocks.now() < known.linkAt + CLOCK_SAMPLE_WINDOW_MS)
      this.#known.set(signer, { ...known, noticeAt: at });
    else this.#recordReading(signer, clock, { noticeAt: at });
    this.#logClockSkew();
    return true;
  }

  /** The median time of the producers' clocks, ms; undefined until a quorum's clock readings have arrived. */
  get agreed(): number | undefined {
    const now = this.#clocks.now();
    if (this.#computedAt !== now && !this.#isOffsetCurrent(now)) this.#computeOffset(now);
    return this.#offsetMs === undefined ? undefined : now + this.#offsetMs;
  }

  /**
   * The producers' median time, or this machine's clock until that is known, ms. Block timestamps may be ahead of it.
   */
  get now(): number {
    return this.agreed ?? this.#clocks.getWallTime();
  }

  /**
   * Returns by how much a block's time is ahead of the common time, beyond the chain's clock tolerance, ms; at least 0.
   */
  computeBlockTimeAheadMs(time: number): number {
    return Math.max(0, time - this.now - this.#ledger.nextLimits.clockToleranceMs);
  }

  /**
   * This machine's clock minus the common time, ms; undefined while no other clock is known. A busy node reads all
   * messages late, which makes its clock seem ahead. So a lead counts only as far as the promptest readings confirm it.
   */
  get clockAheadMs(): number | undefined {
    const { agreed } = this;
    const now = this.#clocks.now();
    const hasOthers = [...this.#known.keys()].some((producer) => this.#getProducerClock(producer, now) !== undefined);
    if (agreed === undefined || !hasOthers) return undefined;
    const wallTime = this.#clocks.getWallTime();
    const latest = now + Math.max(this.#peakOffset.ms, this.#peakOffset.beforeMs);
    return Math.min(wallTime - agreed, Math.max(0, wallTime - latest));
  }

  /** How far the irreversible block's time is ahead of the producers' clocks, ms; 0 while these are unknown. */
  get chainAheadMs(): number {
    return Math.max(0, this.#chainTime - (this.agreed ?? Number.POSITIVE_INFINITY));
  }

  /** The clock reading that this producer adds to its messages. */
  get reading(): ClockReading {
    return { clock: this.#clocks.getWallTime(), time: this.agreed ?? 0 };
  }

  /** Time of the irreversible block, ms. */
  get #chainTime(): number {
    return this.#ledger.irreversible.block.header.time;
  }

  #recordPeakOffset(): void {
    const [peak, now, { agreed = Number.NEGATIVE_INFINITY }] = [this.#peakOffset, this.#clocks.now(), this];
    if (now < peak.until) peak.ms = Math.max(peak.ms, agreed - now);
    else this.#peakOffset = { ms: agreed - now, beforeMs: peak.ms, until: now + PEAK_WINDOW_MS };
  }

  /** Logs when this machine's clock starts or ceases to differ from the common time. */
  #logClockSkew(): void {
    this.#recordPeakOffset();
    const aheadMs = this.clockAheadMs;
    if (aheadMs === undefined) return;
    const isOff = Math.abs(aheadMs) >= CLOCK_SKEW_WARN_MS;
    if (isOff === this.#isSkewed) return void (this.#skewChangedAt = undefined);
    const now = this.#clocks.now();
    this.#skewChangedAt ??= now;
    // Log only a change that has lasted for a while, because one late message is not a sign of a wrong clock.
    if (now < this.#skewChangedAt + CLOCK_SKEW_DEBOUNCE_MS) return;
    this.#isSkewed = isOff;
    this.#skewChangedAt = undefined;
    if (!isOff) return this.#effects.log("info", "consensus", "this machine's clock is right again", { aheadMs });
    const side = aheadMs > 0 ? "ahead of" : "behind";
    const difference = `${(Math.abs(aheadMs) / 1000).toFixed(1)} s ${side} the other producers' clocks`;
    this.#effects.log("warn", "consensus", `this machine's clock is ${difference}; set it right`, { aheadMs });
  }

  /** Readings of a producer's clock; undefined if the last one is too old. */
  #getProducerClock(producer: PeerKey, now: number): ProducerClock | undefined {
    const known = this.#known.get(producer);
    return known !== undefined && now < known.heardAt + CLOCK_READING_TTL_MS ? known : undefined;
  }

  /** Whether computing the offset again would give the same result. */
  #isOffsetCurrent(now: number): boolean {
    return (
      this.#computedAt !== undefined &&
      this.#offsetMs !== undefined &&
      this.#computedFrom?.sets === this.#ledger.head.setsAfter &&
      this.#computedFrom.ownMs === this.#clocks.getWallTime() - now &&
      now < this.#computedFrom.until &&
      this.#chainTime <= now + this.#offsetMs
    );
  }

  #computeOffset(now: number): void {
    this.#computedAt = now;
    const sets = this.#ledger.head.setsAfter;
    const clocks = new Map<PeerKey, number>();
    const ownMs = this.#clocks.getWallTime() - now;
    let until = Number.POSITIVE_INFINITY;
    let ahead = Math.max(this.#offsetMs ?? Number.NEGATIVE_INFINITY, this.#chainTime - now);
    for (const producer of sets.members) {
      if (producer === this.#options.self) clocks.set(producer, ownMs);
      const known = this.#getProducerClock(producer, now);
      if (known === undefined) continue;
      const { clock, time } = getMaxOffset(known.best, known.before);
      clocks.set(producer, clock);
      ahead = Math.max(ahead, time);
      until = Math.min(until, known.heardAt + CLOCK_READING_TTL_MS);
    }
    this.#computedFrom = { sets, ownMs, until };
    // A quorum of one set is enough, because during a key rotation only one of a producer's two keys sends clock
    // readings.
    const heard = listConfigurations(sets).filter((set) =>
      this.#getEngineAdapter().hasQuorum(makeSingleSet(set), (producer) => clocks.has(producer)),
    );
    if (heard.length === 0) return;
    // Take the median of each producer set separately. Fewer than half of a set's clocks are wrong, which need not be
    // true of the union of two sets.
    for (const { producers } of heard) {
      const sorted = producers
        .map((producer) => clocks.get(producer))
        .filter((clock) => clock !== undefined)
        .sort((a, b) => a - b);
      const lower = sorted[(sorted.length - 1) >> 1] as number;
      const upper = sorted[sorted.length >> 1] as number;
      ahead = Math.min(Math.max(ahead, lower), upper);
    }
    this.#offsetMs = ahead;
  }
}

function getMaxOffset(a: ClockOffset, b: ClockOffset): ClockOffset {
  return { clock: Math.max(a.clock, b.clock), time: Math.max(a.time, b.time) };
}
