/** Deliberate faults in the checks that keep data out of blocks, and in jobs. */
import type { MutationSpec } from "./runner.ts";

const SCREENING = ["test/sim/scenarios/screening.test.ts"];
const IDLE = ["test/sim/scenarios/idleBlocks.test.ts"];

export const APPLICATIONS: readonly MutationSpec[] = [
  {
    tag: "jobs",
    name: "a piece that fails is not attempted with one entry",
    file: "chain/execution/jobBatchLimiter.ts",
    find: "receipt = attemptWith(1);",
    replace: "void 0;",
    tests: ["test/application/jobs/jobs.test.ts"],
  },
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
    tag: "inputs",
    name: "forwarded transactions are not screened",
    file: "consensus/mempool/transactionIntake.ts",
    find: "options.application.screen !== undefined;",
    replace: "false;",
    tests: SCREENING,
  },
  {
    tag: "inputs",
    name: "a producer suspects the leader for a transaction that the application has come to refuse",
    file: "consensus/mempool/mempoolRecheck.ts",
    find: "!this.#isRefused(first)",
    replace: "refused === 0",
    tests: SCREENING,
  },
  {
    tag: "inputs",
    name: "under BFT nobody replaces the dead leader of an idle chain",
    file: "consensus/bft/viewManager.ts",
    find: " || this.#lacksIdleBlock;",
    replace: ";",
    tests: IDLE,
  },
];
