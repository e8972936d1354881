import { expect, test } from "vitest";
import { z } from "zod";
import { utf8 } from "../../../base/bytes.ts";
import { accounts, allow, approvedBy, keepRequests } from "../../../src/accounts/v2/index.ts";
import { readDocumentState, toStateKey } from "../../../src/application/documents/documentState.ts";
import { application } from "../../../src/application/index.ts";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";

const HOUR_MS = 3_600_000;
const OPTIONS = { roles: ["clerk", "senior", "boss"], protectedRoles: ["boss"], inbox: true, logins: true } as const;
const found = (name: string) => ({ title: name, admins: { one: keyOf(`${name}1`), two: keyOf(`${name}2`) } });
const initialState = { organisations: { north: found("north"), south: found("south") } };
const pseudonymOf = (person: string) => keyOf(person).slice(0, 32);
const accountOf = (person: string) => `north/${pseudonymOf(person)}`;
const expectFailure = (call: () => unknown, code: string) =>
  expect(call).toThrow(expect.objectContaining({ code }) as Error);

const other = z.object({ name: z.string(), input: z.any() });
const define = (options: object = {}) =>
  application("office", {})
    .use(accounts({ ...OPTIONS, ...options }))
    .operation("work", z.object({}), allow(), (_input, _state, { caller }) => caller)
    .operation(
      "agree",
      z.object({ parties: z.any(), id: z.int().optional() }),
      approvedBy(({ parties }) => parties),
      () => undefined,
    )
    .operation("nest", other, allow(), ({ name, input }, _, { call }) => call(name, input))
    .operation("defer", other, allow(), ({ name, input }, _, { schedule, time }) => schedule(name, time, name, input));

function begin(chain = testChain(define(), { initialState, trusted: true })) {
  const setService = (name: string, organisation = "north", roles = ["clerk"]) => {
    for (const admin of [1, 2]) chain.as(organisation + admin).setLoginService({ key: keyOf(name), roles });
  };
  const removeService = () => ["north1", "north2"].map((admin) => chain.as(admin).removeLoginService({}))[1];
  const logIn = (person: string, change: object = {}, service = "service") =>
    chain.as(service).registerLogin({
      pseudonym: pseudonymOf(person),
      roles: ["clerk"],
      key: keyOf(person),
      expiresAt: chain.time + HOUR_MS,
      ...change,
    });
  const ask = (person: string, parties: object, id = 0) => chain.as(person).agree({ parties, id }).result.request;
  const show = (request: string) => chain.query.requestStatus({ request });
  /** Tells whether a key signs, and checks that guards, the query and a node's document service agree on that. */
  const signs = (person: string): boolean => {
    const entries = ["authorNames", "namedAccounts", "organisations"].flatMap((name) =>
      Array.from(chain.state[name].entries(), ([key, value]) => [toStateKey(name, key), utf8(JSON.stringify(value))]),
    );
    const organisation = readDocumentState(new Map(entries) as never).findOrganisation(keyOf(person), chain.time);
    expect(chain.query.accountOfKey({ key: keyOf(person) })?.organisation).toBe(organisation);
    if (organisation) chain.as(person).work({});
    else expect(() => chain.as(person).work({})).toThrow(/login|removed/);
    return organisation !== undefined;
  };
  setService("service");
  for (const person of ["carl", "dora"]) logIn(person);
  return { chain, setService, removeService, logIn, ask, show, signs };
}

test("A login signs until it expires, and its request can be approved afterwards", () => {
  const { chain, ask, signs } = begin();
  expect(chain.as("carl").work({}).result).toMatchObject({ name: accountOf("carl"), loginService: keyOf("service") });
  const request = ask("carl", [{ role: "clerk" }, { role: "admin" }]);
  chain.time += HOUR_MS - 1;
  expect(signs("carl")).toBe(true);
  chain.time += 1;
  expect(signs("carl")).toBe(false);
  expectFailure(() => chain.as("carl").work({}), "LOGIN_ENDED");
  expect(chain.as("north1").approve({ request }).result.status).toBe("executed");
});

