/**
 * Waiting work may run only if its handler gets the value that it would have got at the beginning. The one exception is a
 * field that the earlier schema did not have, and that nobody has sent. The earlier schema is gone by then, so the work
 * stores a fingerprint of that value. The input is stored anyway, so the fingerprint covers only the differences from it.
 *
 *     0 PATH... STAMP             the schema has returned the input as it is, without reading the clock
 *     1 HASH TIME PATH... STAMP   the hash of the differences, and the time that the schema has read plus 1, or else 0
 *
 * Each PATH is the hash of a field that the schema fills in, leaves optional or passes on unread. STAMP names the code that
 * has stored the work, which runs it without a check (`storedInputs.ts`). The digits are the four kinds of whitespace,
 * because the chain keeps only a payload for a call, and all its readers and the code of earlier releases skip them.
 */
import { type DeclaredFields, type JsonSchema, type Level, listDeclaredFields } from "./declaredFields.ts";
import type { Differences, Digest } from "./inputDifferences.ts";
import { sha256 } from "./saltedHash.ts";
import { type Schema, toJsonSchema } from "./schema.ts";

const DIGITS = " \t\n\r";
const [UNCHANGED, CHANGED] = [" ", "\t"];
const PATH_DIGITS = 12;
const HASH_END = 1 + 16;
const TIME_END = HASH_END + 24;
/** From this length on, the node's `sha256` takes fewer steps than a loop. */
const LONG_TEXT = 100;

const { create, keys } = Object;

/** The four digits of each byte. */
const BYTES = Array.from({ length: 256 }, (_, byte) => [6, 4, 2, 0].map((bit) => DIGITS[(byte >> bit) & 3]).join(""));

/** Writes the lowest 24 bits of a number. */
export const toDigits = (bits: number): string =>
  `${BYTES[(bits >> 16) & 255]}${BYTES[(bits >> 8) & 255]}${BYTES[bits & 255]}`;

/** Hashes to 32 bits, a short text with FNV-1a. */
function hashText(text: string): number {
  if (text.length >= LONG_TEXT) return Number.parseInt(sha256(text.toWellFormed()).slice(0, 8), 16);
  let hash = 0x81_1c_9d_c5;
  for (let at = text.length; at--;) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01_00_01_93);
  return hash;
}

function hashPath(path: string): string {
  const hash = hashText(path);
  return toDigits((hash >>> 24) ^ hash);
}

function joinDigests(digests: Record<string, Digest>, paths: string[]): string {
  let joined = "";
  if (paths.length > 1) paths.sort();
  for (let at = paths.length; at--;) {
    const { sum, text } = digests[paths[at] as string] as Digest;
    joined += `${paths[at]}=${sum}:${text}`;
  }
  return joined;
}

/** @param paths the added fields that count */
const joinDifferences = ({ added, changed }: Differences, paths: string[]): string =>
  `${added ? joinDigests(added, paths) : ""}|${changed ? joinDigests(changed, keys(changed)) : ""}`;

function hashDifferences(joined: string): string {
  const hash = hashText(joined);
  return `${CHANGED}${BYTES[hash >>> 24]}${toDigits(hash)}`;
}

/** The part of a fingerprint that follows from the schema alone. */
export interface Declaration extends DeclaredFields {
  readonly digits: string;
  /** The optional fields within the values of records. */
  readonly inRecords: readonly string[];
}

export function toDeclaration(json: unknown, keepsSurplus = false): Declaration {
  const fields = listDeclaredFields(Object(json) as JsonSchema, keepsSurplus);
  const inRecords = [...fields.optional].filter((path) => path.includes(".*."));
  return { ...fields, digits: Array.from(fields.optional, hashPath).join(""), inRecords };
}

const declarations = new WeakMap<Schema, Declaration>();

/** The warm-up of isolated code calls this with the JSON Schema, so that calls spend no steps on it. */
export function getDeclaration(schema: Schema, json?: unknown): Declaration {
  let found = declarations.get(schema);
  if (found === undefined) {
    found = toDeclaration(json ?? toJsonSchema(schema), schema["~standard"].vendor === "arktype");
    declarations.set(schema, found);
  }
  return found;
}

/** The latest start of a fingerprint. A loop that schedules calls often gives each the same defaults. */
const latest = { optional: undefined as unknown, joined: "", time: 0, start: "" };

/**
 * Returns a fingerprint without its stamp.
 * @param readTime the time, if the schema has read the clock
 */
export function toFingerprint({ optional, digits }: Declaration, found: Differences, readTime?: number): string {
  let fingerprint = UNCHANGED;
  if (found.added ?? found.changed ?? readTime !== undefined) {
    const time = (readTime ?? -1) + 1;
    const paths = found.added ? keys(found.added) : [];
    const joined = joinDifferences(found, paths);
    if (joined !== latest.joined || optional !== latest.optional || time !== latest.time) {
      fingerprint = hashDifferences(joined) + toDigits(time / 2 ** 24) + toDigits(time);
      for (let at = paths.length; at--;)
        if (!optional.has(paths[at] as string)) fingerprint += hashPath(paths[at] as string);
      latest.optional = optional;
      latest.joined = joined;
      latest.time = time;
      latest.start = fingerprint;
    }
    fingerprint = latest.start;
  }
  if (found.undeclared) for (const path of found.undeclared) fingerprint += hashPath(`?${path}`);
  return fingerprint + digits;
}

