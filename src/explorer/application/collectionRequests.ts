/** Fetches an application's collections and entries from the node. */
import { toHistoryName } from "../../application/history/entryVersions.ts";
import { splitCollections } from "../../application/libraryCollections.ts";
import { buildRequestPath } from "../pageRoutes.ts";
import { fetchJson } from "../nodeApi.ts";
import { createElement } from "../dom.ts";

/** Fetches the list of collections. `shown` has the application's own first, and leaves out those that hold history. */
export async function fetchCollections() {
  const answer = await fetchJson("/v1/collections");
  const histories = new Set(answer.versioned?.map(toHistoryName));
  const { own, internal } = splitCollections(answer.collections.filter((name) => !histories.has(name)));
  return { ...answer, own, internal, shown: [...own, ...internal] };
}

export function buildEntryRequest(collection: string, key: unknown, proof?: "true") {
  return buildRequestPath(`/v1/collections/${encodeURIComponent(collection)}`, { key: JSON.stringify(key), proof });
}

export function renderOutdatedFormatWarning(): HTMLElement {
  const text = "The following has the form of the application's previous version: a migration has yet to rewrite it.";
  return createElement("p", "past", text, " Operations and queries already see the new form.");
}

/** Shows the node's hint that an answer may be empty because of a typing mistake. */
export function renderAnswerWarning({ warning }: { readonly warning?: string | undefined }): HTMLElement[] {
  return warning === undefined ? [] : [createElement("p", "past", `Warning: ${warning}.`)];
}

/** The value of an entry; undefined if there is none. */
export async function fetchEntryValue(collection: string, key: unknown): Promise<unknown> {
  return (await fetchJson(buildEntryRequest(collection, key))).entries[0]?.value;
}
