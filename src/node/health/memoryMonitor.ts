/** Notices when a process stays above its memory budget. It measures only when it is asked. */
import { getMemoryBudgetBytes, readResidentBytes } from "../../system/memoryBudget.ts";

/** Time for which a process may exceed its budget, ms. The garbage of a burst is collected sooner. */
const TOLERATED_MS = 60_000;

export interface MemoryExcess {
  readonly residentBytes: number;
  readonly budgetBytes: number;
}

export class MemoryMonitor {
  #exceededSince: number | undefined;

  findExcess(now: number): MemoryExcess | undefined {
    const [residentBytes, budgetBytes] = [readResidentBytes(), getMemoryBudgetBytes()];
    this.#exceededSince = residentBytes > budgetBytes ? (this.#exceededSince ?? now) : undefined;
    return now - (this.#exceededSince ?? now) >= TOLERATED_MS ? { residentBytes, budgetBytes } : undefined;
  }
}
