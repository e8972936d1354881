import { describe, expect, it } from "vitest";
import { z } from "zod";
import { accounts, type AccountsOptions, allow, approvedBy } from "../../src/accounts/v1/index.ts";
import { anybody, application, collection } from "../../src/application/index.ts";
import { keyOf, testChain } from "../../tools/sim/testing.ts";

const founding = (title: string, ...admins: string[]) => ({
  title,
  admins: Object.fromEntries(admins.map((admin) => [admin, keyOf(admin)])),
});
const organisations = {
  north: founding("North", "ann", "bob", "cat", "dan"),
  south: founding("South", "sam", "sue"),
  west: founding("West", "wes", "win"),
};
const amount = z.object({ amount: z.int(), note: z.string().optional() });

const bank = (options: AccountsOptions<"clerk"> = {}) =>
  application("bank", { paid: collection<readonly string[], number>() })
    .use(accounts({ roles: ["clerk"], ...options }))
    .operation("whoAmI", z.object({}), allow("clerk"), (_, __, { caller }) => caller)
    .operation("pay", amount, approvedBy(3, "admin"), (input, { paid }, context) => {
      paid.set(input.amount, context.approvedBy);
      return context.caller.name;
    });

function begin(options?: AccountsOptions<"clerk">) {
  const chain = testChain(bank(options), { initialState: { organisations } });
  /** Has accounts approve a request one after the other, and returns the last result. */
  const approve = ({ result }: { result: { request: string } }, ...authors: string[]) =>
    authors.map((author) => chain.as(author).approve({ request: result.request }).result).at(-1);
  return { chain, as: (author: string) => chain.as(author), approve };
}

function codeOf(run: () => unknown): string {
  try {
    run();
    return "no failure";
  } catch (error) {
    return (error as { code: string }).code;
  }
}

