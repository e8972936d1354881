import { expect, it, onTestFinished, vi } from "vitest";
import { makePruning, pruneArchive, startPruningTimer } from "../../../src/node/disk/nodeDatabases.ts";
import type { Retention } from "../../../chain/history/retention.ts";
import { StorageError } from "../../../src/storage/types.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { toStoredBlock } from "../../../chain/storedRecords.ts";
import { naiveChild, naiveGenesis, testGenesis } from "../../fixtures/naiveChain.ts";

const genesis = testGenesis({ expiryAheadMs: 1_000 });
const line = [naiveGenesis(genesis)];
for (let i = 1; i <= 1_000; i++) line.push(naiveChild(genesis, line.at(-1)!, { time: genesis.time + 10 * i }));

/** A pruning that has looked once which blocks may go. */
function pruning(keepBlocks: number, applied: number, asked = applied, proven: number | undefined = applied) {
  const readBlockAt = (height: number) => line[height] && toStoredBlock(line[height].block);
  const { expiryAheadMs } = genesis.limits;
  const chain = { file: "chain.db", readFirstHeight: () => 1, readProducerSets: () => [], readBlockAt };
  const made = makePruning(chain, {
    keepBlocks,
    expiryAheadMs,
    getLowestRequestedHeight: () => asked,
    getLowestProvenHeight: () => proven,
  });
  expect(made.planNextPrune()).toBeUndefined();
  made.updatePruneHeight(applied, Infinity);
  return made;
}

it("blocks are deleted a few at a time, up to those that are kept", () => {
  const made = pruning(300, 1_000);
  expect([
    made.planNextPrune(),
    made.planNextPrune(),
    made.planNextPrune(),
    made.planNextPrune(),
    made.planNextPrune(),
  ]).toEqual([201, 401, 601, 701, undefined]);
  expect(made.first).toBe(701);
});

it("blocks whose transactions could come again stay, however few the operator wants", () => {
  const made = pruning(10, 1_000);
  while (made.planNextPrune() !== undefined);
  // Block 1,000 has the time 10,000, so transactions that expire after 9,000 may still come.
  expect(made.first).toBe(899);
});

it("blocks that the node may still read stay, and a short chain stays whole", () => {
  const made = pruning(300, 1_000, 450);
  while (made.planNextPrune() !== undefined);
  expect(made.first).toBe(450);
  for (const whole of [pruning(300, 1_000, -20), pruning(2_000, 1_000), pruning(300, 0)]) {
    expect([whole.planNextPrune(), whole.first]).toEqual([undefined, undefined]);
  }
});

it("blocks that go with a proven snapshot stay, and without a snapshot all blocks do", () => {
  const made = pruning(300, 1_000, 1_000, 600);
  while (made.planNextPrune() !== undefined);
  expect(made.first).toBe(600);
  const none = pruning(300, 1_000);
  expect(none.planNextPrune()).toBe(201);
  const chain = {
    file: "chain.db",
    readFirstHeight: () => 1,
    readProducerSets: () => [],
    readBlockAt: (at: number) => toStoredBlock(line[at]!.block),
  };
  const unproven = makePruning(chain, {
    keepBlocks: 1,
    expiryAheadMs: 0,
    getLowestRequestedHeight: () => 1_000,
    getLowestProvenHeight: () => undefined,
  });
  unproven.updatePruneHeight(1_000, Infinity);
  expect(unproven.planNextPrune()).toBeUndefined();
});

const hourly = [naiveGenesis(genesis)];
for (let i = 1; i <= 100; i++) hourly.push(naiveChild(genesis, hourly.at(-1)!, { time: genesis.time + 3_600_000 * i }));
const readHourly = (height: number) => toStoredBlock(hourly[height]!.block);

function pruneHourly(retention: Retention, first = 1, wallTime = Infinity) {
  const chain = { file: "chain.db", readFirstHeight: () => first, readProducerSets: () => [], readBlockAt: readHourly };
  const made = makePruning(chain, {
    ...retention,
    expiryAheadMs: 0,
    getLowestRequestedHeight: () => 100,
    getLowestProvenHeight: () => 100,
  });
  made.updatePruneHeight(100, wallTime);
  return made;
}

it.each([
  [{ keepDays: 1 }, 75],
  [{ keepDays: 1, keepBlocks: 10 }, 75],
  [{ keepDays: 1, keepBlocks: 50 }, 50],
  [{ keepDays: 5, keepBlocks: 1 }, undefined],
])("with %j, the first of 100 hourly blocks that stays is %s", (retention, first) => {
  expect(pruneHourly(retention).planNextPrune()).toBe(first);
});

it("a block that is old by the chain's time stays until it is old by the node's clock, too", () => {
  const atHour = (hour: number) => pruneHourly({ keepDays: 1 }, 1, genesis.time + 3_600_000 * hour);
  expect([20, 50, 100, 10_000].map((hour) => atHour(hour).planNextPrune())).toEqual([undefined, 25, 75, 75]);
  expect(atHour(20).shouldRetain(hourly[1]!.block.header)).toBe(true);
});

it("a running node measures the age of blocks by its clock", async () => {
  vi.useFakeTimers({ now: genesis.time + 3_600_000 * 49.5 });
  onTestFinished(() => void vi.useRealTimers());
  const made = pruneHourly({ keepDays: 1 }, 1, genesis.time);
  onTestFinished(startPruningTimer(made, { flushIndex: async () => undefined, makeDurable: async () => 100 }, SILENT));
  await vi.advanceTimersToNextTimerAsync();
  expect(made.planNextPrune()).toBe(25);
});

it.each([
  [{ keepDays: 1 }, 0, [76]],
  [{ keepDays: 2 }, 0, [21]],
  [{ keepDays: 4 }, 0, []],
  [{ keepDays: 1 }, 75, [21]],
  [{ keepBlocks: 25 }, 75, [76]],
])("with %j and damage at height %i, archived segments are deleted below %j", async (retention, damaged, below) => {
  const pruned: number[] = [];
  await pruneArchive(pruneHourly(retention, 90), {
    ranges: [
      { from: 1, to: 20 },
      { from: 40, to: 75 },
    ],
    readBlockAt: (height) => {
      if (height === damaged) throw new StorageError("DAMAGED", "chain.db", "damaged");
      return readHourly(height);
    },
    pruneBelow: (height) => Promise.resolve(void pruned.push(height)),
  });
  expect(pruned).toEqual(below);
});
