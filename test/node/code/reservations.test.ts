/** The trial refuses code under which a reservation is not released exactly once, and with its amount. */
import { describe, expect, test } from "vitest";
import { z } from "zod";
import { accounts, allow, approvedBy, convertReservations, keepRequests } from "../../../src/accounts/v2/index.ts";
import type { UpgradeTrial } from "../../../src/api/upgrade.ts";
import { application, type Collection, collection, fail } from "../../../src/application/index.ts";
import { listTrialFindings } from "../../../src/governance/trialFindings.ts";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";
import { listFindings, tryCode } from "./trialFixture.ts";

interface Purse {
  readonly free: number;
  readonly held: number;
  readonly returns?: number;
}
interface Books {
  readonly purses: Collection<Purse>;
  readonly notes: Collection<string>;
}
interface Context {
  readonly request: string;
  readonly status?: string;
  readonly height: number;
  readonly time: number;
}
type Handler = (reserved: { amount: number }, state: Books, context: Context) => void;

function move(purses: Books["purses"], free: number, held: number, key = "main"): void {
  const purse = purses.get(key) ?? fail("NO_PURSE", key);
  purses.set(key, { ...purse, free: purse.free + free, held: purse.held + held });
}

const giveBack: Handler = ({ amount }, { purses }) => move(purses, amount, -amount);
const spend: Handler = ({ amount }, { purses }) => move(purses, 0, -amount);
const scaled = (factor: number) => ({ convert: ({ amount }: { amount: number }) => ({ amount: factor * amount }) });
const IN_CENTS = scaled(100);

function defineShop({ release = giveBack as Handler | null, use = spend, name = "pay" as const, fillers = 0 } = {}) {
  const parties = [{ role: "admin", count: 2 }] as const;
  const reserve = ({ amount }: { amount: number }, { purses }: Books) => (move(purses, -amount, amount), { amount });
  return application("shop", { purses: collection<Purse>().versioned(), notes: collection<string>() })
    .use(accounts({ inbox: true }))
    .genesis(z.object({}), (_, { purses }) => {
      purses.set("main", { free: 1_000_000, held: 0 });
      for (let i = 0; i < fillers; i++) purses.set(`filler ${i}`, { free: i, held: 0 });
    })
    .operation("note", z.string(), allow(), (key, { notes }) => notes.set(key, ""))
    .operation(
      name,
      z.object({ amount: z.number(), id: z.int() }),
      approvedBy(parties, release ? { reserve, release } : ({} as never)),
      (_, state, context) => use(context.reserved, state, context),
    );
}

type Code = Parameters<typeof defineShop>[0] & Partial<typeof IN_CENTS>;

function openShop(amounts: readonly number[], options: Parameters<typeof defineShop>[0] = {}) {
  const first = defineShop(options);
  const north = { title: "North", admins: { ann: keyOf("ann"), bob: keyOf("bob") } };
  const chain = testChain(first, { initialState: { organisations: { north } } });
  const ids = amounts.map((amount, id) => chain.as("ann").pay({ amount, id }).result.request);
  const tryUpgrade = (code: Code, changes = {}, more = {}, keeps = false) => {
    const next = defineShop(code).upgradeFrom(first, changes, { loses: { requests: ["pay"] }, ...more });
    if (code.convert) next.use(convertReservations({ pay: code.convert }));
    return tryCode(first, keeps ? next.use(keepRequests()) : next, chain);
  };
  return { chain, ids, tryUpgrade, tryFix: (code: typeof options) => tryCode(first, defineShop(code), chain) };
}

const listLost = ({ losses = [], because }: UpgradeTrial) =>
  because ?? losses.filter(({ kind }) => kind === "reservations").map(({ text }) => text);
const listUnchecked = (trial: UpgradeTrial) =>
  listFindings("unchecked", trial).filter((line) => /release|reservation/.test(line));
function expectPass(trial: UpgradeTrial): void {
  expect([listFindings("harm", trial), listUnchecked(trial)]).toEqual([[], []]);
}
const differs = (id: string | undefined, status: string, what: string): unknown =>
  expect.arrayContaining([
    `reservations of pay: if request ${id} is ${status} after the upgrade and not before it, ${what}`,
  ]);

const TO_CENTS = { purses: ({ free, held }: Purse) => ({ free: 100 * free, held: 100 * held }) };
const MIGRATED = { purses: "migrated" };
const rewrite = (key: string, convert = (purse: Purse) => purse) => ({
  loses: { requests: ["pay"], history: ["purses"], fields: ["purses"] },
  *migrate({ purses }: Books) {
    const purse = purses.get("main") as Purse;
    purses.delete("main");
    purses.set(key, convert(purse));
    yield;
  },
});
const refund = ({ free, held }: Purse) => ({ free: free + held, held: 0 });
const giveToTill: Handler = ({ amount }, { purses }) => move(purses, amount, -amount, "till");

