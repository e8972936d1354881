import { describe, expect, test } from "vitest";
import { z } from "zod";
import type { Application, RecoveryPoint } from "../../chain/execution/application.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { State } from "../../chain/state/state.ts";
import { application, collection, type Collection } from "../../src/application/index.ts";
import { encodePayload } from "../../src/application/json.ts";
import { listStrandedHistories } from "../../src/node/trial/strandedHistories.ts";
import { contextOf } from "../fixtures/naiveChain.ts";

type Pair = readonly [string, string];
type Holdings = Collection<number, Pair>;

/** Defines a version with one versioned collection for each name. Its calls take the name first. */
function define(names = ["holdings"], key: Pair = ["account", "fund"]) {
  const parts = Object.fromEntries(names.map((name) => [name, collection<number, Pair>({ key }).versioned()]));
  return application("desk", parts)
    .operation("set", z.any(), ([at, units], { holdings }) =>
      units === null ? holdings!.delete(at) : holdings!.set(at, units),
    )
    .query("at", z.any(), ([name, at, moment], state) => state[name]!.asOf(at, moment))
    .query("all", z.any(), (at, { holdings }) => [...holdings!.history(at)]);
}

const upgrade = (next: ReturnType<typeof define>, previous: Application, changes: object, options: object = {}) =>
  next.upgradeFrom(previous as never, changes as never, options as never);

function* swapKeys({ holdings }: { holdings: Holdings }) {
  const entries = [...holdings.entries()];
  for (const [key] of entries) yield holdings.delete(key);
  for (const [[one, other], units] of entries) yield holdings.set([other, one], units);
}

function* rename({ holdings, positions }: { holdings: Holdings; positions: Holdings }) {
  for (const [key, units] of holdings.entries()) {
    positions.set(key, units);
    yield holdings.delete(key);
  }
}

const first = define();
const MIGRATED = { holdings: "migrated" };
const history = { holdings: (units: number) => units };
const ANN: Pair = ["ann", "euro"];
const BOB: Pair = ["bob", "euro"];
/** Each write has a block of its own, from height 1 on. */
const WRITES = [
  [ANN, 100],
  [BOB, 5],
  [BOB, null],
];
const EMPTIED = [...WRITES, [ANN, null]];
const UPGRADE_HEIGHT = 10;

/** Runs the writes under the first version, and then upgrades to a later one. */
function run(next: Application, writes: readonly unknown[] = WRITES, rules = RULES_VERSION) {
  const open = () => {
    const state = new State({ get: () => undefined, range: () => [] }, -1);
    state.beginBlock(0);
    first.initialize(null, state, 1);
    for (const [index, set] of writes.entries()) {
      const context = { ...contextOf(index + 1, index + 1, 1), rules, transactionId: () => `${index}` };
      first.execute(encodePayload({ set }), state, context);
    }
    return state;
  };
  const [stored, state] = [open(), open()];
  const place = { height: UPGRADE_HEIGHT, time: UPGRADE_HEIGHT };
  for (const steps = next.prepare?.(state, next.version, rules, place); steps?.next().done === false;);
  const context = { ...place, now: place.time, version: next.version, rules };
  const ask = (name: string, input: unknown, recovery?: RecoveryPoint): unknown => {
    try {
      const answer = next.ask?.(name, input, state, { ...context, recovery });
      return answer?.ok ? answer.value : answer;
    } catch (error) {
      return (error as { code: string }).code;
    }
  };
  const inForce = { application: first, state: stored, context: { ...context, version: 1 } };
  return {
    ask,
    at: (key: Pair, height: number, name = "holdings") => ask("at", [name, key, { height }]),
    stranded: listStrandedHistories({ application: next, state, context }, stored, () => inForce).map(
      ({ collection: name, why }) => `${name}: ${why}`,
    ),
  };
}

const NEW_KEYS = [expect.stringContaining("holdings: its entries get new keys")];

