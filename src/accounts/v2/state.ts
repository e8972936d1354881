/**
 * The collections of accounts. Organisations, accounts and keys use the collections of accounts v1, so an upgrade
 * preserves them.
 */
import {
  collection,
  type CollectionPart,
  type CollectionView,
  event,
  type EventPart,
  fail,
  type Job,
  type StateOf,
  type ViewOf,
} from "../../application/index.ts";
import {
  type AccountParts as Parts1,
  type Account as Account1,
  type Caller as Caller1,
  PARTS as PARTS_1,
} from "../v1/state.ts";
import type { KeptRequests } from "./upgradeForecast.ts";

export { ADMIN } from "../v1/state.ts";

/** The account whose key has signed. */
export interface Caller<Role extends string = string> extends Caller1<Role> {
  /** The key of the login service that has registered the signing key; absent for an account with its own keys. */
  readonly loginService?: string;
}

export const FAILURES = [
  "ALREADY_APPROVED",
  "APPROVALS_MISSING",
  "DEADLINE_PASSED",
  "INPUT_TOO_LARGE",
  "KEY_IN_USE",
  "KEY_REPLACED",
  "KEY_TAKEN",
  "LAST_ORGANISATION",
  "NAME_TAKEN",
  "NO_ACCOUNT",
  "NO_APPROVAL",
  "NO_KEY",
  "NO_ORGANISATION",
  "NO_RELEASE",
  "NO_REQUEST",
  "NO_RIGHT",
  "NOT_A_PARTY",
  "NOT_SUSPENDED",
  "OTHER_ORGANISATION",
  "OWN_ACCOUNT",
  "PARTIES_CHANGED",
  "REQUEST_ENDED",
  "SUSPENDED",
  "TOO_FEW_ADMINS",
  "TOO_MANY_KEYS",
  "TOO_MANY_ORGANISATIONS",
  "TOO_MANY_REQUESTS",
  "UNCONFIRMED",
  "WRONG_DISCLOSURE",
  "WRONG_SEAL",
] as const;
export type AccountFailure = (typeof FAILURES)[number];

export const LOGIN_FAILURES = ["INVALID_EXPIRY", "LOGIN_ACCOUNT", "LOGIN_ENDED"] as const;
/** The failure codes that the option `logins` adds. */
export type LoginFailure = (typeof LOGIN_FAILURES)[number];

export function failOperation(code: AccountFailure | LoginFailure, message: string): never {
  return fail(code, message);
}

export interface Organisation {
  readonly title: string;
  /** The public key in age format, `age1...`, with which others encrypt sealed values for this organisation. */
  readonly encryptionKey?: string;
  /** True once the organisation has replaced an encryption key. Set only with the option `inbox`. */
  readonly hasReplacedKey?: boolean;
  readonly loginService?: LoginService;
}

/** The key that may register an organisation's logins, and the roles that it may give them. */
export interface LoginService {
  readonly key: string;
  readonly roles: readonly string[];
  /** Number of times that the service has lost roles; absent for none. */
  readonly demotions?: number;
  /** Every role that the service has ever lost, with the value of `demotions` after the last loss of that role. */
  readonly lostRoles?: Readonly<Record<string, number>>;
}

/** An account or a role that one administrator has given alone. */
export interface Grant {
  /** The account of that administrator. */
  readonly by: string;
  /** Absent if the administrator has added the account itself. */
  readonly role?: string;
}

export interface Account<Role extends string = string> extends Account1<Role> {
  /** The grants that no second administrator has confirmed; absent for none. In approvals, they count as their authors. */
  readonly unconfirmed?: readonly Grant[];
  /** Present while the account is suspended: by which administrator, and the keys that return with the lifting. */
  readonly suspended?: { readonly by: string; readonly keys: readonly string[] };
  /** Number of times that the account has lost roles or was suspended; absent for none. */
  readonly demotions?: number;
  /** The value of `demotions` after the last suspension. Nothing counts that the account has signed before. */
  readonly lastSuspension?: number;
  /** Every role that the account has ever lost, with the value of `demotions` after the last loss of that role. */
  readonly lostRoles?: Readonly<Record<string, number>>;
  /** For an account that a login service has created, the service's key at the last login. Its `keys` stay empty. */
  readonly loginService?: string;
  /** The service's `demotions` at the last login. A role that the service has lost since does not count. */
  readonly serviceDemotions?: number;
  /** The keys of the latest logins. Each signs until it expires, or until `loginService` ends. */
  readonly logins?: readonly { readonly key: string; readonly expiresAt: number }[];
}

