/** Records the state reads and writes of an application call, so that the call can be replayed without the state. */
import { toBinaryString } from "../../../base/bytes.ts";
import type { StateAccess, StateView } from "../../../chain/execution/application.ts";

/** The recorded results of one read, in order. */
interface Results {
  /** Each has the length that the log of writes had at its time. */
  readonly all: { readonly answer: unknown; readonly written: number }[];
  /** Index of the result that the replay has had last. */
  at: number;
}

export class CallRecording {
  /** The results by the read's arguments. */
  readonly #results = new Map<string, Results>();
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
    const result = { answer, written: this.#recorded.length };
    if (this.#results.get(key)?.all.push(result) === undefined) this.#results.set(key, { all: [result], at: -1 });
    return answer;
  }

  #forwardCall<T>(call: () => T): T {
    this.hasThrown = true;
    const answer = call();
    this.hasThrown = false;
    return answer;
  }

  /** The replay may repeat a read more often than the call, so it gets a later result only after the same writes. */
  replay<T>(question: readonly unknown[]): T {
    const results = this.#results.get(JSON.stringify(question));
    if (results === undefined) throw new Error("it reads other entries");
    const next = results.all[results.at + 1];
    if (next !== undefined && next.written <= this.#replayed.length) results.at++;
    return results.all[Math.max(0, results.at)]?.answer as T;
  }

  /** Clears the recording. @returns whether the original run and the replay made the same writes */
  finish(): boolean {
    const isSame = JSON.stringify(this.#recorded) === JSON.stringify(this.#replayed);
    [this.#recorded, this.#replayed] = [[], []];
    this.#results.clear();
    return isSame;
  }
}
