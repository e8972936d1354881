/** The cache of valid signatures. */
import { toBinaryString } from "../../base/bytes.ts";
import { RecentMap } from "../../base/recentMap.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";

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

  /** Omits signatures that were already verified, as most votes in a certificate are. */
  filterUnverified(claims: readonly SignatureClaim[]): SignatureClaim[] {
    return claims.filter((claim) => !this.has(claim));
  }

  add(claim: SignatureClaim): void {
    this.#names.set(toCacheKey(claim), true);
  }
}

/** Returns the cache key of a signature: the whole public key, digest and signature. */
function toCacheKey({ key, digest, signature }: SignatureClaim): string {
  return key + toBinaryString(digest) + toBinaryString(signature);
}
