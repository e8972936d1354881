/** Counts the executions, failures and execution time of each application operation on this node. */
import type { Application, OperationWatcher } from "../../../chain/execution/application.ts";

/** Statistics of one operation since the node started, including executions in blocks that were later rolled back. */
export interface OperationCount {
  readonly name: string;
  readonly executed: number;
  /** Number of executions whose transaction failed. */
  readonly failed: number;
  /** Total execution time. */
  readonly seconds: number;
}

export class OperationStatistics implements OperationWatcher {
  /** Counts by operation name. Only the application defines the names, so transactions cannot make this map grow. */
  readonly #counts = new Map<string, { executed: number; failed: number; ms: number }>();
  readonly #isTwice: boolean;
  #isRehearsal = false;
  #isPaused = false;
  #running: readonly { readonly name: string }[] = [];
  #startedAt = 0;

  /** @param isTwice whether the node executes each transaction twice; the first execution is then not counted */
  constructor(application: Application, isTwice: boolean) {
    this.#isTwice = isTwice;
    this.watchApplication(application);
  }

  /** Starts counting an application's operations. Also called for code that is loaded after startup. */
  watchApplication(application: Application): void {
    for (const name of Object.keys(application.describe?.().operations ?? {}))
      if (!this.#counts.has(name)) this.#counts.set(name, { executed: 0, failed: 0, ms: 0 });
    application.watch?.(this);
  }

  has(name: string): boolean {
    return this.#counts.has(name);
  }

  /** Runs a function whose transactions are excluded from the statistics. */
  runUncounted<T>(run: () => T): T {
    this.#isPaused = true;
    try {
      return run();
    } finally {
      this.#isPaused = false;
    }
  }

  begins(operations: readonly { readonly name: string }[]): void {
    this.#running = operations;
    this.#startedAt = performance.now();
  }

  ends(isDone: boolean): void {
    if (this.#isPaused) return;
    this.#isRehearsal = this.#isTwice && !this.#isRehearsal;
    if (this.#isRehearsal) return;
    const ms = (performance.now() - this.#startedAt) / this.#running.length;
    for (const { name } of this.#running) {
      const count = this.#counts.get(name);
      if (count === undefined) continue;
      count.executed++;
      if (!isDone) count.failed++;
      count.ms += ms;
    }
  }

  listCounts(): OperationCount[] {
    return [...this.#counts].map(([name, { executed, failed, ms }]) => ({
      name,
      executed,
      failed,
      seconds: ms / 1_000,
    }));
  }
}
