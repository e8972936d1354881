/** Waiting requests, scheduled calls and jobs across other code: what the trial says, and what then runs. */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { z } from "zod";
import { accounts, approvedBy, keepRequests } from "../../../src/accounts/v2/index.ts";
import { application, collection, onlyScheduled, repeating } from "../../../src/application/index.ts";
import { library } from "../../../src/application/storedInputs.ts";
import { describeUpgradeTrials, listTrialWarnings } from "../../../src/cli/producers/formatUpgradeTrials.ts";
import { describeRequestNow, requireExpectedRequest } from "../../../src/gateway/requests.ts";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";
import { foundState, tryCode } from "./trialFixture.ts";

const HOUR = 3_600_000;
const organisations = { north: { title: "Ltd", admins: { ann: keyOf("ann"), bob: keyOf("bob") } } };
const FIRST = z.object({ id: z.string(), amount: z.int(), holdback: z.int().default(0) });
const INPUT = { id: "may", amount: 1_000, holdback: 400 };

function defineDesk(given: z.ZodType, inbox = true) {
  const schema = given as typeof FIRST;
  const toNet = ({ amount, holdback = 0 }: z.input<typeof FIRST>) => amount - holdback;
  return application("desk", { paid: collection<number>(), once: collection<number>() })
    .use(accounts({ organisations, inbox: inbox as true }))
    .genesis(z.any(), (_, { once }) => once.set("entry", 1))
    .operation("settle", schema, approvedBy({ count: 2 }), (input, { paid }) => paid.set("request", toNet(input)))
    .operation("later", schema, onlyScheduled, (input, { paid }) => paid.set("call", toNet(input)))
    .operation("hourly", schema, repeating(HOUR), (input, { paid }) => paid.set("repeated", toNet(input)))
    .job("bill", schema, {
      over: (_, { once }) => once,
      each: (_, { paid }, { input }) => paid.set("job", toNet(input)),
    })
    .operation("plan", z.any(), (input: never, { paid }, { schedule, time }) => {
      schedule("later", time + 2 * HOUR, "later", input);
      schedule("hourly", time + HOUR, "hourly", input);
      paid.delete("repeated");
    })
    .operation("start", z.any(), (input: never, { bill, paid }) => {
      paid.delete("repeated");
      bill.start("bill", input);
    });
}

/** Leaves a request, a call, a repeating call that has run once, and a job waiting. */
function begin(schema: z.ZodType = FIRST, input: object = INPUT, inbox = true) {
  const first = defineDesk(schema, inbox);
  const chain = testChain(first, { trusted: true });
  const { request } = chain.as("ann").settle(input as never).result;
  chain.as("ann").plan(input);
  chain.time += HOUR;
  chain.as("ann").start(input);
  return { first, chain, request };
}

function finish({ chain, request }: ReturnType<typeof begin>, next: ReturnType<typeof defineDesk>) {
  const after = chain.upgrade(next, { finish: false });
  after.runPieces();
  const { status } = after.query.requestStatus({ request }) ?? {};
  if (status === "waiting") after.as("bob").approve({ request });
  after.time += HOUR;
  return { status, paid: Object.fromEntries(after.state.paid.entries()) };
}

const payAll = (net: number) => ({ status: "waiting", paid: { request: net, call: net, repeated: net, job: net } });
const RENAMED = z.object({ id: z.string(), amount: z.int(), withheld: z.int().default(0) });
const MISTAKES = [
  ["renames an optional field", RENAMED, 'loses the field "holdback"'],
  ["changes a value", FIRST.extend({ id: z.string().toUpperCase() }), 'id: "may" becomes "MAY"'],
  ["demands a further field", FIRST.extend({ reason: z.string() }), "is refused: reason"],
] as const;

