import { describe, expect, it } from "vitest";
import { z } from "zod";
import { sha256 } from "../../../src/application/saltedHash.ts";
import * as v1 from "../../../src/accounts/v1/index.ts";
import { accounts, type AccountsOptions, allow, approvedBy } from "../../../src/accounts/v2/index.ts";
import { anybody, application, collection } from "../../../src/application/index.ts";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";
import { underRules8 } from "../../application/earlierRules.ts";

const founding = (title: string, ...admins: string[]) => ({
  title,
  admins: Object.fromEntries(admins.map((admin) => [admin, keyOf(admin)])),
});
const organisations = {
  north: founding("North", "ann", "bob", "cat"),
  south: founding("South", "sam", "sue"),
  west: founding("West", "wes", "win"),
};
const none = z.object({});
const transfer = z.looseObject({ to: z.string(), calls: z.string().default("whoAmI"), note: z.string().optional() });

const lots = (options: AccountsOptions<"clerk"> = {}) =>
  application("lots", { owners: collection<string>() })
    .use(accounts({ roles: ["clerk"], ...options }))
    .operation("whoAmI", none, allow(), (_, __, { caller, author }) => [caller.name, author])
    .operation("unguarded", none, anybody, (_, __, { author, call }) => [author, call("whoAmI", {})])
    .operation("ofClerk", none, allow("clerk"), () => "ran")
    .operation("ofTwo", none, approvedBy({ role: "admin", count: 2 }), () => "ran")
    .operation("ofSouth", none, approvedBy([{}, { account: "south/sam" }]), () => "ran")
    .operation("approving", z.object({ request: z.string() }), anybody, (input, _, { call }) => call("approve", input))
    .operation("ofClerks", none, approvedBy({ role: "clerk", count: 2 }), () => "ran")
    .operation("wrapper", none, anybody, (_, __, { call }) => call("ofTwo", {}))
    .operation(
      "transfer",
      transfer,
      approvedBy(({ to }, { owners }) => [{ organisation: owners.get("lot")! }, { organisation: to }]),
      ({ calls }, _, { call }) => call(calls, {}),
    );

function begin(options?: AccountsOptions<"clerk">) {
  const chain = testChain(lots(options), { initialState: { organisations } });
  chain.state.owners.set("lot", "north");
  const as = (author: string) => chain.as(author);
  /** Has accounts approve a request one after the other, and returns the last result. */
  const approve = ({ result }: { result: { request: string } }, ...authors: string[]) =>
    authors.map((author) => as(author).approve({ request: result.request }).result).at(-1);
  return { chain, as, approve };
}

const failure = (code: string) => expect.objectContaining({ code }) as Error;

describe("identity", () => {
  it("Everything that an approved operation calls runs for the requester, also through an operation without a guard", () => {
    const { as, approve } = begin();
    expect(approve(as("ann").transfer({ to: "south", calls: "unguarded" }), "sam")).toMatchObject({
      result: [keyOf("ann"), ["north/ann", keyOf("ann")]],
    });
  });

  it("The next operation of the approving transaction runs for the approver again", () => {
    const { chain, as } = begin();
    const { request } = as("ann").transfer({ to: "south" }).result;
    const { result } = chain.submit([{ approve: { request } }, { whoAmI: {} }], "sam");
    expect(result).toMatchObject([{ status: "executed" }, ["south/sam", keyOf("sam")]]);
  });

  it("An approval does not run an operation for the approver when new code of the same version has another guard", () => {
    const { chain } = begin();
    const { request } = chain.as("ann").ofSouth().result;
    const fixed = testChain(
      application("lots", {})
        .use(accounts())
        .operation("ofSouth", none, allow(), (_, __, { caller }) => caller),
      { initialState: { organisations } },
    );
    fixed.state.operationRequests.set(request, chain.state.operationRequests.get(request)!);
    fixed.state.requestInputs.set(request, { input: {} });
    expect(() => fixed.as("sam").approve({ request })).toThrow(failure("PARTIES_CHANGED"));
  });

  it("A nested call counts the approvals of its caller, and fails instead of waiting for more", () => {
    const { as, approve } = begin();
    const nested = (calls: string) => as("ann").transfer({ to: "south", calls });
    expect(approve(nested("ofSouth"), "sam")).toMatchObject({ result: { status: "executed", result: "ran" } });
    expect(() => approve(nested("ofSouth"), "sue")).toThrow(failure("APPROVALS_MISSING"));
    expect(() => approve(nested("ofTwo"), "sam")).toThrow(failure("APPROVALS_MISSING"));
    expect(() => as("ann").wrapper()).toThrow(failure("APPROVALS_MISSING"));
  });
});

