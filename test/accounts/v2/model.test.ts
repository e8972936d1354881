import * as fc from "fast-check";
import { expect, it } from "vitest";
import { z } from "zod";
import { accounts, allow, approvedBy, type Party } from "../../../src/accounts/v2/index.ts";
import { application, collection } from "../../../src/application/index.ts";
import { keyOf, testChain } from "../../../tools/sim/testing.ts";
import { Model, type ModelRequest, organisationOf, type Seat } from "./model.ts";
import { TEST_SEED } from "../../fixtures/seed.ts";

const DAY_MS = 86_400_000;
const ORGANISATIONS = ["a", "b", "c"];
const ROLES = ["trader", "treasurer"] as const;
type Role = (typeof ROLES)[number];
const STAFF = ORGANISATIONS.flatMap((name) => [`${name}/x`, `${name}/y`]);

const party = z.object({ organisation: z.array(z.string()), role: z.enum(ROLES), count: z.int() });
const deal = z.object({ parties: z.array(party) });
const partiesOf = ({ parties }: { parties: Party<Role>[] }) => parties;

const deals = application("deals", { ran: collection<string, number>(), owners: collection<string>() })
  .use(accounts({ roles: ROLES, adminApprovals: 1 }))
  .operation("note", z.object({}), allow(), (_, { ran }, { caller }) => ran.set(ran.count(), caller.name))
  .operation(
    "buy",
    z.object({}),
    approvedBy((_, { owners }) => [{ role: "trader" }, { organisation: owners.get("lot")!, role: "trader", count: 2 }]),
    (_, __, { call }) => call("note", {}),
  )
  .operation("all", deal, approvedBy(partiesOf, { withinMs: 3 * DAY_MS }), (_, __, { call }) => call("note", {}))
  .operation("two", deal, approvedBy(partiesOf, { atLeast: 2 }), (_, __, { call }) => call("note", {}));

/** The real part and the model, which take the same steps. */
class Both {
  readonly model = new Model();
  readonly ids: string[] = [];
  /** Accounts for which the model has run an operation. */
  readonly ran: string[] = [];
  readonly #keys = new Map<string, string>();
  #made = 0;
  #owner: string | null = null;
  /** Approvals that have found other parties. */
  changesFound = 0;
  chain = testChain(deals, {
    initialState: { organisations: Object.fromEntries(ORGANISATIONS.map((name) => [name, this.#founding(name)])) },
  });
  #application = deals;

  constructor() {
    this.setOwner("a");
    for (const name of ORGANISATIONS) this.#found(name);
    for (const account of STAFF) {
      this.#admin(account).addAccount({ name: account.slice(2), roles: ROLES, key: keyOf(account) });
      this.model.accounts.set(account, ROLES);
    }
  }

  #founding(name: string) {
    return { title: name, admins: { admin: keyOf(`${name}/admin`) } };
  }

  #found(name: string): void {
    this.model.setOrganisation(name, true);
    this.model.accounts.set(`${name}/admin`, ["admin"]);
  }

  #as(account: string) {
    return this.chain.as(this.#keys.get(account) ?? account);
  }

  #admin(account: string) {
    return this.#as(`${organisationOf(account)}/admin`);
  }

  #step(isExpected: boolean, run: () => { result: unknown }): void {
    let failure: string | undefined;
    try {
      const { status, request } = Object(run().result) as { status?: string; request?: string };
      if (status === "waiting" && request !== undefined && !this.ids.includes(request)) this.ids.push(request);
    } catch (error) {
      if (!Object.hasOwn(error as Error, "code")) throw error;
      failure = (error as Error).message;
    }
    if (isExpected) expect(failure).toBeUndefined();
    else expect(failure).toBeDefined();
  }

  deal(kind: "all" | "two", by: string, firstRole: Role, others: z.infer<typeof party>[]): void {
    const parties = [{ organisation: [organisationOf(by)], role: firstRole, count: 1 }, ...others];
    const seats = parties.flatMap(({ organisation, role, count }) =>
      Array.from({ length: count }, (): Seat => ({ organisations: [...organisation], role })),
    );
    const [needed, days] = kind === "all" ? [seats.length, 3] : [2, 7];
    const run = (requester: string) => this.ran.push(requester) > 0;
    const terms = { seats, needed, expiresAt: this.chain.time + days * DAY_MS, isVote: false, run };
    this.#step(this.model.request(by, terms), () => this.#as(by)[kind]({ parties }));
  }

