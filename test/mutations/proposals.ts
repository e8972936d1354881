/** Deliberate faults in the expiry of approvals and confirmations, and in open proposals (docs/design/network.md, "Proposals"). */
import type { MutationSpec } from "./runner.ts";

const IN_CHAIN = {
  file: "chain/producers/producerChange.ts",
  tests: ["test/chain/producers/producerChangeExecution.test.ts"],
};
const tests = ["test/consensus/gossip/openProposals.test.ts"];
const ON_BOARD = { tag: "change", file: "consensus/gossip/storedProposals.ts", tests };
const GOSSIP = "consensus/gossip";
/** The oracles of the simulator must find these faults. Runs have gossip only if their producers change. */
const SWEPT = { tag: "gossip", changes: "on" } as const;
const SCENARIOS = { tag: "gossip", tests: ["test/sim/scenarios/network/gossip.test.ts"] };

export const PROPOSALS: readonly MutationSpec[] = [
  {
    ...IN_CHAIN,
    tag: "N1",
    name: "a confirmation counts for ever",
    find: "base.time > confirmedAt + CONFIRMATION_TTL_MS",
    replace: "false",
  },
  {
    ...ON_BOARD,
    name: "a producer opens any number of proposals",
    find: "own.slice(0, -PROPOSALS_PER_PRODUCER)",
    replace: "own.slice(0, 0)",
  },
  {
    ...SWEPT,
    name: "only the node that is handed the last approval submits a proposal",
    file: `${GOSSIP}/openProposals.ts`,
    find: "this.#host.now() >= this.#dueSince + this.#getSubmissionOrder() * SUBMIT_STAGGER_MS",
    replace: "false",
  },
  {
    ...SWEPT,
    name: "a node submits a proposal that its proposer has withdrawn",
    file: `${GOSSIP}/storedProposals.ts`,
    find: "withdrawnBy.some((each) => getGovernanceKey(each) === signed.proposer)",
    replace: "false",
  },
  {
    ...SWEPT,
    name: "an approval counts although it was withdrawn",
    file: `${GOSSIP}/signedProposal.ts`,
    find: "!withdrawals.some((each) => each.producer === producer)",
    replace: "true",
  },
  {
    ...SWEPT,
    name: "a restarted node has forgotten its proposals and their withdrawals",
    faults: "crashing",
    file: `${GOSSIP}/gossip.ts`,
    find: "options.proposals ?? []",
    replace: "[]",
  },
  {
    ...SWEPT,
    name: "the transaction of a proposal outlives the proposal",
    file: `${GOSSIP}/producerChangeSubmitter.ts`,
    find: "Math.min(latest, Math.floor(getCommonTime() + lifetimeMs))",
    replace: "Math.floor(getCommonTime() + lifetimeMs)",
  },
  {
    ...SWEPT,
    name: "all producers share the places for proposals",
    file: `${GOSSIP}/storedProposals.ts`,
    find: " && each.signed.proposer === signed.proposer",
    replace: "",
  },
  {
    tag: "gossip",
    name: "the oldest proposals cross a link first, whoever has opened them",
    file: `${GOSSIP}/proposalExchange.ts`,
    find: "lacking.toSorted((one, other) => computeRank(other) - computeRank(one)).at(-1)",
    replace: "lacking[0]",
    tests,
  },
  {
    ...SWEPT,
    name: "a node stores any answer to its request for code",
    file: `${GOSSIP}/codeExchange.ts`,
    find: "sha256Hex(file) !== code",
    replace: "file.length === 0",
    engine: "bft",
    producers: "4..4",
  },
  {
    ...SWEPT,
    name: "a node reports on itself to nobody",
    file: `${GOSSIP}/healthReports.ts`,
    find: "for (const peer of this.#peers) this.#host.send(peer, this.#ownReportFrame);",
    replace: "",
  },
  {
    ...SCENARIOS,
    name: "a command that links with a node gets gossip",
    file: `${GOSSIP}/gossip.ts`,
    find: "if (!this.#core.hasFeature(peer, feature)) continue;",
    replace: "",
  },
  {
    ...SCENARIOS,
    name: "a halted node takes no part in gossip",
    file: "consensus/replica/replica.ts",
    find: "return this.#stepHalted(input);",
    replace: "return [];",
  },
  {
    ...SCENARIOS,
    name: "a node submits a stored approval without checking it",
    file: `${GOSSIP}/producerChangeSubmitter.ts`,
    find: "!listTransactionSignatures(chainId, bytes).every(options.verify)",
    replace: "false",
  },
];
