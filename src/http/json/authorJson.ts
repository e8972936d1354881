/** Builds the response fields with the name of a transaction's author and the state proof of that name. */
import { fromBinaryString } from "../../../base/bytes.ts";
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import type { StateProof } from "../../../consensus/proofs/stateProof.ts";
import { toAuthorNameKey, parseAuthorName } from "../../application/authorNames.ts";
import type { NodeApi } from "../../node/apiTypes.ts";
import { type HttpContext, isKvApplication } from "../context.ts";

/** Limits for the proof of a single author name. */
const PROOF_LIMITS = { entries: 1, bytes: 4_096 };

/**
 * Builds the response field `authorName`; empty if the application has no name for the key that signed the transaction.
 */
export function buildAuthorNameField(context: HttpContext, transaction: Uint8Array): { readonly authorName?: string } {
  const key = isKvApplication(context) ? undefined : getAuthorStateKey(transaction);
  const authorName = key && parseAuthorName(context.api.read(fromBinaryString(key), "head"));
  return authorName === undefined ? {} : { authorName };
}

/**
 * Builds the response field `authorProof`, the state proof of the author's name; empty if no such proof is available.
 */
export async function buildAuthorProofField(
  api: NodeApi,
  transaction: Uint8Array,
): Promise<{ readonly authorProof?: StateProof }> {
  const key = getAuthorStateKey(transaction);
  if (key === undefined) return {};
  const answer = await api.stateProof(fromBinaryString(key), fromBinaryString(`${key}\0`), PROOF_LIMITS);
  return "proof" in answer ? { authorProof: answer.proof } : {};
}

function getAuthorStateKey(transaction: Uint8Array): string | undefined {
  const decoded = decodeTransaction(transaction);
  return decoded.ok && decoded.value.author !== undefined ? toAuthorNameKey(decoded.value.author) : undefined;
}
