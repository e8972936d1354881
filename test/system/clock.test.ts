import { expect, it } from "vitest";
import { makeClock } from "../../src/system/clock.ts";

it("The clock for timers does not change when somebody sets the wall clock", () => {
  let wall = 1_000_000.7;
  let monotonic = 50.5;
  const clock = makeClock(
    () => wall,
    () => monotonic,
  );
  const start = clock.now();
  expect([start, clock.getWallTime()]).toEqual([1_000_000, 1_000_000]);
  for (const setBy of [0, 3_600_000, -7_200_000]) {
    wall += 250 + setBy;
    monotonic += 250;
    expect(clock.getWallTime()).toBe(Math.floor(wall));
  }
  expect(clock.now() - start).toBe(750);
});
