/** Faults by which isolated code would outlast its limits, keep a variable or get past the border (docs/design/isolation.md). */
import type { MutationSpec } from "./runner.ts";

const FOLDER = "src/runtime/isolation";
const BORDER = ["test/runtime/isolation/hostFunctions.test.ts"];
const EXECUTION = ["test/chain/execution/execution.test.ts"];
const SUBMISSIONS = ["test/consensus/mempool/transactionIntake.test.ts"];

export const ISOLATION: readonly MutationSpec[] = [
  {
    tag: "isolation",
    name: "an index may depend on the clock",
    file: "src/application/running/fixedClock.ts",
    find: "fixedTime = PROBE_TIME_MS;",
    replace: "fixedTime = 0;",
    tests: ["test/runtime/isolation/clock.test.ts"],
  },
  {
    tag: "isolation",
    name: "trusted code has a clock in old blocks",
    file: "src/runtime/trusted/clock.ts",
    find: ">= CLOCK_RULES",
    replace: ">= 1",
    tests: ["test/runtime/isolation/clock.test.ts"],
  },
  {
    tag: "U6",
    name: "a block has no limit of steps",
    file: "chain/execution/execution.ts",
    find: "this.#steps >= this.#stepsMax",
    replace: "false",
    tests: EXECUTION,
  },
  {
    tag: "U6",
    name: "isolated code may migrate in every block",
    file: "chain/execution/execution.ts",
    find: "this.#place.height === 1",
    replace: "true",
    tests: EXECUTION,
  },
  {
    tag: "isolation",
    name: "isolated code stores any key",
    file: `${FOLDER}/hostFunctions.ts`,
    find: "put(requireStorableKey(first, hasPieces)",
    replace: "put(requireStateKey(first)",
    tests: BORDER,
  },
  {
    tag: "isolation",
    name: "a node takes transactions beyond its backlog",
    file: "consensus/mempool/transactionIntake.ts",
    find: "place === undefined && this.#isThrottled(transaction, isLong))",
    replace: "place === undefined && false)",
    tests: SUBMISSIONS,
  },
];
