/**
 * Rewrites a WebAssembly module, so that it stops at the same instruction on every machine, and so that its memory can be
 * reset at the cost of what was written. docs/design/isolation.md has the design. The rules name the hash of the result, so
 * any change of the output needs new rules.
 */
import { utf8 } from "../../../base/bytes.ts";
import {
  bytesOf,
  type Code,
  EXPORT,
  MISCELLANEOUS,
  OP,
  Reader,
  SECTION,
  Sections,
  signed,
  sized,
  TYPE,
  unsigned,
  VECTOR,
  Writer,
} from "./wasmFormat.ts";
import type { Global, Memory } from "./webAssembly.ts";

export const PAGE_BYTES = 65_536;

/** The resources that a metered module may use. */
export interface Room {
  readonly pages: number;
  readonly countsSteps: boolean;
}

/** The resources that the chain's rules give an application. */
export const CHAIN_ROOM: Room = { pages: 512, countsSteps: true };
/**
 * The resources with which a founder makes `genesis.state`, 1.5 GiB. No node repeats that work, so the rules do not
 * bound it.
 */
export const FOUNDER_ROOM: Room = { pages: 24_576, countsSteps: false };

export const MEMORY_BYTES = CHAIN_ROOM.pages * PAGE_BYTES;
/** Dirty memory is tracked in cards of 256 bytes. A store marks the card in which it begins. */
const CARD_BITS = 8;
const CARD_BYTES = 1 << CARD_BITS;
/** Start of the image in the second memory, which the module's own code cannot address. Before it, each card has a byte. */
export const imageStart = ({ pages }: Room): number => (pages * PAGE_BYTES) / CARD_BYTES;
const VECTOR_BYTES = 16;
/** Copying or filling 32 bytes is a step. */
const BYTES_A_STEP_BITS = 5;
/** Size of a frame without its locals, in the units of the global `stack`. */
const EMPTY_FRAME = 8;

/** Values of the global `limit` after a trap. */
export const LIMIT = { none: 0, steps: 1, stack: 2, memory: 3 };

/** Exports that the meter adds. */
export interface MeterExports {
  /** The remaining step budget. */
  readonly steps: Global;
  /** The remaining stack budget. */
  readonly stack: Global;
  readonly limit: Global;
  /** Size of the memory as the module sees it. The real memory has its full size from the start, so growing never fails. */
  readonly pages: Global;
  readonly shadow: Memory;
  /** Marks memory that the host has written. */
  readonly mark: (at: number, length: number) => void;
  /** Copies the marked cards back from the image. */
  readonly reset: () => void;
}

/** Indexes of the added globals and functions, and the limits that they enforce. */
type Added = Readonly<Record<"steps" | "stack" | "limit" | "pages" | "grow" | "mark", number>> & {
  readonly room: Room;
};

interface Signature {
  readonly parameters: Uint8Array;
  readonly results: Uint8Array;
}

const int = (value: number): Code => [OP.i32Const, signed(value)];
const get = (local: number): Code => [OP.localGet, unsigned(local)];
const set = (local: number): Code => [OP.localSet, unsigned(local)];
const tee = (local: number): Code => [OP.localTee, unsigned(local)];
const getGlobal = (global: number): Code => [OP.globalGet, unsigned(global)];
const setGlobal = (global: number): Code => [OP.globalSet, unsigned(global)];
const when = (...body: Code[]): Code => [OP.if, TYPE.none, body, OP.end];
/** Repeats a body as long as it leaves a true value. */
const repeat = (...body: Code[]): Code => [OP.loop, TYPE.none, body, OP.brIf, 0, OP.end];
/** Operand of a load or a store that addresses the second memory. */
const inShadow = (offset = 0): Code => [0x40, 1, unsigned(offset)];
const CARD_OF: Code = [int(CARD_BITS), OP.shiftRight];
const SET_MARK: Code = [int(1), OP.store8, inShadow()];

/**
 * Adds step counting, limits and dirty-memory tracking to a WebAssembly module. Throws if the module has an instruction
 * or an import that the meter does not know.
 */
