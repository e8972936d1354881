/** Faults by which isolated code would outlast its limits, keep a variable or get past the border (docs/design/isolation.md). */
import type { MutationSpec } from "./runner.ts";

const EXECUTION = ["test/chain/execution/execution.test.ts"];
const SUBMISSIONS = ["test/consensus/mempool/transactionIntake.test.ts"];

export const ISOLATION: readonly MutationSpec[] = [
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
    name: "a node takes transactions beyond its backlog",
    file: "consensus/mempool/transactionIntake.ts",
    find: "place === undefined && this.#isThrottled(transaction, isLong))",
    replace: "place === undefined && false)",
    tests: SUBMISSIONS,
  },
];
