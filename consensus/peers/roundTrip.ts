/** Estimates round trips from the metrics of routes. */
import { HOP_COST_MS, LINK_COST_MAX_MS } from "../../net/transport/constants.ts";
import type { Transport } from "../../net/transport/types.ts";

/** Returns the median round-trip time to these producers, ms. */
export function estimateRoundTripMs(transport: Transport, producers: readonly string[]): number {
  const metrics = producers.flatMap((producer) => transport.getMetric(producer) ?? []);
  const median = metrics.sort((a, b) => a - b)[metrics.length >> 1] ?? 0;
  return Math.max(0, Math.min(LINK_COST_MAX_MS, median) - HOP_COST_MS);
}
