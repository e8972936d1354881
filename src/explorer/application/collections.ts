/** Shows a collection as a table that can be sorted and filtered by the collection's indexes, and saved as CSV. */
import { isHexId } from "../../../base/jsonGuards.ts";
import type { QueryAt } from "../../api/paths.ts";
import { buildPageRoute, buildRequestPath } from "../pageRoutes.ts";
import { fetchJson, getErrorMessage } from "../nodeApi.ts";
import {
  formatCount,
  renderCollapsible,
  createElement,
  renderFullTime,
  renderApiLinks,
  renderLink,
  renderRow,
  downloadTextFile,
  renderShortId,
  renderTable,
  renderTextInput,
  type View,
} from "../dom.ts";
import { runUnlessBusy } from "../focus.ts";
import { renderProofButtons } from "../stateProof.ts";
import { verifyEntries } from "../verify.ts";
import {
  type Column,
  computeColumns,
  createCsvFormat,
  type DecimalMark,
  type Entry,
  toKeyParts,
} from "../../client/columns.ts";
import {
  renderNavigationForm,
  renderLabelledControl,
  makeTimeFields,
  withErrorFallback,
  renderPager,
  renderSelect,
  renderTabs,
} from "./controls.ts";
import { fetchCollections, renderAnswerWarning, renderOutdatedFormatWarning } from "./collectionRequests.ts";
import { buildEntryRoute, isTimestamp, renderShortValue } from "./values.ts";

/** Filter, order and time of a collection view, from the page's URL. */
type CollectionFilter = Readonly<Partial<Record<"index" | "is" | "prefix" | "reverse" | "time", string | undefined>>>;
type Query = QueryAt<`/v1/collections/${string}`>;

/**
 * Maximum number of entries in a CSV export (which the browser builds in memory), and maximum page size of a request.
 */
const CSV_ENTRIES_MAX = 100_000;
const PAGE_MAX = 1_000;
const MIXED_FORMS_NOTE = "a migration is changing the form of the entries: try again when the overview shows none";

export async function renderCollectionsView(
  name: string,
  { index, is, prefix, reverse, time }: CollectionFilter,
): Promise<View> {
  const { application, shown: all, own, internal, keyNames, indexes, versioned = [] } = await fetchCollections();
  const shown = name === "" ? all[0] : name;
  const title = createElement("h2", "", `Data of ${application}`);
  if (shown === undefined)
    return { title: "Data", content: [title, createElement("p", "faint", "This application has no collections.")] };
  const lookUp = (byName: Readonly<Record<string, readonly string[]>>) =>
    (Object.hasOwn(byName, shown) && byName[shown]) || [];
  // Indexes store no history, so a view of a past time offers no index to sort or filter by.
  const collection = {
    name: shown,
    keyNames: lookUp(keyNames),
    indexes: time === undefined ? lookUp(indexes) : [],
    isVersioned: versioned.includes(shown),
  };
  const selection = { index, is, prefix, reverse, time };
  const [list, statistics] = await Promise.all([
    withErrorFallback(renderEntries(collection, selection)),
    renderOperationCounts(),
  ]);
  const menu = renderCollectionMenu(own, internal, shown);
  return { title: shown, content: [title, menu, renderFilterForm(collection, selection), ...list, ...statistics] };
}

function renderCollectionMenu(own: readonly string[], internal: readonly string[], shown: string): HTMLElement {
  const addressOf = (name: string): string => buildPageRoute("collections", name);
  const folded = renderCollapsible(
    formatCount(internal.length, "internal collection"),
    renderTabs("internal collections", internal, shown, addressOf),
  );
  folded.open = internal.includes(shown);
  folded.hidden = internal.length === 0;
  return createElement("div", "collections", renderTabs("collections", own, shown, addressOf), folded);
}

interface Collection {
  readonly name: string;
  readonly keyNames: readonly string[];
  readonly indexes: readonly string[];
  readonly isVersioned: boolean;
}

function renderFilterForm(
  { name, keyNames, indexes, isVersioned }: Collection,
  { index = "", is, prefix, reverse = "", time }: CollectionFilter,
): HTMLElement {
  const by = renderSelect([["", keyNames[0] ?? "key"], ...indexes.map((each) => [each, each] as const)], index);
  const match = renderSelect(
    [
      ["prefix", "begins with"],
      ["is", "is"],
    ],
    is === undefined ? "prefix" : "is",
  );
  const typed = renderTextInput("filter", is ?? prefix ?? "", "anything");
  typed.removeAttribute("aria-label");
  const order = renderSelect(
    [
      ["", "ascending"],
      ["true", "descending"],
    ],
    reverse,
  );
  const fields = [
    renderLabelledControl("By", by),
    renderLabelledControl("Match", match),
    renderLabelledControl("Value", typed),
    renderLabelledControl("Order", order),
  ];
  const past = makeTimeFields(time);
  return renderNavigationForm(
    "fields",
    [...fields, ...(isVersioned ? past.fields : []), createElement("button", "", "Show")],
    () => {
      if (by.value !== "" && past.readTime() !== "")
        throw new Error(`Indexes have no history: choose ${keyNames[0] ?? "key"} under By, or clear the day.`);
      return buildPageRoute("collections", name, {
        index: by.value,
        [match.value]: typed.value,
        reverse: order.value,
        time: past.readTime(),
      });
    },
  );
}

