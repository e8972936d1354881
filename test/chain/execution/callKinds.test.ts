/** Deadlines, flexible and background calls under rules 7: their room, their order, and their failures. */
import { expect, it, onTestFinished } from "vitest";
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import { GENESIS_DEFAULTS } from "../../../chain/constants.ts";
import { type Scheduler, TransactionFailed } from "../../../chain/execution/application.ts";
import { SCHEDULE_LIMITS } from "../../../chain/execution/calls/limits.ts";
import { findNextCallTime } from "../../../chain/execution/calls/nextCalls.ts";
import { BlockExecution } from "../../../chain/execution/execution.ts";
import { countFailedCalls, listFailedCalls } from "../../../chain/execution/failedCalls.ts";
import { decodeFailure } from "../../../chain/execution/failureReceipt.ts";
import { findCallByKey, CHAIN_PARTY, hasPriority, SCHEDULE_PREFIX } from "../../../chain/execution/schedule.ts";
import { makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { makeSetting } from "../../fixtures/memoryLedger.ts";
import { makeTransaction, START_TIME, testGenesis } from "../../fixtures/naiveChain.ts";

const DAY_MS = 86_400_000;
const MIDNIGHT = Math.ceil(START_TIME / DAY_MS + 1) * DAY_MS;
const sets = makeSingleSet(testGenesis().configuration);

/** @param onCall does the work of a call, and can return its steps */
function openChain(onCall: (key: string, scheduler: Scheduler, context) => unknown = () => 0, prepare?) {
  const { setting } = makeSetting(testGenesis());
  const { state } = setting;
  const ran: string[] = [];
  let [height, time, steps] = [0, START_TIME, 0];
  let submitted, pace;
  const execute = (payload, _, { scheduler, isScheduled, ...context }) => {
    if (!isScheduled) return utf8(JSON.stringify(submitted(scheduler) ?? null));
    ran.push(JSON.parse(fromUtf8(payload)).key);
    steps += Number(onCall(ran.at(-1), scheduler, context)) || 0;
    return utf8("done");
  };
  const application = { ...setting.application, execute, prepare, usedSteps: () => steps, standsForIsolated: true };
  const limits = { ...setting.limits, ...GENESIS_DEFAULTS };
  function makeBlock(at: number, fill: (block: BlockExecution) => unknown) {
    const place = { height: ++height, parentTime: time, time: (time = Math.max(time + 1, at)), view: 1 };
    const versions = { rules: chain.rules, application: 1 };
    const block = new BlockExecution(
      { ...setting, application, limits, versions, isTrial: true },
      { ...place, pace, sets, setsBefore: sets },
    );
    const result = fill(block);
    ({ pace } = block.finish("0".repeat(64)));
    return result;
  }
  const chain = {
    rules: 7,
    state,
    ran,
    makeBlock,
    /** @returns the result of `use`, its failure, or why the block refuses the transaction */
    submit: (use: (scheduler: Scheduler) => unknown, at = 0) =>
      makeBlock(at, (block) => {
        submitted = use;
        const bytes = makeTransaction("{}", height, time);
        const applied = block.apply(bytes, computeTransactionId(bytes), 0);
        if (!applied.ok) return applied.error.code;
        return decodeFailure(applied.value)?.message ?? JSON.parse(fromUtf8(applied.value));
      }),
    /** Makes a block with due calls. */
    run: (at = 0, count = Infinity) =>
      makeBlock(at, (block) => {
        for (let call; block.count < count && (call = block.findNextCall());)
          if (!block.apply(call.bytes, computeTransactionId(call.bytes), 0).ok) return;
      }),
    runUntil(end: number): void {
      while (findNextCallTime(state) <= end) chain.run(findNextCallTime(state));
    },
    /** @returns the number of calls that the chain accepts */
    addAll: (keys: string[], kind, at = MIDNIGHT) =>
      chain.submit((scheduler) => keys.filter((key) => add(scheduler, key, kind, at) === "ok").length),
  };
  return chain;
}

/** The first letter of the key is the party. */
function add(scheduler: Scheduler, key: string, kind, at = MIDNIGHT, terms = {}): string {
  return scheduler.schedule(key, at, JSON.stringify({ key }), { kind, party: key[0], ...terms })?.code ?? "ok";
}

const listKeys = (prefix: string, length: number): string[] => Array.from({ length }, (_, n) => `${prefix}${n}`);

function lowerLimits(lower: Partial<Record<keyof typeof SCHEDULE_LIMITS, number>>): void {
  const before = { ...SCHEDULE_LIMITS };
  Object.assign(SCHEDULE_LIMITS, lower);
  onTestFinished(() => void Object.assign(SCHEDULE_LIMITS, before));
}

function jam(): never {
  throw new TransactionFailed("JAMMED", "it is: stuck");
}

it(
  "Ten thousand calls of one midnight run once and in order, and another party's calls run between them",
  { tags: ["slow"] },
  () => {
    const chain = openChain();
    const [many, few] = [listKeys("a", 10_000), listKeys("b", 50)];
    for (let from = 0; from < many.length; from += 500) chain.addAll(many.slice(from, from + 500), "flexible");
    chain.addAll(few, "flexible");
    chain.runUntil(MIDNIGHT + DAY_MS);
    expect(["a", "b"].map((party) => chain.ran.filter((key) => key[0] === party))).toEqual([many, few]);
    expect(chain.ran.indexOf("b49")).toBeLessThan(120);
    const left = chain.state.range(SCHEDULE_PREFIX, `${SCHEDULE_PREFIX}\xff`, 99);
    expect(left.filter(({ key }) => !key.startsWith(`${SCHEDULE_PREFIX}r`))).toEqual([]);
  },
);

it("A turn has ten light calls, or one heavy call", () => {
  const chain = openChain();
  chain.submit((scheduler) =>
    listKeys("a", 3).map((key) => add(scheduler, key, "background", MIDNIGHT, { steps: 1e7 })),
  );
  chain.addAll(listKeys("b", 20), "background");
  chain.run(MIDNIGHT);
  expect(chain.ran.map(([party]) => party).join("")).toBe("abbbbbbbbbbabbbbbbbbbba");
});

it("Each of fifteen parties has places for twelve months of ten thousand calls", () => {
  const chain = openChain();
  const code = chain.submit((scheduler) => {
    chain.state.put(`${SCHEDULE_PREFIX}p`, utf8(`${15 * 120_000}`));
    chain.state.put(`${SCHEDULE_PREFIX}p/a`, utf8("120000"));
    return add(scheduler, "a", "flexible");
  });
  expect(code).toBe("ok");
});

it.each(["deadline", undefined])("Flexible calls take no room from calls of the kind %s", (kind) => {
  lowerLimits({ places: 200 });
  const chain = openChain();
  expect(chain.addAll(listKeys("a", 150), "flexible")).toBe(100);
  expect(chain.addAll(listKeys("a/", 60), kind)).toBe(50);
  chain.run(MIDNIGHT, 59);
  expect(chain.submit(() => "ok")).toBe("CALL_LEFT_OUT");
  chain.run(MIDNIGHT, 1);
  expect([chain.submit(() => "ok"), chain.ran]).toEqual(["ok", [...listKeys("a", 10), ...listKeys("a/", 50)]]);
});

it.each([
  ["flexible", "CALL_LEFT_OUT"],
  ["background", "ok"],
])("A transaction that passes a lone %s call is %s", (kind, code) => {
  const chain = openChain();
  chain.addAll(["a"], kind);
  expect(chain.submit(() => "ok", MIDNIGHT)).toBe(code);
});

it("A flexible call with room waits for its party's backlog, and loses its priority there", () => {
  const chain = openChain();
  chain.addAll(["a/later"], "flexible", MIDNIGHT + 5_000);
  chain.addAll(listKeys("a", 20), "flexible");
  chain.run(MIDNIGHT + 6_000, 20);
  expect([chain.ran, chain.submit(() => "ok")]).toEqual([listKeys("a", 20), "ok"]);
});

it.each(["deadline", "flexible", undefined])("A daily call of the kind %s keeps its priority for ever", (kind) => {
  const chain = openChain((key, scheduler) => add(scheduler, key, kind, MIDNIGHT + chain.ran.length * DAY_MS));
  chain.addAll(["a"], kind);
  chain.runUntil(MIDNIGHT + 20 * DAY_MS);
  expect(chain.submit(() => "ok", MIDNIGHT + 21 * DAY_MS)).toBe("CALL_LEFT_OUT");
});

it.each([
  ["deadline", 50],
  ["flexible", 29],
  [undefined, 50 + 9],
])("A call of the kind %s that repeats itself at once runs %i times in ten seconds", (kind, count) => {
  const chain = openChain((key, scheduler) => add(scheduler, key, kind, 0));
  chain.addAll(["a"], kind);
  chain.runUntil(MIDNIGHT + 9_999);
  expect(chain.ran.length).toBe(count);
});

it.each(["deadline", "flexible", "background", undefined])(
  "Calls of the kind %s multiply within their places",
  (kind) => {
    lowerLimits({ places: 40 });
    const chain = openChain((key, scheduler) => {
      const { length } = chain.ran;
      for (const each of [`a${length}`, `a/${length}`, key]) add(scheduler, each, kind, MIDNIGHT + length * DAY_MS);
    });
    chain.addAll(["a"], kind);
    while (chain.ran.length < 100) chain.run(findNextCallTime(chain.state));
    expect(chain.state.range(`${SCHEDULE_PREFIX}k`, `${SCHEDULE_PREFIX}l`, 999).length).toBeLessThanOrEqual(21);
    expect(chain.addAll(["b"], "flexible")).toBe(1);
  },
);

it("A background call schedules its successor although its party has no place left", () => {
  lowerLimits({ places: 8 });
  let codes;
  const chain = openChain(
    (key, scheduler) => (codes = ["a/more", key].map((each) => add(scheduler, each, "background"))),
  );
  chain.addAll([...listKeys("a", 4), ...listKeys("b", 2)], "background");
  chain.run(MIDNIGHT, 1);
  expect(codes).toEqual(["TOO_MANY_SCHEDULED", "ok"]);
});

it("A party's jobs rest after a piece with the steps of a whole transaction, also those that begin later", () => {
  const chain = openChain((key) => (key === "a0" ? 100_000_000 : 0));
  chain.addAll(["a0"], "background");
  chain.run(MIDNIGHT);
  chain.addAll(["a1", "b"], "background");
  chain.run();
  expect([chain.ran, findNextCallTime(chain.state)]).toEqual([["a0", "b"], MIDNIGHT + 40_000]);
});

it("A single entry of a party's job has fewer steps than one of a migration", () => {
  const granted = {};
  const chain = openChain(
    (key, _, { piece, stepsMax }) => ((granted[key] = stepsMax), piece.admit(), jam()),
    (...given) => void add(given[3].scheduler, "migration", "background"),
  );
  chain.addAll(["job"], "background");
  chain.run(MIDNIGHT);
  expect(granted).toEqual({ migration: 100_000_000, job: 25_000_000 });
});

it.each([
  [0, true],
  [1, false],
])("Whether a leader runs the next piece while %i blocks with pieces are uncommitted: %s", (uncommitted, runs) => {
  const chain = openChain();
  chain.addAll(["a", "b"], "background");
  chain.run(MIDNIGHT, 1);
  expect(chain.makeBlock(MIDNIGHT + 1_000, (block) => block.findNextCall({ uncommitted }) !== undefined)).toBe(runs);
});

it("Calls of rules 6 keep their priority under rules 7, and those without it still run", () => {
  const chain = openChain((key, scheduler) => {
    if (key === "a") for (const each of listKeys("a", 9)) add(scheduler, each, "background", MIDNIGHT + DAY_MS);
  });
  chain.rules = 6;
  chain.addAll(["a"], "flexible");
  chain.run(MIDNIGHT);
  chain.rules = 7;
  chain.addAll(["b"], "background", MIDNIGHT + DAY_MS);
  expect(["a6", "a7"].map((key) => hasPriority(findCallByKey(chain.state, key)))).toEqual([true, false]);
  expect(chain.submit(() => "ok", MIDNIGHT + DAY_MS)).toBe("CALL_LEFT_OUT");
  chain.run();
  expect(chain.ran).toEqual(["a", ...listKeys("a", 9), "b"]);
});

it("A failed call stays until it is retried, cancelled or replaced", () => {
  const chain = openChain(() => chain.ran.length <= 4 && jam());
  chain.addAll(listKeys("a", 4), "deadline");
  chain.run(MIDNIGHT);
  const answers = chain.submit((scheduler) => [
    ...["a0", "a0", "none"].map((key) => scheduler.retry(key)),
    scheduler.cancel("a1"),
    add(scheduler, "a2", "flexible", MIDNIGHT + DAY_MS),
  ]);
  chain.run();
  expect([answers, chain.ran.slice(4)]).toEqual([[true, false, false, false, "ok"], ["a0"]]);
  const kept = { key: "a3", payload: '{"key":"a3"}', code: "JAMMED", message: "it is: stuck", height: 2 };
  expect(listFailedCalls(chain.state, 9)).toMatchObject([kept]);
});

it("The failed run of a repeating call with the longest key can be retried", () => {
  const key = "a".repeat(SCHEDULE_LIMITS.keyBytes);
  const chain = openChain((_, scheduler) => add(scheduler, key, "flexible", 2 * MIDNIGHT, { repeats: true }) && jam());
  chain.addAll([key], "flexible");
  chain.run(MIDNIGHT);
  expect(chain.submit((scheduler) => scheduler.retry(`${key}@${MIDNIGHT}`))).toBe(true);
});

it.each([
  [9, "background", ["a"]],
  [9, "flexible", []],
  [8, "background", []],
])("Under rules %i, a failed transaction leaves of its %s follow-ups only %j", (rules, kind, kept) => {
  const chain = openChain();
  chain.rules = rules;
  const submit = () =>
    chain.submit(
      (scheduler) => ["a", "b"].map((key) => add(scheduler, key, kind, MIDNIGHT, { repeats: true })) && jam(),
    );
  // The second transaction finds the key taken.
  for (let count = 0; count < 2; count++) expect(submit()).toContain("JAMMED");
  chain.runUntil(2 * MIDNIGHT);
  expect(chain.ran).toEqual(kept);
});

it("Rules 6 keep no failed call, and give a migration no scheduler", () => {
  let place;
  const chain = openChain(jam, (...given) => void (place = given[3]));
  chain.rules = 6;
  chain.addAll(["a"], undefined);
  chain.run(MIDNIGHT);
  expect([chain.ran, countFailedCalls(chain.state), place.scheduler]).toEqual([["a"], 0, undefined]);
});

it("New failures push out the oldest of their party, then those of others, and never that of a migration", () => {
  lowerLimits({ partyFailures: 2, failures: 4 });
  const chain = openChain(jam, (...given) => void add(given[3].scheduler, "migration", "background"));
  const fail = (keys: string[]): string[] => {
    chain.addAll(keys, "background");
    chain.run(MIDNIGHT);
    return listFailedCalls(chain.state, 9).map(({ key }) => key);
  };
  expect(fail(["b", ...listKeys("a", 4)])).toEqual(["a3", "a2", "b", "migration"]);
  expect(fail(["c", "d"])).toEqual(["d", "c", "a3", "migration"]);
});

it.each([{ party: CHAIN_PARTY }, { kind: "urgent" }])("A transaction cannot schedule a call with %j", (terms) => {
  expect(openChain().submit((scheduler) => add(scheduler, "a", "flexible", 0, terms))).toBe("INVALID_SCHEDULE");
});

it.each([
  ["begins with the next block if it has held up a busy chain", 20e6, true, 3_000, false],
  ["is over if it has the usual size", 10e6, true, 3_000, true],
  ["is over if the chain was idle", 20e6, false, 3_000, true],
  ["is over if the next block comes in time", 20e6, true, 1_200, true],
])("The pause after a piece %s", (_, steps, isBusy, afterMs, runs) => {
  const chain = openChain(() => steps);
  chain.addAll(["a0", "a1"], "background");
  if (isBusy) chain.submit(() => "ok", MIDNIGHT - 1);
  chain.run(MIDNIGHT, 1);
  const isChosen = (ms: number) => chain.makeBlock(MIDNIGHT + ms, (block) => block.findNextCall({}) !== undefined);
  expect([isChosen(afterMs), isChosen(afterMs + 1_000)]).toEqual([runs, true]);
});