test.each(["carl", "north2"])("The logins of an organisation give a request of %s one approval", (requester) => {
  const { chain, ask, show, logIn } = begin();
  const request = ask(requester, { count: 3 });
  if (requester !== "carl") ask("carl", { count: 3 });
  const before = show(request);
  chain.time += 2 * HOUR_MS;
  logIn("dora");
  expect(() => chain.as("dora").approve({ request })).toThrow("a login of north has approved already");
  expect(chain.as("dora").approveEach({ requests: [request] }).result).toMatchObject([{ status: "failed" }]);
  expectFailure(() => chain.as("dora").nest({ name: "approve", input: { request } }), "ALREADY_APPROVED");
  expectFailure(() => ask("dora", { count: 3 }), "REQUEST_EXISTS");
  chain.as("dora").defer({ name: "approve", input: { request } });
  chain.time += 1;
  expect(chain.failed).toMatchObject([{ code: "NOT_SIGNED" }]);
  expect(chain.query.pendingApprovals({ account: accountOf("dora") }).requests).toEqual([]);
  expect(show(request)).toEqual(before);
});

test("Logins of two organisations can agree, but one key serves only one of them", () => {
  const { chain, ask, setService, logIn } = begin();
  expectFailure(() => setService("service", "south"), "KEY_TAKEN");
  setService("other", "south");
  expectFailure(() => logIn("carl", {}, "other"), "KEY_TAKEN");
  logIn("sam", {}, "other");
  const request = ask("carl", [{}, { organisation: "south" }]);
  expect(chain.as("sam").approve({ request }).result.status).toBe("executed");
});

test("A preview takes one login, and passes over the others", () => {
  const { chain, ask, logIn } = begin();
  for (const person of ["eve", "fay", "gus"]) logIn(person);
  chain.as("north2").addAccount({ name: "zoe", roles: ["clerk"], key: keyOf("zoe") });
  const request = ask("north1", [{}, { role: "clerk", count: 2 }]);
  expect(chain.dryRun({ previewRequest: { request } }, "north1").result).toMatchObject({
    approvedBy: ["north/one", expect.stringMatching(/[0-9a-f]{32}/), "north/zoe"],
  });
});

test("A service gives only allowed roles and new keys, for a day, to pseudonyms without their own keys", () => {
  const { chain, logIn, setService, signs } = begin();
  expect(signs("service")).toBe(false);
  for (const role of ["admin", "boss"]) expectFailure(() => setService("next", "north", [role]), "INVALID_INPUT");
  chain.as("north1").addAccount({ name: pseudonymOf("own"), roles: [], key: keyOf("own") });
  chain.as("north1").setLoginService({ key: keyOf("next"), roles: ["clerk"] });
  for (const author of ["next", "north1", "carl"]) expectFailure(() => logIn("eve", {}, author), "NO_RIGHT");
  for (const name of ["next", "service", "north1", "carl"])
    expectFailure(() => logIn("eve", { key: keyOf(name) }), "KEY_TAKEN");
  for (const [change, code] of [
    [{ roles: ["admin"] }, "INVALID_INPUT"],
    [{ roles: ["senior"] }, "NO_RIGHT"],
    [{ pseudonym: "eve" }, "INVALID_INPUT"],
    [{ token: "a" }, "INVALID_INPUT"],
    [{ pseudonym: pseudonymOf("own") }, "NAME_TAKEN"],
    [{ expiresAt: chain.time }, "INVALID_EXPIRY"],
    [{ expiresAt: chain.time + 24 * HOUR_MS + 1 }, "INVALID_EXPIRY"],
  ] as const)
    expectFailure(() => logIn("eve", change), code);
});

test("Nobody gives a login's account a permanent key or a role", () => {
  const { chain } = begin();
  const [account, key] = [accountOf("carl"), keyOf("new")];
  expectFailure(() => chain.as("carl").addKey({ key }), "LOGIN_ACCOUNT");
  expectFailure(() => chain.as("carl").nest({ name: "addKey", input: { key } }), "LOGIN_ACCOUNT");
  expectFailure(() => chain.as("north1").replaceKeys({ account, key }), "LOGIN_ACCOUNT");
  expectFailure(() => chain.as("north1").setRoles({ account, roles: ["admin"] }), "LOGIN_ACCOUNT");
});

test.each([true, false])("An ended service's keys, requests and approvals never return (removed: %s)", (isRemoved) => {
  const { chain, ask, show, signs, logIn, setService, removeService } = begin();
  const [asked, approved] = [ask("carl", { count: 2 }), ask("north1", { count: 3 })];
  chain.as("carl").approve({ request: approved });
  if (isRemoved) removeService();
  else setService("next");
  expect([signs("carl"), signs("dora"), show(asked).status]).toEqual([false, false, "void"]);
  expect(chain.query.listAccounts({}).flatMap(({ roles }) => roles)).not.toContain("clerk");
  expectFailure(() => logIn("eve"), "NO_RIGHT");
  expectFailure(() => setService("service"), "KEY_TAKEN");
  if (isRemoved) setService("next");
  logIn("carl", { key: keyOf("laptop") }, "next");
  expect(["carl", "dora", "laptop"].map(signs)).toEqual([false, false, true]);
  logIn("carl", {}, "next");
  expect([show(asked), show(approved)]).toMatchObject([{ status: "void" }, { approvedBy: ["north/one"] }]);
  expect(chain.as("carl").approve({ request: approved }).result.missing).toBe(1);
  chain.time += 1;
  expect(chain.state.operationRequests.get(asked).status).toBe("void");
});

