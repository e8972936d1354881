/**
 * The fingerprint that waiting work stores beside its input:
 *
 *     MARK HASH [TIME] STAMP
 *
 * HASH is that of the schema's whole output. TIME is when the schema gave that output, if it may depend on the clock. STAMP
 * names the code that has stored the work. The digits are the four kinds of whitespace, because the chain keeps only a
 * payload for a call, and all its readers skip them.
 */
import { DEPTH_MAX, isPlainObject } from "./json.ts";
import { sha256 } from "./saltedHash.ts";
import { isSurelyJson } from "./shortcuts.ts";

const DIGITS = " \t\n\r";
/** The fingerprints of release 0.8.0 begin with another digit. Only the trial of an upgrade checks their work. */
const MARK = "\n";
/** Length of a hash, a time and a stamp, each of which has 48 bits. */
const PART_DIGITS = 24;
const HASH_END = MARK.length + PART_DIGITS;
/** The stamp of code without a number, whose work is always checked. */
export const NO_STAMP = " ".repeat(PART_DIGITS);

/** The four digits of each byte. */
const BYTES = Array.from({ length: 256 }, (_, byte) => [6, 4, 2, 0].map((bit) => DIGITS[(byte >> bit) & 3]).join(""));

/** Writes the lowest 24 bits of a number. */
const write24Bits = (bits: number): string =>
  `${BYTES[(bits >> 16) & 255]}${BYTES[(bits >> 8) & 255]}${BYTES[bits & 255]}`;

export const write48Bits = (number: number): string => write24Bits(number / 2 ** 24) + write24Bits(number);

/** Begins the JSON form of a value that JSON lacks. */
const TAG = "\0";

/** Gives a value a form that JSON keeps whole. Throws if its content is hidden, as in a function or a private field. */
function toComparable(value: unknown, depth: number): unknown {
  if (typeof value === "bigint" || (typeof value === "number" && !Number.isFinite(value))) return [TAG, `${value}`];
  if (typeof value === "function" || typeof value === "symbol" || depth > DEPTH_MAX) throw new TypeError();
  if (typeof value !== "object" || value === null) return value;
  const convert = (each: unknown): unknown => toComparable(each, depth + 1);
  if (Array.isArray(value)) return value.map(convert);
  if (value instanceof Uint8Array) return [TAG, "bytes", value.join()];
  if (value instanceof Set) return [TAG, "set", [...value].map(convert)];
  if (value instanceof Map) return [TAG, "map", [...value].map(convert)];
  if ("toJSON" in value && typeof value.toJSON === "function") return [TAG, "object", convert(value.toJSON())];
  if (!isPlainObject(value)) throw new TypeError();
  return Object.fromEntries(Object.entries(value).map(([name, each]) => [name, convert(each)]));
}

/** Returns the start of the fingerprint of a schema's output; undefined if that cannot be compared. */
export function hashOutput(output: unknown): string | undefined {
  try {
    const text = JSON.stringify(isSurelyJson(output) ? output : toComparable(output, 0)) as string | undefined;
    return MARK + write48Bits(Number.parseInt(sha256(text ?? "").slice(0, 12), 16));
  } catch {
    return undefined;
  }
}

export const isFingerprint = (text: string | undefined): text is string => text?.[0] === MARK;

/** Returns the time at which the schema gave the hashed output; undefined if the clock has had no part in that. */
export function readFingerprintTime(fingerprint: string): number | undefined {
  const digits = fingerprint.slice(HASH_END, -PART_DIGITS);
  return digits === "" ? undefined : Array.from(digits).reduce((sum, each) => 4 * sum + DIGITS.indexOf(each), 0);
}

/** Returns the whitespace with which the payload of a call ends. */
export function readCallFingerprint(payload: string): string | undefined {
  return payload.slice(payload.lastIndexOf("}") + 1) || undefined;
}
