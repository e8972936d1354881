/** Keeps turns of the event loop short by resuming only a fixed number of waiting tasks in each turn, in FIFO order. */
export class EventLoopThrottle {
  readonly #perTurn: number;
  #waiting: (() => void)[] = [];

  constructor(perTurn: number) {
    this.#perTurn = perTurn;
  }

  waitForSlot(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#waiting.push(resolve) === 1) setImmediate(() => this.#resumeBatch());
    });
  }

  #resumeBatch(): void {
    for (const resolve of this.#waiting.splice(0, this.#perTurn)) resolve();
    if (this.#waiting.length > 0) setImmediate(() => this.#resumeBatch());
  }
}
