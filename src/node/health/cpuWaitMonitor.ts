/**
 * Measures how long the main thread waits for a CPU while it has work. Linux counts that time for each thread, whether
 * other programs have the cores or a cgroup's quota is used up. Time that a hypervisor takes is not part of it.
 */
import { readText } from "../../system/textFile.ts";

/** Least time over which the wait is averaged, ms. A start or a short burst of other work is no problem. */
const WINDOW_MS = 30_000;

export class CpuWaitMonitor {
  /** Share of the time in which the thread has waited; undefined if the system does not tell, or it is too early. */
  waitShare: number | undefined;
  readonly #file: string;
  #samples: { readonly at: number; readonly waitedMs: number }[] = [];

  /** @param file the scheduler's statistics, whose second number is the total wait in nanoseconds */
  constructor(file = "/proc/thread-self/schedstat") {
    this.#file = file;
  }

  /** Updates {@link waitShare}. @param at monotonic time, ms */
  sample(at: number): void {
    const waitedMs = this.#readWaitedMs();
    const first = this.#samples.findLast((each) => each.at <= at - WINDOW_MS);
    this.#samples = [...this.#samples.filter((each) => first === undefined || each.at >= first.at), { at, waitedMs }];
    const share = first && Math.min(1, (waitedMs - first.waitedMs) / (at - first.at));
    this.waitShare = Number.isNaN(share) ? undefined : share;
  }

  #readWaitedMs(): number {
    try {
      return Number(readText(this.#file).split(" ")[1]) / 1e6;
    } catch {
      return Number.NaN; // The system is not Linux, or keeps no such statistics.
    }
  }
}
