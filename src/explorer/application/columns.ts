/** Splits collection entries into columns, for display in a table and for CSV export. */
import { isObject } from "../../../base/jsonGuards.ts";
import { getField, toKeyParts } from "./values.ts";

export interface Entry {
  readonly key: unknown;
  readonly value: unknown;
  readonly unconverted?: string | undefined;
  readonly oldForm?: true | undefined;
}

export interface Column {
  readonly name: string;
  readonly isKey: boolean;
  readonly getValue: (entry: Entry) => unknown;
}

/** Values with more distinct field names than this are treated as maps, and get a single column. */
const FIELDS_MAX = 50;

/** A column for each element of the keys, and one for each field of the values. */
export function computeColumns(entries: readonly Entry[], keyNames: readonly string[] = []): Column[] {
  const width = entries.reduce((most, { key }) => Math.max(most, toKeyParts(key).length), keyNames.length || 1);
  const keys = Array.from({ length: width }, (_, at): Column => {
    const name = keyNames[at] ?? (width === 1 ? "key" : `key ${at + 1}`);
    return { name, isKey: true, getValue: ({ key }) => toKeyParts(key)[at] };
  });
  const names = new Set(entries.flatMap(({ value }) => (isObject(value) ? Object.keys(value) : [])));
  if (names.size === 0 || names.size > FIELDS_MAX)
    return [...keys, { name: "value", isKey: false, getValue: ({ value }) => value }];
  const fields = [...names].map((name): Column => ({
    name,
    isKey: false,
    getValue: ({ value }) => getField(value, name),
  }));
  if (entries.some(({ value }) => !isObject(value)))
    fields.push({ name: "value", isKey: false, getValue: ({ value }) => (isObject(value) ? undefined : value) });
  return [...keys, ...fields];
}

/** The decimal mark of a spreadsheet. With a comma, semicolons separate the cells. */
export type DecimalMark = "." | ",";

/** Writes CSV (RFC 4180). Its byte order mark makes Excel read it as UTF-8. */
export function formatCsv(entries: readonly Entry[], keyNames?: readonly string[], mark: DecimalMark = "."): string {
  const outer = computeColumns(entries, keyNames);
  const columns = [...outer, ...outer.flatMap((column) => findNestedNumericColumns(entries, column))];
  const rows = [
    columns.map(({ name }) => formatCsvCell(name, true, mark)),
    ...entries.map((entry) => columns.map(({ getValue: of, isKey }) => formatCsvCell(of(entry), isKey, mark))),
  ];
  return `\ufeff${rows.map((cells) => `${cells.join(mark === "." ? "," : ";")}\r\n`).join("")}`;
}

/**
 * Adds a column such as `total.amount` for each numeric field of a nested object, since a spreadsheet cannot sum values
 * inside JSON.
 */
function findNestedNumericColumns(entries: readonly Entry[], { name, getValue: of }: Column): Column[] {
  const objects = entries.map(of).filter(isObject);
  const names = new Set(
    objects.flatMap((each) => Object.keys(each).filter((field) => isSpreadsheetNumber(each[field]))),
  );
  if (names.size > FIELDS_MAX) return [];
  return [...names].map((field) => ({
    name: `${name}.${field}`,
    isKey: false,
    getValue: (entry) => getField(of(entry), field),
  }));
}

/**
 * Whether a value is a number, or numeric text with at most 15 integer digits (a spreadsheet's precision). `007` and
 * `+4930123` count as text.
 */
function isSpreadsheetNumber(value: unknown): value is number | string {
  return (
    typeof value === "number" ||
    (typeof value === "string" && /^(?:-|\+(?=\d{1,15}\.))?(?:0|[1-9]\d{0,14})(?:\.\d{1,40})?$/.test(value))
  );
}

/**
 * Matches the start of text that a spreadsheet would run as a formula, or convert to a date, a rounded number or a
 * boolean.
 */
const REINTERPRETED_PREFIX = /^\s*(?:[=+\-@＝＋－＠'\d(#$€£.]|(?:true|false)\s*$)/i;
/**
 * Matches text that a spreadsheet would read as an English date starting with the month, such as "March 1" or "SEPT2".
 */
const MONTH_FIRST_DATE =
  /^\s*(?:jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:t|tember)?|oct(?:ober)?|(?:nov|dec)(?:ember)?)[\s,./-]*\d/i;
/** Matches integers that a spreadsheet displays unchanged, so that they need no escaping. */
const EXACT_INTEGER_PATTERN = /^(?:0|[1-9]\d{0,10})$/;
/** Matches positions inside a cell where a spreadsheet that uses another separator would see a formula begin. */
const EMBEDDED_FORMULA = { ".": /([;\t\r\n])(?=[ "]*[=+\-@＝＋－＠])/g, ",": /([,\t\r\n])(?=[ "]*[=+\-@＝＋－＠])/g };

/**
 * Formats a CSV cell, with a leading apostrophe where a spreadsheet would reinterpret text. `isName` is true for keys
 * and headings, whose numeric-looking text such as `1.10` must stay text.
 */
function formatCsvCell(value: unknown, isName: boolean, decimal: DecimalMark): string {
  if (value === undefined || value === null) return "";
  if (typeof value === "boolean") return String(value);
  if (typeof value === "number" || (!isName && isSpreadsheetNumber(value)))
    return String(value).replace(/^\+/, "").replace(".", decimal);
  const text = typeof value === "string" ? value : JSON.stringify(value);
  const mark =
    (REINTERPRETED_PREFIX.test(text) && !EXACT_INTEGER_PATTERN.test(text)) || MONTH_FIRST_DATE.test(text) ? "'" : "";
  return `"${mark}${text.replace(EMBEDDED_FORMULA[decimal], "$1'").replaceAll('"', '""')}"`;
}
