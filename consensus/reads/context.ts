/** The effects and context of linearizable reads. */
import type { Core } from "../protocol/context.ts";

/**
 * Why a read was refused: no leader (BFT: no quorum) answered in time, this node's state did not reach the read index
 * in time, or too many reads are pending.
 */
export type ReadRefusal = "noLeader" | "noQuorum" | "behind" | "busy";

export type ReadEffect =
  /**
   * These linearizable reads may be served from the irreversible state, which includes every block that was
   * irreversible when they arrived.
   */
  | { readonly kind: "readable"; readonly requests: readonly number[]; readonly height: number }
  | { readonly kind: "readRefused"; readonly requests: readonly number[]; readonly why: ReadRefusal };

export type ReadContext = Core<unknown, ReadEffect>;
