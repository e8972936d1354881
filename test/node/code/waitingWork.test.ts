/** Waiting requests, scheduled calls and jobs across other code: what the trial says, and what then runs. */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { z } from "zod";
import * as v1 from "../../../src/accounts/v1/index.ts";
import { accounts, allow, approvedBy, keepRequests } from "../../../src/accounts/v2/index.ts";
import { anybody, application, collection, onlyScheduled, repeating } from "../../../src/application/index.ts";
import { library } from "../../../src/application/libraryMode.ts";
import { INPUT_QUERY } from "../../../src/application/storedInputs.ts";
import { describeUpgradeTrials } from "../../../src/cli/producers/formatUpgradeTrials.ts";
import { updateRequests } from "../../../src/client/submit/requestUpdates.ts";
import { requireExpectedRequest } from "../../../src/gateway/requests.ts";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";
import { underRules8 } from "../../application/earlierRules.ts";
import { foundState, listFindings, tryCode } from "./trialFixture.ts";

const HOUR = 3_600_000;
const organisations = { north: { title: "Ltd", admins: { ann: keyOf("ann"), bob: keyOf("bob") } } };
const FIRST = z.object({ id: z.string(), amount: z.int(), holdback: z.int().default(0) });
const INPUT = { id: "may", amount: 1_000, holdback: 400 };

function defineDesk(given: z.ZodType, inbox = true, guard: object = approvedBy({ count: 2 })) {
  const schema = given as typeof FIRST;
  const toNet = ({ amount, holdback = 0 }: z.input<typeof FIRST>) => amount - holdback;
  return application("desk", { paid: collection<number>(), once: collection<number>() })
    .use(accounts({ organisations, inbox: inbox as true }))
    .genesis(z.any(), (_, { once }) => once.set("entry", 1))
    .operation("settle", schema, guard as ReturnType<typeof approvedBy>, (input, { paid }) =>
      paid.set("request", toNet(input)),
    )
    .operation("later", schema, onlyScheduled, (input, { paid }) => paid.set("call", toNet(input)))
    .operation("hourly", schema, repeating(HOUR), (input, { paid }) => paid.set("repeated", toNet(input)))
    .job("bill", schema, {
      over: (_, { once }) => once,
      each: (_, { paid }, { input }) => paid.set("job", toNet(input)),
    })
    .operation("plan", z.any(), anybody, (input: never, { paid }, { schedule, time }) => {
      schedule("later", time + 2 * HOUR, "later", input);
      schedule("hourly", time + HOUR, "hourly", input);
      paid.delete("repeated");
    })
    .operation("start", z.any(), anybody, (input: never, { bill, paid }) => {
      paid.delete("repeated");
      bill.start("bill", input);
    });
}

/** Leaves a request, a call, a repeating call that has run once, and a job waiting. */
function begin(schema: z.ZodType = FIRST, input: object = INPUT, inbox = true, first = defineDesk(schema, inbox)) {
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
  const approve = () => after.as("bob").approve({ request });
  if ("blockedBy" in after.query.requestStatus({ request })) expect(approve).toThrow("the request cannot run");
  const { status } = after.query.requestStatus({ request }) ?? {};
  if (status === "waiting") approve();
  after.time += HOUR;
  return { status, paid: Object.fromEntries(after.state.paid.entries()) };
}

