/** A collection as a table, which its indexes order and filter, and which can be saved as CSV. */
import type { QueryAt } from "../../api/paths.ts";
import { addressOf, requestOf } from "../address.ts";
import { ask, messageOf } from "../answers.ts";
import {
  countText,
  details,
  element,
  fullTime,
  jsonLinks,
  link,
  row,
  saveText,
  shortId,
  table,
  textInput,
  type View,
} from "../dom.ts";
import { stateProof } from "../stateProof.ts";
import { verifyEntries } from "../verify.ts";
import { type Column, columnsOf, csvOf, type DecimalMark, type Entry } from "./columns.ts";
import { formTo, labelled, makeTimeFields, orError, paged, select, tabs } from "./controls.ts";
import { askCollections, makeOldFormNotice } from "./state.ts";
import { entryAddress, keyParts, shortValue } from "./values.ts";

/** Filter, order and time of a collection view, from the page's URL. */
type Selection = Readonly<Partial<Record<"index" | "is" | "prefix" | "reverse" | "time", string | undefined>>>;
type Query = QueryAt<`/v1/collections/${string}`>;

/** Maximum number of entries in a CSV file, which the browser builds in memory, and in one request. */
const CSV_MAX = 100_000;
const PAGE_MAX = 1_000;
const MIXED_FORMS = "a migration is changing the form of the entries: try again when the overview shows none";

export async function collectionsView(name: string, { index, is, prefix, reverse, time }: Selection): Promise<View> {
  const { application, shown: all, keyNames, indexes, versioned = [] } = await askCollections();
  const shown = name === "" ? all[0] : name;
  const title = element("h2", "", `Data of ${application}`);
  if (shown === undefined)
    return { title: "Data", content: [title, element("p", "faint", "This application has no collections.")] };
  const own = (byName: Readonly<Record<string, readonly string[]>>) =>
    (Object.hasOwn(byName, shown) && byName[shown]) || [];
  // Indexes have no history.
  const collection = {
    name: shown,
    keyNames: own(keyNames),
    indexes: time === undefined ? own(indexes) : [],
    isVersioned: versioned.includes(shown),
  };
  const selection = { index, is, prefix, reverse, time };
  const [list, statistics] = await Promise.all([orError(entries(collection, selection)), operations()]);
  const menu = tabs(all, shown, (each) => addressOf("collections", each));
  return { title: shown, content: [title, menu, filterForm(collection, selection), ...list, ...statistics] };
}

interface Collection {
  readonly name: string;
  readonly keyNames: readonly string[];
  readonly indexes: readonly string[];
  readonly isVersioned: boolean;
}

function filterForm(
  { name, keyNames, indexes, isVersioned }: Collection,
  { index = "", is, prefix, reverse = "", time }: Selection,
): HTMLElement {
  const by = select([["", keyNames[0] ?? "key"], ...indexes.map((each) => [each, each] as const)], index);
  const match = select(
    [
      ["prefix", "begins with"],
      ["is", "is"],
    ],
    is === undefined ? "prefix" : "is",
  );
  const typed = textInput("filter", is ?? prefix ?? "", "anything");
  typed.removeAttribute("aria-label");
  const order = select(
    [
      ["", "ascending"],
      ["true", "descending"],
    ],
    reverse,
  );
  const fields = [labelled("By", by), labelled("Match", match), labelled("Value", typed), labelled("Order", order)];
  const past = makeTimeFields(time);
  return formTo("fields", [...fields, ...(isVersioned ? past.fields : []), element("button", "", "Show")], () => {
    if (by.value !== "" && past.readTime() !== "")
      throw new Error(`Indexes have no history: choose ${keyNames[0] ?? "key"} under By, or clear the day.`);
    return addressOf("collections", name, {
      index: by.value,
      [match.value]: typed.value,
      reverse: order.value,
      time: past.readTime(),
    });
  });
}

/**
 * Builds the query for a filter. User input has no type, so the first entry's key decides whether 117 is a number or a
 * string.
 */
