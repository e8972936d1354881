/**
 * Measures disk write latency for health reports. The replica's own measurement, used for timeouts, includes waits for
 * the CPU. CPU starvation also inflates the writer thread's timings, so a sample taken during starvation is replaced by
 * the fastest write seen.
 */

/** Number of samples that are kept. */
const SAMPLES_MAX = 30;
/**
 * A sample counts as CPU-starved if event loop utilization exceeds `utilization`, or its timer is over `lateMs` late.
 */
const CPU_STARVED_SHARE = { utilization: 0.8, lateMs: 50 };

interface Sample {
  fastestMs: number;
  slowestMs: number;
  isStarved: boolean;
}

export class DiskLatencyMonitor {
  readonly #everyMs: number;
  #current = makeSample();
  #samples: Sample[] = [];
  /** Number of consecutive samples during which a write was pending and no write completed. */
  #stalledSamples = 0;

  /** @param everyMs interval of the samples */
  constructor(everyMs: number) {
    this.#everyMs = everyMs;
  }

  /**
   * Duration of the slowest write in the last half minute, including a write that still hangs, ms; 0 if there was none.
   */
  get diskMs(): number {
    const written = this.#samples.filter(({ fastestMs }) => fastestMs < Number.POSITIVE_INFINITY);
    const fastestMs = Math.min(...written.map((each) => each.fastestMs));
    // Counts a write as hanging only after two samples, because a busy event loop runs timers before it delivers the
    // write's completion.
    const hangingMs = this.#stalledSamples > 2 ? (this.#stalledSamples - 1) * this.#everyMs : 0;
    return Math.max(hangingMs, ...written.map(({ slowestMs, isStarved }) => (isStarved ? fastestMs : slowestMs)));
  }

  onPersisted(): void {
    this.#stalledSamples = 0;
  }

  /** Records the duration of a write, as the writing thread has measured it. */
  onStored(ms: number): void {
    this.#current.fastestMs = Math.min(this.#current.fastestMs, ms);
    this.#current.slowestMs = Math.max(this.#current.slowestMs, ms);
  }

  /**
   * Ends the current sample. The first argument has the event loop's idle and active time since the last sample, ms.
   */
  sample({ idle, active }: { readonly idle: number; readonly active: number }, isWriting: boolean): void {
    const isStarved =
      active > CPU_STARVED_SHARE.utilization * (idle + active) ||
      idle + active > this.#everyMs + CPU_STARVED_SHARE.lateMs;
    this.#stalledSamples = isWriting ? this.#stalledSamples + 1 : 0;
    this.#current.isStarved ||= isStarved;
    this.#samples = [...this.#samples, this.#current].slice(-SAMPLES_MAX);
    // Carries the CPU starvation flag into the next sample, because a delayed write may complete there.
    this.#current = { ...makeSample(), isStarved };
  }
}

function makeSample(): Sample {
  return { fastestMs: Number.POSITIVE_INFINITY, slowestMs: 0, isStarved: false };
}
