/**
 * Detects upgrade code that runs without errors but would store entries in a different format than the current code.
 */
import type { Application, StateView } from "../../../chain/execution/application.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { VERSION_KEY } from "../../application/indexes.ts";
import {
  isScanUnfinished,
  readMigrationProgress,
  readStateVersion,
} from "../../application/upgrading/migrationRecord.ts";
import { formatEntryLabel } from "../../application/upgrading/migrationScans.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import type { TrialState } from "./trialState.ts";
import type { TrialChain } from "./trialChain.ts";

/** Maximum number of migration batches per collection whose results are compared. */
const SAMPLED_PIECES_MAX = 12;
/**
 * Maximum number of blocks to wait for a migration batch. The batch may not be due at once, and under small chain
 * limits scheduled calls run only in every second block.
 */
const PIECE_BLOCKS = 3;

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

/** Opens a new copy of the state, with a trial chain that continues the migration on it. */
type OpenChain = () => { readonly copy: TrialState; readonly chain: TrialChain };

/**
 * Detects proposed code that converts entries differently from a running migration, whose results are already in the
 * indexes and earlier entries. Runs evenly spaced migration batches with both the current and the proposed code, and
 * compares the entries.
 * @returns a message that describes the fault, or undefined
 */
export function findMigrationMismatch(copy: TrialState, both: readonly [OpenChain, OpenChain]): string | undefined {
  const record = readMigrationProgress(copy.stored);
  if (record?.phase !== "converting" || record.failure !== undefined) return undefined;
  for (const pass of record.passes.filter(
    (each) => isScanUnfinished(each) && record.converted.includes(each.collection),
  )) {
    const prefix = toCollectionPrefix(pass.collection);
    const cursors = [pass.cursor, ...copy.countAndSampleKeys(prefix, pass.cursor).landmarks];
    for (const cursor of cursors.filter((_, i) => i % Math.ceil(cursors.length / SAMPLED_PIECES_MAX) === 0)) {
      const runPiece = (open: OpenChain) => {
        const opened = open();
        opened.copy.setMigrationProgress({ ...record, passes: [{ ...pass, cursor }] });
        return runUntilPrefixWritten(opened.chain, prefix);
      };
      const proposed = runPiece(both[1]);
      for (const [key, value] of runPiece(both[0])) {
        const other = proposed.get(key);
        if (!key.startsWith(prefix) || !value || !other || Buffer.compare(value, other) === 0) continue;
        const entry = formatEntryLabel(pass.collection, key.slice(prefix.length));
        return `it converts ${entry} differently from the running migration; keep the conversion of version ${record.version}, and correct the entries in a further version`;
      }
    }
  }
  return undefined;
}

/** Runs blocks until a migration batch writes a key with the prefix, but at most PIECE_BLOCKS blocks. */
function runUntilPrefixWritten(chain: TrialChain, prefix: string): ReturnType<TrialChain["runNextScheduledCall"]> {
  for (let block = 1; ; block++) {
    const written = chain.runNextScheduledCall();
    if ([...written.keys()].some((key) => key.startsWith(prefix)) || block === PIECE_BLOCKS) return written;
  }
}