async function queryOf(
  path: `/v1/collections/${string}`,
  { index, is, prefix, reverse, time }: Selection,
): Promise<Query> {
  const typed = is ?? prefix;
  if (typed === undefined) return { index, reverse };
  if (is?.startsWith("[") === true) return { index, reverse, value: is };
  const [first] = (await askEntries(path, { index, time, limit: 1 })).entries;
  const isText = first === undefined || typeof keyParts(first.indexed ?? first.key)[0] === "string";
  if (!isText) return { index, reverse, value: typed };
  return is === undefined ? { index, reverse, prefix } : { index, reverse, value: JSON.stringify(is) };
}

/** Fetches the next page that has entries. A historical listing has empty pages where all keys were created later. */
async function askEntries(path: `/v1/collections/${string}`, query: Query) {
  let page = await ask(requestOf(path, query));
  while (page.entries.length === 0 && page.next !== null)
    page = await ask(requestOf(path, { ...query, cursor: page.next }));
  return page;
}

async function entries(collection: Collection, selection: Selection): Promise<HTMLElement[]> {
  const path = `/v1/collections/${encodeURIComponent(collection.name)}` as const;
  const { time } = selection;
  const query = { ...(await queryOf(path, selection)), time };
  const [frame, shown] = [element("div", "scrolls"), [] as Entry[]];
  frame.tabIndex = 0;
  let next: string | undefined;
  const foot = await paged(async () => {
    const page = await askEntries(path, { ...query, cursor: next });
    shown.push(...page.entries);
    next = page.next ?? undefined;
    const [old, current] = [shown.filter(hasOldForm), shown.filter((entry) => !hasOldForm(entry))];
    const why = old[0]?.unconverted;
    const notice =
      why === undefined ? makeOldFormNotice() : element("p", "past", `The following has an earlier form: ${why}`);
    frame.replaceChildren(
      ...(current.length > 0 || old.length === 0 ? [tableOf(collection, selection, current)] : []),
      ...(old.length > 0 ? [notice, tableOf(collection, selection, old)] : []),
    );
    const count = countText(shown.length, "entry", "entries");
    return {
      note: `${next === undefined ? "" : "the first "}${count}${time === undefined ? `, at block ${page.height}` : ""}`,
      isAll: next === undefined,
    };
  });
  foot.append(...csvButton(collection, path, query));
  const { index, reverse, value, prefix = "" } = query;
  const source = jsonLinks(requestOf(path, query));
  if (time !== undefined) {
    const present = link(
      addressOf("collections", collection.name, { ...selection, time: "" }),
      "Show the present entries",
    );
    return [
      element("p", "past", "The entries on ", fullTime(Number(time) || Date.parse(time)), ". ", present),
      frame,
      foot,
      source,
    ];
  }
  if ((index ?? reverse ?? value) !== undefined) return [frame, foot, source];
  const limit = (): number => Math.min(Math.max(shown.length, 1), PAGE_MAX);
  const proof = () => ask(requestOf(path, { prefix, limit: limit(), proof: "true" }));
  const verify = (url: string) => verifyEntries(url, collection.name, String(prefix), shown, next === undefined);
  return [frame, foot, stateProof(collection.name, verify, proof), source];
}

function hasOldForm({ oldForm, unconverted }: Entry): boolean {
  return (oldForm ?? unconverted) !== undefined;
}

function tableOf(collection: Collection, selection: Selection, shown: readonly Entry[]): HTMLElement {
  const columns = columnsOf(shown, collection.keyNames);
  const isNumber = columns.map(({ of, isKey }) => !isKey && shown.every((entry) => isNumeric(of(entry))));
  const rows = shown.map((entry) =>
    row(
      ...columns.map(({ name, isKey, of }, at) => {
        const value = of(entry);
        const cell = shortValue(value, name);
        if (isKey)
          return link(
            entryAddress(collection.name, entry.key, { time: selection.time ?? "" }),
            isHash(value) ? shortId(value) : cell,
          );
        return isNumber[at] === true ? { number: cell } : cell;
      }),
    ),
  );
  const heads = columns.map((column, at) => {
    const head = headOf(column, at === 0, collection, selection);
    head.classList.toggle("number", isNumber[at] === true && shown.length > 0);
    return head;
  });
  return element("table", "entries", element("thead", "", element("tr", "", ...heads)), element("tbody", "", ...rows));
}

function isHash(value: unknown): value is string {
  return typeof value === "string" && /^[0-9a-f]{64}$/.test(value);
}

