/** Operator-facing messages and advice for the reason codes of `consensus/reasonCodes.ts`. */
import { unreachable } from "../../../base/result.ts";
import { describeMissingVersionOrCode } from "../../../chain/execution/codeSelection.ts";
import type { AbstentionReason, HaltReason, StallReason } from "../../../consensus/reasonCodes.ts";
import type { ProducerSetEnd } from "../../../consensus/certificate.ts";

export interface Explanation {
  readonly message: string;
  readonly action: string;
}

const ASK_ADVICE = "Ask somebody whom you trust for a block of the right chain";

export function describeHalt(halt: HaltReason): string {
  switch (halt.code) {
    case "VERSION_MISSING":
    case "CODE_MISSING":
      return describeMissingVersionOrCode("this node", halt);
    case "EXECUTION_DIFFERS":
    case "OPERATOR_REJECTED":
      return `block ${halt.id} is certified and not valid here: ${halt.cause.detail}`;
    case "CERTIFIED_BLOCK_INVALID":
      return `block ${halt.id} is certified and not valid here: ${halt.cause.code}: ${halt.cause.detail}`;
    case "FINALITY_CONFLICT":
      return `FINALITY_CONFLICT: block ${halt.own} is irreversible here, and so is the conflicting block ${halt.other}`;
    case "SIGNED_TWO_HISTORIES":
      return (
        "this producer's key has signed two histories, as happens after a start from an older disk image. A peer has " +
        `the irreversible block ${halt.other.height} ${halt.other.id}, and that history lacks the blocks ` +
        `${halt.ownFrom} to ${halt.own.height} of this node`
      );
    case "CHAIN_RECOVERED":
      return `cairn recover has continued this chain after block ${halt.height} as chain ${halt.newChainId}, which would lack any further block`;
    case "PREPARE_CONFLICT":
      return `blocks ${halt.other} and ${halt.own} of view ${halt.view} are both certified`;
    case "STATE_DIFFERS": {
      const where = halt.part === undefined ? "" : `, from part ${halt.part} on`;
      return `the state after block ${halt.height} differs from that of a quorum${where}: here ${halt.own}, there ${halt.other}`;
    }
    case "TRUSTED_BLOCK_DIFFERS":
      return `block ${halt.height} of this chain is ${halt.own}, but the trusted one is ${halt.other}`;
    case "FALSE_CHAIN":
      return (
        `this node has a false chain, which former producers continued after their end: block ${halt.end.height} is ` +
        `${halt.own} here, and ${describeProducerHandover(halt.end)}. ${ASK_ADVICE}, and make a new directory with --trust HEIGHT:ID`
      );
    case "INVARIANT_VIOLATED":
      return `this invariant is violated, which is a bug to report: ${halt.invariant}`;
    default:
      return unreachable(halt);
  }
}

/** Returns advice to append to the halt message; an empty string if the reason has none of its own. */
export function getHaltAdvice(halt: HaltReason): string {
  if (halt.code === "SIGNED_TWO_HISTORIES")
    return (
      ". Stop this node, and go on from the longer history with cairn recover, in the directory of a node that has " +
      `it: docs/guides/recovery.md, "Two histories". cairn inspect DIR transactions --from ${halt.ownFrom} lists the ` +
      `writes that only the history in DIR has confirmed, if cairn inspect DIR block ${halt.ownFrom - 1} shows the same id ` +
      "for both histories. Otherwise they part earlier, as after a clock went back: begin at the first block that differs"
    );
  if (halt.code === "FINALITY_CONFLICT")
    return '. The producers may have started from older disk images: docs/guides/recovery.md, "Two histories"';
  if (halt.code === "CHAIN_RECOVERED")
    return (
      '. Stop this node, and start the directory of the new chain: docs/guides/recovery.md, "A lost majority". To keep the ' +
      "old chain instead, make sure that nobody uses the new one, delete recoveries.jsonl in this directory, and restart"
    );
  if (halt.code !== "EXECUTION_DIFFERS") return "";
  const commands =
    "cairn status --all shows the code of each node, and cairn inspect DIR verify --against OTHER the transaction";
  return `. Compare the application's files and packages with those of the other nodes: ${commands}`;
}

