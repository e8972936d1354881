/** Extracts the signatures that must be verified from messages, and caches the results. */
import { toBinaryString, toHex } from "../../../base/bytes.ts";
import { HASH_BYTES } from "../../../base/hash.ts";
import { RecentMap } from "../../../base/recentMap.ts";
import { type Block, readBlockSignatureClaim } from "../../../chain/block/block.ts";
import { type ByteList, getElement } from "../../../chain/block/byteList.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import { computeFee } from "../../../chain/execution/cost.ts";
import {
  mayBeProducerChange,
  mayHaveSignatures,
  listTransactionSignatures,
} from "../../../chain/producers/transactionSignatures.ts";
import { listBlockSignatures } from "../../../chain/blockValidity.ts";
import { type SignedVote, hashVote } from "../../messages/bft.ts";
import type { Mempool } from "../../mempool/mempool.ts";
import type { RangeResponse } from "../../sync/blockRange.ts";

/**
 * Lists the signatures to verify in a block that no certificate proves yet.
 * @param rules rules version that applies to the block; undefined if not known yet
 * @param pool the mempool, whose transactions are skipped: they were verified on entry, and an id covers the signature.
 * Producer changes are verified again, because their approvals depend on the rules.
 */
export function listUncertifiedBlockSignatures(
  chainId: string,
  block: Block,
  rules: number | undefined,
  pool: Pick<Mempool, "count" | "get">,
): SignatureClaim[] {
  const { transactions, transactionIds } = block;
  const { buffer, offsets } = transactions;
  const isPooled = (i: number): boolean =>
    pool.count > 0 && pool.get(toHex(transactionIds.subarray(HASH_BYTES * i, HASH_BYTES * (i + 1)))) !== undefined;
  const isChange = (i: number): boolean =>
    mayBeProducerChange(buffer, offsets[2 * i] as number, offsets[2 * i + 1] as number);
  return listBlockSignatures(chainId, block, rules, (i) => isPooled(i) && !isChange(i));
}

/** Lists the producer signatures of a range's blocks. Everything else in these blocks is verified by hashes. */
export function listRangeSignatures(chainId: string, { blocks }: RangeResponse): SignatureClaim[] {
  const claims: SignatureClaim[] = [];
  for (let i = 0; i < blocks.count; i++) {
    const claim = readBlockSignatureClaim(chainId, getElement(blocks, i));
    // Return no signatures if a block cannot be decoded, since the range is rejected later, when it is verified.
    if (claim === undefined) return [];
    claims.push(claim);
  }
  return claims;
}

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

/**
 * Size of each of the two generations in the cache of verified signatures, at about 250 bytes an entry. It holds the
 * largest producer set's votes for a window of blocks.
 */
const SIGNATURE_CACHE_SIZE = 16_384;

/** Caches valid signatures, so that a certificate needs no checks for votes that were already verified individually. */
export class VerifiedSignatures {
  readonly #names = new RecentMap<string, true>(SIGNATURE_CACHE_SIZE);

  has(claim: SignatureClaim): boolean {
    return this.#names.get(toCacheKey(claim)) === true;
  }

  add(claim: SignatureClaim): void {
    this.#names.set(toCacheKey(claim), true);
  }
}

/** Returns the cache key of a signature: the whole public key, digest and signature. */
function toCacheKey({ key, digest, signature }: SignatureClaim): string {
  return key + toBinaryString(digest) + toBinaryString(signature);
}

/** Number of cached vote digests: enough for the prepare and commit votes of several pipeline windows of blocks. */
const DIGEST_CACHE_SIZE = 512;

/** The digests that producers sign when they vote for a block, computed once for all their votes. */
export class VoteDigestCache {
  readonly #chainId: string;
  readonly #kept = new Map<string, Uint8Array>();

  constructor(chainId: string) {
    this.#chainId = chainId;
  }

  get({ commit, vote }: SignedVote): Uint8Array {
    const name = `${commit ? "c" : "p"}${vote.view}/${vote.height}/${vote.id}`;
    const known = this.#kept.get(name);
    if (known !== undefined) return known;
    const digest = hashVote(this.#chainId, commit, vote);
    if (this.#kept.size >= DIGEST_CACHE_SIZE) this.#kept.delete(this.#kept.keys().next().value as string);
    this.#kept.set(name, digest);
    return digest;
  }
}
