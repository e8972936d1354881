/**
 * Detects upgrade code that runs without errors but would store entries in a different format than the current code.
 */
import { equalBytes } from "../../../base/bytes.ts";
import type { Application, StateView } from "../../../chain/execution/application.ts";
import type { TrialStep } from "../../api/upgrade.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { VERSION_KEY } from "../../application/indexes.ts";
import {
  isAheadOfCursor,
  type MigrationRecord,
  readMigrationProgress,
  readStateVersion,
} from "../../application/upgrading/migrationRecord.ts";
import { formatEntryLabel } from "../../application/upgrading/migrationScans.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { listRows } from "../../storage/entries/entryQueries.ts";
import { runBackgroundMigration } from "./migrationTrial.ts";
import type { TrialChain } from "./trialChain.ts";

/**
 * Detects upgrade code that does not define the version of the stored entries, and so would convert them a second time.
 * @returns a message that describes the fault, or undefined
 */
export function findMissingStoredVersion(
  application: Application,
  stored: StateView,
  rules: number,
): string | undefined {
  const version = readStateVersion(stored);
  if (!(version > 1 && version < application.version)) return undefined;
  const get = (key: string) => (key === VERSION_KEY ? stored.get(key) : undefined);
  try {
    // Probe with `prepare`: in every release, the application library throws for a version that the code lacks.
    application.prepare?.({ get, range: () => [], put() {}, delete() {} }, version, rules)?.next();
  } catch (error) {
    if (getErrorMessage(error).includes(`has no version ${version}:`))
      return `the entries have the form of version ${version}, which this code leaves out; let the next version follow that one`;
  }
  return undefined;
}

/**
 * Detects proposed code that converts entries differently from a running migration, whose results are already in the
 * indexes and earlier entries. Both codes convert the remaining entries, as far as they can.
 * @param open returns two chains on copies of the state, which go on with the code in force and with the proposed code
 * @returns a message that describes the fault, or undefined
 */
export function findMigrationMismatch(
  stored: StateView,
  open: () => readonly [TrialChain, TrialChain],
  onProgress: (step: TrialStep) => void = () => undefined,
): string | undefined {
  const record = readMigrationProgress(stored);
  if (record?.phase !== "converting" || record.failure !== undefined) return undefined;
  const isSameMigration = (each: MigrationRecord): boolean => each.version === record.version;
  const [inForce, proposed] = open();
  const remaining = [inForce, proposed].flatMap((chain) => {
    runBackgroundMigration(chain, onProgress, isSameMigration);
    const left = readMigrationProgress(chain.copy.state);
    return left !== undefined && isSameMigration(left) ? left.passes : [];
  });
  for (const collection of record.converted) {
    const prefix = toCollectionPrefix(collection);
    const total = inForce.copy.countStoredKeys(prefix);
    let done = 0;
    for (const { key, value } of listRows(inForce.copy.state, prefix)) {
      onProgress({ phase: "checking", collection, done: done++, total });
      const [encoded, other] = [key.slice(prefix.length), proposed.copy.state.get(key)];
      if (other === undefined || equalBytes(value, other)) continue;
      if (remaining.some((pass) => pass.collection === collection && isAheadOfCursor(pass, encoded))) continue;
      const entry = formatEntryLabel(collection, encoded);
      return `it converts ${entry} differently from the running migration; keep the conversion of version ${record.version}, and correct the entries in a further version`;
    }
  }
  return undefined;
}
