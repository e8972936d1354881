import { describe, expect, test } from "vitest";
import { z } from "zod";
import { fromUtf8 } from "../../base/bytes.ts";
import { State } from "../../chain/state/state.ts";
import { EntryVersions } from "../../src/application/history/entryVersions.ts";
import { application, collection, type DefinedApplication } from "../../src/application/index.ts";
import { encodePayload } from "../../src/application/json.ts";
import { encodeKey } from "../../src/application/key.ts";
import { markUnmigratedVersions } from "../../src/http/history/entryVersionReader.ts";
import { testChain } from "../../tools/sim/testChain.ts";
import { contextOf } from "../fixtures/naiveChain.ts";

const first = application("debts", { debts: collection<number>().versioned(), totals: collection<number>() })
  .operation("set", z.any(), ([key, value], { debts }) => (value === null ? debts.delete(key) : debts.set(key, value)))
  .operation("read", z.any(), ([key, height], { debts }) => debts.asOf(key, { height }))
  .query("at", z.any(), ([key, height], { debts }) => debts.asOf(key, { height }));

/** Each write has a block of its own, from height 1 on. */
const WRITES = [
  ["open", 250],
  ["paid", 7],
  ["paid", 0],
  ["gone", -3],
  ["gone", null],
];
const OLD_FORM = expect.objectContaining({ code: "OLD_FORM" }) as Error;
const toCents = (euros: number): number => 100 * euros;
const converting = first.nextVersion({}, { debts: toCents });
const generating = (history = {}) =>
  first.nextVersion(
    {},
    function* ({ debts }) {
      for (const [key, euros] of debts.entries()) yield debts.set(key, toCents(euros));
    },
    { history },
  );

function begin() {
  const chain = testChain(first, { trusted: true });
  for (const write of WRITES) chain.as().set(write);
  return chain;
}

test("A value passes the converters of all later versions, and of no other, also if its entry is deleted", () => {
  const second = begin().upgrade(converting);
  second.as().set(["open", 5]);
  const { height } = second;
  const chain = second.upgrade(
    converting
      .nextVersion()
      .nextVersion(
        { debts: collection<string>().versioned() },
        { debts: (cents, key) => `${key} ${cents}` },
        { version: 7 },
      ),
  );
  const moments = [
    ["open", 1],
    ["open", height],
    ["paid", 3],
    ["gone", 4],
    ["gone", 5],
  ];
  const values = ["open 25000", "open 5", "paid 0", "gone -300", undefined];
  expect(moments.map((each) => chain.query.at(each))).toEqual(values);
  expect(moments.map((each) => chain.as().read(each).result)).toEqual(values);
  expect([...chain.state.debts.history("gone")]).toMatchObject([
    { deleted: true },
    { applicationVersion: 7, value: "gone -300", original: { applicationVersion: 1, value: -3 } },
  ]);
});

test.each([
  ["throws", (value: number) => "x".repeat(value).length],
  ["gives no JSON", Math.sqrt],
  ["gives nothing", (value: number) => (value < 0 ? (undefined as never) : value)],
])("A value for which the converter %s is marked, until the option history converts it", (_, debts) => {
  const chain = begin().upgrade(first.nextVersion({}, { debts }));
  expect(() => chain.query.at(["gone", 4])).toThrow(OLD_FORM);
  const [, marked] = chain.state.debts.history("gone");
  expect(marked).toMatchObject({ original: { value: -3 }, unconverted: expect.stringContaining("of version 2") });
  expect(marked).not.toHaveProperty("value");
  const fixed = chain.upgrade(first.nextVersion({}, { debts }, { history: { debts: Math.abs } }));
  expect(fixed.query.at(["gone", 4])).toBe(3);
});

