/** Keys and values of an application as people read them: fields by name, and text without quotes. */
import { isSealed } from "../../accounts/v2/sealedFormat.ts";
import { isObject } from "../../client/shape.ts";
import { addressOf } from "../address.ts";
import { type Child, definitionList, details, element, link, timeText, userText } from "../dom.ts";

/** Length of a value in a cell of a table. */
const CELL_LENGTH = 80;
/** Length of a text beyond which it is folded. */
const UNFOLDED_LENGTH = 400;
/** Depth up to which objects are lists of fields, and the most fields or elements of a list. */
const DEPTH_SHOWN = 3;
const FIELDS_SHOWN = 100;

export function keyParts(key: unknown): readonly unknown[] {
  return Array.isArray(key) ? key : [key];
}

export function keyText(key: unknown): string {
  return keyParts(key).join(", ");
}

export function entryAddress(collection: string, key: unknown, query: Record<string, string> = {}): string {
  return addressOf("entry", collection, { key: JSON.stringify(key), ...query });
}

export function entryLink(collection: string, key: unknown): HTMLElement {
  return link(entryAddress(collection, key), userText(keyText(key) || '""', CELL_LENGTH));
}

/** Shows a value on one line, and perhaps not all of it. @param name of its field */
export function shortValue(value: unknown, name = ""): HTMLElement {
  if (value === undefined) return element("span", "");
  if (value === null) return element("span", "faint", "none");
  return timeIn(value, name) ?? userText(lineOf(value, 0), CELL_LENGTH);
}

function lineOf(value: unknown, depth: number): string {
  if (typeof value === "string" && value !== "") return value;
  if (typeof value !== "object" || value === null) return value === null ? "none" : JSON.stringify(value);
  if (isSealed(value)) return `(sealed for ${value.to.join(", ")})`;
  const isList = Array.isArray(value);
  const parts = Object.entries(value).slice(0, FIELDS_SHOWN);
  const line = parts.map(([name, each]) => `${isList ? "" : `${name}: `}${lineOf(each, depth + 1)}`).join(", ");
  if (depth === 0 && line !== "") return line;
  return isList ? `[${line}]` : `{${line}}`;
}

export function fullValue(value: unknown, name = "", depth = 0): HTMLElement {
  if (value === null || value === undefined) return shortValue(null);
  if (typeof value !== "object") return timeIn(value, name) ?? foldedIfLong(lineOf(value, 0));
  if (isSealed(value)) return details(lineOf(value, 0), userText(JSON.stringify(value, null, 1)));
  const fields = Object.entries(value);
  if (fields.length === 0 || fields.length > FIELDS_SHOWN || depth === DEPTH_SHOWN)
    return foldedIfLong(JSON.stringify(value));
  if (Array.isArray(value))
    return element("div", "list", ...value.map((each) => element("div", "", fullValue(each, name, depth + 1))));
  return definitionList(fields.map(([field, each]) => [field, fullValue(each, field, depth + 1)]));
}

function foldedIfLong(text: string): HTMLElement {
  if (text.length <= UNFOLDED_LENGTH) return userText(text);
  return details(`${text.length.toLocaleString()} characters`, userText(text));
}

/** Renders a number as a time if it lies in the years 2001 to 2286, and its field has a name like `expiresAt`. */
function timeIn(value: unknown, name: string): HTMLElement | undefined {
  if (typeof value !== "number" || value < 1e12 || value >= 1e13) return undefined;
  if (!/^(?:at|time|deadline)$|(?:At|Until|Time|Deadline)$/.test(name)) return undefined;
  const made = element("time", "", timeText(value));
  made.title = String(value);
  return made;
}

export interface FieldChange {
  /** Name of the changed field; empty if the value has no fields. */
  readonly name: string;
  readonly before: unknown;
  readonly after: unknown;
}

/** The fields in which two values differ. An entry that does not exist is undefined. */
export function changedFields(before: unknown, after: unknown): FieldChange[] {
  const present = [before, after].filter((each) => each !== undefined);
  const names = present.every(isObject) ? [...new Set(present.flatMap((each) => Object.keys(each)))] : [];
  const all =
    names.length === 0
      ? [{ name: "", before, after }]
      : names.map((name) => ({ name, before: fieldOf(before, name), after: fieldOf(after, name) }));
  return all.filter((each) => JSON.stringify(each.before) !== JSON.stringify(each.after));
}

export function fieldOf(value: unknown, name: string): unknown {
  return isObject(value) && Object.hasOwn(value, name) ? value[name] : undefined;
}

/** Shows a change in lines such as "owner  north → south". */
export function differenceOf(before: unknown, after: unknown): HTMLElement {
  const changes = changedFields(before, after);
  const lines = changes.slice(0, FIELDS_SHOWN).map(({ name, ...field }) => {
    const old: Child[] = field.before === undefined ? [] : [element("del", "", shortValue(field.before, name))];
    const now: Child[] = field.after === undefined ? [] : [element("ins", "", shortValue(field.after, name))];
    if (now.length === 0 && after !== undefined) now.push(element("em", "", "removed"));
    const arrow = old.length > 0 && now.length > 0 ? [" → "] : [];
    return element("div", "", element("bdi", "faint", name === "" ? "" : `${name} `), ...old, ...arrow, ...now);
  });
  const verb =
    before === undefined ? "created" : after === undefined ? "deleted" : lines.length === 0 ? "unchanged" : "";
  const more = changes.length > lines.length ? `and ${changes.length - lines.length} more fields` : "";
  return element("div", "difference", element("em", "", verb), ...lines, more);
}
