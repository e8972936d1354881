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
  readonly stored: StateView;
  readonly migrated: StateView;
  /** The stored state after the code in force has ended the requests. */
  readonly endedBefore: StateView;
  /** The state `endedBefore` after the migration. */
  readonly expected: StateView;
  /** The migrated state after the proposed code has ended the requests. */
  readonly actual: StateView;
  /** The state keys of the entries that each code has written. */
  readonly writtenBefore: readonly string[];
  readonly writtenAfter: readonly string[];
  /** The collections in which the migration changes entries. */
  readonly migratedCollections: readonly string[];
}

/** A field of an entry. The path of a value without fields is empty. */
export interface Place {
  readonly key: string;
  readonly field: string;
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

/** `isUpdate` tells that both states have the field. */
function listChanges(one: StateView, other: StateView, keys: Iterable<string>): (Place & { isUpdate: boolean })[] {
  return [...keys].flatMap((key) => {
    const [a, b] = [readLeaves(one, key), readLeaves(other, key)];
    return [...new Set([...a.keys(), ...b.keys()])]
      .filter((field) => !isSame(a.get(field), b.get(field)))
      .map((field) => ({ key, field, isUpdate: a.has(field) && b.has(field) }));
  });
}

export function hasSameEntry(one: StateView, other: StateView, key: string): boolean {
  const [a, b] = [one.get(key), other.get(key)];
  return a && b ? equalBytes(a, b) : a === b;
}

export const toPlaceName = ({ key, field }: Place): string => `${key}\0${field}`;

/**
 * Lists the fields of the migrated state that the ending by the code in force concerns. The proposed code is free to
 * change others.
 */
export function listConcernedPlaces(states: EndingStates, onStep: () => void): Place[] {
  const { stored, migrated, endedBefore, expected, actual, writtenBefore, writtenAfter } = states;
  // The migration may carry a change to any key.
  const keys = new Set(writtenBefore);
  for (const name of states.migratedCollections)
    for (const state of [migrated, expected])
      for (const { key } of listRows(state, toCollectionPrefix(name))) {
        onStep();
        if (!hasSameEntry(migrated, expected, key)) keys.add(key);
      }
  const [before, after] = [listChanges(stored, endedBefore, writtenBefore), listChanges(migrated, expected, keys)];
  const countUpdates = (changes: typeof before) => changes.filter(({ isUpdate }) => isUpdate).length;
  // A migration that gives the reservations back hides their release, and may also have moved their entries.
  const isHidden = (after.length === 0 && before.length > 0) || countUpdates(after) < countUpdates(before);
  const rewritten = isHidden ? writtenAfter.filter((key) => !hasSameEntry(stored, migrated, key)) : [];
  return [...after, ...before, ...listChanges(migrated, actual, rewritten).filter(({ isUpdate }) => isUpdate)];
}

/** Finds the first of some fields that the two codes leave with different values. */
export function findDifference({ expected, actual }: EndingStates, places: readonly Place[]) {
  for (const [key, fields] of Map.groupBy(places, (place) => place.key)) {
    const [right, found] = [readLeaves(expected, key), readLeaves(actual, key)];
    const place = fields.find(({ field }) => !isSame(right.get(field), found.get(field)));
    if (place) return { ...place, expected: right.get(place.field), actual: found.get(place.field) };
  }
  return undefined;
}