/** A point in the life of a chain: the time of a block, and the version of the application in it. */
export interface Moment {
  readonly time: number;
  readonly version: number;
}

export interface OrganisationChange extends Moment {
  readonly organisation: string;
  readonly what: "added" | "removed";
}

/** A group of approvers, as stored in a request: `count` different accounts of these organisations must approve. */
export interface NamedParty {
  readonly organisations: readonly string[];
  /** An approving account must have one of these roles; absent if any account qualifies. */
  readonly roles?: readonly string[];
  /** If set, only this account can approve for the party. */
  readonly account?: string;
  readonly count: number;
}

/** The groups of accounts that may approve a request, and the number of approvals that it needs. */
export interface Terms {
  readonly parties: readonly NamedParty[];
  readonly needed: number;
}

/** An account that gives an approval, or could give one. */
export type Approver = Caller & Pick<Account, "unconfirmed">;

/** An account's name, roles and key at the time when it approved or declined a request. */
export interface Signer extends Approver {
  readonly key: string;
  readonly demotions: number;
  readonly serviceDemotions?: number;
}

/** How a request ends without running. */
export interface Cancellation {
  readonly status: "declined" | "withdrawn" | "expired" | "void";
  /** A code that docs/reference/requests.md lists, or the one with which the policy has failed. */
  readonly reason: string;
}

/** The fields by which a record and an event tell of a request's end. */
export interface Ending {
  readonly status: "executed" | Cancellation["status"];
  /** Why the operation has not run. Code of release 0.8.0 and earlier gives none. */
  readonly reason?: string;
  /** True if `release` has failed, so that the reservation is in `unreleasedRequests`. */
  readonly isUnreleased?: true;
}

/** The value that an operation's `reserve` has returned, and the version of the application that has run it. */
export interface Reservation {
  readonly value: unknown;
  readonly version: number;
}

/** An ended request whose reservation still has to be released. */
export interface UnreleasedRequest extends Cancellation {
  readonly operation: string;
  readonly caller: Caller;
  /** The key that has signed the request. */
  readonly author: string;
  /** The result of `reserve`, in the form of the version `reservedIn`. */
  readonly reserved: unknown;
  readonly reservedIn: number;
}

interface Requested {
  readonly operation: string;
  readonly requester: string;
  /** Height of the block that has the request's transaction. */
  readonly height: number;
}

/** A request whose end is not recorded. It may have expired or become void since, which `computeStatus` determines. */
export interface OpenRequest extends Requested, Terms {
  readonly status: "waiting";
  /**
   * The last application version that accepted the request. In another version the operation may mean something else.
   */
  readonly version: number;
  readonly expiresAt: number;
  /** The approvals so far, beginning with the requester's. */
  readonly approvals: readonly Signer[];
  readonly declines: readonly Signer[];
  /** New public keys that the operation assigns to accounts. They are reserved while the request is pending. */
  readonly keys?: readonly string[];
  /** The account that the request changes, which cannot decline it. */
  readonly subject?: string;
  /** The number of the suspension that the request lifts. */
  readonly occasion?: number;
  /** Sequence number of the next addition or removal of an organisation, if that change voids the request. */
  readonly untilChange?: number;
  /** True if the request changes accounts or organisations. */
  readonly isAdministration?: boolean;
  /**
   * With the option `inbox`, the hash by which an identical call finds this request. Only requests with a digest are
   * counted in `requestCounts`.
   */
  readonly digest?: string;
  /** True if a call is scheduled that records the request's expiry (`sweepCalls.ts`). */
  readonly isWatched?: true;
  readonly hasReservation?: true;
}

