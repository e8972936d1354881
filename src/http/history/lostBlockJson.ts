/**
 * Converts a lost (discarded) block to JSON, with the outcome of each transaction. Used by the HTTP API and the
 * inspection tool.
 */
import { fromBase64Url } from "../../../base/base64url.ts";
import type { JsonForm } from "../../../chain/execution/application.ts";
import type { LostBlockAnswer, LostOutcome } from "../../api/history.ts";
import type { TransactionState } from "../../node/reads/types.ts";
import type { KeptLostBlock } from "../../node/reads/discardedBlockLog.ts";
import { toTransactionContentJson } from "../json/blockJson.ts";

/**
 * Converts a block of an abandoned fork to JSON.
 * @param states the current state of each of the block's retained transactions, in the same order
 */
export function toLostBlockJson(
  { block, transactions }: KeptLostBlock,
  states: readonly TransactionState[],
  form: JsonForm,
): LostBlockAnswer {
  const outcomes = transactions.map(({ id, expiresAt, bytes }, index) => {
    const state = states[index] as TransactionState;
    const content = bytes === undefined ? undefined : fromBase64Url(bytes);
    const transaction = content && toTransactionContentJson(content, form);
    return {
      id,
      expiresAt,
      ...toLostTransactionOutcome(state, expiresAt),
      ...(transaction && { transaction }),
    };
  });
  return { ...block, outcomes } as LostBlockAnswer;
}

function toLostTransactionOutcome(
  state: TransactionState,
  expiresAt: number,
): Pick<LostOutcome, "status" | "height" | "index"> {
  switch (state.status) {
    case "irreversible":
    case "included":
      return { status: state.status, ...state.place };
    case "pending":
      return { status: "pending" };
    case "earlier":
      return { status: "expired" };
    case "unknown": {
      const { absentIfExpired: known } = state;
      if (known === undefined || expiresAt < known.from) return { status: "unknown" };
      return { status: expiresAt < known.to ? "expired" : "absent" };
    }
  }
}
