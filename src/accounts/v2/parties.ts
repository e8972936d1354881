/** The parties that a policy names, and the count of the approvals that they have given. */
import { organisationOf, removalOf } from "./members.ts";
import { type Caller, type NamedParty, refuse, type Terms, type View } from "./state.ts";

/** Most approvals that a policy can name. */
export const APPROVALS_MAX = 100;

/** Accounts whose approval an operation needs, such as `{ organisation: "bank", role: "treasurer", count: 2 }`. */
export type Party<Role extends string = string> =
  | {
      /** The organisation, or several of which any will do. Without this field, it is that of the requester. */
      readonly organisation?: string | readonly string[];
      /** The role, or several of which one is enough. Without this field, any account will do. */
      readonly role?: Role | readonly Role[];
      /** Number of different accounts. Default: 1. */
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
   * Number of approvals that are enough, with that of the requester. A function gets the number that all parties have to give,
   * which is the default.
   */
  readonly atLeast?: number | ((all: number) => number);
  /** Time after which a request expires, ms. Default: a week. */
  readonly withinMs?: number;
}

export function listOf<T>(some: T | readonly T[]): readonly T[] {
  return Array.isArray(some) ? some : [some as T];
}

export function requireCount(what: string, count: number, most: number): void {
  if (!Number.isInteger(count) || count < 1 || count > most)
    throw new TypeError(`${what} must be a whole number from 1 to ${most}`);
}

/** @param atLeast undefined if all parties have to approve */
export function termsOf(
  given: readonly Party[],
  atLeast: ApprovalOptions["atLeast"],
  requester: Caller,
  state: View,
): Terms {
  const parties = given.map((party) => namedParty(party, requester, state));
  const all = seatsOf(parties);
  requireCount("approvedBy: the number of approvals", all, APPROVALS_MAX);
  const needed = typeof atLeast === "function" ? atLeast(all) : (atLeast ?? all);
  requireCount("approvedBy: atLeast", needed, all);
  return { parties, needed };
}

const FIELDS = ["organisation", "role", "count", "account"];

function namedParty(party: Party, requester: Caller, state: View): NamedParty {
  if (typeof party !== "object" || Array.isArray(party))
    throw new TypeError('approvedBy: a party is an object, such as { role: "admin" }');
  // Neither a misspelt field nor a lookup that finds nothing may leave the default, which is any account of the requester.
  for (const [field, value] of Object.entries<unknown>(party)) {
    if (!FIELDS.includes(field))
      throw new TypeError(`approvedBy: a party has no field ${field}, only ${FIELDS.join(", ")}`);
    if (value === undefined || value === null) throw new TypeError(`approvedBy: the ${field} of a party is undefined`);
  }
  const { account, organisation = requester.organisation, role, count = 1 } = party;
  requireCount("approvedBy: the count of a party", count, APPROVALS_MAX);
  const organisations = account === undefined ? listOf(organisation) : [organisationOfAccount(account, state)];
  if (organisations.length === 0) throw new TypeError("approvedBy: a party has no organisation");
  // A party that was removed stays in the terms, because the other parties may be enough.
  for (const name of organisations)
    if (!state.organisations.has(name) && removalOf(state, name) === undefined) organisationOf(state, name);
  return {
    organisations: [...new Set(organisations)],
    ...(role !== undefined && { roles: listOf(role) }),
    ...(account !== undefined && { account }),
    count,
  };
}

function organisationOfAccount(name: string, { namedAccounts }: View): string {
  return namedAccounts.get(name)?.organisation ?? refuse("NO_ACCOUNT", `there is no account ${name.slice(0, 81)}`);
}

export function hasRole(caller: Caller, roles: readonly string[] | undefined): boolean {
  return roles === undefined || roles.some((role) => caller.roles.includes(role));
}

export function belongsTo(party: NamedParty, caller: Caller): boolean {
  const { organisations, account = caller.name, roles } = party;
  return organisations.includes(caller.organisation) && account === caller.name && hasRole(caller, roles);
}

/** Number of approvals that these parties can give. */
export function seatsOf(parties: readonly NamedParty[]): number {
  return parties.reduce((sum, { organisations, count }) => sum + (organisations.length > 0 ? count : 0), 0);
}

/**
 * Number of approvals that count. An account that belongs to several parties counts for one of them, and the order of the
 * approvals must not matter. So this is a maximum matching of accounts and seats, by augmenting paths.
 * @param signers different accounts. The first is the requester, who keeps a seat of the first party
 */
export function countApprovals(parties: readonly NamedParty[], signers: readonly Caller[]): number {
  const seats = parties.flatMap((party) => Array.from({ length: party.count }, () => party)).slice(1);
  const holders: (Caller | undefined)[] = [];
  const seat = (signer: Caller, tried: Set<number>): boolean => {
    const fitting = seats.flatMap((party, at) => (belongsTo(party, signer) ? at : []));
    let taken = fitting.find((at) => holders[at] === undefined);
    for (const at of fitting) {
      if (taken !== undefined || tried.has(at)) continue;
      if (seat(holders[at] as Caller, tried.add(at))) taken = at;
    }
    if (taken !== undefined) holders[taken] = signer;
    return taken !== undefined;
  };
  return 1 + signers.slice(1).filter((signer) => seat(signer, new Set())).length;
}

/** Describes a party for a message: "trader of north". */
export function partyText({ organisations, roles, account }: NamedParty): string {
  return `${roles?.join(" or ") ?? "an account"} of ${account ?? organisations.join(" or ")}`;
}
