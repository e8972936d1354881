/**
 * Attributes resource usage to members. Blocks do not record who pays for a transaction, so each leader reports its
 * payers. Every node computes a leader's total itself, and uses the report only to divide it.
 */
import { addCount } from "../../../base/counts.ts";
import { ANONYMOUS_PAYER } from "../../../consensus/mempool/fairScheduler.ts";
import { type NodeReport, REPORTED_PAYER_LIMITS } from "../../../consensus/replica/gossip/messages.ts";
import { REPORTED_USE_FACTOR } from "../../../consensus/replica/gossip/healthReports.ts";
import { listHeaviest, UNKNOWN_PAYER } from "./usageWindow.ts";

type ReportedPayers = NonNullable<NodeReport["included"]>["payers"];

/** Lists the heaviest payers in this leader's own blocks for its report, and sums the rest as UNKNOWN_PAYER. */
export function listReportedPayers(payers: ReadonlyMap<string, number>): ReportedPayers {
  const sums = new Map<string, number>();
  for (const [rank, [payer, steps]] of listHeaviest(payers).entries())
    addCount(sums, rank < REPORTED_PAYER_LIMITS.count - 1 ? shortenPayerKey(payer) : UNKNOWN_PAYER, steps);
  return [...sums].map(([payer, steps]) => ({ payer, steps }));
}

/** Divides the steps of each leader's blocks among the members, {@link ANONYMOUS_PAYER} and {@link UNKNOWN_PAYER}. */
export function divideAmongMembers(
  leaders: ReadonlyMap<string, number>,
  findIncluded: (leader: string) => ReportedPayers | undefined,
  members: readonly string[],
): Map<string, number> {
  const known = new Map([...members, ANONYMOUS_PAYER].map((key) => [shortenPayerKey(key), key]));
  const sums = new Map<string, number>();
  for (const [leader, total] of leaders) {
    const included = findIncluded(leader) ?? [];
    const reported = included.reduce((sum, { steps }) => sum + steps, 0);
    // Scale the reported shares to the leader's total, unless the total exceeds the report by more than
    // REPORTED_USE_FACTOR. Then the excess goes to UNKNOWN_PAYER.
    const isCurrent = reported * REPORTED_USE_FACTOR >= total;
    for (const { payer, steps } of included)
      addCount(sums, known.get(payer) ?? UNKNOWN_PAYER, isCurrent ? (steps / reported) * total : steps);
    if (!isCurrent) addCount(sums, UNKNOWN_PAYER, total - reported);
  }
  return sums;
}

function shortenPayerKey(payer: string): string {
  return payer.slice(0, REPORTED_PAYER_LIMITS.digits);
}
