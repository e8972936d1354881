/** Manages organisations, accounts and keys. Names and keys are never reassigned, even after a removal. */
import { contains, peek, unshare } from "../../application/libraryEntries.ts";
import {
  type Account,
  ADMIN,
  type Caller,
  hasInbox,
  type LoginService,
  type Moment,
  type Organisation,
  type OrganisationChange,
  failOperation,
  type Signer,
  type State,
  type View,
} from "./state.ts";

export const ORGANISATIONS_MAX = 100;
/** Maximum number of keys that an account has at a time. */
export const KEYS_MAX = 8;
/** With its organisation, this is a login service's name in `authorNames`. No account can have such a name. */
export const LOGIN_SERVICE_PREFIX = "login service of ";

type Clock = Pick<Moment, "time">;

/** The initial settings and administrators of a new organisation. */
export interface Founding {
  readonly title: string;
  /** Public keys of the first administrators, by their names. */
  readonly admins: Readonly<Record<string, string>>;
  /** The public key in age format, `age1...`, with which others encrypt sealed values for this organisation. */
  readonly encryptionKey?: string | undefined;
}

/**
 * Returns the account that a key currently signs for; undefined if there is none.
 * @param now is read only for the key of a login, which is not found without it
 */
export function findSigner(state: View, key: string, now?: Clock): Signer | undefined {
  const name = peek(state.authorNames, key)?.name;
  if (name === undefined) return undefined;
  const account = peek(state.namedAccounts, name);
  if (account === undefined) return undefined;
  if (account.keys[0] !== key && !account.keys.includes(key))
    return now && account.logins?.some((each) => each.key === key && now.time < each.expiresAt)
      ? findLoginSigner(state, name, account, key)
      : undefined;
  const { organisation, demotions = 0, unconfirmed } = account;
  if (!contains(state.organisations, organisation)) return undefined;
  const roles = unshare(account.roles);
  return unconfirmed
    ? { name, organisation, roles, key, demotions, unconfirmed }
    : { name, organisation, roles, key, demotions };
}

/** Returns the signer of a login, expired or not; undefined if its account or its service has ended. */
export function findLoginSigner(state: View, name: string, account: Account, key: string): Signer | undefined {
  const { organisation, demotions = 0, loginService, serviceDemotions, active } = account;
  if (loginService === undefined || !active) return undefined;
  const roles = findRolesInForce(state, account);
  return (
    roles && { name, organisation, roles, key, demotions, loginService, ...(serviceDemotions && { serviceDemotions }) }
  );
}

/** Returns the holder's roles without those that its login service has lost; undefined if that service has ended. */
export function findRolesInForce(state: View, holder: Account | Signer): readonly string[] | undefined {
  if (holder.loginService === undefined) return holder.roles;
  const service = peek(state.organisations, holder.organisation)?.loginService;
  if (service?.key !== holder.loginService) return undefined;
  return dropLostRoles(holder.roles, service, holder.serviceDemotions ?? 0);
}

type Demotions = Pick<Account, "demotions" | "lostRoles">;

/** Returns the fields that record a loss of roles by an account or a login service; undefined if it loses none. */
export function findDemotion(before: Account | LoginService, roles: readonly string[]): Demotions | undefined {
  const demotions = (before.demotions ?? 0) + 1;
  const lost = before.roles.filter((role) => !roles.includes(role)).map((role) => [role, demotions] as const);
  return lost.length > 0 ? { demotions, lostRoles: { ...before.lostRoles, ...Object.fromEntries(lost) } } : undefined;
}

/** Drops the roles that were lost after this number of demotions, even if they were given back. */
function dropLostRoles(roles: readonly string[], { lostRoles }: Demotions, demotions: number): string[] {
  if (lostRoles === undefined) return roles.slice();
  const lost = new Map(Object.entries(lostRoles));
  return roles.filter((role) => (lost.get(role) ?? 0) <= demotions);
}

/** Fails for an account of a login service, which would otherwise gain what the account is given. */
export function requireOwnKeys({ loginService }: Account): void {
  if (loginService !== undefined)
    failOperation("LOGIN_ACCOUNT", "this account gets keys and roles only by logins; make another with addAccount");
}

export function requireNotSuspended(name: string, { suspended }: Account): void {
  if (suspended) failOperation("SUSPENDED", `${suspended.by} has suspended ${name}; liftSuspension ends that`);
}

export function requireSigner(state: View, context: Clock & { readonly author: string }): Signer {
  return findSigner(state, context.author, context) ?? failUnauthorizedKey(state, context.author);
}

function failUnauthorizedKey(state: View, key: string): never {
  const { name } =
    state.authorNames.get(key) ?? failOperation("NO_ACCOUNT", "the key that has signed belongs to no account");
  if (name.startsWith(LOGIN_SERVICE_PREFIX))
    failOperation("NO_ACCOUNT", "the key of a login service can only call registerLogin");
  const account = getAccount(state, name);
  requireNotSuspended(name, account);
  if (account.loginService !== undefined)
    failOperation("LOGIN_ENDED", `this login of ${name} has ended; sign in again`);
  return failOperation("KEY_REPLACED", `this key does not sign for ${name} any more`);
}

