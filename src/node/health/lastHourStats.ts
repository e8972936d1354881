/**
 * Statistics of the last hour, in intervals of a few seconds: blocks by header time, and samples of the view, leader,
 * mempool and peers. They are stored only in memory, in a fixed-size ring buffer.
 */
import type { BlockNode } from "../../../chain/blockNode.ts";
import type { ReplicaStatus } from "../../../consensus/replica/types.ts";
import type { HourSample } from "../../api/monitoring.ts";
import { SAMPLE_MS } from "../../directory/httpLimits.ts";
import type { Health } from "./health.ts";

export const SAMPLES_MAX = 3_600_000 / SAMPLE_MS;

interface Interval {
  readonly time: number;
  transactions: number;
  readonly blocks: Map<string, number>;
  /** Number, sum and maximum of the commit latencies of the blocks that arrived while the node was synced. */
  latencies: number;
  latencySumMs: number;
  latencyMaxMs: number;
  seen: HourSample["seen"];
}

export class LastHourStats {
  readonly #now: () => number;
  /** Ring buffer of intervals, indexed by interval number modulo its size. */
  readonly #ring: (Interval | undefined)[] = Array.from({ length: SAMPLES_MAX });
  /** Height of the last block that was counted. */
  #height: number;
  /**
   * Whether the node was synced at the last sample. If not, commit latency is not recorded, since catch-up would
   * distort it.
   */
  #isSynced = false;

  /**
   * @param height height of the newest irreversible block at the start
   * @param now returns the time of the chain, ms
   */
  constructor(height: number, now: () => number) {
    this.#height = height;
    this.#now = now;
  }

  /** Counts the blocks that have become irreversible since the last call, up to `newest`. */
  onIrreversible(newest: BlockNode): void {
    const now = this.#now();
    for (let node: BlockNode | undefined = newest; node && node.height > this.#height; node = node.parent) {
      const { header, transactions } = node.block;
      const interval = this.#findInterval(header.time, now);
      if (interval === undefined) continue;
      interval.transactions += transactions.count;
      interval.blocks.set(header.producer, (interval.blocks.get(header.producer) ?? 0) + 1);
      if (!this.#isSynced) continue;
      const latencyMs = Math.max(0, now - header.time);
      interval.latencies++;
      interval.latencySumMs += latencyMs;
      interval.latencyMaxMs = Math.max(interval.latencyMaxMs, latencyMs);
    }
    this.#height = Math.max(this.#height, newest.height);
  }

  /** Records the view, leader, mempool and peers for the current interval. The node calls this every second. */
  recordSample({ engine, sync, mempool, peers, producers }: ReplicaStatus, { leader, stalledBecause }: Health): void {
    const now = this.#now();
    this.#isSynced = sync.state === "synced";
    const keysThatAre = (state: string): string[] =>
      producers.filter((each) => each.state === state).map(({ key }) => key);
    const interval = this.#findInterval(now, now);
    if (interval === undefined) return;
    interval.seen = {
      view: engine.view,
      leader: leader ?? null,
      waiting: mempool.count,
      peers: peers.length,
      faulty: keysThatAre("faulty"),
      stopped: keysThatAre("stopped"),
      ...(stalledBecause !== undefined && { stalledBecause }),
    };
  }

  /** Lists the completed intervals that start at or after `from`, oldest first. */
  listSamples(from: number): HourSample[] {
    const now = this.#now();
    const last = Math.floor(now / SAMPLE_MS) - 1;
    const samples: HourSample[] = [];
    for (let number = last - SAMPLES_MAX + 2; number <= last; number++) {
      const interval = this.#ring[number % SAMPLES_MAX];
      if (interval === undefined || interval.time !== number * SAMPLE_MS || interval.time < from) continue;
      samples.push(toHourSample(interval));
    }
    return samples;
  }

  /** Finds or creates the interval that contains `time`; undefined if `time` is not in the last hour. */
  #findInterval(time: number, now: number): Interval | undefined {
    const number = Math.floor(time / SAMPLE_MS);
    const current = Math.floor(now / SAMPLE_MS);
    // Allow one interval in the future, because a block's header time may be slightly ahead of this node's clock.
    if (number > current + 1 || number <= current + 1 - SAMPLES_MAX) return undefined;
    const at = number % SAMPLES_MAX;
    const held = this.#ring[at];
    if (held?.time === number * SAMPLE_MS) return held;
    return (this.#ring[at] = {
      time: number * SAMPLE_MS,
      transactions: 0,
      blocks: new Map(),
      latencies: 0,
      latencySumMs: 0,
      latencyMaxMs: 0,
      seen: undefined,
    });
  }
}

function toHourSample(interval: Interval): HourSample {
  const { time, transactions, blocks, latencies, latencySumMs, latencyMaxMs, seen } = interval;
  return {
    time,
    transactions,
    blocks: Object.fromEntries(blocks),
    ...(latencies > 0 && { latencyMs: Math.round(latencySumMs / latencies), latencyMaxMs }),
    ...(seen && { seen }),
  };
}