/**
 * Builds the query for a filter. User input has no type, so the first entry's key decides whether 117 is a number or a
 * string.
 */
async function buildFilterQuery(
  path: `/v1/collections/${string}`,
  { index, is, prefix, reverse, time }: CollectionFilter,
): Promise<Query> {
  const typed = is ?? prefix;
  if (typed === undefined) return { index, reverse };
  if (is?.startsWith("[") === true) return { index, reverse, value: is };
  const [first] = (await fetchEntries(path, { index, time, limit: 1 })).entries;
  const isText = first === undefined || typeof toKeyParts(first.indexed ?? first.key)[0] === "string";
  if (!isText) return { index, reverse, value: typed };
  return is === undefined ? { index, reverse, prefix } : { index, reverse, value: JSON.stringify(is) };
}

/**
 * Fetches the next non-empty page. A listing of a past time has empty pages where all keys were created after that
 * time.
 */
async function fetchEntries(path: `/v1/collections/${string}`, query: Query) {
  let page = await fetchJson(buildRequestPath(path, query));
  while (page.entries.length === 0 && page.next !== null)
    page = await fetchJson(buildRequestPath(path, { ...query, cursor: page.next }));
  return page;
}

async function renderEntries(collection: Collection, selection: CollectionFilter): Promise<HTMLElement[]> {
  const path = `/v1/collections/${encodeURIComponent(collection.name)}` as const;
  const { time } = selection;
  const query = { ...(await buildFilterQuery(path, selection)), time };
  const [frame, shown] = [createElement("div", "scrolls"), [] as Entry[]];
  frame.tabIndex = 0;
  let next: string | undefined;
  const foot = await renderPager(async () => {
    const page = await fetchEntries(path, { ...query, cursor: next });
    shown.push(...page.entries);
    next = page.next ?? undefined;
    const [old, current] = [shown.filter(hasOutdatedFormat), shown.filter((entry) => !hasOutdatedFormat(entry))];
    const why = old[0]?.unconverted;
    const notice =
      why === undefined
        ? renderOutdatedFormatWarning()
        : createElement("p", "past", `The following has an earlier form: ${why}`);
    frame.replaceChildren(
      ...(current.length > 0 || old.length === 0 ? [renderEntryTable(collection, selection, current)] : []),
      ...renderAnswerWarning(page),
      ...(old.length > 0 ? [notice, renderEntryTable(collection, selection, old)] : []),
    );
    const count = formatCount(shown.length, "entry", "entries");
    return {
      note: `${next === undefined ? "" : "the first "}${count}${time === undefined ? `, at block ${page.height}` : ""}`,
      isAll: next === undefined,
    };
  });
  const table = [frame, foot, renderCsvExport(collection, path, query)];
  const { index, reverse, value, prefix = "" } = query;
  const source = renderApiLinks(buildRequestPath(path, query));
  if (time !== undefined) {
    const present = renderLink(
      buildPageRoute("collections", collection.name, { ...selection, time: "" }),
      "Show the present entries",
    );
    return [
      createElement("p", "past", "The entries on ", renderFullTime(Number(time) || Date.parse(time)), ". ", present),
      ...table,
      source,
    ];
  }
  if ((index ?? reverse ?? value) !== undefined) return [...table, source];
  const limit = (): number => Math.min(Math.max(shown.length, 1), PAGE_MAX);
  const proof = () => fetchJson(buildRequestPath(path, { prefix, limit: limit(), proof: "true" }));
  const verify = (url: string) => verifyEntries(url, collection.name, String(prefix), shown, next === undefined);
  return [...table, renderProofButtons(collection.name, verify, proof), source];
}

function hasOutdatedFormat({ oldForm, unconverted }: Entry): boolean {
  return (oldForm ?? unconverted) !== undefined;
}

function renderEntryTable(collection: Collection, selection: CollectionFilter, shown: readonly Entry[]): HTMLElement {
  const columns = computeColumns(shown, collection.keyNames);
  const isNumber = columns.map(
    ({ name, getValue: of, isKey }) =>
      !isKey && shown.map(of).every((value) => isNumeric(value) && !isTimestamp(value, name)),
  );
  const rows = shown.map((entry) =>
    renderRow(
      ...columns.map(({ name, isKey, getValue: of }, at) => {
        const value = of(entry);
        const cell = renderShortValue(value, name);
        if (isKey)
          return renderLink(
            buildEntryRoute(collection.name, entry.key, { time: selection.time ?? "" }),
            isHexId(value) ? renderShortId(value) : cell,
          );
        return isNumber[at] === true ? { number: cell } : cell;
      }),
    ),
  );
  const heads = columns.map((column, at) => {
    const head = renderColumnHeader(column, at === 0, collection, selection);
    head.classList.toggle("number", isNumber[at] === true && shown.length > 0);
    return head;
  });
  return createElement(
    "table",
    "entries",
    createElement("thead", "", createElement("tr", "", ...heads)),
    createElement("tbody", "", ...rows),
  );
}

