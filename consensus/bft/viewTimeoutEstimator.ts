/**
 * Adapts the view timeout to the measured time from a block's arrival to its commit. A Byzantine leader can inflate
 * that time, so each sample is capped at the (f + 1)th highest of the leaders' latest latencies.
 */
import type { BlockRef } from "../../chain/block/header.ts";
import type { Configuration } from "../../chain/producers/configuration.ts";
import { TIMEOUT_GROWTH_MAX } from "../constants.ts";
import { AdaptiveTimeout } from "../leading/adaptiveTimeout.ts";
import { getMaxFaults } from "./safetyRules.ts";

/**
 * The timeout is three times the commit latency: a received block commits after two message delays, and a new
 * transaction after four. It decays from the maximum to the minimum in 20 fast commits.
 */
const TIMEOUT_TUNING = { silences: 3, fade: 0.9 };

export class ViewTimeoutEstimator {
  /** Longest timeout, ms. */
  readonly maxMs: number;
  readonly #timeout: AdaptiveTimeout;
  readonly #producers: () => Configuration;
  /** Each leader's last commit latency, ms. */
  readonly #commitLatencyMs = new Map<string, number>();
  /** The block whose commit latency is being measured, with its arrival time. Only one block is sampled at a time. */
  #measuredBlock: { readonly view: number; readonly height: number; readonly at: number } | undefined;

  /** @param minMs the timeout of a fast network */
  constructor(minMs: number, producers: () => Configuration) {
    this.maxMs = TIMEOUT_GROWTH_MAX * minMs;
    this.#timeout = new AdaptiveTimeout({ minMs, maxMs: this.maxMs, ...TIMEOUT_TUNING });
    this.#producers = producers;
  }

  get ms(): number {
    return this.#timeout.ms;
  }

  onBlockArrived({ view, height }: BlockRef, now: number): void {
    if (this.#measuredBlock === undefined || view > this.#measuredBlock.view)
      this.#measuredBlock = { view, height, at: now };
  }

  /** Drops the measurement under way, because a slow transaction says nothing about the network. */
  discardSample(): void {
    this.#measuredBlock = undefined;
  }

  onCommit({ view, height }: BlockRef, leader: string, now: number): void {
    const timed = this.#measuredBlock;
    if (timed === undefined || view < timed.view || (view === timed.view && height < timed.height)) return;
    this.#measuredBlock = undefined;
    // Discard the sample if the commit came in a later view: it measures a view change, not the network.
    if (view > timed.view) return;
    const tookMs = now - timed.at;
    this.#commitLatencyMs.set(leader, tookMs);
    this.#timeout.onMessageGap(Math.min(tookMs, this.#honestMs, this.maxMs / TIMEOUT_TUNING.silences));
  }

  /** The (f + 1)th highest commit latency among the leaders, which at least one honest leader has reached, ms. */
  get #honestMs(): number {
    const set = this.#producers();
    for (const key of this.#commitLatencyMs.keys()) if (!set.producers.includes(key)) this.#commitLatencyMs.delete(key);
    return [...this.#commitLatencyMs.values()].sort((a, b) => b - a)[getMaxFaults(set)] ?? 0;
  }
}
