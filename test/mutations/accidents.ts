/** Deliberate faults in the protection of a chain from wrong clocks. */
import type { MutationSpec } from "./runner.ts";

const PRUNING = { tag: "pruning", tests: ["test/node/disk/pruning.test.ts"] };

export const ACCIDENTS: readonly MutationSpec[] = [
  {
    ...PRUNING,
    name: "the chain's time alone makes a block old",
    file: "chain/history/retention.ts",
    find: "Math.min(time, wallTime)",
    replace: "time",
  },
  {
    tag: "time",
    name: "a node does not know that its chain is ahead of the clocks",
    file: "consensus/replica/status.ts",
    find: "chainAheadMs: parts.commonTime.chainAheadMs",
    replace: "chainAheadMs: 0",
    tests: ["test/sim/scenarios/clockJumps.test.ts"],
  },
  {
    tag: "bft",
    name: "a sole producer refuses its own empty blocks for ever",
    file: "consensus/bft/voting.ts",
    find: "if (node.sets.members.length === 1) return true;",
    replace: "",
    tests: ["test/sim/scenarios/clockJumps.test.ts"],
  },
  {
    tag: "S17",
    name: "a forgotten history that is ahead of the clocks goes unnoticed",
    file: "consensus/sync/streamValidator.ts",
    find: "return this.#parts.commonTime.computeBlockTimeAheadMs(time) > 0;",
    replace: "return false;",
    tests: ["test/sim/scenarios/clockJumps.test.ts"],
  },
];
