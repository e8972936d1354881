/** The trial refuses an upgrade that breaks waiting calls or unfinished jobs, although their inputs stay the same. */
import { describe, expect, test } from "vitest";
import { z } from "zod";
import type { UpgradeTrial } from "../../../src/api/upgrade.ts";
import {
  anybody,
  application,
  type Collection,
  collection,
  fail,
  onlyScheduled,
  repeating,
} from "../../../src/application/index.ts";
import { testChain } from "../../../tools/sim/testing.ts";
import { listFindings, tryCode } from "./trialFixture.ts";

const DAY = 86_400_000;
const MEMBERS = 120;
const none = z.object({});

const defineClub = ({ tick = repeating(DAY) as typeof onlyScheduled } = {}) =>
  application("club", { balances: collection(z.int()).index("amount", (each) => each), bills: collection(z.int()) })
    .genesis(z.null(), (_, { balances, bills }) => {
      // The last member cannot pay, so the job fails there.
      for (let id = 1; id <= MEMBERS; id++) balances.set(`m${100 + id}`, id === MEMBERS ? 0 : 50);
      for (let id = 0; id < 10; id++) bills.set(`b${id}`, id);
    })
    .job("billing", z.object({ byAmount: z.boolean() }), {
      over: ({ byAmount }, { balances }) => (byAmount ? (balances.by("amount") as never) : balances),
      range: ({ byAmount }) => ({ reverse: byAmount }),
      total: { sum: 0, members: 0 },
      each: ([key, balance], { balances }, { input, total }) => {
        if (balance === 0) fail("NO_FUNDS", "the balance is too low");
        if (!input.byAmount) balances.set(key, balance - 10);
        return { sum: total.sum + 10, members: total.members + 1 };
      },
    })
    .operation("bill", z.boolean(), anybody, (byAmount, { billing }) => billing.start("jan", { byAmount }))
    .operation("resume", none, anybody, (_, { billing }) => billing.retry("jan"))
    .operation("close", z.string(), onlyScheduled, (id, { bills }) => bills.get(id) ?? fail("NO_BILL", id))
    .operation("tick", none, tick, () => undefined)
    .operation("start", none, anybody, (_, _state, { schedule, time }) => schedule("tick", time + DAY, "tick", {}))
    .operation("plan", z.array(z.string()), anybody, (ids, _, { schedule, time }) => {
      for (const [at, id] of ids.entries())
        schedule(`close/${id}`, time + DAY + at * 60_000, "close", id, { steps: 10_000_000, deadline: false });
    });

const first = defineClub();
const listLosses = ({ losses = [] }: UpgradeTrial) =>
  losses.filter(({ kind }) => kind === "calls").map(({ name, text }) => `${name}: ${text}`);

/** Makes a version whose generator deletes each entry of a collection, and stores it under the key that `rename` gives. */
const rekey = (name: "balances" | "bills", rename: (key: string) => string, options = {}) =>
  defineClub().upgradeFrom(
    first,
    { balances: "migrated", bills: "migrated" },
    {
      ...options,
      *migrate(state) {
        const entries = state[name] as Collection<number>;
        for (const [key, value] of Array.from(entries.entries())) {
          entries.delete(key);
          yield entries.set(rename(key), value);
        }
      },
    },
  );
const addPrefix = (key: string) => `north/${key}`;

function beginBilling(byAmount = false) {
  const chain = testChain(first, { trusted: true });
  chain.as("ann").bill(byAmount);
  chain.runPieces();
  expect(chain.state.billing.get("jan")).toMatchObject({ status: "failed", entries: MEMBERS - 1 });
  return chain;
}

