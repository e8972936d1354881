import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { z } from "zod";
import {
  accounts,
  type AccountsOptions,
  approvedBy,
  keepRequests,
  type Party,
} from "../../../src/accounts/v2/index.ts";
import { application } from "../../../src/application/index.ts";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";
import { underRules8 } from "../../application/earlierRules.ts";
import { TEST_SEED } from "../../fixtures/seed.ts";

const ROLES = ["treasurer", "clerk", "boss"] as const;
type Role = (typeof ROLES)[number] | "admin";
type Parties = Party<Role>[];

const TREASURERS: Parties = [{ role: "treasurer", count: 2 }];
const payment = z.object({ id: z.int(), parties: z.custom<Parties>(), inner: z.custom<Parties>().optional() });
const readParties = ({ parties }: { parties: Parties }) => parties;

const defineDesk = (options: AccountsOptions<(typeof ROLES)[number]> = { inbox: true }) =>
  application("desk", {})
    .use(accounts({ roles: ROLES, protectedRoles: ["boss"], ...(options as { inbox: true }) }))
    .operation("pay", payment, approvedBy(readParties), () => "paid")
    .operation("vote", payment, approvedBy(readParties, { atLeast: 2 }), () => "paid")
    .operation("nest", payment, approvedBy(readParties), ({ id, inner }, _, { call }) =>
      call("pay", { id, parties: inner }),
    )
    .operation("hire", z.object({ name: z.string() }), approvedBy([{ role: "admin" }, {}]), ({ name }, _, { call }) =>
      call("addAccount", { name, roles: ["treasurer"], key: keyOf(name) }),
    );

const found = (...admins: string[]) => ({
  title: "Ltd",
  admins: Object.fromEntries(admins.map((name) => [name, keyOf(name)])),
});
const initialState = { organisations: { north: found("ann", "bob", "cat"), south: found("sam", "sue") } };
const failure = (code: string) => expect.objectContaining({ code }) as Error;

function begin(desk = defineDesk()) {
  const chain = testChain(desk, { initialState, trusted: true });
  let id = 0;
  return {
    chain,
    as: (name: string) => chain.as(name),
    add: (admin: string, name: string, ...roles: Role[]) =>
      chain.as(admin).addAccount({ name, roles, key: keyOf(name) }).result,
    give: (admin: string, name: string, ...roles: Role[]) =>
      chain.as(admin).setRoles({ account: `north/${name}`, roles }).result,
    confirm: (admin: string, name: string, ...roles: Role[]) =>
      chain.as(admin).confirmRoles({ account: `north/${name}`, roles }).result,
    ask: (name: string, parties = TREASURERS) => ({
      request: chain.as(name).pay({ id: id++, parties }).result.request,
    }),
  };
}

test("A role that one administrator has given alone also counts where a policy names the account", () => {
  const { as, add, give, confirm, ask } = begin();
  add("ann", "eve");
  confirm("bob", "eve");
  give("ann", "eve", "treasurer");
  const request = ask("ann", [{ role: "admin" }, { account: "north/eve" }]);
  expect(() => as("eve").approve(request)).toThrow(failure("UNCONFIRMED"));
  confirm("bob", "eve", "treasurer");
  expect(as("eve").approve(request).result.status).toBe("executed");
});

test.each([true, false])("With inbox: %s, a second administrator's one call makes a new treasurer count", (inbox) => {
  const { chain, as, add, confirm, ask } = begin(defineDesk({ inbox }));
  const step = (name: string) =>
    `in approvals, north/${name} counts as north/ann until another administrator calls confirmRoles({"account":"north/${name}","roles":["treasurer"]})`;
  const findDan = () => chain.query.listAccounts({}).find(({ name }) => name === "north/dan");
  const listInbox = () => chain.query.pendingApprovals({ account: "north/eve" }).requests;
  expect(add("ann", "dan", "treasurer")).toMatchObject({ status: "executed", notice: step("dan") });
  add("ann", "eve", "treasurer");
  expect(findDan()?.unconfirmed).toEqual([{ by: "north/ann" }]);
  const request = ask("dan");
  expect(() => as("eve").approve(request)).toThrow(`north/ann would supply two approvals: ${step("eve")}`);
  expect(listInbox()).toMatchObject([request]);

  // The confirmation of the requester counts for the request that already waits.
  expect(confirm("bob", "dan", "treasurer")).toBeUndefined();
  expect(findDan()).not.toHaveProperty("unconfirmed");
  expect(listInbox()).toMatchObject([request]);
  expect(as("eve").approve(request).result).toMatchObject({ status: "executed", result: "paid" });
});

