/**
 * The history of a `versioned()` collection is stored as an ordinary collection. So proofs, snapshots, backups and SQL
 * copies cover it, and no block is needed to read it. State keys:
 *
 * assets_history\0 KEY NUMBER: a version; an entry's versions count from 1
 * assets_history#\0 KEY: number of the entry's versions
 * assets_history.transaction\0 ID KEY NUMBER: index of the versions by transaction
 * assets_history#since\0: the blocks between which the history is complete
 * assets_history#deferred\0: the upgrade whose versions are still being written
 * assets_history#spared\0 VERSION: this version's migration generator did not change the collection
 *
 * Versions are read one by one, never as a range, because an array key can be a prefix of another key.
 */
import { fromUtf8 } from "../../../base/bytes.ts";
import { type RecoveryPoint, type StateView, TransactionFailed } from "../../../chain/execution/application.ts";
import { toCollectionPrefix } from "../collection.ts";
import { toCountKey, toIndexPrefix, readStateNumber } from "../indexes.ts";
import { encodeKey, type Key } from "../key.ts";

/** One version in an entry's history: the entry after a transaction, a migration or the genesis wrote it. */
export interface Version<V = unknown> {
  /** The versions of an entry count from 1. */
  readonly number: number;
  /**
   * Height and time (ms) of the block, as operations see them, so `asOf` takes this height as `applicationHeight`. The
   * genesis has the height 0 and no time.
   */
  readonly height: number;
  readonly time?: number;
  /** Id of the transaction; absent for the genesis and for migrations. */
  readonly transaction?: string;
  /** The transaction's last operation that changed the entry, and the author as whom that operation ran. */
  readonly operation?: string;
  readonly author?: string;
  /**
   * The approval request that ran the operation, and the accounts that approved and declined it. See `inbox` of
   * accounts.
   */
  readonly request?: string;
  readonly approvedBy?: readonly string[];
  readonly declinedBy?: readonly string[];
  /** Version of the application that wrote the value, which determines its format; absent for version 1. */
  readonly applicationVersion?: number;
  /** The value in the current application version's format. Absent if the entry was deleted or is `unconverted`. */
  readonly value?: V;
  readonly deleted?: true;
  /** The value as it is stored, and the version of the application that wrote it. Absent if that equals `value`. */
  readonly original?: { readonly applicationVersion: number; readonly value: unknown };
  /** The reason why the stored value cannot be converted to the current application version's format. */
  readonly unconverted?: string;
}

/**
 * A point in a history: a time in ms since the epoch, or the end of a block. `applicationHeight` is a height as
 * operations see it, which counts on across recoveries. A plain `height` fails with AMBIGUOUS_HEIGHT on a recovered chain.
 */
export type Moment = { readonly time: number } | { readonly applicationHeight: number } | { readonly height: number };

/** Filters for reading an entry's versions. A version must match all fields that are set. */
export interface VersionRange {
  /** Only versions with lower numbers. */
  readonly before?: number | undefined;
  /** Only versions written up to this height or time. The first result is then the entry's state at that point. */
  readonly height?: number | undefined;
  readonly applicationHeight?: number | undefined;
  readonly time?: number | undefined;
  readonly limit?: number | undefined;
}

/** A range whose `height` is known to be one that operations see. */
export interface StoredRange extends Omit<VersionRange, "applicationHeight"> {
  /** The blocks up to this height are earlier than `time`, whatever their own times say. */
  readonly pastHeight?: number | undefined;
}

/** A recovery can set the clock back, but the older chain has still ended before the present one began. */
export function findPastHeight(time: number | undefined, recovery: RecoveryPoint | undefined): number | undefined {
  return time !== undefined && recovery !== undefined && time >= recovery.time ? recovery.height : undefined;
}

/** The methods that a `versioned()` collection adds for reading past values. */
export interface History<V, K extends Key> {
  /** Versions of an entry, the newest first. */
  history(key: K, range?: VersionRange): IterableIterator<Version<V>>;
  /**
   * Returns an entry's value at a past height or time, in the current format; undefined if it did not exist. Fails with
   * BEFORE_HISTORY if the history begins later, and with OLD_FORM if the value cannot be converted to that format.
   */
  asOf(key: K, moment: Moment): V | undefined;
}

/** The block at which a history begins. Without `time`, the history is complete since the collection's creation. */
export interface HistoryStart {
  readonly height: number;
  readonly time?: number;
}

/** The start of a history, with what upgrades have done to it. */
export interface HistoryBounds extends HistoryStart {
  /** The application version with which the history began anew, because keys may have had another meaning before. */
  readonly restartedBy?: number;
  /** The block of the upgrade that removed the collection. */
  readonly end?: HistoryStart;
}

