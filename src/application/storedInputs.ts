/**
 * Keeps the input of waiting work (approval requests, scheduled calls and jobs) as it was approved or scheduled. The work
 * stores a fingerprint of how the schema has read its input, and code that reads the input differently ends the work.
 */
import type { NamedValue } from "./json.ts";
import { sha256 } from "./saltedHash.ts";
import { type Schema, validate, type ValidationResult } from "./schema.ts";
import { isSurelyKept } from "./shortcuts.ts";
import { dropUnknownFields, formatFieldNames, stringifyOutput } from "./unknownFields.ts";

/**
 * Only isolated code makes and checks fingerprints, because its file contains this library. Trusted code runs with the
 * library of each node, so it must compute the same results as earlier releases.
 */
export const library = { isIsolated: false };

/** The query by which the trial of an upgrade calls {@link answerInputQuery} for a list of {@link StoredInput}. */
export const INPUT_QUERY = "cairn.inputs";

export interface StoredInput {
  readonly kind: "request" | "call" | "job";
  /** The name of the operation or job. */
  readonly name: string;
  readonly input: unknown;
  readonly fingerprint?: string | undefined;
}

/** Says how a schema reads a stored input. */
interface InputReview {
  /** The reason why the schema refuses the input. */
  readonly problem?: string;
  /** The paths of the fields that the schema ignores. */
  readonly ignored?: readonly string[];
  /** The JSON of the input with the schema's changes to its fields; absent if there are none. */
  readonly changed?: string;
  /** The reason why the work would end without running. */
  readonly ends?: string | undefined;
}

/** The characters that JSON allows after a value. Each stands for one digit of a fingerprint, which is in base 4. */
const WHITESPACE = " \t\n\r";
const BYTE_DIGITS = 4;
const HASH_DIGITS = 16;
/**
 * Longest JSON of a scheduled call's input that gets a fingerprint. Checking a longer one could use up the steps in which
 * the files of earlier releases run that call.
 */
const CALL_INPUT_MAX = 1_024;

const isObject = (value: unknown): value is Record<string, unknown> => typeof value === "object" && value !== null;
const toDigits = (number: number, length: number): string => number.toString(4).padStart(length, "0").slice(-length);

/** Serializes a value in far fewer steps than `stringifyOutput` does; undefined if it contains a bigint or a cycle. */
function stringifyQuickly(value: unknown): string | undefined {
  try {
    return JSON.stringify(value);
  } catch {
    return undefined;
  }
}

/** Whether the output has every field of the input with the same value, and differs at most by defaults. */
function isUnchanged(sent: unknown, output: unknown): boolean {
  if (typeof sent !== "object" || typeof output !== "object" || !sent || !output) return false;
  if (Array.isArray(sent) ? (output as unknown[]).length !== sent.length : Array.isArray(output)) return false;
  for (const name in sent)
    if (sent[name as never] !== output[name as never] && !isUnchanged(sent[name as never], output[name as never]))
      return false;
  return true;
}

/** Returns an input with the values that the schema gives its fields. Defaults are left out, because nobody has sent them. */
function applyChanges(sent: unknown, output: unknown): unknown {
  if (sent === output || !isObject(sent) || !isObject(output)) return output;
  if (Array.isArray(output)) return output.map((each, at) => applyChanges(sent[at], each));
  if (Array.isArray(sent)) return output;
  const changed = { ...sent };
  for (const name in sent)
    if (output[name] !== sent[name] && Object.hasOwn(output, name) && output[name] !== undefined)
      changed[name] = applyChanges(sent[name], output[name]);
  return changed;
}

/** @param json the input as text, because both a schema and the search for ignored fields may change their argument */
function compareWithOutput(schema: Schema, json: string, read: ValidationResult): InputReview {
  if ("problem" in read) return read;
  if (stringifyQuickly(read.value) === json) return {};
  const sent: unknown = JSON.parse(json);
  if (isUnchanged(sent, read.value)) return {};
  const changed = stringifyOutput(applyChanges(sent, read.value))?.slice(1, -1) ?? json;
  const ignored = isSurelyKept(sent, read.value) ? [] : dropUnknownFields(schema, sent, read.value);
  return { ...(ignored.length > 0 && { ignored }), ...(changed !== json && { changed }) };
}

/**
 * A call needs its input for the check, for its operation, and to schedule its next run. One validation serves all three,
 * because each would count towards the call's steps.
 */
let latest: { schema: Schema; json: string; review: InputReview; read: ValidationResult | undefined } | undefined;

/** The input that has just passed its check. Its operation takes `read` once, instead of validating it again. */
export const checked: { input: unknown; schema: Schema | undefined; read: ValidationResult | undefined } = {
  input: undefined,
  schema: undefined,
  read: undefined,
};

/** @param parsed the value of `json`, if the schema may change it */
function readInput(schema: Schema, json: string, parsed?: unknown): InputReview {
  if (latest?.schema !== schema || latest.json !== json) {
    const read = validate(schema, parsed ?? JSON.parse(json));
    latest = { schema, json, read, review: compareWithOutput(schema, json, read) };
  }
  return latest.review;
}

