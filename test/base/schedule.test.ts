import { expect, it } from "vitest";
import { findNextPeriod } from "../../base/schedule.ts";

it("A timer that fires on time is next due an interval later, also with a fractional origin", () => {
  for (let origin = 0; origin < 100; origin += 0.1) {
    const first = findNextPeriod(origin, 1_000, origin);
    expect(findNextPeriod(origin, 1_000, first) - first).toBeCloseTo(1_000);
  }
});
