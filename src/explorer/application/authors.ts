/** Shows the authors of transactions by name. */
import { AUTHOR_NAMES, nameIn } from "../../application/authorNames.ts";
import { addressOf } from "../address.ts";
import type { ShownContent } from "../answers.ts";
import { type Child, element, link, nameText, shortId } from "../dom.ts";
import { askCollections, askValue } from "./state.ts";

/** Maximum number of author names that are fetched for a list. Each takes one request. */
const LOOKUPS_MAX = 30;

/** @param name of an account or an organisation */
export function accountLink(name: string): HTMLElement {
  return link(addressOf("account", name), nameText(name));
}

/** Links to the author's account, or to the transactions of the key if the application has no accounts. */
export function authorLink(author: string, name: string | undefined): HTMLElement {
  if (name !== undefined && /^[a-z0-9-]+\/[a-z0-9-]+$/.test(name) && hasAccounts) return accountLink(name);
  return link(addressOf("transactions", "", { author }), name === undefined ? shortId(author) : nameText(name));
}

export function authorCell(
  { author, scheduledFor }: Pick<ShownContent, "author" | "scheduledFor">,
  name?: string,
): Child {
  if (author !== undefined) return authorLink(author, name);
  return scheduledFor === undefined ? "" : element("span", "faint", "scheduled");
}

/**
 * Puts the author in front of the operations in a row that has no column for it.
 * @param classes of the author's element
 */
export function withAuthor(
  does: HTMLElement,
  content: Pick<ShownContent, "author" | "scheduledFor">,
  name?: string,
  classes = "",
): HTMLElement {
  const author = authorCell(content, name);
  if (author !== "") does.firstElementChild?.prepend(element("span", classes, author, " "));
  return does;
}

let hasAccounts = false;

/** Fetches and caches whether the application has accounts. */
export async function learnOfAccounts(): Promise<boolean> {
  hasAccounts = (await askCollections()).collections.includes("namedAccounts");
  return hasAccounts;
}

/** Fetches the names that the application has for these public keys. */
export async function namesOf(authors: readonly string[]): Promise<ReadonlyMap<string, string | undefined>> {
  const keys = [...new Set(authors)].slice(0, LOOKUPS_MAX);
  const hasNames =
    keys.length > 0 &&
    (await askCollections().then(
      ({ collections }) => collections.includes(AUTHOR_NAMES),
      () => false,
    ));
  if (!hasNames) return new Map();
  return new Map(await Promise.all(keys.map(async (key) => [key, nameIn(await askValue(AUTHOR_NAMES, key))] as const)));
}
