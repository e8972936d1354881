/** Shows the authors of transactions by name. */
import { AUTHOR_NAMES, parseAuthorName } from "../../application/authorNames.ts";
import { buildPageRoute } from "../pageRoutes.ts";
import type { TransactionBody } from "../nodeApi.ts";
import { type Child, createElement, renderLink, renderUntrustedName, renderShortId } from "../dom.ts";
import { fetchCollections, fetchEntryValue } from "./collectionRequests.ts";

/** Maximum number of author names fetched for a list, since each name needs its own request. */
const LOOKUPS_MAX = 30;

/** Renders a link to the page of an account or an organisation. */
export function renderAccountLink(name: string): HTMLElement {
  return renderLink(buildPageRoute("account", name), renderUntrustedName(name));
}

/** Links to the author's account, or to the transactions of the key if the application has no accounts. */
export function renderAuthorLink(author: string, name: string | undefined): HTMLElement {
  if (name !== undefined && /^[a-z0-9-]+\/[a-z0-9-]+$/.test(name) && hasAccounts) return renderAccountLink(name);
  return renderLink(
    buildPageRoute("transactions", "", { author }),
    name === undefined ? renderShortId(author) : renderUntrustedName(name),
  );
}

export function renderAuthorCell(
  { author, scheduledFor }: Pick<TransactionBody, "author" | "scheduledFor">,
  name?: string,
): Child {
  if (author !== undefined) return renderAuthorLink(author, name);
  return scheduledFor === undefined ? "" : createElement("span", "faint", "scheduled");
}

/**
 * Puts the author in front of the operations, for a table row that has no author column.
 * @param classes CSS classes of the author's element
 */
export function renderWithAuthor(
  does: HTMLElement,
  content: Pick<TransactionBody, "author" | "scheduledFor">,
  name?: string,
  classes = "",
): HTMLElement {
  const author = renderAuthorCell(content, name);
  if (author !== "") does.firstElementChild?.prepend(createElement("span", classes, author, " "));
  return does;
}

let hasAccounts = false;

/** Fetches and caches whether the application has accounts. */
export async function detectAccountsSupport(): Promise<boolean> {
  hasAccounts = (await fetchCollections()).collections.includes("namedAccounts");
  return hasAccounts;
}

/** Fetches the names that the application has for these public keys. */
export async function fetchAuthorNames(authors: readonly string[]): Promise<ReadonlyMap<string, string | undefined>> {
  const keys = [...new Set(authors)].slice(0, LOOKUPS_MAX);
  const hasNames =
    keys.length > 0 &&
    (await fetchCollections().then(
      ({ collections }) => collections.includes(AUTHOR_NAMES),
      () => false,
    ));
  if (!hasNames) return new Map();
  return new Map(
    await Promise.all(
      keys.map(async (key) => [key, parseAuthorName(await fetchEntryValue(AUTHOR_NAMES, key))] as const),
    ),
  );
}
