/** The newest decision about a follower wins (docs/design/network.md, "Private chains"). */
import { expect, test } from "vitest";
import { ENGINE_NAMES } from "../../../../chain/producers/engineName.ts";
import { runRandomAdmissionDecisions } from "../../../../tools/sim/scenarios/admissionDecisions.ts";

const SEEDS = 8;

for (const engine of ENGINE_NAMES)
  test(
    `Under ${engine}, no order of restores, rotations and replacements undoes a decision`,
    { tags: engine === "bft" ? [] : ["release"] },
    () => {
      const first = 1_000 * ENGINE_NAMES.indexOf(engine);
      const steps = Array.from({ length: SEEDS }, (_, i) => runRandomAdmissionDecisions(first + i, engine)).flat();
      expect(new Set(steps).size).toBe(7);
    },
  );

test("A rotation after a restore does not admit a revoked follower for a moment", () => {
  expect(runRandomAdmissionDecisions(17, "raft").join()).toContain("revoke,loseFiles,rotate");
});

test("A producer rotates its key twice in a row", () => {
  expect(runRandomAdmissionDecisions(2_025, "bft").join()).toContain("rotate,rotate");
});
