/**
 * The operations that the option `logins` adds. An organisation's login service creates accounts of a separate kind,
 * whose keys expire. These accounts and their approvals name the service's key, and count only while the organisation
 * names it too. So one write ends them all, and they never return, because a key is never registered twice.
 */
import type { CallContext, DefinedApplication, Guard } from "../../application/index.ts";
import { object, shape, type Shape, someOf, text } from "../v1/shapes.ts";
import { changeAccount, sweepOrganisation } from "./accountChanges.ts";
import { requireKeysNotReserved } from "./approvalRequests.ts";
import type { Approval } from "./approvalRule.ts";
import { createApprovalGuard } from "./guards.ts";
import {
  findDemotion,
  getOrganisation,
  KEYS_MAX,
  LOGIN_SERVICE_PREFIX,
  registerKey,
  requireNewKey,
  requireNotSuspended,
} from "./members.ts";
import {
  type AccountParts,
  ADMIN,
  failOperation,
  LOGIN_FAILURES,
  type LoginService,
  type State,
  type View,
} from "./state.ts";

/** Longest time for which a login's key signs. It covers any working day. */
const LOGIN_MAX_MS = 24 * 3_600_000;
const SOURCE = "cairn-ledger/accounts/v2 logins";

/** The operations that the option `logins` adds. */
export type LoginOperations<Role extends string = string> = {
  /**
   * Names the organisation's login service, and ends the earlier one. With the option `loginRoles`, the present key
   * changes only the service's roles.
   */
  readonly setLoginService: {
    readonly input: { key: string; roles: readonly Role[] };
    readonly result: Approval<void>;
  };
  /** Ends the organisation's login service, with all keys, requests and approvals of its logins. */
  readonly removeLoginService: { readonly input: {}; readonly result: Approval<void> };
  /** Lets a key sign for a clerk until `expiresAt`, and sets the clerk's roles. Only a login service can call it. */
  readonly registerLogin: {
    readonly input: { pseudonym: string; roles: readonly Role[]; key: string; expiresAt: number };
    readonly result: { readonly account: string };
  };
};

type Login = LoginOperations["registerLogin"]["input"];

/** This form keeps out personal names, and names such as `chair` that a policy may expect. */
const pseudonymShape = text(/^[0-9a-f]{32}$/, "32 hex digits that do not reveal the person");
const timeShape: Shape<number> = shape({ type: "integer" }, (value) =>
  Number.isSafeInteger(value) ? undefined : { message: "must be a time in milliseconds", path: [] },
);

interface CallingService {
  readonly organisation: string;
  readonly service: LoginService;
}

/** Returns the login service that has this key, and fails unless it may give these roles. */
function requireLoginService(state: View, key: string, { roles }: Login): CallingService {
  const organisation = state.authorNames.get(key)?.name.slice(LOGIN_SERVICE_PREFIX.length) ?? "";
  const service = state.organisations.get(organisation)?.loginService;
  if (service?.key !== key)
    failOperation("NO_RIGHT", "this key is no login service; administrators name one with setLoginService");
  const refused = roles.find((role) => !service.roles.includes(role));
  if (refused !== undefined)
    failOperation("NO_RIGHT", `${organisation} has not allowed its login service the role ${refused}`);
  return { organisation, service };
}

const serviceGuard: Guard<AccountParts, Login, CallingService> = {
  source: SOURCE,
  admit: (input, state, { author }) => void requireLoginService(state, author, input),
  run({ input }, state, { author }, next) {
    const calling = requireLoginService(state, author, input);
    return next(calling, { author, party: calling.organisation });
  },
};

/** Whether a version of an application has the option `logins`. A hand-written version lacks `guardedBy`. */
export function hasLogins(application: object | undefined): boolean {
  return !!(application as Partial<DefinedApplication<{}, {}, {}>> | undefined)?.guardedBy?.(SOURCE).length;
}

/**
 * @param allowedRoles the roles that administrators can allow a login service
 * @param canKeepKey false for code without the option `loginRoles`, whose blocks have refused the service's present key
 */
