/**
 * The view timeout that the network needs, learned from how long blocks take from their arrival to their commit. A leader can
 * delay that at will. So a slow commit counts only as far as more than f leaders were that slow in their last turn.
 */
import type { BlockRef } from "../../chain/block/header.ts";
import type { Configuration } from "../../chain/producers/configuration.ts";
import { TIMEOUT_GROWTH_MAX } from "../constants.ts";
import { AdaptiveTimeout } from "../leading/adaptiveTimeout.ts";
import { faultsOf } from "./rules.ts";

/**
 * The timeout is three times the commit latency: a received block commits after two message delays, and a new
 * transaction after four. It decays from the maximum to the minimum in 20 fast commits.
 */
const LEARNING = { silences: 3, fade: 0.9 };

export class LearnedTimeout {
  /** Longest timeout, ms. */
  readonly maxMs: number;
  readonly #timeout: AdaptiveTimeout;
  readonly #producers: () => Configuration;
  /** Each leader's last commit latency, ms. */
  readonly #tookMs = new Map<string, number>();
  /** The block whose commit latency is being measured, with its arrival time. Only one block is sampled at a time. */
  #timed: { readonly view: number; readonly height: number; readonly at: number } | undefined;

  /** @param minMs the timeout of a fast network */
  constructor(minMs: number, producers: () => Configuration) {
    this.maxMs = TIMEOUT_GROWTH_MAX * minMs;
    this.#timeout = new AdaptiveTimeout({ minMs, maxMs: this.maxMs, ...LEARNING });
    this.#producers = producers;
  }

  get ms(): number {
    return this.#timeout.ms;
  }

  arrived({ view, height }: BlockRef, now: number): void {
    if (this.#timed === undefined || view > this.#timed.view) this.#timed = { view, height, at: now };
  }

  /** Drops the measurement under way, because a slow transaction says nothing about the network. */
  discard(): void {
    this.#timed = undefined;
  }

  committed({ view, height }: BlockRef, leader: string, now: number): void {
    const timed = this.#timed;
    if (timed === undefined || view < timed.view || (view === timed.view && height < timed.height)) return;
    this.#timed = undefined;
    // A block that a later view has committed or given up has waited for a view change, not for the network.
    if (view > timed.view) return;
    const tookMs = now - timed.at;
    this.#tookMs.set(leader, tookMs);
    this.#timeout.heardAfter(Math.min(tookMs, this.#honestMs, this.maxMs / LEARNING.silences));
  }

  /** The (f + 1)th highest commit latency among the leaders, which at least one honest leader has reached, ms. */
  get #honestMs(): number {
    const set = this.#producers();
    for (const key of this.#tookMs.keys()) if (!set.producers.includes(key)) this.#tookMs.delete(key);
    return [...this.#tookMs.values()].sort((a, b) => b - a)[faultsOf(set)] ?? 0;
  }
}
