/** Deliberate faults in migrations that run in the background. */
import type { MutationSpec } from "../runner.ts";

const tests = ["test/application/upgrading/background.test.ts"];

export const MIGRATIONS: readonly MutationSpec[] = [
  {
    tag: "migrations",
    name: "the trial accepts an edited conversion",
    file: "src/node/trial/storageFormatChecks.ts",
    find: "Buffer.compare(value, other) === 0",
    replace: "true",
    tests: ["test/node/code/backgroundTrial.test.ts"],
  },
  {
    tag: "migrations",
    name: "a write behind the cursor leaves its old rows",
    file: "src/application/upgrading/indexBuildPhase.ts",
    find: "if (removed) this.add(key, removed, -1);",
    replace: "",
    tests,
  },
  {
    tag: "migrations",
    name: "an index that loses rows is kept",
    file: "src/application/upgrading/indexBuildPhase.ts",
    find: "values.length !== derived.oldCounts[i]",
    replace: "false",
    tests,
  },
  {
    tag: "migrations",
    name: "the switch overlooks an entry that cannot be converted",
    file: "src/application/upgrading/migrationPhases.ts",
    find: "new IndexBuildPhaseState(state, record, plan.changes).requireConvertible(piece);",
    replace: "",
    tests,
  },
  {
    tag: "migrations",
    name: "an entry that is written ahead of the cursor is converted again",
    file: "src/application/upgrading/convertingPhase.ts",
    find: 'if (key) this.#state.put(this.#marks + key, utf8("true"));',
    replace: "",
    tests,
  },
  {
    tag: "migrations",
    name: "a range misses the rows that have left the shadow",
    file: "src/application/upgrading/convertingPhase.ts",
    find: "if (!this.#isMoving) return rows;",
    replace: "return rows;",
    tests,
  },
  {
    tag: "migrations",
    name: "other code goes on with the rows of the code before",
    file: "src/application/upgrading/migrator.ts",
    find: 'if (record.phase === "building") abandonIndexBuildPhase(record);',
    replace: "",
    tests,
  },
  {
    tag: "migrations",
    name: "a file of release 0.4.0 reads half-converted entries",
    file: "src/application/legacy/packedFiles.ts",
    find: "version > 1 &&",
    replace: "false &&",
    tests,
  },
];
