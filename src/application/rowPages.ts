/**
 * Pages of a listing that the node decodes for a query of isolated code, because the runtime would take thousands of steps
 * for each row. A page has exactly the rows that the query would read without it, so neither its limits nor the reuse of its
 * answer depend on pages.
 */
import { fromUtf8 } from "../../base/bytes.ts";
import { findNonJsonValueAt, parseJsonOrNothing } from "../../chain/outcomes/operationsJson.ts";
import { decodeValidKey } from "./key.ts";
import type { Row } from "./shortcuts.ts";

/** The parts of its rows that a listing needs. */
export interface PageForm {
  /** Length of the prefix that precedes each key; 0 if no keys are needed. */
  readonly keyOffset: number;
  readonly hasValues: boolean;
  /** Length of the prefix of an index; 0 for a collection. */
  readonly indexLength: number;
}

/** Returns the encoded primary key of the entry to which a row of an index refers. */
export function findIndexedKey({ key, value }: Row, indexLength: number): string {
  return key.slice(indexLength + Number(fromUtf8(value)));
}

/**
 * Makes the JSON of a `RowPage`. Packed files of format 4 rely on its results, which therefore belong to rules 9.
 * @returns undefined if a row has a key or a value that no collection writes; the runtime then decodes the rows itself
 */
export function encodeRowPage(rows: readonly Row[], form: PageForm): string | undefined {
  const items: string[] = [];
  for (const row of rows) {
    const item = encodeItem(row, form);
    if (item === undefined) return undefined;
    items.push(item);
  }
  return `{"items":[${items.join()}],"lastKey":${JSON.stringify(rows.at(-1)?.key ?? "")}}`;
}

function encodeItem(row: Row, { keyOffset, hasValues, indexLength }: PageForm): string | undefined {
  const key = keyOffset > 0 ? toKeyJson(row.key.slice(keyOffset)) : "0";
  if (!hasValues) return key;
  const value = indexLength > 0 ? JSON.stringify(findIndexedKey(row, indexLength)) : toValueJson(row);
  return keyOffset > 0 ? key && value && `[${key},${value}]` : value;
}

function toKeyJson(encoded: string): string | undefined {
  const key = decodeValidKey(encoded);
  return key === undefined ? undefined : JSON.stringify(key);
}

/** Keeps the stored spelling, so that only the runtime's own parser decides what the value is. */
function toValueJson({ value }: Row): string | undefined {
  const text = fromUtf8(value);
  const json = parseJsonOrNothing(text);
  return json === undefined || findNonJsonValueAt(json, 0) !== undefined ? undefined : text;
}
