/** The part that `use` adds to an application: operations and queries for organisations, accounts and approvals. */
import type { Calls, DefinedApplication, Merged, Parts } from "../../application/index.ts";
import {
  type Approval,
  type ApprovalRule,
  approve,
  guardOf,
  isOpen,
  requireUnreserved,
  WEEK_MS,
  withdraw,
} from "./approvals.ts";
import { allow, APPROVALS_MAX, requireCount } from "./guards.ts";
import { object, optional, record, someOf, text } from "./shapes.ts";
import {
  type Account,
  type AccountFailure,
  accountOf,
  type AccountParts,
  addAccount,
  ADMIN,
  type ApprovalRequest,
  type Caller,
  changeAccount,
  FAILURES,
  findCaller,
  giveKey,
  PARTS,
  refuse,
  requireAdmins,
  type State,
  type View,
} from "./state.ts";

const ORGANISATIONS_MAX = 100;
/** Most entries in the answer of a query. */
const PAGE = 100;

/** Makes idempotency keys belong to accounts. */
const SIGNER_ACCOUNTS = {
  findName: (state: View, author: string) => state.authorNames.get(author)?.name,
  isInForce: (state: View, author: string) => findCaller(state, author) !== undefined,
};

/** An organisation as it begins. */
export interface Founding {
  readonly title: string;
  /** Public keys of the first administrators, by their names. */
  readonly admins: Readonly<Record<string, string>>;
}

export interface AccountsOptions<Role extends string> {
  /** Roles besides `admin`. */
  readonly roles?: readonly Role[];
  /** Roles that, like `admin`, one administrator alone can neither give nor take. */
  readonly protectedRoles?: readonly NoInfer<Role>[];
  /** Number of administrators who approve a change of keys or of protected roles. An organisation keeps as many. Default: 2. */
  readonly adminApprovals?: number;
  /** True: one approval for an administrator's new key may come from another organisation. Default: false. */
  readonly outsideWitness?: boolean;
  /** The first organisations, by name, if accounts are added in a later version. Default: `organisations` of `initialState`. */
  readonly organisations?: Readonly<Record<string, Founding>>;
}

type Call<Input, Result> = { readonly input: Input; readonly result: Result };
type Listing = { organisation?: string; after?: string };

export type AccountOperations<Role extends string> = {
  readonly addAccount: Call<{ name: string; roles: readonly Role[]; key: string }, Approval>;
  readonly setRoles: Call<{ account: string; roles: readonly Role[] }, Approval>;
  readonly removeAccount: Call<{ account: string }, Approval>;
  readonly replaceKeys: Call<{ account: string; key: string }, Approval>;
  readonly addKey: Call<{ key: string }, void>;
  readonly removeKey: Call<{ key: string }, void>;
  readonly addOrganisation: Call<{ name: string } & Founding, Approval>;
  readonly approve: Call<{ request: string }, Approval>;
  readonly withdrawApproval: Call<{ request: string }, void>;
};

export type AccountQueries<Role extends string> = {
  readonly accountOfKey: Call<{ key: string }, Caller<Role> | null>;
  readonly listAccounts: Call<Listing, ({ readonly name: string } & Account<Role>)[]>;
  readonly pendingApprovals: Call<Listing, ({ readonly request: string } & ApprovalRequest)[]>;
};

/** Codes of an application that names none. In a union with `string` itself, the codes of accounts would vanish. */
type AnyCode = string & { readonly anyCode?: never };

/** Adds accounts to an application. */
export type AddsAccounts<Role extends string> = <
  P extends Parts,
  O extends Calls,
  Q extends Calls,
  Name extends string,
  Code extends string,
>(
  application: DefinedApplication<P, O, Q, Name, Code>,
) => DefinedApplication<
  Merged<P, AccountParts<Role>>,
  Merged<O, AccountOperations<Role>>,
  Merged<Q, AccountQueries<Role>>,
  Name,
  (string extends Code ? AnyCode : Code) | AccountFailure
>;

