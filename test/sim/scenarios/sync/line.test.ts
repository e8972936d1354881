/** New followers that start together, each behind one that still syncs. The oracles judge when they are ready. */
import { expect, it } from "vitest";
import { ENGINE_NAMES } from "../../../../chain/genesis.ts";
import { drawLinePlan, runLine } from "../../../../tools/sim/line/line.ts";
import { planSweep } from "../../../../tools/sim/sweep/plan.ts";

const PLANS = [
  { blocks: 60, farBehindBlocks: 256, latencyMs: 25, staggerMs: 2_000, diskMs: 50 },
  { blocks: 20, farBehindBlocks: 8, latencyMs: 1, staggerMs: 0 },
];

/** This chain is longer than the bound on uncommitted blocks. */
const LONG = { engine: "raft", blocks: 200, farBehindBlocks: 8, latencyMs: 100, staggerMs: 2_000 };

it.each([LONG, ...ENGINE_NAMES.flatMap((engine) => PLANS.map((plan) => ({ engine, ...plan })))])(
  "Under $engine, a line of followers is ready only with the $blocks blocks of its chain",
  (plan) => {
    const drawn = { ...drawLinePlan(2, plan.engine), followers: 3, hasSnapshots: false, isBusy: false };
    expect(runLine({ ...drawn, ...plan }).violation).toBeUndefined();
  },
);

it("A sweep draws lines of followers", () => {
  const sweep = { firstSeed: 1, seeds: 200, faults: "default", durationMs: 20_000 };
  expect(Array.from(planSweep(sweep), ({ faults }) => faults)).toContain("line");
});
