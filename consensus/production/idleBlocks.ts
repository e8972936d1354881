/**
 * Schedules empty blocks that advance the time of an idle chain. They are ordinary blocks, which every release accepts.
 */
import type { Core } from "../protocol/context.ts";

/**
 * Time until an empty block is due, ms; 0 or less if it is due. Infinity if the settings ask for none, or while a block is
 * uncommitted: without a quorum, empty blocks would pile up.
 */
export function computeIdleBlockDelayMs(core: Core): number {
  const { head, committed } = core.ledger;
  const { idleBlockMs } = core.options.settings;
  if (!(idleBlockMs > 0) || head.height > committed.height) return Number.POSITIVE_INFINITY;
  return head.block.header.time + idleBlockMs - core.getCommonTime();
}
