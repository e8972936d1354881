/** Jobs as the author of an application meets them, in `testChain` and `simulate`. */
import { describe, expect, it } from "vitest";
import { z } from "zod";
import { collection, fail } from "../../../src/application/index.ts";
import { State } from "../../../chain/state/state.ts";
import { checkScheduledCallRunnable, listJobs } from "../../../src/application/jobs/jobRecords.ts";
import { TestChain } from "../../../tools/sim/testChain.ts";
import { simulate, testChain } from "../../../tools/sim/testing.ts";
import { SeededRandom } from "../../../tools/sim/world/seededRandom.ts";
import { done, type Item, ledger, range, visit } from "./ledger.ts";

const open = (count: number, trusted = true) => testChain(ledger, { initialState: count, trusted });
type Chain = ReturnType<typeof open>;
const failing = (code: string) => expect.objectContaining({ code }) as Error;
const add = (numbers: Iterable<number>) => [...numbers].reduce((sum, each) => sum + each, 0);

function expectOneVisitEach({ state }: { state: Pick<Chain["state"], "visits" | "sums"> }, count: number): void {
  expect([...state.visits.entries()]).toEqual(Array.from({ length: count }, (_, key) => [key, 1]));
  expect(state.sums.get("a")).toEqual([(count * (count - 1)) / 2]);
}

it("Isolated and trusted code divide a job into the same pieces", { tags: ["slow"] }, () => {
  const [isolated, trusted] = [false, true].map((isTrusted) => {
    const chain = open(400, isTrusted);
    chain.as().start({ job: "byKey" });
    expect(chain.runPieces(1)).toBe(true);
    const entries = chain.state.visits.count();
    expect(chain.query.progress({ job: "byKey" })).toMatchObject({ status: "running", entries });
    expect(chain.runPieces()).toBe(false);
    expectOneVisitEach(chain, 400);
    expect(chain.query.progress({ job: "byKey" })).toBeUndefined();
    return chain.ran.map((each) => each.ok && each.result);
  });
  expect(isolated).toEqual(trusted);
});

it.each<[string, boolean, Partial<Item>, Partial<Item>]>([
  ["the steps of isolated code", false, { loops: 50_000 }, { loops: 1_000_000 }],
  ["the steps of trusted code", true, { loops: 300_000 }, { loops: 900_000 }],
  ["operations on the state", true, { reads: 150 }, { reads: 99_900 }],
  ["bytes of the state", true, { padding: "x".repeat(20_000) }, { padding: "x".repeat(10_000), reads: 6_670 }],
  ["the size of a receipt", true, { eventLength: 3_000 }, { eventLength: 32_000 }],
  ["scheduled calls", true, { calls: 5 }, { calls: 999 }],
])(
  "Entries that exceed the limit on %s only together do not fail a job",
  { tags: ["slow"] },
  (_, trusted, usual, large) => {
    const chain = open(0, trusted);
    for (let key = 0; key < 6; key++) chain.state.items.set(key, { rank: 0, ...(key === 4 ? large : usual) });
    chain.as().start({ job: "byKey" });
    chain.runPieces();
    expect(chain.ran.filter(({ ok }) => !ok)).toEqual([]);
    expectOneVisitEach(chain, 6);
  },
);

it.each(["byKey", "byRank"] as const)(
  "The job %s stops at a failing entry, names it, and goes on from there",
  { tags: ["slow"] },
  (job) => {
    const chain = open(12, false);
    chain.as().put({ key: 7, item: { rank: 7, isBad: true } });
    chain.as().start({ job });
    expect(chain.as().resume({ job }).result).toBe(false);
    chain.runPieces();
    const failure = { code: "BAD", message: "the item is bad (at items 7)" };
    expect(chain.query.progress({ job })).toMatchObject({ status: "failed", entries: 7, failure });
    expect(chain.failed).toEqual([{ key: `cairn/job/${job}/a`, ...failure }]);
    expect(() => chain.as().start({ job })).toThrow(failing("JOB_EXISTS"));

    chain.as().put({ key: 7, item: { rank: 7 } });
    chain.state.sums.set("blocked", []);
    expect(chain.as().resume({ job }).result).toBe(true);
    chain.runPieces();
    expect(chain.failed).toMatchObject([{ message: "no sum is taken (at the end)" }]);

    chain.state.sums.delete("blocked");
    chain.as().resume({ job });
    chain.runPieces();
    expectOneVisitEach(chain, 12);
    expect(chain.failed).toEqual([]);
  },
);

it("A job that is cancelled and started again begins anew, with its new range", { tags: ["slow"] }, () => {
  const chain = open(300);
  const job = "byRank";
  chain.as().start({ job });
  chain.runPieces(1);
  const before = add(chain.state.visits.values());
  chain.submit([{ stop: { job } }, { start: { job, limit: 290 } }]);
  chain.runPieces();
  expect(add(chain.state.visits.values())).toBe(before + 290);
  expect(chain.state.sums.get("a")).toHaveLength(1);
  expect(chain.as().stop({ job }).result).toBe(false);
});

