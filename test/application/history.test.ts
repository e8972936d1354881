import { describe, expect, test } from "vitest";
import { z } from "zod";
import type { StateView } from "../../chain/execution/application.ts";
import { accounts, approvedBy } from "../../src/accounts/v2/index.ts";
import { application, collection, fail, type Guard, type Key } from "../../src/application/index.ts";
import { encodePayload } from "../../src/application/json.ts";
import { keyOf, testChain } from "../../tools/sim/testChain.ts";
import { contextOf } from "../fixtures/naiveChain.ts";

const TIME = Date.UTC(2026, 0);
const anything = z.any();
const asBob: Guard<unknown, unknown, {}> = { run: (_call, _state, _context, next) => next({}, { author: "bob's" }) };

const define = () =>
  application("assets", { assets: collection<number, Key>().versioned(), plain: collection<number>() })
    .genesis(anything, (_, { assets }) => assets.set("first", 0))
    .operation("set", anything, ([key, value], { assets }) =>
      value === null ? assets.delete(key) : assets.set(key, value),
    )
    .operation("refuse", anything, () => fail("NO", "never"))
    .operation("relay", anything, asBob, (input, _, context) => context.call("set", input))
    .operation("both", anything, (_, { assets }, context) => {
      context.call("relay", ["inner", 1]);
      assets.set("outer", 1);
    })
    .operation("plain", anything, (_, { plain }) => plain.set("a", 1))
    .query("history", anything, ([key, range], { assets }) => [...assets.history(key, range)])
    .query("asOf", anything, ([key, moment], { assets }) => assets.asOf(key, moment));

/** A chain on which the entry `a` gets a value, or is deleted, in each block, one block each second. */
function chainWith(values: readonly (number | null)[]) {
  const chain = testChain(define());
  for (const value of values) {
    chain.time += 1_000;
    chain.as("ann").set(["a", value]);
  }
  return chain;
}

describe("A versioned collection", () => {
  test("keeps each value and deletion with its block, transaction, operation and author", () => {
    const { query } = chainWith([5, null]);
    const facts = { transaction: expect.stringMatching(/^[0-9a-f]{64}$/), operation: "set", author: keyOf("ann") };
    expect(query.history(["a"])).toEqual([
      { number: 2, height: 2, time: TIME + 2_000, ...facts, deleted: true },
      { number: 1, height: 1, time: TIME + 1_000, ...facts, value: 5 },
    ]);
    expect(query.history(["first"])).toEqual([{ number: 1, height: 0, value: 0 }]);
  });

  test("gives an entry as it was at each height and time", () => {
    const { query } = chainWith([5, 6, null, 7, 8]);
    const values = [undefined, 5, 6, undefined, 7, 8, 8];
    for (const [height, value] of values.entries()) {
      const time = TIME + height * 1_000;
      const moments = [{ height }, { time }, { time: time + 999 }];
      expect(moments.map((moment) => query.asOf(["a", moment]))).toEqual([value, value, value]);
    }
    expect(query.asOf(["first", { time: 0 }])).toBe(0);
    expect(() => query.asOf(["a", { time: "Tuesday" }])).toThrow("milliseconds");
  });

  test.each([{}, { time: null }, { at: TIME }, TIME, null])("refuses asOf with %j, which names no moment", (moment) => {
    expect(() => chainWith([5]).query.asOf(["a", moment])).toThrow("asOf takes { height } or { time }");
  });

  test("pages through versions, the newest first", () => {
    const { query } = chainWith([1, 2, 3, 4, 5]);
    const ranges = [
      { limit: 2 },
      { before: 4, limit: 2 },
      { before: 2, limit: 2 },
      { before: 1 },
      { height: 2, before: 9 },
    ];
    const pages = ranges.map((range) => query.history(["a", range]).map(({ number }) => number));
    expect(pages).toEqual([[5, 4], [3, 2], [1], [], [2, 1]]);
  });

  test("gets one version from a transaction, and none from a failure or a write that changes nothing", () => {
    const chain = chainWith([null, 1, 1]);
    chain.submit([{ set: ["a", 2] }, { set: ["a", 3] }]);
    expect(() => chain.submit([{ set: ["a", 4] }, { refuse: {} }])).toThrow("never");
    chain.submit({ set: ["a", 5] });
    expect(chain.query.history(["a"]).map(({ value }) => value)).toEqual([5, 3, 1]);
  });

  test("names the nested operation and its principal, and then the calling operation again", () => {
    const chain = chainWith([]);
    chain.as("ann").both({});
    expect(chain.query.history(["inner"])).toMatchObject([{ operation: "set", author: "bob's" }]);
    expect(chain.query.history(["outer"])).toMatchObject([{ operation: "both", author: keyOf("ann") }]);
  });

  test("keeps the versions of keys apart when one key begins with the other", () => {
    const chain = chainWith([1, 2]);
    chain.as().set([["a", 1], 9]);
    expect(chain.query.history(["a"]).map(({ value }) => value)).toEqual([2, 1]);
    expect(chain.query.history([["a", 1]])).toMatchObject([{ number: 1, value: 9 }]);
  });

  test("refuses a key whose versions nobody could ask a proof of", () => {
    const chain = chainWith([]);
    chain.as().set(["k".repeat(1_013), 1]);
    expect(() => chain.as().set(["k".repeat(1_014), 1])).toThrow("at most 1015");
  });

  test("cannot lose its history in a later version, or share the name of its history", () => {
    expect(() => define().nextVersion({ assets: collection() })).toThrow("add .versioned()");
    const without = application("assets", {}).after(define());
    expect(() => without.parts({ assets: collection() })).toThrow("add .versioned()");
    expect(() => define().parts({ assets_history: collection() })).toThrow("the history of assets has this name");
    const own = application("assets", { assets_history: collection() });
    expect(() => application("assets", { assets: collection().versioned() }).after(own)).toThrow("has this name");
  });
});

