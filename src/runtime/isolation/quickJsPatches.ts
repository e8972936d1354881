/**
 * Patches bugs in the QuickJS binaries that JavaScript cannot work around. The chain's rules pin the hash of each
 * result, so the patches of a released runtime never change. `wasm2wat` of WABT shows the functions and locals that
 * they name.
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
/** Opcodes that only the patches need. */
const [EQUAL, OR] = [0x46, 0x72];
const I64 = { store: 0x37, countOnes: 0x7b, add: 0x7c, shiftRight: 0x88, wrap: 0xa7, extend: 0xad };
const WORD_ALIGNMENT = 2;

const get = (local: number): Code => [OP.localGet, local];
const constant = (value: number): Code => [OP.i32Const, encodeSignedLeb(value)];
const call = (index: number, ...given: Code[]): Code => [given, OP.call, encodeUnsignedLeb(index)];
const offset = (at: Code, bytes: number): Code => [at, constant(bytes), OP.add];
const load = (at: Code, bytes: number): Code => [at, OP.firstLoad, WORD_ALIGNMENT, encodeUnsignedLeb(bytes)];
const takeHighWord = (value: Code): Code => [value, OP.i64Const, 32, I64.shiftRight, I64.wrap];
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
    [isText(takeHighWord(get(2))), OP.if, TYPE.none],
    [call(TO_OBJECT, get(0), get(2)), OP.localSet, 2],
    call(COPY_DATA_PROPERTIES, [0, 1, 2, 3, 4].map(get)),
    [call(FREE_VALUE, get(0), get(2)), OP.return, OP.end],
  ],
};

const PARSE_STATEMENT = 1029;
/** Offsets of `cur_func` in the state of the compiler, and of `scope_level` and `top_break` in that function. */
const FIELD = { compiledFunction: 96, scope: 124, enclosingStatement: 280 };

/**
 * `continue` in `for (let i …; …; …)` skips the instruction that gives the next round its own `i`, so that closures of
 * different rounds share it. The compiler notes for each loop which scopes a jump leaves. The patch notes the scope
 * around the loop, in local 10, as the compiler does for `for … of`.
 */
const SCOPE_AFTER_CONTINUE: Patch = {
  function: PARSE_STATEMENT,
  after: [get(3), load(offset(get(0), FIELD.compiledFunction), 0), OP.localTee, 4, load([], FIELD.scope)],
  insert: [OP.drop, get(10)],
};

const [PUSH_SCOPE, EMIT_LABEL, CLOSE_SCOPES] = [704, 714, 1107];
/** Makes the compiler, in local 0, emit the instruction that detaches a scope's variables from their closures. */
const leaveScope = (scope: Code): Code => call(CLOSE_SCOPES, get(0), scope, [scope, constant(1), OP.subtract]);

/**
 * An exception leaves blocks without detaching their variables, so the next round of a loop overwrites what closures
 * have captured. The patch makes `push_scope` leave a scope, in local 4, before entering it. It does so only within a
 * statement that can be jumped out of, as every loop is.
 */
const SCOPE_AFTER_THROW: Patch = {
  function: PUSH_SCOPE,
  after: [OP.i64Const, encodeSignedLeb(-1), I64.store, WORD_ALIGNMENT, 12],
  insert: [load(get(2), FIELD.enclosingStatement), OP.if, TYPE.none, leaveScope(get(4)), OP.end],
};

/** An exception jumps to `catch` behind the code of `push_scope`, so the variable of `catch` needs its own patch. */
const CATCH_AFTER_THROW: Patch = {
  function: PARSE_STATEMENT,
  after: [call(PUSH_SCOPE, get(0)), OP.drop, call(EMIT_LABEL, get(0), get(2))],
  insert: leaveScope(load(load(get(0), FIELD.compiledFunction), FIELD.scope)),
};

const MUL_POW_ROUND_TO_DOUBLE = 348;

/**
 * `js_dtoa` shortens a number while its rounded digits read back as the same number. Doubles lie twice as densely below
 * a power of two, so `2 ** -24` gets a digit too many. For such a mantissa, in local 23, the patch reads the digits in
 * local 21 back as the function does. It rounds them up if that gives a lower exponent than the one in local 18.
 */
const SHORTEST_DIGITS: Patch = {
  function: 357,
  after: [OP.end, get(12), OP.localSet, 5],
  insert: [
    [get(23), I64.countOnes, I64.wrap, constant(1), EQUAL, OP.if, TYPE.none],
    // The digits become a number of one or two words, behind its length.
    [get(7), get(21), I64.store, WORD_ALIGNMENT, 12],
    [get(7), constant(2), constant(1), takeHighWord(get(21)), OP.select, OP.firstStore, WORD_ALIGNMENT, 8],
    call(MUL_POW_ROUND_TO_DOUBLE, offset(get(7), 444), offset(get(7), 8), [15, 13, 10, 5].map(get), OP.subtract),
    [OP.drop, load(get(7), 444), get(18), OP.lessSigned, I64.extend, get(21), I64.add, OP.localSet, 21, OP.end],
  ],
};

/**
 * `normalize` drops the Hangul vowel U+11A7 after a syllable, because it takes it for the final consonant number 0. The
 * patch rules out that number, in local 1.
 */
const HANGUL_VOWEL: Patch = {
  function: 1258,
  after: [constant(0x11a7), OP.subtract, OP.localTee, 1, constant(27), OP.greater],
  insert: [get(1), constant(0), EQUAL, OR],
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
    SCOPE_AFTER_CONTINUE,
    SCOPE_AFTER_THROW,
    CATCH_AFTER_THROW,
    SHORTEST_DIGITS,
    HANGUL_VOWEL,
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