test("The removal of a service changes as many entries with many logins and requests as with few", () => {
  const [few, many] = [1, 30].map((count) => {
    const { ask, logIn, removeService } = begin();
    for (let id = 0; id < count; id++) {
      logIn(`clerk${id}`);
      ask(`clerk${id}`, { count: 2 }, id);
    }
    return JSON.stringify(removeService().changes).replaceAll(/\d+/g, "0");
  });
  expect(many).toBe(few);
});

test("One administrator ends a clerk's logins, or the account", () => {
  const { chain, ask, show, signs, logIn } = begin();
  const requests = [ask("carl", [{ role: "clerk" }, {}]), ask("dora", { count: 2 })];
  chain.as("north1").setRoles({ account: accountOf("carl"), roles: [] });
  chain.as("north1").removeAccount({ account: accountOf("dora") });
  logIn("carl", { key: keyOf("laptop") });
  expectFailure(() => logIn("dora"), "NO_ACCOUNT");
  expect(["carl", "dora", "laptop"].map(signs)).toEqual([false, false, true]);
  expect(requests.map(show)).toMatchObject([{ status: "void" }, { status: "void" }]);
});

test("An account keeps eight logins, drops expired ones, and a returning browser adds no entry", () => {
  const { chain, logIn } = begin();
  const listLogins = () => chain.state.namedAccounts.get(accountOf("carl")).logins;
  for (let at = 0; at < 10; at++) logIn("carl", { key: keyOf(`browser${at}`) });
  expect(listLogins()).toHaveLength(8);
  const names = chain.state.authorNames.count();
  for (const pauseMs of [HOUR_MS, 1]) {
    chain.time += pauseMs;
    logIn("carl");
    expect([listLogins().length, chain.state.authorNames.count()]).toEqual([1, names]);
  }
  expectFailure(() => chain.as("south1").addKey({ key: keyOf("browser0") }), "KEY_TAKEN");
});

test.each([
  [{}, "waiting"],
  [{ protectedRoles: ["clerk"] }, "void"],
  [{ roles: ["boss"] }, "void"],
  [{ logins: undefined }, "void"],
])("After an upgrade to the options %o, a login's kept request is %s", (options, status) => {
  const { chain, ask } = begin();
  const request = ask("carl", { count: 2 });
  const { query } = chain.upgrade(define(options).upgradeFrom(define(), {}).use(keepRequests()));
  expect(query.requestStatus({ request }).status).toBe(status);
  expect(query.accountOfKey({ key: keyOf("carl") }) === null).toBe(status === "void");
});

test("A running chain adds the option, and nextVersion inherits it", () => {
  const first = define({ logins: undefined });
  expect(first.findOperation("registerLogin")).toBeUndefined();
  expect(() => define({ inbox: false })).toThrow("needs inbox");
  const second = define().upgradeFrom(first, {});
  const { chain, signs } = begin(testChain(first, { initialState, trusted: true }).upgrade(second));
  expect(signs("carl")).toBe(true);
  const third = chain.upgrade(second.nextVersion().use(accounts({ roles: ["clerk"], protectedRoles: ["clerk"] })));
  expectFailure(() => third.as("carl").work({}), "LOGIN_ENDED");
  expectFailure(() => third.as("north1").setLoginService({ key: keyOf("next"), roles: ["clerk"] }), "INVALID_INPUT");
});

const PROTECTED = { protectedRoles: OPTIONS.roles, loginRoles: ["clerk", "senior"] };
const beginProtected = () => begin(testChain(define(PROTECTED), { initialState, trusted: true }));

test("The option loginRoles takes only the application's own roles, and needs logins", () => {
  for (const role of ["admin", "clark"])
    expect(() => define({ roles: ["admin", "clerk"], loginRoles: [role] })).toThrow("loginRoles must list");
  expect(() => define({ loginRoles: [], logins: undefined })).toThrow("needs logins");
});

