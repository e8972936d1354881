/** Deliberate faults in backups, exports and restored nodes (docs/guides/backup.md). */
import type { MutationSpec } from "./runner.ts";

const tag = "backup";
const BACKUP = ["test/backup/backup.test.ts"];
const IMPORT = ["test/backup/import.test.ts"];

export const BACKUPS: readonly MutationSpec[] = [
  {
    tag,
    name: "a backup is continued from another fork",
    file: "src/backup/writePart.ts",
    find: "requireSame(id, isNew ? header.parent : block.id);",
    replace: "",
    tests: BACKUP,
  },
  {
    tag,
    name: "a damaged part is repaired from another fork",
    file: "src/backup/writePart.ts",
    find: "requireSame(to.id, id);",
    replace: "",
    tests: BACKUP,
  },
  {
    tag,
    name: "a backup that ends at a missing block counts as complete",
    file: "src/backup/writePart.ts",
    find: "if (height < to.height)",
    replace: "if (height < 0)",
    tests: BACKUP,
  },
  {
    tag,
    name: "a restored directory lets the key of a producer vote with a first vote record",
    file: "src/node/disk/openStorage.ts",
    find: "if (!hasForeignKey(dir, key.publicKey)) return;",
    replace: "if (hasForeignKey(dir, key.publicKey) || dir !== undefined) return;",
    tests: BACKUP,
  },
  {
    tag,
    name: "code in a backup runs although nobody has named it",
    file: "src/cli/backup/restore.ts",
    find: "isTrusted: flags.genesis !== undefined",
    replace: "isTrusted: true",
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
  {
    tag,
    name: "an import ends before its signatures are checked",
    file: "src/inspect/replay/replay.ts",
    find: "await verifier.signaturesChecked();\n    return {",
    replace: "return {",
    tests: IMPORT,
  },
];
