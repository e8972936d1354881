/** The state of an upgrade trial: state.db as of one block, with the trial's writes, which are discarded afterwards. */
import { equalBytes, fromBinaryString, fromUtf8 } from "../../../base/bytes.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import type { BlockUndo } from "../../../chain/state/state.ts";
import type { ChangedEntry } from "../../api/upgrade.ts";
import { decodeJson } from "../../application/json.ts";
import { decodeKey, isEncodedKey } from "../../application/key.ts";
import { type StateReader, toCoreStateReader } from "../../storage/derived/stateDatabase.ts";
import { listFieldChanges } from "./fieldChanges.ts";
import { WatchedState } from "./revisitWatcher.ts";
import { TemporaryOverlay } from "./temporaryOverlay.ts";

/**
 * Writes above this size move to a temporary file. In memory, with their undo records, they take several times more.
 */
const FLUSH_BYTES = 2 ** 19;
/** The changed entries that a report shows: of each collection, and in all. */
const SHOWN_ENTRIES = { each: 3, all: 12 } as const;
const SHOWN_CHARACTERS = 1_000;
const SHOWN_FIELDS = 20;
/** Matches the state key of an entry. The group is its collection. */
const ENTRY_KEY_PATTERN = /^([A-Za-z]\w*)\0/;

/** The changes that a migration would make to the entries of a collection. */
export interface CollectionChange {
  readonly name: string;
  readonly added: number;
  readonly changed: number;
  readonly deleted: number;
}

type Database = Pick<StateReader, "get" | "range" | "countKeys">;

export class TrialState {
  readonly state: WatchedState;
  /** The state without the trial's writes. */
  readonly stored: StateView;
  readonly #database: Database;
  readonly #overlay: TemporaryOverlay;
  readonly #flushBytes: number;
  #unflushed: BlockUndo[] = [];
  #unflushedBytes = 0;
  /** The state keys of the first changed entries, by collection. */
  readonly #shownKeys = new Map<string, Set<string>>();
  readonly #counts = new Map<string, number>();

  constructor(database: Database, height: number, flushBytes = FLUSH_BYTES) {
    this.#database = database;
    this.#flushBytes = flushBytes;
    this.stored = toCoreStateReader(database);
    this.#overlay = new TemporaryOverlay(this.stored);
    this.state = new WatchedState(this.#overlay, height);
  }

  /** Changes the state before the trial's first block. */
  preset(changes: ReadonlyMap<string, Uint8Array | null>): void {
    this.#overlay.write(Array.from(changes, ([key, value]) => ({ key, value })));
  }

  /** Takes note of a finished block. The writes of the blocks before it may leave the memory. */
  onBlock(height: number, undo: BlockUndo): void {
    for (const key of undo.keys()) this.#noteWrite(key);
    if (this.#unflushedBytes >= this.#flushBytes) {
      this.#overlay.write(this.state.computeNetChanges(this.#unflushed, [undo], height - 1));
      this.state.onFlushed(height - 1, this.#unflushed);
      [this.#unflushed, this.#unflushedBytes] = [[], 0];
    }
    this.#unflushed.push(undo);
    this.#unflushedBytes += undo.writtenBytes;
  }

  close(): void {
    this.#overlay.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  /** Counts the keys with a prefix in the state before the trial. */
  countStoredKeys(prefix: string): number {
    const [start, end] = [fromBinaryString(prefix), fromBinaryString(`${prefix}\xff`)];
    return this.#counts.getOrInsertComputed(prefix, () => this.#database.countKeys(start, end));
  }

  /** Counts the added, changed and deleted entries per collection. Keys of indexes and internal records are ignored. */
  countChanges(keys: Iterable<string>): CollectionChange[] {
    const counts = new Map<string, { added: number; changed: number; deleted: number }>();
    for (const key of keys) {
      const name = ENTRY_KEY_PATTERN.exec(key)?.[1];
      const change = name === undefined ? undefined : this.#findChange(key);
      if (name === undefined || change === undefined) continue;
      counts.getOrInsert(name, { added: 0, changed: 0, deleted: 0 })[change]++;
    }
    return [...counts].map(([name, count]) => ({ name, ...count }));
  }

  /** Lists the first entries that the trial has changed. @param omitted collections that are left out */
  listChangedEntries(omitted: readonly string[]): ChangedEntry[] {
    const show = (value: Uint8Array): string => {
      const text = fromUtf8(value) ?? "";
      return text.length > SHOWN_CHARACTERS ? `${text.slice(0, SHOWN_CHARACTERS)}...` : text;
    };
    return [...this.#shownKeys]
      .filter(([collection]) => !omitted.includes(collection))
      .flatMap(([collection, keys]) =>
        Array.from(keys, (place) => {
          const [before, after] = [this.stored.get(place), this.state.get(place)];
          const key = decodeKey(place.slice(collection.length + 1));
          const changes = before && after && listFieldChanges(decodeJson(before), decodeJson(after));
          return {
            collection,
            key,
            ...(before && { before: show(before) }),
            ...(after && { after: show(after) }),
            ...(changes && { fields: changes.take(SHOWN_FIELDS).toArray() }),
          };
        }),
      )
      .slice(0, SHOWN_ENTRIES.all);
  }

  listChangedCollections(): string[] {
    return [...this.#shownKeys.keys()];
  }

  #noteWrite(key: string): void {
    const name = ENTRY_KEY_PATTERN.exec(key)?.[1];
    if (name === undefined) return;
    const keys = this.#shownKeys.get(name) ?? new Set();
    if (keys.size === SHOWN_ENTRIES.each || this.#findChange(key) === undefined) return;
    if (isEncodedKey(key.slice(name.length + 1))) this.#shownKeys.set(name, keys.add(key));
  }

  #findChange(key: string): "added" | "changed" | "deleted" | undefined {
    const [old, now] = [this.stored.get(key), this.state.get(key)];
    if (old === undefined) return now === undefined ? undefined : "added";
    return now === undefined ? "deleted" : equalBytes(old, now) ? undefined : "changed";
  }
}
