/** Organisations and their accounts, each with the requests that wait for it. */
import { AUTHOR_NAMES, nameIn } from "../../application/authorNames.ts";
import { addressOf, requestOf } from "../address.ts";
import { ask, NodeError } from "../answers.ts";
import {
  bodyOf,
  countText,
  copyable,
  definitionList,
  element,
  jsonLinks,
  link,
  nameText,
  row,
  shortId,
  table,
  userText,
  type View,
} from "../dom.ts";
import { transactionSearch } from "../transactions.ts";
import { accountLink } from "./authors.ts";
import { orError, paged } from "./controls.ts";
import { askCollections, askValue, entryRequest } from "./state.ts";
import { entryAddress, fieldOf } from "./values.ts";
import { waitingRequests } from "./waiting.ts";

interface Account {
  readonly organisation: string;
  readonly roles: readonly string[];
  readonly keys: readonly string[];
  readonly active: boolean;
}

/**
 * Limits for an account's page: the author names that are scanned for former keys, and the keys whose transactions are
 * listed.
 */
const NAMES_READ = 1_000;
const KEYS_SEARCHED = 10;

const collectionAt = (name: string) => `/v1/collections/${name}` as const;

/** @param name of an account or an organisation; empty for all */
export function accountsView(name: string): Promise<View> {
  if (name === "") return allOrganisations();
  return name.includes("/") ? accountView(name) : organisationView(name);
}

export async function requestsView(): Promise<View> {
  const hint = element("p", "faint", "The name of an organisation or account leads to the requests that wait for it.");
  return {
    title: "Requests",
    content: [element("h2", "", "Requests that wait"), hint, ...(await waitingRequests({}))],
  };
}

async function allOrganisations(): Promise<View> {
  const all = await listOf("organisations", "", ["Organisation", "Title"], "organisation", (value) => [titleIn(value)]);
  return { title: "Accounts", content: [element("h2", "", "Organisations"), ...all] };
}

function titleIn(organisation: unknown): HTMLElement {
  const title = fieldOf(organisation, "title");
  return nameText(typeof title === "string" ? title : "");
}

async function listOf(
  collection: string,
  prefix: string,
  heads: readonly string[],
  noun: string,
  cellsOf: (value: unknown) => readonly HTMLElement[],
): Promise<HTMLElement[]> {
  const all = table(heads, []);
  let cursor: string | undefined;
  const foot = await paged(async () => {
    const page = await ask(requestOf(collectionAt(collection), { prefix, cursor }));
    cursor = page.next ?? undefined;
    bodyOf(all).append(...page.entries.map(({ key, value }) => row(accountLink(String(key)), ...cellsOf(value))));
    return { note: countText(bodyOf(all).childElementCount, noun), isAll: cursor === undefined };
  });
  return [all, foot];
}

function rolesOf({ active, roles }: Account): HTMLElement {
  return active ? nameText(roles.join(", ") || "none") : element("span", "warn", "none: the account was removed");
}

async function organisationView(organisation: string): Promise<View> {
  const [found, requests, accounts] = await Promise.all([
    askValue("organisations", organisation),
    orError(waitingRequests({ organisation })),
    listOf("namedAccounts", `${organisation}/`, ["Account", "Roles"], "account", (value) => [
      rolesOf(value as Account),
    ]),
  ]);
  return {
    title: organisation,
    content: [
      element("p", "above", link(addressOf("account"), "all organisations")),
      element("h2", "", nameText(organisation)),
      found === undefined
        ? element("p", "warn", "There is no such organisation at present.")
        : element("p", "", titleIn(found)),
      element("h3", "", "Requests that wait for ", nameText(organisation)),
      ...requests,
      element("h3", "", "Accounts"),
      ...accounts,
    ],
  };
}

async function accountView(name: string): Promise<View> {
  const [account, { collections }, names] = await Promise.all([
    askValue("namedAccounts", name) as Promise<Account | undefined>,
    askCollections(),
    ask(requestOf(collectionAt(AUTHOR_NAMES), { limit: NAMES_READ })),
  ]);
  if (account === undefined) throw new NodeError(`there is no account ${name}`, "NO_ACCOUNT", 400);
  const { organisation, keys } = account;
  const named = names.entries.flatMap(({ key, value }) => (nameIn(value) === name ? String(key) : []));
  const all = [...new Set([...keys, ...named])];
  // Version 1 of accounts lists requests only by the organisation that has made them.
  const isExact = collections.includes("operationRequests");
  const [isMember, requests, ...searches] = await Promise.all([
    askValue("organisations", organisation).then((found) => found !== undefined),
    orError(waitingRequests(isExact ? { account: name } : { organisation })),
    ...all.slice(0, KEYS_SEARCHED).map(async (author) => {
      const whose = element(
        "p",
        "faint",
        keys.includes(author) ? "With the key " : "With the former key ",
        shortId(author),
      );
      return element("div", "", ...(all.length > 1 ? [whose] : []), await transactionSearch({ author }));
    }),
  ]);
  const isComplete = names.next === null && all.length <= KEYS_SEARCHED;
  const facts = definitionList([
    ["organisation", accountLink(organisation)],
    ["roles", isMember ? rolesOf(account) : element("span", "warn", "none: the organisation was removed")],
    ["keys", element("div", "", ...keys.map((key) => element("div", "", copyable(key, "public key", shortId(key)))))],
    ["proof", link(entryAddress("namedAccounts", name), "the entry of this account")],
  ]);
  return {
    title: name,
    content: [
      element("h2", "", userText(name)),
      facts,
      element("h3", "", isExact ? "Requests that wait for this account" : "Requests of its organisation that wait"),
      ...requests,
      element("h3", "", "Transactions"),
      ...searches,
      ...(isComplete
        ? []
        : [element("p", "warn", "Transactions of former keys may be missing. Search them by their key.")]),
      jsonLinks(entryRequest("namedAccounts", name)),
    ],
  };
}
