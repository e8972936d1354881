/**
 * Determines who pays for the work that a node causes. A payer is a member, identified by its producer's key, or
 * {@link ANONYMOUS_PAYER}.
 */
import type { PeerKey } from "../../../base/key.ts";
import { ANONYMOUS_PAYER } from "../../mempool/fairScheduler.ts";
import type { Core } from "../core.ts";

/**
 * Finds the member to which a node belongs.
 * @param countDebt decides among several producers that have admitted a follower. The one with the least debt pays, so that no
 *   member can harm another's follower by admitting it, too.
 */
export function findPayer(
  core: Pick<Core, "ledger" | "start">,
  peer: PeerKey,
  countDebt: (payer: string) => number = () => 0,
): string {
  const members = listMembers(core, peer);
  return members.reduce(
    (least, each) => (countDebt(each) < countDebt(least) ? each : least),
    members[0] ?? ANONYMOUS_PAYER,
  );
}

/** Source of a relayed message for whose origin the relay cannot vouch. No node has this key. */
export const NO_SOURCE: PeerKey = "0".repeat(64);

/**
 * Lists the members that may pay for a message. Under BFT, a neighbour's claim about the source is trusted only within
 * its own member.
 */
export function listSourcePayers(
  core: Pick<Core, "ledger" | "start" | "getEngineKit">,
  source: PeerKey,
  neighbour: PeerKey,
): readonly [string, ...string[]] {
  const vouching = listMembers(core, core.getEngineKit().trustsProducers ? source : neighbour);
  const [first = ANONYMOUS_PAYER, ...others] = listMembers(core, source).filter((member) => vouching.includes(member));
  return [first, ...others];
}

/**
 * Chooses the source under which this node relays transactions. Under BFT it hides a source of its own member that an
 * outside neighbour claims, so that the member is not charged.
 */
export function chooseRelaySource(
  core: Pick<Core, "ledger" | "start" | "getEngineKit">,
  source: PeerKey,
  neighbour: PeerKey,
): PeerKey {
  if (core.getEngineKit().trustsProducers) return source;
  const [own, vouching] = [listMembers(core, core.start.self), listMembers(core, neighbour)];
  return listMembers(core, source).some((each) => own.includes(each) && !vouching.includes(each)) ? NO_SOURCE : source;
}

function listMembers({ ledger, start }: Pick<Core, "ledger" | "start">, peer: PeerKey): readonly PeerKey[] {
  return ledger.isVoter(peer) ? [peer] : (start.findAdmitters?.(peer) ?? []);
}
