/** Deliberate faults in backups, exports and restored nodes (docs/guides/backup.md). */
import type { MutationSpec } from "./runner.ts";

const tag = "backup";
const BACKUP = ["test/backup/backup.test.ts"];
const YEARS = ["test/backup/years.test.ts"];
const IMPORT = ["test/backup/import.test.ts"];

export const BACKUPS: readonly MutationSpec[] = [
  {
    tag,
    name: "a damaged part is repaired from another fork",
    file: "src/backup/repairBackup.ts",
    find: "requireSameBlock(run, height, id, entry.block.id);",
    replace: "void id;",
    tests: BACKUP,
  },
  {
    tag,
    name: "a backup that ends at a missing block counts as complete",
    file: "src/backup/addBlocks.ts",
    find: "throw createMissingBlockError(run, next);",
    replace: "return;",
    tests: BACKUP,
  },
  {
    tag,
    name: "another fork continues a backup after a gap",
    file: "src/backup/addBlocks.ts",
    find: "if (end && snapshot)",
    replace: "if (end && snapshot && target < 0)",
    tests: YEARS,
  },
  {
    tag,
    name: "another fork fills the gap of a backup",
    file: "src/backup/addBlocks.ts",
    find: "if (after) require",
    replace: "if (after && done < 0) require",
    tests: YEARS,
  },
  {
    tag,
    name: "a restored directory lets the key of a producer vote with a first vote record",
    file: "src/node/disk/openStorage.ts",
    find: "if (!wasKeyReplacedAfterRestore(dir, key.publicKey)) return;",
    replace: "if (wasKeyReplacedAfterRestore(dir, key.publicKey) || dir !== undefined) return;",
    tests: BACKUP,
  },
  {
    tag,
    name: "imported blocks are irreversible by the word of a single producer",
    file: "src/backup/replayLog.ts",
    find: "if (block.proof !== undefined) proven =",
    replace: "if (block.id !== undefined) proven =",
    tests: IMPORT,
  },
];