/** Returns the name of the collection that stores the history of `collection`. */
export function toHistoryName(collection: string): string {
  return `${collection}_history`;
}

export function toHistoryStartKey(collection: string): string {
  return toCountKey(toHistoryName(collection), "since");
}

/** The prefixes of a history's state keys. */
export interface HistoryPrefixes {
  readonly versions: string;
  readonly counts: string;
  readonly transactions: string;
}

export function toHistoryPrefixes(collection: string): HistoryPrefixes {
  const name = toHistoryName(collection);
  return {
    versions: toCollectionPrefix(name),
    counts: toCountKey(name),
    transactions: toIndexPrefix(name, "transaction"),
  };
}

/** Returns the index prefix under which the versions written by a transaction are listed. */
export function toTransactionPrefix(collection: string, id: string): string {
  return toHistoryPrefixes(collection).transactions + encodeKey(id);
}

/** Reads the block at which a collection's history begins; undefined if it has not begun. */
export function readHistoryStart(state: StateView, collection: string): HistoryBounds | undefined {
  const stored = state.get(toHistoryStartKey(collection));
  return stored === undefined ? undefined : (JSON.parse(fromUtf8(stored) as string) as HistoryBounds);
}

/** The stored versions of one entry. */
export class EntryVersions<V = unknown> {
  readonly #state: StateView;
  readonly collection: string;
  readonly #prefixes: HistoryPrefixes;
  readonly key: string;
  readonly #pending: Version<V> | undefined;

  /**
   * @param key the encoded key of the entry
   * @param pending the newest version, if a background migration has not stored it yet
   */
  constructor(state: StateView, collection: string, key: string, pending?: Version<V>) {
    this.#pending = pending;
    this.#state = state;
    this.collection = collection;
    this.#prefixes = toHistoryPrefixes(collection);
    this.key = key;
  }

  get countKey(): string {
    return this.#prefixes.counts + this.key;
  }

  keyOf(number: number): string {
    return this.#prefixes.versions + this.key + encodeKey(number);
  }

  count(): number {
    return this.#pending?.number ?? readStateNumber(this.#state, this.countKey);
  }

  /** Reads one version of the entry. @param number from 1 to {@link count} */
  get(number: number): Version<V> {
    if (number === this.#pending?.number) return this.#pending;
    const stored = this.#state.get(this.keyOf(number)) as Uint8Array;
    return { number, ...(JSON.parse(fromUtf8(stored) as string) as Omit<Version<V>, "number">) };
  }

  /**
   * Lists an entry's versions, newest first.
   * @throws TransactionFailed BEFORE_HISTORY or NO_HISTORY for a moment outside the history
   */
  *newestFirst({
    before = Infinity,
    height,
    time,
    pastHeight = -1,
    limit = Infinity,
  }: StoredRange): IterableIterator<Version<V>> {
    const last = Math.min(this.count(), Math.ceil(before) - 1);
    const isAll = height === undefined && time === undefined;
    const first = isAll ? last : this.#findLastVersionUpTo(last, height ?? Infinity, time ?? Infinity, pastHeight);
    for (let number = first; number > Math.max(0, first - limit); number--) yield this.get(number);
  }

  /** Finds the last version up to a height and a time. Both are monotonic, which allows a binary search. */
  #findLastVersionUpTo(last: number, height: number, time: number, pastHeight: number): number {
    if (typeof height !== "number" || typeof time !== "number" || Number.isNaN(height) || Number.isNaN(time))
      throw new TypeError("a height is a number, and a time is a number of milliseconds");
    const isLater = (place: HistoryStart): boolean =>
      place.height > height || (place.height > pastHeight && (place.time ?? -Infinity) > time);
    const since = readHistoryStart(this.#state, this.collection);
    if (since === undefined || (since.time !== undefined && isLater(since))) {
      const begins = since === undefined ? "the next version of the application" : `block ${since.height}`;
      const why = since?.restartedBy ? `, in which version ${since.restartedBy} gave its entries new keys` : "";
      throw new TransactionFailed("BEFORE_HISTORY", `the history of ${this.collection} begins with ${begins}${why}`);
    }
    if (since.end !== undefined && !isLater(since.end))
      throw new TransactionFailed(
        "NO_HISTORY",
        `an upgrade has removed ${this.collection} in block ${since.end.height}`,
      );
    return this.findLast(last, isLater);
  }

  /** Binary search for the highest version number up to `last` for which `isLater` is false; 0 if there is none. */
  findLast(last: number, isLater: (version: Version<V>) => boolean): number {
    let [low, high] = [0, last];
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (isLater(this.get(middle))) high = middle - 1;
      else low = middle;
    }
    return low;
  }
}
