/** A collection that keeps the versions of its entries. */
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import { describeTimeInSeconds, isTimeInSeconds } from "../../../base/epochTime.ts";
import { type StateAccess, type StateView, TransactionFailed } from "../../../chain/execution/application.ts";
import { FORM_RULES, MOMENT_RULES, RULES_VERSION } from "../../../chain/versions.ts";
import { StoredCollection } from "../collection.ts";
import type { Kept } from "../indexes.ts";
import { encodeKey, type Key, KEY_MAX_BYTES } from "../key.ts";
import { library } from "../libraryMode.ts";
import { type Conversion, convertVersion, type FormChange, toUnchangedMarkerKey } from "./versionConversion.ts";
import { toDeferredVersionsKey, findPendingVersion, recordPendingVersion } from "./pendingVersions.ts";
import type { HistoryRecorder } from "./historyRecorder.ts";
import { applyConversion, describeUnconvertedValue, findMomentFault } from "./convertedVersion.ts";
import {
  findPastHeight,
  type History,
  type HistoryPrefixes,
  toHistoryPrefixes,
  type Moment,
  readHistoryStart,
  type StoredRange,
  type Version,
  type VersionRange,
  EntryVersions,
} from "./entryVersions.ts";

/** Number of entries whose first history version is written before a migration yields. */
const PAGE_SIZE = 16;
/** Length of the encoded version number, which is appended to the entry's key to form a history key. */
const NUMBER_BYTES = 9;
/** Size of the JSON at which a page of history versions ends. */
const PAGE_CHARACTERS = 65_536;

/** Name of the query by which a node reads {@link VersionedCollection.readPage}. */
export const HISTORY_QUERY = "cairn.history";

export interface VersionPage {
  readonly versions: readonly (Version & Conversion & { readonly pending?: true })[];
  readonly count: number;
}

export class VersionedCollection<V, K extends Key> extends StoredCollection<V, K> implements History<V, K> {
  readonly #name: string;
  readonly #prefixes: HistoryPrefixes;
  readonly #recorder: HistoryRecorder | undefined;
  readonly #changes: readonly FormChange[] | undefined;
  readonly #deferralKey: string;
  readonly #needsMoment: boolean;
  #isWritten = false;
  /** Whether a write through this object has made a new entry. */
  hasAddedEntries = false;

  /**
   * @param recorder writes the history; if undefined, writes record no history versions
   * @param changes the format changes of past upgrades; undefined in an application's first version
   */
  constructor(
    name: string,
    state: StateView & Partial<StateAccess>,
    kept?: Kept,
    rules = RULES_VERSION,
    recorder?: HistoryRecorder,
    changes?: readonly FormChange[],
  ) {
    super(name, state, kept, rules);
    this.#name = name;
    this.#prefixes = toHistoryPrefixes(name);
    this.#recorder = recorder;
    this.#changes = rules >= FORM_RULES ? changes : undefined;
    this.#needsMoment = rules >= MOMENT_RULES;
    this.#deferralKey = toDeferredVersionsKey(name);
  }