test("Every way to approve refuses the second account of one administrator", () => {
  const { chain, as, add, confirm, ask } = begin();
  for (const name of ["dan", "eve"]) add("ann", name, "treasurer");
  const request = ask("dan");
  const preview = () => chain.dryRun({ previewRequest: request }, "eve");
  expect(() => as("eve").pay({ id: 0, parties: TREASURERS })).toThrow(failure("UNCONFIRMED"));
  expect(as("eve").approveEach({ requests: [request.request] }).result).toMatchObject([
    { status: "failed", error: { code: "UNCONFIRMED" } },
  ]);
  expect(preview()).toMatchObject({ error: { message: expect.stringMatching(/^UNCONFIRMED: /) } });
  confirm("bob", "eve", "treasurer");
  expect(preview().result).toMatchObject({ status: "executed", approvedBy: ["north/dan", "north/eve"] });
});

test("An administrator and an account of their making count once, whichever asks, and after a removal too", () => {
  const { as, add, ask } = begin();
  for (const name of ["dan", "eve"]) add("ann", name);
  const anyTwo = [{ count: 2 }];
  expect(() => as("dan").approve(ask("ann", anyTwo))).toThrow('confirmRoles({"account":"north/dan","roles":[]})');
  expect(() => as("ann").approve(ask("dan", anyTwo))).toThrow('confirmRoles({"account":"north/dan","roles":[]})');
  expect(as("bob").approve(ask("dan", anyTwo)).result.status).toBe("executed");
  as("cat").approve({ request: as("bob").removeAccount({ account: "north/ann" }).result.request });
  expect(() => as("eve").approve(ask("dan", anyTwo))).toThrow(failure("UNCONFIRMED"));
});

describe("A role that one administrator gives", () => {
  test("counts as that administrator only where the account needs it", () => {
    const { as, give, confirm, ask } = begin();
    for (const name of ["ann", "bob"]) give("ann", name, "admin", "treasurer");
    const request = ask("ann");
    expect(() => as("bob").approve(request)).toThrow(failure("UNCONFIRMED"));
    for (const parties of [[{ role: "admin", count: 2 }], [{ role: "treasurer" }, { role: "admin" }]] as Parties[])
      expect(as("bob").approve(ask("ann", parties)).result.status).toBe("executed");
    confirm("bob", "bob", "treasurer", "admin");
    expect(as("bob").approve(request).result.status).toBe("executed");
  });

  test("needs a new confirmation after it was taken away", () => {
    const { as, add, give, confirm, ask } = begin();
    give("ann", "ann", "admin", "treasurer");
    add("ann", "dan", "treasurer");
    confirm("bob", "dan", "treasurer");
    expect(give("ann", "dan")).toMatchObject({ status: "executed" });
    give("ann", "dan", "treasurer");
    expect(() => as("dan").approve(ask("ann"))).toThrow(failure("UNCONFIRMED"));
  });

  test("A nested call checks the unconfirmed roles of its approvers again", () => {
    const { as, give, confirm } = begin();
    for (const name of ["ann", "bob"]) give("ann", name, "admin", "treasurer");
    const { request } = as("ann").nest({ id: 0, parties: [{ role: "admin", count: 2 }], inner: TREASURERS }).result;
    expect(() => as("bob").approve({ request })).toThrow(failure("UNCONFIRMED"));
    confirm("cat", "bob", "admin", "treasurer");
    expect(as("bob").approve({ request }).result).toMatchObject({ result: { result: "paid" } });
  });
});

test("Only another administrator of the organisation confirms an account, and only with its present roles", () => {
  const { chain, as, add, give, confirm } = begin();
  const listGrants = () => chain.state.namedAccounts.get("north/dan")?.unconfirmed;
  add("ann", "dan", "clerk");
  give("bob", "dan", "clerk", "treasurer");
  expect(() => confirm("dan", "dan", "clerk", "treasurer")).toThrow(failure("NO_RIGHT"));
  expect(() => confirm("sam", "dan", "clerk", "treasurer")).toThrow(failure("OTHER_ORGANISATION"));
  expect(() => confirm("cat", "dan", "clerk")).toThrow('north/dan has the roles ["clerk","treasurer"]');
  expect(confirm("bob", "dan", "clerk", "treasurer")?.notice).toContain("counts as north/bob");
  expect(listGrants()).toEqual([{ by: "north/bob", role: "treasurer" }]);
  expect(() => confirm("bob", "dan", "clerk", "treasurer")).toThrow(failure("UNCONFIRMED"));
  as("ann").removeAccount({ account: "north/dan" });
  expect(listGrants()).toBeUndefined();
});

test("A change that two administrators approve confirms its roles or its new account, also as a nested call", () => {
  const { chain, as, add, give } = begin();
  const listGrants = (name: string) => chain.state.namedAccounts.get(`north/${name}`)?.unconfirmed;
  add("ann", "dan");
  as("bob").approve({ request: give("ann", "dan", "boss").request });
  as("bob").approve({ request: as("ann").hire({ name: "eve" }).result.request });
  as("eve").approve({ request: as("ann").hire({ name: "fay" }).result.request });
  expect(["dan", "eve", "fay"].map(listGrants)).toEqual([[{ by: "north/ann" }], undefined, [{ by: "north/ann" }]]);
  expect(() => give("ann", "dan", "admin")).toThrow(failure("UNCONFIRMED"));
});

