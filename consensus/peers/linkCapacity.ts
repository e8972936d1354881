/** Limits of the windows of leaders and forwarders (docs/design/protocol.md, section 4, "Windows"). */
import type { FlowWindowLimits } from "../../base/flowWindow.ts";
import { HOP_COST_MS, LINK_COST_MAX_MS } from "../../net/transport/constants.ts";
import type { Transport } from "../../net/transport/types.ts";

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

/** Returns the median round-trip time to these producers, ms. */
export function estimateRoundTripMs(transport: Transport, producers: readonly string[]): number {
  const metrics = producers.flatMap((producer) => transport.getMetric(producer) ?? []);
  const median = metrics.sort((a, b) => a - b)[metrics.length >> 1] ?? 0;
  return Math.max(0, Math.min(LINK_COST_MAX_MS, median) - HOP_COST_MS);
}
