import { expect, test } from "vitest";
import { z } from "zod";
import { accounts, approvedBy, keepRequests } from "../../src/accounts/v2/index.ts";
import { anybody, application, collection } from "../../src/application/index.ts";
import { collectDefinitionNames } from "../../src/governance/codeChange.ts";
import { keyOf, testChain } from "../../tools/sim/testing.ts";

const trusted = { trusted: true };
const shop = (parts = {}) =>
  application("shop", {
    prices: collection<number>()
      .index("price", (price) => price)
      .versioned(),
    ...parts,
  }).operation("price", z.tuple([z.string(), z.int()]), anybody, ([id, price], { prices }) => prices.set(id, price));
const notes = () => ({ notes: collection<string>() });

test("Each upgrade converts entries, indexes and history once, and inherits no operation", () => {
  const first = shop().operation("old", z.null(), () => 1);
  const second = shop().upgradeFrom(first, { prices: (price) => 10 * price });
  const chain = testChain(first, trusted);
  for (const price of [1, 2]) chain.as("ann").price(["a", price]);
  const { prices } = chain.upgrade(second).upgrade(shop().upgradeFrom(second, {})).state;
  expect([...prices.by("price").keys()]).toEqual([[20, "a"]]);
  expect([...prices.history("a")].map(({ value }) => value).sort((a, b) => a - b)).toEqual([10, 20, 20]);
  expect(Object.keys(second.describe().operations)).toEqual(["price"]);
});

test("A generator renames a collection, and leaves the history of the others readable", () => {
  const first = shop(notes());
  const chain = testChain(first, trusted);
  chain.state.notes.set("a", "kept");
  for (const price of [1, 2]) chain.as("ann").price(["a", price]);
  function* migrate(state) {
    for (const [id, note] of state.notes.entries()) yield state.remarks.set(id, note);
  }
  const { state } = chain.upgrade(
    shop({ remarks: collection() }).upgradeFrom(first, { notes: "removed" }, { migrate }),
  );
  expect(state.remarks.get("a")).toBe("kept");
  expect([...state.prices.history("a")].map(({ value }) => value).sort((a, b) => a - b)).toEqual([1, 2]);
});

test("A setUp after upgradeFrom runs in that upgrade alone", () => {
  const first = shop();
  const second = shop()
    .upgradeFrom(first, {})
    .setUp(({ prices }) => prices.set("runs", (prices.get("runs") ?? 0) + 1));
  expect(testChain(second, trusted).state.prices.has("runs")).toBe(false);
  const chain = testChain(first, trusted).upgrade(second).upgrade(shop().upgradeFrom(second, {}));
  expect(chain.state.prices.get("runs")).toBe(1);
});

const summing = (options = {}) =>
  shop()
    .job("sum", z.null(), {
      over: (_, { prices }) => prices,
      total: 1,
      each: () => undefined,
      done: (total, { prices }) => prices.set("sum", total),
      ...options,
    })
    .operation("begin", z.int(), (count, { prices, sum }) => {
      for (let id = 0; id < count; id++) prices.set(`${id}`, 1);
      sum.start("all", null);
    });

test("The total of an unfinished job is converted once", () => {
  const first = summing();
  const second = summing().upgradeFrom(first, { sum: (total) => 100 * total });
  const chain = testChain(first, trusted);
  chain.as("ann").begin(3);
  const third = chain.upgrade(summing().upgradeFrom(second, {}));
  third.runPieces();
  expect(third.state.prices.get("sum")).toBe(100);
});

test("keepRequests holds for the upgrades that have it", () => {
  const organisations = { north: { title: "North", admins: { ann: keyOf("ann"), bob: keyOf("bob") } } };
  const paying = () =>
    shop()
      .use(accounts({ inbox: true, organisations }))
      .operation("pay", z.object({ id: z.int() }), approvedBy({ count: 2 }), () => "paid");
  let version = paying();
  let chain = testChain(version, trusted);
  for (const keeps of [true, false, true]) {
    const { request } = chain.as("ann").pay({ id: version.version }).result;
    version = paying().upgradeFrom(version, {});
    chain = chain.upgrade(keeps ? version.use(keepRequests()) : version);
    expect(chain.query.requestStatus({ request }).status).toBe(keeps ? "waiting" : "expired");
  }
});

const withoutNotes = () => shop().upgradeFrom(shop(notes()), { notes: "removed" });

test("Proposals count a removed collection as gone from its upgrade on, while readers still find it", () => {
  const third = shop().upgradeFrom(withoutNotes(), {});
  const hasNotes = (version: number) => collectDefinitionNames(third.describe(version), "collections").has("notes");
  expect([1, 2, 3].map(hasNotes)).toEqual([true, false, false]);
  expect(third.describe().collections).toContain("notes");
});

test.each([
  ["a collection that is gone", () => shop().upgradeFrom(shop(notes()), {}), /notes: "removed"/],
  ["the name of a removed collection", () => shop(notes()).upgradeFrom(withoutNotes(), {}), /another one/],
  ["a misspelt collection", () => shop().upgradeFrom(shop(), { prizes: Number }), /no such collection/],
  ["a missing generator", () => shop().upgradeFrom(shop(), { prices: "migrated" }), /option migrate/],
  ["a converter beside a generator", () => shop().upgradeFrom(shop(), { prices: Number }, { migrate: Array }), /too/],
  ["a setUp that would repeat", () => shop().setUp(Array).upgradeFrom(shop(), {}), /every upgrade/],
  ["a job's migrate that would repeat", () => summing({ migrate: Number }).upgradeFrom(summing(), {}), /every upgrade/],
  ["a version that inherits", () => shop().nextVersion().upgradeFrom(shop(), {}), /without nextVersion/],
])("upgradeFrom refuses %s", (_, define, message) => expect(define).toThrow(message));
