/**
 * Resolves the parties of an approval policy (the groups of accounts that must approve), and counts their approvals.
 */
import { contains } from "../../application/libraryEntries.ts";
import { getOrganisation, findOrganisationRemoval } from "./members.ts";
import { type Caller, type NamedParty, failOperation, type Terms, type View } from "./state.ts";

/** Maximum number of approvals that a policy can require. */
export const APPROVALS_MAX = 100;

/** Accounts whose approval an operation needs, such as `{ organisation: "bank", role: "treasurer", count: 2 }`. */
export type Party<Role extends string = string> =
  | {
      /**
       * The organisation whose accounts may approve, or a list of organisations of which any qualifies. Default: the
       * requester's organisation.
       */
      readonly organisation?: string | readonly string[];
      /**
       * The role that an approving account needs, or a list of roles of which one is enough. Default: any account
       * qualifies.
       */
      readonly role?: Role | readonly Role[];
      /** Number of different accounts that must approve. Default: 1. */
      readonly count?: number;
      readonly account?: never;
    }
  | {
      /** The name of one account, such as `north/ann`. */
      readonly account: string;
      readonly organisation?: never;
      readonly role?: Role | readonly Role[];
      readonly count?: never;
    };

export interface ApprovalOptions {
  /**
   * Number of approvals that suffice, including the requester's. A function receives the total of all parties' counts,
   * which is also the default.
   */
  readonly atLeast?: number | ((all: number) => number);
  /** Time after which a request expires, ms. Default: a week, unless the request has a `deadline`. */
  readonly withinMs?: number;
}

export function toArray<T>(some: T | readonly T[]): readonly T[] {
  return Array.isArray(some) ? some : [some as T];
}

export function requireCountInRange(what: string, count: number, most: number): void {
  if (!Number.isInteger(count) || count < 1 || count > most)
    throw new TypeError(`${what} must be a whole number from 1 to ${most}`);
}

/**
 * Resolves a policy into the parties of a request, and the number of approvals needed.
 * @param atLeast undefined if all parties have to approve
 */
export function resolveApprovalPolicy(
  given: readonly Party[],
  atLeast: ApprovalOptions["atLeast"],
  requester: Caller,
  state: View,
): Terms {
  const parties = given.map((party) => resolveParty(party, requester, state));
  const all = countPossibleApprovals(parties);
  requireCountInRange("approvedBy: the number of approvals", all, APPROVALS_MAX);
  const needed = typeof atLeast === "function" ? atLeast(all) : (atLeast ?? all);
  requireCountInRange("approvedBy: atLeast", needed, all);
  return { parties, needed };
}

const PARTY_FIELDS = ["organisation", "role", "count", "account"];

function resolveParty(party: Party, requester: Caller, state: View): NamedParty {
  if (typeof party !== "object" || Array.isArray(party))
    throw new TypeError('approvedBy: a party is an object, such as { role: "admin" }');
  // Reject unknown and undefined fields. Otherwise a typo or a failed lookup would default to any account of the
  // requester's organisation.
  const fields = Object.keys(party);
  for (let i = 0; i < fields.length; i++) {
    const field = fields[i] as keyof Party;
    const value: unknown = party[field];
    if (!PARTY_FIELDS.includes(field))
      throw new TypeError(`approvedBy: a party has no field ${field}, only ${PARTY_FIELDS.join(", ")}`);
    if (value === undefined || value === null) throw new TypeError(`approvedBy: the ${field} of a party is undefined`);
  }
  const { account, organisation = requester.organisation, role, count = 1 } = party;
  requireCountInRange("approvedBy: the count of a party", count, APPROVALS_MAX);
  const organisations = account === undefined ? toArray(organisation) : [getAccountOrganisation(account, state)];
  if (organisations.length === 0) throw new TypeError("approvedBy: a party has no organisation");
  // Fail only for an organisation that never existed. A removed organisation stays in the policy, because the other
  // approvals may suffice.
  for (const name of organisations)
    if (!contains(state.organisations, name) && findOrganisationRemoval(state, name) === undefined)
      getOrganisation(state, name);
  const distinct = typeof organisation === "string" ? organisations : [...new Set(organisations)];
  const roles = role === undefined ? undefined : toArray(role);
  if (account === undefined)
    return roles ? { organisations: distinct, roles, count } : { organisations: distinct, count };
  return { organisations: distinct, ...(roles && { roles }), account, count };
}

function getAccountOrganisation(name: string, { namedAccounts }: View): string {
  return (
    namedAccounts.get(name)?.organisation ?? failOperation("NO_ACCOUNT", `there is no account ${name.slice(0, 81)}`)
  );
}