/** Returns the time that the schema has read; undefined if it has read none. */
export function readFingerprintTime(fingerprint: string): number | undefined {
  if (!fingerprint.startsWith(CHANGED)) return undefined;
  const time = Array.from(fingerprint.slice(HASH_END, TIME_END)).reduce(
    (sum, each) => 4 * sum + DIGITS.indexOf(each),
    0,
  );
  return time > 0 ? time - 1 : undefined;
}

function hasPath(fingerprint: string, path: string): boolean {
  const [digits, start] = [hashPath(path), fingerprint.startsWith(CHANGED) ? TIME_END : 1];
  let at = fingerprint.indexOf(digits, start);
  while (at >= 0 && (at - start) % PATH_DIGITS > 0) at = fingerprint.indexOf(digits, at + 1);
  return at >= 0;
}

/** Whether a path matches a declared one, in which `*` stands for the key of a record. A key may contain dots. */
function matchesPath(declared: string, path: string): boolean {
  const parts = declared.split(".*");
  const last = parts.pop() as string;
  let end = 0;
  for (const part of parts) {
    const at = path.indexOf(`${part}.`, end);
    if (at < 0 || (end === 0 && at > 0)) return false;
    end = at + part.length + 1;
  }
  return path.slice(end).endsWith(last);
}

/** The place in the declared fields to which the start of a path leads. */
interface Position {
  readonly start: string;
  readonly level: Level;
  readonly isKey: boolean;
  /** Whether it leads through a further key at which the schema recurs. */
  readonly isInRepeat: boolean;
  /** The positions one name further, which the paths in a tree share. A boolean is the answer for all paths below. */
  readonly next: Record<string, Position | boolean>;
}

function follow({ start, level, isKey, isInRepeat }: Position, name: string, unknown: Set<string>): Position | boolean {
  if (!isKey && unknown.has(start)) return false;
  const field = level.fields[name] ?? level.repeats?.fields[name];
  const inner = field ?? level.rest ?? level.further ?? level.repeats?.rest ?? level.repeats?.further;
  // A key may contain dots, but `*` stands for a whole one. In a repeat, another variant's field can hide a record.
  if (!inner && (!isKey || start.endsWith(".*"))) return isInRepeat;
  if (inner?.repeats && inner === level.further) isInRepeat = true;
  return { start: `${start}.${name}`, level: inner ?? level, isKey: !field, isInRepeat, next: create(null) };
}

/**
 * Whether one of the paths that a fingerprint lacks is still no new field, and lies in none. It then names an entry of a
 * record, whose key is data, or a field that a recursive schema has declared further up.
 */
function hasOldField(top: Level, unknown: Set<string>, fingerprint: string): boolean {
  const root: Position = { start: "", level: top, isKey: false, isInRepeat: false, next: create(null) };
  const isDeclared: Record<string, boolean> = {};
  for (const path of unknown) {
    const names = path.split(".");
    let end: Position | boolean = root;
    for (let at = 1; at < names.length && typeof end === "object"; at++)
      end = end.next[names[at] as string] ??= follow(end, names[at] as string, unknown);
    if (typeof end === "object")
      end = end.isKey || (isDeclared[end.level.path] ??= hasPath(fingerprint, end.level.path));
    if (end) return true;
  }
  return false;
}

/** Whether a path lies directly in an added object that the earlier schema did not name. */
function hasNewParent(path: string, { added }: Differences, fingerprint: string): boolean {
  const parent = path.slice(0, path.lastIndexOf("."));
  return added?.[parent] !== undefined && !hasPath(fingerprint, parent);
}

/** Returns how a schema departs from the fingerprint of an input; undefined if it reads the input as before. */
export function findDeparture(declaration: Declaration, found: Differences, fingerprint: string): string | undefined {
  for (const path of found.undeclared ?? [])
    if (!hasPath(fingerprint, `?${path}`)) return `would ignore the field ${JSON.stringify(path.slice(1, 81))} of`;
  let inRecords: string[] | undefined;
  const isKnown = (path: string): boolean =>
    hasPath(fingerprint, path) ||
    (inRecords ??= declaration.inRecords.filter((each) => hasPath(fingerprint, each))).some(
      (each) => matchesPath(each, path) && !hasNewParent(path, found, fingerprint),
    );
  const paths = keys(found.added ?? {});
  const known = paths.filter(isKnown);
  if (declaration.top && known.length < paths.length) {
    const unknown = new Set(paths);
    for (const path of known) unknown.delete(path);
    if (hasOldField(declaration.top, unknown, fingerprint)) return "would change";
  }
  const joined = joinDifferences(found, known);
  const isSame = fingerprint.startsWith(UNCHANGED) ? joined === "|" : fingerprint.startsWith(hashDifferences(joined));
  return isSame ? undefined : "would change";
}
