/** All signatures in a transaction: its author's, and those of producers who approve a change of the producers. */
import { listApprovalSignatures, isProducerChangeAt } from "./producerChange.ts";
import type { SignatureClaim } from "../block/signing.ts";
import {
  decodeTransaction,
  hasSignatureField,
  findPayloadOffset,
  toAuthorSignatureClaim,
} from "../block/transaction.ts";

/**
 * Whether the encoded transaction in `[start, end)` may contain signatures. Finds the transactions to verify without
 * decoding them.
 */
export function mayHaveSignatures(buffer: Uint8Array, start: number, end: number): boolean {
  return hasSignatureField(buffer, start, end) || mayBeProducerChange(buffer, start, end);
}

/** Whether the encoded transaction in `[start, end)` may be a change of the producers. */
export function mayBeProducerChange(buffer: Uint8Array, start: number, end: number): boolean {
  const payload = findPayloadOffset(buffer, start);
  return payload !== undefined && isProducerChangeAt(buffer, payload, end);
}

/**
 * Lists the signatures to verify in an encoded transaction; empty for an unsigned or invalid one.
 * @param rules rules version of the block that contains it; the default includes every signature
 */
export function listTransactionSignatures(
  chainId: string,
  bytes: Uint8Array,
  rules: number = Number.POSITIVE_INFINITY,
): SignatureClaim[] {
  const decoded = decodeTransaction(bytes);
  if (!decoded.ok) return [];
  const author = toAuthorSignatureClaim(chainId, bytes, decoded.value);
  const approvals = listApprovalSignatures(chainId, decoded.value.payload, rules);
  return author === undefined ? approvals : [author, ...approvals];
}
