/** A member that floods and also overruns its turns leaves the others a quarter of their rate [B15]. */
import { expect, it } from "vitest";
import { RATE_SHARE_MIN } from "../../../../consensus/bft/guarantees.ts";
import { runFlood } from "../../../../tools/sim/flood/flood.ts";
import { drawFloodPlan } from "../../../../tools/sim/flood/plan.ts";

/** Part of the rate that these runs keep beyond the guarantee. */
const MARGIN = 0.03;

for (const { tags, ...drawn } of [
  { seed: 47, kind: "failing", turns: "slow", tags: [] },
  { seed: 95_265_694, kind: "heavy", turns: "signatures", tags: ["release"] },
])
  it(
    `A flood of ${drawn.kind} transactions, with turns of the kind ${drawn.turns} and no votes, leaves over a quarter`,
    { tags },
    () => {
      const { violation, flood } = runFlood(drawFloodPlan(drawn.seed));
      expect(flood).toMatchObject({ ...drawn, withholdsVotes: true });
      expect(violation).toBeUndefined();
      expect(flood.rate / flood.calmRate).toBeGreaterThanOrEqual(RATE_SHARE_MIN + MARGIN);
    },
  );

it.each([
  { seed: 197, situation: "a member floods, leads with the slowest blocks and withholds its votes" },
  { seed: 115, situation: "each honest leader has a call of half a second in its turn" },
])("A transaction waits for less than 6 s when $situation", { tags: ["release"] }, ({ seed }) => {
  const { violation, flood } = runFlood(drawFloodPlan(seed));
  expect(violation).toBeUndefined();
  expect(flood.longestMs).toBeLessThan(6_000);
});

it(
  "A flood on a quiet chain lasts until the flooder has led, and the others then remove it",
  { tags: ["release"] },
  () => {
    const { violation, flood } = runFlood(drawFloodPlan(389_375_252));
    expect(flood).toMatchObject({ kind: "badlySigned", turns: "late", isQuiet: true });
    expect(violation).toBeUndefined();
  },
);