interface RequestInput {
  readonly input: unknown;
  /** Has a hash of the output that the operation's schema gave for the input. Requests of earlier code can lack it. */
  readonly fingerprint?: string;
  readonly reservation?: Reservation;
}

/** The permanent record of an ended request. */
export interface EndedRequest extends Requested, Ending {
  /** Height of the block that has recorded the end. */
  readonly endHeight: number;
  /** With the option `inbox`, the accounts that have approved, beginning with the requester, and those that have declined. */
  readonly approvedBy?: readonly string[];
  readonly declinedBy?: readonly string[];
}

export type AccountParts<Role extends string = string> = Pick<
  Parts1,
  "authorNames" | "accountChanged" | "approvalGiven"
> & {
  readonly organisations: CollectionPart<Organisation, string>;
  readonly namedAccounts: CollectionPart<
    Account<Role>,
    string,
    { readonly role: readonly [organisation: string, role: string] }
  >;
  /** Log of the organisations that were added or removed after the initial ones, numbered from 1. */
  readonly organisationChanges: CollectionPart<OrganisationChange, number, { readonly removed: string }>;
  readonly operationRequests: CollectionPart<
    OpenRequest | EndedRequest,
    string,
    {
      readonly requester: string;
      readonly party: readonly [organisation: string, expiresAt: number];
      readonly key: string;
      readonly quota: readonly [quota: string, version: number, expiresAt: number];
    }
  >;
  /**
   * The inputs of open requests. Stored separately, so that an input that is costly to parse cannot block the removal
   * of its requester's account. Each is wrapped, because an entry's fields become SQL columns.
   */
  readonly requestInputs: CollectionPart<RequestInput, string>;
  readonly unreleasedRequests: CollectionPart<UnreleasedRequest, string>;
  readonly organisationChanged: EventPart<{
    readonly organisation: string;
    readonly what: OrganisationChange["what"] | "encryptionKey" | "loginService";
  }>;
  /** The event has the input and the approvers, so the last approval's receipt proves what ran. */
  readonly requestEnded: EventPart<
    Requested &
      Ending & {
        readonly request: string;
        readonly input?: unknown;
        readonly approvedBy?: readonly string[];
        readonly declinedBy?: readonly string[];
      }
  >;
};

/** The wildcard value under which the index `party` lists every open request. */
export const ANY_PARTY = "";

/**
 * A limit on pending requests. It mostly applies per organisation, because an organisation can create any number of
 * accounts.
 */
export interface Quota {
  /** Name of the group of requests that the quota covers, such as `of north to south`. */
  readonly name: string;
  readonly most: number;
}

/**
 * Lists the quotas that a request counts towards. Administrative requests have separate quotas, so that an account
 * cannot block its own removal by filling one.
 */
export function listRequestQuotas({ approvals, parties, requester, isAdministration, digest }: OpenRequest): Quota[] {
  const own = (approvals[0] as Signer).organisation;
  const quotas: Quota[] = [];
  if (isAdministration === true) {
    if (digest) quotas.push({ name: `of the administrator ${requester}`, most: 20 });
    return [...quotas, { name: `of the administrators of ${own}`, most: 100 }];
  }
  if (digest) quotas.push({ name: `of ${requester}`, most: 10_000 });
  const names = listOrganisations(parties);
  const count = quotas.length;
  for (let i = 0; i < names.length; i++)
    if (names[i] !== own) quotas.push({ name: `of ${own} to ${names[i]}`, most: digest ? 20_000 : 100 });
  if (quotas.length === count) quotas.push({ name: `within ${own}`, most: digest ? 100_000 : 1_000 });
  return quotas;
}

/** Lists each organisation of some parties once. A single party repeats none. */
function listOrganisations(parties: readonly NamedParty[]): readonly string[] {
  if (parties.length === 1) return parties[0]!.organisations;
  const names = new Set<string>();
  for (let i = 0; i < parties.length; i++) {
    const { organisations } = parties[i]!;
    for (let j = 0; j < organisations.length; j++) names.add(organisations[j]!);
  }
  return [...names];
}

/** A party with more roles is listed for its whole organisations, which bounds the rows of a request. */
const INBOX_ROLES_MAX = 4;
/** The names of inboxes sort before this text, and those of quotas after it. */
export const FIRST_QUOTA = "a";

