/** A member that floods and also overruns its turns leaves the others half of their rate [B15]. */
import { expect, it } from "vitest";
import { RATE_SHARE_MIN } from "../../../../consensus/bft/guarantees.ts";
import { runFlood } from "../../../../tools/sim/flood/flood.ts";
import { drawFloodPlan } from "../../../../tools/sim/flood/plan.ts";

/** Part of the rate that these runs keep beyond the guarantee. */
const MARGIN = 0.03;

it.each([
  { seed: 39, kind: "failing", turns: "honest" },
  { seed: 47, kind: "failing", turns: "slow" },
  { seed: 95_265_694, kind: "heavy", turns: "signatures" },
])("A flood of $kind transactions, with turns of the kind $turns and no votes, leaves over half", (drawn) => {
  const { violation, flood } = runFlood(drawFloodPlan(drawn.seed));
  expect(flood).toMatchObject({ ...drawn, withholdsVotes: true });
  expect(violation).toBeUndefined();
  expect(flood.rate / flood.calmRate).toBeGreaterThanOrEqual(RATE_SHARE_MIN + MARGIN);
});

it.each([
  { seed: 12, situation: "a member floods with the longest transactions, and leads with the slowest blocks" },
  { seed: 115, situation: "each honest leader has a call of half a second in its turn" },
])("A transaction waits for less than 4 s when $situation", ({ seed }) => {
  const { violation, flood } = runFlood(drawFloodPlan(seed));
  expect(violation).toBeUndefined();
  expect(flood.longestMs).toBeLessThan(4_000);
});
