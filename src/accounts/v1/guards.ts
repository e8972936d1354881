/** Guards by which an operation declares who may call it. */
import type { Guard, ViewOf } from "../../application/index.ts";
import { type Approval, type Approved, guardOf, requireAccess, requireRole, SOURCE, WEEK_MS } from "./approvals.ts";
import { type AccountParts, type Caller, callerOf } from "./state.ts";
import { noteUnknownOptions } from "./unknownOptions.ts";

/** Most approvals that an operation can need. */
export const APPROVALS_MAX = 100;

/** Roles of an application with these parts; `never` if it has no accounts. */
export type RoleOf<P> = P extends { readonly namedAccounts: { readonly types?: readonly [infer A, unknown, unknown] } }
  ? A extends { readonly roles: readonly (infer Role extends string)[] }
    ? Role
    : never
  : never;

/** A role, or several roles of which one is enough. */
type Roles<P> = RoleOf<P> | readonly RoleOf<P>[];

export interface AllowOptions<P, Input> {
  /** Returns the organisation whose matter the input is. The caller has to be of it. */
  readonly organisation?: (input: Input, state: ViewOf<P>) => string;
}

export interface ApprovalOptions<P, Input> extends AllowOptions<P, Input> {
  /** Roles of those who may ask for the operation, which is the first approval. Default: the roles that approve. */
  readonly proposers?: Roles<P>;
  /** True: each approval has to come from another organisation. Default: all come from that of the caller. */
  readonly acrossOrganisations?: boolean;
  /** Time after which a request expires, ms. Default: a week. */
  readonly withinMs?: number;
}

/** Lets accounts with a role call an operation, or all accounts if no role is given. The context gets `caller`. */
export function allow<P, Input>(
  roles?: NoInfer<Roles<P>>,
  options: NoInfer<AllowOptions<P, Input>> = {},
): Guard<P, Input, { readonly caller: Caller<RoleOf<P>> }> {
  const access = { roles: roles === undefined ? undefined : listOf(roles), organisation: options.organisation };
  const guard: Guard<AccountParts, Input, { readonly caller: Caller }> = {
    source: SOURCE,
    admit: (_, state, { author }) => requireRole(callerOf(state, author), access.roles),
    run({ input }, state, { author }, next) {
      const caller = callerOf(state, author);
      requireAccess(caller, access, input, state);
      return next({ caller });
    },
  };
  return noteUnknownOptions(guard, "allow", options, ["organisation"]) as never;
}

/**
 * Lets an operation run once `count` different accounts have approved it. Calling the operation is the first approval, and
 * returns the id of a request. The other accounts give this id to the operation `approve`.
 */
export function approvedBy<P, Input>(
  count: number,
  roles: NoInfer<Roles<P>>,
  options: NoInfer<ApprovalOptions<P, Input>> = {},
): Guard<P, Input, Approved<RoleOf<P>>, Approval> {
  const { proposers = roles, organisation, acrossOrganisations = false, withinMs = WEEK_MS } = options;
  requireCount("approvedBy: the number of approvals", count, APPROVALS_MAX);
  requireCount("approvedBy: withinMs", withinMs, Number.MAX_SAFE_INTEGER);
  const guard = guardOf<Input>({
    proposer: { roles: listOf(proposers), organisation },
    roles: listOf(roles),
    needed: () => count,
    circle: () => (acrossOrganisations ? "across" : "own"),
    withinMs,
  });
  const countedRoles = count > 1 && !acrossOrganisations ? [...listOf(proposers), ...listOf(roles)] : [];
  const known = ["proposers", "organisation", "acrossOrganisations", "withinMs"];
  return noteUnknownOptions({ ...guard, countedRoles }, "approvedBy", options, known) as never;
}

export function requireCount(what: string, count: number, most: number): void {
  if (!Number.isInteger(count) || count < 1 || count > most)
    throw new TypeError(`${what} must be a whole number from 1 to ${most}`);
}

function listOf(roles: string | readonly string[]): readonly string[] {
  return typeof roles === "string" ? [roles] : roles;
}
