/** An entry of a collection: its fields at present or at an earlier time, its history, and a proof. */
import type { EntryHistoryAnswer } from "../../api/versions.ts";
import { historyName } from "../../application/history/versions.ts";
import { addressOf, requestOf } from "../address.ts";
import { ask, NodeError } from "../answers.ts";
import {
  bodyOf,
  type Child,
  countText,
  element,
  fullTime,
  jsonLinks,
  link,
  row,
  table,
  timeText,
  userText,
  type View,
} from "../dom.ts";
import { listSigners } from "../operations.ts";
import { stateProof } from "../stateProof.ts";
import { verifyEntry } from "../verify.ts";
import { accountLink, authorLink } from "./authors.ts";
import { formTo, makeTimeFields, orError, paged } from "./controls.ts";
import { askCollections, entryRequest, makeOldFormNotice } from "./state.ts";
import { differenceOf, entryAddress, fullValue, keyParts, keyText } from "./values.ts";

type Version = EntryHistoryAnswer["versions"][number];
type Moment = Readonly<Partial<Record<"time" | "version", string>>>;

const VERSIONS_SHOWN = 20;

export async function entryView(
  collection: string,
  { key: json = "", ...moment }: Readonly<Record<string, string>>,
): Promise<View> {
  const key = keyIn(json);
  const isVersioned = (await askCollections()).versioned?.includes(collection) === true;
  const isPast = isVersioned && (moment["time"] ?? moment["version"]) !== undefined;
  const [fields, versions] = await Promise.all([
    isPast ? orError(pastFields(collection, key, moment)) : presentFields(collection, key),
    isVersioned ? orError(history(collection, key)) : [element("p", "faint", `${collection} keeps no history.`)],
  ]);
  const above = element("p", "above", link(addressOf("collections", collection), collection));
  const isAccount = (collection === "namedAccounts" || collection === "organisations") && typeof key === "string";
  if (isAccount) above.append(" · requests and transactions of ", accountLink(key));
  const mentions = addressOf("transactions", "", { text: JSON.stringify(keyParts(key).at(-1)) });
  return {
    title: `${keyText(key)} in ${collection}`,
    content: [
      above,
      element("h2", "", userText(keyText(key))),
      ...fields,
      element("h3", "", "History"),
      ...(isVersioned ? [timeForm(collection, key, moment)] : []),
      ...versions,
      element("p", "", link(mentions, "Transactions that mention this key")),
      jsonLinks(entryRequest(collection, key), ...(isVersioned ? [historyRequest(collection, key, {})] : [])),
    ],
  };
}

function keyIn(json: string): unknown {
  try {
    return JSON.parse(json);
  } catch {
    throw new NodeError('the address must have the key as JSON, such as ?key="a"', "INVALID_REQUEST", 400);
  }
}

function historyRequest(collection: string, key: unknown, range: Record<string, string | number | undefined>) {
  return requestOf(`/v1/collections/${encodeURIComponent(collection)}/history`, { key: JSON.stringify(key), ...range });
}

function proofOf(collection: string, key: unknown, isShown: (proven: unknown) => boolean, what: string): HTMLElement {
  const proof = () => ask(entryRequest(collection, key, "true"));
  const verify = (url: string) => verifyEntry(url, collection, key, isShown, what);
  return element("div", "proof", stateProof(`${collection}-${keyText(key)}`, verify, proof));
}

function isSame(one: unknown, other: unknown): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}

async function presentFields(collection: string, key: unknown): Promise<HTMLElement[]> {
  const { value, oldForm } = (await ask(entryRequest(collection, key))).entries[0] ?? {};
  if (oldForm) return [makeOldFormNotice(), element("div", "record", fullValue(value))];
  const what = value === undefined ? "that there is no such entry" : "that the entry has these fields";
  return [
    element("div", "record", value === undefined ? "There is no such entry." : fullValue(value)),
    proofOf(collection, key, (proven) => isSame(proven, value), what),
  ];
}

