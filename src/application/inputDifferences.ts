/**
 * Finds how a schema's output differs from its input. Every new call, job and request pays for that in steps, so one pass
 * also checks that the input is JSON, and the usual cases make no string, array or call that they can avoid.
 */
import { type Level, listUndeclaredFields } from "./declaredFields.ts";
import { DEPTH_MAX, findNonJsonValueAt, isPlainObject } from "./json.ts";
import { sha256 } from "./saltedHash.ts";
import { isSurelyJson } from "./shortcuts.ts";
import { stringifyOutput } from "./unknownFields.ts";

/** The odd factor of the running sums. Its product with a sum of 32 bits is exact. */
const FACTOR = 1_000_003;
const PLACE_FACTOR = 65_599;
/** Takes the place of `FACTOR` for a repeated value, which so differs from any new one. */
const REPEAT_FACTOR = 1_664_525;
/** Gives the place of a list's first element. With a factor of the sums, moved values could cancel each other out. */
const LIST_FACTOR = 1_299_709;

/** The most paths within one added value. A path takes thousands of steps, so a table or a cycle counts as one text. */
const ADDED_PATHS_MAX = 64;
/** From this length on, the text of an added object is replaced by its hash. */
const LONG_TEXT = 200;

const { isArray } = Array;
const { create, hasOwn, keys, values } = Object;
const { isFinite } = Number;
/** An object without fields that nothing writes to. */
const NONE: object = create(null);

type Fields = Readonly<Record<string, unknown>>;

/** The values at one path. Their places, small integers and the lengths of all other values go into `sum`. */
export interface Digest {
  sum: number;
  text: string;
  /** The latest added value. One that repeats it, as defaults do, adds only its place. */
  last: unknown;
  /** The latest added object that counts as one text, which saves the work for a table in each element. */
  whole?: { readonly value: object; readonly text: string };
}

type Columns = Record<string, Readonly<Record<"sent" | "read", never[]>> & { readonly places: number[] }>;
type Digests = Record<string, Digest>;

export interface Differences {
  /** The fields that only the output has, by path; undefined if there is none. */
  added: Digests | undefined;
  /** The other fields that differ, by path. */
  changed: Digests | undefined;
  /** The paths of the fields that a loose object passes on unread. */
  undeclared: Set<string> | undefined;
  /** Whether JSON can represent the input. */
  isJson: boolean;
  /** Whether a list or record of the input has an undefined element, so that its JSON must be compared instead. */
  hasGap: boolean;
  /** Whether the output may contain unchecked parts of the input itself, and not of a parsed copy. */
  readonly isShared: boolean;
}

const isRecord = (value: unknown): value is Fields =>
  typeof value === "object" && value !== null && !isArray(value) && isPlainObject(value);

/** @param top the declared fields, if the schema has a loose object, a record or a recursion */
export function findDifferences(input: unknown, output: unknown, top?: Level, isShared = false): Differences {
  const found = { added: undefined, changed: undefined, undeclared: undefined, isJson: true, hasGap: false, isShared };
  compareLists(found, [input as never], [output as never], "", 0, 1, top);
  return found;
}

/** @param place the indexes of the value in the lists around it, as one number */
function compare(
  found: Differences,
  sent: never,
  read: never,
  path: string,
  place: number,
  depth: number,
  level?: Level,
): void {
  if (depth < DEPTH_MAX) {
    if (isArray(sent)) {
      if (isArray(read) && (sent as []).length === (read as []).length)
        return (sent as []).length
          ? compareLists(found, sent, read, path, ((place + 1) * LIST_FACTOR) | 0, depth + 1, level)
          : undefined;
    } else if (
      ((sent as Fields)?.constructor === Object && (read as Fields)?.constructor === Object) ||
      (isRecord(sent) && isRecord(read))
    )
      return compareLists(found, [sent], [read], path, place, depth, level, true);
  }
  if (typeof sent !== "string" && !isFinite(sent)) inspect(found, sent, path, depth, level);
  addValue(findDigest((found.changed ??= {}), path), place, read);
}

/**
 * Compares the objects among the elements in its own loop, because a call for each would cost a tenth more.
 * @param isObject whether the only element is known to be a plain object in both lists
 * @param places those of the elements of a column. Its indexes would depend on which values the output shares with the input.
 */