const name = text(/^[a-z0-9][a-z0-9-]{0,39}$/, "1 to 40 lower-case letters, digits and -");
const account = text(/^[a-z0-9-]{1,40}\/[a-z0-9-]{1,40}$/, "ORGANISATION/NAME, such as north/ann");
const key = text(/^[0-9a-f]{64}$/, "a public key, 64 hex digits");
const request = text(/^[0-9a-f]{64}$/, "the id of a request, 64 hex digits");
const founding = { title: text(/^[^]{1,200}$/, "1 to 200 characters"), admins: record(name, key, APPROVALS_MAX) };
const founders = record(name, object(founding), ORGANISATIONS_MAX);
const listing = object({
  organisation: optional(name),
  after: optional(text(/^[a-z0-9/-]{0,81}$/, "a name or an id")),
});

/** Organisations, named accounts, roles and approvals: `application(name, parts).use(accounts({ roles: ["issuer"] }))`. */
export function accounts<const Role extends string = never>(
  options: AccountsOptions<Role> = {},
): AddsAccounts<Role | typeof ADMIN> {
  const { adminApprovals = 2, outsideWitness = false } = options;
  requireCount("accounts: adminApprovals", adminApprovals, APPROVALS_MAX);
  const roles = someOf([...new Set<string>([ADMIN, ...(options.roles ?? [])])]);
  const protectedRoles = [ADMIN, ...(options.protectedRoles ?? [])];
  const needsProtection = (role: string): boolean => adminApprovals > 1 && !protectedRoles.includes(role);

  const byAdmins = <Input>(rule: Partial<ApprovalRule<Input>>) =>
    guardOf<Input>({
      proposer: { roles: [ADMIN] },
      roles: [ADMIN],
      needed: () => adminApprovals,
      circle: () => "own",
      withinMs: WEEK_MS,
      ...rule,
    });
  const ofAccount = {
    roles: [ADMIN],
    organisation: (input: { account: string }, state: View) => accountOf(state, input.account).organisation,
  };
  const neededFor = (before: readonly string[], after: readonly string[]): number =>
    protectedRoles.some((role) => before.includes(role) !== after.includes(role)) ? adminApprovals : 1;

  const extend = (application: DefinedApplication<{}, {}, {}>): unknown =>
    Object.assign(application, { signerAccounts: { ...SIGNER_ACCOUNTS, needsProtection } })
      .parts(PARTS)
      .failures(...FAILURES)
      .setUp((state, initialState) => setUp(state, options.organisations ?? foundersIn(initialState), adminApprovals))
      .operation(
        "addAccount",
        object({ name, roles, key }),
        byAdmins({ needed: (input) => neededFor([], input.roles), keys: (input) => [input.key] }),
        (input, state, { caller }) => addAccount(state, caller.organisation, input.name, input.roles, input.key),
      )
      .operation(
        "setRoles",
        object({ account, roles }),
        byAdmins<{ account: string; roles: readonly string[] }>({
          proposer: ofAccount,
          needed: (input, state) => neededFor(accountOf(state, input.account).roles, input.roles),
        }),
        (input, state, { caller }) => {
          if (!input.roles.includes(ADMIN)) requireOther(input.account, caller);
          changeAccount(state, input.account, "roles", { roles: input.roles });
          requireAdmins(state, caller.organisation, adminApprovals);
        },
      )
      .operation(
        "removeAccount",
        object({ account }),
        byAdmins({
          proposer: ofAccount,
          needed: (input, state) => neededFor(accountOf(state, input.account).roles, []),
        }),
        (input, state, { caller }) => {
          requireOther(input.account, caller);
          changeAccount(state, input.account, "removed", { roles: [], keys: [], active: false });
          requireAdmins(state, caller.organisation, adminApprovals);
          for (const id of state.approvalRequests.by("proposer", input.account).keys())
            state.approvalRequests.delete(id);
        },
      )
      .operation(
        "replaceKeys",
        object({ account, key }),
        byAdmins<{ account: string; key: string }>({
          proposer: ofAccount,
          circle: (input, state) =>
            outsideWitness && accountOf(state, input.account).roles.includes(ADMIN) ? "witness" : "own",
          keys: (input) => [input.key],
        }),
        (input, state, { caller }) => {
          requireOther(input.account, caller);
          giveKey(state, input.account, input.key, []);
        },
      )
      .operation("addKey", object({ key }), allow(), (input, state, context) => {
        const { caller } = context;
        requireUnreserved([input.key], caller, state, context);
        giveKey(state, caller.name, input.key, accountOf(state, caller.name).keys);
      })
      .operation("removeKey", object({ key }), allow(), (input, state, { caller, author }) => {
        // The signature shows that a key which works is left.
        if (input.key === author)
          refuse("KEY_IN_USE", "a key cannot remove itself; sign with another key of the account");
        const { keys } = accountOf(state, caller.name);
        if (!keys.includes(input.key)) refuse("NO_KEY", `this is not a key of ${caller.name}`);
        changeAccount(state, caller.name, "keys", { keys: keys.filter((each) => each !== input.key) });
      })
      .operation(
        "addOrganisation",
        object({ name, ...founding }),
        byAdmins({
          // With a second organisation of their own, one administrator could approve for two organisations.
          needed: (_, state) => (isAlone(state) ? adminApprovals : Math.floor(state.organisations.count() / 2) + 1),
          circle: (_, state) => (isAlone(state) ? "own" : "across"),
          keys: (input) => Object.values(input.admins),
        }),
        (input, state) => found(state, input.name, input, adminApprovals),
      )
      .operation("approve", object({ request }), allow(), (input, state, context) =>
        approve(input.request, state, context),
      )
      .operation("withdrawApproval", object({ request }), allow(), (input, state, { caller }) =>
        withdraw(input.request, caller, state),
      )
      .query("accountOfKey", object({ key }), (input, state) => findCaller(state, input.key) ?? null)
      .query("listAccounts", listing, ({ organisation, after }, { namedAccounts }) => {
        const range = { prefix: organisation === undefined ? "" : `${organisation}/`, after, limit: PAGE };
        return Array.from(namedAccounts.entries(range), ([own, entry]) => ({ name: own, ...entry }));
      })
      .query("pendingApprovals", listing, ({ organisation, after }, state, { now, version }) => {
        const { approvalRequests: all } = state;
        const page = [];
        for (const [id, entry] of (organisation === undefined ? all : all.by("organisation", organisation)).entries({
          after,
        }))
          if (isOpen(entry, state, { time: now, version }) && page.push({ request: id, ...entry }) === PAGE) break;
        return page;
      });
  return extend as never;
}

