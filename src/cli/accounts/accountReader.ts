/** Reads the accounts and approval requests of a chain for one command. */
import { collectionRoute, collectionsRoute } from "../../api/collections.ts";
import type { Account, AccountQueries, Caller, RequestView, WaitingRequest } from "../../accounts/v2/index.ts";
import { callRoute } from "../../client/callRoute.ts";
import type { ApplicationClient, CairnClient, DryRun, TypedApplication } from "../../client/index.ts";
import { Failure } from "../../system/failure.ts";
import { type ClientFlags, createCliClient } from "../client.ts";
import { readAuthorFromFlags, type SignerFlags } from "../setup/keyNames.ts";

export type NamedAccount = { readonly name: string } & Account;

/** The account of the command's key. */
export interface User extends Caller {
  readonly key: string;
}

/** One operation of the application with its input. */
export interface Call {
  readonly operation: string;
  readonly input: unknown;
}

type Queries = AccountQueries<string>;

export type UnreleasedRequest = Queries["listUnreleased"]["result"][number];

interface EntryPage {
  readonly entries: readonly ({ readonly id: string } & Pick<RequestView, "operation" | "requester" | "height">)[];
  readonly next: string | null;
}

/** Number of reads that a command has under way at once. */
const READS_AT_ONCE = 16;
/** Number of requests that the error for an ambiguous id lists. */
const MATCHES_MAX = 10;

export class AccountReader {
  readonly client: CairnClient;
  /** Whether the application has the option `inbox`, and so `approveEach` and `previewRequest`. */
  readonly hasInbox: boolean;
  readonly #collections: readonly string[];
  readonly #application: ApplicationClient<TypedApplication>;
  readonly #accounts = new Map<string | undefined, Promise<NamedAccount[]>>();

  private constructor(client: CairnClient, name: string, collections: readonly string[]) {
    this.client = client;
    this.hasInbox = collections.includes("requestDigests");
    this.#collections = collections;
    this.#application = client.for(name);
  }

  /** Throws a Failure unless the chain's application has version 2 of accounts. */
  static async open(flags: ClientFlags): Promise<AccountReader> {
    const client = createCliClient(flags);
    const { name } = (await client.genesis({ initialState: false })).application;
    const { collections = [] } = name === "kv" ? {} : await callRoute(client, collectionsRoute, {});
    if (collections.includes("operationRequests")) return new AccountReader(client, name, collections);
    const why = collections.includes("namedAccounts")
      ? "has cairn-ledger/accounts/v1, and this command needs accounts/v2; use cairn call and cairn query"
      : "has no accounts; docs/guides/accounts.md shows how to add them";
    throw new Failure("refused", `the application ${name} ${why}`);
  }

  /** Drops the cached accounts, after the command has changed some. */
  forgetAccounts(): void {
    this.#accounts.clear();
  }

