/**
 * Keeps one administrator from giving two approvals of a request. An account or a role that one administrator has given
 * alone stands for that administrator until another one confirms it, and a request counts each administrator once.
 *
 * Earlier code and earlier rules record no such grant. So their accounts count as before, and the checks read nothing.
 */
import { CONFIRMATION_RULES } from "../../../chain/versions.ts";
import type { CallContext } from "../../application/index.ts";
import { peek } from "../../application/libraryEntries.ts";
import { getExecutionContext } from "../../application/running/operations.ts";
import { library } from "../../application/libraryMode.ts";
import { countApprovals, isPartyMember } from "./approvalParties.ts";
import { getAccount } from "./members.ts";
import {
  type Account,
  ADMIN,
  type Approver,
  type Caller,
  failOperation,
  type Grant,
  type NamedParty,
  type State,
  type View,
} from "./state.ts";

type GrantContext = CallContext & { readonly caller: Caller; readonly approvedBy: readonly string[] };

/** Part of the result of `addAccount`, `setRoles` and `confirmRoles`, if a grant of the account still needs a confirmation. */
export interface ConfirmationNotice {
  /** Says for whom the account approves, and names the call that confirms it. */
  readonly notice: string;
}

/**
 * Sets an account's roles by `write`, and records what one administrator has granted alone. A change that two
 * administrators have approved confirms the roles, but not the account, whose keys they have not seen. With `adminApprovals: 1`, one is as good as two.
 */
export function grantRoles(
  name: string,
  write: () => void,
  adminApprovals: number,
  state: State,
  context: GrantContext,
): ConfirmationNotice | undefined {
  const isRecorded = library.followsRules9 && getExecutionContext(context).rules >= CONFIRMATION_RULES;
  const before = isRecorded ? peek(state.namedAccounts, name) : undefined;
  // The approvers are looked up first, because one of them may be giving up the role of an administrator.
  const isAlone = isRecorded && adminApprovals > 1 && !hasSecondAdmin(state, context);
  write();
  if (!isAlone)
    return (
      before?.unconfirmed &&
      storeGrants(
        state,
        name,
        before.unconfirmed.filter(({ role }) => role === undefined),
      )
    );
  const by = context.caller.name;
  if (before === undefined) return storeGrants(state, name, [{ by }]);
  const { roles } = getAccount(state, name);
  const kept = (before.unconfirmed ?? []).filter(({ role }) => role === undefined || roles.includes(role));
  const added = by === name ? [] : roles.filter((role) => !before.roles.includes(role));
  return storeGrants(state, name, [...kept, ...added.map((role) => ({ by, role }))]);
}

/** A nested call has the approvers of the outer request, who need not be administrators. */
function hasSecondAdmin({ namedAccounts }: View, { caller, approvedBy }: GrantContext): boolean {
  return approvedBy.some((name) => {
    const account = name === caller.name ? undefined : peek(namedAccounts, name);
    return account?.organisation === caller.organisation && account.roles.includes(ADMIN);
  });
}

function storeGrants(state: State, name: string, grants: readonly Grant[]): ConfirmationNotice | undefined {
  const { unconfirmed: _, ...account } = getAccount(state, name);
  state.namedAccounts.set(name, grants.length > 0 ? { ...account, unconfirmed: grants } : account);
  return grants[0] && { notice: describeConfirmation(name, grants[0].by, account.roles) };
}

function describeConfirmation(name: string, admin: string, roles: readonly string[]): string {
  const call = `confirmRoles(${JSON.stringify({ account: name, roles })})`;
  return `in approvals, ${name} counts as ${admin} until another administrator calls ${call}`;
}

/** Fails for an account that one administrator has added alone. As an administrator, it could confirm itself. */
export function requireConfirmedKeys(name: string, { unconfirmed, roles }: Account): void {
  const addition = unconfirmed?.find(({ role }) => role === undefined);
  if (addition) failOperation("UNCONFIRMED", describeConfirmation(name, addition.by, roles));
}

