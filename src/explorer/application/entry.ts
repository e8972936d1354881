/** An entry of a collection: its fields at present or at an earlier time, its history, and a proof. */
import type { EntryHistoryAnswer } from "../../api/entryVersions.ts";
import { parseStrictJson } from "../../application/parseJson.ts";
import { toHistoryName } from "../../application/history/entryVersions.ts";
import { buildPageRoute, buildRequestPath } from "../pageRoutes.ts";
import { fetchJson, NodeError } from "../nodeApi.ts";
import {
  getTableBody,
  type Child,
  formatCount,
  createElement,
  renderFullTime,
  renderApiLinks,
  renderLink,
  renderRow,
  renderTable,
  formatDateTime,
  renderTime,
  renderUserText,
  type View,
} from "../dom.ts";
import { renderRequestSigners } from "../operations.ts";
import { renderProofButtons } from "../stateProof.ts";
import { verifyEntry } from "../verify.ts";
import { renderAccountLink, renderAuthorLink } from "./authors.ts";
import { renderNavigationForm, makeTimeFields, withErrorFallback, renderPager } from "./controls.ts";
import {
  fetchCollections,
  buildEntryRequest,
  renderAnswerWarning,
  renderOutdatedFormatWarning,
} from "./collectionRequests.ts";
import { toKeyParts } from "../../client/columns.ts";
import { renderValueDiff, buildEntryRoute, renderFullValue, formatKey } from "./values.ts";

type Version = EntryHistoryAnswer["versions"][number];
type Moment = Readonly<Partial<Record<"time" | "version", string>>>;

const VERSIONS_SHOWN = 20;

export async function renderEntryView(
  collection: string,
  { key: json = "", ...moment }: Readonly<Record<string, string>>,
): Promise<View> {
  const key = parseEntryKey(json);
  const isVersioned = (await fetchCollections()).versioned?.includes(collection) === true;
  const isPast = isVersioned && (moment["time"] ?? moment["version"]) !== undefined;
  const [fields, versions] = await Promise.all([
    isPast ? withErrorFallback(renderHistoricalFields(collection, key, moment)) : renderCurrentFields(collection, key),
    isVersioned
      ? withErrorFallback(renderHistory(collection, key))
      : [createElement("p", "faint", `${collection} keeps no history.`)],
  ]);
  const above = createElement("p", "above", renderLink(buildPageRoute("collections", collection), collection));
  const isAccount = (collection === "namedAccounts" || collection === "organisations") && typeof key === "string";
  if (isAccount) above.append(" · requests and transactions of ", renderAccountLink(key));
  const mentions = buildPageRoute("transactions", "", { text: JSON.stringify(toKeyParts(key).at(-1)) });
  return {
    title: `${formatKey(key)} in ${collection}`,
    content: [
      above,
      createElement("h2", "", renderUserText(formatKey(key))),
      ...fields,
      createElement("h3", "", "History"),
      ...(isVersioned ? [renderTimeForm(collection, key, moment)] : []),
      ...versions,
      createElement("p", "", renderLink(mentions, "Transactions that mention this key")),
      renderApiLinks(
        buildEntryRequest(collection, key),
        ...(isVersioned ? [buildHistoryRequest(collection, key, {})] : []),
      ),
    ],
  };
}

function parseEntryKey(json: string): unknown {
  const key = parseStrictJson(json);
  if (key.ok) return key.value;
  throw new NodeError('the address must have the key as JSON, such as ?key="a"', "INVALID_REQUEST", 400);
}

function buildHistoryRequest(collection: string, key: unknown, range: Record<string, string | number | undefined>) {
  return buildRequestPath(`/v1/collections/${encodeURIComponent(collection)}/history`, {
    key: JSON.stringify(key),
    ...range,
  });
}

function renderEntryProof(
  collection: string,
  key: unknown,
  isShown: (proven: unknown) => boolean,
  what: string,
): HTMLElement {
  const proof = () => fetchJson(buildEntryRequest(collection, key, "true"));
  const verify = (url: string) => verifyEntry(url, collection, key, isShown, what);
  return createElement("div", "proof", renderProofButtons(`${collection}-${formatKey(key)}`, verify, proof));
}

function isSameJson(one: unknown, other: unknown): boolean {
  return JSON.stringify(one) === JSON.stringify(other);
}

async function renderCurrentFields(collection: string, key: unknown): Promise<HTMLElement[]> {
  const answer = await fetchJson(buildEntryRequest(collection, key));
  const { value, oldForm } = answer.entries[0] ?? {};
  if (oldForm) return [renderOutdatedFormatWarning(), createElement("div", "record", renderFullValue(value))];
  const what = value === undefined ? "that there is no such entry" : "that the entry has these fields";
  return [
    createElement("div", "record", value === undefined ? "There is no such entry." : renderFullValue(value)),
    ...renderAnswerWarning(answer),
    renderEntryProof(collection, key, (proven) => isSameJson(proven, value), what),
  ];
}

