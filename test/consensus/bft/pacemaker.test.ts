/** The deadline of a BFT turn (docs/design/protocol.md, section 7, "Timing"). */
import { expect, it } from "vitest";
import { Pacemaker } from "../../../consensus/bft/pacemaker.ts";
import { CONSENSUS_DEFAULTS } from "../../../consensus/constants.ts";

/** Seven producers, of which two may be Byzantine. */
const producers = ["a", "b", "c", "d", "e", "f", "g"];

function open({ isMetered = true, slowness = 1, rules = 8, isRequested = false, down = [], ...settings } = {}) {
  let [now, view] = [0, -1];
  const host = {
    self: "g",
    isSelf: (key) => key === "g",
    canReach: (key) => !down.includes(key),
    settings: { ...CONSENSUS_DEFAULTS, ...settings },
    ledger: { nextVersions: { rules }, nextLimits: { clockToleranceMs: 1_000 } },
    stepTime: { lastedMs: 0, slowness },
    now: () => now,
    isApplicationMetered: () => isMetered,
  };
  const pacemaker = new Pacemaker(
    host,
    () => ({ producers }),
    () => isRequested,
  );
  const pass = (ms: number): void => {
    now += ms;
    pacemaker.update(view, producers[view % 7]);
    pacemaker.onStepEnd(true);
  };
  const deliver = (blockView: number, bytes: number, ageMs: number): void => {
    const header = { view: blockView, producer: producers[blockView % 7], closing: true };
    const parts = { headerBytes: [], signature: [], body: { length: bytes } };
    pacemaker.onBlockArrived({ header, ...parts, transactions: { count: 1 } }, ageMs);
  };
  /** Runs the next turn, whose leader closes it after this time unless it expires first. @returns the time allowed */
  const turn = (takesMs = Infinity, bytes = 0): number => {
    view++;
    pass(0);
    const allowedMs = pacemaker.isExpired ? 0 : pacemaker.wakeAt - now;
    pass(Math.min(takesMs, allowedMs));
    if (takesMs <= allowedMs) deliver(view, bytes, 0);
    return allowedMs;
  };
  const round = (takesMs?: number, bytes?: number): number[] => producers.map(() => turn(takesMs, bytes));
  return { pacemaker, host, pass, deliver, turn, round };
}

it.each([
  [3_000, {}],
  [3_000, { rules: 7, tenureMs: 200 }],
  [1_500, { isMetered: false }],
  [30_000, { slowness: 10 }],
  [30_000, { slowness: 10, viewTimeoutMs: 5_000 }],
])("A voter waits %i ms with %j", (ms, options) => expect(open(options).turn()).toBe(ms));

it.each([
  [7, 1_000],
  [8, 2_000],
])("Under rules %i a leader closes its view %i ms after its first block", (rules, ms) => {
  const { pacemaker, turn, pass } = open({ rules });
  turn(300);
  pass(ms - 1);
  expect(pacemaker.isTurnOver).toBe(false);
  pass(1);
  expect(pacemaker.isTurnOver).toBe(true);
});

it("Two of seven leaders that miss the deadline in every round do not move it", () => {
  const { turn } = open();
  const allowed = Array.from({ length: 21 }, (_, view) => turn(view % 7 < 2 ? Infinity : 2_000));
  expect(new Set(allowed)).toEqual(new Set([3_000]));
});

it("A late leader gains no time by making as many others late as may be Byzantine", () => {
  const { turn } = open();
  const allowed = Array.from({ length: 22 }, (_, view) => turn(view % 7 < 3 ? Infinity : 2_000));
  expect(allowed.filter((_, view) => view % 7 === 0)).toEqual([3_000, 3_000, 3_000, 3_000]);
});

it("Without a meter, later turns have room for two executions of the longest step", () => {
  const { host, turn, pass } = open({ isMetered: false });
  turn(0);
  host.stepTime.lastedMs = 2_000;
  pass(0);
  host.stepTime.lastedMs = 0;
  pass(2_000);
  expect(turn()).toBe(5_500);
});

