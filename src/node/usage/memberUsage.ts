/**
 * Attributes resource usage to the chain's members. Blocks do not record which member a transaction is charged to (its
 * payer), so each leader reports the payers in its own blocks. Every node computes a leader's total itself, and uses
 * the report only to divide that total.
 */
import { addCount } from "../../../base/counts.ts";
import { ANONYMOUS_PAYER } from "../../../consensus/constants.ts";
import { type NodeReport, REPORTED_PAYER_LIMITS } from "../../../consensus/gossip/messages.ts";
import { REPORTED_USE_FACTOR } from "../../../consensus/gossip/healthReports.ts";
import { listTopConsumers, SCHEDULED_PAYER, UNKNOWN_PAYER } from "./usageWindow.ts";

type ReportedPayers = NonNullable<NodeReport["included"]>["payers"];

/**
 * Lists the members charged the most steps in this node's own blocks, for its health report. Sums the rest as
 * UNKNOWN_PAYER.
 */
export function listTopPayersForReport(payers: ReadonlyMap<string, number>): ReportedPayers {
  const sums = new Map<string, number>();
  for (const [rank, [payer, steps]] of listTopConsumers(payers).entries())
    addCount(sums, rank < REPORTED_PAYER_LIMITS.count - 1 ? shortenPayerKey(payer) : UNKNOWN_PAYER, steps);
  return [...sums].map(([payer, steps]) => ({ payer, steps }));
}

/**
 * Divides the steps of each leader's blocks among the members, {@link ANONYMOUS_PAYER}, {@link SCHEDULED_PAYER} and
 * {@link UNKNOWN_PAYER}.
 */
export function attributeStepsToMembers(
  leaders: ReadonlyMap<string, number>,
  findIncluded: (leader: string) => ReportedPayers | undefined,
  members: readonly string[],
): Map<string, number> {
  const known = new Map([...members, ANONYMOUS_PAYER, SCHEDULED_PAYER].map((key) => [shortenPayerKey(key), key]));
  const sums = new Map<string, number>();
  for (const [leader, total] of leaders) {
    const included = findIncluded(leader) ?? [];
    const reported = included.reduce((sum, { steps }) => sum + steps, 0);
    // Scales the steps that the leader reported per member to the total computed from its blocks. If that total is over
    // REPORTED_USE_FACTOR times the reported sum, the excess goes to UNKNOWN_PAYER instead.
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
