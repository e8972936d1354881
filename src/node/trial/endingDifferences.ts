/** Compares the entries after "end some requests, then migrate" with those after "migrate, then end them". */
import { equalBytes } from "../../../base/bytes.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { toCollectionPrefix } from "../../application/collection.ts";
import { decodeJson } from "../../application/json.ts";
import { listRows } from "../../storage/entries/entryQueries.ts";

/** Depth from which values are compared as a whole. */
const DEPTH_MAX = 32;
/** The relative error that the order of two calculations may cause in a fraction. */
const ROUNDING_ERROR = 1e-12;

export interface EndingStates {
  readonly migrated: StateView;
  /** The state in which the code in force has ended the requests, after the migration. */
  readonly expected: StateView;
  /** The migrated state after the proposed code has ended the requests. */
  readonly actual: StateView;
  /** The state keys of the entries that either code has written. */
  readonly written: readonly string[];
  /** The collections in which the migration changes entries. */
  readonly migratedCollections: readonly string[];
}

/** A field of an entry. The path of a value without fields is empty. */
export interface Place {
  readonly key: string;
  readonly field: string;
}

export interface Difference extends Place {
  readonly expected: unknown;
  readonly actual: unknown;
  /** Whether the migrated state lacks the field. */
  readonly isNew: boolean;
}

/** Returns the values within some JSON that have no fields themselves, by their paths. */
export function listLeaves(value: unknown, path: string[] = [], leaves = new Map<string, unknown>()) {
  const fields = typeof value === "object" && value !== null && path.length < DEPTH_MAX ? Object.entries(value) : [];
  if (fields.length === 0) leaves.set(path.join("."), value);
  for (const [name, each] of fields) listLeaves(each, [...path, name], leaves);
  return leaves;
}

function readLeaves(state: StateView, key: string): ReadonlyMap<string, unknown> {
  const bytes = state.get(key);
  return bytes ? listLeaves(decodeJson(bytes)) : new Map();
}

function isSame(a: unknown, b: unknown): boolean {
  if (typeof a !== "number" || typeof b !== "number" || (Number.isInteger(a) && Number.isInteger(b)))
    return JSON.stringify(a) === JSON.stringify(b);
  return Math.abs(a - b) <= ROUNDING_ERROR * Math.max(1, Math.abs(a), Math.abs(b));
}

/** Lists the fields of some entries that differ. A list or object that is empty on one side differs in its fields. */
export function listChanges(expected: StateView, actual: StateView, keys: Iterable<string>) {
  return [...keys].flatMap((key) => {
    const [a, b] = [readLeaves(expected, key), readLeaves(actual, key)];
    const fields = [...new Set([...a.keys(), ...b.keys()])];
    const isFilled = (field: string, value: unknown) =>
      typeof value === "object" &&
      value !== null &&
      fields.some((each) => each !== field && each.startsWith(field && `${field}.`));
    return fields
      .filter((field) => !isSame(a.get(field), b.get(field)) && !isFilled(field, a.get(field) ?? b.get(field)))
      .map((field) => ({ key, field, expected: a.get(field), actual: b.get(field) }));
  });
}

export function hasSameEntry(one: StateView, other: StateView, key: string): boolean {
  const [a, b] = [one.get(key), other.get(key)];
  return a && b ? equalBytes(a, b) : a === b;
}

export const toPlaceName = ({ key, field }: Place): string => `${key}\0${field}`;

/** Names a field as a declaration does, such as `bills.lines.*.note`. */
export function toDeclaredName({ key, field }: Place): string {
  const path = field === "" ? [] : field.split(".").map((name) => (/^\d+$/.test(name) ? "*" : name));
  return [key.slice(0, key.indexOf("\0")), ...path].join(".");
}

/** Lists all fields that the two orders leave with different values. */
export function listDifferences(states: EndingStates, onStep: () => void): Difference[] {
  const { migrated, expected, actual } = states;
  // The migration may carry a change to any key.
  const keys = new Set(states.written);
  for (const name of states.migratedCollections)
    for (const state of [migrated, expected])
      for (const { key } of listRows(state, toCollectionPrefix(name))) {
        onStep();
        if (!hasSameEntry(migrated, expected, key)) keys.add(key);
      }
  return [...keys].flatMap((key) => {
    const earlier = readLeaves(migrated, key);
    return listChanges(expected, actual, [key]).map((each) => ({ ...each, isNew: !earlier.has(each.field) }));
  });
}
