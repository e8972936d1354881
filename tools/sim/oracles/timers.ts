/** Checks that a node does not spin: a timer that is always set to the present uses a whole core, and stops a run's time. */
import { RuleBroken } from "../violation.ts";

/** A correct node wakes a few times in one instant, because a tick can make further work due. */
const WAKES_MAX = 10_000;

export class TimerOracle {
  #at = Number.NEGATIVE_INFINITY;
  #wakes = 0;

  /** @param at the virtual time at which the node's timer fires, microseconds */
  onWake(node: number, at: number): void {
    this.#wakes = at === this.#at ? this.#wakes + 1 : 1;
    this.#at = at;
    if (this.#wakes <= WAKES_MAX) return;
    const detail = `the timer of node ${node} has fired ${this.#wakes} times in one instant`;
    throw new RuleBroken("liveness", "a node's timer lets time pass", detail, [node]);
  }
}
