/** Slow runs beyond the draws of a sweep. */
import { expect, it } from "vitest";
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