describe("In isolated code", () => {
  beforeEach(() => void (library.isIsolated = true));
  afterEach(() => void (library.isIsolated = false));

  test.each(MISTAKES)("A fix that %s ends all waiting work, and its trial says so", (_, schema, text) => {
    const begun = begin();
    const report = tryCode(begun.first, defineDesk(schema), begun.chain);
    expect(report.requestInputs?.ending).toEqual({ count: 1, examples: [expect.stringContaining(text)] });
    expect(report.waitingCalls).toMatchObject({ count: 3, refused: 3 });
    expect(finish(begun, defineDesk(schema))).toEqual({ status: "void", paid: {} });
  });

  test.each([true, false])("An approval records the end of a request that cannot run (inbox: %s)", (inbox) => {
    const { chain, request } = begin(FIRST, INPUT, inbox);
    const after = chain.upgrade(defineDesk(RENAMED, inbox), { finish: false });
    expect(after.as("bob").approve({ request }).result).toEqual({ status: "void", request, reason: "INVALID_INPUT" });
    expect(after.state.operationRequests.get(request)?.status).toBe("void");
    expect(after.state.paid.get("request")).toBeUndefined();
  });

  test("A gateway calls a void request final only once earlier code cannot revive it", async () => {
    const { chain, request } = begin();
    const after = chain.upgrade(defineDesk(RENAMED), { finish: false });
    const gateway = { query: async (name: string, input: unknown) => after.query[name](input) } as never;
    const repeatCall = () => describeRequestNow(gateway, { request } as never, 0);
    expect(await repeatCall()).toMatchObject({ status: 202, body: { request, blockedBy: "INVALID_INPUT" } });

    const caller = { mayCall: () => true } as never;
    const check = (input: object) =>
      requireExpectedRequest(gateway, { caller, request, expected: { operation: "settle", input } }, 0);
    await expect(check({ ...INPUT, amount: 1 })).rejects.toThrow("another operation or input");
    await check(INPUT);
    after.as("bob").approve({ request });
    await expect(repeatCall()).rejects.toMatchObject({ answer: { status: 400, body: { code: "REQUEST_VOID" } } });
  });

  const CONVERTING = FIRST.extend({ id: z.string().toUpperCase(), amount: z.coerce.number() });
  test.each([
    ["adds a field with a default", FIRST, FIRST.extend({ fee: z.int().default(1) }), INPUT],
    [
      "keeps a schema that converts",
      CONVERTING,
      CONVERTING.extend({ note: z.string().optional() }),
      { ...INPUT, amount: "1000" },
    ],
    ["keeps ignoring a surplus field", FIRST, FIRST, { ...INPUT, surplus: 1 }],
  ])("A fix that %s lets all waiting work run", (_, schema, next, input) => {
    const begun = begin(schema, input);
    const report = tryCode(begun.first, defineDesk(next), begun.chain);
    expect(listTrialWarnings("it", [{ node: "a", trial: report }])).toEqual([]);
    expect(report.waitingCalls).toEqual({ count: 3, checked: 3, refused: 0, examples: [] });
    expect(finish(begun, defineDesk(next))).toEqual(payAll(600));
  });

  test("A fix that converts a value differently ends all waiting work", () => {
    const toCents = (factor: number) => FIRST.extend({ amount: z.int().transform((euros) => factor * euros) });
    expect(finish(begin(toCents(100)), defineDesk(toCents(10)))).toEqual({ status: "void", paid: {} });
  });

  test("A new version may convert waiting inputs, and its trial names the change", () => {
    const begun = begin();
    const doubled = defineDesk(FIRST.extend({ amount: z.int().transform((amount) => 2 * amount) }));
    const next = doubled.upgradeFrom(begun.first, {}).use(keepRequests(["settle"]));
    const warnings = listTrialWarnings("it", [{ node: "a", trial: tryCode(begun.first, next, begun.chain) }]);
    expect(warnings).toEqual([
      expect.stringMatching(/1 of the waiting requests[^]*amount: 1000 becomes 2000/),
      expect.stringMatching(/3 of the waiting calls[^]*amount: 1000 becomes 2000/),
    ]);
    expect(finish(begun, next)).toEqual(payAll(1_600));
  });

  test("The trial does not advise keepRequests for kept requests that the new version refuses", () => {
    const { first, chain } = begin();
    const strict = () => defineDesk(FIRST.extend({ reason: z.string() })).upgradeFrom(first, {});
    const describe = (next: typeof first) => {
      const trials = [{ node: "a", trial: tryCode(first, next, chain) }];
      return [...describeUpgradeTrials("it", trials), ...listTrialWarnings("it", trials)].join("\n");
    };
    expect(describe(strict())).toContain("keepRequests");
    expect(describe(strict().use(keepRequests()))).toMatch(/^(?![^]*keepRequests)[^]*is refused: reason/);
  });

  test("The trial names the lost fields of the work that earlier code has stored", () => {
    library.isIsolated = false;
    const begun = begin();
    library.isIsolated = true;
    const report = tryCode(begun.first, defineDesk(RENAMED), begun.chain);
    expect(report).toMatchObject({ requestInputs: { changed: { count: 1 } }, waitingCalls: { changed: { count: 3 } } });
  });

  test("A call with a long input is not checked, and the trial names its lost field", () => {
    const begun = begin(FIRST, { ...INPUT, id: "m".repeat(2_000) });
    expect(tryCode(begun.first, defineDesk(RENAMED), begun.chain).waitingCalls?.changed?.count).toBe(2);
    expect(finish(begun, defineDesk(RENAMED))).toEqual({ status: "void", paid: { call: 1_000, repeated: 1_000 } });
  });

  test("A surplus field does not end the work that earlier code has stored", () => {
    library.isIsolated = false;
    const begun = begin(FIRST, { ...INPUT, memo: "never read" });
    library.isIsolated = true;
    expect(finish(begun, defineDesk(FIRST))).toEqual(payAll(600));
  });
});

