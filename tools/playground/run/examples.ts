/** Examples of the playground. `test/playground/situations.test.ts` checks that each run shows what its text says. */
import type { EngineName } from "../../../chain/genesis.ts";
import { RULES_VERSION } from "../../../chain/versions.ts";

export interface QuizQuestion {
  readonly text: string;
  readonly answers: readonly [string, string];
  /** Position of the right answer. */
  readonly right: 0 | 1;
}

export interface Situation {
  readonly name: string;
  readonly title: string;
  /** Two-sentence introduction to the example, shown on the page. */
  readonly text: string;
  /**
   * Substring that identifies the narration sentence with the example's main point. Playback pauses while that sentence
   * is read.
   */
  readonly point: string;
  /** Virtual time at which the narration begins, ms. Default: shortly before the first action. */
  readonly beginMs?: number;
  /** Quiz question that is asked before the links are repaired, so that viewers guess the outcome first. */
  readonly question?: QuizQuestion;
  /** Serialized run description for each consensus engine that supports this example. */
  readonly runs: Readonly<Partial<Record<EngineName, string>>>;
}

export const SITUATIONS: readonly Situation[] = [
  {
    name: "normal",
    title: "A transaction is committed",
    text: "A transaction is sent to a node that is not the leader, and the leader puts it into a block. When a quorum of producers has the block on disk, the block is irreversible.",
    point: "therefore irreversible",
    runs: {
      raft: `raft3;length=3000;rules=${RULES_VERSION};1:submit.1`,
      vsr: `vsr3;length=3000;rules=${RULES_VERSION};1:submit.0`,
      bft: `bft4;length=3000;rules=${RULES_VERSION};1:submit.0`,
    },
  },
  {
    name: "follower-dies",
    title: "A non-leader producer crashes",
    text: "The other producers still form a quorum and commit blocks. When the producer restarts, it fetches the blocks that it missed.",
    point: "fetches the blocks that it missed",
    runs: {
      raft: `raft3;length=4000;rules=${RULES_VERSION};1:kill.2;1.2:submit.1;2:restart.2`,
      vsr: `vsr3;length=4000;rules=${RULES_VERSION};1:kill.0;1.2:submit.1;2:restart.0`,
      bft: `bft4;length=4000;rules=${RULES_VERSION};1:kill.3;1.2:submit.0;2:restart.3`,
    },
  },
  {
    name: "leader-dies",
    title: "The leader crashes",
    text: "The other producers time out and start a new view with another leader. A transaction that arrived in the meantime is then committed.",
    point: "leads view",
    runs: {
      raft: `raft3;length=5000;rules=${RULES_VERSION};1:kill.0;1.02:submit.1`,
      vsr: `vsr3;length=5000;rules=${RULES_VERSION};1:kill.2;1.02:submit.1`,
      bft: `bft4;length=8000;rules=${RULES_VERSION};1:kill.1;1.02:submit.0`,
    },
  },
  {
    name: "catch-up",
    title: "A follower catches up",
    text: "The last node is not a producer, and is down while four blocks are made. When it restarts, it fetches the blocks and verifies that they are irreversible.",
    point: "fetches the blocks that it missed",
    runs: {
      raft: `raft3+1;length=5000;rules=${RULES_VERSION};1:kill.3;1.2:submit.0;1.4:submit.0;1.6:submit.0;1.8:submit.0;2.5:restart.3`,
      vsr: `vsr3+1;length=5000;rules=${RULES_VERSION};1:kill.3;1.2:submit.0;1.4:submit.0;1.6:submit.0;1.8:submit.0;2.5:restart.3`,
      bft: `bft4+1;length=5000;rules=${RULES_VERSION};1:kill.4;1.2:submit.0;1.3:submit.0;1.4:submit.0;1.5:submit.0;2.5:restart.4`,
    },
  },
  {
    name: "idle",
    title: "An idle cluster",
    text: "There are no transactions, so no blocks are made. The producers only exchange heartbeats.",
    point: " makes blocks",
    runs: {
      raft: `raft3;length=5000;rules=${RULES_VERSION}`,
      vsr: `vsr3;length=5000;rules=${RULES_VERSION}`,
      bft: `bft4;length=5000;rules=${RULES_VERSION}`,
    },
  },
  {
    name: "cut-off-leader",
    title: "A leader is cut off and comes back",
    text: "The isolated leader makes a block that cannot reach a quorum, while the other producers choose a new leader and commit their own blocks. When the links are repaired, the old leader discards its block and adopts their chain.",
    point: "discards its block",
    question: {
      text: "Next, the links are repaired. Which block stays?",
      answers: ["2a", "2b"],
      right: 1,
    },
    runs: {
      raft: `raft5;seed=9;length=2000;rules=${RULES_VERSION};1:part.0.1+2+3+4;1.02:submit.0;1.47:heal`,
      vsr: `vsr3;length=2600;rules=${RULES_VERSION};1:part.2.0+1;1.02:submit.2;2.1:heal`,
      bft: `bft4;length=5000;rules=${RULES_VERSION};1:part.1.0+2+3;1.02:submit.1;1.02:submit.0;4.3:heal`,
    },
  },
  {
    name: "no-majority",
    title: "The quorum is lost",
    text: "Two of three producers crash, and the third cannot commit anything alone. As soon as a second producer is back, the waiting transaction is committed.",
    point: "therefore irreversible",
    runs: {
      raft: `raft3;length=6000;rules=${RULES_VERSION};1:kill.1;1:kill.2;1.2:submit.0;3:restart.1`,
      vsr: `vsr3;length=6000;rules=${RULES_VERSION};1:kill.0;1:kill.1;1.2:submit.2;3:restart.0`,
    },
  },
  {
    name: "split-vote",
    title: "A split vote",
    text: "The leader crashes, and several producers ask for votes at the same moment, so no candidate gets a majority. Each candidate retries after a random timeout, so one of them wins a later view.",
    point: "ask the others to vote for them",
    runs: { raft: `raft5;seed=7;length=3000;rules=${RULES_VERSION};1:kill.0` },
  },
  {
    name: "figure-8",
    title: "A block on most disks is replaced",
    text: "This is figure 8 of the Raft paper: a block of view 1 reaches four of five disks, but only after view 1 has ended, and a producer with a block of view 2 replaces it. That is why a leader never counts votes for blocks of earlier views, and must commit a block of its own view.",
    point: "got there after the view had ended",
    question: {
      text: "Block 2a is on four of five disks. Can another block still replace it?",
      answers: ["No, most have it", "Yes, it can"],
      right: 1,
    },
    runs: {
      raft: `raft5;seed=81;length=4000;rules=${RULES_VERSION};0.9:clog.2;0.9:clog.3;0.9:clog.4;1:submit.0;1.04:clog.1;1.05:kill.0;1.8:kill.4;1.8:unclog.2;1.8:unclog.3;1.86:clog.2;1.86:clog.3;2.2:kill.1;2.2:restart.4;2.2:heal`,
    },
  },
  {
    name: "joint-consensus",
    title: "Producers are replaced",
    text: "Two followers replace two producers while the chain keeps running. Until the change is complete, a block needs a quorum of the old set and of the new set (joint consensus), so the two sets can never commit different blocks.",
    point: "a block needs a quorum of",
    runs: {
      raft: `raft3+2;length=5000;rules=${RULES_VERSION};1:propose.0.0+3+4;3:submit.3`,
      vsr: `vsr3+2;length=5000;rules=${RULES_VERSION};1:propose.0.0+3+4;3:submit.3`,
      bft: `bft4+2;length=8000;rules=${RULES_VERSION};1:propose.0.0+1+4+5;3:submit.4`,
    },
  },
  {
    name: "other-engine",
    title: "The protocol changes",
    text: "Three producers trust each other and use Raft, until a less trusted fourth producer joins. Raft commits the change, and BFT continues the same chain and tolerates one Byzantine producer.",
    point: "The protocol is now BFT",
    runs: { raft: `raft3+1;length=6000;rules=${RULES_VERSION};1:submit.1;1.5:proposeEngine.0.0+1+2+3.bft;3:submit.3` },
  },
  {
    name: "lost-disk",
    title: "A producer loses its disk",
    text: "Without its disk the producer does not know how it has voted, and could contradict itself. It asks the other producers for their state, and votes again when a majority has answered.",
    point: "has recovered its state",
    runs: { vsr: `vsr3;length=5000;rules=${RULES_VERSION};1:submit.0;1.5:loseDisk.0;2:restart.0;3:submit.0` },
  },
  {
    name: "liar-caught",
    title: "A Byzantine leader is caught",
    text: "The leader sends one block to some producers and a different block to the rest. Its signatures on both blocks are evidence of the fault, so the other producers replace it.",
    point: "has been removed",
    runs: {
      bft: `bft4+1;seed=2;length=1420;rules=${RULES_VERSION};0.9:lie.1.twoBlocks;1:submit.0;1.2:propose.0.0+2+3+4`,
    },
  },
  {
    name: "old-keys",
    title: "A former producer forges a block",
    text: "A began this chain alone and handed it over to four others. Now it signs another first block with its old key, and the other nodes reject the block.",
    point: "with its old key",
    beginMs: 6_150,
    runs: {
      bft: `bft1+4;length=7200;rules=${RULES_VERSION};1:propose.0.1+2+3+4;2:submit.1;6.2:lie.0.formerSet;6.7:submit.2`,
    },
  },
];
