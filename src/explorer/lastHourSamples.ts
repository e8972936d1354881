/** Samples of the last hour, grouped into the intervals of a chart. */
import type { HourSample } from "../api/monitoring.ts";
import { buildRequestPath } from "./pageRoutes.ts";
import { fetchJson } from "./nodeApi.ts";

const HOUR_MS = 3_600_000;
const INTERVALS_MAX = 180;

/** Consecutive samples that one point of a chart shows. */
export interface Interval {
  readonly time: number;
  readonly lengthMs: number;
  /** Total time that `samples` cover, ms. It is less than `lengthMs` if the node was down for part of the interval. */
  readonly ms: number;
  /** Samples of the interval; empty if the node did not run. */
  readonly samples: readonly HourSample[];
}

let cached: readonly HourSample[] = [];

/** Loads the samples that are new since the last call. */
export async function fetchLastHourSamples(): Promise<readonly Interval[]> {
  // Reload the last three samples, because blocks that belong to them may have arrived since.
  const from = cached.at(-3)?.time;
  const answer = await fetchJson(buildRequestPath("/v1/hour", { from }));
  const { everyMs, samples } = answer;
  const newest = samples.at(-1)?.time ?? 0;
  // Keep the cached samples that precede the response. An empty response means a node restart, and clears the cache.
  const kept = cached.filter(({ time }) => time < (samples[0]?.time ?? 0) && time > newest - HOUR_MS);
  cached = [...kept, ...samples];
  return groupIntoIntervals(cached, everyMs);
}

/** Groups samples into intervals. Each starts at a multiple of its length, so the boundaries are stable over time. */
export function groupIntoIntervals(samples: readonly HourSample[], everyMs: number): Interval[] {
  const [first, last] = [samples[0]?.time, samples.at(-1)?.time];
  if (first === undefined || last === undefined) return [];
  const length = everyMs * Math.ceil((last - first + everyMs) / everyMs / INTERVALS_MAX);
  const groups = Map.groupBy(samples, ({ time }) => Math.floor(time / length));
  const intervals: Interval[] = [];
  for (let number = Math.floor(first / length); number <= Math.floor(last / length); number++) {
    const within = groups.get(number) ?? [];
    intervals.push({ time: number * length, lengthMs: length, ms: within.length * everyMs, samples: within });
  }
  return intervals;
}

/** Transactions per second. */
export function computeThroughput({ ms, samples }: Interval): number | undefined {
  return ms === 0 ? undefined : (samples.reduce((sum, { transactions }) => sum + transactions, 0) * 1_000) / ms;
}

/** Returns the mean and maximum time for a block to become irreversible, ms. */
export function computeLatency({ samples }: Interval): { readonly mean: number; readonly max: number } | undefined {
  const timed = samples.flatMap(({ latencyMs, latencyMaxMs }) =>
    latencyMs === undefined || latencyMaxMs === undefined ? [] : [{ latencyMs, latencyMaxMs }],
  );
  if (timed.length === 0) return undefined;
  return {
    mean: timed.reduce((sum, { latencyMs }) => sum + latencyMs, 0) / timed.length,
    max: Math.max(...timed.map(({ latencyMaxMs }) => latencyMaxMs)),
  };
}

export interface Outage {
  /** `stalled`: the node received no blocks. `degraded`: a producer was down. `offline`: the node did not run. */
  readonly kind: "stalled" | "degraded" | "offline";
  /** The reason for the stall, as the node reported it. */
  readonly because?: string;
}

/** Returns the worst state of the cluster within an interval; undefined if it was healthy. */
export function findOutage({ samples }: Interval): Outage | undefined {
  const seen = samples.flatMap((sample) => sample.seen ?? []);
  if (seen.length === 0) return { kind: "offline" };
  const because = seen.find(({ stalledBecause }) => stalledBecause !== undefined)?.stalledBecause;
  if (because !== undefined) return { kind: "stalled", because };
  return seen.some(({ faulty, stopped }) => faulty.length + stopped.length > 0) ? { kind: "degraded" } : undefined;
}

/** A run of consecutive items of the same kind. `to` is the index after the last item. */
export interface Run<K> {
  readonly kind: K;
  readonly from: number;
  to: number;
}

/** Groups consecutive items of the same kind into runs. Items whose kind is undefined belong to no run. */
export function groupConsecutiveByKind<T, K>(items: readonly T[], kindOf: (item: T) => K | undefined): Run<K>[] {
  const runs: Run<K>[] = [];
  for (const [at, item] of items.entries()) {
    const [kind, last] = [kindOf(item), runs.at(-1)];
    if (last?.to === at && last.kind === kind) last.to = at + 1;
    else if (kind !== undefined) runs.push({ kind, from: at, to: at + 1 });
  }
  return runs;
}

export type ProducerState = "leader" | "active" | "faulty" | "stopped";

/** The worst state of a producer within an interval; undefined if the node has no information. */
export function findWorstProducerState({ samples }: Interval, key: string): ProducerState | undefined {
  const seen = samples.flatMap((sample) => sample.seen ?? []);
  if (seen.length === 0) return undefined;
  if (seen.some(({ faulty }) => faulty.includes(key))) return "faulty";
  if (seen.some(({ stopped }) => stopped.includes(key))) return "stopped";
  return seen.some(({ leader }) => leader === key) ? "leader" : "active";
}

/** Number of blocks by producer. */
export function countBlocksByProducer(intervals: readonly Interval[]): ReadonlyMap<string, number> {
  const blocks = new Map<string, number>();
  for (const { samples } of intervals)
    for (const sample of samples)
      for (const [key, count] of Object.entries(sample.blocks)) blocks.set(key, (blocks.get(key) ?? 0) + count);
  return blocks;
}

/** Length of all intervals together, such as `12 minutes`. */
export function formatTimeSpan(intervals: readonly Interval[]): string {
  const [first, last] = [intervals[0]?.time ?? 0, intervals.at(-1)?.time ?? 0];
  const minutes = Math.round((last - first) / 60_000);
  return minutes <= 1 ? "minute" : minutes >= 59 ? "hour" : `${minutes} minutes`;
}
