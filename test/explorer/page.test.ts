/** Functions of the explorer page that need no browser. */
import { describe, expect, test } from "vitest";
import { describeProducerChange } from "../../src/application/producerChangeJson.ts";
import { buildPageRoute, parsePageRoute } from "../../src/explorer/pageRoutes.ts";
import { type GraphBlock, computeGraphRows } from "../../src/explorer/forks.ts";
import {
  groupIntoIntervals,
  computeLatency,
  findOutage,
  groupConsecutiveByKind,
  computeThroughput,
} from "../../src/explorer/lastHourSamples.ts";
import { findMaxIgnoringOutliers, computeTimeTicks, computeValueTicks } from "../../src/explorer/overview/axes.ts";
import { hasWholeWords } from "../../src/explorer/transactions.ts";

test.each([
  ["keys", "", { prefix: "a/b?c=d&e#f" }],
  ["key", "user/1?x=%2F#ü", { encoding: "base64url" }],
  ["block", "5", {}],
  ["", "", {}],
])("An address of a page is parsed to what was encoded: %s %s", (view, target, query) => {
  expect(parsePageRoute(buildPageRoute(view, target, query))).toEqual({ view, target, query });
});

describe("intervals of a chart", () => {
  const sample = (time: number, transactions: number) => ({ time, transactions, blocks: {} });

  test("intervalsOf makes at most 181 intervals, which contain every sample once", () => {
    const samples = Array.from({ length: 719 }, (_, i) => sample((i + 3) * 5_000, 1));
    const intervals = groupIntoIntervals(samples, 5_000);
    expect(intervals.length).toBeLessThanOrEqual(181);
    expect(intervals.flatMap((interval) => interval.samples)).toEqual(samples);
    expect(new Set(intervals.map(computeThroughput))).toEqual(new Set([0.2]));
  });

  test("an interval without samples has no throughput and no latency", () => {
    const intervals = groupIntoIntervals([sample(5_000, 10), sample(20_000, 5)], 5_000);
    expect(intervals.map(computeThroughput)).toEqual([2, undefined, undefined, 1]);
    expect(intervals.map(computeLatency)).toEqual([undefined, undefined, undefined, undefined]);
  });

  test("consecutive intervals with the same kind of outage form one band", () => {
    const well = { view: 1, leader: "a", waiting: 0, peers: 1, faulty: [], stopped: [] };
    const down = { ...well, faulty: ["b"] };
    const stalled = { ...down, stalledBecause: "no quorum" };
    const samples = [well, down, stalled, stalled, well, stalled, undefined].map((seen, at) => ({
      ...sample(at * 5_000, 0),
      ...(seen && { seen }),
    }));
    expect(
      groupConsecutiveByKind(groupIntoIntervals(samples, 5_000), (interval) => findOutage(interval)?.kind),
    ).toEqual([
      { kind: "degraded", from: 1, to: 2 },
      { kind: "stalled", from: 2, to: 4 },
      { kind: "stalled", from: 5, to: 6 },
      { kind: "offline", from: 6, to: 7 },
    ]);
  });
});

test("graphRows gives each branch its own lane, which joins the lane of the block where it left the chain", () => {
  const block = (height: number, id: string, parent: string, onChain: boolean): GraphBlock => {
    return { height, id, parent, onChain, producer: "", time: 0, transactions: 0, marks: [] };
  };
  const rows = computeGraphRows([
    block(1, "a", "", true),
    block(2, "b", "a", true),
    block(3, "c", "b", true),
    block(2, "x", "a", false),
    block(3, "y", "x", false),
    block(3, "z", "x", false),
  ]);
  expect(rows.map(({ block: { id }, lane, joins }) => [id, lane, joins])).toEqual([
    ["y", 1, []],
    ["z", 2, []],
    ["c", 0, []],
    ["x", 1, [1, 2]],
    ["b", 0, [0]],
    ["a", 0, [0, 1]],
  ]);
});

test("A change of the producers is told with all that it sets", () => {
  const producers = ["node0", ""].map((name) => ({ key: "ab".repeat(32), name, address: "" }));
  expect(describeProducerChange({ producers })).toBe("the producers to node0, abababababab");
  expect(
    describeProducerChange({ producers: producers.slice(1), engine: "bft", rulesVersion: 4, applicationVersion: 2 }),
  ).toBe(
    "the producers to abababababab; the engine to bft; the rules of the chain to version 4; the application to version 2",
  );
});

describe("axes of a chart", () => {
  test.each([
    [0, [0, 1, 2]],
    [7, [0, 2, 4, 6, 8]],
    [11, [0, 5, 10, 15]],
    [4_100, [0, 2_000, 4_000, 6_000]],
  ])("the value axis for a maximum of %d has round ticks", (max, ticks) => {
    expect(computeValueTicks(max, 1)).toEqual(ticks);
  });

  test("the time axis has at most four ticks, at round times", () => {
    expect(computeTimeTicks(10_000, 65_000)).toEqual([15_000, 30_000, 45_000, 60_000]);
    expect(computeTimeTicks(5_000, 3_600_000)).toEqual([900_000, 1_800_000, 2_700_000]);
    expect(computeTimeTicks(0, 0)).toEqual([]);
  });

  test("a rare peak does not determine the scale, and a lasting rise does", () => {
    expect(findMaxIgnoringOutliers([15_000, 4, 5, 30, 6])).toBe(30);
    expect(findMaxIgnoringOutliers([4, 5, 900, 800, 6])).toBe(900);
    expect(findMaxIgnoringOutliers([])).toBe(0);
  });
});

test("a word of a search matches exactly only if no letter or digit adjoins it", () => {
  const texts = ['"Invoice/117"', "invoice/2026-117", "invoice/1170", "invoices/117"];
  expect(texts.map((text) => hasWholeWords(text, "invoice 117"))).toEqual([true, true, false, false]);
});
