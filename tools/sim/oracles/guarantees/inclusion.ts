/** The guarantee of inclusion under BFT: a valid transaction that reaches an honest node is soon irreversible there. */
import { INCLUSION_MAX_MS } from "../../../../consensus/bft/guarantees.ts";
import type { Effect } from "../../../../consensus/replica/types.ts";
import { RuleBroken } from "../../violation.ts";

interface PendingTransaction {
  readonly node: number;
  readonly bytes: number;
  readonly sinceMs: number;
  readonly done: (() => void) | undefined;
}

export class InclusionOracle {
  /** Longest time that any transaction has waited between submission and irreversibility, ms. */
  longestMs = 0;
  /** Number of transactions that have become irreversible. */
  count = 0;
  readonly #nowMs: () => number;
  readonly #boundMs: number;
  /** Transactions that are not irreversible yet, by id, the oldest first. */
  readonly #pending = new Map<string, PendingTransaction>();

  constructor(nowMs: () => number, boundMs: number = INCLUSION_MAX_MS) {
    this.#nowMs = nowMs;
    this.#boundMs = boundMs;
  }

  get isIdle(): boolean {
    return this.#pending.size === 0;
  }

  /**
   * Notes a valid transaction that is about to be submitted.
   * @param done called when the node reports it as irreversible
   */
  onSubmit(node: number, id: string, bytes: number, done?: () => void): void {
    this.#pending.set(id, { node, bytes, sinceMs: this.#nowMs(), done });
  }

  onStep(effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.kind === "submitted") {
        for (const { id, status } of effect.answers) if (status !== "accepted") this.#fail(id, `is answered ${status}`);
      } else if (effect.kind === "outcomes") {
        for (const { id, status } of effect.outcomes) if (status === "irreversible") this.#onIncluded(id);
      }
    }
    const [oldest] = this.#pending.keys();
    if (oldest !== undefined) this.#checkWaitTime(oldest);
  }

  #onIncluded(id: string): void {
    this.#checkWaitTime(id);
    const done = this.#pending.get(id)?.done;
    if (this.#pending.delete(id)) this.count++;
    done?.();
  }

  #checkWaitTime(id: string): void {
    const waitedMs = this.#nowMs() - (this.#pending.get(id)?.sinceMs ?? Infinity);
    this.longestMs = Math.max(this.longestMs, waitedMs);
    if (waitedMs > this.#boundMs) this.#fail(id, `has waited for ${Math.ceil(waitedMs)} ms`);
  }

  #fail(id: string, what: string): void {
    const waiting = this.#pending.get(id);
    if (waiting === undefined) return;
    const detail = `${id.slice(0, 8)} of ${waiting.bytes} bytes at node ${waiting.node} ${what}`;
    const rule = `a valid transaction that reaches an honest node is irreversible within ${this.#boundMs} ms`;
    throw new RuleBroken("liveness", rule, detail, [waiting.node]);
  }
}