describe("requests", () => {
  it("An administrator cannot stop their own removal by taking an ordinary role from those who ask for it", () => {
    const { as, approve } = begin();
    as("cat").setRoles({ account: "north/ann", roles: ["admin", "clerk"] });
    const removal = as("ann").removeAccount({ account: "north/cat" });
    as("cat").setRoles({ account: "north/ann", roles: ["admin"] });
    expect(approve(removal, "bob")).toMatchObject({ status: "executed" });
  });

  it("An approved operation does not get a role that its requester has lost meanwhile, even if it was given back", () => {
    const { as, approve } = begin();
    const setRoles = (...roles: "clerk"[]) => as("bob").setRoles({ account: "north/ann", roles: ["admin", ...roles] });
    setRoles("clerk");
    const asked = () => as("ann").transfer({ to: "south", calls: "ofClerk" });
    const before = asked();
    setRoles();
    setRoles("clerk");
    expect(() => approve(before, "sam")).toThrow(failure("NO_RIGHT"));
    expect(approve(asked(), "sam")).toMatchObject({ result: "ran" });
  });

  it("The first party alone makes a request, and an outsider can neither approve nor decline it", () => {
    const { as } = begin();
    expect(() => as("sam").transfer({ to: "south" })).toThrow(failure("OTHER_ORGANISATION"));
    expect(() => as("ann").transfer({ to: "nowhere" })).toThrow(failure("NO_ORGANISATION"));
    const { request } = as("ann").transfer({ to: "south" }).result;
    expect(() => as("wes").approve({ request })).toThrow(failure("NOT_A_PARTY"));
    expect(() => as("wes").decline({ request })).toThrow(failure("NOT_A_PARTY"));
    expect(() => as("bob").approve({ request })).toThrow(failure("ALREADY_APPROVED"));
  });

  it("A policy whose lookup finds nothing does not make the requester the party", () => {
    const { chain, as } = begin();
    chain.state.owners.delete("lot");
    expect(() => as("wes").transfer({ to: "south" })).toThrow("the organisation of a party is undefined");
  });

  it("A majority of any number of parties counts each organisation once", () => {
    const code = lots().operation(
      "vote",
      z.object({ of: z.array(z.string()) }),
      approvedBy(({ of }) => of.map((organisation) => ({ organisation })), {
        atLeast: (all) => Math.floor(all / 2) + 1,
      }),
      () => "ran",
    );
    const chain = testChain(code, { initialState: { organisations } });
    const ask = (...of: string[]) => chain.as("ann").vote({ of }).result;
    expect(ask("north").status).toBe("executed");
    const { request, missing } = ask("north", "south", "west");
    expect(missing).toBe(1);
    expect(() => chain.as("bob").approve({ request })).toThrow(failure("ALREADY_APPROVED"));
    expect(chain.as("wes").approve({ request }).result.status).toBe("executed");
  });

  it("A misspelt party does not stand for any account of the requester", () => {
    const misspelt = lots().operation(
      "x",
      none,
      approvedBy(() => [{}, { organization: "south" } as {}]),
      () => 1,
    );
    const chain = testChain(misspelt, { initialState: { organisations } });
    expect(() => chain.as("ann").x()).toThrow("a party has no field organization");
  });

  it.each([[false], [[]]])("The value %j in a policy does not stand for any account of the requester", (party) => {
    const code = lots().operation(
      "x",
      none,
      approvedBy(() => [party as {}, { organisation: "south" }]),
      () => 1,
    );
    expect(() => testChain(code, { initialState: { organisations } }).as("ann").x()).toThrow("a party is an object");
  });

  it("No request has such long lists of parties that the removal of its requester runs out of steps", () => {
    const code = lots().operation(
      "x",
      z.object({ first: z.array(z.enum(["admin", "clerk"])) }),
      approvedBy(({ first }) => [
        { organisation: Object.keys(organisations), role: first },
        ...Array.from({ length: 99 }, () => ({
          organisation: Object.keys(organisations),
          role: ["admin", "clerk"] as const,
        })),
      ]),
      () => 1,
    );
    const ann = testChain(code, { initialState: { organisations } }).as("ann");
    expect(ann.x({ first: ["admin", "clerk"] }).result.status).toBe("waiting");
    expect(() => ann.x({ first: ["admin", "clerk", "clerk"] })).toThrow(failure("TOO_MANY_ORGANISATIONS"));
  });

  it.each([
    ["another owner", "west", "PARTIES_CHANGED"],
    ["no owner", undefined, "PARTIES_CHANGED"],
    ["an owner for which the policy fails", "nowhere", "NO_ORGANISATION"],
  ])(
    "An approval that finds %s does not count, and ends the request, also for the time when the owner is back",
    (_, owner, reason) => {
      const { chain, as, approve } = begin();
      const requested = as("ann").transfer({ to: "south" });
      const { request } = requested.result;
      if (owner === undefined) chain.state.owners.delete("lot");
      else chain.state.owners.set("lot", owner);
      expect(() => as("sam").approve({ request })).toThrow(failure(reason));
      expect(chain.state.operationRequests.get(request)).toMatchObject({ status: "void", reason });
      chain.state.owners.set("lot", "north");
      expect(() => approve(requested, "sam")).toThrow(failure("REQUEST_ENDED"));
    },
  );

  it("An approval that finds other parties fails a transaction whose other operations could rely on it", () => {
    const { chain, as } = begin();
    const { request } = as("ann").transfer({ to: "south" }).result;
    chain.state.owners.set("lot", "west");
    expect(() => chain.submit([{ approve: { request } }, { whoAmI: {} }], "sam")).toThrow(failure("PARTIES_CHANGED"));
    expect(() => as("sam").approving({ request })).toThrow(failure("PARTIES_CHANGED"));
  });

  it("The receipt of the last approval has the operation that ran, and the state has the heights of both transactions", () => {
    const { chain, as } = begin();
    const { request } = as("ann").transfer({ to: "south" }).result;
    const facts = { request, status: "executed", operation: "transfer", requester: "north/ann", height: chain.height };
    expect(as("sam").approve({ request }).events).toEqual([
      { approvalGiven: { request, operation: "transfer", account: "south/sam", missing: 0 } },
      { requestEnded: { ...facts, input: { to: "south" }, approvedBy: ["north/ann", "south/sam"] } },
    ]);
    expect(chain.query.requestStatus({ request })).toEqual({ ...facts, endHeight: chain.height });
  });

  it("An account has at most 20 waiting requests, with inputs that fit into a receipt", () => {
    const { chain, as } = begin();
    expect(() => as("ann").transfer({ to: "south", note: "€".repeat(5_500) })).toThrow(failure("INPUT_TOO_LARGE"));
    as("ann").transfer({ to: "south", note: "😀".repeat(4_000) });
    for (let i = 1; i < 20; i++) as("ann").ofTwo();
    expect(() => as("ann").ofTwo()).toThrow(failure("TOO_MANY_REQUESTS"));
    chain.time += 7 * 86_400_000;
    expect(as("ann").ofTwo().result.status).toBe("waiting");
  });

  it("No input is nested so deeply that the list of waiting requests fails", () => {
    const { chain, as } = begin();
    const nested = (levels: number) => ({ to: "south", x: JSON.parse("[".repeat(levels) + "]".repeat(levels)) as [] });
    expect(() => as("ann").transfer(nested(64))).toThrow(failure("INPUT_TOO_LARGE"));
    as("ann").transfer(nested(63));
    expect(chain.query.pendingApprovals().requests).toMatchObject([{ input: nested(63) }]);
  });

  it("No input has numbers that take the list of waiting requests too many steps", () => {
    const ask = (x: number[]) =>
      begin()
        .as("ann")
        .transfer({ to: "south", x } as never);
    for (const number of [5e-324, -1e308]) expect(() => ask([number])).toThrow(failure("INPUT_TOO_LARGE"));
    expect(ask([0, -1e-40, 1e40]).result.status).toBe("waiting");
  });

  it("The entries that the removal of an account reads are free of its inputs, and the removal deletes these", () => {
    const { chain, as, approve } = begin();
    as("ann").transfer({ to: "south", note: "costly" });
    expect(JSON.stringify([...chain.state.operationRequests.values()])).not.toContain("costly");
    expect([...chain.state.requestInputs.values()]).toMatchObject([{ input: { to: "south", note: "costly" } }]);
    approve(as("bob").removeAccount({ account: "north/ann" }), "cat");
    expect(chain.state.requestInputs.count()).toBe(0);
  });
});

