/** Extracts the signatures that must be verified from messages, and caches the results. */
import { toHex } from "../../../base/bytes.ts";
import { HASH_BYTES } from "../../../base/hash.ts";
import { type Block, readBlockSignatureClaim } from "../../../chain/block/block.ts";
import { getElement } from "../../../chain/block/byteList.ts";
import type { SignatureClaim } from "../../../chain/block/signing.ts";
import { mayBeProducerChange } from "../../../chain/producers/transactionSignatures.ts";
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
