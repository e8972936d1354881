/** The collections of accounts. Those of organisations, accounts and keys are the ones of version 1, so an upgrade keeps them. */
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
import { type AccountParts as Parts1, type Account as Account1, PARTS as PARTS_1 } from "../v1/state.ts";

export { ADMIN, type Caller } from "../v1/state.ts";

export const FAILURES = [
  "ALREADY_APPROVED",
  "APPROVALS_MISSING",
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
  "NO_REQUEST",
  "NO_RIGHT",
  "NOT_A_PARTY",
  "OTHER_ORGANISATION",
  "OWN_ACCOUNT",
  "PARTIES_CHANGED",
  "REQUEST_ENDED",
  "TOO_FEW_ADMINS",
  "TOO_MANY_KEYS",
  "TOO_MANY_ORGANISATIONS",
  "TOO_MANY_REQUESTS",
  "WRONG_DISCLOSURE",
  "WRONG_SEAL",
] as const;
export type AccountFailure = (typeof FAILURES)[number];

export function failOperation(code: AccountFailure, message: string): never {
  return fail(code, message);
}

export interface Organisation {
  readonly title: string;
  /** The age recipient, `age1...`, for which others seal values. */
  readonly encryptionKey?: string;
  /** True once it has replaced an encryption key, with the option `inbox`. */
  readonly hasReplacedKey?: boolean;
}