describe("an organisation with many accounts", () => {
  /** Lets new accounts of north ask until one is refused. @returns the ids of the requests */
  function flood(
    { as }: ReturnType<typeof begin>,
    ask: (author: ReturnType<typeof as>) => { result: { request: string } },
  ) {
    const ids: string[] = [];
    expect(() => {
      for (; ids.length < 1_100;) {
        const name = `clerk${Math.floor(ids.length / 19)}`;
        if (ids.length % 19 === 0) as("ann").addAccount({ name, roles: ["clerk"], key: keyOf(name) });
        ids.push(ask(as(name)).result.request);
      }
    }).toThrow(failure("TOO_MANY_REQUESTS"));
    return ids;
  }

  it(
    "An organisation has at most 100 waiting requests to each other organisation, until they end or expire",
    { tags: ["slow"] },
    () => {
      const begun = begin();
      const { chain, as } = begun;
      const ids = flood(begun, (clerk) => clerk.transfer({ to: "south" }));
      expect(ids).toHaveLength(100);
      as("ann").transfer({ to: "west" });
      as("wes").ofSouth();
      as("sam").decline({ request: ids[0]! });
      as("ann").transfer({ to: "south" });
      expect(() => as("ann").transfer({ to: "south" })).toThrow("100 requests of north to south wait");
      chain.time += 7 * 86_400_000;
      as("cat").transfer({ to: "south" });
    },
  );

  it(
    "An organisation has at most 1,000 waiting requests among its own accounts, which keep off no change of an account",
    { tags: ["slow"] },
    () => {
      const begun = begin();
      const { operationRequests } = begun.chain.state;
      const stored = operationRequests.get(begun.as("bob").ofTwo().result.request)!;
      for (let copy = 1; copy < 995; copy++) operationRequests.set(`${copy}`, { ...stored, requester: "north/copy" });
      expect(flood(begun, (clerk) => clerk.ofClerks())).toHaveLength(5);
      expect(begun.approve(begun.as("ann").removeAccount({ account: "north/cat" }), "bob")?.status).toBe("executed");
    },
  );

  it(
    "An organisation hides no other request by large inputs, nor by ending the request at which a page ends",
    { tags: ["slow"] },
    () => {
      const begun = begin();
      const { chain, as } = begun;
      const ids = flood(begun, (clerk) => clerk.transfer({ to: "south", note: "a".repeat(16_000) }));
      chain.time++;
      ids.push(as("wes").ofSouth().result.request);
      const found: string[] = [];
      let after: string | undefined;
      do {
        const { requests, next } = chain.query.pendingApprovals({ account: "south/sam", after });
        expect(requests.length).toBeLessThanOrEqual(4);
        found.push(...requests.map(({ request }) => request));
        const { requester, request } = requests.at(-1)!;
        as(requester.split("/")[1]!).withdrawApproval({ request });
        after = next;
      } while (after !== undefined);
      expect(found.sort()).toEqual(ids.sort());
    },
  );

  it("A page also ends after requests that wait for somebody else", () => {
    const begun = begin();
    flood(begun, (clerk) => clerk.ofSouth());
    begun.chain.time++;
    const { request } = begun.as("ann").ofTwo().result;
    const page = (after?: string) => begun.chain.query.pendingApprovals({ account: "north/bob", after });
    expect(page().requests).toEqual([]);
    expect(page(page().next)).toEqual({ requests: [expect.objectContaining({ request })] });
  });
});

