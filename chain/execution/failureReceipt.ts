/**
 * Receipts of failed transactions: the application threw an exception, or the transaction used up its budget. A failed
 * transaction stays in its block but changes nothing. Its receipt lets anybody prove the failure without trusting a
 * node.
 */
import { concatBytes, fromUtf8, utf8 } from "../../base/bytes.ts";
import { type Decoded, message, text } from "../../base/codec.ts";

/** First bytes of the chain's own receipts. A transaction fails if its application returns such a receipt. */
const CHAIN_RECEIPT_PREFIX = utf8("\0cairn/");
const FAILURE_PREFIX = utf8("\0cairn/failure/1\0");

/**
 * Maximum size of a failure's message, in bytes. Keeps a failure receipt as small as a small transaction, even if an
 * attacker fills blocks with failures.
 */
const MESSAGE_MAX_BYTES = 200;

export const transactionFailureMessage = message("TransactionFailure", {
  code: text(1, 32),
  message: text(2, MESSAGE_MAX_BYTES),
});

export interface TransactionFailure extends Decoded<typeof transactionFailureMessage> {
  readonly code: "TRANSACTION_FAILED" | "BUDGET_EXCEEDED";
}

export function isSystemReceipt(receipt: Uint8Array): boolean {
  return startsWith(receipt, CHAIN_RECEIPT_PREFIX);
}

export function isFailureReceipt(receipt: Uint8Array): boolean {
  return startsWith(receipt, FAILURE_PREFIX);
}

/** Encodes the receipt of a failed transaction. Cuts a message that is too long. */
export function encodeFailure({ code, message: words }: TransactionFailure): Uint8Array {
  return concatBytes(FAILURE_PREFIX, transactionFailureMessage.encode({ code, message: truncateUtf8(words) }));
}

/** Decodes the receipt of a failed transaction; undefined for any other receipt. */
export function decodeFailure(receipt: Uint8Array): TransactionFailure | undefined {
  if (!startsWith(receipt, FAILURE_PREFIX)) return undefined;
  const decoded = transactionFailureMessage.decode(receipt.subarray(FAILURE_PREFIX.length));
  return decoded.ok ? (decoded.value as TransactionFailure) : undefined;
}

/**
 * Appends a location to the message of a failure receipt, using at most half of its length. Other receipts are
 * unchanged.
 */
export function appendFailureLocation(receipt: Uint8Array, place: string): Uint8Array {
  const failure = decodeFailure(receipt);
  if (failure === undefined) return receipt;
  // Escape ": " in the location, because readers parse the text before the first ": " as the application's error code.
  const text = failure.message.includes(": ") ? place : place.replaceAll(": ", ":\\u0020");
  const end = ` (at ${truncateUtf8(text, MESSAGE_MAX_BYTES / 2)})`;
  return encodeFailure({
    ...failure,
    message: truncateUtf8(failure.message, MESSAGE_MAX_BYTES - utf8(end).length) + end,
  });
}

function startsWith(bytes: Uint8Array, prefix: Uint8Array): boolean {
  return prefix.every((byte, i) => bytes[i] === byte);
}

/** Cuts a text to a number of bytes, between two characters. */
export function truncateUtf8(words: string, bytesMax = MESSAGE_MAX_BYTES): string {
  // Slicing to `bytesMax` code units first is safe, because each UTF-16 code unit takes at least one byte in UTF-8.
  const bytes = utf8(words.slice(0, bytesMax));
  let end = Math.min(bytes.length, bytesMax);
  while (((bytes[end] ?? 0) & 0xc0) === 0x80) end--;
  return fromUtf8(bytes.subarray(0, end)) ?? "";
}
