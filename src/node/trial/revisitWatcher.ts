/**
 * Notices a loop of a migration that meets an entry which the migration has added since the loop began. A loop reads the
 * state in pages, and each page begins next to a row of the one before.
 */
import { equalBytes } from "../../../base/bytes.ts";
import type { ApplicationDescription, StateView } from "../../../chain/execution/application.ts";
import { State } from "../../../chain/state/state.ts";
import { isEntryKey } from "../../application/indexes.ts";
import { decodeKey, encodeKeyParts, isEncodedKey } from "../../application/key.ts";

/** Number of the latest rows from which a loop may go on. It leaves room for the pages of nested loops. */
const POSITIONS_MAX = 10_000;

/** The state keys that the loops of a migration have met again. */
export interface Revisits {
  /** The added entries that the adding loop has met. */
  readonly met: Set<string>;
  /** The deleted entries that have got their stored value back since a loop first met one. */
  readonly restored: Set<string>;
}

type KeyNames = ApplicationDescription["keyNames"];

/**
 * Lists the entries that a loop has moved to their declared key, and then back. That is a mistake for certain only if the
 * new version declares the same elements of the key in another order, because the entry then contradicts the declaration.
 * @param state the state after the migration
 */
export function listTurnedBack(
  { met, restored }: Revisits,
  state: StateView,
  before: KeyNames,
  after: KeyNames,
): string[] {
  return [...met].filter((key) => {
    const [collection, encoded] = [key.slice(0, key.indexOf("\0")), key.slice(key.indexOf("\0") + 1)];
    const [old, next] = [before?.[collection], after?.[collection]];
    if (!Array.isArray(old) || !Array.isArray(next) || !isEncodedKey(encoded) || state.get(key)) return false;
    const parts = [decodeKey(encoded)].flat();
    const oldParts = old.flatMap((name: string) => parts[next.indexOf(name)] ?? []);
    if (oldParts.length !== parts.length || old.length !== parts.length) return false;
    const oldKey = `${collection}\0${encodeKeyParts(oldParts)}`;
    return restored.has(oldKey) && state.get(oldKey) !== undefined;
  });
}

export class WatchedState extends State {
  #watch: ({ readonly stored: StateView } & Revisits) | undefined;
  /** For each added entry, the number of those that were added before it. */
  readonly #added = new Map<string, number>();
  /** For each bound from which a loop may go on, the number of entries that were added before that loop began. */
  #positions = [new Map<string, number>(), new Map<string, number>()] as const;

  /** @param stored the state before the migration */
  watch<T>(stored: StateView, migrate: () => T): T & { readonly revisits: Revisits } {
    const revisits = (this.#watch = { stored, met: new Set<string>(), restored: new Set<string>() });
    try {
      return { ...migrate(), revisits };
    } finally {
      this.#watch = undefined;
      this.#added.clear();
    }
  }

  override range(start: string, end: string | undefined, limit: number, reverse = false): ReturnType<State["range"]> {
    const rows = super.range(start, end, limit, reverse);
    if (this.#watch === undefined || !isEntryKey(start)) return rows;
    if (this.#positions[0].size > POSITIONS_MAX) this.#positions = [new Map(), this.#positions[0]];
    const [latest, older] = this.#positions;
    const bound = reverse ? `<${end}` : `>${start}`;
    const began = latest.get(bound) ?? older.get(bound) ?? this.#added.size;
    for (const { key } of rows) {
      latest.set(reverse ? `<${key}` : `>${key}\0`, began);
      if ((this.#added.get(key) ?? -1) >= began) this.#watch.met.add(key);
    }
    return rows;
  }

  override put(key: string, value: Uint8Array): void {
    if (this.#watch && isEntryKey(key) && !this.#added.has(key)) {
      const before = this.#watch.stored.get(key);
      if (before === undefined) this.#added.set(key, this.#added.size);
      else if (this.#watch.met.size > 0 && equalBytes(before, value) && !this.get(key)) this.#watch.restored.add(key);
    }
    super.put(key, value);
  }
}
