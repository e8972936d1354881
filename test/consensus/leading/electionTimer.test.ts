import { expect, it } from "vitest";
import {
  CONSENSUS_DEFAULTS,
  IDLE_EXPECTED_AFTER_MS,
  computeIdleHeartbeatExtraMs,
} from "../../../consensus/constants.ts";
import { ElectionTimer } from "../../../consensus/leading/electionTimer.ts";

const { electionTimeoutMs: timeout, heartbeatMs } = CONSENSUS_DEFAULTS;

function makeTimer(): { readonly timer: ElectionTimer; readonly hear: (...gaps: readonly number[]) => void } {
  let now = 0;
  const timer = new ElectionTimer({
    settings: CONSENSUS_DEFAULTS,
    now: () => now,
    random: () => 0,
    getDiskLatencyMs: () => 0,
  });
  const hear = (...gaps: readonly number[]): void => {
    for (const gap of gaps) {
      now += gap;
      timer.onLeaderContact();
      timer.reset();
    }
  };
  hear(0);
  return { timer, hear };
}

/** Patience after heartbeats of a leader that makes blocks all the time. */
function heardEvery(...gaps: readonly number[]): number {
  const { timer, hear } = makeTimer();
  for (const gap of gaps) {
    timer.onLeaderActivity();
    hear(gap);
  }
  timer.onLeaderActivity();
  return timer.maxSilenceMs;
}

it("The election timeout grows up to a limit while heartbeats are late, and shrinks again afterwards", () => {
  const inTime = Array.from({ length: 200 }, () => heartbeatMs);
  expect(heardEvery(...inTime)).toBe(timeout);
  expect(heardEvery(...inTime, 150)).toBe(450);
  expect(heardEvery(...inTime, 5_000)).toBe(2 * timeout);
  expect(heardEvery(...inTime, 250, ...inTime)).toBe(timeout);
});

it("One long step raises the running timeout to 10 s, and further ones raise it without a limit", () => {
  const { timer, hear } = makeTimer();
  timer.onLeaderActivity();
  const raise = (): number => (timer.onEventLoopStall(100_000), timer.at);
  expect([raise(), raise(), raise()]).toEqual([10_000, 100_000, 300_000]);
  // The heartbeats that have waited meanwhile arrive at once.
  hear(...Array.from({ length: 1_000 }, () => 0));
  expect(timer.maxSilenceMs).toBe(300_000);
});

it("An idle leader may be silent for longer, until it is asked for something [S15]", () => {
  const { timer, hear } = makeTimer();
  const idleMs = computeIdleHeartbeatExtraMs(CONSENSUS_DEFAULTS);
  timer.onLeaderActivity();
  hear(heartbeatMs);
  expect(timer.maxSilenceMs).toBe(timeout);
  hear(IDLE_EXPECTED_AFTER_MS);
  hear(...Array.from({ length: 200 }, () => heartbeatMs + idleMs));
  expect(timer.maxSilenceMs).toBe(timeout + idleMs);
  const { at } = timer;
  timer.onLeaderActivity();
  expect([timer.maxSilenceMs, at - timer.at]).toEqual([timeout, idleMs]);
  hear(heartbeatMs + idleMs, heartbeatMs);
  expect(timer.maxSilenceMs).toBe(timeout);
});

it("A failover is no gap between heartbeats", () => {
  const { timer, hear } = makeTimer();
  timer.onLeaderActivity();
  timer.onViewEntered();
  hear(2 * timeout);
  expect(timer.maxSilenceMs).toBe(timeout);
});

it("The backoff after failed attempts does not multiply the allowance for a busy leader", () => {
  const { timer } = makeTimer();
  timer.onEventLoopStall(4_000);
  for (let i = 0; i < 10; i++) timer.backOff();
  timer.reset();
  expect(timer.at).toBe(timer.maxSilenceMs);
});
