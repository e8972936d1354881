/** Runs of the checker of answers, `npm run soak answers`. */
import { expect, test } from "vitest";
import { TEST_SEED } from "../fixtures/seed.ts";
import { drawPlan, listPlannedPairs, listPossiblePairs } from "../soak/answers/plan.ts";
import { soak } from "../soak/soak.ts";

/** One seed has isolated code and idempotency keys, and the other the key-value application and proven reads. */
const GATE_SEEDS = [57509, 1725];
const RELEASE_RUNS = 36;

test("The gate's seeds draw the actions after which an answer is hardest to give", () => {
  const plans = GATE_SEEDS.map(drawPlan);
  expect(plans.map(({ application }) => application)).toEqual(["orders", "kv"]);
  expect(plans.flatMap(({ steps }) => steps.map(({ action }) => action))).toEqual(
    expect.arrayContaining(["vote", "go-back", "lower-limit", "disconnect", "signer", "recover", "reset-time"]),
  );
});

test("The release check draws every pair of an entry point and an action, at whichever seed it begins", () => {
  // The actions that come in turn repeat after 630 seeds, the least common multiple of 5 × 7 and 18.
  const pairs = Array.from({ length: 630 + RELEASE_RUNS }, (_, seed) => listPlannedPairs(drawPlan(seed)));
  const possible = listPossiblePairs();
  for (let first = 0; first < 630; first++) {
    const drawn = new Set(pairs.slice(first, first + RELEASE_RUNS).flat());
    expect(possible.filter((pair) => !drawn.has(pair))).toEqual([]);
  }
});

test("Every answer to a caller is true in a few fixed schedules", async () => {
  const reports = await Promise.all(GATE_SEEDS.map((seed) => soak("answers", { seed, times: 1 })));
  for (const { figures, faults } of reports) {
    expect(faults).toEqual([]);
    expect(figures["done"]).toBeGreaterThan(100);
  }
}, 1_200_000);

test("Every answer to a caller is true in fresh schedules", { tags: ["release"], timeout: 5_400_000 }, async () => {
  const { faults } = await soak("answers", { seed: TEST_SEED, times: RELEASE_RUNS, parallel: 3 });
  expect(faults).toEqual([]);
});
