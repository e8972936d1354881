/**
 * Generates unusual payloads that any client could submit: JSON at the limits of parsers, printers and databases, and
 * bytes that are not JSON. JSON is written as text, because `JSON.stringify` cannot produce most of it.
 */
import { concatBytes, utf8 } from "../../../base/bytes.ts";
import { OPERATIONS_MAX } from "../../../src/application/json.ts";
import { encodeKvPayload, KV_LIMITS, type Operation } from "../../../src/kv/kvPayload.ts";
import type { SeededRandom } from "../world/seededRandom.ts";

/** Strings with special meaning in JavaScript, SQL, HTML, URLs, event streams or terminals. */
const SPECIAL_STRINGS = [
  ..."__proto__ constructor toJSON toString valueOf length then ok key value events base64url sealed . ..".split(" "),
  "",
  " ",
  "\0",
  "a\0b",
  "\\u0000",
  "\\\0",
  "\ud800",
  "\udc00\ud800",
  "\ufeffa",
  "\uffff",
  "\u{10ffff}",
  "\u202eabc",
  "\u2028",
  "\x1b[2J\x1b]0;title\x07",
  "\x1b[31m",
  "\u009b2J\x7f",
  "\r\n\ndata: {}\n\n",
  "'\"`; --",
  "{NULL,\\}",
  "$&$1",
  "%/?#%zz",
  "<img src=x>",
] as const;

/** Characters that are repeated to build long strings. Most of them expand when escaped. */
const FILLER_CHARACTERS = ["a", " ", "\0", "\x7f", "\\", '"', "\n", "\ud800", "\u0301", "\u{1f600}"] as const;

/** JSON literals at the limits of doubles, 64-bit integers and `Date`, and literals that grow when serialized again. */
const LITERALS = [
  ..."null true 0 -0 1e20 1e21 1e308 1e999 -1e999 5e-324 1e-999 0.10000000000000000001".split(" "),
  ..."253402300800000 8640000000000001 9007199254740991 -9007199254740991 9007199254740993".split(" "),
  "9223372036854775808",
] as const;

/** JSON nesting depths around the limits of applications, of SQLite and of call stacks. */
const DEPTHS = [20, 90, 97, 98, 99, 100, 101, 999, 1_001, 3_000, 10_000, 100_000] as const;

const NOT_UTF8 = [[0xff], [0xc0, 0x80], [0xed, 0xa0, 0x80], [0xf0, 0x9f]] as const;

/**
 * Generates an unusual transaction payload of at most `maxBytes`.
 * @param names operation names of the application, which most payloads then use
 */
export function drawExtremePayload(random: SeededRandom, maxBytes: number, names: readonly string[] = []): Uint8Array {
  const drawOperation = (room: number): string => {
    const name = JSON.stringify(
      names.length > 0 && random.chance(0.7) ? random.pick(names) : drawExtremeText(random, room / 2),
    );
    return `{${name}:${drawExtremeJson(random, room - utf8(name).length - 3)}}`;
  };
  const drawOperations = (): string => {
    const count = Math.min(random.pick([0, 1, 2, OPERATIONS_MAX, OPERATIONS_MAX + 1]), maxBytes >> 4);
    return `[${Array.from({ length: count }, () => drawOperation((maxBytes - 2) / count - 1)).join()}]`;
  };
  if (random.chance(0.5)) return utf8(drawOperation(maxBytes)).slice(0, maxBytes);
  const draw = random.pick([
    () => utf8(drawOperations()),
    () => utf8(drawKvLookalikeJson(random)),
    () => utf8(drawExtremeJson(random, maxBytes)),
    () => utf8(`\ufeff\r\n${drawOperation(maxBytes - 7)}\n\n`),
    () => concatBytes(utf8('{"a":"'), Uint8Array.from(random.pick(NOT_UTF8)), utf8('"}')),
    () => drawExtremeBytes(random, maxBytes),
    () => drawExtremeKvPayload(random, maxBytes),
  ]);
  return draw().slice(0, maxBytes);
}

/**
 * Draws JSON that has the field names of a key-value operation but arbitrary values, so that readers may mistake it for
 * one.
 */
export function drawKvLookalikeJson(random: SeededRandom): string {
  const drawField = (): string => {
    const json = random.pick([drawExtremeJson(random, 40), drawJsonString(random, 40), '"\\ud800"', '{"toString":0}']);
    return random.chance(0.3) ? `{"base64url":${json}}` : json;
  };
  const fields = ["key", "value", "expectedVersion"].map((name) => `"${name}":${drawField()}`);
  return `{"${random.pick(["put", "delete", "compareAndSet"])}":{${fields.join()}}}`;
}