function isNumeric(value: unknown): boolean {
  return (
    (value ?? undefined) === undefined ||
    typeof value === "number" ||
    (typeof value === "string" && /^-?\d{1,30}(?:\.\d{1,40})?$/.test(value))
  );
}

/** Renders a column header, as a sort link for the first column and for indexed fields. */
function renderColumnHeader(
  { name, isKey }: Column,
  isFirst: boolean,
  collection: Collection,
  selection: CollectionFilter,
): HTMLElement {
  if (!isFirst && (isKey || !collection.indexes.includes(name))) return createElement("th", "", name);
  const index = isFirst ? undefined : name;
  if (index !== selection.index)
    return createElement("th", "", renderLink(buildPageRoute("collections", collection.name, { index }), name));
  const isReverse = selection.reverse === "true";
  const turned = buildPageRoute("collections", collection.name, { ...selection, reverse: isReverse ? "" : "true" });
  const head = createElement("th", "", renderLink(turned, name));
  head.setAttribute("aria-sort", isReverse ? "descending" : "ascending");
  return head;
}

function renderCsvExport({ name, keyNames }: Collection, path: `/v1/collections/${string}`, query: Query): HTMLElement {
  const [button, told] = [createElement("button", "quiet", "Save as CSV"), createElement("span", "faint")];
  told.setAttribute("role", "status");
  const mark = renderSelect(
    [
      [".", "decimal point (1.5)"],
      [",", "decimal comma (1,5)"],
    ],
    (1.5).toLocaleString().charAt(1),
  );
  const time =
    query.time === undefined ? undefined : new Date(Number(query.time) || Date.parse(String(query.time))).toISOString();
  const save = async (): Promise<string> => {
    const [all, heights] = [[] as Entry[], [] as number[]];
    const version = await fetchActiveApplicationVersion();
    for (let cursor: string | null = ""; cursor !== null;) {
      if (all.length >= CSV_ENTRIES_MAX)
        throw new Error(
          `more than ${CSV_ENTRIES_MAX.toLocaleString()} entries match: use a filter, or ${time === undefined ? "copy them to SQL with cairn follow" : "export them with entriesAsOf of the client"}`,
        );
      const request: typeof path = buildRequestPath(path, { ...query, cursor, limit: PAGE_MAX });
      const page = await fetchJson(request);
      if (page.entries.some(({ oldForm }) => oldForm)) throw new Error(MIXED_FORMS_NOTE);
      const why = page.entries.find(hasOutdatedFormat)?.unconverted;
      if (why !== undefined) throw new Error(`some entries have an earlier form: ${why}`);
      all.push(...page.entries);
      heights.push(page.height);
      cursor = page.next;
      told.textContent = `reading: ${formatCount(all.length, "entry", "entries")}`;
    }
    if (version !== (await fetchActiveApplicationVersion())) throw new Error(MIXED_FORMS_NOTE);
    const file = time === undefined ? name : `${name}-${time.replaceAll(":", "")}`;
    const csv = createCsvFormat(all, keyNames, mark.value as DecimalMark);
    downloadTextFile(`${file}.csv`, csv.heading + csv.formatRows(all), "text/csv");
    const changed = csv.describeProtectedCells();
    const note = changed === undefined ? "" : `. ${changed}; the JSON of the API has the exact values`;
    const [first, last] = [heights[0], heights.at(-1)];
    const when = first === last ? `at block ${first}` : `read while the chain went from block ${first} to ${last}`;
    return `saved ${formatCount(all.length, "entry", "entries")}, ${time === undefined ? when : `as of ${time}`}${note}`;
  };
  button.addEventListener("click", () => {
    runUnlessBusy(button, () =>
      save()
        .catch((error: unknown) => `nothing was saved: ${getErrorMessage(error)}`)
        .then((text) => (told.textContent = text)),
    );
  });
  return createElement("div", "fields export", renderLabelledControl("Numbers in the CSV file", mark), button, told);
}

async function fetchActiveApplicationVersion(): Promise<number | undefined> {
  const { versions } = await fetchJson("/v1/producers");
  return (await fetchJson("/v1/status")).migration?.serving ?? versions.application;
}

/** Renders a table of how often this node has executed each operation, with failures and mean time. */
async function renderOperationCounts(): Promise<HTMLElement[]> {
  const request = "/v1/operations";
  const all = (await fetchJson(request)).operations.filter(({ executed }) => executed > 0);
  if (all.length === 0) return [];
  const rows = all.map(({ name, executed, failed, seconds }) =>
    renderRow(
      name,
      { number: String(executed) },
      { number: String(failed) },
      { number: `${((1_000 * seconds) / executed).toFixed(2)} ms` },
    ),
  );
  const counts = renderTable(["Operation", "#Executed", "#Failed", "#Mean time"], rows);
  return [renderCollapsible("Operations since this node started", counts, renderApiLinks(request))];
}