export function hasRole(caller: Caller, roles: readonly string[] | undefined): boolean {
  if (roles?.length === 1) return caller.roles.includes(roles[0] as string);
  return roles === undefined || roles.some((role) => caller.roles.includes(role));
}

export function requireRole(caller: Caller, roles: readonly string[] | undefined): void {
  if (roles && !hasRole(caller, roles))
    failOperation("NO_RIGHT", `${caller.name} lacks the role ${roles.join(" or ")}`);
}

export function isPartyMember(party: NamedParty, caller: Caller): boolean {
  const { organisations, account = caller.name, roles } = party;
  return organisations.includes(caller.organisation) && account === caller.name && hasRole(caller, roles);
}

/** Number of parties up to which trying each takes fewer steps than an index. */
const FEW_PARTIES = 4;

function listOwnParties(parties: readonly NamedParty[], caller: Caller): NamedParty[] {
  const own: NamedParty[] = [];
  for (let i = 0; i < parties.length; i++) if (isPartyMember(parties[i]!, caller)) own.push(parties[i]!);
  return own;
}

/** Returns a function that finds an account's parties. Many get an index by organisation and account name. */
export function indexParties(parties: readonly NamedParty[]): (caller: Caller) => NamedParty[] {
  if (parties.length <= FEW_PARTIES) return (caller) => listOwnParties(parties, caller);
  const byName = new Map<string, NamedParty[]>();
  for (const party of parties)
    for (const name of party.account === undefined ? party.organisations : [party.account]) {
      if (!byName.has(name)) byName.set(name, []);
      byName.get(name)?.push(party);
    }
  return (caller) =>
    listOwnParties([...(byName.get(caller.organisation) ?? []), ...(byName.get(caller.name) ?? [])], caller);
}

/** Number of approvals that these parties can give. */
export function countPossibleApprovals(parties: readonly NamedParty[]): number {
  let sum = 0;
  for (let i = 0; i < parties.length; i++) if (parties[i]!.organisations.length > 0) sum += parties[i]!.count;
  return sum;
}

/**
 * Counts the effective approvals. An account in several parties counts for only one, and order must not matter, so this
 * is a maximum bipartite matching of accounts to parties, by augmenting paths.
 * @param signers distinct accounts. The first is the requester, who always counts for the first party
 */
export function countApprovals(parties: readonly NamedParty[], signers: readonly Caller[]): number {
  if (signers.length <= 1) return 1;
  return parties.length <= FEW_PARTIES && canSeatInOrder(parties, signers)
    ? signers.length
    : matchSigners(parties, signers);
}

/** Whether each signer in turn finds a free place in one of its parties, so that nobody has to be moved. */
function canSeatInOrder(parties: readonly NamedParty[], signers: readonly Caller[]): boolean {
  const taken = [1];
  for (let i = 1; i < signers.length; i++) {
    let at = 0;
    for (; at < parties.length; at++)
      if ((taken[at] ??= 0) < parties[at]!.count && isPartyMember(parties[at]!, signers[i]!)) break;
    if (at === parties.length) return false;
    taken[at]!++;
  }
  return true;
}

function matchSigners(parties: readonly NamedParty[], signers: readonly Caller[]): number {
  const findParties = indexParties(parties);
  const holders = new Map(parties.map((party) => [party, [] as NamedParty[][]]));
  // A party without an augmenting path is not searched again until the matching grows.
  const tried = new Set<NamedParty>();
  const getHolders = (party: NamedParty) => holders.get(party) as NamedParty[][];
  /** Matches an account to one of the parties that it belongs to, and moves other accounts if necessary. */
  const seat = (fitting: NamedParty[]): boolean => {
    const free = fitting.find((party) => getHolders(party).length < party.count - (party === parties[0] ? 1 : 0));
    if (free !== undefined) return getHolders(free).push(fitting) > 0;
    return fitting.some((party) => {
      if (tried.has(party)) return false;
      tried.add(party);
      const moved = getHolders(party).findIndex(seat);
      if (moved >= 0) getHolders(party)[moved] = fitting;
      return moved >= 0;
    });
  };
  let count = 1;
  for (const signer of signers.slice(1)) {
    if (!seat(findParties(signer))) continue;
    count++;
    tried.clear();
  }
  return count;
}

/** Describes a party for a message: "trader of north". */
export function describeParty({ organisations, roles, account }: NamedParty): string {
  return `${roles?.join(" or ") ?? "an account"} of ${account ?? organisations.join(" or ")}`;
}