/** Draws valid JSON text of at most `maxBytes`, or "0" if nothing else fits. */
export function drawExtremeJson(random: SeededRandom, maxBytes: number): string {
  const draw = random.pick([
    drawJsonLiteral,
    drawJsonString,
    drawDeeplyNestedJson,
    drawDeeplyNestedJson,
    drawJsonArray,
    drawJsonObject,
    drawJsonObject,
  ]);
  const text = maxBytes < 2 ? "0" : draw(random, Math.floor(maxBytes));
  return utf8(text).length <= maxBytes ? text : "0";
}

function drawJsonLiteral(random: SeededRandom): string {
  return random.pick(LITERALS);
}

function drawJsonString(random: SeededRandom, maxBytes: number): string {
  return JSON.stringify(drawExtremeText(random, maxBytes - 2));
}

function drawDeeplyNestedJson(random: SeededRandom, maxBytes: number): string {
  const [open, close] = random.chance(0.6) ? ["[", "]"] : [`{${JSON.stringify(random.pick(SPECIAL_STRINGS))}:`, "}"];
  const levelBytes = utf8(open).length + 1;
  const depth = Math.min(random.pick(DEPTHS), Math.floor((maxBytes - 1) / levelBytes));
  const inner = random.chance(0.5) ? "0" : drawExtremeJson(random, maxBytes - depth * levelBytes);
  return open.repeat(depth) + inner + close.repeat(depth);
}

function drawJsonArray(random: SeededRandom, maxBytes: number): string {
  const item = random.pick(["[]", "{}", "1e20", drawExtremeJson(random, Math.min(40, maxBytes - 2))]);
  const count = Math.floor(drawSize(random, maxBytes - 2) / (utf8(item).length + 1));
  return `[${`,${item}`.repeat(count).slice(1)}]`;
}

/** Draws a JSON object with either a few extreme members, whose names may repeat, or very many ordinary ones. */
function drawJsonObject(random: SeededRandom, maxBytes: number): string {
  if (random.chance(0.2))
    return `{${Array.from({ length: drawSize(random, maxBytes) / 12 }, (_, at) => `"f${at}":0`).join()}}`;
  const count = random.integer(1, 4);
  const room = (maxBytes - 2) / count / 2 - 1;
  return `{${Array.from({ length: count }, () => `${drawJsonString(random, room)}:${drawExtremeJson(random, room)}`).join()}}`;
}

/**
 * Draws a string, which may be ill-formed Unicode. Its JSON-escaped form has at most `maxBytes`, without the quotes.
 */
export function drawExtremeText(random: SeededRandom, maxBytes: number): string {
  const measure = (text: string): number => utf8(JSON.stringify(text)).length - 2;
  const word = random.pick(SPECIAL_STRINGS);
  if (random.chance(0.65) && measure(word) <= maxBytes) return word;
  const size = drawSize(random, maxBytes);
  // Also generate incompressible random text: databases compress indexed values, so only such text reaches their size
  // limits.
  if (random.chance(0.4)) return Array.from({ length: size }, () => random.below(36).toString(36)).join("");
  const filler = random.pick(FILLER_CHARACTERS);
  return filler.repeat(size / measure(filler));
}

/** Draws at most `maxBytes` bytes, which may be text. */
export function drawExtremeBytes(random: SeededRandom, maxBytes: number): Uint8Array {
  const length = drawSize(random, maxBytes);
  const draw = random.pick([
    () => utf8(drawExtremeText(random, maxBytes)),
    () => new Uint8Array(length).fill(random.pick([0, 1, 0x5b, 0x80, 0xff])),
    () => Uint8Array.from({ length }, () => random.below(0x20)),
    () => Uint8Array.from({ length }, () => random.below(0x100)),
  ]);
  return draw();
}

/** Maximum size of a key-value operation without its key and value, in bytes. */
const KV_OPERATION_BYTES = 32;

/** Draws a valid payload of the key-value application. It has at most `maxBytes`, if one operation fits. */
export function drawExtremeKvPayload(random: SeededRandom, maxBytes: number): Uint8Array {
  const count = Math.max(1, Math.min(random.pick([1, 1, 1, 3, KV_LIMITS.operations]), maxBytes >> 6));
  const room = maxBytes / count - KV_OPERATION_BYTES;
  const drawOperation = (): Operation => {
    const drawn = drawExtremeBytes(random, Math.min(room, KV_LIMITS.keyBytes));
    const key = drawn.length > 0 ? drawn : Uint8Array.of(0);
    if (random.chance(0.1)) return { kind: "delete", key };
    const value = drawExtremeBytes(random, Math.min(room - key.length, KV_LIMITS.valueBytes));
    if (!random.chance(0.2 / count)) return { kind: "put", key, value };
    return { kind: "compareAndSet", key, value, expectedVersion: random.pick([0, Number.MAX_SAFE_INTEGER]) };
  };
  return encodeKvPayload(Array.from({ length: count }, drawOperation));
}

function drawSize(random: SeededRandom, max: number): number {
  return Math.max(0, Math.floor(Math.min(max, random.pick([0, 1, 64, 1_000, 3_000, 10_000, max, max]))));
}
