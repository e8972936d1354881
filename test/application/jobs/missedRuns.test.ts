/** The runs that a repeating call gets, for any first time and any outages [Q9]. */
import * as fc from "fast-check";
import { expect, it } from "vitest";
import { z } from "zod";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import { GENESIS_DEFAULTS } from "../../../chain/constants.ts";
import { findNextCallTime } from "../../../chain/execution/calls/nextCalls.ts";
import { BlockExecution } from "../../../chain/execution/execution.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { application, fail, repeating } from "../../../src/application/index.ts";
import { cases } from "../../fixtures/cases.ts";
import { makeSetting } from "../../fixtures/memoryLedger.ts";
import { makeTransaction, testGenesis } from "../../fixtures/naiveChain.ts";

const START_TIME = Date.UTC(2028, 0, 15, 9);
const DAY_MS = 86_400_000;
const RUNS_MAX = 200;
const sets = makeSingleSet(testGenesis().configuration);

/** @param isOld hides what code that release 0.5.0 has packed does not read */
function openChain(guard, { rules = 8, isOld = false } = {}) {
  const runs: number[] = [];
  const fees = application("fees", {})
    .operation("begin", z.number(), (at, _, { schedule }) => schedule("fee", at, "charge", 0))
    .operation("retry", z.number(), (_, __, { retry }) => retry("fee"))
    .operation("charge", z.number(), guard, (_, __, { scheduledFor }) => void runs.push(scheduledFor));
  const { setting: plain } = makeSetting(testGenesis());
  const execute = (payload, state, context) =>
    fees.execute(
      payload,
      state,
      isOld ? { ...context, runningCall: { ...context.runningCall, scheduledAt: undefined } } : context,
    );
  const setting = {
    ...plain,
    application: { ...plain.application, execute, standsForIsolated: true },
    limits: { ...plain.limits, ...GENESIS_DEFAULTS },
    versions: { rules, application: 1 },
    isTrial: true,
  };
  let [height, time] = [0, START_TIME - 1];
  function makeBlock(at: number, operation?: object): void {
    const place = { height: ++height, parentTime: time, time: (time = Math.max(time + 1, at)), view: 1 };
    const block = new BlockExecution(setting, { ...place, sets, setsBefore: sets });
    const bytes = operation ? makeTransaction(JSON.stringify(operation), height, time) : block.findNextCall()?.bytes;
    if (bytes !== undefined) block.apply(bytes, computeTransactionId(bytes), 0);
    block.finish("0".repeat(64));
  }
  /** Ends an outage at a time, and makes blocks until no call is due within a minute. */
  function resumeAt(at: number): void {
    makeBlock(at);
    while (findNextCallTime(plain.state) <= time + 60_000 && runs.length < RUNS_MAX)
      makeBlock(findNextCallTime(plain.state));
  }
  return { runs, makeBlock, resumeAt, findNext: () => findNextCallTime(plain.state) };
}

const nextMonth = (after: number) => Date.UTC(new Date(after).getUTCFullYear(), new Date(after).getUTCMonth() + 1);
const addDay = (after: number) => after + DAY_MS;
const addMonth = (after: number) => new Date(after).setUTCMonth(new Date(after).getUTCMonth() + 1);
const TRIAL_END = START_TIME - 5.5 * DAY_MS;
const addDayAfterTrial = (after: number) => (after < TRIAL_END ? TRIAL_END : addDay(after));
const firstTimes = fc.oneof(
  fc.constantFrom(0, Math.floor(START_TIME / 1000), START_TIME - DAY_MS, START_TIME - 1, START_TIME),
  fc.integer({ min: START_TIME - 70 * DAY_MS, max: START_TIME + DAY_MS }),
);
const outageEnds = fc.array(fc.integer({ min: START_TIME, max: START_TIME + 40 * DAY_MS }), { maxLength: 3 });

it.each([
  ["an interval", DAY_MS],
  ["a function", nextMonth],
  ["a function that adds a day", addDay],
  ["a function that adds a month", addMonth],
  ["a function that adds a day from a fixed date on", addDayAfterTrial],
])("With %s, the first time gets a run, and so does each time after the scheduling, and no other", async (_, every) => {
  const step = typeof every === "number" ? (after: number) => after + every : every;
  await fc.assert(
    fc.property(firstTimes, outageEnds, (first, ends) => {
      const { runs, makeBlock, resumeAt, findNext } = openChain(repeating(every));
      makeBlock(START_TIME, { begin: first });
      for (const end of [...ends, START_TIME + 40 * DAY_MS]) resumeAt(end);
      const [expected, next] = [[first], findNext()];
      for (let at = step(first); at <= next; at = step(at)) if (at > START_TIME) expected.push(at);
      expect([...runs, next]).toEqual(expected);
    }),
    { numRuns: cases(40) },
  );
});

it("A function that has ended gets no further run, however many of its times are left out", () => {
  const { runs, makeBlock, resumeAt } = openChain(repeating((after) => (after < TRIAL_END ? addDay(after) : null)));
  const first = START_TIME - 2_000 * DAY_MS;
  makeBlock(START_TIME, { begin: first });
  resumeAt(START_TIME + 3 * DAY_MS);
  expect(runs).toEqual([first]);
});

it("Under rules 7, every time since the first gets a run", () => {
  const { runs, makeBlock, resumeAt } = openChain(repeating(DAY_MS), { rules: 7 });
  makeBlock(START_TIME, { begin: START_TIME - 3 * DAY_MS });
  resumeAt(START_TIME);
  expect(runs).toEqual([3, 2, 1, 0].map((days) => START_TIME - days * DAY_MS));
});

it("Code that release 0.5.0 has packed runs at the times of its function under rules 8, too", () => {
  const { runs, makeBlock, resumeAt, findNext } = openChain(repeating(nextMonth), { isOld: true });
  makeBlock(START_TIME, { begin: Date.UTC(2027, 10) });
  resumeAt(START_TIME);
  expect([...runs, findNext()]).toEqual([10, 11, 12, 13].map((month) => Date.UTC(2027, month)));
});

it("With skipMissed, one run stands for all that an outage has missed", () => {
  const { runs, makeBlock, resumeAt, findNext } = openChain(repeating(DAY_MS, { skipMissed: true }));
  makeBlock(START_TIME, { begin: START_TIME + DAY_MS });
  resumeAt(START_TIME + 5.5 * DAY_MS);
  expect([...runs, findNext()]).toEqual([START_TIME + DAY_MS, START_TIME + 6 * DAY_MS]);
});

it("With skipMissed, a function gets the time of the late run", () => {
  const { makeBlock, resumeAt, findNext } = openChain(repeating(addDay, { skipMissed: true }));
  makeBlock(START_TIME, { begin: START_TIME + DAY_MS });
  resumeAt(START_TIME + 5.5 * DAY_MS);
  expect(findNext()).toBe(START_TIME + 6.5 * DAY_MS);
});

it("A first run that is retried still leaves out the times before the scheduling", () => {
  let isBroken = false;
  const { runs, makeBlock, resumeAt } = openChain(
    repeating((after) => (isBroken ? fail("BROKEN", "it is broken") : nextMonth(after))),
  );
  makeBlock(START_TIME, { begin: 0 });
  isBroken = true;
  resumeAt(START_TIME);
  isBroken = false;
  makeBlock(nextMonth(START_TIME), { retry: 0 });
  resumeAt(0);
  expect(runs).toEqual([0, nextMonth(START_TIME)]);
});