async function renderHistoricalFields(
  collection: string,
  key: unknown,
  { time, version }: Moment,
): Promise<HTMLElement[]> {
  const before = version === undefined ? undefined : Number(version) + 1;
  const answer = await fetchJson(buildHistoryRequest(collection, key, { time, before, limit: 1 }));
  const [found] = answer.versions;
  const when = time === undefined ? [] : ["On ", renderFullTime(Number(time) || Date.parse(time)), ": "];
  const notice = (...told: readonly Child[]) =>
    createElement(
      "p",
      "past",
      ...when,
      ...told,
      " ",
      renderLink(buildEntryRoute(collection, key), "Show the present entry"),
    );
  if (found === undefined) return [notice("the entry did not exist yet."), ...renderAnswerWarning(answer)];
  const { number, authorName: _, converted, unconverted: __, block: ___, pending, ...stored } = found;
  const isShown = (proven: unknown): boolean =>
    Object.entries(stored).every(([name, value]) => isSameJson(Object(proven)[name], value));
  const written = found.time === undefined ? "" : `, written ${formatDateTime(found.time)}`;
  return [
    notice(
      `${time === undefined ? "This is" : "the entry had"} version ${number}${written} in `,
      ...renderVersionWriter(found),
      ".",
      ...renderOutdatedFormatNote(found),
      ...renderRequestSigners(found),
    ),
    createElement("div", "record", found.deleted ? "The entry was deleted." : renderFullValue(found.value)),
    pending
      ? createElement("p", "faint", "This version has a proof once the migration has reached the entry.")
      : renderEntryProof(
          toHistoryName(collection),
          [...toKeyParts(key), number],
          isShown,
          `that version ${number} is as shown`,
        ),
    ...(converted
      ? [
          createElement("h3", "", "In the present form"),
          createElement("div", "record", renderFullValue(converted.value)),
        ]
      : []),
  ];
}

function renderOutdatedFormatNote({ converted, unconverted, applicationVersion = 1 }: Version): HTMLElement[] {
  if ((converted ?? unconverted) === undefined) return [];
  return [createElement("span", "faint", ` (in the form of version ${applicationVersion} of the application)`)];
}

function renderTimeForm(collection: string, key: unknown, { time }: Moment): HTMLElement {
  const { fields, readTime } = makeTimeFields(time, true);
  return renderNavigationForm("fields", [...fields, createElement("button", "quiet", "Show")], () =>
    buildEntryRoute(collection, key, { time: readTime() }),
  );
}

/** Renders the operation and the author that wrote a version of an entry. */
function renderVersionWriter({ transaction, operation = "a transaction", author, authorName, time }: Version): Child[] {
  if (transaction === undefined) return [time === undefined ? "the genesis" : "an upgrade of the application"];
  const by = author === undefined ? [] : [" by ", renderAuthorLink(author, authorName)];
  return [renderLink(buildPageRoute("tx", transaction), createElement("strong", "", operation)), ...by];
}

async function renderHistory(collection: string, key: unknown): Promise<HTMLElement[]> {
  const all = renderTable(["Version", "Cause", "Change"], []);
  all.classList.add("stacked");
  let before: number | undefined;
  const foot = await renderPager(async () => {
    const page = await fetchJson(buildHistoryRequest(collection, key, { before, limit: VERSIONS_SHOWN }));
    before = page.next ?? undefined;
    // Fetch one earlier version, to show what the page's oldest version changed.
    const earlier =
      before === undefined
        ? []
        : (await fetchJson(buildHistoryRequest(collection, key, { before, limit: 1 }))).versions;
    const rows = page.versions.map((version, at) => {
      const { number, time, value } = version;
      const address = buildEntryRoute(collection, key, { version: String(number) });
      return renderRow(
        createElement(
          "div",
          "when",
          renderLink(address, `Version ${number}`),
          " ",
          createElement("span", "faint", time === undefined ? "" : renderTime(time)),
        ),
        createElement(
          "div",
          "",
          ...renderVersionWriter(version),
          ...renderOutdatedFormatNote(version),
          ...renderRequestSigners(version),
        ),
        renderValueDiff((page.versions[at + 1] ?? earlier[0])?.value, value),
      );
    });
    getTableBody(all).append(...rows);
    all.hidden = page.count === 0;
    const since =
      page.since === undefined ? "" : `; the history begins with an upgrade on ${formatDateTime(page.since.time)}`;
    return { note: `${formatCount(page.count, "version")}${since}`, isAll: before === undefined };
  });
  return [all, foot];
}
