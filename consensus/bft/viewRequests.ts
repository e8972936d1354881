/**
 * Requests of producers that may vote only in a later view, as after a lost record [B11]. The others move on to that view, even
 * if they have nothing to commit. A Byzantine producer can ask, too. So a request covers few views, and each producer
 * has to wait twice as long for its next request as for the one before.
 */
import { PRODUCERS_MAX } from "../../chain/constants.ts";

/** Request id 0 marks a summary as a request to enter its view. Earlier releases answer it like a recovery request. */
export const VIEW_REQUEST_ID = 0;

/** Time after a producer's first request until its second one counts, ms. */
const INITIAL_BACKOFF_MS = 10_000;

export class ViewRequests {
  /** Highest view that was requested and granted. */
  #highestGranted = 0;
  readonly #granted = new Map<string, { readonly at: number; readonly pauseMs: number }>();

  /** Whether a producer waits for a view above this one. */
  hasRequestAbove(view: number): boolean {
    return this.#highestGranted > view;
  }

  /**
   * Grants a view request, unless it is stale, too far ahead or too frequent. An honest producer asks for at most f + 2
   * views above a view that is at most f + 2 too high [S13].
   * @param view the view of this producer
   * @returns whether the request was granted
   */
  tryGrant(producer: string, wanted: number, view: number, faults: number, now: number): boolean {
    if (wanted <= Math.max(view, this.#highestGranted) || wanted > view + 2 * (faults + 2)) return false;
    const last = this.#granted.get(producer);
    if (last !== undefined && now < last.at + last.pauseMs) return false;
    this.#granted.delete(producer);
    this.#granted.set(producer, { at: now, pauseMs: last === undefined ? INITIAL_BACKOFF_MS : 2 * last.pauseMs });
    if (this.#granted.size > 2 * PRODUCERS_MAX) this.#granted.delete(this.#granted.keys().next().value as string);
    this.#highestGranted = wanted;
    return true;
  }
}
