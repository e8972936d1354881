/**
 * Handles requests from producers that may vote only in a later view, as after a lost vote record [B11]. The other
 * producers then advance to that view, even with nothing to commit. Against Byzantine abuse, a request may skip only a
 * few views, and where a fault is tolerated, each producer's waiting time doubles with every request.
 */
import { BoundedMap } from "../../base/boundedMap.ts";
import { PRODUCERS_MAX } from "../../chain/constants.ts";

/** Request id that marks a status message (summary) as a request to advance to the view in it. */
export const VIEW_REQUEST_ID = 0;

/** Minimum time between a producer's first granted request and its second, ms. */
const INITIAL_BACKOFF_MS = 10_000;

export class ViewSkipRequests {
  /** The granted request for the highest view. */
  #highest = { producer: "", view: 0 };
  readonly #granted = new BoundedMap<string, { readonly at: number; readonly pauseMs: number }>(2 * PRODUCERS_MAX);

  /** Whether a producer waits for a view above this one. */
  hasRequestAbove(view: number): boolean {
    return this.#highest.view > view;
  }

  /** Whether this producer has been granted a view above this one. */
  waitsAbove(producer: string, view: number): boolean {
    return this.#highest.producer === producer && this.hasRequestAbove(view);
  }

  /**
   * Grants a view request, unless it is stale, too frequent, or more than 2(f + 2) views ahead, which no honest
   * producer needs [S13].
   * @param view the view of this producer
   * @returns whether the request was granted
   */
  tryGrant(producer: string, wanted: number, view: number, faults: number, now: number): boolean {
    if (wanted <= Math.max(view, this.#highest.view) || wanted > view + 2 * (faults + 2)) return false;
    const last = this.#granted.get(producer);
    // Where no fault is tolerated, the requester could stop the chain anyway, and the chain waits for its request.
    if (faults > 0 && last !== undefined && now < last.at + last.pauseMs) return false;
    this.#granted.setNewest(producer, { at: now, pauseMs: last === undefined ? INITIAL_BACKOFF_MS : 2 * last.pauseMs });
    this.#highest = { producer, view: wanted };
    return true;
  }
}
