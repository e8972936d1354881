/** The trial refuses an upgrade that loses stored data, unless its source declares the loss. */
import { describe, expect, test } from "vitest";
import { z } from "zod";
import * as v1 from "../../../src/accounts/v1/index.ts";
import { accounts, allow, approvedBy, keepRequests } from "../../../src/accounts/v2/index.ts";
import type { UpgradeTrial } from "../../../src/api/upgrade.ts";
import {
  anybody,
  application,
  type Collection,
  collection,
  fail,
  onlyScheduled,
} from "../../../src/application/index.ts";
import { describeRefusingFindings } from "../../../src/cli/producers/formatUpgradeTrials.ts";
import { listTrialFindings } from "../../../src/governance/trialFindings.ts";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";
import { foundState, listFindings, tryCode } from "./trialFixture.ts";

const listLosses = ({ losses = [] }: UpgradeTrial) => losses.map(({ kind, name }) => `${kind} ${name}`);
const describeRefusal = (trial: UpgradeTrial) =>
  describeRefusingFindings(listTrialFindings("it", [{ node: "a", trial }]).filter(({ kind }) => kind === "harm"));

/** Checks the losses of an upgrade, and that it passes exactly if it has the declaration which its refusal prints. */
function expectLosses(tryWith: (options: { loses?: never }) => UpgradeTrial, expected: readonly string[]): void {
  const trial = tryWith({});
  expect([trial.because, listLosses(trial)]).toEqual([undefined, expected]);
  if (expected.length === 0) return expect(listFindings("harm", trial)).toEqual([]);
  const printed = describeRefusal(trial).split("\n").at(-1) as string;
  const declared = tryWith(JSON.parse(printed.replaceAll(/(\w+): /g, '"$1": ')));
  expect([listFindings("harm", declared), listLosses(declared)]).toEqual([[], expected]);
}

const makePayee = (id: number) => ({
  name: `payee ${id}`,
  iban: `DE${id}`,
  euros: id,
  kind: id % 2 === 0 ? "silver" : "gold",
  isBarred: id === 25,
  address: { street: `road ${id}`, city: `town ${id}` },
  lines: [{ cents: id, note: "n" }],
  remark: null,
});
type Payee = ReturnType<typeof makePayee>;

const defineBooks = (entries: number) =>
  application("books", { payees: collection<object>(), totals: collection<object>() }).genesis(z.null(), (_, state) => {
    for (let id = 0; id < entries; id++) state.payees.set(`${100 + id}`, makePayee(id));
    state.totals.set("all", { euros: 5 });
  });

describe.each([
  ["in one step", 4],
  ["in the background", 510],
])("A conversion %s", (_, entries) => {
  test.each<[string, (payee: Payee) => object, string[]]>([
    ["adds a field", (payee) => ({ ...payee, isActive: true }), []],
    ["renames a field", ({ iban, ...rest }) => ({ ...rest, account: iban }), []],
    ["renames and converts a field", ({ euros, ...rest }) => ({ ...rest, cents: 100 * euros }), []],
    ["turns two values into a flag", ({ kind, ...rest }) => ({ ...rest, isGold: kind === "gold" }), []],
    ["leaves out a flag that is off", ({ isBarred, ...rest }) => ({ ...rest, ...(isBarred && { isBarred }) }), []],
    ["joins two fields", (payee) => ({ ...payee, address: `${payee.address.street}, ${payee.address.city}` }), []],
    ["leaves out a field that is null", ({ remark: _remark, ...rest }) => rest, []],
    ["forgets a field", ({ iban: _iban, ...rest }) => rest, ["iban"]],
    ["forgets a field and adds another", ({ iban: _iban, ...rest }) => ({ ...rest, isActive: true }), ["iban"]],
    ["forgets a field and renames another", ({ iban: _iban, euros, ...rest }) => ({ ...rest, sum: euros }), ["iban"]],
    ["forgets a field of some entries", (each) => ({ ...each, iban: each.kind === "gold" ? each.iban : "" }), ["iban"]],
    ["overwrites a flag", (payee) => ({ ...payee, isBarred: true }), ["isBarred"]],
    ["keeps a part of an object", (payee) => ({ ...payee, address: payee.address.city }), ["address.street"]],
    ["forgets a field in a list", (each) => ({ ...each, lines: [{ cents: each.lines[0].cents }] }), ["lines.*.note"]],
  ])("that %s", (_title, convert, lost) => {
    const first = defineBooks(entries);
    const tryWith = (options: object) =>
      tryCode(first, defineBooks(0).upgradeFrom(first, { payees: convert as never }, options), foundState(first));
    expectLosses(
      tryWith,
      lost.map((field) => `fields payees.${field}`),
    );
  });
});

