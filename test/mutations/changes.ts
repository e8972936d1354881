/** Faults around long waits and newcomers (docs/design/protocol.md, section 4). */
import type { MutationSpec } from "./runner.ts";

const LONG_FAULTS = ["test/sim/scenarios/changes/longFaults.test.ts"];
const NEWCOMERS = ["test/sim/scenarios/changes/newcomers.test.ts"];

const STACKS = { file: "consensus/leading/leaderTerm.ts", find: ", parent: findCommitTarget(head) }", replace: " }" };

export const CHANGES: readonly MutationSpec[] = [
  { tag: "E1", name: "carriers are stacked under Raft", ...STACKS, tests: LONG_FAULTS },
  {
    tag: "E1",
    name: "carriers are stacked under BFT",
    file: "consensus/bft/leadership.ts",
    find: "isKnown || head.height - last.height >= ANCESTOR_HEADERS_MAX ? last : head",
    replace: "head",
    tests: LONG_FAULTS,
  },
  {
    tag: "E1",
    name: "a carrier takes the place of a report on another branch",
    file: "consensus/bft/headerRule.ts",
    find: " && findCommitTarget(below) === parent",
    replace: "",
    tests: ["test/consensus/bft/carriers.test.ts"],
  },
  {
    tag: "P3",
    name: "a removed leader holds the last view of BFT under VSR",
    edits: [
      {
        file: "consensus/replica/engineProtocol.ts",
        find: "if (HEARTBEAT_KINDS.has(kind)) return false;",
        replace: "",
      },
      {
        file: "consensus/engines/engineChange.ts",
        find: 'engine === "bft" && reached ===',
        replace: 'engine !== "raft" && reached ===',
      },
    ],
    tests: ["test/sim/scenarios/changes/formerProducers.test.ts"],
  },
  {
    tag: "N1",
    name: "a change waits for no newcomer",
    file: "chain/producers/producerChange.ts",
    find: "awaited.length === 0 ||",
    replace: "true ||",
    changes: "on",
    faults: "none",
    producers: "1..3",
    followers: "1..2",
    maxSeeds: 100,
  },
  {
    tag: "N1",
    name: "a newcomer without a vote record confirms",
    file: "consensus/membership/joinConfirmer.ts",
    find: "!this.#engine().knowsPromises || ",
    replace: "",
    tests: NEWCOMERS,
  },
  {
    tag: "N1",
    name: "a newcomer confirms while it catches up",
    file: "consensus/membership/joinConfirmer.ts",
    find: " || !isSynced()",
    replace: "",
    tests: NEWCOMERS,
  },
];