export interface Account<Role extends string = string> extends Account1<Role> {
  /** Number of times that the account has lost roles; absent for none. */
  readonly demotions?: number;
  /** The roles that it has ever lost, each with the value of `demotions` after its last loss. */
  readonly lostRoles?: Readonly<Record<string, number>>;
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

/** A party as a request stores it: `count` different accounts of these organisations. */
export interface NamedParty {
  readonly organisations: readonly string[];
  /** Roles of which an account needs one; absent if any account will do. */
  readonly roles?: readonly string[];
  /** The only account that will do. */
  readonly account?: string;
  readonly count: number;
}

/** The parties of a request, and the number of approvals with which it runs. */
export interface Terms {
  readonly parties: readonly NamedParty[];
  readonly needed: number;
}

/** An account as it was when it signed. */
export interface Signer {
  readonly name: string;
  readonly organisation: string;
  readonly roles: readonly string[];
  readonly key: string;
  readonly demotions: number;
}

export type Ending = "executed" | "declined" | "withdrawn" | "expired" | "void";

interface Requested {
  readonly operation: string;
  readonly requester: string;
  /** Height of the block that has the request's transaction. */
  readonly height: number;
}

/** A request whose end is not recorded. It may have expired or become void since, which `statusOf` tells. */
export interface OpenRequest extends Requested, Terms {
  readonly status: "waiting";
  /** The last version of the application that has accepted it. In another one the operation may mean something else. */
  readonly version: number;
  readonly expiresAt: number;
  /** The requester is the first. */
  readonly approvals: readonly Signer[];
  readonly declines: readonly Signer[];
  /** New keys that the operation gives out. They are reserved while the request waits. */
  readonly keys?: readonly string[];
  /** The account that the request changes, which cannot decline it. */
  readonly subject?: string;
  /** Number of the next change of organisations, if that change makes the request void. */
  readonly untilChange?: number;
  /** True if the request changes accounts or organisations. */
  readonly isAdministration?: boolean;
  /** With the option `inbox`, the hash by which an equal call finds the request. Only such requests are counted. */
  readonly digest?: string;
}

/** The record that a request leaves for ever. */
export interface EndedRequest extends Requested {
  readonly status: Ending;
  /** Height of the block that has recorded the end. */
  readonly endHeight: number;
  /** With the option `inbox`, the accounts that have approved, beginning with the requester, and those that have declined. */
  readonly approvedBy?: readonly string[];
  readonly declinedBy?: readonly string[];
}

/** The requests that the upgrade to a version has kept. */
export interface KeptRequests {
  /** The application version before the upgrade. */
  readonly from: number;
  /** The operations whose requests are kept; absent if all are. */
  readonly operations?: readonly string[];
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
  /** The changes since the first organisations, numbered from 1. */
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
   * The inputs of open requests. They are apart, or a requester could choose some whose parsing fails the removal of its account.
   * Each is wrapped, because the fields of an entry become columns in SQL.
   */
  readonly requestInputs: CollectionPart<{ readonly input: unknown }, string>;
  readonly organisationChanged: EventPart<{
    readonly organisation: string;
    readonly what: OrganisationChange["what"] | "encryptionKey";
  }>;
  /** An executed request has its input and its approvers here, so the receipt of the last approval proves what ran. */
  readonly requestEnded: EventPart<
    Requested & {
      readonly request: string;
      readonly status: Ending;
      readonly input?: unknown;
      readonly approvedBy?: readonly string[];
      readonly declinedBy?: readonly string[];
    }
  >;
};

/** The value under which the index `party` has every open request. */
export const ANY_PARTY = "";

/** A limit on the waiting requests of an organisation, which can make any number of accounts. */
export interface Quota {
  /** Name of the group of requests that the quota covers, such as `of north to south`. */
  readonly name: string;
  readonly most: number;
}

/**
 * The quotas that a request counts towards. Administration has its own, so that an account cannot block its own
 * removal.
 */
export function listQuotas({ approvals, parties, requester, isAdministration, digest }: OpenRequest): Quota[] {
  const own = (approvals[0] as Signer).organisation;
  const quotas: Quota[] = [];
  if (isAdministration === true) {
    if (digest) quotas.push({ name: `of the administrator ${requester}`, most: 20 });
    return [...quotas, { name: `of the administrators of ${own}`, most: 100 }];
  }
  if (digest) quotas.push({ name: `of ${requester}`, most: 10_000 });
  const others = [...new Set(parties.flatMap(({ organisations }) => organisations))].filter((name) => name !== own);
  if (others.length === 0) quotas.push({ name: `within ${own}`, most: digest ? 100_000 : 1_000 });
  for (const other of others) quotas.push({ name: `of ${own} to ${other}`, most: digest ? 20_000 : 100 });
  return quotas;
}

const indexIfOpen =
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
      indexIfOpen(({ requester }) => requester),
    )
    .index(
      "party",
      indexIfOpen(({ parties, expiresAt }) => {
        const names = new Set([ANY_PARTY, ...parties.flatMap(({ organisations }) => organisations)]);
        return new Set([...names].map((name) => [name, expiresAt] as const));
      }),
    )
    .index(
      "key",
      indexIfOpen(({ keys }) => new Set(keys)),
    )
    .index(
      "quota",
      indexIfOpen(
        (request) =>
          new Set(listQuotas(request).map(({ name }) => [name, request.version, request.expiresAt] as const)),
      ),
    ),
  requestInputs: collection<{ readonly input: unknown }>({ key: "id" }),
  organisationChanged: event(),
  requestEnded: event(),
};

/** The collections that the option `inbox` adds. */
export const INBOX_PARTS = {
  /** The ids of open requests. */
  requestDigests: collection<string>({ key: "digest" }),
  /** The numbers of open requests. */
  requestCounts: collection<number>({ key: "quota" }),
};

export type InboxState = StateOf<typeof INBOX_PARTS> & {
  /** Records the ends of the requests of an account or an organisation, when it has lost rights. */
  readonly $voidRequests: Job<{ name: string }, undefined>;
};

/** Whether a state or a set of parts belongs to a version with the option `inbox`, whose job has a reserved name. */
export function hasInbox<T extends object>(state: T): state is T & InboxState {
  return "$voidRequests" in state;
}

export type State = StateOf<AccountParts>;
export type View = ViewOf<AccountParts> & {
  /** Only an application that uses `keepRequests` has this collection. */
  readonly keptRequests?: CollectionView<KeptRequests, number>;
};