const payAll = (net: number) => ({ status: "waiting", paid: { request: net, call: net, repeated: net, job: net } });
const RENAMED = z.object({ id: z.string(), amount: z.int(), withheld: z.int().default(0) });
const OPTIONAL = FIRST.extend({ holdback: z.int().optional() });
const LINE = z.object({ cents: z.int(), fee: z.int().default(1) });
const LISTED = FIRST.extend({ lines: z.array(LINE) });
const LONG = { ...INPUT, lines: Array.from({ length: 100 }, (_, cents) => ({ cents, ...(cents < 99 && { fee: 5 }) })) };
const withShares = (share: z.ZodType) => FIRST.extend({ shares: z.record(z.string(), share) });
const SHARED = { ...INPUT, shares: { "south.example": { cents: 1 } } };
const UNSENT = { id: "may", amount: 1_000 };
const SURPLUS = { ...INPUT, memo: "m" };
const withDefault = (holdback: number) => FIRST.extend({ holdback: z.int().default(holdback) });
const withNet = (factor: number) => FIRST.transform((input) => ({ ...input, net: factor * input.amount }));
const inCents = (factor: number) => FIRST.extend({ amount: z.int().transform((euros) => factor * euros) });
const withNote = (schema: z.ZodObject) => schema.extend({ note: z.string().optional() });
const CONVERTING = FIRST.extend({ id: z.string().toUpperCase(), amount: z.coerce.number() });
const FEES = withDefault(400).extend({ fee: z.int().default(1) });
const MUTATING = z.preprocess((input: typeof INPUT) => Object.assign(input, { id: input.id.toUpperCase() }), FIRST);

const withSum = (convert: (cents: number) => unknown) =>
  FIRST.transform((input) => ({ ...input, sum: convert(input.amount) }));
const UNION = z.union([FIRST.strict(), RENAMED.strict()]);

class HiddenMoney {
  readonly #cents: number;
  constructor(cents: number) {
    this.#cents = cents;
  }
  get cents(): number {
    return this.#cents;
  }
}

class Money extends HiddenMoney {
  toJSON(): number {
    return this.cents;
  }
}

/** Each row has the schemas before and after, the input, and a part of the trial's text. */
const MISTAKES: readonly [string, z.ZodType, z.ZodType, object, string][] = [
  ["renames a field", FIRST, RENAMED, INPUT, "holdback: 400 vanishes"],
  ["drops a field", FIRST, FIRST.omit({ holdback: true }), INPUT, "holdback: 400 vanishes"],
  ["changes a value", FIRST, FIRST.extend({ id: z.string().toUpperCase() }), INPUT, 'id: "may" becomes "MAY"'],
  ["changes a default", withDefault(400), withDefault(0), UNSENT, "holdback: 400 becomes 0"],
  ["removes a default", withDefault(400), OPTIONAL, UNSENT, "holdback: 400 vanishes"],
  ["gives an optional field a default", OPTIONAL, withDefault(400), UNSENT, "holdback: 400 is new"],
  [
    "gives an optional field in a record a default",
    withShares(LINE.extend({ fee: z.int().optional() })),
    withShares(LINE),
    SHARED,
    "fee: 1 is new",
  ],
  ["renames a field whose default applies", withDefault(400), RENAMED, UNSENT, "holdback: 400 vanishes"],
  ["converts a value differently", inCents(100), inCents(10), INPUT, "becomes 10000"],
  ["computes another field differently", withNet(1), withNet(2), INPUT, "net: "],
  [
    "moves a value into another field",
    FIRST,
    FIRST.transform(({ holdback: withheld, ...rest }) => ({ ...rest, withheld })),
    INPUT,
    "holdback: 400 vanishes",
  ],
  ["renames a field of a long input", LISTED, RENAMED.extend({ lines: z.array(LINE) }), LONG, "holdback: 400 vanishes"],
  [
    "changes a default of a long list",
    LISTED,
    FIRST.extend({ lines: z.array(LINE.extend({ fee: z.int().default(2) })) }),
    LONG,
    "lines.99.fee: 1 becomes 2",
  ],
  [
    "shortens a list",
    LISTED,
    FIRST.extend({ lines: z.array(LINE).transform((lines) => lines.slice(0, 99)) }),
    LONG,
    "lines.99: ",
  ],
  ["adds a field with a default", withDefault(400), FEES, UNSENT, "fee: 1 is new"],
  [
    "reorders the fields",
    FEES,
    z.object(Object.fromEntries(Object.entries(FEES.shape).reverse())),
    UNSENT,
    "another order",
  ],
  [
    "computes an object of a class differently",
    withSum((cents) => new Money(cents)),
    withSum((cents) => new Money(100 * cents)),
    INPUT,
    "sum: 1000 becomes 100000",
  ],
  ["turns a text into a bigint", withSum(String), withSum(BigInt), INPUT, "other types"],
  ["turns a list into a set", withSum((cents) => [cents]), withSum((cents) => new Set([cents])), INPUT, "other types"],
  [
    "changes a map",
    withSum((cents) => new Map([[1, cents]])),
    withSum((cents) => new Map([[2, cents]])),
    INPUT,
    "1 becomes 2",
  ],
  ["changes bytes", withSum(() => Uint8Array.of(1)), withSum(() => Uint8Array.of(2)), INPUT, "1 becomes 2"],
  ["turns null into NaN", withSum(() => null), withSum(() => NaN), INPUT, "other types"],
];

