/** The turn of a BFT leader, as the leader and a voter measure it. */
import { expect, it } from "vitest";
import { EMPTY_BLOCKS_MAX, RATE_SHARE_MIN } from "../../../consensus/bft/guarantees.ts";
import { REBROADCAST_DELAY_SHARE, LeaderTurnTimer } from "../../../consensus/bft/leaderTurnTimer.ts";

const TURN_MS = 1_000;

function begun(isOwn: boolean, settings = {}, isIdleFree = false) {
  const turn = new LeaderTurnTimer(
    { tenureBlocks: 10_000, tenureMs: 600_000, viewTimeoutMs: TURN_MS, ...settings },
    () => isIdleFree,
  );
  let now = 5_000;
  turn.addElapsed(1, isOwn, now);
  const pass = (ms: number, hasWork: boolean, view = 1): boolean => {
    turn.setHasWork(hasWork);
    turn.addElapsed(view, isOwn, (now += ms));
    return isOwn ? turn.isOver(TURN_MS) : turn.usedMs >= 1.5 * TURN_MS;
  };
  const block = (count: number): void => turn.onBlockArrived({ header: { view: 1 }, transactions: { count } });
  return { turn, pass, block };
}

it.each([
  ["its leader", true, 1_000],
  ["a voter", false, 1_500],
])("For %s (%s) a turn is over after %i ms of work", (_, isOwn, ms) => {
  const { turn, pass } = begun(isOwn);
  expect(turn.computeEndTime(ms)).toBe(5_000 + ms);
  expect([pass(ms - 1, true), pass(1, true), turn.computeEndTime(ms)]).toEqual([false, true, Infinity]);
});

it("Only the start of a pause counts as work, however often it is measured", () => {
  const { turn, pass } = begun(true);
  for (let i = 0; i < 1_000; i++) pass(100, false);
  expect([turn.isResting, turn.computeEndTime(TURN_MS)]).toEqual([true, Infinity]);
  expect([pass(749, true), pass(1, true)]).toEqual([false, true]);
});

it("A leader that makes a block every 140 ms uses up its turn, although the voter sees no work between them", () => {
  const { pass, block } = begun(false, {}, true);
  const over = Array.from({ length: 11 }, () => (block(1), pass(140, false)));
  expect(over.indexOf(true)).toBe(10);
});

it.each([
  [160, 160, 150],
  [280, 250, 75],
  [300, 75, 75],
])("From rules 7, a pause of %i ms counts %i ms for the leader and %i ms for a voter", (ms, ...counted) => {
  const turns = [begun(true, {}, true), begun(false, {}, true)];
  for (const { pass } of turns) for (let i = 0; i < ms; i += 10) pass(10, false);
  expect(turns.map(({ turn }) => turn.usedMs)).toEqual(counted);
});

it("The settings shorten an own turn", () => {
  expect(begun(true, { tenureMs: 200 }).pass(200, true)).toBe(true);
  const leader = begun(true, { tenureBlocks: 2 });
  expect([1, 2, 3].map(() => (leader.block(1), leader.pass(1, true)))).toEqual([false, false, true]);
});

it("A leader closes its view well before the voters refuse its empty blocks", () => {
  const { pass, block } = begun(true);
  for (let i = 0; i < EMPTY_BLOCKS_MAX / 2; i++) block(0);
  expect(pass(1, true)).toBe(true);
});

it("Each view has a turn of its own", () => {
  const { pass } = begun(true);
  expect([pass(TURN_MS, true), pass(1, true, 2), pass(TURN_MS - 1, true, 2)]).toEqual([true, false, false]);
});

it("Work that vanishes without a block does not use up the turn of a leader that never heard of it", () => {
  const turn = new LeaderTurnTimer({ tenureBlocks: 1_000, tenureMs: 60_000, viewTimeoutMs: 1_000 });
  for (let now = 0; now < 60_000; now += 300) {
    turn.addElapsed(1, false, now);
    turn.setHasWork(true);
    turn.addElapsed(1, false, now + 40);
    turn.setHasWork(false);
  }
  expect(turn.isOver(1_000)).toBe(false);
});

it.each([0, 70, 120, 240])("A leader that delays each write leaves a client with pauses of %i ms its share", (ms) => {
  const { pass, block } = begun(false, {}, true);
  const [remindMs, commitMs, honestMs] = [REBROADCAST_DELAY_SHARE * TURN_MS, 5, 3 * TURN_MS];
  let writes = 0;
  // The voter hears of a write by the reminder, and the leader waits as long again.
  for (; !pass(ms + remindMs, false) && !pass(remindMs, true); writes++) {
    block(1);
    pass(commitMs, true);
  }
  const share = (honestMs + writes * (ms + commitMs)) / (honestMs + writes * (ms + commitMs + 2 * remindMs));
  expect(share).toBeGreaterThan(RATE_SHARE_MIN);
});