test("With adminApprovals: 1, an account needs no confirmation", () => {
  const { as, add, ask } = begin(defineDesk({ adminApprovals: 1 }));
  for (const name of ["dan", "eve"]) add("ann", name, "treasurer");
  expect(as("eve").approve(ask("dan")).result.status).toBe("executed");
});

test("Accounts and requests from before rules 9 keep their standing, and confirmRoles is unknown there", () => {
  const first = defineDesk();
  const { chain, add, confirm, ask } = begin(underRules8(first));
  for (const name of ["dan", "eve"]) expect(add("ann", name, "treasurer")).not.toHaveProperty("notice");
  expect(() => confirm("bob", "dan", "treasurer")).toThrow("not what confirmRoles takes in this version of desk");
  const request = ask("dan");
  const next = chain.upgrade(first.nextVersion().use(keepRequests()));
  expect(next.as("eve").approve(request).result.status).toBe("executed");
  expect(next.as("ann").addAccount({ name: "fay", roles: [], key: keyOf("fay") }).result).toHaveProperty("notice");
});

test("Whatever calls one administrator makes alone, no request gets two approvals", { tags: ["slow"] }, async () => {
  // Ann holds the key of `old`, which Bob has confirmed without a role, so every policy names one where it could count.
  const names = ["ann", "old", "a", "b", "c"];
  const name = fc.constantFrom(...names);
  const roles = fc.subarray<Role>([...ROLES, "admin"]).map((some) => some.slice(0, 2));
  const named = fc.constantFrom<Party<Role>>({ role: "treasurer" }, { role: ["clerk", "admin"] }, { role: "admin" });
  const party = fc.oneof(
    named,
    fc.constant({}),
    name.map((own) => ({ account: `north/${own}` })),
  );
  const listParties = (each: fc.Arbitrary<Party<Role>>) =>
    fc.oneof(
      fc.array(each, { minLength: 2, maxLength: 3 }),
      named.map((one) => [{ ...one, count: 2 } as Party<Role>]),
    );
  const account = name.map((own) => `north/${own}`);
  const key = fc.nat(9).map((at) => keyOf(`spare${at}`));
  const change = fc.oneof(
    {
      weight: 4,
      arbitrary: fc
        .tuple(name, roles)
        .map(([own, given]) => ({ addAccount: { name: own, roles: given, key: keyOf(own) } })),
    },
    { weight: 4, arbitrary: fc.record({ setRoles: fc.record({ account, roles }) }) },
    fc.record({ setRoles: fc.constant({ account: "north/ann", roles: ["admin", "treasurer", "clerk"] }) }),
    fc.record({ confirmRoles: fc.record({ account, roles }) }),
    fc.record({ removeAccount: fc.record({ account }) }),
    fc.record({ replaceKeys: fc.record({ account, key }) }),
    fc.record({ addKey: fc.record({ key }) }),
    fc.record({ removeKey: fc.record({ key: name.map(keyOf) }) }),
    fc.record({ hire: fc.record({ name }) }),
  );
  const draw = (hasOld: boolean) => {
    const parties = listParties(hasOld ? named : party);
    const input = fc.record({ id: fc.nat(1), parties, inner: parties });
    const call = fc.tuple(fc.constantFrom("pay", "vote", "nest"), input).map(([each, given]) => ({ [each]: given }));
    const calls = fc.array(fc.oneof(change, change, call), { minLength: 25, maxLength: 40 });
    return fc.record({ hasOld: fc.constant(hasOld), inbox: fc.boolean(), calls });
  };
  const desks = [defineDesk({ inbox: false }), defineDesk()];
  let refusals = 0;
  await fc.assert(
    fc.property(fc.boolean().chain(draw), ({ hasOld, inbox, calls }) => {
      const { chain, add, confirm } = begin(desks[Number(inbox)]);
      if (hasOld) {
        add("ann", "old");
        confirm("bob", "old");
      }
      const submitWithEachKey = (call: object): string[] =>
        [...names, ...Array.from({ length: 10 }, (_, at) => `spare${at}`)]
          .filter((each) => chain.query.accountOfKey({ key: keyOf(each) }))
          .flatMap((author) => {
            let result: { status?: string; request: string; approvedBy?: string[] } | undefined;
            try {
              result = chain.submit(call as never, author).result as typeof result;
            } catch (error) {
              if ((error as Error).name !== "TransactionFailed") throw error;
              if ((error as Error).message.includes("would supply two")) refusals++;
            }
            expect(result?.approvedBy?.length ?? 0).toBeLessThan(2);
            return result?.status === "waiting" ? [result.request] : [];
          });
      const requests = calls
        .filter((call) => !hasOld || !("hire" in call))
        .flatMap((call) => {
          const opened = submitWithEachKey(call);
          for (const request of opened) submitWithEachKey({ approve: { request } });
          return opened;
        });
      for (const request of requests) submitWithEachKey({ approve: { request } });
    }),
    { seed: TEST_SEED, numRuns: 30 },
  );
  expect(refusals).toBeGreaterThan(30);
});
