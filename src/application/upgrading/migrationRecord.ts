/**
 * The record of a migration that runs in the background. Nodes read it without running code. The state has these keys only
 * while a migration is unfinished, and no index has a name that begins with `_`:
 *
 *     \0migration                 the record, as JSON
 *     shipments#_bad\0 KEY        building: the entry was written behind the cursor, and its conversion throws
 *     shipments#_try\0 KEY        building: takes the writes of a rehearsal, within one transaction
 *     shipments#_new\0 KEY        converting: the entry was written ahead of the cursor, so it has the new form
 *     shipments._0\0 VALUE KEY    the shadow of the first index, if its rows change; its numbers are in shipments#_0
 */
import { fromUtf8KeepingBom, fromUtf8 } from "../../../base/bytes.ts";
import { type StateView, TransactionFailed } from "../../../chain/execution/application.ts";
import { findFailedCall } from "../../../chain/execution/failedCalls.ts";
import { toCountKey, VERSION_KEY } from "../indexes.ts";

export const MIGRATION_KEY = "\0migration";

/** The scheduled call that runs the next batch of a background migration. */
export const MIGRATION_CALL = { key: "cairn/migration", name: "cairn.migrate", input: {} } as const;

/** A scan of the entries that a collection had when the scan began. Its keys are encoded. */
export interface CollectionScan {
  readonly collection: string;
  /** The last key processed; empty at the start. */
  cursor: string;
  /**
   * The collection's last key when the scan began. Higher keys are handled when written, so appends cannot prolong the
   * scan.
   */
  readonly last: string;
  /** If set, the name of the only index that this scan rebuilds, under a temporary key prefix. */
  readonly shadow?: string;
}

/** A scan that deletes or moves all keys with a prefix. */
export interface PrefixSweep {
  readonly prefix: string;
  /** The prefix to which the keys move; absent if they are only deleted. */
  readonly into?: string;
  /** The key at which the scan resumes. */
  start?: string;
}

export interface MigrationRecord {
  /** The application versions before (`from`) and after (`version`) the migration. */
  readonly from: number;
  readonly version: number;
  /** The application version and code hash that the chain currently specifies. */
  target: number;
  code?: string | undefined;
  /**
   * While "building" new indexes, the old version (`from`) handles calls; while "converting" entries, the new one
   * (`version`) does.
   */
  phase: "building" | "converting";
  /** Number of entries processed in the current phase. */
  entries: number;
  /** Names of the collections whose values the migration converts. */
  readonly converted: readonly string[];
  passes: CollectionScan[];
  /** The deletions and moves of index rows that run after all collection scans. */
  sweeps: PrefixSweep[];
  /** Key prefixes of the new indexes and counters, which are deleted if building them is abandoned. */
  built: string[];
  /**
   * Set while partly built indexes are being deleted, for example after a code change. The building phase then
   * restarts.
   */
  isAbandoned?: true;
  /** Set if "building" also rehearses the writes of "converting", as it does from version 8 of the rules on. */
  readonly rehearses?: true;
  /** The block in which the new version became active. */
  switched?: { readonly height: number; readonly time?: number | undefined };
}

export interface MigrationProgress extends Readonly<MigrationRecord> {
  /** The collection and cursor of the current scan; undefined once all scans have finished. */
  readonly collection: string | undefined;
  readonly cursor: string | undefined;
  /** The error that has stalled the migration. The message includes the collection and the key. */
  readonly failure: { readonly code: string; readonly message: string } | undefined;
}

type Readable = Pick<StateView, "get">;

/** Reads the unfinished migration, if any. Ignores an invalid record, because application code can write to its key. */
export function readMigrationProgress(state: Readable): MigrationProgress | undefined {
  const stored = state.get(MIGRATION_KEY);
  const record = stored && parseMigrationRecord(stored);
  if (record === undefined) return undefined;
  const pass = record.passes.find(isScanUnfinished);
  const failed = findFailedCall(state as StateView, MIGRATION_CALL.key);
  const failure = failed && { code: failed.code, message: failed.message };
  return { ...record, collection: pass?.collection, cursor: pass?.cursor, failure };
}

function parseMigrationRecord(stored: Uint8Array): MigrationRecord | undefined {
  try {
    const record = JSON.parse(fromUtf8(stored) ?? "") as MigrationRecord;
    const texts = record.passes.flatMap(({ collection, cursor, last }) => [collection, cursor, last]);
    const isValid =
      [record.from, record.version, record.target, record.entries].every(Number.isSafeInteger) &&
      ["building", "converting"].includes(record.phase) &&
      [texts, record.converted].every((list) => list.every((text) => typeof text === "string"));
    return isValid ? record : undefined;
  } catch {
    return undefined;
  }
}

export function isScanUnfinished(pass: CollectionScan): boolean {
  return pass.cursor < pass.last;
}

/** Whether an encoded key is in the range that a migration's scan has yet to process. */
export function isAheadOfCursor(pass: CollectionScan, key: string): boolean {
  return key > pass.cursor && key <= pass.last;
}

/** Returns the key of the marker that flags an entry as converted before the migration's cursor reached it. */
export function toConvertedMarkerKey(collection: string, key: string): string {
  return toCountKey(collection, "_new", key);
}

/**
 * Whether a migration has yet to rewrite an entry. Until then the entry has the old format if its collection has a
 * converter, and its stored history lacks the version that the migration adds.
 * @param key the encoded key, without the collection's prefix
 */
export function isEntryAwaitingRewrite(
  state: Readable,
  migration: MigrationRecord,
  collection: string,
  key: string,
): boolean {
  return (
    migration.phase === "converting" &&
    migration.passes.some((pass) => pass.collection === collection && isAheadOfCursor(pass, key)) &&
    state.get(toConvertedMarkerKey(collection, key)) === undefined
  );
}

/**
 * Returns the application version that handles operations and queries. During a migration it can be older than `named`,
 * the version that the chain specifies.
 */
export function findActiveVersion(state: Readable, named: number): number {
  const migration = named > 1 ? readMigrationProgress(state) : undefined;
  if (migration === undefined) return named;
  return migration.phase === "building" ? migration.from : migration.version;
}

/** Reads the application version whose data format the state has. */
export function readStateVersion(state: Readable): number {
  const stored = state.get(VERSION_KEY);
  return stored === undefined ? 1 : Number(fromUtf8(stored));
}

/**
 * Suffix of the stored application version while entries are being converted. The number stays the same, and
 * {@link isMigrationComplete} need not read the migration record.
 */
export const CONVERTING_SUFFIX = ".0";

/** Whether the migration to a version above 1 has ended, and no later version has become active. */
export function isMigrationComplete(state: Readable, version: number): boolean {
  const stored = state.get(VERSION_KEY);
  return stored !== undefined && fromUtf8KeepingBom(stored) === `${version}`;
}

export const MIGRATION_MISSING = "MIGRATION_MISSING";

/** Fails the transaction because the current code cannot continue the unfinished migration. */
export function failIncompatibleCode(message: string): never {
  throw new TransactionFailed(MIGRATION_MISSING, message);
}
