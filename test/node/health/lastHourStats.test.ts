import { expect, test } from "vitest";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { SAMPLE_MS } from "../../../src/directory/httpLimits.ts";
import { LastHourStats, SAMPLES_MAX } from "../../../src/node/health/lastHourStats.ts";

const BEGIN = 1_000_000 * SAMPLE_MS;

function make() {
  const clock = { now: BEGIN };
  const status = {
    engine: { view: 1, leader: "a" as string | undefined, status: "follower" as const },
    sync: { state: "synced" as const, target: 0 },
    mempool: { count: 0, bytes: 0 },
    peers: [],
    producers: [{ key: "b", state: "faulty" as const, since: 0, heardAt: 0 }],
  };
  const hour = new LastHourStats(0, () => clock.now);
  let newest: BlockNode | undefined;
  /** A block becomes irreversible `lateMs` after its time. */
  const block = (time: number, producer: string, count: number, lateMs = 0): BlockNode => {
    clock.now = Math.max(clock.now, time + lateMs);
    const height: number = (newest?.height ?? 0) + 1;
    newest = { height, parent: newest, block: { header: { time, producer }, transactions: { count } } } as never;
    return newest as BlockNode;
  };
  const sample = () => hour.recordSample(status as never, { ...status, leader: status.engine.leader } as never);
  return { hour, sample, clock, status, block };
}

test("each block counts once, at its header time, with its latency until it was irreversible", () => {
  const { hour, sample, clock, block } = make();
  sample();
  block(BEGIN + 10, "a", 2);
  // Told together with the one before it.
  hour.onIrreversible(block(BEGIN + 20, "b", 3, 30));
  hour.onIrreversible(block(BEGIN + SAMPLE_MS + 1, "a", 5, 7));
  expect(hour.listSamples(0)).toEqual([
    {
      time: BEGIN,
      transactions: 5,
      blocks: { a: 1, b: 1 },
      latencyMs: 35,
      latencyMaxMs: 40,
      seen: { view: 1, leader: "a", waiting: 0, peers: 0, faulty: ["b"], stopped: [] },
    },
  ]);
  clock.now = BEGIN + 2 * SAMPLE_MS;
  const [, second] = hour.listSamples(0);
  expect(second).toEqual({ time: BEGIN + SAMPLE_MS, transactions: 5, blocks: { a: 1 }, latencyMs: 7, latencyMaxMs: 7 });
  expect(hour.listSamples(BEGIN + 1)).toEqual([second]);
});

test("blocks that a node fetches while it is behind have no latency", () => {
  const { hour, sample, clock, status, block } = make();
  clock.now = BEGIN + 10 * SAMPLE_MS;
  sample();
  Object.assign(status.sync, { state: "syncing" });
  sample();
  hour.onIrreversible(block(BEGIN, "a", 1));
  expect(hour.listSamples(0)[0]).toEqual({ time: BEGIN, transactions: 1, blocks: { a: 1 } });
});

test("a sample says why the node received no blocks", () => {
  const { hour, sample, clock, status } = make();
  Object.assign(status, { stalledBecause: "no quorum" });
  sample();
  clock.now += SAMPLE_MS;
  expect(hour.listSamples(0)[0]?.seen?.stalledBecause).toBe("no quorum");
});

test("only one hour is kept, whatever the header times are", () => {
  const { hour, sample, clock, block } = make();
  for (let i = 0; i < 2 * SAMPLES_MAX; i++) {
    clock.now = BEGIN + i * SAMPLE_MS;
    sample();
  }
  hour.onIrreversible(block(BEGIN, "a", 1));
  hour.onIrreversible(block(clock.now + 3 * SAMPLE_MS, "a", 1, -3 * SAMPLE_MS));
  const samples = hour.listSamples(0);
  expect(samples.length).toBe(SAMPLES_MAX - 1);
  expect(samples.at(-1)?.time).toBe(clock.now - SAMPLE_MS);
  expect(samples.every(({ transactions }) => transactions === 0)).toBe(true);
});