describe.each([
  ["a collection", false],
  ["an index", true],
])("A failed job over %s", (_, byAmount) => {
  test("A job is lost if its entries get other keys, and its retry processes none", () => {
    const chain = beginBilling(byAmount);
    expect(listFindings("harm", tryCode(first, rekey("balances", addPrefix), chain))).toEqual([
      'it loses:\n  the progress of the job billing "jan": its place in balances, whose entries the migration moves or deletes',
    ]);
    const declared = rekey("balances", addPrefix, { loses: { calls: ["billing"] } });
    expect(listFindings("harm", tryCode(first, declared, chain))).toEqual([]);
    const upgraded = chain.upgrade(declared);
    upgraded.as("ann").resume({});
    upgraded.runPieces();
    expect(upgraded.state.billing.get("jan")).toMatchObject({ entries: MEMBERS - 1, failure: { code: "JOB_CHANGED" } });
    expect(upgraded.state.balances.get("north/m101")).toBe(byAmount ? 50 : 40);
  });

  test.each([
    ["keep their keys", rekey("balances", (key) => key)],
    ["of another collection move", rekey("bills", addPrefix)],
  ])("goes on if the entries %s", (_title, next) => {
    const chain = beginBilling(byAmount);
    expect(listFindings("harm", tryCode(first, next, chain))).toEqual([]);
    const upgraded = chain.upgrade(next);
    upgraded.as("ann").resume({});
    upgraded.runPieces();
    expect(upgraded.state.billing.get("jan")?.failure?.code).toBe("NO_FUNDS");
  });
});

test.each<[string, (total: { sum: number; members: number }) => object, string | undefined]>([
  ["converts a field", ({ sum, members }) => ({ cents: 100 * sum, members }), undefined],
  ["ignores a field", ({ members }) => ({ cents: 0, members }), "the field sum of its total"],
  ["throws", () => fail("NO_RATE", "none"), "its total, whose conversion fails"],
])("The conversion of a total that %s", (_, convert, lost) => {
  const trial = tryCode(first, defineClub().upgradeFrom(first, { billing: convert as never }), beginBilling());
  expect(listLosses(trial)).toEqual(lost ? [expect.stringContaining(`job billing "jan": ${lost}`)] : []);
});

test("A version is not blamed for the total that an earlier one has dropped", () => {
  const second = defineClub().upgradeFrom(first, { billing: ({ members }) => ({ sum: 0, members }) });
  const trial = tryCode(second, defineClub().upgradeFrom(second, {}), beginBilling().upgrade(second));
  expect(listFindings("harm", trial)).toEqual([]);
});

test("A waiting call is lost if it fails only after the migration", () => {
  const chain = testChain(first, { trusted: true });
  chain.as("ann").plan(["missing anyway", "b0", "b1", "b2", "b3", "b4", "b5", "b6", "b7"]);
  const moveOne = (key: string) => key.replace("b7", "north/b7");
  expect(listFindings("harm", tryCode(first, rekey("bills", moveOne), chain))).toEqual([
    expect.stringMatching(/at least 1 of .*\n {2}close\/b7: it succeeds .* fails after it with NO_BILL: b7$/),
    "it loses:\n  stored calls of close",
  ]);
  for (const next of [rekey("bills", moveOne, { loses: { calls: ["close"] } }), rekey("balances", addPrefix)])
    expect(listTrialTexts(tryCode(first, next, chain))).toEqual([]);
});

const listTrialTexts = (trial: UpgradeTrial) => [...listFindings("harm", trial), ...listFindings("unchecked", trial)];

test("The trial counts the calls for which it has no steps left", () => {
  const chain = testChain(first, { trusted: true });
  // Each of these calls fails under both codes, and so costs 20 million steps.
  chain.as("ann").plan(Array.from({ length: 53 }, (_, id) => `missing ${id}`));
  expect(listTrialTexts(tryCode(first, defineClub(), chain))).toEqual([
    expect.stringMatching(/^Not checked: whether 3 of the waiting calls still succeed/),
  ]);
});

test("A waiting call is lost if it stops repeating, also without a new version", () => {
  const chain = testChain(first, { trusted: true });
  const once = () => defineClub({ tick: onlyScheduled });
  expect(listLosses(tryCode(first, once(), chain))).toEqual([]);
  chain.as("ann").start({});
  for (const next of [once(), once().upgradeFrom(first, {})])
    expect(listLosses(tryCode(first, next, chain))).toEqual([
      'tick: the later runs of tick, because calls such as "tick" stop repeating',
    ]);
  expect(listTrialTexts(tryCode(first, defineClub({ tick: repeating(2 * DAY) as never }), chain))).toEqual([]);
});