describe("accounts and keys", () => {
  it("An operation gets its caller, by each key of the account", () => {
    const { as } = begin();
    as("ann").addAccount({ name: "eve", roles: ["clerk"], key: keyOf("eve") });
    as("eve").addKey({ key: keyOf("phone") });
    for (const author of ["eve", "phone"])
      expect(as(author).whoAmI().result).toEqual({ name: "north/eve", organisation: "north", roles: ["clerk"] });
  });

  it("A guard holds in a block, although a leader has skipped the check before it", () => {
    const { chain } = begin();
    const inBlock = bank().operation("skip", z.object({}), anybody, (_, __, context) => context.call("whoAmI", {}));
    const as = (author: string) => testChain(inBlock, { initialState: { organisations } }).as(author);
    expect(["ann", "stranger"].map((author) => codeOf(() => as(author).skip()))).toEqual(["NO_RIGHT", "NO_ACCOUNT"]);
    expect(["ann", "stranger"].map((author) => codeOf(() => chain.as(author).whoAmI()))).toEqual([
      "NO_RIGHT",
      "NO_ACCOUNT",
    ]);
    expect(chain.height).toBe(0);
  });

  it("A key that is removed signs nothing, still names its account, and is never given out again", () => {
    const { chain, as } = begin();
    as("ann").addKey({ key: keyOf("phone") });
    expect(codeOf(() => as("ann").removeKey({ key: keyOf("ann") }))).toBe("KEY_IN_USE");
    expect(codeOf(() => as("ann").removeKey({ key: keyOf("bob") }))).toBe("NO_KEY");
    as("phone").removeKey({ key: keyOf("ann") });
    expect(codeOf(() => as("ann").addKey({ key: keyOf("x") }))).toBe("KEY_REPLACED");
    expect(chain.state.authorNames.get(keyOf("ann"))).toEqual({ name: "north/ann" });
    expect(chain.query.accountOfKey({ key: keyOf("ann") })).toBeNull();
    for (const key of ["ann", "bob"]) expect(codeOf(() => as("sam").addKey({ key: keyOf(key) }))).toBe("KEY_TAKEN");
  });

  it("One administrator alone neither gives nor takes a protected role, nor replaces keys", () => {
    const { as } = begin({ protectedRoles: ["clerk"] });
    expect(as("ann").addAccount({ name: "eve", roles: [], key: keyOf("eve") }).result.missing).toBe(0);
    const waiting = [
      as("ann").addAccount({ name: "x", roles: ["admin"], key: keyOf("x") }),
      as("ann").setRoles({ account: "north/eve", roles: ["clerk"] }),
      as("ann").setRoles({ account: "north/bob", roles: [] }),
      as("ann").removeAccount({ account: "north/bob" }),
      as("ann").replaceKeys({ account: "north/eve", key: keyOf("x") }),
    ];
    expect(waiting.map(({ result }) => result.missing)).toEqual([1, 1, 1, 1, 1]);
  });

  it.each([false, true])("No organisation changes the accounts of another; outsideWitness: %s", (outsideWitness) => {
    const { as, approve } = begin({ outsideWitness });
    as("ann").addAccount({ name: "eve", roles: [], key: keyOf("eve") });
    const account = "north/bob";
    const attempts = [
      () => as("sam").replaceKeys({ account, key: keyOf("x") }),
      () => as("sam").setRoles({ account, roles: [] }),
      () => as("sam").removeAccount({ account: "north/eve" }),
      () => approve(as("ann").removeAccount({ account }), "sam"),
      () => approve(as("ann").replaceKeys({ account: "north/eve", key: keyOf("x") }), "sam"),
    ];
    expect(new Set(attempts.map(codeOf))).toEqual(new Set(["OTHER_ORGANISATION"]));
    const rescue = () => approve(as("ann").replaceKeys({ account, key: keyOf("x") }), "sam");
    expect(codeOf(rescue)).toBe(outsideWitness ? "no failure" : "OTHER_ORGANISATION");
  });

  it("The thief of a key cannot take the new key of a waiting request, and so prevent the replacement", () => {
    const { as, approve } = begin();
    const key = keyOf("new");
    const rescue = as("ann").replaceKeys({ account: "north/bob", key });
    const attempts = [
      () => as("bob").addKey({ key }),
      () => as("bob").addAccount({ name: "x", roles: [], key }),
      () => as("bob").addAccount({ name: "x", roles: ["admin"], key }),
      () => as("sam").addKey({ key }),
    ];
    expect(attempts.map(codeOf)).toEqual(attempts.map(() => "KEY_TAKEN"));
    expect(approve(rescue, "cat")?.missing).toBe(0);
  });

  it("A request for an organisation reserves its keys until the request expires", () => {
    const { chain, as } = begin();
    as("ann").addOrganisation({ name: "east", ...founding("East", "eda", "eli") });
    expect(codeOf(() => as("sam").addKey({ key: keyOf("eli") }))).toBe("KEY_TAKEN");
    chain.time += 8 * 86_400_000;
    expect(codeOf(() => as("sam").addKey({ key: keyOf("eli") }))).toBe("no failure");
  });

  it("One administrator of the only organisation cannot add a second organisation alone", () => {
    const { as, approve } = begin({ organisations: { north: organisations.north } });
    const asked = as("ann").addOrganisation({ name: "east", ...founding("East", "eda", "eli") });
    expect(asked.result.missing).toBe(1);
    expect(approve(asked, "bob")?.missing).toBe(0);
  });

  it("Only one witness counts", () => {
    const big = { north: organisations.north, south: founding("South", "sam", "sue", "sid") };
    const { as, approve } = begin({ outsideWitness: true, adminApprovals: 3, organisations: big });
    const rescue = as("ann").replaceKeys({ account: "north/bob", key: keyOf("x") });
    expect(codeOf(() => approve(rescue, "sam", "sue"))).toBe("OTHER_ORGANISATION");
    expect(approve(rescue, "cat")?.missing).toBe(0);
  });

  it("The last administrators cannot lock their organisation out", () => {
    const pair = begin();
    expect(codeOf(() => pair.approve(pair.as("sam").setRoles({ account: "south/sue", roles: [] }), "sue"))).toBe(
      "TOO_FEW_ADMINS",
    );
    const { as } = begin({ adminApprovals: 1 });
    const account = "south/sam";
    const attempts = [
      () => as("sam").removeAccount({ account }),
      () => as("sam").setRoles({ account, roles: ["clerk"] }),
      () => as("sam").replaceKeys({ account, key: keyOf("typo") }),
    ];
    expect(new Set(attempts.map(codeOf))).toEqual(new Set(["OWN_ACCOUNT"]));
  });

  it("A new organisation needs more than half of the organisations", () => {
    const { chain, as, approve } = begin();
    const asked = as("ann").addOrganisation({ name: "east", ...founding("East", "ed", "em") });
    expect(codeOf(() => approve(asked, "bob"))).toBe("ALREADY_APPROVED");
    approve(asked, "sam");
    expect(chain.query.listAccounts({ organisation: "east" }).map(({ name }) => name)).toEqual(["east/ed", "east/em"]);
    expect(
      codeOf(() => approve(as("ann").addOrganisation({ name: "south", ...founding("S", "x", "y") }), "ed", "wes")),
    ).toBe("NAME_TAKEN");
  });
});

