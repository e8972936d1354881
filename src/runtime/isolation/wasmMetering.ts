/**
 * Instruments a WebAssembly module, so that it hits its limits at the same instruction on every machine, and a memory
 * reset copies only what was written (docs/design/isolation.md). The chain's rules pin the hash of the output, so any
 * change to it needs new rules.
 */
import { utf8 } from "../../../base/bytes.ts";
import {
  encodeCode,
  type Code,
  EXPORT,
  MISCELLANEOUS,
  OP,
  WasmReader,
  SECTION,
  WasmSections,
  encodeSignedLeb,
  prefixWithSize,
  TYPE,
  encodeUnsignedLeb,
  VECTOR,
  WasmWriter,
} from "./wasmFormat.ts";
import type { Global, Memory } from "./webAssembly.ts";

export const PAGE_BYTES = 65_536;

/** The resources that a metered module may use. */
export interface ResourceLimits {
  readonly pages: number;
  readonly countsSteps: boolean;
}

/** The resources that the chain's rules give an application. */
export const CHAIN_RESOURCES: ResourceLimits = { pages: 512, countsSteps: true };
/**
 * The resources for building `genesis.state` when a chain is founded: 1.5 GiB. No node repeats that work, so the
 * chain's rules do not limit it.
 */
export const FOUNDER_RESOURCES: ResourceLimits = { pages: 24_576, countsSteps: false };

export const MEMORY_BYTES = CHAIN_RESOURCES.pages * PAGE_BYTES;
/** Dirty memory is tracked in 256-byte regions ("cards"). A store marks the card that contains its first byte. */
const CARD_BITS = 8;
const CARD_BYTES = 1 << CARD_BITS;
/**
 * Returns the offset of the memory snapshot in the shadow memory, which the module's own code cannot address. The table
 * of dirty flags, one byte per 256 bytes of memory, precedes it.
 */
export const computeImageStart = ({ pages }: ResourceLimits): number => (pages * PAGE_BYTES) / CARD_BYTES;
const VECTOR_BYTES = 16;
/** Bulk memory copies and fills cost one step per 32 bytes. */
const BYTES_PER_STEP_BITS = 5;
/** Stack budget that a call frame costs in addition to its locals, in the units of the global `stack`. */
const EMPTY_FRAME_SIZE = 8;

/** Values of the global `limit`, which tell after a trap which limit was exceeded. */
export const EXCEEDED_LIMIT = { none: 0, steps: 1, stack: 2, memory: 3 };

/** The exports that instrumentation adds to the WebAssembly module. */
export interface MeterExports {
  /** The remaining step budget. */
  readonly steps: Global;
  /** The remaining stack budget. */
  readonly stack: Global;
  readonly limit: Global;
  /** Size of the memory as the module sees it. The real memory has its full size from the start, so growing never fails. */
  readonly pages: Global;
  readonly shadow: Memory;
  /** Marks a range that the host has written as dirty, so that `reset` restores it. */
  readonly mark: (at: number, length: number) => void;
  /** Restores all dirty memory regions from the snapshot. */
  readonly reset: () => void;
}

/** Indexes of the added globals and functions, and the limits that they enforce. */
type MeterIndexes = Readonly<Record<"steps" | "stack" | "limit" | "pages" | "grow" | "mark", number>> & {
  readonly room: ResourceLimits;
};

interface Signature {
  readonly parameters: Uint8Array;
  readonly results: Uint8Array;
}

