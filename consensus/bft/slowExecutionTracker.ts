/**
 * Estimates how long one slow transaction can keep an honest leader silent, from the times for which such work blocked
 * this node (docs/design/protocol.md, section 7, "Slow blocks"). A leader's slow blocks extend only the other leaders'
 * time limits, because it chooses its blocks itself [B15].
 */
import type { Header } from "../../chain/block/header.ts";
import type { Configuration } from "../../chain/producers/configuration.ts";
import { getMaxFaults } from "./safetyRules.ts";

/** Number of views for which a measured slow execution is retained. */
const RETAINED_VIEWS = 64;
/**
 * Upper bound for a recorded slow execution, ms. Even on a twelfth of a CPU core, sandboxed code reaches its step limit
 * within this time.
 */
const STEP_MAX_MS = 15_000;

export class SlowExecutionTracker {
  /** For each recent view, its leader and the longest uninterrupted execution for its blocks, ms. */
  readonly #byView = new Map<number, { readonly leader: string; readonly ms: number }>();

  record({ view, producer }: Pick<Header, "view" | "producer">, ms: number): void {
    const longestMs = Math.max(ms, this.#byView.get(view)?.ms ?? 0);
    this.#byView.set(view, { leader: producer, ms: Math.min(STEP_MAX_MS, longestMs) });
  }

  onView(current: number): void {
    for (const view of this.#byView.keys()) if (view <= current - RETAINED_VIEWS) this.#byView.delete(view);
  }

  /** Returns the longest uninterrupted execution recorded for a view, ms; 0 if the view had no slow execution. */
  findLongestMs(view: number): number {
    return this.#byView.get(view)?.ms ?? 0;
  }

  get longestMs(): number {
    return Math.max(0, ...[...this.#byView.values()].map(({ ms }) => ms));
  }

  has(leader: string): boolean {
    return [...this.#byView.values()].some((step) => step.leader === leader);
  }

  /**
   * Estimates how long an honest leader may be silent, ms. If more than f leaders of the last rotation were slow, slow
   * transactions count as normal, and their time is doubled to cover both the check and the execution.
   * @param judged the current leader, whose own blocks are ignored
   */
  estimateLeaderSilenceMs(current: number, judged: string, set: Configuration): number {
    const steps = [...this.#byView].filter(([, { leader }]) => leader !== judged).sort(([, a], [, b]) => b.ms - a.ms);
    const usual = steps.filter(([view]) => view > current - set.producers.length)[getMaxFaults(set)];
    return Math.max(steps[0]?.[1].ms ?? 0, 2 * (usual?.[1].ms ?? 0));
  }
}
