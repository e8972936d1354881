/**
 * A producer's new key inherits the follower revocations of its earlier keys, because the operator's file may be an old
 * copy. It does not inherit their admissions, which a thief may have signed.
 */
import type { PeerKey } from "../../base/key.ts";
import { type FollowerDecision, DECISIONS_MAX, mergeFollowerDecisions } from "./followerList.ts";

/** Number of former producers whose last follower lists a node retains. */
const FORMER_LISTS_MAX = 16;
/**
 * List size up to which revocations inherited from earlier keys are added. The remaining entries are reserved for a key
 * rotation's decisions.
 */
const INHERITED_LIST_MAX = DECISIONS_MAX - 2;
/** Maximum time by which the clock of a former key's machine may be ahead, ms. */
export const CLOCK_AHEAD_MS = 86_400_000;

/** The keys of each producer set of a chain, oldest first. */
export type SetHistory = readonly (readonly PeerKey[])[];

/** Lists the most recently removed producers. */
export function listFormerProducers(history: SetHistory, current: ReadonlySet<PeerKey>): PeerKey[] {
  return [...new Set(history.flat().reverse())].filter((key) => !current.has(key)).slice(0, FORMER_LISTS_MAX);
}

/** Returns the keys that were removed from the producer set by the change that first added `key`. */
export function listReplacedKeys(history: SetHistory, key: PeerKey): PeerKey[] {
  const joined = history.findIndex((set) => set.includes(key));
  return (history[joined - 1] ?? []).filter((each) => !history[joined]?.includes(each));
}

/**
 * Lists the earlier keys that may belong to a key's operator: those that it replaced, or else recently removed
 * producers.
 */
export function listPredecessorKeys(history: SetHistory, key: PeerKey): PeerKey[] {
  const replaced = listReplacedKeys(history, key);
  const joined = history.findIndex((set) => set.includes(key));
  return replaced.length > 0 ? replaced : listFormerProducers(history.slice(0, joined + 1), new Set(history[joined]));
}

/**
 * Adds the revocations of earlier keys to a key's own decisions. Future-dated revocations are ignored and no own
 * decision is evicted, so a thief of an earlier key cannot lock a follower out permanently.
 * @param earlier the lists of the earlier keys
 * @param time ms since the epoch
 */
export function withInheritedRevocations(
  own: readonly FollowerDecision[],
  earlier: readonly (readonly FollowerDecision[])[],
  time: number,
): FollowerDecision[] {
  const all = new Map(own.map((each) => [each.key, each]));
  const take = (revocation: FollowerDecision): void => {
    const held = all.get(revocation.key);
    if (revocation.at > Math.max(time + CLOCK_AHEAD_MS, (held?.at ?? 0) + 1)) return;
    if (held === undefined ? all.size < INHERITED_LIST_MAX : revocation.at >= held.at)
      all.set(revocation.key, revocation);
  };
  for (const list of earlier) {
    for (const { key, name, at, admitted } of list) if (!admitted) take({ key, name, at, admitted });
    // Treat an admission as revoked if the earlier key's list is full, lacks it, and has only newer entries: valid
    // admissions are renewed before they would be evicted.
    const oldestAt = list[DECISIONS_MAX - 1]?.at ?? 0;
    for (const each of own)
      if (each.admitted && each.at < oldestAt && !list.some(({ key }) => key === each.key))
        take({ ...each, at: oldestAt, admitted: false });
  }
  return mergeFollowerDecisions([...all.values()], []);
}