function isNumeric(value: unknown): boolean {
  return (
    (value ?? undefined) === undefined ||
    typeof value === "number" ||
    (typeof value === "string" && /^-?\d{1,30}(?:\.\d{1,40})?$/.test(value))
  );
}

/** Renders a column header, as a sort link for the first column and for indexed fields. */
function headOf({ name, isKey }: Column, isFirst: boolean, collection: Collection, selection: Selection): HTMLElement {
  if (!isFirst && (isKey || !collection.indexes.includes(name))) return element("th", "", name);
  const index = isFirst ? undefined : name;
  if (index !== selection.index)
    return element("th", "", link(addressOf("collections", collection.name, { index }), name));
  const isReverse = selection.reverse === "true";
  const turned = addressOf("collections", collection.name, { ...selection, reverse: isReverse ? "" : "true" });
  const head = element("th", "", link(turned, name));
  head.setAttribute("aria-sort", isReverse ? "descending" : "ascending");
  return head;
}

function csvButton({ name, keyNames }: Collection, path: `/v1/collections/${string}`, query: Query): HTMLElement[] {
  const [button, told] = [element("button", "quiet", "Save as CSV"), element("span", "faint")];
  told.setAttribute("role", "status");
  const mark = select(
    [
      [".", "decimal point"],
      [",", "decimal comma"],
    ],
    (1.5).toLocaleString().charAt(1),
  );
  mark.setAttribute("aria-label", "Numbers in the file");
  const time =
    query.time === undefined ? undefined : new Date(Number(query.time) || Date.parse(String(query.time))).toISOString();
  const save = async (): Promise<string> => {
    const [all, heights] = [[] as Entry[], [] as number[]];
    const version = await askServingVersion();
    for (let cursor: string | null = ""; cursor !== null;) {
      if (all.length >= CSV_MAX)
        throw new Error(
          `more than ${CSV_MAX.toLocaleString()} entries match: use a filter, or ${time === undefined ? "copy them to SQL with cairn follow" : "export them with entriesAsOf of the client"}`,
        );
      const request: typeof path = requestOf(path, { ...query, cursor, limit: PAGE_MAX });
      const page = await ask(request);
      if (page.entries.some(({ oldForm }) => oldForm)) throw new Error(MIXED_FORMS);
      const why = page.entries.find(hasOldForm)?.unconverted;
      if (why !== undefined) throw new Error(`some entries have an earlier form: ${why}`);
      all.push(...page.entries);
      heights.push(page.height);
      cursor = page.next;
      told.textContent = `reading: ${countText(all.length, "entry", "entries")}`;
    }
    if (version !== (await askServingVersion())) throw new Error(MIXED_FORMS);
    const file = time === undefined ? name : `${name}-${time.replaceAll(":", "")}`;
    saveText(`${file}.csv`, csvOf(all, keyNames, mark.value as DecimalMark), "text/csv");
    const [first, last] = [heights[0], heights.at(-1)];
    const when = first === last ? `at block ${first}` : `read while the chain went from block ${first} to ${last}`;
    return `saved ${countText(all.length, "entry", "entries")}, ${time === undefined ? when : `as of ${time}`}`;
  };
  button.addEventListener("click", () => {
    button.disabled = true;
    void save()
      .catch((error: unknown) => `nothing was saved: ${messageOf(error)}`)
      .then((text) => (told.textContent = text))
      .finally(() => (button.disabled = false));
  });
  return [button, mark, told];
}

async function askServingVersion(): Promise<number | undefined> {
  const { versions } = await ask("/v1/producers");
  return (await ask("/v1/status")).migration?.serving ?? versions.application;
}

/** Lists the operations that this node has executed. */
async function operations(): Promise<HTMLElement[]> {
  const request = "/v1/operations";
  const all = (await ask(request)).operations.filter(({ executed }) => executed > 0);
  if (all.length === 0) return [];
  const rows = all.map(({ name, executed, failed, seconds }) =>
    row(
      name,
      { number: String(executed) },
      { number: String(failed) },
      { number: `${((1_000 * seconds) / executed).toFixed(2)} ms` },
    ),
  );
  const counts = table(["Operation", "#Executed", "#Failed", "#Mean time"], rows);
  return [details("Operations since this node started", counts, jsonLinks(request))];
}
