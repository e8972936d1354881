/** Deliberate faults in scheduled calls, and in the limits on isolated code. */
import type { MutationSpec } from "./runner.ts";

const EXECUTION = ["test/chain/execution/execution.test.ts"];

export const APPLICATIONS: readonly MutationSpec[] = [
  {
    tag: "Q9",
    name: "a repeating call makes up for times before it was scheduled",
    file: "chain/execution/calls/callScheduler.ts",
    find: "rules >= MISSED_RUN_RULES",
    replace: "false",
    tests: ["test/application/jobs/missedRuns.test.ts"],
  },
  {
    tag: "M3",
    name: "a raised cap resumes no call",
    file: "chain/execution/execution.ts",
    find: "rules >= CAP_RESUME_RULES",
    replace: "false",
    tests: ["test/chain/execution/blockQuotaMeter.test.ts"],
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
];
