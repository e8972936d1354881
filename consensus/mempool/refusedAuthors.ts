/**
 * Gives refused authors their turns in the order of their refusals. Otherwise room would go to whoever asks first after a
 * commit, which is the author that the commit has just served.
 */
import { BoundedMap } from "../../base/boundedMap.ts";

const AUTHORS_MAX = 1_024;
/** Share of the finished work that turns replace. It is below 1, so that a backlog beyond the window still drains. */
const SHARE = 1 / 2;

interface Turn {
  readonly amount: number;
  /** The total of finished work at which the turn comes. */
  readonly finished: number;
  /** The turn lapses with the transaction that was refused first. */
  readonly expiresAt: number;
}

export class RefusedAuthors {
  readonly #turns = new BoundedMap<string, Turn>(AUTHORS_MAX);
  #finished = 0;
  #last: Turn = { amount: 0, finished: 0, expiresAt: 0 };

  /** Queues the author unless it waits already. @returns whether its turn has come */
  askForTurn(author: string, amount: number, expiresAt: number, time: number): boolean {
    const turn = this.#turns.get(author);
    if (turn !== undefined && time <= turn.expiresAt) return turn.finished <= this.#finished;
    const start = Math.max(this.#finished, time <= this.#last.expiresAt ? this.#last.finished : 0);
    this.#last = { amount, finished: start + amount / SHARE, expiresAt };
    this.#turns.set(author, this.#last);
    return false;
  }

  /** Ends the author's wait. Work beyond its estimate delays the other turns. */
  onAccepted(author: string, amount: number): void {
    const turn = this.#turns.get(author);
    if (turn === undefined) return;
    this.#finished -= Math.max(0, amount - turn.amount) / SHARE;
    this.#turns.delete(author);
  }

  onFinished(amount: number): void {
    this.#finished += amount;
  }
}
