/** Tells the collections of Cairn's libraries from an application's own. */

const ACCOUNTS = ["organisations", "namedAccounts", "authorNames"];
const ACCOUNTS_2 = [...ACCOUNTS, "organisationChanges", "operationRequests", "requestInputs"];
/** The collections that come with each of Cairn's libraries and their options. Released libraries are frozen. */
const LIBRARY_COLLECTIONS = [
  [...ACCOUNTS, "approvalRequests"],
  ACCOUNTS_2,
  [...ACCOUNTS_2, "requestDigests", "requestCounts"],
  [...ACCOUNTS_2, "keptRequests"],
  [...ACCOUNTS_2, "unreleasedRequests"],
  ["documentRecords", "documentChanges", "documentCounters", "documentNodes"],
];
/** The events of Cairn's libraries, by a collection that comes with them. */
const LIBRARY_EVENTS = {
  namedAccounts: ["accountChanged", "approvalGiven"],
  operationRequests: ["organisationChanged", "requestEnded"],
  documentRecords: ["documentChanged"],
};

export function listLibraryEvents(collections: readonly string[]): string[] {
  const { internal } = splitCollections(collections);
  return Object.entries(LIBRARY_EVENTS).flatMap(([name, events]) => (internal.includes(name) ? events : []));
}

/**
 * Separates an application's own collections from those of Cairn's libraries. Packed code does not say who declared a
 * collection, but a library adds its whole set, and no name can be declared twice. So `organisations` without the rest
 * of a set is the application's own.
 */
export function splitCollections(names: readonly string[]): { readonly own: string[]; readonly internal: string[] } {
  const added = new Set(LIBRARY_COLLECTIONS.filter((set) => set.every((name) => names.includes(name))).flat());
  return { own: names.filter((name) => !added.has(name)), internal: names.filter((name) => added.has(name)) };
}
