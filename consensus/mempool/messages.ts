/** The messages that carry transactions to the leader. */
import { concatBytes } from "../../base/bytes.ts";
import { type Decoded, hash, message, repeated } from "../../base/codec.ts";
import { type Result, mapOk, ok } from "../../base/result.ts";
import { type ByteList, scanList } from "../../chain/block/byteList.ts";
import { type Voucher, voucherListMessage } from "../../chain/block/usageBill.ts";
import { HARD_LIMITS } from "../../chain/constants.ts";
import {
  type FrameError,
  type MessageTable,
  encodedInField,
  failUndecodable,
  prependKind,
} from "../messages/declaration.ts";

/** Maximum number of ids in a reminder. */
export const REMINDER_IDS_MAX = 256;
/** Reminds a neighbour of waiting transactions, or answers its reminder with those that this node lacks. */
export const transactionIdsMessage = message("TransactionIds", {
  waiting: repeated(hash(1), REMINDER_IDS_MAX),
  missing: repeated(hash(2), REMINDER_IDS_MAX),
});
export type TransactionIds = Decoded<typeof transactionIdsMessage>;

export const MEMPOOL_MESSAGES = {
  // Only a leader needs forwarded transactions. Others can ignore them, because the sender resends them to the next
  // leader.
  transactionForward: { number: 33, decode: decodeTransactionForward, from: "anybody", while: "leader", by: "routes" },
  transactionIds: { ...encodedInField(34, "ids", transactionIdsMessage), from: "anybody" },
} satisfies MessageTable;

/**
 * Encodes a message that forwards transactions, with the vouchers that say who pays for them.
 * @param list the encoded transactions
 */
export function encodeTransactionForward(list: ByteList, vouchers: readonly Voucher[] = []): Uint8Array {
  const content =
    vouchers.length === 0 ? list.buffer : concatBytes(list.buffer, voucherListMessage.encode({ vouchers }));
  return prependKind(MEMPOOL_MESSAGES.transactionForward.number, content);
}

function decodeTransactionForward(
  content: Uint8Array,
): Result<{ transactions: ByteList; vouchers?: readonly Voucher[] }, FrameError> {
  const { blockTransactions, transactionBytes } = HARD_LIMITS;
  const list = scanList(content, 0, { maxCount: blockTransactions, maxElementBytes: transactionBytes });
  if (!list.ok) return list;
  const { list: transactions, end } = list.value;
  if (end === content.length) return ok({ transactions });
  const rest = voucherListMessage.decode(content.subarray(end));
  if (rest.ok && rest.value.vouchers.length > transactions.count)
    return failUndecodable("more vouchers than transactions");
  return mapOk(rest, ({ vouchers }) => ({ transactions, vouchers }));
}