export function meter(binary: Uint8Array, room = CHAIN_ROOM): Uint8Array {
  const sections = new Sections(binary);
  const types = sections.read(SECTION.type, (reader): Signature => {
    reader.byte();
    return { parameters: reader.take(), results: reader.take() };
  });
  const imports = sections.read(SECTION.import, skipImport).length;
  const signatures = sections.read(SECTION.function, (reader) => types[reader.number()] as Signature);
  const [firstPages = 0] = sections.read(SECTION.memory, (reader) => (reader.byte(), reader.number()));

  const fixed = (pages: number): Code => [1, unsigned(pages), unsigned(pages)];
  sections.replace(SECTION.memory, [fixed(room.pages), fixed(imageStart(room) / PAGE_BYTES + room.pages)]);
  const mutable = (value: number): Code => [TYPE.i32, 1, int(value), OP.end];
  const steps = sections.append(SECTION.global, [0, 0, LIMIT.none, firstPages].map(mutable));
  const type = sections.append(SECTION.type, [
    [TYPE.function, 1, TYPE.i32, 1, TYPE.i32],
    [TYPE.function, 2, TYPE.i32, TYPE.i32, 0],
    [TYPE.function, 0, 0],
  ]);
  const grow = imports + sections.append(SECTION.function, [type, type + 1, type + 2].map(unsigned));
  const added: Added = { steps, stack: steps + 1, limit: steps + 2, pages: steps + 3, grow, mark: grow + 1, room };
  const named = (name: keyof MeterExports, kind: number, index: number): Code => [
    sized(utf8(name)),
    kind,
    unsigned(index),
  ];
  sections.append(SECTION.export, [
    ...(["steps", "stack", "limit", "pages"] as const).map((name) => named(name, EXPORT.global, added[name])),
    named("shadow", EXPORT.memory, 1),
    named("mark", EXPORT.function, added.mark),
    named("reset", EXPORT.function, added.mark + 1),
  ]);
  const bodies = sections.read(SECTION.code, (reader, index) =>
    new MeteredFunction(reader.take(), signatures[index] as Signature, added).encode(),
  );
  sections.replace(SECTION.code, [...bodies, growBody(added), markBody(), resetBody(imageStart(room))].map(sized));
  return sections.encode();
}

function skipImport(reader: Reader): void {
  reader.take();
  reader.take();
  if (reader.byte() !== EXPORT.function) throw new RangeError("a metered module may import only functions");
  reader.number();
}

/** Traps if the value on the stack is true. JavaScript in the module cannot catch a trap. */
function stopAt(limit: number, added: Added): Code {
  return when(int(limit), setGlobal(added.limit), OP.unreachable);
}

function charge(name: "steps" | "stack", amount: Code, added: Added): Code {
  if (name === "steps" && !added.room.countsSteps) return [];
  const left = getGlobal(added[name]);
  return [left, amount, OP.subtract, setGlobal(added[name]), left, int(0), OP.lessSigned, stopAt(LIMIT[name], added)];
}

/** Types of the locals that each function gets: two operands, and a value of each type. */
const SPARE_TYPES = [TYPE.i32, TYPE.i32, TYPE.i32, TYPE.i64, TYPE.f32, TYPE.f64];
/** Types of the values of the store instructions, in their order. */
const STORED_TYPES = [TYPE.i32, TYPE.i64, TYPE.f32, TYPE.f64, TYPE.i32, TYPE.i32, TYPE.i64, TYPE.i64, TYPE.i64];
const F32_NAN: Code = [OP.f32Const, 0, 0, 0xc0, 0x7f];
const F64_NAN: Code = [OP.f64Const, 0, 0, 0, 0, 0, 0, 0xf8, 0x7f];
const WITHOUT_OPERAND = [OP.unreachable, OP.nop, OP.else, OP.drop, OP.select];
const WITH_ONE_OPERAND = [OP.br, OP.brIf, OP.i32Const, OP.i64Const];

class MeteredFunction {
  readonly #reader: Reader;
  readonly #added: Added;
  readonly #result: number;
  readonly #localGroups: readonly (readonly [count: number, type: number])[];
  /** Number of parameters and locals, and thus the index of the first spare local. */
  readonly #locals: number;
  /** Nesting depth of WebAssembly blocks at the current instruction. */
  #depth = 0;
  #hasCalls = false;

