/**
 * Encodes scheduled calls in blocks [Q1]. A call is an unsigned transaction with the sentinel expiry below, and a nonce
 * that holds its due time and the position of the scheduling transaction. Receipts, proofs and all readers treat it
 * like any transaction. Nobody can submit a call, because its expiry is in the past.
 */
import { NONCE_BYTES } from "../constants.ts";
import { decodeTransaction, type Transaction } from "./transaction.ts";

export const SCHEDULED_EXPIRY = 1;

/** The position of the transaction that scheduled a call. */
export interface CallOrigin {
  /** Block height as the application sees it, which continues across a disaster recovery. */
  readonly height: number;
  /** `index` is the transaction's position in its block; `ordinal` numbers the calls that the transaction scheduled. */
  readonly index: number;
  readonly ordinal: number;
}

/**
 * Encodes the nonce of a scheduled call. Nonces sort in the order in which calls run: by their times, and then as they
 * were scheduled.
 */
export function encodeScheduledNonce(at: number, { height, index, ordinal }: CallOrigin): Uint8Array {
  const nonce = new Uint8Array(NONCE_BYTES);
  const view = new DataView(nonce.buffer);
  for (const [offset, value] of [
    [0, at],
    [6, height],
  ] as const) {
    view.setUint16(offset, Math.floor(value / 2 ** 32));
    view.setUint32(offset + 2, value % 2 ** 32);
  }
  view.setUint16(12, index);
  view.setUint16(14, ordinal);
  return nonce;
}

export function readDueTimeFromNonce(nonce: Uint8Array): number {
  return nonce.subarray(0, 6).reduce((time, byte) => 256 * time + byte, 0);
}

/** Whether the valid transaction `bytes[start, end)` is a scheduled call. Decodes only those that end like one. */
export function isScheduledCall(bytes: Uint8Array, start: number, end: number): boolean {
  const decoded = bytes[end - 1] === SCHEDULED_EXPIRY ? decodeTransaction(bytes.subarray(start, end)) : undefined;
  return decoded?.ok === true && decoded.value.expiresAt === SCHEDULED_EXPIRY;
}

/** Time for which a transaction of a block was scheduled, ms; undefined if it was submitted. */
export function getScheduledTime({ nonce, expiresAt }: Pick<Transaction, "nonce" | "expiresAt">): number | undefined {
  return expiresAt === SCHEDULED_EXPIRY ? readDueTimeFromNonce(nonce) : undefined;
}
