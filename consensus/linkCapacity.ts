/** Limits of the windows of leaders and forwarders (docs/design/protocol.md, section 4, "Windows"). */
import type { FlowWindowLimits } from "../base/flowWindow.ts";

/** Rate of the slowest link that the windows adapt to: 1 Mbit/s. */
const SLOWEST_BYTES_PER_MS = 125;

/** Time for which bytes may queue, ms: half the default view timeout, so that a closing block is in time behind them. */
const QUEUE_MS = 500;

/** Limits of a window of bytes. It begins with what the slowest link carries in the default view timeout. */
export const LINK_WINDOW: Omit<FlowWindowLimits, "max"> = {
  min: SLOWEST_BYTES_PER_MS * QUEUE_MS,
  first: SLOWEST_BYTES_PER_MS * 2 * QUEUE_MS,
  targetMs: QUEUE_MS,
  growthMax: 16,
};

/** Returns the time in which the slowest link carries this many bytes, ms. */
export function computeCrossingMs(bytes: number): number {
  return Math.floor(bytes / SLOWEST_BYTES_PER_MS);
}
