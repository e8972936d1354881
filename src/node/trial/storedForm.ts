/** Finds code that runs without an error, but would give the stored entries another form than the code in force does. */
import type { Application, StateView } from "../../../chain/execution/application.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { VERSION_KEY } from "../../application/indexes.ts";
import { isUnfinished, readMigration, readStateVersion } from "../../application/upgrading/progress.ts";
import { labelEntry } from "../../application/upgrading/scans.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import type { StateCopy } from "./stateCopy.ts";
import type { TrialChain } from "./trialChain.ts";

/** Maximum number of pieces of a collection that are compared. */
const SAMPLED_PIECES_MAX = 12;
/** A piece may not be due in the first block, and small limits give calls only every second one. */
const PIECE_BLOCKS = 3;

/** Detects code that omits the state's version, and so would convert the entries a second time. @returns the fault */
export function findMissingVersion(application: Application, stored: StateView, rules: number): string | undefined {
  const version = readStateVersion(stored);
  if (!(version > 1 && version < application.version)) return undefined;
  const get = (key: string) => (key === VERSION_KEY ? stored.get(key) : undefined);
  try {
    // The library of every release refuses to prepare a version that it lacks.
    application.prepare?.({ get, range: () => [], put() {}, delete() {} }, version, rules)?.next();
  } catch (error) {
    if (getErrorMessage(error).includes(`has no version ${version}:`))
      return `the entries have the form of version ${version}, which this code leaves out; let the next version follow that one`;
  }
  return undefined;
}

/** Opens a new copy of the state, on which some code continues the migration. */
type OpenChain = () => { readonly copy: StateCopy; readonly chain: TrialChain };

/**
 * While entries are rewritten, the indexes and the earlier entries have the results of the conversion in force. This runs
 * pieces at even distances with the code in force and with the proposed code, and compares their entries.
 * @returns the fault
 */
export function findChangedConversion(copy: StateCopy, both: readonly [OpenChain, OpenChain]): string | undefined {
  const record = readMigration(copy.stored);
  if (record?.phase !== "converting" || record.failure !== undefined) return undefined;
  for (const pass of record.passes.filter((each) => isUnfinished(each) && record.converted.includes(each.collection))) {
    const prefix = toCollectionPrefix(pass.collection);
    const cursors = [pass.cursor, ...copy.surveyKeys(prefix, pass.cursor).landmarks];
    for (const cursor of cursors.filter((_, i) => i % Math.ceil(cursors.length / SAMPLED_PIECES_MAX) === 0)) {
      const runPiece = (open: OpenChain) => {
        const opened = open();
        opened.copy.replaceMigration({ ...record, passes: [{ ...pass, cursor }] });
        return runNextPiece(opened.chain, prefix);
      };
      const proposed = runPiece(both[1]);
      for (const [key, value] of runPiece(both[0])) {
        const other = proposed.get(key);
        if (!key.startsWith(prefix) || !value || !other || Buffer.compare(value, other) === 0) continue;
        const entry = labelEntry(pass.collection, key.slice(prefix.length));
        return `it converts ${entry} differently from the running migration; keep the conversion of version ${record.version}, and correct the entries in a further version`;
      }
    }
  }
  return undefined;
}

/** Runs blocks until a migration piece writes a key with the prefix. */
function runNextPiece(chain: TrialChain, prefix: string): ReturnType<TrialChain["runCall"]> {
  for (let block = 1; ; block++) {
    const written = chain.runCall();
    if ([...written.keys()].some((key) => key.startsWith(prefix)) || block === PIECE_BLOCKS) return written;
  }
}