test("The version of an approved operation names that operation and the key that asked for it", () => {
  const admins = { ann: keyOf("ann"), bob: keyOf("bob") };
  const chain = testChain(
    application("assets", { assets: collection<number>().versioned() })
      .use(accounts({ roles: [] }))
      .operation("sell", anything, approvedBy({ role: "admin", count: 2 }), (_, { assets }) => assets.set("a", 1)),
    { initialState: { organisations: { north: { title: "North", admins } } } },
  );
  chain.as("bob").approve({ request: chain.as("ann").sell({}).result.request });
  expect([...chain.state.assets.history("a")]).toMatchObject([{ operation: "sell", author: keyOf("ann"), height: 2 }]);
});

test("An upgrade begins the history of a collection, and records what it converts in one that has a history", () => {
  const chain = chainWith([1]);
  chain.as().plain({});
  chain.time += 1_000;
  const next = chain.upgrade(
    define()
      .nextVersion(
        { plain: collection<number>().versioned(), fresh: collection<number>().versioned() },
        { assets: (value) => 10 * value, plain: (value) => value + 1 },
      )
      .query("was", anything, (moment, { plain }) => [plain.asOf("a", moment), [...plain.history("a")]])
      .query("freshWas", anything, (moment, { fresh }) => fresh.asOf("a", moment)),
  );
  const migrated = { height: next.height, time: chain.time, applicationVersion: 2 };
  expect(next.query.history(["a"])).toEqual([
    { number: 2, ...migrated, value: 10 },
    expect.objectContaining({ value: 10, original: { applicationVersion: 1, value: 1 } }),
  ]);
  expect(next.query.history(["first"])).toHaveLength(1);
  expect(next.query.was({ time: chain.time })).toEqual([2, [{ number: 1, ...migrated, value: 2 }]]);
  for (const moment of [{ time: chain.time - 1 }, { height: next.height - 1 }]) {
    expect(() => next.query.was(moment)).toThrow(expect.objectContaining({ code: "BEFORE_HISTORY" }));
    expect(next.query.freshWas(moment)).toBeUndefined();
  }
});

describe("The costs of history", () => {
  /** A state that counts its reads and writes, and has no ranges. */
  function counting() {
    const [entries, counts] = [new Map<string, Uint8Array>(), { reads: 0, writes: 0 }];
    const state = {
      get: (key: string) => (counts.reads++, entries.get(key)),
      range: (): ReturnType<StateView["range"]> => expect.unreachable("a range is read"),
      put: (key: string, value: Uint8Array) => void (counts.writes++, entries.set(key, value)),
      delete: (key: string) => void (counts.writes++, entries.delete(key)),
    };
    const assets = define();
    assets.initialize(null, state, 1);
    const submit = (json: unknown, height: number): unknown =>
      assets.execute(encodePayload(json), state, { ...contextOf(height, height, 1), transactionId: () => `${height}` });
    const costOf = (run: () => unknown) => {
      Object.assign(counts, { reads: 0, writes: 0 });
      run();
      return { ...counts };
    };
    return { submit, costOf, view: assets.view(state) };
  }

  test(
    "An entry with 100,000 versions takes the reads and writes of a small one, and 17 reads for a search",
    { tags: ["slow"] },
    () => {
      const { submit, costOf, view } = counting();
      for (let height = 1; height <= 100_000; height++) submit({ set: ["large", height] }, height);
      for (let height = 1; height <= 40; height++) submit({ set: ["small", height] }, height);
      for (const key of ["small", "large"]) {
        expect(costOf(() => [...view.assets.history(key, { limit: 20 })]).reads).toBe(21);
        expect(costOf(() => [...view.assets.history(key, { limit: 20, before: 30 })]).reads).toBe(21);
        expect(costOf(() => submit({ set: [key, 0] }, 100_001))).toEqual({ reads: 2, writes: 4 });
      }
      // The count, the beginning of the history and the version itself are three more reads.
      for (const time of [1, 31_415, 100_000])
        expect(costOf(() => expect(view.assets.asOf("large", { time })).toBe(time)).reads).toBeLessThanOrEqual(17 + 3);
    },
  );

  test("A collection without history has no further read or write, and no such methods", () => {
    const { submit, costOf, view } = counting();
    expect(costOf(() => submit({ plain: {} }, 1))).toEqual({ reads: 0, writes: 1 });
    expect(view.plain).not.toHaveProperty("history");
  });
});
