/** The state of an upgrade trial: state.db as of one block, with an in-memory overlay that is discarded afterwards. */
import { fromBinaryString, toBinaryString } from "../../../base/bytes.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { State } from "../../../chain/state/state.ts";
import type { MigrationRecord } from "../../application/upgrading/migrationRecord.ts";
import { saveMigrationRecord } from "../../application/upgrading/migrationScans.ts";
import { type StateReader, toCoreStateReader } from "../../storage/derived/stateDatabase.ts";

/** When a key range is counted, one in this many stored keys is recorded as a sample key. */
const LANDMARK_KEYS = 500;
const SURVEY_MAX_MS = 5_000;

/** The number of stored keys in a range, with sample keys. */
export interface KeySurvey {
  readonly count: number;
  /** Evenly spaced sample keys. */
  readonly landmarks: readonly string[];
  /** False if counting the keys timed out before the end of the range. */
  readonly isComplete: boolean;
}

/** The changes that a migration would make to the entries of a collection. */
export interface CollectionChange {
  readonly name: string;
  readonly added: number;
  readonly changed: number;
  readonly deleted: number;
}

type Database = Pick<StateReader, "get" | "range" | "countKeys">;

export class TrialState {
  readonly state: State;
  /** The state without the trial's writes. */
  readonly stored: StateView;
  readonly #database: Database;
  readonly #hidden: string[] = [];
  readonly #surveys = new Map<string, KeySurvey>();

  constructor(database: Database, height: number) {
    this.#database = database;
    const stored = (this.stored = toCoreStateReader(database));
    const isHidden = (key: string): boolean => this.#hidden.some((prefix) => key.startsWith(prefix));
    const get: StateView["get"] = (key) => (isHidden(key) ? undefined : stored.get(key));
    const range: StateView["range"] = (start, ...rest) => (isHidden(start) ? [] : stored.range(start, ...rest));
    this.state = new State({ get, range }, height);
  }

  /** Hides the keys with a prefix, except those that the trial has written. */
  hideStoredKeys(prefix: string): void {
    this.#hidden.push(prefix);
  }

  /** Overwrites the migration's progress record, between two blocks of the trial. */
  setMigrationProgress(record: MigrationRecord): void {
    this.state.beginBlock(Number.MAX_SAFE_INTEGER);
    saveMigrationRecord(this.state, record);
    this.state.commitTransaction();
    this.state.endBlock();
  }

  /** Counts and samples the keys with a prefix that follow `prefix + after`. The sample keys omit the prefix. */
  countAndSampleKeys(prefix: string, after = ""): KeySurvey {
    const known = this.#surveys.get(prefix + after);
    if (known !== undefined) return known;
    const [end, until] = [fromBinaryString(`${prefix}\xff`), performance.now() + SURVEY_MAX_MS];
    const landmarks: string[] = [];
    let [count, isComplete] = [0, false];
    while (!isComplete && performance.now() < until) {
      const start = fromBinaryString(`${prefix}${landmarks.at(-1) ?? after}\0`);
      const run = this.#database.countKeys(start, end, LANDMARK_KEYS);
      count += run.count;
      isComplete = run.count < LANDMARK_KEYS;
      if (run.last !== null && !isComplete) landmarks.push(toBinaryString(run.last).slice(prefix.length));
    }
    const survey = { count, landmarks, isComplete };
    this.#surveys.set(prefix + after, survey);
    return survey;
  }

  /** Counts the added, changed and deleted entries per collection. Keys of indexes and internal records are ignored. */
  countChanges(keys: Iterable<string>): CollectionChange[] {
    const counts = new Map<string, { added: number; changed: number; deleted: number }>();
    for (const key of keys) {
      const name = /^([A-Za-z]\w*)\0/.exec(key)?.[1];
      if (name === undefined) continue;
      const [old, now] = [this.stored.get(key), this.state.get(key)];
      if (old === now || (old !== undefined && now !== undefined && Buffer.compare(old, now) === 0)) continue;
      const count = counts.get(name) ?? { added: 0, changed: 0, deleted: 0 };
      counts.set(name, count);
      count[old === undefined ? "added" : now === undefined ? "deleted" : "changed"]++;
    }
    return [...counts].map(([name, count]) => ({ name, ...count }));
  }
}
