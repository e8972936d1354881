/** Finds the signatures to verify in forwarded transactions, and remembers which transactions have passed. */
import { toHex } from "../../base/bytes.ts";
import { HASH_BYTES } from "../../base/hash.ts";
import { RecentMap } from "../../base/recentMap.ts";
import type { Block } from "../../chain/block/block.ts";
import { type ByteList, getElement } from "../../chain/block/byteList.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import { computeTransactionId } from "../../chain/block/transaction.ts";
import { computeFee } from "../../chain/execution/cost.ts";
import {
  listTransactionSignatures,
  mayBeProducerChange,
  mayHaveSignatures,
} from "../../chain/producers/transactionSignatures.ts";

/**
 * Lists the signatures to verify in forwarded transactions, and those transactions' ids. Known transactions are
 * skipped, because senders repeat them until inclusion. A known producer change is skipped only if this node has
 * verified it: under earlier rules a block may contain one with invalid approvals, and peers would penalize this node
 * for relaying it.
 */
export function listForwardedSignatures(
  chainId: string,
  transactions: ByteList,
  isKnown: (id: Uint8Array) => boolean,
  verified: Pick<VerifiedTransactions<unknown>, "has">,
): { readonly claims: SignatureClaim[]; readonly signedIds: ReadonlySet<string> } {
  const claims: SignatureClaim[] = [];
  const signedIds = new Set<string>();
  for (const index of listSignedTransactionIndices(transactions)) {
    const bytes = getElement(transactions, index);
    const idBytes = computeTransactionId(bytes);
    const id = toHex(idBytes);
    if (signedIds.has(id) || verified.has(id)) continue;
    if (mayBeProducerChange(bytes, 0, bytes.length) || !isKnown(idBytes)) {
      signedIds.add(id);
      claims.push(...listTransactionSignatures(chainId, bytes));
    }
  }
  return { claims, signedIds };
}

/**
 * Yields the indices of the transactions that may have signatures, without allocating a subarray for the others, which
 * can be thousands.
 */
function* listSignedTransactionIndices({ buffer, offsets, count }: ByteList): Generator<number> {
  for (let i = 0; i < count; i++)
    if (mayHaveSignatures(buffer, offsets[2 * i] as number, offsets[2 * i + 1] as number)) yield i;
}

/**
 * Size of each of the two generations in the cache of verified transactions. It exceeds the number of signature checks
 * that all peers' rate limits allow at once.
 */
export const TRANSACTION_CACHE_SIZE = 16_384;

/**
 * Caches the ids of forwarded transactions with valid signatures, and the sender charged for verifying each, until a
 * block includes them.
 */
export class VerifiedTransactions<Payer> {
  readonly #payers = new RecentMap<string, Payer>(TRANSACTION_CACHE_SIZE);

  get size(): number {
    return this.#payers.size;
  }

  has(id: string): boolean {
    return this.#payers.get(id) !== undefined;
  }

  add(id: string, payer: Payer): void {
    this.#payers.set(id, payer);
  }

  /**
   * Removes a block's transactions from the cache, and calls `refund` with each one's payer and fee, in execution
   * steps.
   */
  removeIncluded({ transactions, transactionIds }: Block, refund: (payer: Payer, fee: number) => void): void {
    if (this.size === 0) return;
    for (const index of listSignedTransactionIndices(transactions)) {
      const id = toHex(transactionIds.subarray(HASH_BYTES * index, HASH_BYTES * (index + 1)));
      const payer = this.#payers.get(id);
      if (payer === undefined) continue;
      this.#payers.delete(id);
      refund(payer, computeFee(getElement(transactions, index)));
    }
  }
}