it.each([
  [375, {}],
  [3_750, { slowness: 10 }],
  [12_375, { viewTimeoutMs: 5_000 }],
])("A leader has %i ms to begin a transaction of the most steps, with %j", (ms, options) => {
  const { pacemaker, turn, pass } = open(options);
  turn(0);
  pass(ms);
  expect(pacemaker.stepsLeft).toBe(100_000_000);
});

it("The deadline grows until turns of a minute meet it, and one round of timely turns resets it", () => {
  const { round, turn } = open();
  expect(round(60_000)).toEqual([3_000, 3_000, 3_000, 8_000, 8_000, 8_000, 18_000]);
  for (let i = 0; i < 2; i++) round(60_000);
  expect(Math.min(...round(60_000), ...round(60_000))).toBeGreaterThan(60_000);
  round(2_000);
  expect(turn()).toBe(3_000);
});

it("Delayed megabytes of more than f other leaders raise the deadline until large blocks are prompt", () => {
  const { round, deliver } = open();
  round(2_000);
  for (const view of [0, 1]) deliver(view, 1_000_000, 7_000);
  expect(new Set(round(2_000))).toEqual(new Set([3_000]));
  deliver(9, 1_000_000, 7_000);
  round(2_000, 400_000);
  expect(round(2_000)).toEqual([3_000, 3_000, 3_000, 18_000, 18_000, 18_000, 18_000]);
  round(2_000, 600_000);
  expect(new Set(round(2_000))).toEqual(new Set([3_000]));
});

it("Megabytes that were delayed by 2.3 s raise the deadline only by that delay", () => {
  const { round, deliver } = open();
  round(2_000);
  for (const view of [0, 1, 2]) deliver(view, 1_000_000, 1_300);
  round(2_000, 400_000);
  expect(Math.max(...round(2_000))).toBe(2_000 + 2 * 2_300);
});

it("Old large blocks do not move the deadline of a node that catches up", () => {
  const { round, turn, deliver } = open();
  for (let view = 0; view < 14; view++) {
    turn(10);
    deliver(view, 1_000_000, 60_000);
  }
  round(2_000);
  for (let view = 0; view < 6; view++) deliver(view, 1_000_000, 60_000);
  expect(new Set(round(2_000))).toEqual(new Set([3_000]));
});

it.each([
  [0, 18_000],
  [1_000, 3_000],
])("A node's own late turn with a large block and a step of %i ms leaves a deadline of %i ms", (stepMs, ms) => {
  const { host, round, pass, deliver } = open();
  round(2_000, 1_000_000);
  for (const view of [0, 1]) deliver(view, 1_000_000, 7_000);
  host.stepTime.lastedMs = stepMs;
  pass(1_000);
  host.stepTime.lastedMs = 0;
  expect(round(2_000)[3]).toBe(ms);
});

it("After a long outage the deadline is about a minute", () => {
  const { round, turn } = open();
  for (let i = 0; i < 10; i++) round();
  expect(turn()).toBe(62_000);
});

it("Turns that fail while a producer asks for a later view do not move the deadline", () => {
  expect(new Set(open({ isRequested: true }).round())).toEqual(new Set([3_000]));
});

it("A step that ends after the deadline counts before the next one begins", () => {
  const { pacemaker, host, turn, pass } = open();
  turn(2_000);
  host.stepTime.lastedMs = 1_250;
  pass(0);
  expect(pacemaker.isPastDeadline).toBe(true);
});

it.each([
  { absent: ["b"], allowed: [0, 100] },
  { absent: ["b", "c"], allowed: [3_000, 3_000] },
])("Beside an unreachable leader and the absent ones $absent, a voter waits $allowed ms", ({ absent, allowed }) => {
  const { pacemaker, turn } = open({ down: ["a"] });
  for (const key of absent) pacemaker.markAbsent(key);
  expect([turn(), turn()]).toEqual(allowed);
});
