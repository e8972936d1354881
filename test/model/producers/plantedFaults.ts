/** Faults that show what the search can find. `run.ts` plants one while it loads the sources. */
import type { CodeEdit } from "../../../tools/playground/switchedCode.ts";
import type { SEARCHES } from "./searches.ts";

export interface PlantedFault extends CodeEdit {
  readonly name: string;
  readonly search: keyof typeof SEARCHES;
  /** Part of the rule that the search must report as broken. */
  readonly rule: string;
}

const STOPS = "the chain stops for good";
const WAITS_AGAIN = { file: "consensus/record/voteRecord.ts", find: " && !hasRejoined;", replace: ";", rule: STOPS };

export const PLANTED_FAULTS: readonly PlantedFault[] = [
  { ...WAITS_AGAIN, name: "a Raft producer that has rejoined waits again", search: "raft pair, rejoin and restart" },
  { ...WAITS_AGAIN, name: "a BFT producer that has rejoined waits again", search: "bft pair, rejoin and restart" },
  {
    name: "a producer ignores its forgotten commit vote",
    search: "bft pair, loss amid votes",
    file: "consensus/bft/recovery.ts",
    find: "this.#forgottenCommit = signed.vote;",
    replace: ";",
    rule: "evidence names an honest producer",
  },
  {
    name: "a producer does not rebuild the certificate for its forgotten commit vote",
    search: "bft pair, loss amid votes",
    file: "consensus/bft/bft.ts",
    find: "this.#voting.rebuildCertificate(uncertifiedCommit);",
    replace: ";",
    rule: STOPS,
  },
  {
    name: "a VSR replica recovers without the head of the only other one",
    search: "vsr pair, idle loss",
    file: "consensus/vsr/vsr.ts",
    find: 'lostWithOthers && needsEveryProducer("vsr", head.setsAfter)',
    replace: "false",
    rule: STOPS,
  },
  {
    name: "a Raft producer votes twice in a view",
    search: "raft trio, first election",
    file: "consensus/raft/raft.ts",
    find: "if (votedFor !== undefined && votedFor !== candidate) return false; // [R1]",
    replace: "",
    rule: "TWO_LEADERS",
  },
  {
    name: "a Raft vote leaves before it is on disk",
    search: "raft trio, first election",
    file: "consensus/raft/raft.ts",
    find: "{ durable: granted }",
    replace: "{ durable: false }",
    rule: "TWO_LEADERS",
  },
  {
    name: "a Raft producer votes for a candidate with a lower head",
    search: "raft trio, failover",
    file: "consensus/raft/raft.ts",
    find: "return isRankAtLeast(request.head, this.#host.ledger.head); // [S1]",
    replace: "return true;",
    rule: "conflict",
  },
  {
    name: "a VSR primary opens its view without the best head",
    search: "vsr trio, failover",
    file: "consensus/vsr/vsr.ts",
    find: "if (isRankAtLeast(this.#host.ledger.head, best)) this.#becomePrimary();",
    replace: "if (best) this.#becomePrimary();",
    rule: "conflict",
  },
  {
    name: "a BFT vote leaves before it is on disk",
    search: "bft pair, slow disks",
    file: "consensus/bft/voting.ts",
    find: "...votes], { durable: true });",
    replace: "...votes], { durable: false });",
    rule: STOPS,
  },
];
