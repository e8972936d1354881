/**
 * Determines which "payer" is charged for the work that a node causes: a member, identified by its producer's key, or
 * else {@link ANONYMOUS_PAYER}.
 */
import type { PeerKey } from "../../base/key.ts";
import { ANONYMOUS_PAYER } from "../constants.ts";
import type { Core } from "../protocol/context.ts";
import { getUsageCaps } from "../../chain/producers/usageCaps.ts";

/**
 * Finds the member that is charged for a node's work.
 * @param countDebt returns a member's used rate limit. If several producers admit a follower, the one that has used
 * least is charged, so that no member can throttle another's follower by also admitting it.
 */
export function findPayer(
  core: Pick<Core, "ledger" | "options">,
  peer: PeerKey,
  countDebt: (payer: string) => number = () => 0,
): string {
  const members = listMembersOwningPeer(core, peer);
  if (members.length === 0) return ANONYMOUS_PAYER;
  return members.reduce((least, each) => (countDebt(each) < countDebt(least) ? each : least));
}

/** Placeholder source of a relayed message whose origin the relay cannot confirm. No node has this key. */
export const NO_SOURCE: PeerKey = "0".repeat(64);

/**
 * Lists the members that may be charged for a relayed message. Under BFT, the source that a neighbour claims is trusted
 * only if both belong to the same member.
 */
export function listPossiblePayers(
  core: Pick<Core, "ledger" | "options" | "getEngineAdapter">,
  source: PeerKey,
  neighbour: PeerKey,
): readonly [string, ...string[]] {
  const vouching = listMembersOwningPeer(core, core.getEngineAdapter().trustsProducers ? source : neighbour);
  const [first = ANONYMOUS_PAYER, ...others] = listMembersOwningPeer(core, source).filter((member) =>
    vouching.includes(member),
  );
  return [first, ...others];
}

/**
 * Chooses the source that this node states when it relays transactions. Under BFT it uses NO_SOURCE if another member's
 * neighbour claims a source within this node's member, so that this member is not charged.
 */
export function chooseRelaySource(
  core: Pick<Core, "ledger" | "options" | "getEngineAdapter">,
  source: PeerKey,
  neighbour: PeerKey,
): PeerKey {
  if (core.getEngineAdapter().trustsProducers) return source;
  const [own, vouching] = [listMembersOwningPeer(core, core.options.self), listMembersOwningPeer(core, neighbour)];
  return listMembersOwningPeer(core, source).some((each) => own.includes(each) && !vouching.includes(each))
    ? NO_SOURCE
    : source;
}

function listMembersOwningPeer(
  { ledger, options }: Pick<Core, "ledger" | "options">,
  peer: PeerKey,
): readonly PeerKey[] {
  return ledger.isVoter(peer) ? [peer] : (options.findAdmittingProducers?.(peer) ?? []);
}

export function hasUsageCaps({ ledger }: Pick<Core, "ledger">): boolean {
  return getUsageCaps(ledger.head.setsAfter).size > 0;
}
