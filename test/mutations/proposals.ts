/** Deliberate faults in the expiry of approvals and confirmations, and in open proposals (docs/design/network.md, "Proposals"). */
import type { MutationSpec } from "./runner.ts";

const IN_CHAIN = {
  file: "chain/producers/producerChange.ts",
  tests: ["test/chain/producers/producerChangeExecution.test.ts"],
};
const tests = ["test/consensus/replica/gossip/openProposals.test.ts"];
const ON_BOARD = { tag: "change", file: "consensus/replica/gossip/proposalBoard.ts", tests };

export const PROPOSALS: readonly MutationSpec[] = [
  {
    ...IN_CHAIN,
    tag: "change",
    name: "the chain accepts an expired proposal",
    find: "base.time > proposal.expiresAt",
    replace: "false",
  },
  {
    ...IN_CHAIN,
    tag: "N1",
    name: "a confirmation counts for ever",
    find: "base.time > confirmedAt + CONFIRMATION_COUNTS_MS",
    replace: "false",
  },
  {
    ...ON_BOARD,
    name: "a stranger signs open proposals",
    find: "!isProducer(chain.base.configuration, key)",
    replace: "false",
  },
  { ...ON_BOARD, name: "signatures of open proposals are not checked", find: "!verify(claim)", replace: "false" },
  {
    ...ON_BOARD,
    name: "a proposer's withdrawal ends nothing",
    find: "withdrawnBy.some(({ key }) => key === signed.proposer)",
    replace: "false",
  },
  { ...ON_BOARD, name: "an open proposal never expires", find: "time > signed.expiresAt", replace: "false" },
  {
    ...ON_BOARD,
    name: "a producer opens any number of proposals",
    find: "own.slice(0, -PLACES_PER_PRODUCER)",
    replace: "own.slice(0, 0)",
  },
  {
    tag: "change",
    name: "nodes submit a proposal while the chain stands still",
    file: "consensus/replica/gossip/openProposals.ts",
    find: " && host.canCommit()",
    replace: "",
    tests,
  },
];