describe("administration", () => {
  it("The thief of a key can neither decline its replacement nor take the new key", () => {
    const { as, approve } = begin();
    const requested = as("ann").replaceKeys({ account: "north/bob", key: keyOf("new") });
    expect(() => as("bob").decline({ request: requested.result.request })).toThrow(failure("OWN_ACCOUNT"));
    expect(() => as("bob").addKey({ key: keyOf("new") })).toThrow(failure("KEY_TAKEN"));
    approve(requested, "cat");
    expect(() => as("bob").whoAmI()).toThrow(failure("KEY_REPLACED"));
  });

  it("An outside witness gives one approval for a key, and cannot block it", () => {
    const { as, approve } = begin({ outsideWitness: true });
    const requested = as("sam").replaceKeys({ account: "south/sue", key: keyOf("new") });
    expect(as("wes").decline({ request: requested.result.request }).result.status).toBe("waiting");
    expect(approve(requested, "ann")?.status).toBe("executed");
  });

  it("One administrator alone changes neither a protected role nor the encryption key", () => {
    const { chain, as, approve } = begin({ protectedRoles: ["clerk"] });
    expect(as("ann").addAccount({ name: "eve", roles: ["clerk"], key: keyOf("eve") }).result.status).toBe("waiting");
    const encryptionKey = `age1${"q".repeat(58)}`;
    const requested = as("ann").setEncryptionKey({ encryptionKey });
    expect(chain.query.listOrganisations()[0]).toEqual({ name: "north", title: "North" });
    approve(requested, "bob");
    expect(chain.query.listOrganisations()[0]).toEqual({ name: "north", title: "North", encryptionKey });
  });

  it("An organisation keeps enough administrators", () => {
    const { as, approve } = begin();
    expect(() => as("sam").removeAccount({ account: "south/sam" })).toThrow(failure("OWN_ACCOUNT"));
    expect(() => approve(as("sam").removeAccount({ account: "south/sue" }), "sue")).toThrow(failure("TOO_FEW_ADMINS"));
  });

  it("An organisation cannot block its removal, and its name is never given out again", () => {
    const { as, approve } = begin();
    const requested = as("ann").removeOrganisation({ name: "west" });
    as("wes").decline({ request: requested.result.request });
    approve(requested, "sam");
    expect(() => as("wes").whoAmI()).toThrow(failure("NO_ACCOUNT"));
    const again = as("ann").addOrganisation({ name: "west", ...founding("West", "x", "y") });
    expect(() => approve(again, "sam")).toThrow(failure("NAME_TAKEN"));
  });
});