/** Names the inbox of an account, an organisation, or the holders of a role in an organisation. */
export function toInboxName(owner: string, role?: string): string {
  return role === undefined ? `@${owner}` : `@${owner} ${String(role).slice(0, 40).toWellFormed()}`;
}

function listInboxes(parties: readonly NamedParty[]): string[] {
  const names: string[] = [];
  // The requester takes a place in the first party.
  for (let i = parties[0]!.count === 1 ? 1 : 0; i < parties.length; i++) {
    const { organisations, roles, account } = parties[i]!;
    for (let j = 0; j < organisations.length; j++) {
      const owner = account ?? organisations[j]!;
      if (account !== undefined || !roles || roles.length > INBOX_ROLES_MAX) names.push(toInboxName(owner));
      else for (let k = 0; k < roles.length; k++) names.push(toInboxName(owner, roles[k]));
    }
  }
  return names;
}

const createPendingOnlyIndex =
  <T>(of: (request: OpenRequest) => T) =>
  (request: OpenRequest | EndedRequest): T | null =>
    request.status === "waiting" ? of(request) : null;

export const ACCOUNT_PARTS: AccountParts = {
  organisations: PARTS_1.organisations,
  namedAccounts: PARTS_1.namedAccounts,
  authorNames: PARTS_1.authorNames,
  accountChanged: PARTS_1.accountChanged,
  approvalGiven: PARTS_1.approvalGiven,
  organisationChanges: collection<OrganisationChange, number>({ key: "number" }).index(
    "removed",
    ({ organisation, what }) => (what === "removed" ? organisation : null),
  ),
  operationRequests: collection<OpenRequest | EndedRequest>({ key: "id" })
    .index(
      "requester",
      createPendingOnlyIndex(({ requester }) => requester),
    )
    .index(
      "party",
      createPendingOnlyIndex(({ parties, expiresAt }) => {
        const names = listOrganisations(parties);
        const rows = new Set<readonly [string, number]>().add([ANY_PARTY, expiresAt]);
        for (let i = 0; i < names.length; i++) rows.add([names[i]!, expiresAt]);
        return rows;
      }),
    )
    .index(
      "key",
      createPendingOnlyIndex(({ keys }) => keys && new Set(keys)),
    )
    .index(
      "quota",
      createPendingOnlyIndex((request) => {
        const rows = new Set<readonly [string, number, number]>();
        // Nobody searches the quotas for a watched request that is counted, so the index lists it for inboxes instead.
        if (request.isWatched && request.digest) {
          const inboxes = listInboxes(request.parties);
          for (let i = 0; i < inboxes.length; i++) rows.add([inboxes[i]!, 0, request.expiresAt]);
          return rows;
        }
        const quotas = listRequestQuotas(request);
        for (let i = 0; i < quotas.length; i++) rows.add([quotas[i]!.name, request.version, request.expiresAt]);
        return rows;
      }),
    ),
  requestInputs: collection<RequestInput>({ key: "id" }),
  unreleasedRequests: collection<UnreleasedRequest>({ key: "id" }),
  organisationChanged: event(),
  requestEnded: event(),
};

/** The collections that the option `inbox` adds. */
export const INBOX_PARTS = {
  /** The ids of open requests, by digest. */
  requestDigests: collection<string>({ key: "digest" }),
  /** The number of open requests, by quota name. */
  requestCounts: collection<number>({ key: "quota" }),
};

export type InboxState = StateOf<typeof INBOX_PARTS> & {
  /** The job that records requests as ended after their account or organisation has lost rights. */
  readonly $voidRequests: Job<{ name: string }, undefined>;
};

/**
 * Whether a state or an application's definition has the option `inbox`, detected by the reserved name of that option's
 * job.
 */
export function hasInbox<T extends object>(state: T): state is T & InboxState {
  return "$voidRequests" in state;
}

export type State = StateOf<AccountParts>;
export type View = ViewOf<AccountParts> & {
  /** Only an application that uses `keepRequests` has this collection. */
  readonly keptRequests?: CollectionView<KeptRequests, number>;
};
