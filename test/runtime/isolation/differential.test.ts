/** Drawn programs give the same results in the newest runtime as in Node.js. PROPERTY_SEED draws other programs. */
import * as fc from "fast-check";
import { beforeAll, expect, it, vi } from "vitest";
import { FIRST_RUNTIME, NEWEST_RUNTIME } from "../../../chain/execution/runtimes.ts";
import { drawProgram, type Subject, SUBJECTS } from "./differentialPrograms.ts";
import { createEvaluator, type Evaluate, evaluateInNode } from "./evaluators.ts";

let inFirst: Evaluate;
let inNewest: Evaluate;
beforeAll(async () => {
  vi.stubEnv("TZ", "UTC");
  [inFirst, inNewest] = [await createEvaluator(FIRST_RUNTIME), await createEvaluator(NEWEST_RUNTIME)];
});

async function compare(subject: Subject, evaluate: Evaluate, options: fc.Parameters<[string]>): Promise<void> {
  const results: string[] = [];
  const isSame = (program: string): void => {
    results.push(evaluateInNode(program));
    expect(evaluate(program)).toBe(results.at(-1));
  };
  await fc.assert(fc.property(drawProgram(subject), isSame), options);
  // A mistake in the grammar would make both sides throw alike.
  expect(results.filter((each) => each.startsWith("throws")).length).toBeLessThan(0.4 * results.length);
}

it.for(SUBJECTS)("Programs about %s give the results of Node.js", (subject) =>
  compare(subject, inNewest, { numRuns: subject === "statements" ? 200 : 600 }),
);

it.for(SUBJECTS)("Many more programs about %s give the results of Node.js", { tags: ["release"] }, (subject) =>
  compare(subject, inNewest, { numRuns: 5_000 }),
);

it.for<Subject>(["texts", "statements"])("Programs about %s find faults of the first runtime", async (subject) => {
  const options = { seed: 1, numRuns: 600, endOnFailure: true };
  await expect(compare(subject, inFirst, options)).rejects.toThrow("Property failed");
});
