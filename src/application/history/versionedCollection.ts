/** A collection that keeps the versions of its entries. */
import { fromUtf8 } from "../../../base/bytes.ts";
import { type StateAccess, type StateView, TransactionFailed } from "../../../chain/execution/application.ts";
import { StoredCollection } from "../collection.ts";
import type { Kept } from "../indexes.ts";
import { encodeKey, type Key, KEY_MAX_BYTES } from "../key.ts";
import type { Recorder } from "./recorder.ts";
import {
  type History,
  type HistoryPrefixes,
  historyPrefixes,
  type Moment,
  type Version,
  type VersionRange,
  Versions,
} from "./versions.ts";

/** Number of entries that get their first versions in one step. */
const PAGE = 16;
/** Length of an encoded number, which follows the entry's key in the key of a version. */
const NUMBER_BYTES = 9;

export class VersionedCollection<V, K extends Key> extends StoredCollection<V, K> implements History<V, K> {
  readonly #name: string;
  readonly #prefixes: HistoryPrefixes;
  readonly #recorder: Recorder | undefined;

  /** @param recorder undefined: writes leave no versions */
  constructor(name: string, state: StateView & Partial<StateAccess>, kept?: Kept, rules?: number, recorder?: Recorder) {
    super(name, state, kept, rules);
    this.#name = name;
    this.#prefixes = historyPrefixes(name);
    this.#recorder = recorder;
  }

  history(key: K, range: VersionRange = {}): IterableIterator<Version<V>> {
    return new Versions<V>(this.store.state, this.#name, encodeKey(key)).newestFirst(range);
  }

  asOf(key: K, moment: Moment): V | undefined {
    const [version] = this.history(key, { ...moment, limit: 1 });
    return version?.value;
  }

  protected override write(key: string, value: Uint8Array | undefined): void {
    const state = this.store.state as StateAccess;
    if (textOf(state.get(this.begin + key)) === textOf(value)) return;
    // An operation may catch an error of the key or of an index. The entry and its history then still agree.
    super.write(withRoom(key), value);
    this.#recorder?.record(state, this.#prefixes, key, value);
  }

  /** Gives each stored entry its first version, in steps. */
  *recordAll(): Generator<void, void, undefined> {
    const state = this.store.state as StateAccess;
    const end = `${this.begin}\xff`;
    let start = this.begin;
    for (let rows = state.range(start, end, PAGE); rows.length > 0; rows = state.range(start, end, PAGE)) {
      for (const { key, value } of rows)
        this.#recorder?.record(state, this.#prefixes, withRoom(key.slice(this.begin.length)), value);
      start = `${rows.at(-1)?.key}\0`;
      yield;
    }
  }
}

/** Fails the transaction if the keys of an entry's versions would be too long. */
function withRoom(key: string): string {
  const most = KEY_MAX_BYTES - NUMBER_BYTES;
  if (key.length > most) throw new TransactionFailed("INVALID_KEY", `a key of ${key.length} bytes, at most ${most}`);
  return key;
}

function textOf(value: Uint8Array | undefined): string | undefined {
  return value === undefined ? undefined : fromUtf8(value);
}
