/** Writes the versions of entries, with the transaction, the migration or the genesis that causes them. */
import { fromUtf8 } from "../../../base/bytes.ts";
import type { ExecutionContext, StateAccess } from "../../../chain/execution/application.ts";
import { written } from "../indexes.ts";
import { encodeKey } from "../key.ts";
import { type Since, sinceKey, transactionPrefix, Versions } from "./versions.ts";

/** The facts of a transaction; without an id, those of a migration or of the genesis. */
export type Cause = Since & Pick<ExecutionContext, "version" | "author" | "transactionId">;

export class Recorder {
  #cause: Cause | undefined;
  #operation: string | undefined;
  #principal: string | undefined;
  /** Numbers of the versions that the running transaction has written, by the keys of their counts. */
  #written: Map<string, number> | undefined;

  constructor(cause?: Cause) {
    this.#cause = cause;
  }

  begin(cause: Cause): void {
    this.#cause = cause;
    this.#operation = this.#principal = this.#written = undefined;
  }

  /** Names the operation that runs, and the author that a guard has given it in place of the signer. */
  runs(operation: string, principal: string | undefined): void {
    this.#operation = operation;
    this.#principal = principal;
  }

  /** Runs a nested call, after which the calling operation goes on. */
  nested<T>(run: () => T): T {
    const [operation, principal] = [this.#operation, this.#principal];
    try {
      return run();
    } finally {
      this.#operation = operation;
      this.#principal = principal;
    }
  }

  /** Notes that the history of a collection begins. @param isWhole whether the collection had no entries before */
  beginHistory(state: StateAccess, collection: string, isWhole: boolean): void {
    const { height, time } = this.#known;
    state.put(sinceKey(collection), written.utf8(JSON.stringify(isWhole ? { height } : { height, time })));
  }

  /**
   * Adds a version. A transaction leaves one version of an entry, so it replaces its own.
   * @param key the encoded key
   * @param value undefined for a deletion
   */
  record(state: StateAccess, collection: string, key: string, value: Uint8Array | undefined): void {
    const cause = this.#known;
    const transaction = cause.transactionId?.();
    const versions = new Versions(state, collection, key);
    const { countKey } = versions;
    let number = this.#written?.get(countKey);
    if (number === undefined) {
      number = versions.count() + 1;
      state.put(countKey, written.utf8(String(number)));
      if (transaction !== undefined) {
        (this.#written ??= new Map()).set(countKey, number);
        const row = transactionPrefix(collection, transaction) + key + encodeKey(number);
        state.put(row, written.utf8(String(encodeKey(transaction).length)));
      }
    }
    const facts = JSON.stringify({
      height: cause.height,
      time: cause.time,
      transaction,
      operation: this.#operation,
      author: this.#principal ?? cause.author,
      applicationVersion: cause.version > 1 ? cause.version : undefined,
    });
    const content = value === undefined ? '"deleted":true' : `"value":${fromUtf8(value)}`;
    state.put(versions.keyOf(number), written.utf8(`${facts.slice(0, -1)},${content}}`));
  }

  get #known(): Cause {
    if (this.#cause === undefined) throw new Error("a migration of a versioned collection needs its block");
    return this.#cause;
  }
}