test("Trusted code keeps its results, and the trial names the work that it would run with another input", () => {
  const begun = begin();
  const report = tryCode(begun.first, defineDesk(RENAMED), begun.chain);
  expect(report).toMatchObject({ requestInputs: { changed: { count: 1 } }, waitingCalls: { changed: { count: 3 } } });
  expect(finish(begun, defineDesk(RENAMED))).toEqual(payAll(1_000));
});

describe("The trial of a migration", () => {
  const totals = collection<number, [string, string]>();
  const first = application("books", { totals }).genesis(z.null(), (_, state) => {
    for (const month of ["2026-04", "2026-05"]) for (const name of ["1st", "north"]) state.totals.set([month, name], 1);
  });
  const swapKeys = (isCopied: boolean) =>
    application("books", { totals }).upgradeFrom(
      first,
      { totals: "migrated" },
      {
        *migrate(state) {
          for (const [[a, b], cents] of isCopied ? [...state.totals.entries()] : state.totals.entries()) {
            state.totals.set([b, a], cents);
            state.totals.delete([a, b]);
            yield;
          }
          for (const key of state.totals.keys({ prefix: ["north", "2026-05"] })) state.totals.delete(key);
        },
      },
    );

  test("A loop that turns back its own entries fails, unlike a later loop that deletes one", () => {
    const because = expect.stringMatching(/meets entries that it has just written[^]*\["north","2026-04"\]/);
    expect(tryCode(first, swapKeys(false), foundState(first))).toMatchObject({ works: false, because });
    expect(tryCode(first, swapKeys(true), foundState(first))).toMatchObject({ works: true });
  });

  test("A loop that skips its temporary entries passes with a warning if a later loop deletes them", () => {
    const next = application("books", { totals }).upgradeFrom(
      first,
      { totals: "migrated" },
      {
        *migrate(state) {
          for (const [[month, name], cents] of state.totals.entries()) {
            if (month.startsWith("temporary ")) continue;
            state.totals.set([`temporary ${month}`, name], cents);
            state.totals.delete([month, name]);
            yield;
          }
          for (const [[month, name], cents] of state.totals.entries()) {
            state.totals.set([month.replace("temporary 2026", "2027"), name], cents);
            state.totals.delete([month, name]);
          }
        },
      },
    );
    expect(tryCode(first, next, foundState(first))).toMatchObject({ works: true, revisited: { count: 4 } });
  });

  test("A field that a conversion loses is named, although the first entries lack it", () => {
    const [old, next] = [z.object({ remark: z.string().optional() }), z.object({ note: z.string().optional() })];
    const before = application("books", { notes: collection(old) }).genesis(z.null(), (_, { notes }) => {
      for (let id = 100; id < 900; id++) notes.set(`${id}`, id === 777 ? { remark: "late" } : {});
    });
    const after = application("books", { notes: collection(next) }).upgradeFrom(before, {
      notes: (each) => next.parse(each),
    });
    const trials = [{ node: "a", trial: tryCode(before, after, foundState(before)) }];
    expect(listTrialWarnings("it", trials)).toEqual([expect.stringMatching(/loses data: the field remark .* "777"/)]);
    expect(describeUpgradeTrials("it", trials).join()).toContain('- remark: "late" vanishes');
  });
});

describe("The trial of code that lacks a stored field", () => {
  const defineShop = (schema: z.ZodType) =>
    application("shop", { orders: collection(schema) }).genesis(z.null(), (_, { orders }) => {
      for (let id = 0; id < 9; id++) orders.set(`${id}`, { meter: "m", cents: 1 });
    });
  const newer = defineShop(z.object({ meter: z.string().optional(), cents: z.int() }));
  const older = z.object({ cents: z.int() });

  test("New code fails, and the trial can name every entry", () => {
    const { works, entryCheck } = tryCode(newer, defineShop(older), foundState(newer), { listsAll: true });
    expect([works, entryCheck?.misfits.examples.length]).toEqual([false, 9]);
  });

  test("Code that ran before passes, unless the entries have another fault", () => {
    const goBack = (schema: z.ZodType) => tryCode(newer, defineShop(schema), foundState(newer), { hasRun: true });
    expect(goBack(older)).toMatchObject({ works: true, entryCheck: { newerFields: { count: 9 } } });
    expect(goBack(older.extend({ fee: z.int().default(0) })).because).toContain("cannot go back");
  });
});