  #query<Name extends keyof Queries>(name: Name, input: Queries[Name]["input"]): Promise<Queries[Name]["result"]> {
    const queries = this.#application.query as Record<Name, (input: unknown) => Promise<Queries[Name]["result"]>>;
    return queries[name](input);
  }

  dryRun({ operation, input }: Call, author: string): Promise<DryRun> {
    return this.#application.dryRun({ [operation]: input }, { author });
  }

  /** Returns the account of `--key` or CAIRN_KEY; undefined if neither is given. Throws a Failure if the key has none. */
  async findUser(flags: SignerFlags): Promise<User | undefined> {
    const key = readAuthorFromFlags(flags, process.env["CAIRN_KEY"]);
    if (key === undefined) return undefined;
    const caller = await this.#query("accountOfKey", { key });
    if (caller !== null) return { ...caller, key };
    // Only an operation's guard tells a replaced or suspended key from an unknown one.
    const tried = await this.dryRun({ operation: "decline", input: { request: "0".repeat(64) } }, key);
    throw new Failure("refused", `you cannot use this key${tried.ok ? "" : `: ${tried.error.message}`}`);
  }

  async requireUser(flags: SignerFlags): Promise<User> {
    const user = await this.findUser(flags);
    if (user !== undefined) return user;
    throw new Failure("invalid", "give the key of your account with --key, or in CAIRN_KEY");
  }

  /** Lists the accounts of one organisation or of all, removed ones included. */
  listAccounts(organisation?: string): Promise<NamedAccount[]> {
    return this.#accounts.getOrInsertComputed(organisation, () =>
      readAllPages((last?: NamedAccount) =>
        this.#query("listAccounts", {
          ...(organisation !== undefined && { organisation }),
          ...(last && { after: last.name }),
        }),
      ),
    );
  }

  /** Throws a Failure for an organisation that has never existed, whose lists would look empty. */
  async requireOrganisation(name: string): Promise<void> {
    if ((await this.listAccounts(name)).length === 0) throw new Failure("refused", `there is no organisation ${name}`);
  }

  async listPending(filter: Queries["pendingApprovals"]["input"]): Promise<WaitingRequest[]> {
    const requests: WaitingRequest[] = [];
    let after: string | undefined;
    do {
      const page = await this.#query("pendingApprovals", { ...filter, ...(after !== undefined && { after }) });
      requests.push(...page.requests);
      after = page.next;
    } while (after !== undefined);
    return requests;
  }

  /** Lists the waiting requests that an account has opened. Unlike `pendingApprovals`, this includes blocked ones. */
  listOpenedBy(account: string, operations?: readonly string[]): Promise<WaitingRequest[]> {
    return this.#listIndexed("requester", account, operations);
  }

  /** Lists the waiting requests that name an organisation, blocked ones included. */
  listNaming(organisation: string): Promise<WaitingRequest[]> {
    return this.#listIndexed("party", [organisation]);
  }

  async #listIndexed(index: string, value: unknown, operations?: readonly string[]): Promise<WaitingRequest[]> {
    const ids: string[] = [];
    const query = { index, value: JSON.stringify(value), limit: 1_000 };
    for (let cursor: string | null | undefined; cursor !== null;) {
      const page: EntryPage = await this.#readRequestEntries({ ...query, cursor });
      for (const { id, operation } of page.entries) if (operations?.includes(operation) !== false) ids.push(id);
      cursor = page.next;
    }
    const views = await mapConcurrently(ids, (id) => this.getRequest(id));
    return views.filter(isWaiting).sort((a, b) => a.expiresAt - b.expiresAt);
  }

  async listUnreleased(): Promise<UnreleasedRequest[]> {
    if (!this.#collections.includes("unreleasedRequests")) return [];
    return readAllPages((last?: UnreleasedRequest) =>
      this.#query("listUnreleased", last ? { after: last.request } : {}),
    );
  }

  async getRequest(id: string): Promise<RequestView> {
    const view = await this.#query("requestStatus", { request: id });
    if (view === null) throw new Failure("refused", `there is no request ${id}`);
    // A file of 0.8.0 calls a request void while only its present code blocks it, although it can still be ended or revived.
    return "blockedBy" in view ? ({ ...view, status: "waiting" } as WaitingRequest) : view;
  }

  /**
   * Finds the request whose id begins with these digits, or throws a Failure. The search covers all requests that the chain
   * has ever had. So a request that somebody has made with the same digits never replaces the one that the user has seen,
   * even if that one has ended.
   */
  async findRequest(given: string): Promise<RequestView> {
    const prefix = given.toLowerCase();
    if (!/^[0-9a-f]{8,64}$/.test(prefix))
      throw new Failure("invalid", `${given}: a request's id has 8 to 64 hex digits; cairn requests lists the ids`);
    if (prefix.length === 64) return this.getRequest(prefix);
    const { entries } = await this.#readRequestEntries({ prefix, limit: MATCHES_MAX });
    if (entries.length === 1) return this.getRequest(entries[0]!.id);
    if (entries.length === 0) throw new Failure("refused", `no request's id begins with ${prefix}`);
    const lines = entries.map(
      ({ id, operation, requester, height }) => `${id}  ${operation} of ${requester}, height ${height}`,
    );
    const remedy = "check them with cairn requests show, and give the whole id";
    throw new Failure("refused", [`several requests' ids begin with ${prefix}; ${remedy}`, ...lines].join("\n"));
  }

  async #readRequestEntries(query: {
    prefix?: string;
    index?: string;
    value?: string;
    cursor?: string | undefined;
    limit: number;
  }): Promise<EntryPage> {
    const { entries, next } = await callRoute(this.client, collectionRoute, {
      params: { name: "operationRequests" },
      query,
    });
    return { entries: entries.map(({ key, value }) => ({ ...(value as RequestView), id: key as string })), next };
  }
}

export function isWaiting(view: RequestView): view is WaitingRequest {
  return view.status === "waiting";
}

/** Reads a list whose pages begin after the last item of the page before, until a page is empty. */
async function readAllPages<T>(read: (last?: T) => Promise<readonly T[]>): Promise<T[]> {
  const items: T[] = [];
  for (let page = await read(); page.length > 0; page = await read(page.at(-1))) items.push(...page);
  return items;
}

/** Like `Promise.all` over `map`, with a bound on the reads that are under way. */
export async function mapConcurrently<T, R>(items: readonly T[], read: (item: T) => Promise<R>): Promise<R[]> {
  const results: R[] = [];
  for (let at = 0; at < items.length; at += READS_AT_ONCE)
    results.push(...(await Promise.all(items.slice(at, at + READS_AT_ONCE).map(read))));
  return results;
}