describe("the upgrade from version 1", () => {
  const first = application("lots", {})
    .use(v1.accounts({ roles: ["clerk"] }))
    .operation("whoAmI", none, v1.allow("clerk"), (_, __, { caller }) => caller.name);

  it("Accounts, keys, roles and names stay, and requests of version 1 end", () => {
    const before = testChain(first, { initialState: { organisations } });
    before.as("ann").addAccount({ name: "eve", roles: ["clerk"], key: keyOf("eve") });
    before.as("eve").addKey({ key: keyOf("phone") });
    const { request } = before.as("ann").removeAccount({ account: "north/bob" }).result;
    const listed = before.query.listAccounts();
    const chain = before.upgrade(
      first
        .nextVersion()
        .use(accounts({ roles: ["clerk"] }))
        .operation("whoAmI", none, allow("clerk"), (_, __, { caller }) => caller.name),
    );
    expect(chain.query.listAccounts()).toEqual(listed);
    expect(chain.as("phone").whoAmI().result).toBe("north/eve");
    expect(() => chain.as("cat").approve({ request })).toThrow(failure("NO_REQUEST"));
  });

  it("The upgrade removes organisations that have left, so that the rest can vote again", () => {
    const bare = application("lots", {}).use(v1.accounts());
    const upgraded = (removedOrganisations: string[]) =>
      testChain(bare, { initialState: { organisations } }).upgrade(
        bare.nextVersion().use(accounts({ removedOrganisations })),
      );
    expect(() => upgraded(["north", "south", "west"])).toThrow("west is the only organisation");
    const chain = upgraded(["south", "west"]);
    expect(chain.query.accountOfKey({ key: keyOf("sam") })).toBeNull();
    const { request } = chain.as("ann").addOrganisation({ name: "east", ...founding("East", "x", "y") }).result;
    expect(chain.as("bob").approve({ request }).result.status).toBe("executed");
  });

  it("The upgrade names the operations that still have guards of version 1", () => {
    const before = testChain(first, { initialState: { organisations } });
    expect(() => before.upgrade(first.nextVersion().use(accounts({ roles: ["clerk"] })))).toThrow(
      "have guards of cairn-ledger/accounts/v1: whoAmI.",
    );
  });
});