describe("Among ten plain values and a rare one, a conversion", () => {
  const DAY_MS = 86_400_000;
  const toDay = (time: number) => Math.floor(time / DAY_MS);
  const splitName = (name: string) => ({ first: name.split(" ")[0], last: name.split(" ")[1] });

  test.each<[string, unknown, unknown, (value: never) => unknown, string | undefined]>([
    ["rounds cents away", 7, 7.25, Math.round, "v"],
    ["turns euros into cents", 7.25, 0.1 + 0.2, (euros: number) => Math.round(100 * euros), undefined],
    ["cuts a time to its day", 20_001 * DAY_MS, 20_001 * DAY_MS + 3_600_123, toDay, "v"],
    [
      "turns whole seconds into their number",
      1_700_000_000_000,
      1_700_000_123_000,
      (ms: number) => Math.floor(ms / 1000),
      undefined,
    ],
    ["turns midnights into days", 20_001 * DAY_MS, 20_123 * DAY_MS, toDay, undefined],
    ["cuts a written time off", "2026-01-05T00:00Z", "2026-01-05T10:30Z", (time: string) => time.slice(0, 10), "v"],
    [
      "cuts a written midnight off",
      "2026-01-05T00:00Z",
      "2026-11-25T00:00Z",
      (time: string) => time.slice(0, 10),
      undefined,
    ],
    ["forgets a third name", "Ann Berg", "Anna Maria Berg", splitName, "v"],
    ["splits two names", "Ann Berg", "Annabel Berger", splitName, undefined],
    ["keeps only the first of a list", ["a"], ["a", "b"], (tags: string[]) => tags[0], "v.*"],
    ["turns a list into flags", ["a"], ["a", "b"], (tags: string[]) => tags.map((tag) => tag === "a"), undefined],
  ])("that %s", (_, plain, rare, convert, lost) => {
    const define = () => application("books", { rows: collection<{ v: unknown }>() });
    const first = define().genesis(z.null(), (_state, { rows }) => {
      for (let id = 0; id <= 10; id++) rows.set(`${100 + id}`, { v: id < 10 ? plain : rare });
    });
    const changes = { rows: ({ v }) => ({ w: convert(v) }) };
    const tryWith = (options: object) =>
      tryCode(first, define().upgradeFrom(first, changes, options), foundState(first));
    expectLosses(tryWith, lost ? [`fields rows.${lost}`] : []);
  });
});

test("A set can move or get other values, but a collection with both flags cannot", () => {
  const define = (...flags: boolean[]) =>
    application("books", { barred: collection<unknown>() }).genesis(z.null(), (_, { barred }) => {
      for (const [index, flag] of flags.entries()) barred.set(`${index}`, flag);
    });
  const [set, flags] = [define(true), define(true, false)];
  const moved = application("books", { bans: collection<number>() }).upgradeFrom(
    set,
    { barred: "removed" },
    {
      *migrate({ barred, bans }) {
        for (const key of barred.keys()) yield bans.set(key, 0);
      },
    },
  );
  const convert = (first: typeof set) => define().upgradeFrom(first, { barred: () => ({ since: 0 }) });
  expect(listLosses(tryCode(set, moved, foundState(set)))).toEqual([]);
  expect(listLosses(tryCode(set, convert(set), foundState(set)))).toEqual([]);
  expect(listLosses(tryCode(flags, convert(flags), foundState(flags)))).toEqual(["fields barred"]);
});