it("Jobs visit an entry that moves behind their cursors within their range", () => {
  const next = ledger.nextVersion().job("byRank", range, {
    over: (_, { items }) => items.by("rank"),
    range: () => ({ from: [-10] }),
    total: { sum: 0 },
    each: ([[rank, key], value], state, context) => done(rank + visit(key, value, state, context), state, context),
  });
  const chain = open(0).upgrade(next);
  const move = (key: number, rank: number) => chain.as().put({ key, item: { rank, reads: 900 } });
  for (let key = 0; key < 6; key++) move(key, 100 * key);
  for (const id of "ab") chain.as().start({ job: "byRank", id });
  chain.runPieces(2);
  for (const key of [0, 1, 2]) move(key, -10);
  move(3, -11);
  chain.as().remove({ key: 1 });
  chain.as().stop({ job: "byRank", id: "a" });
  move(4, -10);
  while (!chain.state.visits.has(4)) expect(chain.runPieces(1)).toBe(true);
  move(2, 700);
  chain.runPieces();
  expect(chain.state.sums.get("b")).toEqual([0, 500 + 5, -10 + 4, 700 + 2]);
});

it("A node lists a job and checks it against a version, and nothing of it stays in the state", () => {
  const state = new State({ get: () => undefined, range: () => [] }, 0);
  const shared = { state, height: 0, blockTime: 5, transactionBytes: 999, trusted: true, transactions: new WeakMap() };
  const chain = new TestChain(ledger, shared, 5);
  for (let key = 0; key < 4; key++) chain.state.items.set(key, { rank: key, reads: 900 });
  for (const id of "ab") chain.as().start({ job: "byRank", id });
  chain.runPieces(2);
  expect(listJobs(state, 1)).toEqual([
    { name: "byRank", id: "a", key: "cairn/job/byRank/a", status: "running", entries: 1, startedAt: 5 },
  ]);
  const definition = { total: { sum: 0 }, each: () => undefined };
  const next = ledger.nextVersion().job("byRank", range, { ...definition, over: (_, { visits }) => visits });
  const payload = JSON.stringify(chain.scheduled[0]?.operation);
  expect(checkScheduledCallRunnable(next, state, payload, 1, 0)).toBeUndefined();
  expect(checkScheduledCallRunnable(next, state, payload, 2, 0)?.message).toContain("it began with other entries");
  chain.as().put({ key: 3, item: { rank: -1 } });
  chain.as().stop({ job: "byRank", id: "b" });
  chain.runPieces();
  expect(state.range("\0job/", "\0job0", 9)).toEqual([]);
});

it("Neither a transaction nor a key from a user reaches the pieces of a job", () => {
  const chain = open(3);
  const id = "cairn/job/byKey/a";
  chain.as().start({ job: "byKey" });
  expect(chain.as().cancel({ id }).result).toBe(false);
  expect(() => chain.as().plan({ id, at: 0, name: "remind" })).toThrow(failing("INVALID_SCHEDULE"));
  const piece = { "cairn.job": { name: "byKey", id: "a", input: {} } };
  expect(() => chain.submit(piece as never)).toThrow(failing("NOT_SCHEDULED"));
  expect(() => chain.as().start({ job: "byKey", id: "é".repeat(65) })).toThrow("at most 128 bytes");
  chain.runPieces();
  expectOneVisitEach(chain, 3);
});

it("A job that cancels itself stops after that entry, and its events keep the total of their entry", () => {
  const next = ledger.nextVersion().job("byRank", range, {
    over: (_, { items }) => items,
    total: { sum: 0 },
    each: ([key], state, { id, total }) => {
      total.sum += key;
      state.noted(total as never);
      if (key === 2) state.byRank.cancel(id);
    },
  });
  const chain = open(9).upgrade(next);
  chain.as().start({ job: "byRank" });
  chain.runPieces();
  expect(chain.ran).toMatchObject([{ events: [0, 1, 3].map((sum) => ({ noted: { sum } })) }]);
  expect(chain.state.byRank.get("a")).toBeUndefined();
});