/** Whether a schema accepts the input of new work. */
export function acceptsInput(schema: Schema, json: string): boolean {
  const isShared = library.isIsolated && json.length <= CALL_INPUT_MAX;
  return !("problem" in (isShared ? readInput(schema, json) : validate(schema, JSON.parse(json))));
}

/** A fingerprint has the version's lowest byte. It goes on with the number of ignored fields, and a hash of any changes. */
function toFingerprint({ ignored = [], changed }: InputReview, version: number): string {
  const hash = changed === undefined ? "" : toDigits(Number.parseInt(sha256(changed).slice(0, 8), 16), HASH_DIGITS);
  return toDigits(version, BYTE_DIGITS) + toDigits(Math.min(ignored.length, 255), BYTE_DIGITS) + hash;
}

/** Returns the member to store beside an input that the schema accepts; none in trusted code. */
export function makeFingerprint(schema: Schema, json: string, version: number): { readonly fingerprint?: string } {
  return library.isIsolated ? { fingerprint: toFingerprint(readInput(schema, json), version) } : {};
}

/**
 * Reads a stored input, and decides whether its work may run. No code may ignore a further field. Only a new version may
 * give a field another value, because its author converts the stored data on purpose.
 * @param schema undefined if the code lacks the operation or job
 * @param json the input as text, if the schema may change `stored.input`
 */
function reviewInput(schema: Schema | undefined, stored: StoredInput, version: number, json?: string): InputReview {
  const review = schema
    ? readInput(schema, json ?? JSON.stringify(stored.input), json && stored.input)
    : { problem: `the code has no ${stored.kind === "job" ? "job" : "operation"} ${stored.name}` };
  if (review.problem !== undefined) return { ...review, ends: "the present code refuses its input" };
  // Without a fingerprint, an ignored field may be one that no code has ever read.
  const { fingerprint } = stored;
  if (fingerprint === undefined || !library.isIsolated) return review;
  const { ignored = [] } = review;
  const ignoredBefore = Number.parseInt(fingerprint.slice(BYTE_DIGITS, 2 * BYTE_DIGITS), 4);
  if (Math.min(ignored.length, 255) > ignoredBefore)
    return { ...review, ends: `the present code would ignore ${formatFieldNames(ignored)} of its input` };
  const now = toFingerprint(review, version);
  const isChanged =
    fingerprint.startsWith(now.slice(0, BYTE_DIGITS)) &&
    fingerprint.slice(2 * BYTE_DIGITS) !== now.slice(2 * BYTE_DIGITS);
  return isChanged ? { ...review, ends: "the present code would change its input" } : review;
}

/** Answers {@link INPUT_QUERY} for one input. The answer also has the schema's whole output, with its defaults. */
export function answerInputQuery(schema: Schema | undefined, stored: StoredInput, version: number): object {
  const { changed: _, ...review } = reviewInput(schema, stored, version);
  const read = schema && validate(schema, stored.input);
  const json = read && "value" in read ? stringifyOutput(read.value) : undefined;
  return { ...review, output: (JSON.parse(json ?? "[]") as unknown[])[0] };
}

/** Returns why waiting work must end instead of running; undefined if it may run, and always in trusted code. */
export function findInputChange(schema: Schema | undefined, stored: StoredInput, version: number): string | undefined {
  return library.isIsolated ? reviewInput(schema, stored, version).ends : undefined;
}

/** Like {@link findInputChange}, for a scheduled call whose operation runs next. */
export function checkCallInput(
  schema: Schema | undefined,
  { name, value: input }: NamedValue,
  payload: string,
  version: number,
): string | undefined {
  const fingerprint = readCallFingerprint(payload);
  if (fingerprint === undefined) return undefined;
  const json = payload.slice(`{"${name}":`.length, payload.lastIndexOf("}"));
  const { ends } = reviewInput(schema, { kind: "call", name, input, fingerprint }, version, json);
  if (ends !== undefined || latest === undefined) return ends;
  Object.assign(checked, { input, schema, read: latest.read });
  latest.read = undefined;
  return undefined;
}

/**
 * Returns the payload of a scheduled call. The chain keeps nothing else for an application, so the fingerprint follows
 * the JSON as whitespace, which all readers and the code of earlier releases skip.
 */
export function toCallPayload(name: string, schema: Schema, json: string, version: number): string {
  const { fingerprint = "" } = json.length > CALL_INPUT_MAX ? {} : makeFingerprint(schema, json, version);
  let payload = `{"${name}":${json}}`;
  for (const digit of fingerprint) payload += WHITESPACE[Number(digit)];
  return payload;
}

export function readCallFingerprint(payload: string): string | undefined {
  let fingerprint = "";
  for (const each of payload.slice(payload.lastIndexOf("}") + 1)) fingerprint += WHITESPACE.indexOf(each);
  return fingerprint || undefined;
}