describe("A generator", () => {
  type State = Record<"payees" | "partners", Collection<Payee>> & { totals: Collection<object> };
  const moveEach =
    (to: (key: string, payee: Payee) => [string, object] | undefined, deletes = true) =>
    ({ payees, partners }: State) => {
      for (const [key, payee] of payees.entries()) {
        const moved = to(key, payee);
        if (moved) partners.set(moved[0], moved[1] as Payee);
        if (deletes) payees.delete(key);
      }
    };
  const fetchAll = ({ payees, totals }: State) => {
    const all = Array.from({ length: 30 }, (_, id) => payees.get(`${100 + id}`) ?? null);
    for (const [key, total] of Array.from(totals.entries()))
      for (const [at, each] of all.entries()) totals.set(key + at, { ...total, each });
  };

  test.each<[string, (state: State) => void, string[]]>([
    ["renames a collection", moveEach((key, payee) => [key, payee]), []],
    ["copies a removed collection", moveEach((key, payee) => [key, payee], false), []],
    ["moves a field into the key", moveEach((_, { iban, ...rest }) => [iban, rest]), []],
    ["reaches the entries from another collection", fetchAll, []],
    ["leaves the entries behind", () => undefined, ["entries payees"]],
    ["deletes the entries", moveEach(() => undefined), ["entries payees"]],
    ["drops the last entry", moveEach((key, payee) => (key === "129" ? undefined : [key, payee])), ["entries payees"]],
    ["gives two entries one key", moveEach((key, payee) => [key.replace("129", "128"), payee]), ["entries payees"]],
    [
      "gives two entries one key, and adds an entry elsewhere",
      (state) => {
        moveEach((key, payee) => [key.replace("129", "128"), payee])(state);
        state.totals.set("new", {});
      },
      ["entries payees"],
    ],
    [
      "splits each entry in two, but forgets a rare kind",
      ({ payees, partners }) => {
        for (const [key, payee] of payees.entries()) {
          if (!payee.isBarred) for (const part of "ab") partners.set(key + part, payee);
          payees.delete(key);
        }
      },
      ["entries payees"],
    ],
    ["forgets a field", moveEach((key, { iban: _iban, ...rest }) => [key, rest]), ["fields payees.iban"]],
  ])("that %s", (_, run, lost) => {
    const first = defineBooks(30);
    const migrate = function* (state: never) {
      yield run(state);
    };
    const define = (options: object) =>
      application("books", { partners: collection<object>(), totals: collection<object>() }).upgradeFrom(
        first,
        { payees: "removed" },
        { migrate, ...options },
      );
    expectLosses((options) => tryCode(first, define(options), foundState(first)), lost);
  });
});

test("A version that inherits declares a loss in the same way", () => {
  const first = defineBooks(2);
  const tryWith = (options: object) =>
    tryCode(first, first.nextVersion({}, { totals: () => ({ euros: 0 }) }, options), foundState(first));
  expectLosses(tryWith, ["fields totals.euros"]);
});

test("A rename of a versioned collection loses its history", () => {
  const first = application("books", { assets: collection<number>().versioned() }).genesis(z.null(), (_, { assets }) =>
    assets.set("lamp", 1),
  );
  const define = (options: object) =>
    application("books", { goods: collection<number>().versioned() }).upgradeFrom(
      first,
      { assets: "removed" },
      {
        *migrate({ assets, goods }) {
          for (const [key, value] of assets.entries()) yield goods.set(key, value);
        },
        ...options,
      },
    );
  expectLosses((options) => tryCode(first, define(options), foundState(first)), ["history assets"]);
});

