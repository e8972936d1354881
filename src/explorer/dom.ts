/** Helpers that create DOM elements. Data from the node is inserted as text or attribute values, never as markup. */
import { indentJson } from "../../base/indentedJson.ts";
import { toWriteHeight } from "../kv/kvVersion.ts";
import { buildPageRoute } from "./pageRoutes.ts";

export type Child = Node | string;

/** Matches bidirectional controls and invisible characters, except line breaks and tabs. */
const INVISIBLE_CHARACTERS = /(?![\n\r\t])[\p{Bidi_Control}\p{Cc}\p{Zl}\p{Zp}\u200b\u2060\ufeff]/gu;

/** Replaces invisible and bidirectional control characters by their code points, so that text cannot be disguised. */
export function escapeInvisibleCharacters(text: string): string {
  return text.replace(
    INVISIBLE_CHARACTERS,
    (mark) => `\u27e8U+${mark.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0")}\u27e9`,
  );
}

function escapeChildren(children: readonly Child[]): Child[] {
  return children.map((child) => (typeof child === "string" ? escapeInvisibleCharacters(child) : child));
}

/** @param classes space-separated CSS classes; may be empty */
export function createElement<K extends keyof HTMLElementTagNameMap>(
  name: K,
  classes: string,
  ...children: readonly Child[]
): HTMLElementTagNameMap[K] {
  const made = document.createElement(name);
  if (classes !== "") made.className = classes;
  made.append(...escapeChildren(children));
  return made;
}

const SVG_NAMESPACE = "http://www.w3.org/2000/svg";

export function createSvgElement<K extends keyof SVGElementTagNameMap>(
  name: K,
  attributes: Readonly<Record<string, string | number>>,
  ...children: readonly Child[]
): SVGElementTagNameMap[K] {
  const made = document.createElementNS(SVG_NAMESPACE, name);
  for (const [attribute, value] of Object.entries(attributes)) made.setAttribute(attribute, String(value));
  made.append(...escapeChildren(children));
  return made;
}

export function renderLink(address: string, ...children: readonly Child[]): HTMLAnchorElement {
  const made = createElement("a", "", ...children);
  made.href = address;
  return made;
}

export function renderBlockLink(ref: string | number, ...children: readonly Child[]): HTMLAnchorElement {
  return renderLink(buildPageRoute("block", String(ref)), ...(children.length === 0 ? [String(ref)] : children));
}

/** Shows the first digits of an id or key, and all of them on hover. */
export function renderShortId(id: string): HTMLElement {
  const made = createElement("code", "", id.slice(0, 12));
  made.title = id;
  return made;
}

/**
 * Shows an id or a key in full, with a button that copies it.
 * @param what label for screen readers, such as "block id"
 */
export function renderWithCopyButton(
  text: string,
  what: string,
  shown: HTMLElement = createElement("code", "", text),
): HTMLElement {
  const button = createElement("button", "quiet copy", "Copy");
  button.type = "button";
  button.setAttribute("aria-label", `Copy ${what}`);
  const copy = async (): Promise<boolean> => {
    if (isSecureContext) return navigator.clipboard.writeText(text).then(() => true);
    // The clipboard API needs a secure context, so fall back to selecting the text and copying the selection.
    getSelection()?.selectAllChildren(shown);
    return document.execCommand("copy");
  };
  button.addEventListener("click", () => {
    void copy()
      .catch(() => false)
      .then((isCopied) => {
        button.textContent = isCopied ? "Copied" : "Not allowed";
        setTimeout(() => (button.textContent = "Copy"), 2_000);
      });
  });
  return createElement("span", "", shown, " ", button);
}

/** Renders user text, truncated to a length, and isolates its writing direction from the surrounding text. */
export function renderUserText(text: string, length = Number.POSITIVE_INFINITY): HTMLElement {
  return createElement("bdi", "text", truncateText(text, length));
}

export function truncateText(text: string, length: number): string {
  return text.length > length ? `${text.slice(0, length)}…` : text;
}

/** Renders a node's or producer's self-chosen name, isolating its writing direction from the surrounding text. */
export function renderUntrustedName(name: string): HTMLElement {
  return createElement("bdi", "", name);
}

interface Cell {
  readonly number?: Child;
  /** Cell content that is hidden on narrow screens. */
  readonly wide?: Child;
  readonly isNumber?: boolean;
}

export function renderRow(...cells: readonly (Child | Cell)[]): HTMLTableRowElement {
  const made = createElement("tr", "");
  for (const cell of cells) {
    if (typeof cell === "string" || cell instanceof Node) made.append(createElement("td", "", cell));
    else if (cell.number !== undefined) made.append(createElement("td", "number", cell.number));
    else made.append(createElement("td", cell.isNumber === true ? "number wide" : "wide", cell.wide ?? ""));
  }
  return made;
}