test("One administrator cannot give out the protected role of logins, but can end a login", () => {
  const { chain, signs, setService, logIn } = beginProtected();
  const admin = chain.as("north1");
  expectFailure(() => setService("service", "north", ["boss"]), "INVALID_INPUT");
  admin.setLoginService({ key: keyOf("service"), roles: ["senior"] });
  expectFailure(() => logIn("eve", { roles: ["senior"] }), "NO_RIGHT");
  const { request } = admin.addAccount({ name: "zoe", roles: ["clerk"], key: keyOf("zoe") }).result;
  expect(chain.as("north2").approve({ request }).result.status).toBe("executed");
  admin.setRoles({ account: accountOf("carl"), roles: [] });
  for (const account of [accountOf("dora"), "north/zoe"]) admin.removeAccount({ account });
  expect(["carl", "dora", "zoe"].map(signs)).toEqual([false, false, true]);
});

test("A change of a service's roles keeps its key, and ends for ever only what needs a lost role", () => {
  const { chain, ask, show, setService, logIn } = beginProtected();
  const both = ["clerk", "senior"];
  const kept = ask("carl", [{ role: "clerk" }, {}]);
  const expectRoles = (roles: string[]) => {
    expect(chain.as("carl").work({}).result.roles).toEqual(roles);
    expect(chain.query.listAccounts({}).find(({ name }) => name === accountOf("carl")).roles).toEqual(roles);
  };
  setService("service", "north", both);
  logIn("carl", { roles: both });
  for (const id of [1, 2]) {
    const asked = ask("carl", [{ role: "senior" }, {}], id);
    const approved = ask("north1", [{}, { role: "senior" }, { role: "admin" }], id);
    expect(chain.as("carl").approve({ request: approved }).result.missing).toBe(1);
    expect(show(asked).status).toBe("waiting");
    setService("service");
    expectRoles(["clerk"]);
    expect(chain.query.pendingApprovals({ account: accountOf("carl") }).requests).toEqual([]);
    expectFailure(() => logIn("carl", { roles: both }), "NO_RIGHT");
    setService("service", "north", both);
    expectRoles(["clerk"]);
    logIn("carl", { roles: both });
    expectRoles(both);
    expect([show(asked), show(approved)]).toMatchObject([{ status: "void" }, { approvedBy: ["north/one"] }]);
  }
  expect(chain.as("north1").approve({ request: kept }).result.status).toBe("executed");

  // The next service counts its losses from the beginning.
  setService("next", "north", both);
  logIn("carl", { roles: both }, "next");
  setService("next");
  expectRoles(["clerk"]);
});

test("A change of roles neither brings back a removed service nor takes that of another organisation", () => {
  const { chain, setService, removeService } = beginProtected();
  expectFailure(() => setService("service", "south"), "KEY_TAKEN");
  const { request } = chain.as("north1").setLoginService({ key: keyOf("service"), roles: ["senior"] }).result;
  removeService();
  expectFailure(() => chain.as("north2").approve({ request }), "KEY_TAKEN");
});

test("The filter loginsOf lists exactly the requests that a new key of the service ends", () => {
  const { chain, ask, show, setService, logIn } = begin();
  setService("other", "south");
  logIn("sam", {}, "other");
  chain.as("north1").addAccount({ name: "zoe", roles: [], key: keyOf("zoe") });
  const all = ["carl", "north1", "sam"].map((person, id) => ask(person, [{}, { organisation: "north" }], id));
  all.push(ask("dora", [{}, { account: "north/zoe" }]));
  chain.as("north1").removeAccount({ account: "north/zoe" });
  const listed = chain.query.pendingApprovals({ loginsOf: "north" }).requests.map(({ request }) => request);
  setService("next");
  expect(listed).toHaveLength(2);
  expect(new Set(listed)).toEqual(new Set(all.filter((request) => show(request).status === "void")));
  expect(() => chain.query.pendingApprovals({ loginsOf: "nroth" })).toThrow("no organisation nroth");
});

test.each([
  ["clerk", "waiting"],
  ["senior", "void"],
])(
  "After an upgrade that protects all roles and allows logins the role %s, a clerk's request is %s",
  (role, status) => {
    const { chain, ask } = begin();
    const request = ask("carl", [{ role: "clerk" }, {}]);
    const { query } = chain.upgrade(
      define({ ...PROTECTED, loginRoles: [role] })
        .upgradeFrom(define(), {})
        .use(keepRequests()),
    );
    expect(query.requestStatus({ request }).status).toBe(status);
  },
);
