/** Decides when scheduled calls need a block (docs/design/protocol.md, section 4, "Scheduled calls"). */
import type { Core } from "../core.ts";

/**
 * Time until a block is due for a scheduled call, ms; 0 or less if it is due. Infinity if no call waits, or while a block is
 * uncommitted: without a quorum, such blocks would pile up.
 */
export function computeCallBlockDelayMs({ ledger, getCommonTime: time, start }: Core): number {
  const { head, committed, nextCallTime } = ledger;
  if (head.height > committed.height) return Number.POSITIVE_INFINITY;
  const { header, transactions } = head.block;
  // An empty block had no room for the call that was due, and the next one may have none either.
  const hadNoRoom = transactions.count === 0 && header.time >= nextCallTime;
  return (hadNoRoom ? header.time + start.settings.heartbeatMs : nextCallTime) - time();
}

/** Whether a BFT leader owes a block for a call, even by a clock that is behind this one [Q4]. */
export function isCallOverdue(core: Core): boolean {
  return computeCallBlockDelayMs(core) <= -core.ledger.nextLimits.clockToleranceMs;
}
