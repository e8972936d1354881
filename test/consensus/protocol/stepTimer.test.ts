/** A node measures how much slower than the nominal machine it runs metered code. */
import { expect, it } from "vitest";
import { StepTimer } from "../../../consensus/protocol/stepTimer.ts";

/** The clock is far from zero, and the application has used steps to load, as on a real node. */
function open() {
  let [begunAt, now, steps] = [1.8e12, 1.8e12, 50_000_000];
  const timer = new StepTimer(
    () => begunAt,
    () => now,
    () => steps,
  );
  const call = (used: number, ms: number): number => {
    steps += used;
    now += ms;
    return timer.lastedMs;
  };
  const beginStep = (): number => {
    begunAt = now;
    timer.onStepBegun();
    return now;
  };
  return { timer, call, beginStep };
}

it("A measurement before the first step does not change the machine's estimated speed", () => {
  const { timer, call } = open();
  call(0, 0);
  expect(timer.slowness).toBe(1);
});

it("One long transaction is enough to raise or lower the machine's estimated speed", () => {
  const { timer, call, beginStep } = open();
  beginStep();
  call(80_000_000, 10_000);
  expect(timer.slowness).toBeCloseTo(10);
  call(80_000_000, 500);
  expect(timer.slowness).toBe(1);
});

it("An hour's suspension during an ordinary operation counts as less than a second", () => {
  const { timer, call, beginStep } = open();
  beginStep();
  call(50_000, 3_600_000);
  expect(timer.slowness).toBeLessThan(7);
});

it.each([
  [0, 5],
  [60, 60],
  [5_000, 100],
])("After other inputs of %i ms, a slice of execution takes %i ms", (waitedMs, sliceMs) => {
  const { timer, call, beginStep } = open();
  timer.onWorkResumed(beginStep() - waitedMs);
  expect([sliceMs - 1, 1].map((ms) => (call(0, ms), timer.isSliceOver()))).toEqual([false, true]);
});
