/** Views of organisations and their accounts, each with the approval requests pending for it. */
import { AUTHOR_NAMES, parseAuthorName } from "../../application/authorNames.ts";
import { buildPageRoute, buildRequestPath } from "../pageRoutes.ts";
import { fetchJson, NodeError } from "../nodeApi.ts";
import {
  getTableBody,
  formatCount,
  renderWithCopyButton,
  renderDefinitionList,
  createElement,
  renderApiLinks,
  renderLink,
  renderUntrustedName,
  renderRow,
  renderShortId,
  renderTable,
  renderUserText,
  type View,
} from "../dom.ts";
import { renderTransactionSearch } from "../transactions.ts";
import { renderAccountLink } from "./authors.ts";
import { withErrorFallback, renderPager } from "./controls.ts";
import { fetchCollections, fetchEntryValue, buildEntryRequest } from "./collectionRequests.ts";
import { getField } from "../../client/columns.ts";
import { buildEntryRoute } from "./values.ts";
import { renderPendingRequests } from "./pendingRequests.ts";

interface Account {
  readonly organisation: string;
  readonly roles: readonly string[];
  readonly keys: readonly string[];
  readonly active: boolean;
  readonly suspended?: { readonly by: string };
  readonly unconfirmed?: readonly { readonly by: string }[];
  readonly logins?: readonly { readonly key: string }[];
}

/**
 * Limits for an account's page: how many key-to-name entries are scanned to find its former keys, and for how many keys
 * transactions are listed.
 */
const SCANNED_NAMES_MAX = 1_000;
const SEARCHED_KEYS_MAX = 10;

const getCollectionPath = (name: string) => `/v1/collections/${name}` as const;

/**
 * Renders the view of an account, of an organisation, or the list of all organisations.
 * @param name name of an account or an organisation; empty for the list
 */
export function renderAccountsView(name: string): Promise<View> {
  if (name === "") return renderOrganisationList();
  return name.includes("/") ? renderAccountView(name) : renderOrganisationView(name);
}

export async function renderRequestsView(): Promise<View> {
  const hint = createElement(
    "p",
    "faint",
    "The name of an organisation or account leads to the requests that wait for it.",
  );
  return {
    title: "Requests",
    content: [createElement("h2", "", "Requests that wait"), hint, ...(await renderPendingRequests({}))],
  };
}

async function renderOrganisationList(): Promise<View> {
  const all = await renderCollectionList("organisations", "", ["Organisation", "Title"], "organisation", (value) => [
    renderOrganisationTitle(value),
  ]);
  return { title: "Accounts", content: [createElement("h2", "", "Organisations"), ...all] };
}

function renderOrganisationTitle(organisation: unknown): HTMLElement {
  const title = getField(organisation, "title");
  return renderUntrustedName(typeof title === "string" ? title : "");
}

async function renderCollectionList(
  collection: string,
  prefix: string,
  heads: readonly string[],
  noun: string,
  cellsOf: (value: unknown) => readonly HTMLElement[],
): Promise<HTMLElement[]> {
  const all = renderTable(heads, []);
  let cursor: string | undefined;
  const foot = await renderPager(async () => {
    const page = await fetchJson(buildRequestPath(getCollectionPath(collection), { prefix, cursor }));
    cursor = page.next ?? undefined;
    getTableBody(all).append(
      ...page.entries.map(({ key, value }) => renderRow(renderAccountLink(String(key)), ...cellsOf(value))),
    );
    return { note: formatCount(getTableBody(all).childElementCount, noun), isAll: cursor === undefined };
  });
  return [all, foot];
}

function renderRoles({ active, roles, suspended, unconfirmed }: Account): HTMLElement {
  if (!active) return createElement("span", "warn", "none: the account was removed");
  const list = renderUntrustedName(roles.join(", ") || "none");
  if (suspended !== undefined)
    return createElement("span", "warn", list, " (suspended by ", renderUntrustedName(suspended.by), ")");
  if (unconfirmed === undefined) return list;
  const admins = renderUntrustedName([...new Set(unconfirmed.map(({ by }) => by))].join(", "));
  return createElement(
    "span",
    "",
    list,
    createElement("span", "faint", " (not confirmed: given by ", admins, " alone)"),
  );
}

