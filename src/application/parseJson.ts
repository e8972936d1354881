/**
 * Parses untrusted JSON. Rejects numbers with more digits than a double preserves, and nesting so deep that recursive
 * functions would fail.
 */
import { findRepeatedName, parseJsonText } from "../../base/jsonText.ts";
import { err, ok, type Result } from "../../base/result.ts";

/**
 * Maximum nesting of arrays and objects: the 100 levels that applications accept, plus the envelope `{"operations":
 * [...]}`.
 */
const DEPTH_MAX = 101;

export const NOT_JSON = "is not JSON";

/**
 * Reads JSON that a user has written. It gives the value that the text has, or refuses the text. An error is the end of
 * a sentence whose subject the caller adds, such as "the body".
 * @param firstLine the number of the text's first line in its file
 */
export function parseStrictJson(text: string, firstLine = 1): Result<unknown, string> {
  const parsed = parseJson(text);
  const repeated = parsed.ok ? findRepeatedName(text, firstLine) : undefined;
  return repeated === undefined ? parsed : err(repeated.message);
}

/** Error for a number that a double cannot keep. The message has no subject: the caller prefixes the file's name. */
export class InexactNumber extends SyntaxError {}

/**
 * Is as strict as {@link parseStrictJson}, but allows any nesting, since a file such as a proof wraps values of the full
 * depth. Throws SyntaxError, RepeatedName or {@link InexactNumber}.
 */
export function parseJsonFile(text: string): unknown {
  const value = parseJsonText(text);
  requireExactNumbers(text);
  return value;
}

export function requireExactNumbers(text: string): void {
  const loss = findLossyJson(text, Infinity);
  if (loss !== undefined) throw new InexactNumber(loss);
}

/** Parses a transaction's payload. It allows repeated names, because the rules of the block decide about those. */
export function parseJson(text: string): Result<unknown, string> {
  const fault = findLossyJson(text);
  if (fault !== undefined) return err(fault);
  try {
    return ok(JSON.parse(text) as unknown);
  } catch {
    return err(NOT_JSON);
  }
}

/**
 * Whether JSON text has at most `depthMax` levels, and only numbers of a few digits without an exponent. The node answers
 * isolated code with this function, so its results belong to rules 9.
 */
export function isSimpleJson(text: string, depthMax: number): boolean {
  return findLossyJson(text, depthMax, () => "") === undefined;
}

/**
 * Scans JSON text for inexact numbers and excessive nesting, without parsing it.
 * @param findLost judges the long numbers
 */
export function findLossyJson(text: string, depthMax = DEPTH_MAX, findLost = findInexactNumber): string | undefined {
  let depth = 0;
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code === QUOTE) at = findStringEnd(text, at);
    else if (code === OPEN_ARRAY || code === OPEN_OBJECT) {
      if (++depth > depthMax) return `is nested deeper than ${depthMax} levels`;
    } else if (code === CLOSE_ARRAY || code === CLOSE_OBJECT) depth--;
    else if (isDigit(code)) {
      const end = findDigitsEnd(text, at);
      const isShort = end - at <= SAFE_DIGITS && (text.charCodeAt(end) | LOWER_CASE) !== EXPONENT;
      const lost = isShort ? undefined : findLost(text, at);
      if (lost !== undefined) return `has the number ${lost}, which cannot be kept exactly: write it as text`;
      at = end - 1;
    }
  }
  return undefined;
}

const [QUOTE, BACKSLASH, OPEN_ARRAY, CLOSE_ARRAY, OPEN_OBJECT, CLOSE_OBJECT] = [0x22, 0x5c, 0x5b, 0x5d, 0x7b, 0x7d];
const [ZERO, NINE, DOT, EXPONENT, LOWER_CASE] = [0x30, 0x39, 0x2e, 0x65, 0x20];

/** Returns the index of the quote that ends a JSON string, or the text's length if there is none. */
function findStringEnd(text: string, start: number): number {
  for (let end = text.indexOf('"', start + 1); end !== -1; end = text.indexOf('"', end + 1)) {
    let first = end;
    while (text.charCodeAt(first - 1) === BACKSLASH) first--;
    if ((end - first) % 2 === 0) return end;
  }
  return text.length;
}

function isDigit(code: number): boolean {
  return code >= ZERO && code <= NINE;
}

function findDigitsEnd(text: string, start: number): number {
  let end = start + 1;
  while (isDigit(text.charCodeAt(end)) || text.charCodeAt(end) === DOT) end++;
  return end;
}

/** Number of decimal digits that a double always preserves, within its range. */
const SAFE_DIGITS = 15;
/** The smallest normal double. Smaller numbers lose precision. */
const NORMAL_MIN = 2 ** -1022;
/** The highest precision that `toPrecision` accepts. */
const DIGITS_MAX = 100;
const DISPLAY_LENGTH_MAX = 40;

/**
 * Returns the number literal at an offset if a double cannot preserve its digits. So 9007199254740993 is inexact, but
 * not 0.10000000000000001, which is how some languages write 0.1.
 */
function findInexactNumber(text: string, at: number): string | undefined {
  const number = /[\d.]+(?:e[+-]?\d+)?/iy;
  number.lastIndex = at;
  const [literal = ""] = number.exec(text) ?? [];
  const value = Number(literal);
  if (literal.length <= SAFE_DIGITS && value >= NORMAL_MIN && value < Number.POSITIVE_INFINITY) return undefined;
  const digits = normalizeDigits(literal);
  const count = Math.max(1, literal.replace(/e.*|\./gi, "").replace(/^0+/, "").length);
  // Also compare with `String(value)`, whose digits can differ from those of `toPrecision` next to a power of two.
  const isKept =
    digits === normalizeDigits(String(value)) ||
    (count <= DIGITS_MAX && digits === normalizeDigits(value.toPrecision(count)));
  if (isKept) return undefined;
  return literal.length > DISPLAY_LENGTH_MAX ? `${literal.slice(0, DISPLAY_LENGTH_MAX)}...` : literal;
}

/** Normalizes a number to its significant digits and exponent: `1234e-2` for 12.340. */
function normalizeDigits(number: string): string {
  const [, whole = "", fraction = "", exponent = "0"] = /^(\d+)(?:\.(\d*))?(?:e([+-]?\d+))?$/i.exec(number) ?? [];
  const all = (whole + fraction).replace(/^0+/, "");
  const digits = all.replace(/(?<!0)0+$/, "");
  return digits === "" ? "0" : `${digits}e${Number(exponent) - fraction.length + all.length - digits.length}`;
}