function isAlone({ organisations }: View): boolean {
  return organisations.count({ limit: 2 }) === 1;
}

/** An administrator who asks for a change stays one, with a key that works. So no change locks everybody out. */
function requireOther(changed: string, caller: Caller): void {
  if (changed === caller.name)
    refuse("OWN_ACCOUNT", `another administrator than ${changed} has to ask for this change`);
}

function found(state: State, organisation: string, { title, admins }: Founding, adminsNeeded: number): void {
  if (state.organisations.has(organisation)) refuse("NAME_TAKEN", `there is an organisation ${organisation}`);
  if (state.organisations.count() >= ORGANISATIONS_MAX)
    refuse("TOO_MANY_ORGANISATIONS", `a chain has at most ${ORGANISATIONS_MAX} organisations`);
  state.organisations.set(organisation, { title });
  for (const [admin, adminKey] of Object.entries(admins)) addAccount(state, organisation, admin, [ADMIN], adminKey);
  requireAdmins(state, organisation, adminsNeeded);
}

function foundersIn(initialState: unknown): unknown {
  return (initialState as Pick<AccountsOptions<never>, "organisations"> | null | undefined)?.organisations;
}

/** Founds the first organisations. If an earlier version has done so, checks that they can meet the options of this one. */
function setUp(state: State, given: unknown, adminsNeeded: number): void {
  const existing = [...state.organisations.keys()];
  for (const organisation of existing) requireAdmins(state, organisation, adminsNeeded);
  if (existing.length > 0) return;
  const issue = founders.issueOf(given);
  if (issue !== undefined) {
    const example = '{"north": {"title": "North", "admins": {"ann": "4f0c...", "bob": "9a1e..."}}}';
    const where = "Give them in initialState, or in a later version as an option of accounts()";
    throw new Error(`${["organisations", ...issue.path].join(".")} ${issue.message}. ${where}, such as ${example}`);
  }
  for (const [organisation, each] of Object.entries(given as Readonly<Record<string, Founding>>))
    found(state, organisation, each, adminsNeeded);
}
