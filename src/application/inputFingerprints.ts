/**
 * Waiting work may run only if its handler gets the value that it would have got at the beginning. The one exception is a
 * field that the earlier schema did not have, and that nobody has sent. The earlier schema is gone by then, so the work
 * stores a fingerprint of that value. The input is stored anyway, so the fingerprint covers only the differences from it.
 *
 *     0 PATH...             the schema has returned the input as it is
 *     1 HASH TIME PATH...   the hash of the differences, and the time at which the schema has run
 *
 * All are digits of base 4. Each PATH is the hash of a field that the schema fills in, leaves optional or passes on unread.
 */
import { type DeclaredFields, type JsonSchema, listDeclaredFields, listUndeclaredFields } from "./declaredFields.ts";
import { DEPTH_MAX, findNonJsonValueAt, isPlainObject } from "./json.ts";
import { sha256 } from "./saltedHash.ts";
import { type Schema, toJsonSchema } from "./schema.ts";
import { stringifyOutput } from "./unknownFields.ts";

const HASH_DIGITS = 16;
const TIME_DIGITS = 22;
const PATH_DIGITS = 12;
const HASH_END = 1 + HASH_DIGITS;
const TIME_END = HASH_END + TIME_DIGITS;

const { isArray } = Array;
const { hasOwn, keys } = Object;
const { isFinite } = Number;

type Fields = Readonly<Record<string, unknown>>;

/** Says how a schema's output differs from its input. */
interface Differences {
  readonly input: unknown;
  /** The values of the fields that only the output has, by path. */
  readonly added: Record<string, unknown[]>;
  /** For each other field that differs, its place in lists and its value in the output, by path. */
  readonly changed: Record<string, unknown[]>;
  isEmpty: boolean;
  /** Whether JSON can represent the input. The comparison finds that out, which saves a second pass over the input. */
  isJson: boolean;
}

const isRecord = (value: unknown): value is Fields =>
  typeof value === "object" && value !== null && !isArray(value) && isPlainObject(value);
const toComparable = (value: unknown): unknown =>
  typeof value === "string" || isFinite(value) ? value : [value === undefined ? 0 : stringifyOutput(value)];

/** Compares an input with a schema's output. It counts towards the steps of calls, so its loops are kept short. */
export function findDifferences(input: unknown, output: unknown): Differences {
  const found: Differences = { input, added: {}, changed: {}, isEmpty: true, isJson: true };
  if (input !== output) compare(found, input as never, output as never, "", 0, 1);
  return found;
}

/** @param place the indexes of the value in the lists around it, as one number */
function compare(found: Differences, sent: never, read: never, path: string, place: number, depth: number): void {
  const isPlain = (sent as Fields)?.constructor === Object && (read as Fields)?.constructor === Object;
  if (depth < DEPTH_MAX && (isPlain || (isRecord(sent) && isRecord(read)))) {
    const names = keys({ ...(sent as Fields), ...(read as Fields) });
    for (let at = names.length, name; at--;) {
      if (sent[(name = names[at] as string)] === read[name]) continue;
      const value = hasOwn(read, name) ? read[name] : undefined;
      if (sent[name] === undefined || !hasOwn(sent, name)) noteAddition(found, value, `${path}.${name}`, depth);
      else compare(found, sent[name], value as never, `${path}.${name}`, place, depth + 1);
    }
  } else if (depth < DEPTH_MAX && isArray(sent) && isArray(read) && (sent as []).length === (read as []).length) {
    const first = place * 0x1_0000;
    for (let at = (sent as unknown[]).length, each; at--;)
      if ((each = sent[at] ?? null) !== read[at]) compare(found, each as never, read[at], path, first + at, depth + 1);
  } else {
    if (typeof sent !== "string" && !isFinite(sent) && findNonJsonValueAt(sent, depth)) found.isJson = false;
    found.isEmpty = false;
    (found.changed[path] ??= []).push(place, toComparable(read));
  }
}

function noteAddition(found: Differences, value: unknown, path: string, depth: number): void {
  if (value === undefined) return;
  found.isEmpty = false;
  const hasFields = typeof value === "object" && depth < DEPTH_MAX && isRecord(value);
  (found.added[path] ??= []).push(hasFields ? [] : toComparable(value));
  if (hasFields) for (const name in value) noteAddition(found, value[name], `${path}.${name}`, depth + 1);
}

const toDigits = (number: number, length: number): string => number.toString(4).padStart(length, "0");

/** Hashes with FNV-1a, because a call of `sha256` costs as many steps as several paths do. */
function hashPath(path: string): string {
  let hash = 0x81_1c_9d_c5;
  for (let at = 0; at < path.length; at++) hash = Math.imul(hash ^ path.charCodeAt(at), 0x01_00_01_93);
  return toDigits(((hash >>> 24) ^ hash) & 0xff_ff_ff, PATH_DIGITS);
}

/** @param paths the added fields that count */
function hashDifferences({ added, changed }: Differences, paths: string[]): string {
  const changedPaths = keys(changed);
  if (paths.length + changedPaths.length === 0) return "0";
  const text = JSON.stringify(added, paths.sort()) + JSON.stringify(changed, changedPaths.sort());
  return `1${toDigits(Number.parseInt(sha256(text).slice(0, HASH_DIGITS / 2), 16), HASH_DIGITS)}`;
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

export function toFingerprint({ optional, loose, digits }: Declaration, found: Differences, time: number): string {
  let fingerprint = "0";
  if (!found.isEmpty) {
    const paths = keys(found.added);
    fingerprint = hashDifferences(found, paths) + toDigits(time, TIME_DIGITS);
    for (const path of paths) if (!optional.has(path)) fingerprint += hashPath(path);
  }
  if (loose) for (const path of listUndeclaredFields(found.input, loose)) fingerprint += hashPath(`?${path}`);
  return fingerprint + digits;
}

/** Returns the time at which the schema has run; undefined if it has changed nothing. */
export function readFingerprintTime(fingerprint: string): number | undefined {
  return fingerprint.startsWith("1") ? Number.parseInt(fingerprint.slice(HASH_END, TIME_END), 4) : undefined;
}

function hasPath(fingerprint: string, path: string): boolean {
  const [digits, start] = [hashPath(path), fingerprint.startsWith("1") ? TIME_END : 1];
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

/** Returns how a schema departs from the fingerprint of an input; undefined if it reads the input as before. */
export function findDeparture(declaration: Declaration, found: Differences, fingerprint: string): string | undefined {
  const { loose } = declaration;
  if (loose)
    for (const path of listUndeclaredFields(found.input, loose))
      if (!hasPath(fingerprint, `?${path}`)) return `would ignore the field ${JSON.stringify(path.slice(1, 81))} of`;
  const paths = found.isEmpty
    ? undefined
    : keys(found.added).filter(
        (path) =>
          hasPath(fingerprint, path) ||
          declaration.inRecords.some((each) => matchesPath(each, path) && hasPath(fingerprint, each)),
      );
  return fingerprint.startsWith(paths ? hashDifferences(found, paths) : "0") ? undefined : "would change";
}