describe.each([
  ["in one step", 2],
  ["in the background", 510],
])("The earlier values of entries that are converted %s", (_, entries) => {
  type Price = { cents: number; memo?: string };
  const define = () => application("books", { prices: collection<Price>().versioned() });
  const first = define()
    .genesis(z.null(), (_input, { prices }) => {
      for (let id = 0; id < entries; id++) prices.set(`${id}`, { cents: 125, ...(id === 1 && { memo: "old" }) });
    })
    .operation("raise", z.object({}), anybody, (_input, { prices }) => prices.set("1", { cents: 250 }));
  const runFirst = () => {
    const chain = testChain(first, { trusted: true });
    chain.as("ann").raise({});
    return chain;
  };
  const upgrade = (previous: object, changes: object, options: object) =>
    define().upgradeFrom(previous as never, changes as never, options as never);
  const rename = ({ cents, ...rest }: Price) => ({ ...rest, net: cents });
  const forgetMemo = ({ cents }: Price) => ({ net: cents });
  function* migrate({ prices }: { prices: Collection<object> }) {
    for (const [id, price] of prices.entries()) yield prices.set(id, rename(price as Price));
  }

  test.each<[string, unknown, object, string[]]>([
    ["a converter renames a field", rename, {}, []],
    ["a converter drops a field that only they have", forgetMemo, {}, ["fields prices.memo"]],
    ["the option history renames a field", "migrated", { migrate, history: { prices: rename } }, []],
    [
      "the option history gives a constant",
      "migrated",
      { migrate, history: { prices: () => ({ net: 0 }) } },
      ["fields prices.cents", "fields prices.memo"],
    ],
  ])("are checked if %s", (_title, prices, given, lost) => {
    expectLosses((options) => tryCode(first, upgrade(first, { prices }, { ...given, ...options }), runFirst()), lost);
  });

  test("may lose a field if the history is declared lost, and lose it only once", () => {
    const second = upgrade(first, { prices: forgetMemo }, { loses: { history: ["prices"] } });
    const trial = tryCode(first, second, runFirst());
    expect([listFindings("harm", trial), listLosses(trial)]).toEqual([[], ["history prices"]]);
    const third = upgrade(second, { prices: ({ net }: { net: number }) => ({ gross: 2 * net }) }, {});
    expectLosses(() => tryCode(second, third, runFirst().upgrade(second)), []);
  });
});

test("A declaration covers the fields within its own, and only the upgrade to its version", () => {
  const first = defineBooks(2);
  const drop = (field: string) => ({ payees: (payee: object) => ({ ...payee, [field]: undefined }) });
  const second = defineBooks(0).upgradeFrom(first, drop("address"), {
    loses: { fields: ["payees.address", "payees.iban"] },
  });
  expect(listFindings("harm", tryCode(first, second, foundState(first)))).toEqual([]);
  const third = defineBooks(0).upgradeFrom(second, drop("iban"));
  expect(describeRefusal(tryCode(second, third, testChain(first, { trusted: true }).upgrade(second)))).toContain(
    '{ loses: { fields: ["payees.iban"] } }',
  );
  // @ts-expect-error: the previous version has no such collection
  defineBooks(0).upgradeFrom(first, {}, { loses: { fields: ["payers.iban"] } });
  // @ts-expect-error: the previous version has no such operation
  defineBooks(0).upgradeFrom(first, {}, { loses: { requests: ["pay"] } });
  expect(() => defineBooks(0).upgradeFrom(first, {}, { loses: ["payees"] as never })).toThrow("lists of names");
});

test("An overdue call that deletes an entry is not taken for a loss of the migration", () => {
  const define = () =>
    defineBooks(2_000)
      .operation("purge", z.object({}), onlyScheduled, (_, { payees }) => payees.delete("100"))
      .operation("plan", z.object({}), (_, _state, { schedule, time }) => schedule("purge", time + 9, "purge", {}));
  const first = define();
  const chain = testChain(first, { trusted: true });
  chain.as("ann").plan({});
  const next = define().upgradeFrom(first, { payees: (payee) => ({ ...payee, isActive: true }) });
  expect(listFindings("harm", tryCode(first, next, chain, { time: chain.time + 99 }))).toEqual([]);
});