export function toCaller(signer: Signer): Caller {
  const caller = { name: signer.name, organisation: signer.organisation, roles: signer.roles };
  return signer.loginService === undefined ? caller : { ...caller, loginService: signer.loginService };
}

/**
 * Returns the roles that a signer has held ever since it signed; undefined if it has lost its key or was suspended. A
 * login's approval outlasts its expiry, but neither its account nor its service.
 */
export function listRetainedRoles(state: View, signer: Signer): string[] | undefined {
  const { name, key, demotions } = signer;
  const roles = findRolesInForce(state, signer);
  if (roles === undefined) return undefined;
  const hasEnded =
    signer.loginService === undefined ? findSigner(state, key) === undefined : !state.namedAccounts.get(name)?.active;
  if (hasEnded) return undefined;
  const account = getAccount(state, name);
  return demotions < (account.lastSuspension ?? 0) ? undefined : dropLostRoles(roles, account, demotions);
}

export function getAccount({ namedAccounts, organisations }: View, name: string): Account {
  const account = peek(namedAccounts, name) ?? failOperation("NO_ACCOUNT", `there is no account ${name}`);
  if (!account.active) failOperation("NO_ACCOUNT", `the account ${name} was removed`);
  if (!contains(organisations, account.organisation))
    failOperation("NO_ACCOUNT", `the organisation of ${name} was removed`);
  return account;
}

export function getOrganisation({ organisations }: View, name: string): Organisation {
  return organisations.get(name) ?? failOperation("NO_ORGANISATION", `there is no organisation ${name.slice(0, 80)}`);
}

export function addAccount(state: State, organisation: string, own: string, roles: readonly string[], key: string) {
  const name = `${organisation}/${own}`;
  requireNewAccount(state, name);
  registerKey(state, name, key);
  state.namedAccounts.set(name, { organisation, roles, keys: [key], active: true, requests: 0 });
  state.accountChanged({ account: name, what: "added" });
}

export function requireNewAccount({ namedAccounts }: View, name: string): void {
  if (namedAccounts.has(name)) failOperation("NAME_TAKEN", `there is or was an account ${name}`);
}

export function registerKey(state: State, name: string, key: string): void {
  requireNewKey(state, key);
  state.authorNames.set(key, { name });
}

export function requireNewKey({ authorNames }: View, key: string): void {
  const owner = authorNames.get(key)?.name;
  if (owner !== undefined) failOperation("KEY_TAKEN", `this is or was a key of ${owner}; make a new key`);
}

/** Fails unless an organisation has enough administrators to approve a change. */
export function requireEnoughAdmins({ namedAccounts }: View, organisation: string, least: number): void {
  if (namedAccounts.by("role", [organisation, ADMIN]).count({ limit: least }) < least)
    failOperation("TOO_FEW_ADMINS", `${organisation} must have at least ${least} accounts with the role ${ADMIN}`);
}

export function requireNewOrganisation(state: View, name: string): void {
  if (state.organisations.has(name) || findOrganisationRemoval(state, name) !== undefined)
    failOperation("NAME_TAKEN", `there is or was an organisation ${name}`);
}

export function createOrganisation(
  state: State,
  name: string,
  { title, admins, encryptionKey }: Founding,
  adminsNeeded: number,
) {
  requireNewOrganisation(state, name);
  if (state.organisations.count() >= ORGANISATIONS_MAX)
    failOperation("TOO_MANY_ORGANISATIONS", `a chain has at most ${ORGANISATIONS_MAX} organisations`);
  state.organisations.set(name, { title, ...(encryptionKey !== undefined && { encryptionKey }) });
  for (const [admin, key] of Object.entries(admins)) addAccount(state, name, admin, [ADMIN], key);
  requireEnoughAdmins(state, name, adminsNeeded);
}

/** The moment at which an organisation was removed; undefined if it was not. */
export function findOrganisationRemoval({ organisationChanges }: View, name: string): Moment | undefined {
  const [removal] = organisationChanges.by("removed", name).values({ limit: 1 });
  return removal;
}

/** With the option `inbox`, fails a list for an organisation that has never existed, which would be empty. */
export function requireKnownOrganisation(state: View, name: string | undefined): void {
  if (name !== undefined && hasInbox(state) && findOrganisationRemoval(state, name) === undefined)
    getOrganisation(state, name);
}

export function getNextChangeNumber({ organisationChanges }: View): number {
  const [last = 0] = organisationChanges.keys({ reverse: true, limit: 1 });
  return last + 1;
}

export function recordOrganisationChange(
  state: State,
  organisation: string,
  what: OrganisationChange["what"],
  now: Moment,
): void {
  state.organisationChanges.set(getNextChangeNumber(state), {
    organisation,
    what,
    time: now.time,
    version: now.version,
  });
  state.organisationChanged({ organisation, what });
}

export function requireRemovableOrganisation(state: View, name: string): void {
  getOrganisation(state, name);
  if (state.organisations.count({ limit: 2 }) === 1)
    failOperation("LAST_ORGANISATION", `${name} is the only organisation; add another first`);
}

/**
 * Removes an organisation but not its accounts, which may be too many. Every account lookup checks the organisation.
 */
export function removeOrganisation(state: State, name: string, now: Moment): void {
  requireRemovableOrganisation(state, name);
  state.organisations.delete(name);
  recordOrganisationChange(state, name, "removed", now);
}