  setOwner(owner: string | null): void {
    this.#owner = owner;
    if (owner === null) this.chain.state.owners.delete("lot");
    else this.chain.state.owners.set("lot", owner);
  }

  /** Asks for a deal whose other party is the present owner of the lot. */
  buy(by: string): void {
    const owner = this.#owner;
    if (owner === null) return;
    const seats = [organisationOf(by), owner, owner].map((each) => ({ organisations: [each], role: "trader" }));
    const hasSameParties = () => this.#owner === owner || (this.changesFound++, false);
    const run = (requester: string) => this.ran.push(requester) > 0;
    const terms = { seats, needed: 3, expiresAt: this.chain.time + 7 * DAY_MS, isVote: false, hasSameParties, run };
    this.#step(this.model.request(by, terms), () => this.#as(by).buy());
  }

  /** @param removed the organisation to remove; null adds a new one */
  vote(by: string, removed: string | null): void {
    const { model } = this;
    const name = removed ?? `new${this.#made++}`;
    const all = [...new Set([by, ...model.organisations])];
    const run = () => (removed === null ? this.#found(name) : model.setOrganisation(name, false), true);
    const seats = all.map((each) => ({ organisations: [each], role: "admin" }));
    const terms = { seats, needed: (all.length >> 1) + 1, expiresAt: this.chain.time + 7 * DAY_MS, isVote: true, run };
    const isPossible = removed === null || (model.organisations.has(name) && all.length > 1);
    this.#step(isPossible && model.request(`${by}/admin`, terms), () =>
      removed === null
        ? this.#admin(by).addOrganisation({ name, ...this.#founding(name) })
        : this.#admin(by).removeOrganisation({ name }),
    );
  }

  /** Mostly picks a waiting request, and an account that has a say in it, since other steps only fail. */
  answer(kind: "approve" | "decline" | "withdraw", which: number, who: number, isApt: boolean): void {
    const { model } = this;
    const pick = <T>(all: readonly T[], isFit: (each: T) => boolean, number: number): T | undefined => {
      const some = isApt && all.some(isFit) ? all.filter(isFit) : all;
      return some[number % some.length];
    };
    const request = pick(model.requests, ({ status }) => status === "waiting", which);
    if (request === undefined) return;
    const hasSay = (name: string) =>
      kind === "withdraw" ? request.approvals.some((each) => each.name === name) : model.waitsFor(request, name);
    const by = pick([...new Set([...STAFF, "a/admin", ...model.accounts.keys()])], hasSay, who)!;
    const input = { request: this.ids[model.requests.indexOf(request)]! };
    this.#step(model[kind](request, by), () => this.#as(by)[kind === "withdraw" ? "withdrawApproval" : kind](input));
  }

  note(by: string): void {
    this.#step(this.model.accounts.has(by) && this.ran.push(by) > 0, () => this.#as(by).note());
  }

  setRoles(account: string, roles: Role[]): void {
    const before = this.model.accounts.get(account);
    this.#step(before !== undefined, () => this.#admin(account).setRoles({ account, roles }));
    this.model.lapse(account, before?.filter((role) => !roles.includes(role as Role)) ?? []);
    if (before !== undefined) this.model.accounts.set(account, roles);
  }

  replaceKeys(account: string): void {
    const key = keyOf(`key ${this.#made++}`);
    this.#step(this.model.accounts.has(account), () => this.#admin(account).replaceKeys({ account, key }));
    this.#keys.set(account, key);
    this.model.lapse(account);
  }

  removeAccount(account: string): void {
    this.#step(this.model.accounts.delete(account), () => this.#admin(account).removeAccount({ account }));
    this.model.lapse(account);
  }

  wait(days: number): void {
    this.chain.time += days * DAY_MS;
    this.model.expire(this.chain.time);
  }