function compareLists(
  found: Differences,
  sentList: readonly never[],
  readList: readonly never[],
  path: string,
  first: number,
  depth: number,
  level: Level | undefined,
  isObject?: boolean,
  places?: readonly number[],
): void {
  // oxlint-disable no-var -- The runtime spends steps on each `let` in a loop, and on each use of an outer variable.
  var plain = depth < DEPTH_MAX ? Object : NONE,
    listKeys = keys,
    isShared = found.isShared;
  var sent: never, read: never, given: unknown, value: unknown, name: string, at: number, unseen: number;
  // These have by a field's name what earlier elements have found, which saves building its path.
  var added = NONE as Digests,
    changed = NONE as Digests,
    isSeen = NONE as Record<string, true>;
  var isMany = sentList.length > 1,
    columns: Columns | undefined;
  for (var index = sentList.length, place, names, sentNames, digest, column; index--;) {
    if ((sent = sentList[index] ?? readAsNull(found, sentList[index])) === (read = readList[index] as never)) {
      if (isShared && typeof sent !== "string" && !isFinite(sent)) inspect(found, sent, path, depth, level);
      continue;
    }
    place = places ? (places[index] as number) : first + index;
    if (((sent as Fields)?.constructor !== plain || (read as Fields)?.constructor !== plain) && !isObject) {
      compare(found, sent, read, path, place, depth, level);
      continue;
    }
    unseen = (sentNames = listKeys(sent)).length;
    at = (names = listKeys(read)).length;
    if (level)
      if (level.rest) {
        if (at === unseen && names.join() === sentNames.join() && keys(level.fields).length === 0) {
          const inner = ((place + 1) * LIST_FACTOR) | 0;
          compareLists(found, values(sent), values(read), `${path}.*`, inner, depth + 1, level.rest);
          continue;
        }
        if (values(sent).includes(undefined)) found.hasGap = true;
      } else if (level.isLoose)
        for (var each = unseen; each--;) {
          if (isSeen[sentNames[each] as string] || sent[(name = sentNames[each] as string)] === undefined) continue;
          if (index) (isSeen === NONE ? (isSeen = create(null)) : isSeen)[name] = true;
          if (!level.fields[name]) (found.undeclared ??= new Set()).add(`${path}.${name}`);
        }
    while (at--) {
      if ((given = sent[(name = names[at] as string)]) === (value = read[name])) {
        if (given !== undefined) unseen--;
        if (isShared && typeof given !== "string" && !isFinite(given))
          inspect(found, given, `${path}.${name}`, depth + 1, level?.fields[name] ?? level?.rest);
      } else if (given === undefined) {
        if ((digest = added[name]) && digest.last === value) digest.sum = (digest.sum * REPEAT_FACTOR + place) | 0;
        else if ((digest = noteAddition(found, value, `${path}.${name}`, place, digest)) && index)
          (added === NONE ? (added = create(null)) : added)[name] = digest;
      } else if (isFinite(given) || typeof given === "string") {
        unseen--;
        if (!(digest = changed[name])) {
          digest = findDigest((found.changed ??= {}), `${path}.${name}`);
          if (index) (changed === NONE ? (changed = create(null)) : changed)[name] = digest;
        }
        addValue(digest, place, value);
      } else if (!hasOwn(sent, name)) noteAddition(found, value, `${path}.${name}`, place);
      else if ((unseen--, isMany && typeof given === "object" && given)) {
        column = (columns ??= create(null) as Columns)[name] ??= { sent: [], read: [], places: [] };
        column.sent.push(given as never);
        column.read.push(value as never);
        column.places.push(place);
      } else {
        const inner = level && (level.fields[name] ?? level.rest);
        compare(found, given as never, value as never, `${path}.${name}`, place, depth + 1, inner);
      }
    }
    if (unseen)
      for (at = sentNames.length; at--;) {
        if (hasOwn(read, (name = sentNames[at] as string)) || (given = sent[name]) === undefined) continue;
        if (typeof given !== "string" && !isFinite(given))
          inspect(found, given, `${path}.${name}`, depth + 1, level?.fields[name] ?? level?.rest);
        if (!(digest = changed[name])) {
          digest = findDigest((found.changed ??= {}), `${path}.${name}`);
          if (index) (changed === NONE ? (changed = create(null)) : changed)[name] = digest;
        }
        addValue(digest, place, undefined);
      }
  }
  if (columns) compareColumns(found, columns, path, depth + 1, level);
  // oxlint-enable no-var
}