const HARMLESS: readonly [string, z.ZodType, z.ZodType, object][] = [
  ["adds an optional field", FIRST, withNote(FIRST), INPUT],
  ["adds an optional field beside a default", withDefault(400), withNote(withDefault(400)), UNSENT],
  ["adds an optional field to a loose object", FIRST.loose(), withNote(FIRST).loose(), SURPLUS],
  ["adds an optional field to a schema that converts", CONVERTING, withNote(CONVERTING), { ...INPUT, amount: "1000" }],
  ["keeps the old shape in a union", FIRST, UNION, INPUT],
  ["keeps an object of a class", withSum((cents) => new Money(cents)), withSum((cents) => new Money(cents)), INPUT],
  ["changes a default that does not apply", withDefault(0), withDefault(1), INPUT],
  ["removes an optional field that nobody has sent", withNote(FIRST), FIRST, INPUT],
  ["keeps a schema that changes its argument", MUTATING, MUTATING, INPUT],
];

/** Runs a function with a library that stores no fingerprints, like that of release 0.7.0. */
function asEarlierCode<T>(run: () => T): T {
  const present = { ...library };
  Object.assign(library, { isIsolated: true, followsRules9: false });
  const result = run();
  Object.assign(library, present);
  return result;
}

/** Hides the query of the trial, which code up to release 0.7.0 lacks. */
function withoutQuery<A extends ReturnType<typeof defineDesk>>(code: A): A {
  const ask = code.ask.bind(code);
  return Object.assign(code, {
    ask: (...[name, ...rest]: Parameters<typeof ask>) => (name === INPUT_QUERY ? undefined : ask(name, ...rest)),
  });
}

/** Hides the JSON Schema, which Valibot lacks. */
const hide = ({ "~standard": { validate } }: z.ZodType) =>
  ({ "~standard": { version: 1, vendor: "v", validate } }) as never;

const listFaults = (trial: ReturnType<typeof tryCode>) => listFindings("harm", trial);
const isRefused = (trial: ReturnType<typeof tryCode>) => listFaults(trial).length > 0;

