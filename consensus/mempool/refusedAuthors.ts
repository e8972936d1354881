/**
 * Gives each refused author a turn behind those that wait already. Otherwise room would go to whoever asks first after a
 * commit, which is the author that the commit has just served.
 */

/** Further authors get no turn, and are accepted when they find room. */
const AUTHORS_MAX = 1_024;
/** Share of the finished work that turns replace. It is below 1, so that a backlog beyond the window still drains. */
const SHARE = 1 / 2;
const SWEEP_MS = 1_000;

interface Turn {
  readonly amount: number;
  /** The total of finished work at which the turn comes. */
  readonly finished: number;
  /** The turn lapses if its author does not ask for this long, ms. */
  readonly patienceMs: number;
  askedAt: number;
}

export class RefusedAuthors {
  readonly #turns = new Map<string, Turn>();
  #waiting = 0;
  #finished = 0;
  #sweptAt = 0;

  /**
   * Queues the author unless it waits already.
   * @param waitMs the longest backlog that unused turns may add up to
   * @returns whether its turn has come
   */
  askForTurn(author: string, amount: number, waitMs: number, now: number): boolean {
    if (now >= this.#sweptAt + SWEEP_MS) this.#removeLapsed(now);
    const turn = this.#turns.get(author);
    if (turn !== undefined) {
      turn.askedAt = now;
      return turn.finished <= this.#finished;
    }
    if (this.#turns.size >= AUTHORS_MAX) return false;
    this.#waiting += amount;
    const finished = this.#finished + this.#waiting / SHARE;
    this.#turns.set(author, { amount, finished, patienceMs: waitMs / SHARE, askedAt: now });
    return false;
  }

  /** Ends the author's wait. Work beyond its estimate delays the other turns. */
  onAccepted(author: string, amount: number): void {
    const turn = this.#turns.get(author);
    if (turn === undefined) return;
    this.#finished -= Math.max(0, amount - turn.amount) / SHARE;
    this.#remove(author, turn);
  }

  onFinished(amount: number): void {
    this.#finished += amount;
  }

  #removeLapsed(now: number): void {
    this.#sweptAt = now;
    for (const [author, turn] of this.#turns) if (now > turn.askedAt + turn.patienceMs) this.#remove(author, turn);
  }

  #remove(author: string, turn: Turn): void {
    this.#waiting -= turn.amount;
    this.#turns.delete(author);
  }
}