describe("approvals", () => {
  it("An operation runs once, with the input of its request, and a late approval does not begin it again", () => {
    const { chain, as, approve } = begin();
    const [small, large] = [as("ann").pay({ amount: 1 }), as("ann").pay({ amount: 1_000 })];
    expect(approve(large, "dan")?.missing).toBe(1);
    expect(approve(small, "bob", "cat")).toMatchObject({ missing: 0, result: "north/ann" });
    expect([...chain.state.paid.entries()]).toEqual([[1, ["north/ann", "north/bob", "north/cat"]]]);
    as("ann").pay({ amount: 1 });
    expect(codeOf(() => approve(small, "dan"))).toBe("NO_REQUEST");
  });

  it("Accounts count, and not keys", () => {
    const { as, approve } = begin();
    as("bob").addKey({ key: keyOf("phone") });
    expect(codeOf(() => approve(as("ann").pay({ amount: 1 }), "bob", "phone"))).toBe("ALREADY_APPROVED");
  });

  it("An approval stops counting when its role, its key or its account is gone, or when it is withdrawn", () => {
    const account = "north/bob";
    const changes: ((chain: ReturnType<typeof begin>, request: string) => unknown)[] = [
      ({ as, approve }) => approve(as("cat").setRoles({ account, roles: [] }), "dan"),
      ({ as, approve }) => approve(as("cat").replaceKeys({ account, key: keyOf("x") }), "dan"),
      ({ as, approve }) => approve(as("cat").removeAccount({ account }), "dan"),
      ({ as }, request) => as("bob").withdrawApproval({ request }),
    ];
    for (const change of changes) {
      const chain = begin();
      const [ofAnn, ofBob] = [chain.as("ann").pay({ amount: 1 }), chain.as("bob").pay({ amount: 2 })];
      chain.approve(ofAnn, "bob");
      change(chain, ofAnn.result.request);
      expect(chain.approve(ofAnn, "cat")).toMatchObject({ approvedBy: ["north/ann", "north/cat"], missing: 1 });
      if (change === changes.at(-1)) change(chain, ofBob.result.request);
      expect(codeOf(() => chain.approve(ofBob, "cat"))).toMatch(/^(?:REQUEST_VOID|NO_REQUEST)$/);
    }
  });

  it("Requests are bounded, and expired ones make room", () => {
    const { chain, as, approve } = begin();
    expect(codeOf(() => as("ann").pay({ amount: 1, note: "x".repeat(20_000) }))).toBe("INPUT_TOO_LARGE");
    const [first] = Array.from({ length: 20 }, (_, index) => as("ann").pay({ amount: index }));
    expect(codeOf(() => as("ann").pay({ amount: 20 }))).toBe("TOO_MANY_REQUESTS");
    expect(chain.query.pendingApprovals({ organisation: "north" })).toHaveLength(20);
    chain.time += 7 * 86_400_000;
    expect(chain.query.pendingApprovals()).toEqual([]);
    expect(codeOf(() => approve(first!, "bob"))).toBe("REQUEST_VOID");
    as("ann").pay({ amount: 20 });
    expect(chain.state.approvalRequests.count()).toBe(1);
  });
});

describe("versions", () => {
  const before = application("notes", { notes: collection<string>() }).operation(
    "add",
    z.string(),
    anybody,
    (text, { notes }) => notes.set(text, ""),
  );

  it("A later version adds accounts to a chain, and the one after it adds a role", () => {
    const second = before
      .nextVersion()
      .use(accounts({ organisations }))
      .operation("add", z.string(), allow(), (text, { notes }, { caller }) => notes.set(text, caller.name));
    const first = testChain(before);
    first.as("stranger").add("old");
    const chain = first.upgrade(second);
    chain.as("sam").add("new");
    expect(codeOf(() => chain.as("stranger").add("x"))).toBe("NO_ACCOUNT");
    expect([...chain.state.notes.values()]).toEqual(["south/sam", ""]);
    const { request } = chain.as("ann").removeAccount({ account: "north/bob" }).result;
    expect(() => chain.upgrade(second.nextVersion().use(accounts({ adminApprovals: 3 })))).toThrow(
      "south must have at least 3",
    );
    const third = chain.upgrade(second.nextVersion().use(accounts({ roles: ["reader"] })));
    third.as("ann").addAccount({ name: "eve", roles: ["reader"], key: keyOf("eve") });
    expect(codeOf(() => third.as("cat").approve({ request }))).toBe("REQUEST_VOID");
    expect(testChain(second).query.listAccounts()).toHaveLength(8);
  });

  it("A chain without organisations does not begin, and the message says where they go", () => {
    expect(() => testChain(bank())).toThrow(/organisations must be .* initialState/);
    const initialState = { organisations: { north: { title: "North", admins: { ann: "abc" } } } };
    expect(() => testChain(bank(), { initialState })).toThrow("organisations.north.admins.ann must be a public key");
  });

  it("Accounts leave it to the application whether it names its codes", () => {
    expect([bank().codes, bank().failures("OWN").codes?.has("NO_RIGHT")]).toEqual([undefined, true]);
  });
});

it("An application is refused if one administrator could give the roles that a policy counts", () => {
  const define = (options: AccountsOptions<"clerk" | "boss">, acrossOrganisations = false) =>
    application("desk", {})
      .use(accounts({ roles: ["clerk", "boss"], ...options }))
      .operation(
        "pay",
        z.null(),
        approvedBy(2, ["admin", "boss"], { proposers: "clerk", acrossOrganisations }),
        () => 1,
      );
  const start = (desk: ReturnType<typeof define>) => () =>
    testChain(desk, { initialState: { organisations }, trusted: true });
  expect(start(define({}))).toThrow("all approvals: clerk, boss. List them in the option protectedRoles");
  expect(start(define({ protectedRoles: ["boss"] }))).toThrow("all approvals: clerk. ");
  expect(start(define({ protectedRoles: ["clerk", "boss"] }))).not.toThrow();
  expect(start(define({}, true))).not.toThrow();
});
