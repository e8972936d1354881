import { setTimeout as sleep } from "node:timers/promises";

/**
 * Gives work that blocks the event loop at most half of the time: its pieces run in the order in which they came, and each
 * is followed by a pause of its own length. The budget of requests bounds the number that wait.
 */
export class HalfTime {
  #free: Promise<void> = Promise.resolve();

  run<T>(work: () => T): Promise<T> {
    let began = 0;
    const done = this.#free.then(() => {
      began = performance.now();
      return work();
    });
    const pause = (): Promise<void> => sleep(performance.now() - began);
    this.#free = done.then(pause, pause);
    return done;
  }
}
