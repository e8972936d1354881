/**
 * Use by member. Blocks do not name their payers, so each leader reports for whom it has worked. Every node knows the total of
 * a leader's blocks, and the report only divides that total.
 */
import { addCount } from "../../../base/counts.ts";
import { UNPROVEN } from "../../../consensus/mempool/shares.ts";
import { type NodeReport, REPORTED_PAYERS } from "../../../consensus/replica/gossip/messages.ts";
import { REPORTED_USE_FACTOR } from "../../../consensus/replica/gossip/reports.ts";
import { listHeaviest, UNKNOWN } from "./usageWindow.ts";

type Included = NonNullable<NodeReport["included"]>["payers"];

/** Lists the heaviest payers of a leader's own blocks for its report, and the others as unknown. */
export function listIncluded(payers: ReadonlyMap<string, number>): Included {
  const sums = new Map<string, number>();
  for (const [rank, [payer, steps]] of listHeaviest(payers).entries())
    addCount(sums, rank < REPORTED_PAYERS.count - 1 ? shorten(payer) : UNKNOWN, steps);
  return [...sums].map(([payer, steps]) => ({ payer, steps }));
}

/** Divides the steps of each leader's blocks among the members, {@link UNPROVEN} and {@link UNKNOWN}. */
export function divideAmongMembers(
  leaders: ReadonlyMap<string, number>,
  findIncluded: (leader: string) => Included | undefined,
  members: readonly string[],
): Map<string, number> {
  const known = new Map([...members, UNPROVEN].map((key) => [shorten(key), key]));
  const sums = new Map<string, number>();
  for (const [leader, total] of leaders) {
    const included = findIncluded(leader) ?? [];
    const reported = included.reduce((sum, { steps }) => sum + steps, 0);
    // A report is extrapolated to later blocks, until the leader's next report is due.
    const isCurrent = reported * REPORTED_USE_FACTOR >= total;
    for (const { payer, steps } of included)
      addCount(sums, known.get(payer) ?? UNKNOWN, isCurrent ? (steps / reported) * total : steps);
    if (!isCurrent) addCount(sums, UNKNOWN, total - reported);
  }
  return sums;
}

function shorten(payer: string): string {
  return payer.slice(0, REPORTED_PAYERS.digits);
}
