/**
 * Safety rules of the consensus protocols that the playground can disable, to show what they prevent. Production code
 * has no such switches: only the playground's build (`npm run generate playground`) adds a switch to each function that
 * enforces a rule, see `../switchedCode.ts`.
 */
import type { SWITCHED_CODE } from "../switchedCode.ts";
import type { EngineName } from "../../../chain/genesis.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";

export interface Rule {
  /** Keys in `../switchedCode.ts` of the edits that disable the rule. */
  readonly code: readonly (keyof typeof SWITCHED_CODE)[];
  readonly engines: readonly EngineName[];
  readonly title: string;
  /** Reason for the rule, in one or two sentences. */
  readonly text: string;
  /** Description of a run that violates an invariant when the rule is off. */
  readonly run: string;
}

export const RULES = {
  oldVotes: {
    code: ["acks of earlier views count", "a producer acknowledges a block of an earlier view than its own"],
    engines: ["raft"],
    title: "Only votes of the current view count",
    text: "A leader might find a block of an earlier view on most disks. A later leader can still replace that block, so the leader must first commit a block of its own view.",
    run: `raft5;length=4000;rules=${RULES_VERSION};off=oldVotes;0.9:clog.2;0.9:clog.3;0.9:clog.4;1:submit.0;1.04:clog.1;1.05:kill.0;1.8:kill.4;1.8:unclog.2;1.8:unclog.3;1.86:clog.2;1.86:clog.3;2.2:kill.1;2.2:restart.4;2.2:heal`,
  },
  twoVotes: {
    code: ["a producer votes twice in a view"],
    engines: ["raft"],
    title: "One vote in each view",
    text: "With more votes, two candidates of one view could both get a majority, and two leaders would commit different blocks.",
    run: `raft5;length=3000;rules=${RULES_VERSION};off=twoVotes;1:kill.0`,
  },
  betterHead: {
    code: ["elections compare heads by height alone"],
    engines: ["raft"],
    title: "Voters prefer later views to longer chains",
    text: "A block of a later view outranks many blocks of an earlier view, because those blocks might have been replaced.",
    run: `raft3;seed=2;length=4000;rules=${RULES_VERSION};off=betterHead;0.9:clog.1;0.9:clog.2;1:submit.0;1.05:submit.0;1.1:submit.0;1.3:kill.0;1.3:heal;2.2:clog.0;2.2:restart.0;2.6:kill.1`,
  },
  lostRecord: {
    code: ["a replica that lost its record takes part at once"],
    engines: ["vsr"],
    title: "A node without its disk recovers first",
    text: "A producer that lost its disk does not know how it has voted. It votes again only after it has recovered its state from a majority.",
    run: `vsr3;seed=36;length=6000;rules=${RULES_VERSION};off=lostRecord;1.5:loseDisk.0;1.6:loseDisk.1;2.2:restart.1;2.3:part.2.0+1;2.4:restart.0`,
  },
  twoBranches: {
    code: ["a BFT producer prepares a second branch of a view"],
    engines: ["bft"],
    title: "One branch in each view",
    text: "A Byzantine leader can send two different blocks. Each producer votes for only one of them, so at most one block gets a quorum.",
    run: `bft4;seed=6;length=7000;rules=${RULES_VERSION};off=twoBranches;0.1:lie.1.twoBlocks;4.1:submit.3`,
  },
  jointSets: {
    code: ["the old set alone commits during a change of the producers"],
    engines: ["raft", "vsr", "bft"],
    title: "Old and new producers vote together",
    text: "While the producers change, a block needs the votes of both sets. Otherwise each set could commit a different block.",
    run: `raft4;seed=40;length=6000;rules=${RULES_VERSION};off=jointSets;0.9:propose.0.0;2.5:propose.1.0+2+3`,
  },
} as const satisfies Readonly<Record<string, Rule>>;

export type RuleName = keyof typeof RULES;
export const RULE_NAMES = Object.keys(RULES) as readonly RuleName[];

/** The rule that is currently switched off. The functions that the playground's build patches read this value. */
export const switched: { off: RuleName | undefined } = { off: undefined };

/** Whether safety rules can be disabled. The playground's build rewrites this line to enable that. */
export const HAS_SWITCHES: boolean = false;