describe.each([
  ["in one step, which ends the requests,", 0, false],
  ["in the background, which ends the requests,", 510, false],
  ["in one step, which keeps the requests,", 0, true],
  ["in the background, which keeps the requests,", 510, true],
])("A conversion to cents %s", (_, fillers, keeps) => {
  test("needs a converter of the earlier amounts", () => {
    const { ids, tryUpgrade } = openShop([7], { fillers });
    const trial = tryUpgrade({}, TO_CENTS, {}, keeps);
    expect(trial.background !== undefined).toBe(fillers > 0);
    const what = 'entry "main" of purses has 99999307 in free instead of 100000000';
    expect(listLost(trial)).toEqual(differs(ids[0], keeps ? "declined" : "expired", what));
    expectPass(tryUpgrade(IN_CENTS, TO_CENTS, {}, keeps));
  });
});

test("The refusal names convertReservations and the fields, and only a declaration of all of them passes", () => {
  const { tryUpgrade } = openShop([7]);
  const [finding] = listTrialFindings("it", [{ node: "a", trial: tryUpgrade({}, TO_CENTS) }]);
  expect(finding).toMatchObject({
    remedy: expect.stringMatching(/convertReservations[^]*loses: { reservations: \["purses.free", "purses.held"\] }/),
  });
  const declare = (...reservations: string[]) =>
    tryUpgrade({}, TO_CENTS, { loses: { requests: ["pay"], reservations } });
  expect(listFindings("harm", declare("pay", "purses.free"))).toEqual([expect.stringContaining("693 in held")]);
  expectPass(declare("purses.free", "purses.held"));
});

test("A kept request whose approval newly fails is refused, and the others are compared all the same", () => {
  const { ids, tryFix, tryUpgrade } = openShop([7, 8]);
  const limit = (handler: Handler): Code => ({
    use: (reserved, ...rest) => (reserved.amount > 7 ? fail("LIMIT", "too much") : handler(reserved, ...rest)),
  });
  expect(listFindings("harm", tryFix(limit(spend)))).toEqual([
    expect.stringContaining(`request ${ids[1]} is approved after the upgrade, that fails with LIMIT: too much`),
  ]);
  expectPass(tryUpgrade(limit(spend), {}, {}, true));
  const what = 'entry "main" of purses has 999992 in free instead of 999985';
  expect(listLost(tryUpgrade(limit(giveBack), {}, {}, true))).toEqual(differs(ids[0], "approved", what));
});

test.each([
  ["in its place", "main", giveBack],
  ["under another key", "till", giveToTill],
])("A migration that gives the money back %s needs a converter that leaves nothing to release", (_, key, release) => {
  const { ids, tryUpgrade } = openShop([7]);
  const what = `entry "${key}" of purses has 1000007 in free instead of 1000000`;
  expect(listLost(tryUpgrade({ release }, MIGRATED, rewrite(key, refund)))).toEqual(differs(ids[0], "expired", what));
  expectPass(tryUpgrade({ release, ...scaled(0) }, MIGRATED, rewrite(key, refund)));
});

test("A release that converts by itself is refused, because it would also convert new reservations", () => {
  const { ids, tryUpgrade } = openShop([7]);
  const inCents =
    (handler: Handler): Handler =>
    ({ amount }, ...rest) =>
      handler({ amount: 100 * amount }, ...rest);
  const trial = tryUpgrade({ release: inCents(giveBack), use: inCents(spend) }, TO_CENTS, {}, true);
  const what = 'entry "main" of purses has 100000693 in free instead of 100000000';
  expect(listLost(trial)).toEqual(differs(ids[0], "released, made once more, and released again", what));
});

test("A migration that moves an entry needs a release that follows it", () => {
  const { ids, tryUpgrade } = openShop([7]);
  const tryWith = (release: Handler) => tryUpgrade({ release }, MIGRATED, rewrite("till"));
  expect(listLost(tryWith(giveBack))).toEqual([
    `reservations of pay: if request ${ids[0]} is expired after the upgrade, that fails with NO_PURSE: main`,
  ]);
  const what = 'entry "till" of purses has 999993 in free instead of 1000000';
  expect(listLost(tryWith(() => undefined))).toEqual(differs(ids[0], "expired", what));
  expectPass(tryWith(giveToTill));
});

test("A migration that deletes the stored reservations loses them", () => {
  const { ids, tryUpgrade } = openShop([7]);
  const options = {
    *migrate({ requestInputs }: { requestInputs: Collection<{ input: unknown }> }) {
      for (const [id, { input }] of requestInputs.entries()) yield requestInputs.set(id, { input });
    },
  };
  const what = 'entry "main" of purses has 999993 in free instead of 1000000';
  expect(listLost(tryUpgrade({}, { requestInputs: "migrated" }, options))).toEqual(differs(ids[0], "expired", what));
});

test("A conversion to fractions passes, although the order of additions changes their last digit", () => {
  const { tryUpgrade } = openShop([10, 20, 7, 33]);
  expectPass(tryUpgrade(scaled(0.01), { purses: ({ free, held }: Purse) => ({ free: free / 100, held: held / 100 }) }));
});

