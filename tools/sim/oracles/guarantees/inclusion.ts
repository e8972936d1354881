/** The guarantee of inclusion under BFT: a valid transaction that reaches an honest node is soon irreversible there. */
import { INCLUSION_MS } from "../../../../consensus/bft/guarantees.ts";
import type { Effect } from "../../../../consensus/replica/types.ts";
import { RuleBroken } from "../../violation.ts";

const RULE = `a valid transaction that reaches an honest node is irreversible within ${INCLUSION_MS} ms`;

interface Waiting {
  readonly node: number;
  readonly bytes: number;
  readonly sinceMs: number;
  readonly done: (() => void) | undefined;
}

export class InclusionOracle {
  /** Longest time that a transaction has taken, ms. */
  longestMs = 0;
  /** Number of transactions that have become irreversible. */
  count = 0;
  readonly #nowMs: () => number;
  /** Transactions that are not irreversible yet, by id, the oldest first. */
  readonly #waiting = new Map<string, Waiting>();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  get isIdle(): boolean {
    return this.#waiting.size === 0;
  }

  /**
   * Notes a valid transaction that is about to be submitted.
   * @param done called when the node reports it as irreversible
   */
  submitting(node: number, id: string, bytes: number, done?: () => void): void {
    this.#waiting.set(id, { node, bytes, sinceMs: this.#nowMs(), done });
  }

  stepped(effects: readonly Effect[]): void {
    for (const effect of effects) {
      if (effect.kind === "submitted") {
        for (const { id, status } of effect.answers) if (status !== "accepted") this.#fail(id, `is answered ${status}`);
      } else if (effect.kind === "outcomes") {
        for (const { id, status } of effect.outcomes) if (status === "irreversible") this.#included(id);
      }
    }
    const [oldest] = this.#waiting.keys();
    if (oldest !== undefined) this.#measure(oldest);
  }

  #included(id: string): void {
    this.#measure(id);
    const done = this.#waiting.get(id)?.done;
    if (this.#waiting.delete(id)) this.count++;
    done?.();
  }

  #measure(id: string): void {
    const waitedMs = this.#nowMs() - (this.#waiting.get(id)?.sinceMs ?? Infinity);
    this.longestMs = Math.max(this.longestMs, waitedMs);
    if (waitedMs > INCLUSION_MS) this.#fail(id, `has waited for ${Math.ceil(waitedMs)} ms`);
  }

  #fail(id: string, what: string): void {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return;
    const detail = `${id.slice(0, 8)} of ${waiting.bytes} bytes at node ${waiting.node} ${what}`;
    throw new RuleBroken("liveness", RULE, detail, [waiting.node]);
  }
}