export function addLogins(
  application: DefinedApplication<AccountParts, {}, {}>,
  allowedRoles: readonly string[],
  adminApprovals: number,
  key: Shape<string>,
  canKeepKey: boolean,
): void {
  const roles = someOf(allowedRoles);
  const parties = [{ role: ADMIN, count: adminApprovals }];
  const byAdmins = { roles: [ADMIN], isAdministration: true };
  const findKeptService = (state: View, organisation: string, given: string): LoginService | undefined => {
    const service = canKeepKey ? getOrganisation(state, organisation).loginService : undefined;
    return service?.key === given ? service : undefined;
  };
  const setGuard = createApprovalGuard<LoginService>({
    ...byAdmins,
    demand(input, state, { organisation }) {
      if (findKeptService(state, organisation, input.key)) return { parties };
      requireNewKey(state, input.key);
      return { parties, keys: [input.key] };
    },
  });
  const removeGuard = createApprovalGuard<unknown>({ ...byAdmins, demand: () => ({ parties }) });
  const login = object({ pseudonym: pseudonymShape, roles, key, expiresAt: timeShape });
  application
    .failures(...LOGIN_FAILURES)
    .operation("setLoginService", object({ key, roles }), setGuard, (input, state, context) => {
      const { organisation } = context.caller;
      const kept = findKeptService(state, organisation, input.key);
      if (!kept) registerKey(state, LOGIN_SERVICE_PREFIX + organisation, input.key);
      const service = kept ? { ...kept, ...input, ...findDemotion(kept, input.roles) } : input;
      if (replaceLoginService(state, organisation, service))
        sweepOrganisation(organisation, organisation, state, context);
    })
    .operation("removeLoginService", object({}), removeGuard, (_, state, context) => {
      const { organisation } = context.caller;
      if (!replaceLoginService(state, organisation)) failOperation("NO_KEY", `${organisation} has no login service`);
      sweepOrganisation(organisation, organisation, state, context);
    })
    .operation("registerLogin", login, serviceGuard, registerLogin);
}

/** @returns whether the organisation had a service */
function replaceLoginService(state: State, organisation: string, loginService?: LoginService): boolean {
  const { loginService: earlier, ...rest } = getOrganisation(state, organisation);
  state.organisations.set(organisation, { ...rest, ...(loginService && { loginService }) });
  state.organisationChanged({ organisation, what: "loginService" });
  return earlier !== undefined;
}

/**
 * Ends the login services that a new version would not accept. The upgrade's own job records their void requests.
 * @param allowedRoles undefined if the version lacks the option
 */
export function endDisallowedLoginServices(state: State, allowedRoles: readonly string[] | undefined): void {
  for (const [name, { loginService }] of Array.from(state.organisations.entries()))
    if (loginService && !(allowedRoles && loginService.roles.every((role) => allowedRoles.includes(role))))
      replaceLoginService(state, name);
}

function registerLogin(
  { pseudonym, roles, key, expiresAt }: Login,
  state: State,
  context: CallContext & CallingService,
): { readonly account: string } {
  const { organisation, service, author: loginService, time } = context;
  if (expiresAt <= time || expiresAt > time + LOGIN_MAX_MS)
    failOperation("INVALID_EXPIRY", `expiresAt must be within 24 hours after the block's time, ${time} ms`);
  const name = `${organisation}/${pseudonym}`;
  const before = state.namedAccounts.get(name);
  if (before !== undefined && before.loginService === undefined)
    failOperation("NAME_TAKEN", `${name} has its own keys, so a login service cannot give it one`);
  if (before !== undefined) requireNotSuspended(name, before);
  // A browser can keep its key from login to login, so that `authorNames` does not grow with each of them.
  if (state.authorNames.get(key)?.name !== name) {
    requireKeysNotReserved([key], { name, organisation, roles }, state, context);
    registerKey(state, name, key);
  }
  const kept = (before?.loginService === loginService ? (before.logins ?? []) : [])
    .filter((each) => each.key !== key && each.expiresAt > time)
    .slice(1 - KEYS_MAX);
  const change = {
    roles,
    loginService,
    logins: [...kept, { key, expiresAt }],
    ...((service.demotions ?? before?.serviceDemotions) && { serviceDemotions: service.demotions ?? 0 }),
  };
  if (before === undefined) {
    state.namedAccounts.set(name, { organisation, keys: [], active: true, requests: 0, ...change });
    state.accountChanged({ account: name, what: "added" });
  } else {
    const hasSameRoles = roles.length === before.roles.length && roles.every((role) => before.roles.includes(role));
    changeAccount(name, hasSameRoles ? "keys" : "roles", change, state, context);
  }
  return { account: name };
}
