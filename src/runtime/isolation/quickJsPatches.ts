/**
 * Patches bugs in the QuickJS binaries that JavaScript cannot work around. The chain's rules pin the hash of each result,
 * so the patches of a released runtime never change. `wasm2wat` of WABT shows the functions and locals that they name.
 */
import { FIRST_RUNTIME, NEWEST_RUNTIME, type Runtime } from "../../../chain/execution/runtimes.ts";
import {
  type Code,
  encodeCode,
  encodeSignedLeb,
  encodeUnsignedLeb,
  MISCELLANEOUS,
  OP,
  prefixWithSize,
  SECTION,
  TYPE,
  WasmSections,
} from "./wasmFormat.ts";

interface Patch {
  /** Index of the function, counted with the imported ones. */
  readonly function: number;
  /** Bytes that occur exactly once in the function. */
  readonly after: Code;
  readonly insert: Code;
}

const IMPORTED_FUNCTIONS = 12;
/** The tags of the two ways to store a text: in one piece, or as a *rope*, which is a tree of joined pieces. */
const [FLAT_TAG, ROPE_TAG] = [-7, -6];
const [EQUAL, OR, I64_SHIFT_RIGHT, I64_WRAP] = [0x46, 0x72, 0x88, 0xa7];

const get = (local: number): Code => [OP.localGet, local];
const constant = (value: number): Code => [OP.i32Const, encodeSignedLeb(value)];
const call = (index: number, ...given: Code[]): Code => [given, OP.call, encodeUnsignedLeb(index)];
const isText = (tag: Code): Code => [tag, constant(-FLAT_TAG), OP.add, constant(2), OP.less];
/** The start of a function whose locals are all i32. */
const declareLocals = (count: number): Code => [1, count, TYPE.i32];

/**
 * `js_bigint_float64_cmp` ignores the sign if the exponents differ, so that `-5n < -100.5` is true. The patch lets the
 * sign, in local 3, flip the condition of `exponent < other ? -1 : 1`.
 */
const BIGINT_SIGN = {
  after: [constant(-1), constant(1), get(0), get(2), OP.lessSigned],
  insert: [get(3), OP.xor],
};

/**
 * `js_eq_slow` compares two texts only if their tags, in locals 1 and 7, are equal. So a rope is never `==` to a flat
 * text. The patch accepts any two tags of texts.
 */
const ROPE_EQUALITY: Patch = {
  function: 127,
  after: [get(1), get(7), EQUAL],
  insert: [isText(get(1)), isText(get(7)), OP.and, OR],
};

/**
 * `js_relational_slow` rounds a rope to a double before it compares it with a BigInt. Once two texts are ruled out, the
 * patch turns the tag of a rope, in local 1 or 6, into that of a flat text. The code behind that test reads both kinds.
 */
const ROPE_BESIDE_BIGINT: Patch = {
  function: 128,
  after: [OP.block, TYPE.none, constant(1), get(1), OP.shiftLeft],
  insert: [1, 6].map((tag) => [get(tag), get(tag), constant(ROPE_TAG), EQUAL, OP.subtract, OP.localSet, tag]),
};

const [FREE_VALUE, TO_OBJECT, COPY_DATA_PROPERTIES] = [40, 106, 135];

/**
 * `JS_CopyDataProperties` skips a source that is no object, so that `{ ..."ab" }` is empty. For a text, in local 2, the
 * patch calls the function again with the text's wrapper object.
 */
const SPREAD_TEXT: Patch = {
  function: COPY_DATA_PROPERTIES,
  after: declareLocals(11),
  insert: [
    [isText([get(2), OP.i64Const, 32, I64_SHIFT_RIGHT, I64_WRAP]), OP.if, TYPE.none],
    [call(TO_OBJECT, get(0), get(2)), OP.localSet, 2],
    call(COPY_DATA_PROPERTIES, [0, 1, 2, 3, 4].map(get)),
    [call(FREE_VALUE, get(0), get(2)), OP.return, OP.end],
  ],
};

/**
 * `js_random_bytes` draws the key of all hash tables, and the node gives it no entropy. The hash multiplies by the key,
 * so with a key of zeros many texts and numbers would collide. The patch fills the key with a fixed byte.
 */
const HASH_KEY: Patch = {
  function: 582,
  after: declareLocals(1),
  insert: [get(1), constant(0xa7), get(2), OP.miscellaneous, MISCELLANEOUS.memoryFill, 0, constant(0), OP.return],
};

const PATCHES: Readonly<Record<string, readonly Patch[]>> = {
  [FIRST_RUNTIME.release]: [{ function: 370, ...BIGINT_SIGN }],
  [NEWEST_RUNTIME.release]: [
    { function: 385, ...BIGINT_SIGN },
    ROPE_EQUALITY,
    ROPE_BESIDE_BIGINT,
    SPREAD_TEXT,
    HASH_KEY,
  ],
};

/** Throws if the place of a patch is not found exactly once. */
export function applyPatches(binary: Uint8Array, { release }: Runtime): Uint8Array {
  const sections = new WasmSections(binary);
  const bodies = sections.read(SECTION.code, (reader) => reader.take());
  for (const patch of PATCHES[release] ?? []) {
    const body = Buffer.from(bodies[patch.function - IMPORTED_FUNCTIONS] ?? []);
    const after = encodeCode(patch.after);
    const start = body.indexOf(after);
    if (start < 0 || start !== body.lastIndexOf(after))
      throw new Error(`function ${patch.function} of quickjs-wasi ${release} has no single place for its patch`);
    const end = start + after.length;
    bodies[patch.function - IMPORTED_FUNCTIONS] = encodeCode([body.subarray(0, end), patch.insert, body.subarray(end)]);
  }
  sections.replace(SECTION.code, bodies.map(prefixWithSize));
  return sections.encode();
}
