/** Deliberate faults in scheduled calls (docs/design/protocol.md, section 4, "Scheduled calls"). */
import type { MutationSpec } from "./runner.ts";

const tests = ["test/sim/scenarios/guarantees/scheduledCalls.test.ts"];

export const SCHEDULE: readonly MutationSpec[] = [
  {
    tag: "Q1",
    name: "any transaction with the mark passes for the call that is due",
    file: "chain/execution/execution.ts",
    find: "call !== undefined && equalBytes(bytes, transactionOf(call))",
    replace: "call !== undefined && bytes.length === transactionOf(call).length",
    tests,
  },
  {
    tag: "Q2",
    name: "an empty block may leave out a call that is due",
    file: "chain/ledger.ts",
    find: "if (refusal !== undefined) return this.#rejectRunning(refusal, events);",
    replace: "",
    tests,
  },
  {
    tag: "Q2",
    name: "a call stays in the schedule when it has run",
    file: "chain/execution/blockSchedule.ts",
    find: "else removeCall(this.#setting.state, call.key);",
    replace: "",
    tests,
  },
  {
    tag: "Q3",
    name: "a submitted transaction may come before a call that is due",
    file: "chain/execution/execution.ts",
    find: "if (owed !== undefined) return err(leftOut(owed));",
    replace: "",
    tests,
  },
  {
    tag: "Q3",
    name: "calls that calls schedule keep their priority",
    file: "chain/execution/blockSchedule.ts",
    find: "Math.max(0, this.#credit - this.#ordinal - 1)",
    replace: "this.#credit",
    tests: ["test/application/scheduling.test.ts"],
  },
  {
    tag: "Q4",
    name: "BFT producers keep a leader that makes no block for a call",
    file: "consensus/replica/hosts.ts",
    find: " || isCallOverdue(core)",
    replace: "",
    tests,
  },
];
