/** Renders an application's keys and values in readable form: fields by name, and text without quotes. */
import { isSealed } from "../../accounts/v2/sealedFormat.ts";
import { isObject } from "../../../base/jsonGuards.ts";
import { getField, toKeyParts } from "../../client/columns.ts";
import { buildPageRoute } from "../pageRoutes.ts";
import {
  type Child,
  renderDefinitionList,
  renderCollapsible,
  createElement,
  renderLink,
  formatDateTime,
  renderTime,
  truncateText,
  escapeInvisibleCharacters,
  renderUserText,
} from "../dom.ts";

/** Maximum number of characters of a value in a table cell. */
const CELL_LENGTH = 80;
/** Text with more characters than this is shown collapsed. */
const UNFOLDED_LENGTH = 400;
/** Limits on nesting depth and field count. An object or array beyond them is shown as JSON instead of a list. */
const DEPTH_SHOWN = 3;
const FIELDS_SHOWN = 100;

export function formatKey(key: unknown): string {
  return toKeyParts(key).join(", ");
}

export function buildEntryRoute(collection: string, key: unknown, query: Record<string, string> = {}): string {
  return buildPageRoute("entry", collection, { key: JSON.stringify(key), ...query });
}

export function renderEntryLink(collection: string, key: unknown): HTMLElement {
  return renderLink(buildEntryRoute(collection, key), renderUserText(formatKey(key) || '""', CELL_LENGTH));
}

/**
 * Renders a value on one line, truncated to `CELL_LENGTH`.
 * @param name the value's field name, used to recognize timestamps
 */
export function renderShortValue(value: unknown, name = ""): HTMLElement {
  if (value === undefined) return createElement("span", "");
  if (value === null) return createElement("span", "faint", "none");
  if (isTimestamp(value, name)) return renderTime(value);
  const made = renderUserText(formatValueInline(value, 0, name), CELL_LENGTH);
  // The JSON has the numbers of nested times.
  if (typeof value === "object")
    made.title = escapeInvisibleCharacters(truncateText(JSON.stringify(value), UNFOLDED_LENGTH));
  return made;
}

function formatValueInline(value: unknown, depth: number, name = ""): string {
  if (isTimestamp(value, name)) return formatDateTime(value);
  if (typeof value === "string" && value !== "") return value;
  if (typeof value !== "object" || value === null) return value === null ? "none" : JSON.stringify(value);
  if (isSealed(value)) return `(sealed for ${value.to.join(", ")})`;
  const isList = Array.isArray(value);
  const parts = Object.entries(value).slice(0, FIELDS_SHOWN);
  const line = parts
    .map(([field, each]) => `${isList ? "" : `${field}: `}${formatValueInline(each, depth + 1, isList ? name : field)}`)
    .join(", ");
  if (depth === 0 && line !== "") return line;
  return isList ? `[${line}]` : `{${line}}`;
}

export function renderFullValue(value: unknown, name = "", depth = 0): HTMLElement {
  if (value === null || value === undefined) return renderShortValue(null);
  if (isTimestamp(value, name))
    return createElement("span", "", renderTime(value), " ", createElement("code", "faint", `(${value})`));
  if (typeof value !== "object") return renderCollapsedIfLong(formatValueInline(value, 0));
  if (isSealed(value))
    return renderCollapsible(formatValueInline(value, 0), renderUserText(JSON.stringify(value, null, 1)));
  const fields = Object.entries(value);
  if (fields.length === 0 || fields.length > FIELDS_SHOWN || depth === DEPTH_SHOWN)
    return renderCollapsedIfLong(JSON.stringify(value));
  if (Array.isArray(value))
    return createElement(
      "div",
      "list",
      ...value.map((each) => createElement("div", "", renderFullValue(each, name, depth + 1))),
    );
  return renderDefinitionList(fields.map(([field, each]) => [field, renderFullValue(each, field, depth + 1)]));
}

function renderCollapsedIfLong(text: string): HTMLElement {
  if (text.length <= UNFOLDED_LENGTH) return renderUserText(text);
  return renderCollapsible(`${text.length.toLocaleString()} characters`, renderUserText(text));
}

/** These match the names of times, written as lower-case words. `due`, `issued` and `from` also name amounts and ids. */
const TIME_NAMES = [
  /\b(?:at|until|since|time|timestamp|datetime|date|deadline|expires|expiry|expiration)$/,
  /^(?:last )?(?:created|updated|modified|seen)$/,
  /(?:ed|paid|sent|due|expires) on$/,
  /^(?:now|when|as of|valid from|valid to|not before|not after|scheduled for)$/,
];
/** This matches amounts and durations whose names end like those of times, such as `paidToDate` and `balanceAt`. */
const QUANTITY_NAME =
  /.\b(?:to|at|by|on|per|all|over) [a-z]+$|\b(?:amount|balance|price|total|sum|count|elapsed|cpu) [a-z]+$/;

/**
 * Whether a value is a time. Stored values have no schema, so both its size and its field's name must say so: it is a
 * whole number of milliseconds in the years 2001 to 2286, with a name like `until`, `expiresAt` or `due_date`.
 */
export function isTimestamp(value: unknown, name: string): value is number {
  if (typeof value !== "number" || !Number.isInteger(value) || value < 1e12 || value >= 1e13) return false;
  const words = name
    .replace(/(?<=[a-z])(?=[A-Z])|[_-]/g, " ")
    .toLowerCase()
    .replace(/ ms$/, "");
  return TIME_NAMES.some((pattern) => pattern.test(words)) && !QUANTITY_NAME.test(words);
}

export interface FieldChange {
  /** Name of the changed field; empty if the value has no fields. */
  readonly name: string;
  readonly before: unknown;
  readonly after: unknown;
}

/** Lists the fields in which two values differ. Pass undefined for an entry that does not exist. */
export function listChangedFields(before: unknown, after: unknown): FieldChange[] {
  const present = [before, after].filter((each) => each !== undefined);
  const names = present.every(isObject) ? [...new Set(present.flatMap((each) => Object.keys(each)))] : [];
  const all =
    names.length === 0
      ? [{ name: "", before, after }]
      : names.map((name) => ({ name, before: getField(before, name), after: getField(after, name) }));
  return all.filter((each) => JSON.stringify(each.before) !== JSON.stringify(each.after));
}

/** Shows a change in lines such as "owner  north → south". */
export function renderValueDiff(before: unknown, after: unknown): HTMLElement {
  const changes = listChangedFields(before, after);
  const lines = changes.slice(0, FIELDS_SHOWN).map(({ name, ...field }) => {
    const old: Child[] =
      field.before === undefined ? [] : [createElement("del", "", renderShortValue(field.before, name))];
    const now: Child[] =
      field.after === undefined ? [] : [createElement("ins", "", renderShortValue(field.after, name))];
    if (now.length === 0 && after !== undefined) now.push(createElement("em", "", "removed"));
    const arrow = old.length > 0 && now.length > 0 ? [" → "] : [];
    return createElement(
      "div",
      "",
      createElement("bdi", "faint", name === "" ? "" : `${name} `),
      ...old,
      ...arrow,
      ...now,
    );
  });
  const verb =
    before === undefined ? "created" : after === undefined ? "deleted" : lines.length === 0 ? "unchanged" : "";
  const more = changes.length > lines.length ? `and ${changes.length - lines.length} more fields` : "";
  return createElement("div", "difference", createElement("em", "", verb), ...lines, more);
}
