/** Accidents in which the clocks of all producers jump ahead and back (docs/design/testing.md, "Accidents"). */
import { expect, it } from "vitest";
import { ENGINE_NAMES } from "../../../chain/producers/engineName.ts";
import { EMPTY_BLOCKS_MAX } from "../../../consensus/bft/guarantees.ts";
import { runAccident } from "../../../tools/sim/accident/accident.ts";
import { ACCIDENT, drawAccidentPlan } from "../../../tools/sim/accident/plan.ts";
import { Cluster } from "../../../tools/sim/scenarios/cluster.ts";
import { planSweep } from "../../../tools/sim/sweep/plan.ts";

it("A default sweep draws each accident on one, two and three producers, with and without a jump of the clocks", () => {
  const sweep = { firstSeed: 1, seeds: 2_000, faults: "default", durationMs: 20_000 };
  const drawn = [...planSweep({ ...sweep, producers: undefined, followers: undefined })]
    .filter(({ faults }) => faults === ACCIDENT)
    .map(({ seed }) => drawAccidentPlan(seed, "raft"))
    .map(({ producers, kind, clockJump }) => `${producers} ${kind} ${clockJump !== undefined}`);
  // An only producer's image is that of all producers.
  const accidents = ["1 lostDisk", "1 oldImages"];
  for (const producers of [2, 3])
    for (const kind of ["lostDisk", "oldImage", "oldImages"]) accidents.push(`${producers} ${kind}`);
  expect(new Set(drawn)).toEqual(new Set(accidents.flatMap((each) => [`${each} true`, `${each} false`])));
});

it.each(ENGINE_NAMES)("Under %s, an only producer whose chain is a year ahead still finds two histories", (engine) => {
  const jump = { aheadMs: 365 * 86_400_000, lastsMs: 500, staggerMs: 0, restarts: true, includesFollowers: false };
  const { violation, accident } = runAccident({
    ...drawAccidentPlan(1, engine),
    producers: 1,
    followers: 1,
    kind: "oldImages",
    transactionsPerSecond: 2,
    apartMs: 8_000,
    clockJump: { ...jump, isForgotten: false },
  });
  expect([violation, accident.halted]).toEqual([undefined, 1]);
});

it.each([
  ["is far ahead", 50, { restarts: 1, upgrades: false }],
  ["has newer rules", 21, { restarts: 0, upgrades: true }],
])("An only producer that forgets a jump confirms nothing against the history that %s [S17]", (_, seed, forgotten) => {
  const plan = drawAccidentPlan(seed, "raft");
  expect(plan).toMatchObject({ ...forgotten, producers: 1, kind: "oldImages", clockJump: { isForgotten: true } });
  expect(runAccident(plan).violation).toBeUndefined();
});

// A chain whose time stands still needs many empty blocks before a transaction has expired.
it("An only BFT producer goes on after more empty blocks than a leader of several may make", () => {
  const cluster = Cluster.open(1, { engine: "bft", settings: { idleBlockMs: 200 } });
  cluster.runUntil("empty blocks are committed", () => cluster.height(0) > 2 * EMPTY_BLOCKS_MAX, 60_000);
  cluster.commit(0);
});

it("An only BFT producer goes on if its clock is corrected while it builds a block", () => {
  const cluster = Cluster.open(1, { engine: "bft" });
  cluster.awaitLeader();
  cluster.node(0).jumpClock(86_400_000);
  cluster.advance(1_000);
  cluster.commit(0);
  cluster.advance(1_000);
  cluster.submit(0, 3_000);
  cluster.advance(0);
  cluster.node(0).resetClock();
  cluster.advance(8_000);
  expect(cluster.height(0)).toBe(cluster.head(0).height);
  cluster.commit(0);
});

// The nodes learn of the correction one by one, so a leader still dates blocks by the wrong clocks.
it.each([6, 18])("Slow BFT producers do not wait out their deadline when their clocks are corrected (%i)", (seed) => {
  const cluster = Cluster.closed(3, { engine: "bft", seed, costs: true });
  const nodes = [0, 1, 2].map((index) => cluster.node(index));
  for (const index of nodes.keys()) {
    cluster.start(index);
    cluster.advance((seed * 617 * (index + 1)) % 3_000);
  }
  cluster.awaitLeader();
  for (const node of nodes) node.slowness = 10;
  for (let round = 0; round < 6; round++) {
    cluster.submit(0, 30);
    cluster.advance(2_000);
  }
  let [written, stoodMs] = [0, 0];
  const write = (count: number): void => {
    for (const end = written + count; written < end; written++) {
      const height = cluster.height(0);
      cluster.write(written % 3, `key ${written}`);
      cluster.advance(400);
      stoodMs = cluster.height(0) > height ? 0 : stoodMs + 400;
      expect(stoodMs).toBeLessThan(10_000);
    }
  };
  write(5);
  for (const node of nodes) node.jumpClock(2 * 86_400_000);
  write(8);
  for (const node of nodes) node.resetClock();
  write(50);
});

// The leaders postpone a transaction that expires a few ms too late. A node that counted it as work would wait for ever.
it("A BFT chain that is ahead of the clocks becomes idle beside a transaction that expires just too late", () => {
  const plan = drawAccidentPlan(84, "bft");
  expect(plan).toMatchObject({ producers: 3, followers: 1, clockJump: { aheadMs: 600_000 } });
  expect(runAccident(plan).violation).toBeUndefined();
});

it("The time of a chain that is ahead of the clocks does not run on while a node is idle", () => {
  const cluster = Cluster.open(1);
  cluster.node(0).jumpClock(600_000);
  cluster.simulation.restart(0);
  cluster.awaitLeader();
  cluster.node(0).jumpClock(-600_000);
  cluster.advance(1_550);
  expect(cluster.node(0).timeMs).toBe(cluster.head(0).block.header.time);
});