// Version 2 executes the blocks of users' chains. If a figure changes after its release, make a version 3 instead.
it.each([
  [8, "eb2c9686ad36b4e3"],
  [9, "f2e7d29a02b5cf0d"],
])(
  "Under rules %i, version 2 of accounts gives the same results, events and entries in every release",
  (rules, figure) => {
    const code = lots({ outsideWitness: true });
    const chain = testChain(rules === 8 ? underRules8(code) : code, { initialState: { organisations }, trusted: true });
    chain.state.owners.set("lot", "north");
    const as = (author: string) => chain.as(author);
    const all: unknown[] = [as("ann").addAccount({ name: "eve", roles: ["clerk"], key: keyOf("eve") })];
    const ask = <T extends { result: { request: string } }>(done: T) => (
      all.push(done),
      { request: done.result.request }
    );
    all.push(as("sam").approve(ask(as("eve").transfer({ to: "south" }))));
    all.push(as("sam").decline(ask(as("eve").transfer({ to: "south" }))));
    all.push(as("eve").withdrawApproval(ask(as("eve").transfer({ to: "west" }))));
    all.push(as("eve").transfer({ to: "west" }), as("ann").setRoles({ account: "north/eve", roles: [] }));
    all.push(as("eve").addKey({ key: keyOf("phone") }), as("phone").removeKey({ key: keyOf("eve") }));
    all.push(as("wes").approve(ask(as("ann").replaceKeys({ account: "north/bob", key: keyOf("new") }))));
    all.push(as("cat").approve(ask(as("ann").setEncryptionKey({ encryptionKey: `age1${"q".repeat(58)}` }))));
    all.push(as("sam").approve(ask(as("ann").removeOrganisation({ name: "west" }))));
    all.push(as("sam").approve(ask(as("ann").addOrganisation({ name: "east", ...founding("East", "x", "y") }))));
    all.push(as("ann").removeAccount({ account: "north/eve" }));
    expect(sha256(JSON.stringify(all)).slice(0, 16)).toBe(figure);
  },
);