test.each([
  ["drops release", { release: null }],
  ["renames the operation", { name: "spend" as never }],
])("Code that %s is refused even if no request waits", (_, code) => {
  const { tryUpgrade, tryFix } = openShop([]);
  const lost = [expect.stringContaining("reservations of pay: the code has no release for it")];
  expect([listLost(tryUpgrade(code)), listLost(tryFix(code))]).toEqual([lost, lost]);
  expectPass(tryUpgrade(code, {}, { loses: { reservations: ["pay"] } }));
});

test("A conversion counts as not checked if no request has reserved, since one may still do so", () => {
  const { tryUpgrade } = openShop([]);
  expect(listUnchecked(tryUpgrade({}, TO_CENTS))).toEqual([expect.stringContaining("No request has a reservation")]);
  expectPass(tryUpgrade({}));
});

test("Code may add reserve and release to an operation", () => {
  expectPass(openShop([7], { release: null }).tryFix({}));
});

test.each(["declined", "withdrawn", "expired", "void"])(
  "Code of the same version that forgets the status %s needs a new version",
  (forgotten) => {
    const { ids, tryFix } = openShop([7]);
    const trial = tryFix({ release: (...given) => (given[2].status === forgotten ? undefined : giveBack(...given)) });
    expect(listLost(trial)).toEqual(
      differs(ids[0], forgotten, 'entry "main" of purses has 999993 in free instead of 1000000'),
    );
    expect(listTrialFindings("it", [{ node: "a", trial }])[0]).toMatchObject({
      remedy: expect.stringContaining("Only a new version can declare a loss"),
    });
  },
);

test("A release may store its ending and its time, and add entries and fields", () => {
  const noting: Handler = (reserved, state, context) => {
    giveBack(reserved, state, context);
    state.notes.set(context.request, `${context.status} ${context.height} ${context.time}`);
  };
  const release: Handler = (reserved, state, context) => {
    noting(reserved, state, context);
    const purse = state.purses.get("main") as Purse;
    state.purses.set("main", { ...purse, returns: (purse.returns ?? 0) + 1 });
    state.notes.set("latest", context.request);
  };
  const { tryFix, tryUpgrade } = openShop([7, 8], { release: noting, fillers: 510 });
  expectPass(tryFix({ release }));
  const counting = { purses: (purse: Purse) => ({ ...purse, returns: 0 }) };
  expect(listLost(tryUpgrade({ release }, counting))).toEqual([expect.stringContaining("1 in returns instead of 0")]);
  expectPass(tryUpgrade({ release }, counting, { loses: { requests: ["pay"], reservations: ["purses.returns"] } }));
});

describe("After a failed release", () => {
  const release: Handler = (...given) => (given[1].notes.has("mended") ? giveBack(...given) : fail("STUCK", "a bug"));
  const openStuck = () => {
    const shop = openShop([7, 8], { release });
    shop.chain.as("ann").withdrawApproval({ request: shop.ids[0] as string });
    expect(shop.chain.query.listUnreleased({})).toHaveLength(1);
    return shop;
  };

  test("a fix passes, and the chain's own calls do not count", () => {
    const trial = openStuck().tryFix({});
    expectPass(trial);
    expect([trial.waitingCalls, trial.failedCalls]).toEqual([undefined, undefined]);
  });

  test("code with the same fault, or a fix with a conversion, counts as not checked", () => {
    const { tryFix, tryUpgrade } = openStuck();
    expect(
      [tryFix({ release }), tryUpgrade({}, TO_CENTS)].map((each) => [listLost(each), listUnchecked(each)]),
    ).toEqual([
      [[], ["Not checked: the releases of pay. Some fail under the code in force, too."]],
      [[], [expect.stringContaining("the migration changes their entries")]],
    ]);
  });

  test("the reservation that awaits its retry is checked", () => {
    const { chain, ids, tryUpgrade } = openStuck();
    chain.as("ann").note("mended");
    chain.as("bob").approve({ request: ids[1] as string });
    expect(listLost(tryUpgrade({}, TO_CENTS))).toContainEqual(expect.stringContaining(`request ${ids[0]}`));
  });
});

test("Among many reservations, the trial finds one of a rare form, and counts those that it leaves out", () => {
  const { ids, tryUpgrade } = openShop([...Array.from({ length: 1_200 }, () => 5), 2.5]);
  const rare = ids.at(-1) as string;
  expect(ids.filter((id) => id < rare).length).toBeGreaterThan(500);
  const release: Handler = ({ amount }, ...rest) => giveBack({ amount: Math.floor(amount) }, ...rest);
  expect(listLost(tryUpgrade({ release }))).toContainEqual(expect.stringContaining(`request ${rare} is expired after`));
  expect(listUnchecked(tryUpgrade({}))).toEqual(["Not checked: the release of 700 of the 1201 reservations of pay."]);
});
