/** The period of a submit call, by which the client tells a first submission from a repetition. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test, vi } from "vitest";
import { CallPeriod } from "../../src/client/submit/callPeriod.ts";

test("A call has its own blocks also while a test runner has stopped the client's clocks", async () => {
  const stopped = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => stopped.mockRestore());
  vi.useFakeTimers({ toFake: ["Date", "performance"] });
  onTestFinished(() => void vi.useRealTimers());
  const caller = { platform: { now: () => Date.now() }, aheadMs: 0, isChainAhead: false };
  const period = new CallPeriod(caller);
  await sleep(20);
  // The nodes' clocks have gone on, and the block is 5 ms younger than the call.
  caller.aheadMs = 20;
  expect([period.hasTime(period.calledAt + 5), period.hasTime(period.calledAt - 600_000)]).toEqual([true, false]);
});
