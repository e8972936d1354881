/** Decides when scheduled calls need a block (docs/design/protocol.md, section 4, "Scheduled calls"). */
import type { Core } from "../protocol/context.ts";

/**
 * Returns the time until a scheduled call needs a block, ms; 0 or less if it is due. Infinity if no call waits, or
 * while a block is uncommitted, because blocks would pile up without a quorum.
 * @param chainRestMs minimum pause after each call that the chain itself scheduled
 */
export function computeMsUntilScheduledCall({ ledger, getCommonTime, options }: Core, chainRestMs = 0): number {
  const { head, committed } = ledger;
  if (head.height > committed.height) return Number.POSITIVE_INFINITY;
  const nextCallTime = ledger.state.findNextCallTime(chainRestMs);
  const { header, transactions } = head.block;
  // If the head is empty although a call was due, the call did not fit. Wait one heartbeat, since the next block may
  // not fit it either.
  const hadNoRoom = transactions.count === 0 && header.time >= nextCallTime;
  return (hadNoRoom ? header.time + options.settings.heartbeatMs : nextCallTime) - getCommonTime();
}

/**
 * Whether a scheduled call is overdue by more than the clock tolerance, so that a BFT leader must produce a block [Q4].
 */
export function isCallOverdue(core: Core): boolean {
  return computeMsUntilScheduledCall(core) <= -core.ledger.nextLimits.clockToleranceMs;
}
