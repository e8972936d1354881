/**
 * Notices a loop of a migration that meets an entry which the migration has added since the loop began. A loop reads the
 * state in pages, and each page begins next to a row of the one before.
 */
import { equalBytes } from "../../../base/bytes.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { State } from "../../../chain/state/state.ts";
import { isEntryKey } from "../../application/indexes.ts";

/** Number of the latest rows from which a loop may go on. It leaves room for the pages of nested loops. */
const POSITIONS_MAX = 10_000;

/**
 * The state keys of the added entries that a loop has met. `isUndone` says that the loop has deleted one again.
 * `isPassedOn` says that a later loop has read it, which may delete it on purpose, as it would a temporary entry.
 */
type Revisits = Map<string, { isUndone: boolean; isPassedOn: boolean }>;

export class WatchedState extends State {
  #watch: { readonly stored: StateView; readonly revisits: Revisits } | undefined;
  #hasTurnedBack = false;
  /** For each added entry, the number of those that were added before it. */
  readonly #added = new Map<string, number>();
  /** For each bound from which a loop may go on, the number of entries that were added before that loop began. */
  #positions = [new Map<string, number>(), new Map<string, number>()] as const;

  /**
   * @param stored the state before the migration
   * @returns with `turnsBack`, whether a loop has undone its own work: it has deleted an entry that it had added, and
   * restored one that it had deleted. A loop that only works off its own entries may be meant so
   */
  watch<T>(stored: StateView, migrate: () => T): T & { readonly revisits: Revisits; readonly turnsBack: boolean } {
    const { revisits } = (this.#watch = { stored, revisits: new Map() });
    try {
      const result = migrate();
      return { ...result, revisits, turnsBack: this.#hasTurnedBack && revisits.values().some((each) => each.isUndone) };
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
      const revisit = this.#watch.revisits.get(key);
      if ((this.#added.get(key) ?? -1) >= began) this.#watch.revisits.set(key, { isUndone: false, isPassedOn: false });
      else if (revisit) revisit.isPassedOn = true;
    }
    return rows;
  }

  override put(key: string, value: Uint8Array): void {
    if (this.#watch && isEntryKey(key) && !this.#added.has(key)) {
      const before = this.#watch.stored.get(key);
      if (before === undefined) this.#added.set(key, this.#added.size);
      else if (this.#watch.revisits.size > 0 && equalBytes(before, value) && !this.get(key)) this.#hasTurnedBack = true;
    }
    super.put(key, value);
  }

  override delete(key: string): void {
    const revisit = this.#watch?.revisits.get(key);
    if (revisit?.isPassedOn === false) revisit.isUndone = true;
    super.delete(key);
  }
}
