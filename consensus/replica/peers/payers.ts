/** Who pays for the work that a node causes. A payer is a member, named by its producer's key, or {@link UNPROVEN}. */
import type { PeerKey } from "../../../base/key.ts";
import { UNPROVEN } from "../../mempool/shares.ts";
import type { Core } from "../core.ts";

/**
 * Finds the member to which a node belongs.
 * @param countDebt decides among several producers that have admitted a follower. The one with the least debt pays, so that no
 *   member can harm another's follower by admitting it, too.
 */
export function findPayer(
  { ledger, start }: Pick<Core, "ledger" | "start">,
  peer: PeerKey,
  countDebt: (payer: string) => number = () => 0,
): string {
  if (ledger.isVoter(peer)) return peer;
  const [first = UNPROVEN, ...others] = start.findAdmitters?.(peer) ?? [];
  return others.reduce((least, each) => (countDebt(each) < countDebt(least) ? each : least), first);
}