describe("A migration that changes the keys", () => {
  const second = upgrade(define(), first, MIGRATED, { migrate: swapKeys, history });

  test.each([
    ["at once", second],
    ["after a further version", upgrade(define(), second, { holdings: (units: number) => units })],
  ])("makes every read of an earlier moment fail, %s", (_, next) => {
    const { at, ask, stranded } = run(next);
    expect([at(["euro", "ann"], 1), at(["euro", "bob"], 2), at(ANN, 1)]).toEqual(Array(3).fill("BEFORE_HISTORY"));
    expect(ask("at", ["holdings", ["euro", "ann"], { time: 9 }])).toBe("BEFORE_HISTORY");
    expect([at(["euro", "ann"], UPGRADE_HEIGHT), at(ANN, UPGRADE_HEIGHT)]).toEqual([100, undefined]);
    expect(stranded).toEqual(NEW_KEYS);
  });

  test("A history omits the values that another entry had under the same key", () => {
    const { ask } = run(second, [...WRITES, [["euro", "ann"], 7]]);
    const versions = ask("all", ANN) as object[];
    expect(versions).toMatchObject([{ value: 7 }, { deleted: true }, { original: { value: 100 } }]);
    expect(versions[2]).not.toHaveProperty("value");
  });

  test("writes the state of release 0.8.0 under rules 8, and the trial still notices", () => {
    const { at, stranded } = run(second, WRITES, 8);
    expect(at(["euro", "ann"], 1)).toBeUndefined();
    expect(stranded).toEqual(NEW_KEYS);
  });

  test.each([
    ["the names of the key move", upgrade(define(["holdings"], ["fund", "account"]), first, {})],
    ["its generator has no converter beside it", upgrade(define(), first, MIGRATED, { migrate: swapKeys })],
  ])("is noticed in a collection that has only a past, if %s", (_, next) => {
    const { at, stranded } = run(next, EMPTIED);
    expect(at(["euro", "ann"], 1)).toBe("BEFORE_HISTORY");
    expect(stranded).toEqual(NEW_KEYS);
  });
});

test.each([[WRITES], [EMPTIED]])("A renamed collection has its past only under the old name", (writes) => {
  const { at, stranded } = run(
    upgrade(define(["positions"]), first, { holdings: "removed" }, { migrate: rename }),
    writes,
  );
  expect(at(ANN, 1, "positions")).toBe("BEFORE_HISTORY");
  expect([at(ANN, 1), at(ANN, UPGRADE_HEIGHT)]).toEqual([100, "NO_HISTORY"]);
  expect(stranded).toEqual([expect.stringContaining("holdings: it is removed")]);
});

test("New names in a key, a new collection and the entries of setUp leave the past readable", () => {
  function* migrate({ holdings }: { holdings: Holdings }) {
    yield holdings.set(ANN, 1);
  }
  const next = upgrade(define(["holdings", "fees"], ["owner", "fund"]), first, MIGRATED, { migrate, history }).setUp(
    ({ holdings }) => holdings!.set(["bank", "euro"], 1),
  );
  const { at, stranded } = run(next);
  expect([at(ANN, 1), at(BOB, 2), at(["bank", "euro"], 1), at(ANN, 1, "fees")]).toEqual([100, 5, undefined, undefined]);
  expect(stranded).toEqual([]);
});

test("The trial finds the value of a deleted entry on which a converter fails", () => {
  const next = upgrade(define(), first, { holdings: (units: number) => "x".repeat(units - 10).length });
  expect(run(next).stranded).toEqual([expect.stringMatching(/bob.*the converter of version 2 fails/)]);
});

test.each([
  [{ height: 2 }, "AMBIGUOUS_HEIGHT"],
  [{ applicationHeight: 2 }, 5],
  [{ time: 1 }, undefined],
  [{ time: 2 }, 6],
])("After a recovery that has set the clock back to 2, the moment %o gives %s", (moment, expected) => {
  const { ask } = run(first, [
    [ANN, 1],
    [BOB, 5],
    [BOB, 6],
  ]);
  expect(ask("at", ["holdings", BOB, moment], { height: 3, time: 2 })).toBe(expected);
});