describe("an upgrade during a job", () => {
  function openHalfDone(job: "byKey" | "byRank", count = 400): Chain {
    const chain = open(count);
    chain.as().start({ job });
    expect(chain.runPieces(1)).toBe(true);
    return chain;
  }

  it("Each version that replaces the job converts its total once", { tags: ["slow"] }, () => {
    const second = ledger.nextVersion().job("byKey", range, {
      over: (_, { items }) => items,
      total: { sum: 0 },
      migrate: (sum) => ({ sum }),
      each: () => undefined,
    });
    const third = second.nextVersion().job("byKey", range, {
      over: (_, { items }) => items,
      total: 0,
      migrate: ({ sum }) => 100 * sum,
      each: ([key, value], state, context) => context.total + 100 * visit(key, value, state, context),
      done: (cents, state, context) => done(cents / 100, state, context),
    });
    const chain = openHalfDone("byKey", 900).upgrade(second).upgrade(third);
    chain.runPieces();
    expectOneVisitEach(chain, 900);
  });

  it.each([200, 700])(
    "An index of %i entries gets another order, and the job still visits each once",
    { tags: ["slow"] },
    (count) => {
      const items = collection<Item, number>().index("rank", ({ rank }) => -rank);
      const chain = openHalfDone("byRank", count).upgrade(ledger.nextVersion({ items }), { finish: false });
      chain.runPieces();
      expectOneVisitEach(chain, count);
    },
  );

  it("A job whose cursor would belong to other entries fails", () => {
    const next = ledger.nextVersion().job("byKey", range, {
      over: (_, { items }) => items,
      range: () => ({ reverse: true }),
      total: 0,
      each: () => 0,
    });
    const chain = openHalfDone("byKey").upgrade(next);
    chain.runPieces();
    expect(chain.failed).toMatchObject([{ code: "JOB_CHANGED" }]);
  });

  it("The setUp of a version can start a job", { tags: ["slow"] }, () => {
    const next = ledger
      .nextVersion()
      .job("purge", z.null(), { over: (_, { items }) => items, each: ([key], { items }) => items.delete(key) })
      .setUp(({ purge }) => purge.start("all", null));
    expect(open(300).upgrade(next).state.items.count()).toBe(0);
  });
});

describe("testChain with a migration in the background", () => {
  const next = ledger.nextVersion({}, { items: (item) => (item.isBad ? fail("BAD", "it is bad") : { rank: -1 }) });

  it("The state shows no entry in the old form between the pieces", () => {
    const chain = open(600).upgrade(next, { finish: false });
    const seen = new Set<unknown>();
    while (chain.runPieces(1)) {
      try {
        seen.add(chain.state.items.get(599)?.rank);
      } catch (error) {
        seen.add((error as Error).message);
      }
    }
    expect([...seen]).toEqual([expect.stringContaining("another version serves"), -1]);
  });

  it("A failed migration throws, names its entry, and leaves the state as it was", { tags: ["slow"] }, () => {
    const chain = open(600);
    chain.as().put({ key: 550, item: { rank: 0, isBad: true } });
    expect(() => chain.upgrade(next)).toThrow("550");
    expect(chain.failed).toEqual([]);
    chain.as().remove({ key: 550 });
    expect(chain.upgrade(next).state.items.by("rank", -1).count()).toBe(599);
  });
});

for (let seed = 0; seed < 15; seed++)
  it(
    `Among random writes, failures and upgrades, a job repeats no entry and skips none that stays in its range: seed ${seed}`,
    { tags: seed < 2 ? [] : ["slow"] },
    () => {
      const dice = new SeededRandom(seed);
      const job = (["byKey", "byRank", "even"] as const)[seed % 3] ?? "byKey";
      let [application, chain] = [ledger, open(0)];
      const draw = (): Item => ({ rank: dice.below(90), reads: dice.pick([0, 0, 50, 400]), isBad: dice.chance(0.05) });
      for (let key = 0; key < 100; key++) if (dice.chance(0.8)) chain.state.items.set(key, draw());
      const owed = new Set([...chain.state.items.keys()].filter((key) => job !== "even" || key % 2 === 0));
      chain.as().start({ job, reverse: dice.chance(0.5) });
      for (let progress; (progress = chain.query.progress({ job })) !== undefined; chain.runPieces(1)) {
        expect(progress.entries).toBe(chain.state.visits.count());
        if (progress.failure !== undefined) {
          const bad = Number(/at items (\d+)/.exec(progress.failure.message)?.[1]);
          const item = chain.state.items.get(bad) as Item;
          expect(item.isBad).toBe(true);
          chain.submit([{ put: { key: bad, item: { ...item, isBad: false } } }, { resume: { job } }]);
        }
        const [key, isRemoved] = [dice.below(100), dice.chance(0.3)];
        chain.submit(isRemoved ? { remove: { key } } : { put: { key, item: draw() } });
        if (isRemoved) owed.delete(key);
        if (dice.chance(0.1)) chain = chain.upgrade((application = application.nextVersion()));
      }
      const { visits, sums } = chain.state;
      expect([...owed].filter((key) => !visits.has(key))).toEqual([]);
      expect(new Set(visits.values())).toEqual(new Set([1]));
      expect(sums.get("a")).toEqual([add(visits.keys())]);
    },
  );

it("simulate runs jobs, failures and repeating calls among its faults", { tags: ["slow"] }, () => {
  let sum: number | undefined;
  simulate(ledger, {
    seeds: 1,
    durationMs: 3_000,
    diagram: null,
    initialState: 12,
    next: (_, __, { items, visits, runs }, time) => {
      if (!items.has(12)) return { put: { key: 12, item: { rank: 0, isBad: true } } };
      // The first run is due at once, and is one of those that succeed.
      if (!runs.has("odd")) return { plan: { id: "odd", at: time - (time % 4_000) - 2_000, name: "tick" } };
      if (!visits.has(11)) return { start: { job: "byKey" } };
      return [{ put: { key: 12, item: { rank: 0 } } }, { resume: { job: "byKey" } }];
    },
    invariant: ({ sums }) => void (sum ??= sums.get("a")?.[0]),
  });
  expect(sum).toBe(78);
});
