import { expect, test } from "vitest";
import { LagTracker } from "../../../src/node/health/lagTracker.ts";

/** Samples each second, for so many seconds. */
function paceAfter(seconds: number, own: (second: number) => number, chain: (second: number) => number): LagTracker {
  const pace = new LagTracker();
  for (let second = 0; second <= seconds; second++)
    pace.sample({ at: 1_000 * second, own: own(second), chain: chain(second) });
  return pace;
}

const steady = (second: number): number => 1_000 + 50 * second;
/** The same chain, as producers report it every ten seconds. */
const reported = (second: number): number => steady(second - (second % 10));

test.each([steady, reported])("A node that loses ground has both rates: %o", (chain) => {
  expect(paceAfter(37, (second) => 20 * second, chain).ratesIfFallingBehind).toEqual({ rate: 20, chainRate: 50 });
});

test.each<[string, number, number, (second: number) => number]>([
  ["gains ground", 37, 51, reported],
  ["keeps its distance", 37, 50, steady],
  ["has been behind for some seconds only", 10, 20, steady],
  ["has learned late how far the chain is", 20, 60, (second) => steady(second) + (second > 3 ? 9_000 : 0)],
  ["follows a chain that has come to rest", 45, 20, (second) => steady(Math.min(second, 30))],
])("A node that %s is not too slow", (_, seconds, rate, chain) => {
  expect(paceAfter(seconds, (second) => rate * second, chain).ratesIfFallingBehind).toBeUndefined();
});

test("A node that has caught up begins anew", () => {
  const pace = paceAfter(30, () => 0, steady);
  pace.sample(undefined);
  expect(pace.ratesIfFallingBehind).toBeUndefined();
});