describe.each(["isolated", "trusted"])("In %s code", (trust) => {
  beforeEach(() => void (library.isIsolated = library.followsRules9 = trust === "isolated"));
  afterEach(() => void (library.isIsolated = false));

  test("a schema that converts its argument in place converts the input of waiting work once", () => {
    const double = (input: typeof INPUT) => Object.assign(input, { amount: 2 * input.amount });
    const schema = z.preprocess(double, FIRST);
    const begun = begin(schema);
    expect(begun.chain.query.requestStatus({ request: begun.request })?.input).toEqual(INPUT);
    expect(finish(begun, defineDesk(schema))).toEqual(payAll(1_600));
  });

  test("a schema that converts its argument in place gives every piece of a job the same input", () => {
    const schema = z.preprocess((input: typeof INPUT) => Object.assign(input, { amount: 2 * input.amount }), FIRST);
    const { chain } = begin(schema);
    for (let key = 0; key < 3_000; key++) chain.state.once.set(`${key}`, 1);
    chain.runPieces();
    expect(chain.state.paid.get("job")).toBe(1_600);
  });

  test("a second call with the input of a waiting request fails, unless it adds an approval", () => {
    const { chain, request } = begin();
    const refusal = { code: "REQUEST_EXISTS", message: expect.stringContaining(request) };
    expect(() => chain.as("ann").settle(INPUT)).toThrow(expect.objectContaining(refusal));
    expect(chain.as("bob").settle(INPUT).result).toMatchObject({ request, status: "executed" });
  });

  describe.each(["fix", "new version"])("A %s", (kind) => {
    const tryAndFinish = (before: z.ZodType, after: z.ZodType, input: object) => {
      const begun = begin(before, input);
      const next =
        kind === "fix" ? defineDesk(after) : defineDesk(after).upgradeFrom(begun.first, {}).use(keepRequests());
      const trial = tryCode(begun.first, next, begun.chain);
      return { trial, faults: listFaults(trial), outcome: finish(begun, next) };
    };

    test.each(MISTAKES)("that %s ends all waiting work, and its trial refuses it", (_, before, after, input, text) => {
      const { trial, faults, outcome } = tryAndFinish(before, after, input);
      expect(outcome).toEqual({ status: "void", paid: {} });
      expect(faults).toEqual([
        expect.stringContaining("cannot run 1 of the waiting requests"),
        expect.stringContaining("3 of the waiting calls and jobs, so they would fail"),
        expect.stringMatching(/loses:\n.*requests of settle[^]*calls of hourly/),
      ]);
      for (const fault of faults.slice(0, 2)) expect(fault).toContain(text);
      expect(isRefused(trial)).toBe(true);
    });

    test.each(HARMLESS)("that %s lets all waiting work run", (_, before, after, input) => {
      const { trial, faults, outcome } = tryAndFinish(before, after, input);
      expect([faults, isRefused(trial), outcome]).toEqual([[], false, payAll(600)]);
    });
  });

  describe("For work without fingerprints, the trial", () => {
    const tryAfter = (
      before: z.ZodType,
      after: z.ZodType,
      input: object,
      adapt = (code: ReturnType<typeof defineDesk>) => code,
    ) => {
      const { first, chain } = asEarlierCode(() => begin(before, input));
      return tryCode(adapt(first), defineDesk(after), chain);
    };

    test.each(MISTAKES)("refuses a fix that %s", (_, before, after, input, text) => {
      const trial = tryAfter(before, after, input);
      expect(trial).toMatchObject({
        requestInputs: { changed: { count: 1 } },
        waitingCalls: { changed: { count: 3 } },
      });
      expect([listFaults(trial).join(), isRefused(trial)]).toEqual([expect.stringContaining(text), true]);
    });

    test.each(HARMLESS)("accepts a fix that %s", (_, before, after, input) => {
      expect(isRefused(tryAfter(before, after, input))).toBe(false);
    });

    test.each(MISTAKES)("refuses a fix of a file of release 0.7.0 that %s", (_, before, after, input) => {
      const trial = tryAfter(before, after, input, withoutQuery);
      expect(trial.requestInputs?.changed.examples).toEqual([expect.stringContaining("may change")]);
    });

    test("accepts the same description after a file of release 0.7.0, if the inputs pass as they are", () => {
      expect(isRefused(tryAfter(FIRST, FIRST, INPUT, withoutQuery))).toBe(false);
    });

    test("refuses an output that it cannot compare", () => {
      const hidden = (factor: number) => withSum((cents) => new HiddenMoney(factor * cents));
      expect(listFaults(tryAfter(hidden(1), hidden(100), INPUT)).join()).toContain("without the method toJSON");
    });
  });

  describe("A request of accounts/v1", () => {
    const define = (schema: z.ZodType) =>
      application("desk", { paid: collection<number>() })
        .use(v1.accounts({ organisations }))
        .operation("settle", schema, v1.approvedBy(2, "admin"), () => "paid");
    const open = (before: z.ZodType, after: z.ZodType, input: object) => {
      const [first, next] = [define(before), define(after)];
      const chain = testChain(first, { trusted: true });
      const { request } = chain.as("ann").settle(input).result;
      return { trial: tryCode(first, next, chain), approve: () => chain.upgrade(next).as("bob").approve({ request }) };
    };

    test.each(MISTAKES)("makes the trial refuse a fix that %s", (_, before, after, input) => {
      const { trial } = open(before, after, input);
      expect([trial.requestInputs?.changed.count, isRefused(trial)]).toEqual([1, true]);
    });

    test.each(HARMLESS)("runs after a fix that %s", (_, before, after, input) => {
      const { trial, approve } = open(before, after, input);
      expect([isRefused(trial), approve().result.result]).toEqual([false, "paid"]);
    });
  });

  describe.each([
    ["with", (schema: z.ZodType) => schema],
    ["without", hide],
  ])("The trial of a loose object %s a JSON Schema", (_, adapt) => {
    const tryAfter = (before: z.ZodType, after: z.ZodType, input: object) => {
      const { first, chain } = begin(adapt(before), input);
      return tryCode(first, defineDesk(adapt(after)), chain);
    };
    const withLines = (line: z.ZodType) => FIRST.extend({ lines: z.array(line) });

    test.each([
      ["holdback", OPTIONAL.loose(), OPTIONAL.omit({ holdback: true }).loose(), SURPLUS],
      ["holdback", FIRST, FIRST.omit({ holdback: true }).loose(), INPUT],
      [
        "lines.fee",
        withLines(LINE),
        withLines(LINE.omit({ fee: true }).loose()),
        { ...INPUT, lines: [{ cents: 1, fee: 5 }] },
      ],
    ])("refuses code that passes the field %s on unread", (field, before, after, input) => {
      const trial = tryAfter(before, after, input);
      expect(trial.requestInputs?.changed.examples).toEqual([expect.stringContaining(`lacks the field "${field}"`)]);
      expect([trial.waitingCalls?.changed?.count, isRefused(trial)]).toEqual([3, true]);
    });

    test("accepts a field that was unread before", () => {
      expect(isRefused(tryAfter(OPTIONAL.loose(), withNote(OPTIONAL).loose(), SURPLUS))).toBe(false);
    });
  });

  test.each([
    ["takes the change back", FIRST, payAll(600)],
    ["leaves the work ended", withNote(RENAMED), { status: "void", paid: {} }],
  ])("After a forced change, the trial accepts a fix that %s", (_, schema, outcome) => {
    const [begun, forced] = [begin(), defineDesk(RENAMED)];
    const chain = begun.chain.upgrade(forced, { finish: false });
    expect(isRefused(tryCode(forced, defineDesk(schema), chain))).toBe(false);
    expect(finish({ ...begun, chain }, defineDesk(schema))).toEqual(outcome);
  });

  test.each([
    ["an object with a private field", (cents: number) => new HiddenMoney(cents)],
    ["a function", (cents: number) => () => cents],
    ["a cycle", () => [[] as unknown[]].map((list) => (list.push(list, list), list))],
  ])("No work is stored if its schema gives %s", (_, convert) => {
    const ann = testChain(defineDesk(withSum(convert)), { trusted: true }).as("ann");
    for (const name of ["settle", "plan", "start"] as const)
      expect(() => ann[name](INPUT)).toThrow(expect.objectContaining({ code: "NOT_JSON" }));
  });

  test("A repeating call of earlier code goes on if its output cannot be compared", () => {
    const { chain } = asEarlierCode(() => begin(withSum((cents) => new HiddenMoney(cents))));
    chain.time += HOUR;
    chain.state.paid.delete("repeated");
    chain.time += HOUR;
    expect(chain.state.paid.get("repeated")).toBe(600);
  });

  test("The trial of another file of release 0.7.0 names a job, because it cannot know what becomes of its input", () => {
    const { first, chain } = asEarlierCode(() => begin());
    const [inForce, next] = [withoutQuery(first), withoutQuery(defineDesk(RENAMED))];
    const trial = tryCode(inForce, next, chain);
    expect(trial.waitingCalls?.changed?.examples).toContainEqual(expect.stringMatching(/^cairn.job.*may change/));
    expect(isRefused(trial)).toBe(true);
    expect(tryCode(inForce, inForce, chain, { packed: "1".repeat(64) }).waitingCalls?.changed).toBeUndefined();
  });

  test("A default that reads the clock lets all waiting work run", () => {
    const stamped = FIRST.extend({ at: z.number().default(() => Date.now()) });
    expect(finish(begin(stamped), defineDesk(withNote(stamped)))).toEqual(payAll(600));
  });

  describe("A conversion that reads the clock, and changes the input only later,", () => {
    const at = Date.UTC(2026, 0) + HOUR + 1;
    const clamp = (schema: z.ZodObject) =>
      schema.extend({ at: z.int().transform((time) => Math.max(time, Date.now())) });

    test("lets all waiting work run if it stays", () => {
      const begun = begin(clamp(FIRST), { ...INPUT, at });
      begun.chain.time += 2;
      expect(finish(begun, defineDesk(withNote(clamp(FIRST))))).toEqual(payAll(600));
    });

    test.each([INPUT, UNSENT])("is refused if it is new, for %o", (input) => {
      const begun = begin(FIRST.extend({ at: z.int() }), { ...input, at });
      // The job ends meanwhile.
      begun.chain.time += 2;
      expect(isRefused(tryCode(begun.first, defineDesk(clamp(FIRST)), begun.chain))).toBe(true);
      // Trusted code compares every schema at the stored time.
      const { status } = finish(begun, defineDesk(clamp(FIRST)));
      expect(status).toBe(trust === "isolated" ? "void" : "waiting");
    });
  });

  test("A fix that refuses the input of waiting calls is refused", () => {
    const [begun, next] = [begin(), defineDesk(FIRST.extend({ reason: z.string() }))];
    const trial = tryCode(begun.first, next, begun.chain);
    expect([trial.waitingCalls?.refused, trial.requestInputs?.ending.count, isRefused(trial)]).toEqual([3, 1, true]);
    expect(finish(begun, next)).toEqual({ status: "void", paid: {} });
  });

  test("A repeating call of an earlier file is protected from its next run on", () => {
    const begun = asEarlierCode(() => begin());
    begun.chain.time += HOUR;
    begun.chain.state.paid.delete("repeated");
    expect(finish(begun, defineDesk(RENAMED)).paid).not.toHaveProperty("repeated");
  });

  describe.each([true, false])("A request (inbox: %s)", (inbox) => {
    const bare = () =>
      application("desk", { paid: collection<number>(), once: collection<number>() }).use(
        accounts({ organisations, inbox: inbox as true }),
      );
    const pay = (_: unknown, { paid }: { paid: { set(key: string, value: number): void } }) => paid.set("request", 1);

    test.each([
      ["is removed", () => bare()],
      ["loses its guard", () => bare().operation("settle", FIRST, anybody, pay)],
      ["only needs a role", () => defineDesk(FIRST, inbox, allow("admin" as never))],
    ])("whose operation %s is blocked until an approval ends it, and the trial says so", (_, define) => {
      const { first, chain, request } = begin(FIRST, INPUT, inbox);
      expect(tryCode(first, define(), chain).requestInputs?.ending.count).toBe(1);
      const after = chain.upgrade(define() as typeof first, { finish: false });
      expect(after.query.requestStatus({ request })).toMatchObject({ status: "waiting", blockedBy: "PARTIES_CHANGED" });
      expect(after.query.pendingApprovals({ account: "north/bob" }).requests).toEqual([]);
      expect(() => after.as("bob").approve({ request })).toThrow("names other approvers");
      after.runPieces();
      expect(after.state.operationRequests.get(request)?.status).toBe("void");
    });

    test.each([
      ["ends", allow(), "void", undefined],
      ["runs", approvedBy({ count: 2 }), "executed", 600],
    ])("%s at its approval, as the guard that the application wraps demands", (_, inner, status, paid) => {
      const { chain, request } = begin(FIRST, INPUT, inbox);
      const own = { run: (...given: unknown[]) => inner.run(...(given as [never, never, never, never])) };
      const after = chain.upgrade(defineDesk(FIRST, inbox, own), { finish: false });
      const approve = () => after.as("bob").approve({ request });
      if (status === "void") expect(approve).toThrow("names other approvers");
      else approve();
      after.runPieces();
      expect([after.state.operationRequests.get(request)?.status, after.state.paid.get("request")]).toEqual([
        status,
        paid,
      ]);
    });
  });

  test("An inbox leaves out a request whose input the code would change", () => {
    const after = begin().chain.upgrade(defineDesk(RENAMED), { finish: false });
    expect(after.query.pendingApprovals({ account: "north/bob" }).requests).toEqual([]);
  });

  test.each([true, false])("An approval records the end of a request that cannot run (inbox: %s)", (inbox) => {
    const { chain, request } = begin(FIRST, INPUT, inbox);
    const after = chain.upgrade(defineDesk(RENAMED, inbox), { finish: false });
    expect(() => after.as("bob").approve({ request })).toThrow("refuses or changes its input");
    after.runPieces();
    expect(after.state.operationRequests.get(request)?.status).toBe("void");
    expect(after.state.paid.get("request")).toBeUndefined();
  });

  test("A repetition calls a void request ended only once earlier code cannot revive it", async () => {
    const { chain, request } = begin();
    const after = chain.upgrade(defineDesk(RENAMED), { finish: false });
    const query = async (name: string, input: never) =>
      /request/.test(name) ? after.query.requestStatus(input) : null;
    const gateway = { query } as never;
    const repeatCall = () => updateRequests({ receipt: {}, waiting: [{ request, status: "waiting" }] }, query);
    expect(await repeatCall()).toEqual({
      receipt: {},
      waiting: [{ request, status: "waiting", missing: 1, blockedBy: "INVALID_INPUT" }],
    });

    const caller = { mayCall: () => true, signer: {} } as never;
    const check = (input: object) =>
      requireExpectedRequest(gateway, { caller, request, expected: { operation: "settle", input } }, 0);
    await expect(check({ ...INPUT, amount: 1 })).rejects.toThrow("another operation or input");
    await check(INPUT);
    expect(() => after.as("bob").approve({ request })).toThrow("the request cannot run");
    after.runPieces();
    expect(await repeatCall()).toMatchObject({ ended: [{ request, status: "void" }] });
  });

  test("The trial does not advise keepRequests for kept requests that the new version refuses", () => {
    const { first, chain } = begin();
    const strict = () => defineDesk(FIRST.extend({ reason: z.string() })).upgradeFrom(first, {});
    const describe = (next: typeof first) => listFaults(tryCode(first, next, chain)).join("\n");
    expect(describe(strict())).toContain("keepRequests");
    expect(describe(strict().use(keepRequests()))).toMatch(/^(?![^]*keepRequests)[^]*is refused: reason/);
  });

  test("The trial refuses a fix that reads a surplus field of the work that earlier code has stored", () => {
    const { chain } = asEarlierCode(() => begin(FIRST.loose(), SURPLUS));
    const inForce = defineDesk(FIRST);
    const upgraded = chain.upgrade(inForce, { finish: false });
    const reading = defineDesk(FIRST.extend({ memo: z.string().optional() }));
    expect(listFaults(tryCode(inForce, reading, upgraded))[0]).toContain('memo: "m" is new');
    expect(isRefused(tryCode(inForce, defineDesk(FIRST), upgraded))).toBe(false);
  });

  test("A surplus field does not end the work that earlier code has stored", () => {
    const begun = asEarlierCode(() => begin(FIRST.loose(), SURPLUS));
    expect(finish(begun, defineDesk(FIRST))).toEqual(payAll(600));
  });
});

