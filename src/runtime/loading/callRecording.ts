/** Records the state reads and writes of an application call, so that the call can be replayed without the state. */
import { toBinaryString } from "../../../base/bytes.ts";
import type { StateAccess, StateView } from "../../../chain/execution/application.ts";

export class CallRecording {
  /**
   * Recorded read results, in order, keyed by the read's arguments. The last result is never removed, because the
   * replay may repeat a read.
   */
  readonly #results = new Map<string, unknown[]>();
  /** Whether a state access has thrown, for example because the budget was exceeded. */
  hasThrown = false;
  #recorded: string[] = [];
  #replayed: string[] = [];

  /** Wraps a state so that its reads and writes are recorded. */
  recording(state: StateView & Partial<StateAccess>): StateAccess {
    return {
      get: (key) => this.record([key], () => state.get(key)),
      range: (start, end, limit, reverse = false) =>
        this.record([start, end, limit, reverse], () => state.range(start, end, limit, reverse)),
      put: (key, value) => {
        this.#forwardCall(() => state.put?.(key, value));
        this.#recorded.push(key, toBinaryString(value));
      },
      delete: (key) => {
        this.#forwardCall(() => state.delete?.(key));
        this.#recorded.push(key, "");
      },
    };
  }

  /** A state that replays the recorded reads, and only logs writes. A read that was not recorded throws. */
  readonly replaying: StateAccess = {
    get: (key) => this.replay([key]),
    range: (start, end, limit, reverse = false) => this.replay([start, end, Math.ceil(limit), Boolean(reverse)]),
    put: (key, value) => void this.#replayed.push(key, toBinaryString(value)),
    delete: (key) => void this.#replayed.push(key, ""),
  };

  record<T>(question: readonly unknown[], ask: () => T): T {
    const [key, answer] = [JSON.stringify(question), this.#forwardCall(ask)];
    if (this.#results.get(key)?.push(answer) === undefined) this.#results.set(key, [answer]);
    return answer;
  }

  #forwardCall<T>(call: () => T): T {
    this.hasThrown = true;
    const answer = call();
    this.hasThrown = false;
    return answer;
  }

  replay<T>(question: readonly unknown[]): T {
    const answers = this.#results.get(JSON.stringify(question));
    if (answers === undefined) throw new Error("it reads other entries");
    return (answers.length > 1 ? answers.shift() : answers[0]) as T;
  }

  /** Clears the recording. @returns whether the original run and the replay made the same writes */
  finish(): boolean {
    const isSame = JSON.stringify(this.#recorded) === JSON.stringify(this.#replayed);
    [this.#recorded, this.#replayed] = [[], []];
    this.#results.clear();
    return isSame;
  }
}
