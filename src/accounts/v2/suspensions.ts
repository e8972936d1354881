/**
 * Lets one administrator stop an account at once. A suspension sets the account's keys aside, so that everything which
 * asks for its keys refuses them. Administrators are never suspended, so they cannot lock each other out.
 */
import type { CallContext } from "../../application/index.ts";
import { changeAccount } from "./accountChanges.ts";
import { getAccount } from "./members.ts";
import { type Account, ADMIN, type Caller, failOperation, type State, type View } from "./state.ts";

export function suspendAccount(name: string, state: State, context: CallContext & { readonly caller: Caller }): void {
  const { roles, keys, suspended, demotions = 0 } = getAccount(state, name);
  if (roles.includes(ADMIN))
    failOperation("NO_RIGHT", `${name} is an administrator; remove the account or that role, with the usual approvals`);
  // A repetition counts too, so that it ends the requests to lift the suspension.
  const count = { demotions: demotions + 1, lastSuspension: demotions + 1 };
  changeAccount(
    name,
    "keys",
    { ...(!suspended && { keys: [], suspended: { by: context.caller.name, keys } }), ...count },
    state,
    context,
  );
}

export function getSuspendedAccount(state: View, name: string): Account & Required<Pick<Account, "suspended">> {
  const account = getAccount(state, name);
  return { ...account, suspended: account.suspended ?? failOperation("NOT_SUSPENDED", `${name} is not suspended`) };
}

export function liftSuspension(name: string, state: State): void {
  const { suspended, ...account } = getSuspendedAccount(state, name);
  state.namedAccounts.set(name, { ...account, keys: suspended.keys });
  state.accountChanged({ account: name, what: "keys" });
}