  constructor(body: Uint8Array, { parameters, results }: Signature, added: Added) {
    if (results.length > 1) throw new RangeError("a metered function has at most one result");
    this.#reader = new Reader(body);
    this.#added = added;
    this.#result = results[0] ?? TYPE.none;
    this.#localGroups = this.#reader.list((reader) => [reader.number(), reader.byte()] as const);
    this.#locals = this.#localGroups.reduce((sum, [count]) => sum + count, parameters.length);
  }

  encode(): Uint8Array {
    const [reader, body] = [this.#reader, new Writer()];
    let copied = reader.at;
    while (!reader.isDone) {
      const from = reader.at;
      const replacement = this.#rewrite(reader.byte(), from);
      if (replacement === undefined) continue;
      body.write(reader.bytes.subarray(copied, from)).write(replacement);
      copied = reader.at;
    }
    body.write(reader.bytes.subarray(copied));
    const added = this.#added;
    const groups = [...this.#localGroups, ...SPARE_TYPES.map((type) => [1, type] as const)];
    const frame = int(EMPTY_FRAME + this.#locals);
    // A function that calls no other cannot recur, and its loops are counted.
    const enter = this.#hasCalls ? [charge("steps", int(1), added), charge("stack", frame, added)] : [];
    const leave = this.#hasCalls ? [getGlobal(added.stack), frame, OP.add, setGlobal(added.stack)] : [];
    const locals = [unsigned(groups.length), groups.map(([count, type]) => [unsigned(count), type])];
    // The last `end` of the body closes this block.
    return bytesOf([locals, enter, OP.block, this.#result, body.bytes, leave, OP.end]);
  }

  /** Reads the operands of an instruction. @returns the code that replaces it; undefined if it stays */
  #rewrite(op: number, from: number): Code | undefined {
    const reader = this.#reader;
    if ((op >= OP.localGet && op <= OP.globalSet) || WITH_ONE_OPERAND.includes(op)) reader.number();
    else if (op >= OP.firstNumeric && op <= OP.lastNumeric) return this.#withOneNan(op);
    else if (op >= OP.firstLoad && op <= OP.lastLoad) this.#offset();
    else if (op >= OP.firstStore && op <= OP.lastStore) return this.#markedStore(op, this.#offset(), from);
    else if (op >= OP.block && op <= OP.if) {
      reader.number();
      this.#depth++;
      if (op === OP.loop) return [this.#since(from), charge("steps", int(1), this.#added)];
    } else if (op === OP.end) this.#depth--;
    else if (op === OP.call || op === OP.callIndirect) {
      reader.number();
      if (op === OP.callIndirect) reader.number();
      this.#hasCalls = true;
    } else if (op === OP.return) return [OP.br, unsigned(this.#depth)];
    else if (op === OP.brTable) for (let targets = reader.number(); targets >= 0; targets--) reader.number();
    else if (op === OP.f32Const || op === OP.f64Const) reader.take(op === OP.f32Const ? 4 : 8);
    else if (op === OP.memorySize || op === OP.memoryGrow) {
      reader.number();
      return op === OP.memorySize ? getGlobal(this.#added.pages) : [OP.call, unsigned(this.#added.grow)];
    } else if (op === OP.miscellaneous) return this.#miscellaneous(reader.number(), from);
    else if (!WITHOUT_OPERAND.includes(op)) throw unknownInstruction(op);
    return undefined;
  }

  #since(from: number): Code {
    return this.#reader.bytes.subarray(from, this.#reader.at);
  }

  /** Reads the operand of a load or a store. */
  #offset(): number {
    if (this.#reader.number() >= 0x40) throw new RangeError("a metered module has only one memory");
    return this.#reader.number();
  }

  #spare(type: number): number {
    return this.#locals + SPARE_TYPES.lastIndexOf(type);
  }

  /** Makes a store mark its card afterwards. An out-of-bounds store traps first, so no mark can land in the image. */
  #markedStore(op: number, offset: number, from: number): Code {
    const [address, value] = [this.#locals, this.#spare(STORED_TYPES[op - OP.firstStore] as number)];
    const store = [set(value), tee(address), get(value), this.#since(from)];
    return [store, get(address), offset === 0 ? [] : [int(offset), OP.add], CARD_OF, SET_MARK];
  }

  /** Canonicalizes NaN results, whose bits are the only result that WebAssembly leaves to the CPU. */
  #withOneNan(op: number): Code | undefined {
    const isF32 = (op >= OP.f32Ceil && op <= OP.f32Max) || op === OP.f32Demote;
    if (!isF32 && !(op >= OP.f64Ceil && op <= OP.f64Max) && op !== OP.f64Promote) return undefined;
    const result = this.#spare(isF32 ? TYPE.f32 : TYPE.f64);
    const isNumber = [get(result), get(result), isF32 ? OP.f32Equal : OP.f64Equal];
    return [op, tee(result), isF32 ? F32_NAN : F64_NAN, isNumber, OP.select];
  }

  #miscellaneous(kind: number, from: number): Code | undefined {
    if (kind <= MISCELLANEOUS.lastTruncation) return undefined;
    if (kind !== MISCELLANEOUS.memoryCopy && kind !== MISCELLANEOUS.memoryFill)
      throw unknownInstruction(256 * OP.miscellaneous + kind);
    this.#reader.take(kind === MISCELLANEOUS.memoryCopy ? 2 : 1);
    const [target, source, length] = [this.#locals, this.#locals + 1, this.#spare(TYPE.i32)];
    return [
      [set(length), set(source), tee(target), get(source), get(length)],
      charge("steps", [get(length), int(BYTES_A_STEP_BITS), OP.shiftRight], this.#added),
      this.#since(from),
      [get(target), get(length), OP.call, unsigned(this.#added.mark)],
    ];
  }
}

function unknownInstruction(op: number): RangeError {
  return new RangeError(`the meter does not know the instruction 0x${op.toString(16)}`);
}

/** Emits `grow(pages)`, which replaces `memory.grow` and returns the previous size. */
function growBody(added: Added): Code {
  const pages = getGlobal(added.pages);
  const check = [get(0), int(added.room.pages), pages, OP.subtract, OP.greater, stopAt(LIMIT.memory, added)];
  return [0, check, pages, pages, get(0), OP.add, setGlobal(added.pages), OP.end];
}

/** Emits `mark(at, length)`, which marks the cards of a memory range as dirty. */
function markBody(): Code {
  const [first, last] = [0, 1];
  const cards = [get(0), get(1), OP.add, int(1), OP.subtract, CARD_OF, set(last), get(0), CARD_OF, set(first)];
  const marks = repeat(get(first), SET_MARK, get(first), int(1), OP.add, tee(first), get(last), OP.atMost);
  return [0, get(1), when(cards, marks), OP.end];
}

/** Emits `reset()`, which restores dirty cards from the image, and skips clean ones in groups of 16. */
function resetBody(imageAt: number): Code {
  const [card, at] = [0, 1];
  const copyVector = (offset: number): Code => [
    [get(at), get(at), OP.vector, VECTOR.load, inShadow(imageAt + offset)],
    [OP.vector, VECTOR.store, 0, unsigned(offset)],
  ];
  const restoreCard = [
    [get(card), int(0), OP.store8, inShadow(), get(card), int(CARD_BITS), OP.shiftLeft, set(at)],
    Array.from({ length: CARD_BYTES / VECTOR_BYTES }, (_, index) => copyVector(index * VECTOR_BYTES)),
    // A store can reach into the next card.
    [get(card), int(imageAt - 1), OP.less, when(copyVector(CARD_BYTES))],
  ];
  const restoreGroup = repeat(
    [get(card), OP.load8, inShadow(), when(restoreCard)],
    [get(card), int(1), OP.add, tee(card), int(VECTOR_BYTES - 1), OP.and],
  );
  const skipGroup = [get(card), int(VECTOR_BYTES), OP.add, set(card)];
  const groups = repeat(
    [get(card), OP.vector, VECTOR.load, inShadow(), OP.vector, VECTOR.anyTrue, when(restoreGroup, OP.else, skipGroup)],
    [get(card), int(imageAt), OP.less],
  );
  return [1, 2, TYPE.i32, groups, OP.end];
}