describe("A generator", () => {
  test("leaves only the values readable that it has seen and not changed", () => {
    const chain = begin().upgrade(generating());
    for (const moment of [
      ["open", 1],
      ["paid", 2],
      ["gone", 4],
    ])
      expect(() => chain.query.at(moment)).toThrow(OLD_FORM);
    expect(chain.query.at(["paid", 3])).toBe(0);
    chain.as().set(["paid", 1]);
    expect(chain.query.at(["paid", 3])).toBe(0);
  });

  test("takes its converters from the option history", () => {
    expect(
      begin()
        .upgrade(generating({ debts: toCents }))
        .query.at(["paid", 2]),
    ).toBe(700);
    expect(() => generating({ totals: toCents })).toThrow("history of totals");
  });

  test("that only reads a collection leaves its history readable", () => {
    const next = first.nextVersion({}, function* ({ debts, totals }) {
      yield totals.set("count", debts.count());
    });
    expect(begin().upgrade(next).query.at(["gone", 4])).toBe(-3);
  });

  test("that finds no entry may still have changed the form", () => {
    const chain = begin();
    for (const key of ["open", "paid"]) chain.as().set([key, null]);
    expect(() => chain.upgrade(generating()).query.at(["open", 1])).toThrow(OLD_FORM);
  });
});

describe("A history that was written under version 6 of the rules", () => {
  function migrate(next: DefinedApplication<{}, {}, {}>) {
    const state = new State({ get: () => undefined, range: () => [] }, -1);
    state.beginBlock(0);
    const run = (json: unknown, height: number, version: number, rules: number) =>
      fromUtf8(
        next.execute(encodePayload(json), open(), {
          ...contextOf(height, height, 1),
          version,
          rules,
          transactionId: () => `${height}`,
        }),
      );
    const open = () => ({
      get: state.get.bind(state),
      range: state.range.bind(state),
      put: state.put.bind(state),
      delete: state.delete.bind(state),
    });
    next.initialize(null, state, 1);
    for (const [index, set] of WRITES.entries()) run({ set }, index + 1, 1, 6);
    for (const steps = next.prepare(state, next.version, 6, { height: 6, time: 6 }); steps?.next().done === false;);
    return { state, run };
  }

  test("is converted for operations from version 7 on, so old blocks keep their results", () => {
    const { run } = migrate(converting);
    expect(run({ read: ["open", 1] }, 7, 2, 6)).toBe('{"ok":true,"result":250}');
    expect(run({ read: ["open", 1] }, 8, 2, 7)).toBe('{"ok":true,"result":25000}');
  });

  test("gives the present value without a moment only in old blocks", () => {
    const { run } = migrate(converting);
    expect(run({ read: ["open"] }, 7, 2, 6)).toBe('{"ok":true,"result":25000}');
    expect(() => run({ read: ["open"] }, 8, 2, 7)).toThrow("asOf takes");
  });

  test("is marked by the node if the chain's file cannot convert it", () => {
    const listMarks = (next: DefinedApplication<{}, {}, {}>, key: string) => {
      const versions = new EntryVersions(migrate(next).state, "debts", encodeKey(key));
      return markUnmigratedVersions([...versions.newestFirst({})], versions, next.version).map(
        (each) => "unconverted" in each,
      );
    };
    expect(listMarks(converting.nextVersion(), "open")).toEqual([false, true]);
    expect(listMarks(converting, "gone")).toEqual([false, true]);
    expect(listMarks(first.nextVersion(), "paid")).toEqual([false, false]);
  });
});

test("Histories are whole and in the present form from the switch of a background migration on", () => {
  const before = begin();
  for (let index = 0; index < 600; index++) before.state.totals.set(`${index}`, index);
  const next = first
    .nextVersion({ totals: collection<number>().versioned() }, { totals: toCents, debts: toCents })
    .query("all", z.any(), (_, { debts, totals }) =>
      [debts.history("open"), debts.history("paid"), totals.history("98"), totals.history("99")].map((each) => [
        ...each,
      ]),
    )
    .operation("drop", z.any(), (_, { totals }) => totals.delete("99"));
  const chain = before.upgrade(next, { finish: false });
  expect(chain.query.at(["open", 1])).toBe(250);
  while (chain.query.at(["open", 1]) === 250) expect(chain.runPieces(1)).toBe(true);
  chain.as().drop({});
  const atSwitch = chain.query.all({});
  expect(atSwitch.map((versions) => versions.map(({ value }) => value))).toEqual([
    [25_000, 25_000],
    [0, 700],
    [9_800],
    [undefined, 9_900],
  ]);
  for (let hasMore = true; hasMore;) {
    hasMore = chain.runPieces(1);
    expect(chain.query.all({})).toEqual(atSwitch);
  }
});
