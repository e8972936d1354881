/** Slow runs beyond the draws of a sweep. */
import { expect, it } from "vitest";
import { CALL_STEPS_MAX } from "../../chain/execution/isolationLimits.ts";
import { drawSlowPlan, type SlowPlan } from "../../tools/sim/slow/plan.ts";
import { runSlow } from "../../tools/sim/slow/slow.ts";

it.each(["raft", "vsr"] as const)(
  "Under %s, a crashed leader is replaced although a round trip takes a second",
  (engine) => {
    const clients = [0, 1, 2].map((node) => ({ node, count: 1, check: 0, execute: 0 }));
    const nodes = { producers: 3, slowness: [1, 1, 1, 1, 1], latencyMs: 700, clients };
    const plan: SlowPlan = { ...drawSlowPlan(12, engine), ...nodes };
    expect(runSlow(plan).violation).toBeUndefined();
  },
);

it.each([
  { slowness: [24, 24, 24, 24, 24], situation: "a transaction outlasts the routes" },
  { slowness: [1, 10, 10, 1, 1], situation: "the first leader is ten times as fast as the others" },
])("Raft stops electing when $situation", { tags: ["release"] }, ({ slowness }) => {
  const clients = [0, 0, 0, CALL_STEPS_MAX].map((execute) => ({ node: 0, count: 1, check: 0, execute }));
  const { violation, slow } = runSlow({ ...drawSlowPlan(12, "raft"), producers: 3, slowness, clients });
  expect(violation).toBeUndefined();
  expect(slow.failedViews[1]).toBe(0);
});

it("BFT voters remember that a megabyte takes long at 1 Mbit/s", { tags: ["release"] }, () => {
  const plan = drawSlowPlan(323, "bft");
  expect([plan.bytesPerMs, plan.clients.at(-1)?.bytes]).toEqual([125, 1_000_000]);
  expect(runSlow(plan).violation).toBeUndefined();
});
