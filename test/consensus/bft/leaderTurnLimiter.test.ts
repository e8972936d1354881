/** A voter briefly defers the blocks of a leader that has overrun an earlier turn [B15]. */
import { expect, it } from "vitest";
import { LeaderTurnLimiter } from "../../../consensus/bft/leaderTurnLimiter.ts";
import { LeaderTurnTimer } from "../../../consensus/bft/leaderTurnTimer.ts";

const TURN_MS = 1_000;
const producers = ["self", "slow", "third", "fourth"];

it("A voter defers the blocks of a leader that owes its turn only until the others can have agreed", () => {
  let now = 0;
  const settings = { tenureBlocks: 10_000, tenureMs: 600_000, viewTimeoutMs: TURN_MS };
  const committed = { view: 1, block: { header: {} }, setsAfter: { current: { producers } } };
  const ledger = { head: committed, committed };
  const host = { self: "self", settings, ledger, now: () => now, isApplicationMetered: () => true };
  const turn = new LeaderTurnTimer(settings);
  const limiter = new LeaderTurnLimiter(host, turn, { turnMs: TURN_MS, usualTurnMs: TURN_MS }, () => committed);
  const pass = (ms: number, view: number): void => {
    now += ms;
    limiter.addElapsed(view, producers[view % 4]);
  };

  pass(0, 1);
  limiter.onSlowStep(2_500, { view: 1, producer: "slow" });
  pass(2_500, 1);
  for (const view of [2, 3, 4, 5]) pass(100, view);
  committed.view = 4;
  expect([limiter.isTurnExpired(5), limiter.shouldDeferExecution(5)]).toEqual([true, true]);
  pass(500, 5);
  expect([limiter.isTurnExpired(5), limiter.shouldDeferExecution(5)]).toEqual([true, false]);
  pass(1_500, 5);
  expect(limiter.shouldDeferExecution(5), "the whole turn is over").toBe(true);
});