  upgrade(): void {
    this.#application = this.#application.nextVersion() as never;
    this.chain = this.chain.upgrade(this.#application);
    this.model.expire(Number.POSITIVE_INFINITY);
  }

  compare(): void {
    const { model, chain, ids } = this;
    const ofModel = (each: ModelRequest) => (each.status === "waiting" ? model.missing(each) : each.status);
    const views = ids.map((request) => chain.query.requestStatus({ request })!);
    expect(views.map((view) => (view.status === "waiting" ? view.missing : view.status))).toEqual(
      model.requests.map(ofModel),
    );
    expect(ids.map((id) => chain.state.operationRequests.get(id)?.status)).toEqual(views.map(({ status }) => status));
    expect([...chain.state.ran.values()]).toEqual(this.ran);
    expect(chain.query.listOrganisations().map(({ name }) => name)).toEqual([...model.organisations].sort());
  }

  compareLists(): void {
    const { model, chain, ids } = this;
    for (const account of model.accounts.keys())
      expect(new Set(chain.query.pendingApprovals({ account }).requests.map(({ request }) => request))).toEqual(
        new Set(ids.filter((_, at) => model.waitsFor(model.requests[at]!, account))),
      );
    const active = chain.query
      .listAccounts()
      .flatMap(({ name, roles, active }) => (active ? [[name, roles] as const] : []));
    expect(new Map(active)).toEqual(model.accounts);
  }
}

type Step = { [N in keyof Both]: Both[N] extends (...given: infer G) => void ? readonly [N, ...G] : never }[keyof Both];

const [staff, organisation, role] = [
  fc.constantFrom(...STAFF),
  fc.constantFrom(...ORGANISATIONS),
  fc.constantFrom(...ROLES),
];
const parties = fc.array(
  fc.record({ organisation: fc.subarray(ORGANISATIONS, { minLength: 1 }), role, count: fc.constantFrom(1, 1, 2) }),
  { minLength: 1, maxLength: 2 },
);
const step = <S extends Step>(weight: number, ...parts: { [I in keyof S]: fc.Arbitrary<S[I]> }) => ({
  weight,
  arbitrary: fc.tuple(...(parts as fc.Arbitrary<unknown>[])) as unknown as fc.Arbitrary<Step>,
});
const answer = (weight: number, kind: "approve" | "decline" | "withdraw") =>
  step(weight, fc.constant("answer"), fc.constant(kind), fc.nat(99), fc.nat(99), fc.constantFrom(true, true, false));
const steps = fc.oneof(
  step(12, fc.constant("deal"), fc.constantFrom("all", "all", "two"), staff, role, parties),
  step(3, fc.constant("vote"), organisation, fc.option(organisation, { freq: 2 })),
  step(6, fc.constant("buy"), staff),
  step(6, fc.constant("setOwner"), fc.constantFrom("a", "a", "b", null)),
  step(3, fc.constant("note"), staff),
  answer(20, "approve"),
  answer(3, "decline"),
  answer(3, "withdraw"),
  step(7, fc.constant("setRoles"), staff, fc.oneof(fc.subarray([...ROLES]), fc.constant([...ROLES]))),
  step(2, fc.constant("replaceKeys"), staff),
  step(1, fc.constant("removeAccount"), staff),
  step(3, fc.constant("wait"), fc.constantFrom(1, 3, 4)),
  step(1, fc.constant("upgrade")),
);

const APPROVAL: Step = ["answer", "approve", 0, 0, true];
/** An approval finds another owner, and the first owner returns. Random steps seldom do both. */
const OWNER_RETURNS: Step[] = [["buy", "b/x"], APPROVAL, ["setOwner", "b"], APPROVAL, ["setOwner", "a"], APPROVAL];

it(
  "Requests, approvals and changes of parties, roles, keys and organisations have the results of the model",
  { tags: ["slow"] },
  async () => {
    const seen = new Set<string>();
    let changesFound = 0;
    await fc.assert(
      fc.property(fc.array(steps, { minLength: 1, maxLength: 60, size: "max" }), (drawn) => {
        const both = new Both();
        for (const [name, ...given] of drawn) {
          (both[name] as (...all: unknown[]) => void).apply(both, given);
          both.compare();
        }
        both.compareLists();
        for (const { status } of both.model.requests) seen.add(status);
        changesFound += both.changesFound;
      }),
      { numRuns: 100, examples: [[OWNER_RETURNS]] },
    );
    expect(changesFound).toBeGreaterThan(0);
    // A fresh seed need not draw every status.
    if (TEST_SEED === 1)
      expect([...seen].sort()).toEqual(["declined", "executed", "expired", "void", "waiting", "withdrawn"]);
  },
);