describe("With accounts,", () => {
  const organisations = { north: { title: "Ltd", admins: { ann: keyOf("ann"), bob: keyOf("bob") } } };
  const defineDesk = ({ roles = ["clerk"], role = "admin", input = z.object({}) as z.ZodType } = {}) =>
    application("desk", {})
      .use(accounts({ organisations, roles }))
      .operation("pay", z.object({}), approvedBy([{ role: "admin" }, { role }]), () => undefined)
      .operation("rent", input, onlyScheduled, () => fail("CLOSED", "the desk is closed"))
      .operation("plan", z.object({}), allow(), (_, _state, { schedule, time }) =>
        schedule("rent", time + 9, "rent", {}),
      );
  const begin = () => {
    const first = defineDesk();
    return { first, chain: testChain(first, { trusted: true }) };
  };

  test("a role is lost only while an account holds it", () => {
    const { first, chain } = begin();
    const tryWith = (options: object) =>
      tryCode(first, defineDesk({ roles: [] }).upgradeFrom(first, {}, options), chain);
    expectLosses(tryWith, []);
    chain.as("ann").addAccount({ name: "carl", roles: ["clerk"], key: keyOf("carl") });
    expectLosses(tryWith, ["roles clerk"]);
    expect(describeRefusal(tryCode(first, defineDesk({ roles: [] }), chain))).toMatch(
      /north\/carl holds\nOnly a new version/,
    );
    const second = defineDesk({ roles: [] });
    expect(listLosses(tryCode(second, defineDesk({ roles: ["other"] }), chain.upgrade(second)))).toEqual([]);
  });

  test("a waiting request is lost unless the new version keeps it, and Cairn's own collections get no remark", () => {
    const { first, chain } = begin();
    chain.as("ann").pay({});
    expectLosses((options) => tryCode(first, defineDesk().upgradeFrom(first, {}, options), chain), ["requests pay"]);
    const kept = tryCode(first, defineDesk().upgradeFrom(first, {}).use(keepRequests()), chain);
    expect(listTrialFindings("it", [{ node: "a", trial: kept }])).toEqual([]);
  });

  test("a waiting request is lost if it would need another role, also without a new version", () => {
    const { first, chain } = begin();
    chain.as("ann").pay({});
    const [fix, next] = [
      defineDesk({ role: "clerk" }),
      defineDesk({ role: "clerk" }).upgradeFrom(first, {}).use(keepRequests()),
    ];
    for (const code of [fix, next])
      expect(listFindings("harm", tryCode(first, code, chain))).toEqual([
        "it loses:\n  1 of the waiting requests of pay, whose input or parties change",
      ]);
    expect(listLosses(tryCode(fix, defineDesk({ role: "clerk" }), chain.upgrade(fix)))).toEqual([]);
  });

  test("a waiting request of accounts/v1 is lost with a new version", () => {
    const define = () =>
      application("desk", {})
        .use(v1.accounts({ organisations }))
        .operation("pay", z.object({}), v1.approvedBy(2, "admin"), () => undefined);
    const first = define();
    const chain = testChain(first, { trusted: true });
    chain.as("ann").pay({});
    expectLosses((options) => tryCode(first, define().upgradeFrom(first, {}, options), chain), ["requests pay"]);
  });

  test.each([
    ["waiting", 0],
    ["failed", 99],
  ])("a %s call that the code refuses is lost, but holds up no later code", (_, ms) => {
    const { first, chain } = begin();
    chain.as("ann").plan({});
    chain.time += ms;
    const input = z.object({ cents: z.int() });
    expectLosses(
      (options) => tryCode(first, defineDesk({ input }).upgradeFrom(first, {}, options), chain),
      ["calls rent"],
    );
    const second = defineDesk({ input });
    expect(listFindings("harm", tryCode(second, defineDesk({ input }), chain.upgrade(second)))).toEqual([]);
  });
});
