/** Requests for an application's collections and entries. */
import { historyName } from "../../application/history/versions.ts";
import { requestOf } from "../address.ts";
import { ask } from "../answers.ts";
import { element } from "../dom.ts";

/** Fetches the list of collections. `shown` leaves out the internal history collections. */
export async function askCollections() {
  const answer = await ask("/v1/collections");
  const histories = new Set(answer.versioned?.map(historyName));
  return { ...answer, shown: answer.collections.filter((name) => !histories.has(name)) };
}

export function entryRequest(collection: string, key: unknown, proof?: "true") {
  return requestOf(`/v1/collections/${encodeURIComponent(collection)}`, { key: JSON.stringify(key), proof });
}

export function makeOldFormNotice(): HTMLElement {
  const text = "The following has the form of the application's previous version: a migration has yet to rewrite it.";
  return element("p", "past", text, " Operations and queries already see the new form.");
}

/** The value of an entry; undefined if there is none. */
export async function askValue(collection: string, key: unknown): Promise<unknown> {
  return (await ask(entryRequest(collection, key))).entries[0]?.value;
}