  history(key: K, range: VersionRange = {}): IterableIterator<Version<V>> {
    const versions = this.#openEntryVersions(encodeKey(key));
    const stored = versions.newestFirst(this.#checksReads ? this.#resolveRange(range) : range);
    return (this.#changes ? this.#convertVersions(versions, stored) : stored) as IterableIterator<Version<V>>;
  }

  /** False in the operations of old blocks, which must keep their results. Queries have no recorder. */
  get #checksReads(): boolean {
    return library.followsRules9 || this.#recorder === undefined;
  }

  #resolveRange({ before, limit, height, applicationHeight, time }: VersionRange): StoredRange {
    if (isTimeInSeconds(time, library.context))
      throw new TransactionFailed("INVALID_INPUT", describeTimeInSeconds(this.#name, time));
    if (height !== undefined && applicationHeight !== undefined)
      throw new TypeError("give either height or applicationHeight");
    const recovery = (height ?? time) === undefined ? undefined : library.context?.recovery;
    if (height === undefined || recovery === undefined)
      return { before, limit, time, height: applicationHeight ?? height, pastHeight: findPastHeight(time, recovery) };
    const fault = "this chain was recovered, so the heights of its receipts differ from those that operations see";
    const remedy = "Write { applicationHeight } for a height of a context or a version, and otherwise use { time }";
    throw new TransactionFailed("AMBIGUOUS_HEIGHT", `history of ${this.#name}: ${fault}. ${remedy}`);
  }

  *#convertVersions(versions: EntryVersions, stored: Iterable<Version>): IterableIterator<Version> {
    const convert = this.#createConverter(versions);
    for (const each of stored) yield applyConversion(each, convert(each));
  }

  #createConverter(versions: EntryVersions): (stored: Version) => Conversion {
    const { state } = this.store;
    const bounds = this.#changes && this.#checksReads ? readHistoryStart(state, this.#name) : undefined;
    return (stored) => convertVersion(state, versions, stored, this.#changes ?? [], bounds?.restartedBy);
  }

  #openEntryVersions(key: string): EntryVersions {
    const { state } = this.store;
    const pending = this.#changes && findPendingVersion(state, this.#name, key, () => state.get(this.begin + key));
    return new EntryVersions(state, this.#name, key, pending);
  }

  /** Reads a page of an entry's stored history versions, each with its value converted to the current format. */
  readPage(key: K, range: StoredRange): VersionPage {
    const versions = this.#openEntryVersions(encodeKey(key));
    const storedCount = new EntryVersions(this.store.state, this.#name, versions.key).count();
    const page: VersionPage["versions"][number][] = [];
    const convert = this.#createConverter(versions);
    let characters = 0;
    for (const each of versions.newestFirst(range)) {
      page.push({
        ...each,
        ...convert(each),
        ...(each.number > storedCount && { pending: true }),
      });
      if ((characters += JSON.stringify(page.at(-1)).length) >= PAGE_CHARACTERS) break;
    }
    return { versions: page, count: versions.count() };
  }

  asOf(key: K, moment: Moment): V | undefined {
    const fault = findMomentFault("asOf", this.#checksReads ? moment : { ...moment, applicationHeight: undefined });
    if (fault !== undefined && this.#needsMoment) throw new TypeError(fault);
    const [version] = this.history(key, { ...moment, limit: 1 });
    if (version?.unconverted) throw new TransactionFailed("OLD_FORM", describeUnconvertedValue(this.#name, version));
    return version?.value;
  }

  protected override write(key: string, value: Uint8Array | undefined): void {
    const state = this.store.state as StateAccess;
    const before = state.get(this.begin + key);
    this.#isWritten = true;
    if (decodeValue(before) === decodeValue(value)) return;
    if (this.#changes && before && state.get(this.#deferralKey)) recordPendingVersion(state, this.#name, key, before);
    // The entry is written before its history, so both still agree if an operation catches a key or index error.
    super.write(requireVersionKeyFits(key), value);
    this.#recorder?.record(state, this.#prefixes, key, value);
    if (before === undefined) this.hasAddedEntries = true;
  }

  /**
   * Marks a non-empty collection as unchanged if the migration wrote nothing to it, so its old versions stay readable.
   */
  noteIfSpared(version: number): void {
    if (this.#changes?.at(-1)?.version !== version || this.#isWritten || this.count({ limit: 1 }) === 0) return;
    (this.store.state as StateAccess).put(toUnchangedMarkerKey(this.#name, version), utf8("true"));
  }

  /** Whether a migration has met no entry that shows what it changes, and has no converter for old values either. */
  hasOnlyUnseenForms(version: number): boolean {
    const change = this.#changes?.at(-1);
    return change?.version === version && !change.convert && !this.#isWritten && this.count({ limit: 1 }) === 0;
  }

  /** Records the first history version of each stored entry, and yields after each page. */
  *recordAll(): Generator<void, void, undefined> {
    const state = this.store.state as StateAccess;
    const end = `${this.begin}\xff`;
    let start = this.begin;
    for (let rows = state.range(start, end, PAGE_SIZE); rows.length > 0; rows = state.range(start, end, PAGE_SIZE)) {
      for (const { key, value } of rows)
        this.#recorder?.record(state, this.#prefixes, requireVersionKeyFits(key.slice(this.begin.length)), value);
      start = `${rows.at(-1)?.key}\0`;
      yield;
    }
  }
}

/** Fails the transaction if the keys of an entry's versions would be too long. */
export function requireVersionKeyFits(key: string): string {
  const most = KEY_MAX_BYTES - NUMBER_BYTES;
  if (key.length > most) throw new TransactionFailed("INVALID_KEY", `a key of ${key.length} bytes, at most ${most}`);
  return key;
}

function decodeValue(value: Uint8Array | undefined): string | undefined {
  return value === undefined ? undefined : fromUtf8(value);
}
