/** One caller's transactions and their reply, whether they go to the node in a request or over a stream. */
import type { NodeResponse, NoResponse } from "../request/httpRequest.ts";
import type { WaitFor } from "./outcome.ts";
import type { PreparedTransaction } from "./transactionEncoding.ts";

export const ABORTED: NoResponse = { kind: "lost", why: "aborted", message: "aborted" };

/** Extra time allowed for the response, on top of the time that the node waits for an outcome. */
export const RESPONSE_TIMEOUT_MS = 5_000;

/** One caller's transactions, which may share a request with those of other callers. */
export interface BatchPart {
  readonly transactions: readonly PreparedTransaction[];
  readonly wait: WaitFor;
  /** Time that the node waits for the transactions to reach the status `wait`, in whole ms. */
  readonly waitMs: number;
  /** Time until the submitter gives up, ms. */
  readonly leftMs: number;
  readonly signal: AbortSignal | undefined;
}

/** The response lines for one caller's transactions, or the response to the whole request if it failed. */
export type BatchReply = { readonly kind: "lines"; readonly lines: readonly string[] } | NodeResponse | NoResponse;
