import { describe, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { accounts, allow, approvedBy, convertReservations, keepRequests } from "../../../src/accounts/v2/index.ts";
import { application, collection, fail } from "../../../src/application/index.ts";
import { library } from "../../../src/application/libraryMode.ts";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";
import { underRules8 } from "../../application/earlierRules.ts";
import { defineTill } from "./till.ts";

const founding = (...admins: string[]) => ({
  title: "Member",
  admins: Object.fromEntries(admins.map((admin) => [admin, keyOf(admin)])),
});
const organisations = { north: founding("ann", "bob"), south: founding("sam", "sue"), west: founding("wes", "win") };
const failure = (code: string) => expect.objectContaining({ code }) as Error;

function begin(inbox = true, options = {}) {
  const code = defineTill(inbox);
  const chain = testChain(code, { initialState: { organisations }, ...options });
  chain.as("ann").addAccount({ name: "cy", roles: ["clerk"], key: keyOf("cy") });
  let count = 0;
  const pay = (amount = 10, until = chain.time + 60_000) => ({
    request: chain.as("cy").pay({ id: `${count++}`, amount, until }).result.request,
  });
  const getMoney = () => ["free", "held", "paid"].map((name) => chain.state.money.get(name));
  return { code, chain, pay, getMoney };
}

type Till = ReturnType<typeof begin>;
type Request = { request: string };
const listEvents = (calls: readonly object[]) => calls.flatMap((each) => ("events" in each ? each.events : []));

const ENDINGS: [string, string, (till: Till, request: Request) => readonly unknown[] | void][] = [
  ["declined", "DECLINED", ({ chain }, request) => chain.as("sam").decline(request).events],
  ["withdrawn", "WITHDRAWN", ({ chain }, request) => chain.as("cy").withdrawApproval(request).events],
  ["expired", "DEADLINE_PASSED", ({ chain }) => void (chain.time += 60_000)],
  ["expired", "UPGRADED", ({ chain, code }) => listEvents(chain.upgrade(code.nextVersion()).ran)],
  ["void", "REQUESTER_CHANGED", ({ chain }) => void chain.as("ann").setRoles({ account: "north/cy", roles: [] })],
  ["void", "REQUESTER_CHANGED", ({ chain }) => void chain.as("ann").suspendAccount({ account: "north/cy" })],
  [
    "void",
    "ORGANISATIONS_CHANGED",
    ({ chain }) => {
      const { request } = chain.as("ann").removeOrganisation({ name: "south" }).result;
      chain.as("wes").approve({ request });
    },
  ],
  [
    "void",
    "CLOSED",
    ({ chain }, request) => {
      chain.as("ann").flag({ name: "closed", value: "" });
      expect(() => chain.as("sam").approve(request)).toThrow("the till is closed");
    },
  ],
];

describe.each([true, false])("with inbox: %s", (inbox) => {
  test.each(ENDINGS)("A request that ends as %s for %s has one event, and one release (%#)", (status, reason, end) => {
    const till = begin(inbox);
    const { chain, pay, getMoney } = till;
    const input = { id: "0", amount: 10, until: chain.time + 60_000 };
    const request = pay();
    expect(getMoney()).toEqual([990, 10, 0]);
    const events = end(till, request) ?? listEvents(chain.requestCalls);
    expect(events).toMatchObject([
      { released: { status, reason } },
      { requestEnded: { ...request, status, reason, operation: "pay", input } },
    ]);
    expect(chain.state.operationRequests.get(request.request)).toMatchObject({ status, reason });
    expect(getMoney()).toEqual([1_000, 0, 0]);
  });

  test.each(ENDINGS)("A request that ends as %s for %s ends even if its release fails (%#)", (status, reason, end) => {
    vi.spyOn(process, "emitWarning").mockReturnValue();
    const till = begin(inbox);
    const { chain, pay, getMoney } = till;
    chain.as("ann").flag({ name: "fault", value: "fail" });
    const request = pay(13);
    const events = end(till, request) ?? listEvents(chain.requestCalls);
    expect(events).toMatchObject([{ requestEnded: { status, reason, isUnreleased: true } }]);
    expect(chain.failed).toMatchObject([{ key: `cairn/requests/release/${request.request}`, code: "STUCK" }]);
    expect(chain.state.unreleasedRequests.get(request.request)).toMatchObject({ reserved: { amount: 13 } });
    expect(getMoney()).toEqual([987, 13, 0]);
  });
});

test("An operation gets its reservation, also if it needs no second approval, and nothing is released afterwards", () => {
  const { chain, pay, getMoney } = begin();
  chain.as("sam").approve(pay(10));
  pay(1);
  chain.time += 120_000;
  expect(getMoney()).toEqual([989, 0, 11]);
});

test("A failure of reserve refuses the request", () => {
  const { chain, pay } = begin();
  pay(600);
  expect(() => pay(600)).toThrow(failure("NO_MONEY"));
  expect(chain.query.pendingApprovals().requests).toHaveLength(1);
});

test("A failed release can be retried until it has succeeded once", () => {
  vi.spyOn(process, "emitWarning").mockReturnValue();
  const { chain, pay, getMoney } = begin();
  chain.as("ann").flag({ name: "fault", value: "fail" });
  const request = pay(13);
  chain.as("sam").decline(request);
  expect(chain.query.listUnreleased()).toMatchObject([{ ...request, status: "declined", reserved: { amount: 13 } }]);
  expect(() => chain.as("wes").retryRelease(request)).toThrow(failure("STUCK"));
  chain.as("ann").flag({ name: "fault", value: "" });
  chain.as("wes").retryRelease(request);
  expect(() => chain.as("wes").retryRelease(request)).toThrow(failure("NO_REQUEST"));
  expect([getMoney(), chain.failed, chain.query.listUnreleased()]).toEqual([[1_000, 0, 0], [], []]);
  expect(chain.query.requestStatus(request)).not.toHaveProperty("isUnreleased");
});

test("A release that fails within another operation fails the transaction, whose savepoint it cannot use", () => {
  const { chain, pay } = begin();
  chain.as("ann").flag({ name: "fault", value: "fail" });
  const request = pay(13);
  expect(() => chain.as("cy").withdrawNested(request)).toThrow(failure("STUCK"));
  expect(chain.query.requestStatus(request)?.status).toBe("waiting");
});

test("A release that exhausts the budget holds up no other request with the same deadline", () => {
  vi.spyOn(process, "emitWarning").mockReturnValue();
  const { chain, pay, getMoney } = begin();
  chain.as("ann").flag({ name: "fault", value: "budget" });
  const requests = Array.from({ length: 70 }, (_, at) => pay(at === 20 ? 13 : 2));
  chain.time += 60_000;
  for (const { request } of requests) expect(chain.state.operationRequests.get(request)?.status).toBe("expired");
  expect(chain.query.listUnreleased()).toMatchObject([requests[20]]);
  expect(getMoney()).toEqual([987, 13, 0]);
});

test("Requests with the largest inputs end together, each with its input in its event", () => {
  const { chain } = begin();
  const note = "€".repeat(10_000);
  for (const id of "abcde") chain.as("cy").pay({ id, amount: 2, note });
  chain.as("ann").removeAccount({ account: "north/cy" });
  const ended = listEvents(chain.requestCalls).filter((each) => "requestEnded" in (each as object));
  expect(ended).toMatchObject(Array(5).fill({ requestEnded: { input: { note } } }));
});

test("Each request expires at its own deadline, in whatever order the requests were opened", () => {
  const { chain, pay, getMoney } = begin();
  const start = chain.time;
  for (const seconds of [30, 10, 40, 20]) pay(seconds, start + 1_000 * seconds);
  const held = [9_999, 10_000, 20_000, 39_999, 40_000].map((ms) => ((chain.time = start + ms), getMoney()[1]));
  expect(held).toEqual([100, 90, 70, 40, 0]);
});

test("A deadline that has passed refuses the call, also one that would run at once", () => {
  const { chain, pay } = begin();
  for (const amount of [1, 10]) expect(() => pay(amount, chain.time)).toThrow(failure("DEADLINE_PASSED"));
});

test("An approval fails between an ending and its record, and the request already shows as ended", () => {
  const { chain, pay } = begin(true, { defersEndings: true });
  const request = pay();
  chain.as("ann").setRoles({ account: "north/cy", roles: [] });
  expect(chain.state.operationRequests.get(request.request)?.status).toBe("waiting");
  expect(chain.query.requestStatus(request)).toMatchObject({ status: "void", reason: "REQUESTER_CHANGED" });
  expect(() => chain.as("sam").approve(request)).toThrow("the request has ended: void (REQUESTER_CHANGED)");
});

test("An approval in a list ends its void request at once, and the others go on", () => {
  const { chain, pay, getMoney } = begin();
  const requests = [pay().request, pay().request];
  chain.as("ann").flag({ name: "closed", value: "" });
  const outcome = { status: "void", reason: "CLOSED", message: "the till is closed" };
  expect(chain.as("sam").approveEach({ requests }).result).toMatchObject([outcome, outcome]);
  expect(getMoney()).toEqual([1_000, 0, 0]);
});

test("The history of a released entry names the requester and the operation", () => {
  const { chain, pay } = begin();
  chain.as("sam").decline(pay());
  const last = [...chain.state.money.history("held")].toSorted((a, b) => a.height - b.height).at(-1);
  expect(last).toMatchObject({ operation: "pay", author: keyOf("cy"), value: 0 });
});

test("A kept request of a version without reserve reserves before it runs, releases nothing, and expires on record", () => {
  const none = z.object({});
  const policy = { role: "admin", count: 2 } as const;
  const first = application("log", { lines: collection<string, number>() })
    .use(accounts())
    .operation("go", none, approvedBy(policy), () => undefined);
  const note = (lines: { set(at: number, line: string): void; count(): number }, line: string) => (
    lines.set(lines.count(), line),
    line
  );
  const guard = approvedBy<typeof first.types.parts, {}, string>(policy, {
    reserve: (_, { lines }) => note(lines, "reserved"),
    release: (_, { lines }) => void note(lines, "released"),
  });
  const second = first
    .nextVersion()
    .use(keepRequests())
    .operation("go", none, guard, (_, { lines }, { reserved }) => note(lines, `ran, ${reserved}`));
  const chain = testChain(underRules8(first), { initialState: { organisations }, trusted: true });
  const [approved, left] = [0, 1].map(() => chain.as("ann").go().result.request);
  const next = chain.upgrade(second);
  next.as("bob").approve({ request: approved! });
  next.time += 7 * 86_400_000;
  expect([...next.state.lines.values()]).toEqual(["reserved", "ran, reserved"]);
  expect(next.state.operationRequests.get(left!)?.status).toBe("expired");
});

test("A packed file records the expiry of a request that a file of 0.8.0 has opened in the same version", () => {
  const define = () =>
    application("x", {})
      .use(accounts())
      .operation("go", z.object({}), approvedBy({ role: "admin", count: 2 }), () => undefined);
  onTestFinished(() => void (library.isIsolated = false));
  Object.assign(library, { isIsolated: true, followsRules9: false });
  const chain = testChain(define(), { initialState: { organisations } });
  const { request } = chain.as("ann").go().result;
  expect(chain.state.operationRequests.get(request)).not.toHaveProperty("isWatched");
  library.followsRules9 = true;
  const next = chain.upgrade(define());
  next.time += 7 * 86_400_000;
  expect(listEvents(next.requestCalls)).toMatchObject([{ requestEnded: { request, status: "expired", input: {} } }]);
});

test("A version that converts entries is refused until it says what becomes of the reservations", () => {
  const { code, chain } = begin();
  const convert = () => code.nextVersion({ flags: collection<string>() }, { flags: (text: string) => text.trim() });
  expect(() => chain.upgrade(convert())).toThrow("must say what becomes of the reservations of pay");
  expect(convert().use(convertReservations({ pay: (old) => old })).guardMistakes).toBeUndefined();
});

test("A reservation stays on record if the next version cannot release it", () => {
  vi.spyOn(process, "emitWarning").mockReturnValue();
  const { code, chain, pay } = begin();
  const request = pay();
  const next = chain.upgrade(code.nextVersion().operation("pay", z.object({}), allow(), () => undefined));
  expect(next.query.listUnreleased()).toMatchObject([request]);
  expect(next.failed).toMatchObject([{ code: "NO_RELEASE" }]);
});

describe("convertReservations", () => {
  const times = (factor: number) =>
    convertReservations({ pay: ({ amount }: { amount: number }) => ({ amount: factor * amount }) });

  test("Converters of all later versions apply in order, before release, its retry and the operation", () => {
    vi.spyOn(process, "emitWarning").mockReturnValue();
    const { code, chain } = begin();
    const open = (on: typeof chain, amount: number) => ({
      request: on.as("cy").pay({ id: `${amount}`, amount }).result.request,
    });
    const [approved, withdrawn, stuck] = [open(chain, 2), open(chain, 3), open(chain, 6)];
    const second = code.nextVersion().use(keepRequests()).use(times(2));
    const third = second.nextVersion().use(keepRequests());
    const fourth = third
      .nextVersion()
      .use(keepRequests())
      .use(convertReservations({ pay: ({ amount }: { amount: number }) => ({ amount: amount + 1 }) }));
    const middle = chain.upgrade(second);
    const ofSecond = open(middle, 20);
    const last = middle.upgrade(third).upgrade(fourth);
    const ofFourth = open(last, 30);
    const measure = (name: string, act: () => unknown) => {
      const before = last.state.money.get(name)!;
      act();
      return last.state.money.get(name)! - before;
    };
    const withdraw = (request: typeof stuck) => measure("free", () => last.as("cy").withdrawApproval(request));
    expect(measure("paid", () => last.as("sam").approve(approved))).toBe(5);
    expect([withdrawn, ofSecond, ofFourth].map(withdraw)).toEqual([7, 21, 30]);
    last.as("ann").flag({ name: "fault", value: "fail" });
    expect(withdraw(stuck)).toBe(0);
    last.as("ann").flag({ name: "fault", value: "" });
    expect(measure("free", () => last.as("ann").retryRelease(stuck))).toBe(13);
  });

  test.each([
    ["throws", () => fail("ODD", "an odd value"), "ODD"],
    ["returns nothing", () => undefined as never, "NOT_JSON"],
  ])("A converter that %s fails the approval, and counts as a failed release", (_, convert, failed) => {
    vi.spyOn(process, "emitWarning").mockReturnValue();
    const { code, chain, pay } = begin();
    const request = pay();
    const second = code.nextVersion().use(keepRequests());
    const next = chain.upgrade(second.use(convertReservations({ pay: convert })));
    expect(() => next.as("sam").approve(request)).toThrow(failure(failed));
    next.as("cy").withdrawApproval(request);
    expect(next.query.listUnreleased()).toMatchObject([{ ...request, reserved: { amount: 10 }, reservedIn: 1 }]);
    expect(next.failed).toMatchObject([{ code: failed }]);
  });

  test("convertReservations refuses an operation without reserve, a first version, and a second call", () => {
    const { code } = begin();
    expect(() => code.nextVersion().use(convertReservations({ flag: () => 1 }))).toThrow("flag is no operation with");
    // @ts-expect-error The application has no such operation.
    expect(() => code.nextVersion().use(convertReservations({ pai: () => 1 }))).toThrow("pai is no operation with");
    expect(() => code.use(times(2))).toThrow("after upgradeFrom");
    expect(() => code.nextVersion().use(times(2)).use(times(2))).toThrow("once");
  });
});

test("Mistakes with reserve and release are refused before anything is reserved", () => {
  const policy = { role: "admin", count: 2 } as const;
  expect(() => approvedBy(policy, { reserve: () => 1 })).toThrow("give both reserve and release");
  const ask = (guard: object) =>
    testChain(
      application("x", {})
        .use(accounts())
        .operation("go", z.object({}), guard as never, () => undefined),
      { initialState: { organisations } },
    )
      .as("ann")
      .go();
  const reserving = (value: unknown) => approvedBy(policy, { reserve: () => value, release: () => undefined });
  expect(() => ask(reserving(undefined))).toThrow("reserve must return what release needs");
  expect(() => ask(reserving({ at: new Map() }))).toThrow(failure("NOT_JSON"));
  const inner = reserving(1);
  expect(() => ask({ run: inner.run.bind(inner) })).toThrow("must copy it");
  expect(() => ask(approvedBy(policy, { deadline: () => Number.NaN }))).toThrow("must be a number of milliseconds");
});

test("Trusted code under earlier rules refuses a deadline, which nodes of earlier releases would ignore", () => {
  const chain = testChain(underRules8(defineTill(true)), { initialState: { organisations }, trusted: true });
  chain.as("ann").addAccount({ name: "cy", roles: ["clerk"], key: keyOf("cy") });
  expect(() => chain.as("cy").pay({ id: "a", amount: 1 })).toThrow("needs version 9 of the rules");
});

test("An inbox reads no request that is meant for other roles", () => {
  const { chain, pay } = begin();
  chain.as("sam").addAccount({ name: "sid", roles: ["clerk"], key: keyOf("sid") });
  const requests = Array.from({ length: 5 }, (_, at) => pay(2, chain.time + 1_000 + at));
  for (const account of ["south/sid", "north/ann", "north/cy"])
    expect(chain.query.pendingApprovals({ account, limit: 2 })).toEqual({ requests: [] });
  const first = chain.query.pendingApprovals({ account: "south/sam", limit: 3 });
  const rest = chain.query.pendingApprovals({ account: "south/sam", after: first.next! });
  expect([...first.requests, ...rest.requests]).toMatchObject(requests);
});

describe("suspension", () => {
  const cy = { account: "north/cy" };
  const lift = ({ chain }: Till) =>
    chain.as("bob").approve({ request: chain.as("ann").liftSuspension(cy).result.request });

  test("One administrator stops an account at once, and it takes two to let it sign again", () => {
    const { chain, pay } = begin();
    expect(() => chain.as("sam").suspendAccount(cy)).toThrow(failure("OTHER_ORGANISATION"));
    expect(() => chain.as("ann").liftSuspension(cy)).toThrow(failure("NOT_SUSPENDED"));
    chain.as("ann").suspendAccount(cy);
    const { request } = chain.as("ann").liftSuspension(cy).result;
    expect(() => pay()).toThrow("north/ann has suspended north/cy");
    expect(chain.query.accountOfKey({ key: keyOf("cy") })).toBeNull();
    chain.as("bob").approve({ request });
    expect(chain.query.requestStatus(pay())?.status).toBe("waiting");
  });

  test("A lifted suspension revives no request, also before its end is recorded", () => {
    const till = begin(true, { defersEndings: true });
    const request = till.pay();
    till.chain.as("ann").suspendAccount(cy);
    lift(till);
    expect(till.chain.query.requestStatus(request)?.status).toBe("void");
  });

  test("A request to lift a suspension does not lift a later one", () => {
    const till = begin(false);
    const { chain } = till;
    chain.as("ann").suspendAccount(cy);
    const { request } = chain.as("ann").liftSuspension(cy).result;
    lift(till);
    chain.as("ann").suspendAccount(cy);
    expect(() => chain.as("bob").approve({ request })).toThrow("the request is for an earlier suspension");
    const again = { request: chain.as("ann").liftSuspension(cy).result.request };
    chain.as("ann").suspendAccount(cy);
    expect(() => chain.as("bob").approve(again)).toThrow("the request is for an earlier suspension");
    lift(till);
    expect(chain.query.accountOfKey({ key: keyOf("cy") })?.name).toBe("north/cy");
  });

  test("No administrator can be suspended, and no suspended account can become one", () => {
    const { chain } = begin();
    expect(() => chain.as("ann").suspendAccount({ account: "north/bob" })).toThrow(failure("NO_RIGHT"));
    chain.as("bob").confirmRoles({ ...cy, roles: ["clerk"] });
    const { request } = chain.as("ann").setRoles({ ...cy, roles: ["admin"] }).result;
    chain.as("ann").suspendAccount(cy);
    expect(() => chain.as("bob").approve({ request })).toThrow(failure("SUSPENDED"));
  });

  test("Keys that replace those of a suspended account sign only after the lifting", () => {
    const till = begin();
    const { chain } = till;
    chain.as("ann").suspendAccount(cy);
    chain.as("bob").approve({ request: chain.as("ann").replaceKeys({ ...cy, key: keyOf("new") }).result.request });
    const findAccounts = () => ["cy", "new"].map((key) => chain.query.accountOfKey({ key: keyOf(key) })?.name);
    expect(findAccounts()).toEqual([undefined, undefined]);
    lift(till);
    expect(findAccounts()).toEqual([undefined, "north/cy"]);
  });

  test("An application's own operation suspendAccount wins, before or after the accounts", () => {
    const own = (code: ReturnType<typeof application<{}>>) =>
      code.operation("suspendAccount", z.object({}), allow() as never, () => "own");
    for (const code of [
      own(application("x", {})).use(accounts()),
      own(application("x", {}).use(accounts()) as never),
    ]) {
      const chain = testChain(code as never, { initialState: { organisations } });
      expect(chain.submit({ suspendAccount: {} } as never, "ann").result).toBe("own");
    }
  });
});
