/**
 * Reasons why a node halts, receives no blocks, or does not vote. Programs branch on the codes, so their meanings never
 * change. Their texts are in `src/node/health/reasonTexts.ts`.
 */
import type { MissingRequirement } from "../chain/execution/codeSelection.ts";
import {
  type BlockNode,
  type InvalidReason,
  OPERATOR_REJECTED,
  findOriginalInvalidReason,
} from "../chain/blockNode.ts";
import { EXECUTION_DIFFERS } from "../chain/ledger.ts";
import type { ProducerSetEnd } from "./certificate.ts";

/** Why a replica has stopped for good. `src/api/codes.ts` has the meaning of each code. */
export type HaltReason =
  | MissingRequirement
  | {
      readonly code: "EXECUTION_DIFFERS" | "OPERATOR_REJECTED" | "CERTIFIED_BLOCK_INVALID";
      /** Id of the certified block. The cause may be in one of its ancestors. */
      readonly id: string;
      readonly cause: InvalidReason;
    }
  | { readonly code: "FINALITY_CONFLICT"; readonly own: string; readonly other: string }
  | TwoHistories
  | { readonly code: "CHAIN_RECOVERED"; readonly height: number; readonly newChainId: string }
  | { readonly code: "PREPARE_CONFLICT"; readonly view: number; readonly own: string; readonly other: string }
  | {
      readonly code: "STATE_DIFFERS";
      readonly height: number;
      /** Roots of this node's snapshot and of the quorum's. */
      readonly own: string;
      readonly other: string;
      /** Index of the first snapshot chunk that differs; undefined if no peer has sent its chunk hashes. */
      readonly part: number | undefined;
    }
  | { readonly code: "TRUSTED_BLOCK_DIFFERS"; readonly height: number; readonly own: string; readonly other: string }
  | { readonly code: "FALSE_CHAIN"; readonly own: string; readonly end: ProducerSetEnd }
  | { readonly code: "INVARIANT_VIOLATED"; readonly invariant: string };

/** This producer's key has signed a commit that contradicts its own chain. The halt outlasts restarts [S17]. */
export interface TwoHistories {
  readonly code: "SIGNED_TWO_HISTORIES";
  /** This node's committed block, and the certified block of the other history. */
  readonly own: { readonly height: number; readonly id: string };
  readonly other: { readonly height: number; readonly id: string };
  /** The height from which the other history is known to lack this node's blocks. It can lack earlier ones, too. */
  readonly ownFrom: number;
}

/** Two ends of one producer set, which neighbours have proven. */
export interface TwoChains {
  readonly code: "TWO_CHAINS";
  readonly first: ProducerSetEnd;
  readonly second: ProducerSetEnd;
}

/** Why a node that is behind receives no blocks. */
export type StallReason = TwoChains | PlainStallReason;

interface PlainStallReason {
  readonly code:
    | "TRUSTED_BLOCK_UNSEEN"
    | "SNAPSHOT_NOT_SERVED"
    | "SNAPSHOT_NEEDED"
    | "BLOCKS_NOT_SERVED"
    | "BLOCKS_NOT_SENT"
    | "PEERS_BEHIND"
    | "PEERS_SILENT"
    | "STATE_WRITES_BEHIND"
    | "BLOCK_WRITES_BEHIND";
}

/** Why a producer with the status `recovering` does not vote [S6, S13]. */
export type AbstentionReason =
  | { readonly code: "RECORD_LOST" }
  | { readonly code: "AWAITS_PRODUCERS"; readonly producers: readonly string[] }
  | { readonly code: "AWAITS_QUORUM" }
  | { readonly code: "AWAITS_VIEW" }
  | { readonly code: "AWAITS_BLOCK"; readonly height: number };

/** Returns the reason to halt for a certified block that the ledger has marked as invalid. */
export function toInvalidBlockHaltReason(node: BlockNode): HaltReason {
  return toRefusedBlockHaltReason(node.id, findOriginalInvalidReason(node));
}

/** Returns the reason to halt for a certified block that this node cannot accept. */
export function toRefusedBlockHaltReason(id: string, cause: InvalidReason): HaltReason {
  const { code } = cause;
  return {
    code: code === EXECUTION_DIFFERS || code === OPERATOR_REJECTED ? code : "CERTIFIED_BLOCK_INVALID",
    id,
    cause,
  };
}
