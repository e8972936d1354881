/** Splits collection entries into columns, for display in a table and for CSV export. */
import { isObject } from "../../base/jsonGuards.ts";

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

export function toKeyParts(key: unknown): readonly unknown[] {
  return Array.isArray(key) ? key : [key];
}

export function getField(value: unknown, name: string): unknown {
  return isObject(value) && Object.hasOwn(value, name) ? value[name] : undefined;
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

export interface CsvFormat {
  /** The first line. Its byte order mark makes Excel read the file as UTF-8. */
  readonly heading: string;
  readonly formatRows: (entries: readonly Entry[]) => string;
  /** Says how many of the cells so far differ from their values by an apostrophe; undefined if none does. */
  readonly describeProtectedCells: () => string | undefined;
}

/** Writes CSV (RFC 4180) in pieces, with the columns that the entries of `sample` need. */
export function createCsvFormat(
  sample: readonly Entry[],
  keyNames: readonly string[] | undefined,
  mark: DecimalMark,
): CsvFormat {
  const outer = computeColumns(sample, keyNames);
  const columns = [...outer, ...outer.flatMap((column) => findNestedNumericColumns(sample, column))];
  let protectedCells = 0;
  const formatText = (text: string): string => {
    const safe = protectText(text, mark);
    if (safe !== text) protectedCells++;
    return `"${safe.replaceAll('"', '""')}"`;
  };
  const formatCell = (value: unknown, isKey: boolean): string =>
    formatLiteral(value, isKey, mark) ?? formatText(typeof value === "string" ? value : JSON.stringify(value));
  const formatRow = (cells: readonly string[]): string => `${cells.join(mark === "." ? "," : ";")}\r\n`;
  return {
    heading: `\ufeff${formatRow(listUniqueHeadings(columns, mark).map(formatText))}`,
    formatRows: (entries) =>
      entries
        .map((entry) => formatRow(columns.map(({ getValue: of, isKey }) => formatCell(of(entry), isKey))))
        .join(""),
    describeProtectedCells: () =>
      protectedCells === 0
        ? undefined
        : `${protectedCells === 1 ? "1 cell has" : `${protectedCells} cells have`} an added apostrophe, so that a spreadsheet does not run or convert the text`,
  };
}

/** Numbers each column whose heading an earlier column has, as in `key (2)`. No other column changes its name. */
function listUniqueHeadings(columns: readonly Column[], mark: DecimalMark): string[] {
  // Two names can differ, and still be written alike.
  const toWritten = (name: string): string => protectText(name, mark).toWellFormed();
  const given = new Set(columns.map(({ name }) => toWritten(name)));
  const used = new Set<string>();
  return columns.map(({ name }) => {
    let heading = name;
    for (let number = 2; used.has(toWritten(heading)) || (heading !== name && given.has(toWritten(heading))); number++)
      heading = `${name} (${number})`;
    used.add(toWritten(heading));
    return heading;
  });
}

/** Reduces any number of entries to a bounded list of small ones that need the same columns. */
export class ColumnSample {
  readonly entries: Entry[] = [];
  /** The names that were seen, by the group of columns for which {@link FIELDS_MAX} applies. */
  readonly #groups = new Map<string, Set<string>>();
  #keyWidth = 1;

  add(entries: readonly Entry[]): void {
    for (const { key, value } of entries) {
      const { length } = toKeyParts(key);
      if (length > this.#keyWidth) this.entries.push({ key, value: {} });
      this.#keyWidth = Math.max(this.#keyWidth, length);
      if (!isObject(value)) this.#keep("others", "", () => null);
      else for (const name of Object.keys(value)) this.#addField(name, value[name]);
    }
  }

  #addField(name: string, field: unknown): void {
    const isKept = this.#keep("fields", name, () => ({ [name]: null }));
    if (isSpreadsheetNumber(field)) this.#keep("numbers", name, () => ({ [name]: 0 }));
    if (!isKept || !isObject(field)) return;
    for (const inner of Object.keys(field))
      if (isSpreadsheetNumber(field[inner])) this.#keep(`.${name}`, inner, () => ({ [name]: { [inner]: 0 } }));
  }

  /** Adds an entry for a new name, until its group has too many. @returns whether the group has the name */
  #keep(group: string, name: string, makeValue: () => unknown): boolean {
    const names = this.#groups.get(group) ?? new Set<string>();
    if (names.has(name) || names.size > FIELDS_MAX) return names.has(name);
    this.#groups.set(group, names.add(name));
    this.entries.push({ key: "", value: makeValue() });
    return true;
  }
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

/** Formats a cell that is no text; undefined for any other. A key such as `"1.10"` must stay text. */
function formatLiteral(value: unknown, isKey: boolean, decimal: DecimalMark): string | undefined {
  if (value === undefined || value === null) return "";
  if (typeof value === "boolean") return String(value);
  if (typeof value === "number" || (!isKey && isSpreadsheetNumber(value)))
    return String(value).replace(/^\+/, "").replace(".", decimal);
  return undefined;
}

/** Adds an apostrophe wherever a spreadsheet would reinterpret text. */
function protectText(text: string, decimal: DecimalMark): string {
  const mark =
    (REINTERPRETED_PREFIX.test(text) && !EXACT_INTEGER_PATTERN.test(text)) || MONTH_FIRST_DATE.test(text) ? "'" : "";
  return mark + text.replace(EMBEDDED_FORMULA[decimal], "$1'");
}