const emitI32Const = (value: number): Code => [OP.i32Const, encodeSignedLeb(value)];
const emitLocalGet = (local: number): Code => [OP.localGet, encodeUnsignedLeb(local)];
const emitLocalSet = (local: number): Code => [OP.localSet, encodeUnsignedLeb(local)];
const emitLocalTee = (local: number): Code => [OP.localTee, encodeUnsignedLeb(local)];
const emitGlobalGet = (global: number): Code => [OP.globalGet, encodeUnsignedLeb(global)];
const emitGlobalSet = (global: number): Code => [OP.globalSet, encodeUnsignedLeb(global)];
const emitIf = (...body: Code[]): Code => [OP.if, TYPE.none, body, OP.end];
/** Emits a loop that repeats while its body leaves a true value on the stack. */
const emitLoop = (...body: Code[]): Code => [OP.loop, TYPE.none, body, OP.brIf, 0, OP.end];
/** Emits the operand of a load or store that addresses the shadow memory (memory 1). */
const emitShadowMemoryOperand = (offset = 0): Code => [0x40, 1, encodeUnsignedLeb(offset)];
const ADDRESS_TO_CARD: Code = [emitI32Const(CARD_BITS), OP.shiftRight];
const MARK_CARD_DIRTY: Code = [emitI32Const(1), OP.store8, emitShadowMemoryOperand()];

/**
 * Adds step counting, limits and dirty-memory tracking to a WebAssembly module. Throws if the module has an instruction
 * or an import that the meter does not know.
 */
