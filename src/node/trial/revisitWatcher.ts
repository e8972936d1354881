/**
 * Notices a loop of a migration that meets an entry which the migration has added since the loop began. A loop reads the
 * state in pages, and each page begins next to a row of the one before.
 */
import type { StateView } from "../../../chain/execution/application.ts";
import { State } from "../../../chain/state/state.ts";
import { isEntryKey } from "../../application/indexes.ts";

/** Number of the latest rows from which a loop may go on. It leaves room for the pages of nested loops. */
const POSITIONS_MAX = 10_000;

/** The added entries that the adding loop has met, by state key, each with the value that it had then. */
type Revisits = Map<string, Uint8Array>;

export class WatchedState extends State {
  #watch: { readonly stored: StateView; readonly met: Revisits } | undefined;
  /** For each added entry, the number of those that were added before it. */
  readonly #added = new Map<string, number>();
  /** For each bound from which a loop may go on, the number of entries that were added before that loop began. */
  #positions = [new Map<string, number>(), new Map<string, number>()] as const;

  /** @param stored the state before the migration */
  watch<T>(stored: StateView, migrate: () => T): T & { readonly revisits: Revisits } {
    const { met: revisits } = (this.#watch = { stored, met: new Map<string, Uint8Array>() });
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
    for (const { key, value } of rows) {
      latest.set(reverse ? `<${key}` : `>${key}\0`, began);
      if ((this.#added.get(key) ?? -1) >= began) this.#watch.met.getOrInsert(key, value);
    }
    return rows;
  }

  override put(key: string, value: Uint8Array): void {
    if (this.#watch && isEntryKey(key) && !this.#added.has(key) && this.#watch.stored.get(key) === undefined)
      this.#added.set(key, this.#added.size);
    super.put(key, value);
  }
}
