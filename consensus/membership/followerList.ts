/**
 * One producer's decisions to admit or revoke followers. Each decision is signed separately, and the newest one for a
 * key wins. Lists can thus be merged in any order, and a producer that has lost some decisions does not undo them.
 */
import { bool, type Decoded, fixedBytes, hash, message, nested, repeated, text, uint } from "../../base/codec.ts";
import type { PeerKey } from "../../base/key.ts";
import { computeSigningDigest } from "../../chain/block/signing.ts";
import { SIGNATURE_BYTES } from "../../chain/constants.ts";

/** Maximum number of followers that one producer admits. */
export const FOLLOWERS_MAX = 64;
/**
 * Maximum number of decisions in a list, revocations included. The oldest are evicted. An admission is older than its
 * revocation, so it cannot return after the revocation is evicted.
 */
export const DECISIONS_MAX = 96;
export const FOLLOWER_NAME_BYTES = 64;
/**
 * Timestamp of the decision by which a rotating producer's new key admits its current key as a follower. Only the old
 * key's final revocation is later.
 */
export const ROTATED_KEY_AT = Number.MAX_SAFE_INTEGER - 1;

export interface FollowerDecision {
  readonly key: PeerKey;
  readonly name: string;
  /** Time of the decision, ms since the epoch. It is later than the time of the last decision about the same key. */
  readonly at: number;
  /** False for a revocation. */
  readonly admitted: boolean;
}

const followerDecisionMessage = message("FollowerDecision", {
  key: hash(1),
  name: text(2, FOLLOWER_NAME_BYTES),
  at: uint(3),
  admitted: bool(4),
  signature: fixedBytes(5, SIGNATURE_BYTES),
});
export type SignedDecision = Decoded<typeof followerDecisionMessage>;

export const followerListMessage = message("FollowerList", {
  producer: hash(1),
  decisions: repeated(nested(2, followerDecisionMessage), DECISIONS_MAX),
});
export type FollowerList = Decoded<typeof followerListMessage>;

const UNSIGNED = new Uint8Array(SIGNATURE_BYTES);

/** Digest that a producer signs for a decision, 32 bytes. */
export function hashFollowerDecision(chainId: string, { key, name, at, admitted }: FollowerDecision): Uint8Array {
  const content = followerDecisionMessage.encode({ key, name, at, admitted, signature: UNSIGNED });
  return computeSigningDigest("followerDecision", chainId, content);
}

/**
 * Merges decisions, retaining the newest per key, newest first. For equal decisions, the result has the object from
 * `held`.
 */
export function mergeFollowerDecisions<T extends FollowerDecision>(held: readonly T[], others: readonly T[]): T[] {
  const newest = new Map<PeerKey, T>();
  for (const decision of [...held, ...others].sort(compareNewestFirst))
    if (!newest.has(decision.key)) newest.set(decision.key, decision);
  return [...newest.values()].slice(0, DECISIONS_MAX);
}

/** Orders decisions by time. A revocation wins against an admission of the same time. */
function compareNewestFirst(a: FollowerDecision, b: FollowerDecision): number {
  return b.at - a.at || Number(a.admitted) - Number(b.admitted) || (a.key < b.key ? -1 : a.key > b.key ? 1 : 0);
}
