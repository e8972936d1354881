import * as fc from "fast-check";
import { expect, it } from "vitest";
import { computeWindowCapacity } from "../../../chain/execution/duplicateWindowCapacity.ts";

const [size, lengthMs] = [10_000, 600];

/** Makes blocks after these pauses that each take all their room. @returns the size of the window after each */
function flood(pausesMs: readonly number[]): number[] {
  const blocks: { time: number; count: number }[] = [];
  return pausesMs.map((pauseMs) => {
    const parentTime = blocks.at(-1)?.time ?? 1_700_000_000_000;
    const time = parentTime + pauseMs;
    const taken = blocks.reduce((sum, each) => sum + (each.time >= time - lengthMs ? each.count : 0), 0);
    const count = computeWindowCapacity({ size, taken, lengthMs }, { time, parentTime });
    expect(count).toBeGreaterThan(0);
    blocks.push({ time, count });
    return taken + count;
  });
}

it(
  "Every block has room and the window never overflows, whatever times the leaders choose",
  { tags: ["slow"] },
  async () => {
    const pause = fc.oneof(
      { weight: 50, arbitrary: fc.integer({ min: 1, max: 12 }) },
      fc.integer({ min: 1, max: 700 }),
    );
    await fc.assert(fc.property(fc.array(pause, { minLength: 300 }), (pauses) => Math.max(...flood(pauses)) <= size));
  },
);

it("A lasting load gets 85 % of the window", () => {
  expect(flood(Array.from({ length: 2_000 }, () => 1)).at(-1)).toBeGreaterThan(0.85 * size);
});
