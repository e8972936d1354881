/** The sentences for the reasons of `consensus/reasons.ts`: what has happened, and what the operator can do. */
import { unreachable } from "../../../base/result.ts";
import { lackText } from "../../../chain/execution/code.ts";
import type { Abstention, Halt, Stall } from "../../../consensus/reasons.ts";
import type { SetEnd } from "../../../consensus/sync/shownChain.ts";

export interface Explanation {
  readonly message: string;
  readonly action: string;
}

const ASK = "Ask somebody whom you trust for a block of the right chain";

export function haltText(halt: Halt): string {
  switch (halt.code) {
    case "VERSION_MISSING":
    case "CODE_MISSING":
      return lackText("this node", halt);
    case "EXECUTION_DIFFERS":
    case "OPERATOR_REJECTED":
      return `block ${halt.id} is certified and not valid here: ${halt.cause.detail}`;
    case "CERTIFIED_BLOCK_INVALID":
      return `block ${halt.id} is certified and not valid here: ${halt.cause.code}: ${halt.cause.detail}`;
    case "FINALITY_CONFLICT":
      return `FINALITY_CONFLICT: block ${halt.own} is irreversible here, and so is the conflicting block ${halt.other}`;
    case "PREPARE_CONFLICT":
      return `blocks ${halt.other} and ${halt.own} of view ${halt.view} are both certified`;
    case "STATE_DIFFERS": {
      const where = halt.part === undefined ? "" : `, from part ${halt.part} on`;
      return `the state after block ${halt.height} differs from that of a quorum${where}: here ${halt.own}, there ${halt.other}`;
    }
    case "TRUSTED_BLOCK_DIFFERS":
      return `block ${halt.height} of this chain is ${halt.own}, but the trusted one is ${halt.other}`;
    case "TWO_CHAINS":
      return (
        `neighbours show two chains, and producers of this one have signed both: ${endText(halt.first)}; ` +
        `${endText(halt.second)}. ${ASK}, and start this node with --trust HEIGHT:ID`
      );
    case "FALSE_CHAIN":
      return (
        `this node has a false chain, which former producers continued after their end: block ${halt.end.height} is ` +
        `${halt.own} here, and ${endText(halt.end)}. ${ASK}, and make a new directory with --trust HEIGHT:ID`
      );
    case "INVARIANT_VIOLATED":
      return `this invariant is violated, which is a bug to report: ${halt.invariant}`;
    default:
      return unreachable(halt);
  }
}

/** Advice that follows the reason of a halt if a transaction had another result here; else empty. */
export function haltAdvice({ code }: Halt): string {
  if (code !== "EXECUTION_DIFFERS") return "";
  const commands =
    "cairn status --all shows the code of each node, and cairn inspect DIR verify --against OTHER the transaction";
  return `. Compare the application's files and packages with those of the other nodes: ${commands}`;
}

function endText({ height, id, signers, next }: SetEnd): string {
  if (signers === undefined || next.producers === undefined)
    return `block ${height} ${id} hands over to the producer set ${next.hash}`;
  return `block ${height} ${id}, signed by ${keysText(signers)}, makes ${keysText(next.producers)} the producers`;
}

const KEYS_SHOWN = 7;

function keysText(keys: readonly string[]): string {
  const shown = keys.slice(0, KEYS_SHOWN).map((key) => key.slice(0, 16));
  return `${shown.join(", ")}${keys.length > KEYS_SHOWN ? ` and ${keys.length - KEYS_SHOWN} more` : ""}`;
}

const CONNECT = "Connect to a node that has the blocks: --peer.";
const FASTER_DISK = "Wait. If this persists, give the node a faster disk.";

export const STALL_TEXTS: Readonly<Record<Stall["code"], Explanation>> = {
  TRUSTED_BLOCK_UNSEEN: {
    message: "no connected peer shows that the trusted block is in its chain",
    action: "Check the block given with --trust, or connect to a node that has it: --peer.",
  },
  SNAPSHOT_NOT_SERVED: { message: "no connected peer gives what comes next of the snapshot", action: CONNECT },
  SNAPSHOT_NEEDED: {
    message:
      "no connected peer has the blocks that come next; with storage.snapshotSeconds above 0 a snapshot would do",
    action: CONNECT,
  },
  BLOCKS_NOT_SERVED: { message: "no connected peer serves the blocks that come next", action: CONNECT },
  BLOCKS_NOT_SENT: { message: "peers have more blocks, but are not sending them", action: CONNECT },
  PEERS_BEHIND: { message: "producers report blocks that no connected peer sends", action: CONNECT },
  PEERS_SILENT: { message: "peers were asked for the blocks that come next and have not answered", action: CONNECT },
  STATE_WRITES_BEHIND: {
    message: "execution waits for the state database to take what was executed",
    action: FASTER_DISK,
  },
  BLOCK_WRITES_BEHIND: { message: "the disk does not keep up", action: FASTER_DISK },
};

/** Explains why a producer does not vote. @param namesOf formats a list of producers */
export function abstentionText(abstention: Abstention, namesOf: (keys: readonly string[]) => string): Explanation {
  switch (abstention.code) {
    case "RECORD_LOST":
      return {
        message: "it has no record of its earlier votes",
        action: "Wait until it has caught up. If that does not help: cairn producers confirm-lost-record --help.",
      };
    case "AWAITS_PRODUCERS":
      return {
        message: "it replaces a lost vote record, and needs an answer from every other producer",
        action: `Start ${namesOf(abstention.producers)}, or repair the network.`,
      };
    case "AWAITS_QUORUM":
      return {
        message: "it has started, and waits until a quorum of producers has answered",
        action: "Start the other producers, or repair the network.",
      };
    case "AWAITS_VIEW":
      return {
        message: "it waits until the other producers have begun a new view",
        action: "Wait. The other producers need a quorum without this one: cairn status --all.",
      };
    case "AWAITS_BLOCK":
      return {
        message: `it waits for the blocks up to height ${abstention.height}, for which it has voted`,
        action: "Wait until it has caught up. If it has no peers, cairn peers says why.",
      };
    default:
      return unreachable(abstention);
  }
}
