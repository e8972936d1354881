/** The answers and outcomes of submitted transactions, and the context of the mempool's components. */
import type { LateRefusal, Mempool } from "./mempool.ts";
import type { Core } from "../protocol/context.ts";

export interface TransactionPlace {
  readonly height: number;
  readonly index: number;
}

/** The immediate response to a submitted transaction. */
export type SubmitAnswer =
  /** The transaction was accepted, or is already pending. Its outcomes follow. */
  | { readonly status: "accepted"; readonly id: string; readonly warning?: string; readonly refusal?: LateRefusal }
  | { readonly status: "included"; readonly id: string; readonly place: TransactionPlace }
  /** The transaction was already irreversible when it was submitted. */
  | { readonly status: "inChain"; readonly id: string; readonly place: TransactionPlace }
  /**
   * The node has no capacity for the transaction. `retryAfterMs` estimates when to retry, and `detail` explains an
   * exhausted quota.
   */
  | { readonly status: "full"; readonly id: string; readonly retryAfterMs?: number; readonly detail?: string }
  | { readonly status: "invalid"; readonly id: string; readonly code: string; readonly detail: string };

/** The outcome of a submitted transaction. `included` is not final, and may not survive a crash. */
export type TransactionOutcome =
  | {
      readonly status: "included" | "irreversible";
      readonly id: string;
      readonly place: TransactionPlace;
      readonly receipt: Uint8Array;
    }
  /** The time of an irreversible block is past `expiresAt`, and the transaction is not in the chain. */
  | { readonly status: "expired"; readonly id: string };

export type MempoolEffect =
  | { readonly kind: "submitted"; readonly request: number; readonly answers: readonly SubmitAnswer[] }
  /** Outcomes of transactions that were submitted to this node. */
  | { readonly kind: "outcomes"; readonly outcomes: readonly TransactionOutcome[] }
  /** The application refuses a transaction that was submitted to this node. Its outcome still follows. */
  | { readonly kind: "refusedLate"; readonly id: string; readonly refusal: LateRefusal };

export interface MempoolContext extends Core<unknown, MempoolEffect> {
  readonly mempool: Mempool;
}