function describeProducerHandover({ height, id, signers, next }: ProducerSetEnd): string {
  if (signers === undefined || next.producers === undefined)
    return `block ${height} ${id} hands over to the producer set ${next.hash}`;
  return `block ${height} ${id}, signed by ${formatKeyList(signers)}, makes ${formatKeyList(next.producers)} the producers`;
}

const LISTED_KEYS_MAX = 7;

function formatKeyList(keys: readonly string[]): string {
  const shown = keys.slice(0, LISTED_KEYS_MAX).map((key) => key.slice(0, 16));
  return `${shown.join(", ")}${keys.length > LISTED_KEYS_MAX ? ` and ${keys.length - LISTED_KEYS_MAX} more` : ""}`;
}

const CONNECT_ADVICE = "Connect to a node that has the blocks: --peer.";
const FASTER_DISK_ADVICE = "Wait. If this persists, give the node a faster disk.";

export function explainStall(stall: StallReason): Explanation {
  if (stall.code !== "TWO_CHAINS") return STALL_TEXTS[stall.code];
  const ends = [stall.first, stall.second].map(describeProducerHandover).join("; ");
  return {
    message: `neighbours show two chains, and producers of this one have signed both: ${ends}`,
    action: `Connect to a node that is up to date: --peer. If that does not help, the chain has forked. ${ASK_ADVICE}, and start this node with --trust HEIGHT:ID.`,
  };
}

const STALL_TEXTS: Readonly<Record<Exclude<StallReason["code"], "TWO_CHAINS">, Explanation>> = {
  TRUSTED_BLOCK_UNSEEN: {
    message: "no connected peer shows that the trusted block is in its chain",
    action: "Check the block given with --trust, or connect to a node that has it: --peer.",
  },
  SNAPSHOT_NOT_SERVED: { message: "no connected peer gives what comes next of the snapshot", action: CONNECT_ADVICE },
  SNAPSHOT_NEEDED: {
    message:
      "no connected peer has the blocks that come next; with storage.snapshotSeconds above 0 a snapshot would do",
    action: CONNECT_ADVICE,
  },
  BLOCKS_NOT_SERVED: { message: "no connected peer serves the blocks that come next", action: CONNECT_ADVICE },
  BLOCKS_NOT_SENT: { message: "peers have more blocks, but are not sending them", action: CONNECT_ADVICE },
  PEERS_BEHIND: { message: "producers report blocks that no connected peer sends", action: CONNECT_ADVICE },
  PEERS_SILENT: {
    message: "peers were asked for the blocks that come next and have not answered",
    action: CONNECT_ADVICE,
  },
  STATE_WRITES_BEHIND: {
    message: "execution waits for the state database to take what was executed",
    action: FASTER_DISK_ADVICE,
  },
  BLOCK_WRITES_BEHIND: { message: "the disk does not keep up", action: FASTER_DISK_ADVICE },
};

/** Explains why a producer does not vote. @param namesOf formats a list of producers */
export function explainWhyNotVoting(
  abstention: AbstentionReason,
  namesOf: (keys: readonly string[]) => string,
): Explanation {
  switch (abstention.code) {
    case "RECORD_LOST":
      return {
        message: "it has no record of its earlier votes",
        action:
          "Let it catch up. Under VSR it then votes by itself. Under Raft and BFT, or if it does not, see " +
          '"A lost vote record" in recovery.md: cairn producers confirm-lost-record --help.',
      };
    case "AWAITS_PRODUCERS":
      return {
        message: "it replaces a lost vote record, and needs an answer from every other producer",
        action:
          `Start ${namesOf(abstention.producers)}, or repair the network. ` +
          'Remove a producer that is gone for good. If too few are left for that, follow "A lost majority" in recovery.md.',
      };
    case "AWAITS_QUORUM":
      return {
        message: "it has started, and waits until a quorum of producers has answered",
        action: "Start the other producers, or repair the network.",
      };
    case "AWAITS_VIEW":
      return {
        message: "it waits until the other producers have begun a new view",
        action:
          "Wait. If that takes over a minute, see whether the other producers vote: cairn status --all. If all run " +
          "and have caught up, and the chain still stands, they cannot replace its votes, as during a change of the " +
          'engine: follow "A lost majority" in recovery.md.',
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