/** Confirms the grants of other administrators. The input has the roles, so that no later grant is confirmed unseen. */
export function confirmRoles(
  { account: name, roles }: { readonly account: string; readonly roles: readonly string[] },
  state: State,
  { caller }: { readonly caller: Caller },
): ConfirmationNotice | undefined {
  const { roles: held, unconfirmed } = getAccount(state, name);
  if (held.length !== roles.length || !held.every((role) => roles.includes(role)))
    failOperation("UNCONFIRMED", `${name} has the roles ${JSON.stringify(held)}; check them, and list exactly these`);
  if (unconfirmed === undefined) return undefined;
  const own = unconfirmed.filter(({ by }) => by === caller.name);
  if (own.length === unconfirmed.length) failOperation("UNCONFIRMED", describeConfirmation(name, caller.name, held));
  state.accountChanged({ account: name, what: "roles" });
  return storeGrants(state, name, own);
}

/** Lists the administrators to whose unconfirmed grants an account owes its place in one of these parties. */
function listGrantors(approver: Approver, parties: readonly NamedParty[], isRequester: boolean): string[] {
  const { unconfirmed, roles } = approver;
  if (unconfirmed === undefined) return [];
  const confirmed = { ...approver, roles: roles.filter((role) => !unconfirmed.some((each) => each.role === role)) };
  // The requester takes a place in the first party.
  const open = isRequester ? parties.slice(0, 1) : parties.slice(parties[0]!.count === 1 ? 1 : 0);
  // Other roles are ignored, or an administrator could block their own removal by giving a role to a colleague.
  const needed = open.flatMap((party) => {
    if (!isPartyMember(party, approver)) return [];
    // A policy function may have named the account for any of its roles.
    if (party.account !== undefined) return roles;
    return isPartyMember(party, confirmed) ? [] : (party.roles ?? []);
  });
  return unconfirmed.filter(({ role }) => role === undefined || needed.includes(role)).map(({ by }) => by);
}

/** An administrator who would approve twice, and an account whose confirmation would prevent that. */
export interface SharedAdmin {
  readonly admin: string;
  readonly account: string;
}

/** Finds an administrator who stands behind both an account and one of a request's approvals. */
export function findSharedAdmin(
  approver: Approver,
  parties: readonly NamedParty[],
  approvals: readonly Approver[],
): SharedAdmin | undefined {
  let own: string[] | undefined;
  for (let i = 0; i < approvals.length; i++) {
    const other = approvals[i]!;
    if (approver.unconfirmed === undefined && other.unconfirmed === undefined) continue;
    if (other.organisation !== approver.organisation) continue;
    own ??= listGrantors(approver, parties, false);
    const others = listGrantors(other, parties, i === 0);
    const admin = own.find((name) => name === other.name || others.includes(name));
    if (admin !== undefined) return { admin, account: approver.name };
    if (others.includes(approver.name)) return { admin: approver.name, account: other.name };
  }
  return undefined;
}

export function requireNoSharedAdmin(
  approver: Approver,
  parties: readonly NamedParty[],
  approvals: readonly Approver[],
  state: View,
): void {
  const shared = findSharedAdmin(approver, parties, approvals);
  if (shared) failUnconfirmed(shared, state);
}

/** Fails if approvals are enough for these parties only because they count an administrator twice. */
export function requireEnoughPeople(
  approvals: readonly Approver[],
  parties: readonly NamedParty[],
  needed: number,
  state: View,
): void {
  const counted: Approver[] = [];
  let first: SharedAdmin | undefined;
  for (const approver of approvals) {
    const shared = findSharedAdmin(approver, parties, counted);
    if (shared) first ??= shared;
    else counted.push(approver);
  }
  if (first && countApprovals(parties, counted) < needed) failUnconfirmed(first, state);
}

export function failUnconfirmed({ admin, account }: SharedAdmin, state: View): never {
  const step = describeConfirmation(account, admin, getAccount(state, account).roles);
  return failOperation("UNCONFIRMED", `${admin} would supply two approvals: ${step}`);
}
