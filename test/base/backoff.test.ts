import { expect, it } from "vitest";
import { Backoff, computeBackoffMs } from "../../base/backoff.ts";

it("A backoff doubles its delay up to the maximum, and starts over after a reset", () => {
  const backoff = new Backoff(50, 300);
  expect(Array.from({ length: 5 }, () => backoff.getDelayAndDouble())).toEqual([50, 100, 200, 300, 300]);
  backoff.reset();
  expect([backoff.delayMs, backoff.getDelayAndDouble(), backoff.delayMs]).toEqual([50, 50, 100]);
});

it("The delay stays at the maximum when the power of two overflows", () => {
  expect(computeBackoffMs(50, 300, 5_000)).toBe(300);
});