/** @param names column headings. The prefix `#` marks a numeric column, and `~` a column hidden on narrow screens. */
export function renderTable(names: readonly string[], rows: readonly Node[]): HTMLTableElement {
  const heads = names.map((name) => {
    const kinds = [name.includes("#") ? "number" : "", name.includes("~") ? "wide" : ""];
    return createElement("th", kinds.join(" ").trim(), name.replace(/^[#~]+/, ""));
  });
  return createElement(
    "table",
    "",
    createElement("thead", "", createElement("tr", "", ...heads)),
    createElement("tbody", "", ...rows),
  );
}

/** Body of a table, for rows that are added later. */
export function getTableBody({ tBodies }: HTMLTableElement): HTMLTableSectionElement {
  return tBodies[0] as HTMLTableSectionElement;
}

export function renderDefinitionList(entries: readonly (readonly [name: string, value: Child])[]): HTMLDListElement {
  return createElement(
    "dl",
    "",
    ...entries.flatMap(([name, value]) => [createElement("dt", "", name), createElement("dd", "", value)]),
  );
}

/** Renders links to the API requests behind a view. */
export function renderApiLinks(...requests: readonly string[]): HTMLElement {
  const links = requests.map((request) =>
    renderLink(buildPageRoute("json", request), createElement("code", "", request)),
  );
  return createElement("p", "source faint", "As JSON: ", ...links);
}

/** Makes an input. The label is its placeholder, and its name for screen readers. */
export function renderTextInput(name: string, value: string, label: string): HTMLInputElement {
  const made = createElement("input", "");
  Object.assign(made, { name, value, placeholder: label, spellcheck: false, autocomplete: "off" });
  made.setAttribute("aria-label", label);
  return made;
}

/** Finds an element of index.html. */
export function getPageElement(id: string): HTMLElement {
  const found = document.getElementById(id);
  if (found === null) throw new Error(`index.html has no #${id}`);
  return found;
}

/** Renders a chain timestamp as a full date and time, with the user's time zone. */
export function renderFullTime(timeMs: number): HTMLElement {
  return renderTime(timeMs, new Date(timeMs).toLocaleString(undefined, { dateStyle: "full", timeStyle: "long" }));
}

/** Renders a timestamp as a date, and shows its number on hover. */
export function renderTime(timeMs: number, text = formatDateTime(timeMs)): HTMLElement {
  const time = new Date(timeMs);
  if (Number.isNaN(time.getTime())) return createElement("span", "", String(timeMs));
  return Object.assign(createElement("time", "", text), { dateTime: time.toISOString(), title: String(timeMs) });
}

/** Shows the month by name, because a numeric date such as 03/01 is ambiguous between countries. */
const DATE_TIME_FORMAT = new Intl.DateTimeFormat(undefined, {
  weekday: "short",
  day: "numeric",
  month: "short",
  year: "numeric",
  hour: "numeric",
  minute: "2-digit",
  second: "2-digit",
});

/** Formats a chain timestamp in the user's locale and time zone. */
export function formatDateTime(timeMs: number): string {
  const time = new Date(timeMs);
  return Number.isNaN(time.getTime()) ? String(timeMs) : DATE_TIME_FORMAT.format(time);
}

/** Formats a chain timestamp as a time of day, without the date. */
export function formatTimeOfDay(timeMs: number): string {
  const time = new Date(timeMs);
  return Number.isNaN(time.getTime()) ? String(timeMs) : time.toLocaleTimeString();
}

export function formatCount(count: number, one: string, many = `${one}s`): string {
  return `${count.toLocaleString()} ${count === 1 ? one : many}`;
}

/** Renders a collapsed `details` element. */
export function renderCollapsible(summary: string, ...children: readonly Child[]): HTMLDetailsElement {
  return createElement("details", "", createElement("summary", "", summary), ...children);
}

/** Downloads `content` as a JSON file. */
export function downloadJsonFile(name: string, content: unknown): void {
  downloadTextFile(name, indentJson(content, 1), "application/json");
}

export function downloadTextFile(name: string, text: string, type: string): void {
  const url = URL.createObjectURL(new Blob([text], { type }));
  const saved = renderLink(url);
  saved.download = name;
  saved.click();
  setTimeout(() => URL.revokeObjectURL(url), 60_000);
}

/** A rendered view of the explorer, shown for one URL hash. */
export interface View {
  /** Title of the browser tab. */
  readonly title: string;
  readonly content: readonly Node[];
  /** Updates the content. It is called every few seconds while the view is shown. */
  readonly refresh?: () => Promise<void>;
}

/**
 * Height at which the predecessor chain ended, by which key versions are offset after a recovery; 0 if there is no
 * predecessor.
 */
let continuedAt = 0;

export function cacheRecoveryHeight({
  continues,
}: {
  readonly continues?: { readonly applicationHeight: number };
}): void {
  continuedAt = continues?.applicationHeight ?? 0;
}

/** Whether this chain was recovered from an earlier chain, whose transactions it does not contain. */
export function isRecoveredChain(): boolean {
  return continuedAt > 0;
}

/**
 * Converts a key's version to the height of the block that wrote it, or 0 for the genesis. Versions keep counting
 * across a recovery.
 */
export function versionToHeight(version: number): number {
  return Math.max(0, toWriteHeight(version) - continuedAt);
}

/** Producer names by public key, as last reported by the node. */
let producerNames: ReadonlyMap<string, string> = new Map();

export function cacheProducerNames(producers: readonly { readonly key: string; readonly name: string }[]): void {
  producerNames = new Map([
    ...producerNames,
    ...producers.filter(({ name }) => name !== "").map(({ key, name }) => [key, name] as const),
  ]);
}

/** Returns a producer's name, or the first digits of its key. */
export function formatProducerName(key: string): string {
  return producerNames.get(key) ?? key.slice(0, 12);
}

export function renderProducerName(key: string): Node | string {
  // The genesis block's producer key is all zeros, so show "genesis" for that key.
  const name = producerNames.get(key);
  return name === undefined ? (/^0*$/.test(key) ? "genesis" : renderShortId(key)) : renderUntrustedName(name);
}
