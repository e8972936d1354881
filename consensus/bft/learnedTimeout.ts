/**
 * The view timeout that the network needs, learned from how long blocks take from their arrival to their decision. A leader
 * can delay that at will. So a slow decision only keeps the timeout up, and it rises only after a leader was replaced.
 */
import type { BlockRef } from "../../chain/block/header.ts";
import { TIMEOUT_GROWTH_MAX } from "../constants.ts";
import { AdaptiveTimeout } from "../leading/adaptiveTimeout.ts";

/**
 * A block that has arrived is decided after two messages in a row, and a new transaction after four. Three times the
 * former leaves a margin. The longest timeout is back at the shortest after 20 fast decisions.
 */
const LEARNING = { silences: 3, fade: 0.9 };
/** Factor by which the timeout may rise for each view that this producer has given up. */
const RISE = 2;

export class LearnedTimeout {
  /** Longest timeout, ms. */
  readonly maxMs: number;
  readonly #timeout: AdaptiveTimeout;
  /** Longest timeout that the next measurement may lead to, ms. */
  #ceilingMs: number;
  /** The block that is timed, with its arrival. Blocks in flight together tell nothing new, so it is one at a time. */
  #timed: { readonly view: number; readonly height: number; readonly at: number } | undefined;

  /** @param minMs the timeout of a fast network */
  constructor(minMs: number) {
    this.maxMs = TIMEOUT_GROWTH_MAX * minMs;
    this.#timeout = new AdaptiveTimeout({ minMs, maxMs: this.maxMs, ...LEARNING });
    this.#ceilingMs = minMs;
  }

  get ms(): number {
    return this.#timeout.ms;
  }

  arrived({ view, height }: BlockRef, now: number): void {
    if (this.#timed === undefined || view > this.#timed.view) this.#timed = { view, height, at: now };
  }

  decided({ view, height }: BlockRef, now: number): void {
    const timed = this.#timed;
    if (timed === undefined || view < timed.view || (view === timed.view && height < timed.height)) return;
    this.#timed = undefined;
    // A block that a later view has decided or given up has waited for a view change, not for the network.
    if (view > timed.view) return;
    this.#timeout.heardAfter(Math.min(now - timed.at, this.#ceilingMs / LEARNING.silences));
    this.#ceilingMs = this.ms;
  }

  viewGivenUp(): void {
    this.#ceilingMs = Math.min(this.maxMs, RISE * this.#ceilingMs);
  }
}