test("The trial refuses code that would revive ended work, because it cannot read the fingerprints", () => {
  const forced = defineDesk(RENAMED);
  const chain = begin().chain.upgrade(forced, { finish: false });
  expect(listFaults(tryCode(forced, underRules8(defineDesk(RENAMED)), chain))).toEqual([
    expect.stringMatching(/1 of the waiting requests[^]*the code in force would not run it/),
    expect.stringContaining("3 of the waiting calls"),
    expect.stringContaining("loses"),
  ]);
});

test("Under rules 8, trusted code stores no fingerprints, and keeps its results", () => {
  const begun = begin(FIRST, INPUT, true, underRules8(defineDesk(FIRST)));
  expect(begun.chain.state.requestInputs.get(begun.request)).toEqual({ input: INPUT });
  expect(begun.chain.as("ann").settle(INPUT).result).toMatchObject({ status: "waiting", request: begun.request });
  expect(finish(begun, underRules8(defineDesk(RENAMED)))).toEqual(payAll(1_000));
});

describe("The trial of a migration", () => {
  const totals = collection<number, [string, string]>({ key: ["month", "name"] });
  const swapped = collection<number, [string, string]>({ key: ["name", "month"] });
  const first = application("books", { totals }).genesis(z.null(), (_, state) => {
    for (const month of ["2026-04", "2026-05"]) for (const name of ["1st", "north"]) state.totals.set([month, name], 1);
  });
  const swapKeys = (isCopied: boolean) =>
    application("books", { totals: swapped }).upgradeFrom(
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

  test("A loop that turns entries back is refused, unlike a later loop that deletes one", () => {
    const twice = expect.stringMatching(/converts 2 of the entries twice[^]*\["north","2026-04"\]/);
    expect(listFaults(tryCode(first, swapKeys(false), foundState(first)))).toContainEqual(twice);
    expect(tryCode(first, swapKeys(true), foundState(first)).revisited).toBeUndefined();
  });

  test.each([
    ["skips the entries that it has written", true],
    ["writes them again unchanged", false],
  ])("A loop that %s passes, but is named as not checked", (_, skips) => {
    const next = application("books", { totals }).upgradeFrom(
      first,
      { totals: "migrated" },
      {
        *migrate(state) {
          for (const [[month, name], cents] of state.totals.entries()) {
            if (skips && month.startsWith("due ")) continue;
            state.totals.delete([month, name]);
            state.totals.set([month.replace(/^2/, "due 2"), name], cents);
            yield;
          }
        },
      },
    );
    const trial = tryCode(first, next, foundState(first));
    expect([listFaults(trial), listFindings("unchecked", trial).at(-1)]).toEqual([
      [],
      expect.stringContaining("twice"),
    ]);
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
    expect(listFaults(trials[0].trial)).toEqual(['it loses:\n  the field remark of notes, as in the entry "777"']);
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

  test("A schema of Zod 3.23 or older is checked, too", () => {
    const trial = tryCode(
      newer,
      defineShop({ safeParse: (value: unknown) => older.safeParse(value) } as never),
      foundState(newer),
    );
    expect([trial.works, trial.entryCheck?.misfits.count]).toEqual([false, 9]);
  });

  test("An entry with a surplus field and another fault holds up no fix of code that names only the first", () => {
    const [first, next] = [defineShop(older), defineShop(older.extend({ fee: z.int().default(0) }))];
    expect(tryCode(first, next, foundState(first))).toMatchObject({ works: true });
  });

  test("Code that ran before is refused, because it would lose the field", () => {
    const goBack = (schema: z.ZodType) => tryCode(newer, defineShop(schema), foundState(newer), { hasRun: true });
    expect(listFaults(goBack(older))).toEqual([expect.stringContaining("lacks fields that 9 of the entries have got")]);
    expect(goBack(older.extend({ fee: z.int().default(0) })).because).toContain("cannot go back");
  });
});