/** Compares the nested values of a field in all elements as one list, which saves a call for each. */
function compareColumns(found: Differences, columns: Columns, path: string, depth: number, level?: Level): void {
  for (const name in columns) {
    const { sent, read, places } = columns[name] as Columns[string];
    const inner = level && (level.fields[name] ?? level.rest);
    compareLists(found, sent, read, `${path}.${name}`, 0, depth, inner, false, places);
  }
}

function readAsNull(found: Differences, element: unknown): never {
  if (element === undefined) found.hasGap = true;
  return null as never;
}

/** Checks a part of the input that the comparison does not enter. */
function inspect(found: Differences, sent: unknown, path: string, depth: number, level: Level | undefined): void {
  // The fast check allows a few further levels, for which a deep value has no room.
  if (!(depth < DEPTH_MAX / 2 && isSurelyJson(sent)) && findNonJsonValueAt(sent, depth)) found.isJson = false;
  else if (level) listUndeclaredFields(sent, level, path, (found.undeclared ??= new Set()));
}

function findDigest(digests: Digests, path: string): Digest {
  return (digests[path] ??= { sum: 1, text: "", last: NONE });
}

/** @param room the number of paths that the value's fields may have; undefined if no other added value contains it */
function noteAddition(
  found: Differences,
  value: unknown,
  path: string,
  place: number,
  known?: Digest,
  room?: number,
): Digest | undefined {
  if (value === undefined) return undefined;
  const digest = known ?? findDigest((found.added ??= {}), path);
  if (typeof value === "object" && value !== null) {
    if (digest.whole?.value === value || !isRecord(value)) addWhole(digest, place, value);
    else {
      room ??= countPaths(value, ADDED_PATHS_MAX) > ADDED_PATHS_MAX ? ADDED_PATHS_MAX : Infinity;
      const count = keys(value).length;
      if (count > room) addWhole(digest, place, value);
      else {
        addValue(digest, place, undefined);
        for (const name in value)
          noteAddition(found, value[name], `${path}.${name}`, place, undefined, room / count / 2);
      }
    }
    digest.last = NONE;
  } else if (digest.last === value) digest.sum = (digest.sum * REPEAT_FACTOR + place) | 0;
  else addValue(digest, place, (digest.last = value));
  return digest;
}

/** Counts the fields of an object and of the objects in it, and stops beyond a limit. */
function countPaths(value: Fields, limit: number): number {
  let count = 0;
  for (const name in value) {
    if (++count > limit) break;
    const inner = value[name];
    if (typeof inner === "object" && isRecord(inner)) count += countPaths(inner, limit - count);
  }
  return count;
}

function addWhole(digest: Digest, place: number, value: object): void {
  if (isArray(value) && value.length === 0) return addValue(digest, place, value);
  if (digest.whole?.value !== value) {
    const text = toText(value);
    digest.whole = { value, text: text.length < LONG_TEXT ? text : sha256(text) };
  }
  addValue(digest, place, undefined);
  digest.text += digest.whole.text;
}

function addValue(digest: Digest, place: number, value: unknown): void {
  let number = value as number;
  if (typeof value === "string" && value) number = ((digest.text += value), value.length);
  else if (typeof value !== "number" || (value | 0) !== value) number = -(digest.text += toText(value)).length;
  digest.sum = (digest.sum * FACTOR + (place * PLACE_FACTOR + number)) | 0;
}

function toText(value: unknown): string {
  if (typeof value === "function" || value === "") return typeof value;
  if (typeof value !== "object" || !value) return typeof value === "bigint" ? `${value}n` : String(value);
  if ("getTime" in value && typeof value.getTime === "function") return `@${value.getTime() as number}`;
  if (isArray(value) && value.length === 0) return "[]";
  return stringifyOutput(value) ?? stringifyOutput(value, new Map()) ?? "?";
}