async function renderOrganisationView(organisation: string): Promise<View> {
  const [found, requests, accounts] = await Promise.all([
    fetchEntryValue("organisations", organisation),
    withErrorFallback(renderPendingRequests({ organisation })),
    renderCollectionList("namedAccounts", `${organisation}/`, ["Account", "Roles"], "account", (value) => [
      renderRoles(value as Account),
    ]),
  ]);
  return {
    title: organisation,
    content: [
      createElement("p", "above", renderLink(buildPageRoute("account"), "all organisations")),
      createElement("h2", "", renderUntrustedName(organisation)),
      found === undefined
        ? createElement("p", "warn", "There is no such organisation at present.")
        : createElement("p", "", renderOrganisationTitle(found)),
      createElement("h3", "", "Requests that wait for ", renderUntrustedName(organisation)),
      ...requests,
      createElement("h3", "", "Accounts"),
      ...accounts,
    ],
  };
}

async function renderAccountView(name: string): Promise<View> {
  const [account, { collections }, names] = await Promise.all([
    fetchEntryValue("namedAccounts", name) as Promise<Account | undefined>,
    fetchCollections(),
    fetchJson(buildRequestPath(getCollectionPath(AUTHOR_NAMES), { limit: SCANNED_NAMES_MAX })),
  ]);
  if (account === undefined) throw new NodeError(`there is no account ${name}`, "NO_ACCOUNT", 400);
  const { organisation, keys } = account;
  const named = names.entries.flatMap(({ key, value }) => (parseAuthorName(value) === name ? String(key) : []));
  const all = [...new Set([...keys, ...(account.logins ?? []).map(({ key }) => key), ...named])];
  // Version 1 of the accounts library lacks `operationRequests`, so there requests are listed by organisation instead
  // of by account.
  const isExact = collections.includes("operationRequests");
  const [isMember, requests, ...searches] = await Promise.all([
    fetchEntryValue("organisations", organisation).then((found) => found !== undefined),
    withErrorFallback(renderPendingRequests(isExact ? { account: name } : { organisation })),
    ...all.slice(0, SEARCHED_KEYS_MAX).map(async (author) => {
      const whose = createElement(
        "p",
        "faint",
        account.logins ? "With the login key " : keys.includes(author) ? "With the key " : "With the former key ",
        renderShortId(author),
      );
      return createElement("div", "", ...(all.length > 1 ? [whose] : []), await renderTransactionSearch({ author }));
    }),
  ]);
  const isComplete = names.next === null && all.length <= SEARCHED_KEYS_MAX;
  const facts = renderDefinitionList([
    ["organisation", renderAccountLink(organisation)],
    ["roles", isMember ? renderRoles(account) : createElement("span", "warn", "none: the organisation was removed")],
    [
      "keys",
      createElement(
        "div",
        "",
        ...(account.logins
          ? ["Its login service registers keys that expire. The roles are those of the last login."]
          : []),
        ...keys.map((key) => createElement("div", "", renderWithCopyButton(key, "public key", renderShortId(key)))),
      ),
    ],
    ["proof", renderLink(buildEntryRoute("namedAccounts", name), "the entry of this account")],
  ]);
  return {
    title: name,
    content: [
      createElement("h2", "", renderUserText(name)),
      facts,
      createElement(
        "h3",
        "",
        isExact ? "Requests that wait for this account" : "Requests of its organisation that wait",
      ),
      ...requests,
      createElement("h3", "", "Transactions"),
      ...searches,
      ...(isComplete
        ? []
        : [createElement("p", "warn", "Transactions of former keys may be missing. Search them by their key.")]),
      renderApiLinks(buildEntryRequest("namedAccounts", name)),
    ],
  };
}