export function addMetering(binary: Uint8Array, room = CHAIN_RESOURCES): Uint8Array {
  const sections = new WasmSections(binary);
  const types = sections.read(SECTION.type, (reader): Signature => {
    reader.byte();
    return { parameters: reader.take(), results: reader.take() };
  });
  const imports = sections.read(SECTION.import, skipImport).length;
  const signatures = sections.read(SECTION.function, (reader) => types[reader.number()] as Signature);
  const [firstPages = 0] = sections.read(SECTION.memory, (reader) => (reader.byte(), reader.number()));

  const fixed = (pages: number): Code => [1, encodeUnsignedLeb(pages), encodeUnsignedLeb(pages)];
  sections.replace(SECTION.memory, [fixed(room.pages), fixed(computeImageStart(room) / PAGE_BYTES + room.pages)]);
  const mutable = (value: number): Code => [TYPE.i32, 1, emitI32Const(value), OP.end];
  const steps = sections.append(SECTION.global, [0, 0, EXCEEDED_LIMIT.none, firstPages].map(mutable));
  const type = sections.append(SECTION.type, [
    [TYPE.function, 1, TYPE.i32, 1, TYPE.i32],
    [TYPE.function, 2, TYPE.i32, TYPE.i32, 0],
    [TYPE.function, 0, 0],
  ]);
  const grow = imports + sections.append(SECTION.function, [type, type + 1, type + 2].map(encodeUnsignedLeb));
  const added: MeterIndexes = {
    steps,
    stack: steps + 1,
    limit: steps + 2,
    pages: steps + 3,
    grow,
    mark: grow + 1,
    room,
  };
  const named = (name: keyof MeterExports, kind: number, index: number): Code => [
    prefixWithSize(utf8(name)),
    kind,
    encodeUnsignedLeb(index),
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
  sections.replace(
    SECTION.code,
    [
      ...bodies,
      emitMemoryGrowFunction(added),
      emitMarkDirtyFunction(),
      emitMemoryResetFunction(computeImageStart(room)),
    ].map(prefixWithSize),
  );
  return sections.encode();
}

function skipImport(reader: WasmReader): void {
  reader.take();
  reader.take();
  if (reader.byte() !== EXPORT.function) throw new RangeError("a metered module may import only functions");
  reader.number();
}

/** Traps if the value on the stack is true. JavaScript in the module cannot catch a trap. */
function emitLimitTrap(limit: number, added: MeterIndexes): Code {
  return emitIf(emitI32Const(limit), emitGlobalSet(added.limit), OP.unreachable);
}

function emitCharge(name: "steps" | "stack", amount: Code, added: MeterIndexes): Code {
  if (name === "steps" && !added.room.countsSteps) return [];
  const left = emitGlobalGet(added[name]);
  return [
    left,
    amount,
    OP.subtract,
    emitGlobalSet(added[name]),
    left,
    emitI32Const(0),
    OP.lessSigned,
    emitLimitTrap(EXCEEDED_LIMIT[name], added),
  ];
}

/** Types of the scratch locals added to each function: two i32 operands, and one value of each type. */
const SCRATCH_LOCAL_TYPES = [TYPE.i32, TYPE.i32, TYPE.i32, TYPE.i64, TYPE.f32, TYPE.f64];
/** The value type of each store instruction, in opcode order. */
const STORED_TYPES = [TYPE.i32, TYPE.i64, TYPE.f32, TYPE.f64, TYPE.i32, TYPE.i32, TYPE.i64, TYPE.i64, TYPE.i64];
const F32_NAN: Code = [OP.f32Const, 0, 0, 0xc0, 0x7f];
const F64_NAN: Code = [OP.f64Const, 0, 0, 0, 0, 0, 0, 0xf8, 0x7f];
const WITHOUT_OPERAND = [OP.unreachable, OP.nop, OP.else, OP.drop, OP.select];
const WITH_ONE_OPERAND = [OP.br, OP.brIf, OP.i32Const, OP.i64Const];

class MeteredFunction {
  readonly #reader: WasmReader;
  readonly #added: MeterIndexes;
  readonly #result: number;
  readonly #localGroups: readonly (readonly [count: number, type: number])[];
  /** Number of parameters and locals, and thus the index of the first spare local. */
  readonly #localCount: number;
  /** Nesting depth of WebAssembly blocks at the current instruction. */
  #depth = 0;
  #hasCalls = false;

  constructor(body: Uint8Array, { parameters, results }: Signature, added: MeterIndexes) {
    if (results.length > 1) throw new RangeError("a metered function has at most one result");
    this.#reader = new WasmReader(body);
    this.#added = added;
    this.#result = results[0] ?? TYPE.none;
    this.#localGroups = this.#reader.list((reader) => [reader.number(), reader.byte()] as const);
    this.#localCount = this.#localGroups.reduce((sum, [count]) => sum + count, parameters.length);
  }

  encode(): Uint8Array {
    const [reader, body] = [this.#reader, new WasmWriter()];
    let copied = reader.at;
    while (!reader.isDone) {
      const from = reader.at;
      const replacement = this.#rewriteInstruction(reader.byte(), from);
      if (replacement === undefined) continue;
      body.write(reader.bytes.subarray(copied, from)).write(replacement);
      copied = reader.at;
    }
    body.write(reader.bytes.subarray(copied));
    const added = this.#added;
    const groups = [...this.#localGroups, ...SCRATCH_LOCAL_TYPES.map((type) => [1, type] as const)];
    const frame = emitI32Const(EMPTY_FRAME_SIZE + this.#localCount);
    // A leaf function is not charged on entry: it cannot recurse, and its loops are metered.
    const enter = this.#hasCalls
      ? [emitCharge("steps", emitI32Const(1), added), emitCharge("stack", frame, added)]
      : [];
    const leave = this.#hasCalls ? [emitGlobalGet(added.stack), frame, OP.add, emitGlobalSet(added.stack)] : [];
    const locals = [encodeUnsignedLeb(groups.length), groups.map(([count, type]) => [encodeUnsignedLeb(count), type])];
    // Wrap the body in a block, which the body's own final `end` closes, so that `leave` runs on every return.
    return encodeCode([locals, enter, OP.block, this.#result, body.bytes, leave, OP.end]);
  }

  /** Reads the operands of an instruction. @returns the code that replaces it; undefined if it stays */
  #rewriteInstruction(op: number, from: number): Code | undefined {
    const reader = this.#reader;
    if ((op >= OP.localGet && op <= OP.globalSet) || WITH_ONE_OPERAND.includes(op)) reader.number();
    else if (op >= OP.firstNumeric && op <= OP.lastNumeric) return this.#canonicalizeNan(op);
    else if (op >= OP.firstLoad && op <= OP.lastLoad) this.#readMemoryOffset();
    else if (op >= OP.firstStore && op <= OP.lastStore)
      return this.#emitDirtyTrackingStore(op, this.#readMemoryOffset(), from);
    else if (op >= OP.block && op <= OP.if) {
      reader.number();
      this.#depth++;
      if (op === OP.loop) return [this.#sliceCodeFrom(from), emitCharge("steps", emitI32Const(1), this.#added)];
    } else if (op === OP.end) this.#depth--;
    else if (op === OP.call || op === OP.callIndirect) {
      reader.number();
      if (op === OP.callIndirect) reader.number();
      this.#hasCalls = true;
    } else if (op === OP.return) return [OP.br, encodeUnsignedLeb(this.#depth)];
    else if (op === OP.brTable) for (let targets = reader.number(); targets >= 0; targets--) reader.number();
    else if (op === OP.f32Const || op === OP.f64Const) reader.take(op === OP.f32Const ? 4 : 8);
    else if (op === OP.memorySize || op === OP.memoryGrow) {
      reader.number();
      return op === OP.memorySize ? emitGlobalGet(this.#added.pages) : [OP.call, encodeUnsignedLeb(this.#added.grow)];
    } else if (op === OP.miscellaneous) return this.#rewriteBulkMemoryOp(reader.number(), from);
    else if (!WITHOUT_OPERAND.includes(op)) throw createUnknownOpcodeError(op);
    return undefined;
  }

  #sliceCodeFrom(from: number): Code {
    return this.#reader.bytes.subarray(from, this.#reader.at);
  }

  /** Reads the operand of a load or a store. */
  #readMemoryOffset(): number {
    if (this.#reader.number() >= 0x40) throw new RangeError("a metered module has only one memory");
    return this.#reader.number();
  }

  #getScratchLocal(type: number): number {
    return this.#localCount + SCRATCH_LOCAL_TYPES.lastIndexOf(type);
  }

  /**
   * Emits a store that then marks its memory region as dirty. An out-of-bounds store traps first, so no dirty flag can
   * overwrite the snapshot.
   */
  #emitDirtyTrackingStore(op: number, offset: number, from: number): Code {
    const [address, value] = [this.#localCount, this.#getScratchLocal(STORED_TYPES[op - OP.firstStore] as number)];
    const store = [emitLocalSet(value), emitLocalTee(address), emitLocalGet(value), this.#sliceCodeFrom(from)];
    return [
      store,
      emitLocalGet(address),
      offset === 0 ? [] : [emitI32Const(offset), OP.add],
      ADDRESS_TO_CARD,
      MARK_CARD_DIRTY,
    ];
  }

  /** Canonicalizes NaN results, whose bits are the only result that WebAssembly leaves to the CPU. */
  #canonicalizeNan(op: number): Code | undefined {
    const isF32 = (op >= OP.f32Ceil && op <= OP.f32Max) || op === OP.f32Demote;
    if (!isF32 && !(op >= OP.f64Ceil && op <= OP.f64Max) && op !== OP.f64Promote) return undefined;
    const result = this.#getScratchLocal(isF32 ? TYPE.f32 : TYPE.f64);
    const isNumber = [emitLocalGet(result), emitLocalGet(result), isF32 ? OP.f32Equal : OP.f64Equal];
    return [op, emitLocalTee(result), isF32 ? F32_NAN : F64_NAN, isNumber, OP.select];
  }

  #rewriteBulkMemoryOp(kind: number, from: number): Code | undefined {
    if (kind <= MISCELLANEOUS.lastTruncation) return undefined;
    if (kind !== MISCELLANEOUS.memoryCopy && kind !== MISCELLANEOUS.memoryFill)
      throw createUnknownOpcodeError(256 * OP.miscellaneous + kind);
    this.#reader.take(kind === MISCELLANEOUS.memoryCopy ? 2 : 1);
    const [target, source, length] = [this.#localCount, this.#localCount + 1, this.#getScratchLocal(TYPE.i32)];
    return [
      [emitLocalSet(length), emitLocalSet(source), emitLocalTee(target), emitLocalGet(source), emitLocalGet(length)],
      emitCharge("steps", [emitLocalGet(length), emitI32Const(BYTES_PER_STEP_BITS), OP.shiftRight], this.#added),
      this.#sliceCodeFrom(from),
      [emitLocalGet(target), emitLocalGet(length), OP.call, encodeUnsignedLeb(this.#added.mark)],
    ];
  }
}

function createUnknownOpcodeError(op: number): RangeError {
  return new RangeError(`the meter does not know the instruction 0x${op.toString(16)}`);
}

/** Emits `grow(pages)`, which replaces `memory.grow` and returns the previous size. */
function emitMemoryGrowFunction(added: MeterIndexes): Code {
  const pages = emitGlobalGet(added.pages);
  const check = [
    emitLocalGet(0),
    emitI32Const(added.room.pages),
    pages,
    OP.subtract,
    OP.greater,
    emitLimitTrap(EXCEEDED_LIMIT.memory, added),
  ];
  return [0, check, pages, pages, emitLocalGet(0), OP.add, emitGlobalSet(added.pages), OP.end];
}

/** Emits `mark(at, length)`, which sets the dirty flags of a memory range. */
function emitMarkDirtyFunction(): Code {
  const [first, last] = [0, 1];
  const cards = [
    emitLocalGet(0),
    emitLocalGet(1),
    OP.add,
    emitI32Const(1),
    OP.subtract,
    ADDRESS_TO_CARD,
    emitLocalSet(last),
    emitLocalGet(0),
    ADDRESS_TO_CARD,
    emitLocalSet(first),
  ];
  const marks = emitLoop(
    emitLocalGet(first),
    MARK_CARD_DIRTY,
    emitLocalGet(first),
    emitI32Const(1),
    OP.add,
    emitLocalTee(first),
    emitLocalGet(last),
    OP.atMost,
  );
  return [0, emitLocalGet(1), emitIf(cards, marks), OP.end];
}

/** Emits `reset()`, which restores dirty 256-byte regions from the snapshot, and skips clean ones in groups of 16. */
function emitMemoryResetFunction(imageAt: number): Code {
  const [card, at] = [0, 1];
  const copyVector = (offset: number): Code => [
    [emitLocalGet(at), emitLocalGet(at), OP.vector, VECTOR.load, emitShadowMemoryOperand(imageAt + offset)],
    [OP.vector, VECTOR.store, 0, encodeUnsignedLeb(offset)],
  ];
  const restoreCard = [
    [
      emitLocalGet(card),
      emitI32Const(0),
      OP.store8,
      emitShadowMemoryOperand(),
      emitLocalGet(card),
      emitI32Const(CARD_BITS),
      OP.shiftLeft,
      emitLocalSet(at),
    ],
    Array.from({ length: CARD_BYTES / VECTOR_BYTES }, (_, index) => copyVector(index * VECTOR_BYTES)),
    // Also restore the start of the next region, because a store can extend into it without marking it dirty.
    [emitLocalGet(card), emitI32Const(imageAt - 1), OP.less, emitIf(copyVector(CARD_BYTES))],
  ];
  const restoreGroup = emitLoop(
    [emitLocalGet(card), OP.load8, emitShadowMemoryOperand(), emitIf(restoreCard)],
    [emitLocalGet(card), emitI32Const(1), OP.add, emitLocalTee(card), emitI32Const(VECTOR_BYTES - 1), OP.and],
  );
  const skipGroup = [emitLocalGet(card), emitI32Const(VECTOR_BYTES), OP.add, emitLocalSet(card)];
  const groups = emitLoop(
    [
      emitLocalGet(card),
      OP.vector,
      VECTOR.load,
      emitShadowMemoryOperand(),
      OP.vector,
      VECTOR.anyTrue,
      emitIf(restoreGroup, OP.else, skipGroup),
    ],
    [emitLocalGet(card), emitI32Const(imageAt), OP.less],
  );
  return [1, 2, TYPE.i32, groups, OP.end];
}