async function pastFields(collection: string, key: unknown, { time, version }: Moment): Promise<HTMLElement[]> {
  const before = version === undefined ? undefined : Number(version) + 1;
  const [found] = (await ask(historyRequest(collection, key, { time, before, limit: 1 }))).versions;
  const when = time === undefined ? [] : ["On ", fullTime(Number(time) || Date.parse(time)), ": "];
  const notice = (...told: readonly Child[]) =>
    element("p", "past", ...when, ...told, " ", link(entryAddress(collection, key), "Show the present entry"));
  if (found === undefined) return [notice("the entry did not exist yet.")];
  const { number, authorName: _, converted, unconverted: __, pending, ...stored } = found;
  const isShown = (proven: unknown): boolean =>
    Object.entries(stored).every(([name, value]) => isSame(Object(proven)[name], value));
  const written = found.time === undefined ? "" : `, written ${timeText(found.time)}`;
  return [
    notice(
      `${time === undefined ? "This is" : "the entry had"} version ${number}${written} in `,
      ...causeOf(found),
      ".",
      ...noteOldForm(found),
      ...listSigners(found),
    ),
    element("div", "record", found.deleted ? "The entry was deleted." : fullValue(found.value)),
    pending
      ? element("p", "faint", "This version has a proof once the migration has reached the entry.")
      : proofOf(historyName(collection), [...keyParts(key), number], isShown, `that version ${number} is as shown`),
    ...(converted
      ? [element("h3", "", "In the present form"), element("div", "record", fullValue(converted.value))]
      : []),
  ];
}

function noteOldForm({ converted, unconverted, applicationVersion = 1 }: Version): HTMLElement[] {
  if ((converted ?? unconverted) === undefined) return [];
  return [element("span", "faint", ` (in the form of version ${applicationVersion} of the application)`)];
}

function timeForm(collection: string, key: unknown, { time }: Moment): HTMLElement {
  const { fields, readTime } = makeTimeFields(time, true);
  return formTo("fields", [...fields, element("button", "quiet", "Show")], () =>
    entryAddress(collection, key, { time: readTime() }),
  );
}

/** Says who wrote a version by which operation. */
function causeOf({ transaction, operation = "a transaction", author, authorName, time }: Version): Child[] {
  if (transaction === undefined) return [time === undefined ? "the genesis" : "an upgrade of the application"];
  const by = author === undefined ? [] : [" by ", authorLink(author, authorName)];
  return [link(addressOf("tx", transaction), element("strong", "", operation)), ...by];
}

async function history(collection: string, key: unknown): Promise<HTMLElement[]> {
  const all = table(["Version", "Cause", "Change"], []);
  all.classList.add("stacked");
  let before: number | undefined;
  const foot = await paged(async () => {
    const page = await ask(historyRequest(collection, key, { before, limit: VERSIONS_SHOWN }));
    before = page.next ?? undefined;
    // The diff of the page's oldest version needs the preceding version.
    const earlier =
      before === undefined ? [] : (await ask(historyRequest(collection, key, { before, limit: 1 }))).versions;
    const rows = page.versions.map((version, at) => {
      const { number, time, value } = version;
      const address = entryAddress(collection, key, { version: String(number) });
      return row(
        element(
          "div",
          "when",
          link(address, `Version ${number}`),
          " ",
          element("span", "faint", time === undefined ? "" : timeText(time)),
        ),
        element("div", "", ...causeOf(version), ...noteOldForm(version), ...listSigners(version)),
        differenceOf((page.versions[at + 1] ?? earlier[0])?.value, value),
      );
    });
    bodyOf(all).append(...rows);
    all.hidden = page.count === 0;
    const since =
      page.since === undefined ? "" : `; the history begins with an upgrade on ${timeText(page.since.time)}`;
    return { note: `${countText(page.count, "version")}${since}`, isAll: before === undefined };
  });
  return [all, foot];
}
