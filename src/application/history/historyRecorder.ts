/** Writes the history versions of entries, and records which transaction, migration or genesis wrote each. */
import { fromUtf8 } from "../../../base/bytes.ts";
import type { ExecutionContext, StateAccess } from "../../../chain/execution/application.ts";
import { readStateNumber, writeSlabs } from "../indexes.ts";
import { encodeKey } from "../key.ts";
import { type HistoryPrefixes, type HistoryStart, toHistoryStartKey, type Version } from "./entryVersions.ts";

/** The block and transaction that write a history version. Migrations and the genesis have no transaction id. */
export type VersionOrigin = HistoryStart & Pick<ExecutionContext, "version" | "author" | "transactionId">;

/**
 * The property under which a principal carries an approval request's id and votes ({@link Consent}). A symbol, so that
 * an application's guard cannot set it by accident.
 */
export const CONSENT = Symbol("consent");

export type Consent = Required<Pick<Version, "request" | "approvedBy" | "declinedBy">>;

/** The running transaction, and the history versions that it has written so far. */
interface WritingTransaction {
  readonly id: string;
  readonly encodedId: string;
  /** The encoded version number that the transaction has written for each entry, by the key of the entry's counter. */
  readonly numbers: Map<string, string>;
  /** Whether the transaction has written a history version while executing an approval request. */
  hasConsent?: true;
}

export class HistoryRecorder {
  #cause: VersionOrigin | undefined;
  #operation: string | undefined;
  #principal: string | undefined;
  #consent: Consent | undefined;
  #writer: WritingTransaction | undefined;
  /** Cached JSON prefix (height, time, author and so on) of every history version that the running operation writes. */
  #metadataJson: string | undefined;

  constructor(cause?: VersionOrigin) {
    this.#cause = cause;
  }

  begin(cause: VersionOrigin): void {
    this.#cause = cause;
    this.#operation = this.#principal = this.#consent = this.#writer = this.#metadataJson = undefined;
  }

  /**
   * Sets the operation and author to record in history versions. A guard's `principal` overrides the signer as author.
   */
  runs(
    operation: string | undefined,
    principal: { readonly author: string | undefined; readonly [CONSENT]?: Consent | undefined } | undefined,
  ): void {
    this.#operation = operation;
    this.#principal = principal?.author;
    this.#consent = principal?.[CONSENT];
    this.#metadataJson = undefined;
  }

  /** Runs a nested call, and then restores the calling operation and its author. */
  nested<T>(run: () => T): T {
    const [operation, principal] = [this.#operation, { author: this.#principal, [CONSENT]: this.#consent }];
    try {
      return run();
    } finally {
      this.runs(operation, principal);
    }
  }

  /**
   * Sets a savepoint. @returns a function that forgets the versions added since, to call when their writes are rolled
   * back
   */
  save(): () => void {
    const count = this.#writer?.numbers.size ?? 0;
    return () => {
      const numbers = this.#writer?.numbers;
      if (numbers && numbers.size > count) for (const key of [...numbers.keys()].slice(count)) numbers.delete(key);
    };
  }

  /**
   * Records the block at which a collection's history begins.
   * @param isWhole whether the collection had no entries before
   */
  beginHistory(state: StateAccess, collection: string, isWhole: boolean): void {
    const { height, time } = this.#known;
    state.put(
      toHistoryStartKey(collection),
      writeSlabs.encodeUtf8(JSON.stringify(isWhole ? { height } : { height, time })),
    );
  }

  /**
   * Appends a version to an entry's history. A transaction's second write to the entry overwrites its first version,
   * unless a different approval request wrote that version.
   * @param key the encoded key
   * @param value undefined for a deletion
   */
  record(state: StateAccess, prefixes: HistoryPrefixes, key: string, value: Uint8Array | undefined): void {
    const writer = (this.#writer ??= this.#findWritingTransaction());
    const countKey = prefixes.counts + key;
    let number = writer?.numbers.get(countKey);
    if (number !== undefined && writer?.hasConsent) number = this.#findOverwritableVersion(state, prefixes, key);
    if (this.#consent && writer) writer.hasConsent = true;
    if (number === undefined) {
      const count = readStateNumber(state, countKey) + 1;
      state.put(countKey, writeSlabs.encodeUtf8(`${count}`));
      number = encodeKey(count);
      if (writer !== undefined) {
        writer.numbers.set(countKey, number);
        state.put(
          prefixes.transactions + writer.encodedId + key + number,
          writeSlabs.encodeUtf8(`${writer.encodedId.length}`),
        );
      }
    }
    const facts = (this.#metadataJson ??= this.#stringifyMetadata());
    const version = value === undefined ? `${facts},"deleted":true}` : `${facts},"value":${fromUtf8(value)}}`;
    state.put(prefixes.versions + key + number, writeSlabs.encodeUtf8(version));
  }

  /**
   * Returns the last version's encoded number if it may be overwritten; undefined if another approval request wrote it.
   * Reads the state, which reflects rollbacks.
   */
  #findOverwritableVersion(state: StateAccess, prefixes: HistoryPrefixes, key: string): string | undefined {
    const number = encodeKey(readStateNumber(state, prefixes.counts + key));
    const stored = state.get(prefixes.versions + key + number) as Uint8Array;
    const { request } = JSON.parse(fromUtf8(stored) as string) as Version;
    return request === undefined || request === this.#consent?.request ? number : undefined;
  }

  #findWritingTransaction(): WritingTransaction | undefined {
    const id = this.#known.transactionId?.();
    return id === undefined ? undefined : { id, encodedId: encodeKey(id), numbers: new Map() };
  }

  #stringifyMetadata(): string {
    const cause = this.#known;
    const facts = JSON.stringify({
      height: cause.height,
      time: cause.time,
      transaction: this.#writer?.id,
      operation: this.#operation,
      author: this.#principal ?? cause.author,
      applicationVersion: cause.version > 1 ? cause.version : undefined,
    }).slice(0, -1);
    return this.#consent ? `${facts},${JSON.stringify(this.#consent).slice(1, -1)}` : facts;
  }

  get #known(): VersionOrigin {
    if (this.#cause === undefined) throw new Error("a migration of a versioned collection needs its block");
    return this.#cause;
  }
}
