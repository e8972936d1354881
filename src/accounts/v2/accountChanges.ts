/** Changes accounts and organisations in ways that can make their requests void. */
import type { CallContext } from "../../application/index.ts";
import { library } from "../../application/libraryMode.ts";
import { findDemotion, getAccount } from "./members.ts";
import { type Account, hasInbox, type State } from "./state.ts";
import { scheduleSweep } from "./sweepCalls.ts";
import { endExpiredAndVoidRequests, endFirstVoidRequests, startVoidRequestsJob } from "./unwatchedRequests.ts";

/** Changes an account. Its requests become void if it loses a role that they require, or the key that signed them. */
export function changeAccount(
  name: string,
  what: "removed" | "roles" | "keys",
  change: Partial<Account>,
  state: State,
  context: CallContext,
): void {
  const before = getAccount(state, name);
  // A change by an administrator ends the account's logins. Otherwise the next login would return roles to a lost key.
  const after = { ...before, ...(before.logins && { logins: [] }), ...change };
  // The keys of a suspended account sign only after the lifting.
  if (before.suspended && change.keys)
    Object.assign(after, { keys: [], suspended: { ...before.suspended, keys: change.keys } });
  if (what === "removed") {
    delete after.unconfirmed;
    delete after.suspended;
  }
  const demotion = findDemotion(before, after.roles);
  state.namedAccounts.set(name, { ...after, ...demotion });
  state.accountChanged({ account: name, what });
  const hasLostRights = demotion || before.keys.some((key) => !after.keys.includes(key));
  if (library.followsRules9) {
    const mayVoid = hasLostRights || change.suspended || what === "removed";
    if (!mayVoid || state.operationRequests.by("requester", name).count({ limit: 1 }) === 0) return;
    if (!scheduleSweep({ kind: "account", name }, context, 0, before.organisation)) return;
  }
  if (!hasInbox(state)) endExpiredAndVoidRequests(name, state, context);
  else if (hasLostRights) endFirstVoidRequests(name, state, context);
}

/**
 * Has the requests recorded that a change of an organisation has made void.
 * @param named the organisation that all of them name; ANY_PARTY if the list of organisations has changed
 * @param changed the organisation whose requests a chain without sweeps records
 */
export function sweepOrganisation(
  named: string,
  changed: string | undefined,
  state: State,
  context: CallContext,
): void {
  if (library.followsRules9 && state.operationRequests.by("party").count({ prefix: [named], limit: 1 }) === 0) return;
  if (scheduleSweep({ kind: "organisation", name: named }, context) && changed !== undefined)
    startVoidRequestsJob(changed, state);
}
