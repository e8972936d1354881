/**
 * An instance of the QuickJS runtime with an application loaded. Every call starts from the same memory snapshot (the
 * "image"), so its result and step count depend only on its input and the host's responses. Only strings pass between
 * host and guest, and every guest address is bounds-checked. Each call into the runtime costs steps, so changing their
 * order changes the chain's rules.
 */
import { isUtf8 } from "node:buffer";
import { NodeFault } from "../../../chain/nodeFault.ts";
import { LOAD_STEPS_MAX } from "../../../chain/execution/isolationLimits.ts";
import { getRuntime } from "../../../chain/execution/runtimes.ts";
import { type Address, type RuntimeExports, compileRuntime } from "./runtime.ts";
import { CHAIN_RESOURCES, computeImageStart, EXCEEDED_LIMIT, PAGE_BYTES, type ResourceLimits } from "./wasmMetering.ts";
import {
  createRuntimeFaultError,
  createNondeterminismError,
  Stopped,
  createDepthLimitError,
  createStepLimitError,
  createMemoryLimitError,
} from "./runtimeErrors.ts";
import { type Imports, Instance, Module, RuntimeError } from "./webAssembly.ts";

/** Functions that an application finds in the global object `cairnHost`. Each takes up to two texts. */
const HOST_FUNCTIONS = [
  "get",
  "put",
  "delete",
  "range",
  "fact",
  "propose",
  "hash",
  "log",
  "refuse",
  "schedule",
] as const;
export type HostFunction = (typeof HOST_FUNCTIONS)[number];

/** Implements the host functions. The application receives returned bytes as a string. An exception ends its call. */
export type Host = (name: HostFunction, first: string, second: string) => string | Uint8Array | undefined;

/** The ES modules of an application. */
export interface ModuleLoader {
  /** Hash of the runtime that the modules are packed for; undefined for the first runtime. */
  readonly runtime: string | undefined;
  readonly entry: string;
  /** Path of the module that an import leads to. Throws Stopped if there is none. */
  resolve(specifier: string, importer: string): string;
  text(path: string): string;
}

/**
 * Stack limit, in the units that `wasmMetering.ts` charges per frame. V8's own stack fits twice as much with any of its
 * compilers.
 */
const STACK_MAX = 40_000;
/** Steps charged per host call, and per byte passed between host and guest. */
export const HOST_CALL_STEPS = 500;
const BYTE_STEPS = 2;
/** Steps for each `,`, `[` or `{` in a text from the application: the host may parse it as JSON. */
export const ELEMENT_STEPS = 100;
/** Memory that a call may allocate before the runtime looks for unreachable cycles. */
const GC_THRESHOLD_BYTES = 4 * 1024 * 1024;
const EVALUATE_MODULE = 1;
const FULFILLED = 1;
const ADDRESS_BYTES = 4;
/** Maximum length of a module name, error message or stack trace read from the runtime. */
const TEXT_MAX = 1_024;
const STACK_TRACE_STEPS = 500_000;

/** Addresses in the runtime's memory that the host uses in every call. */
interface RuntimeAddresses {
  /** The global function `cairnGuest`, and the value `undefined`. */
  readonly guest: Address;
  readonly nothing: Address;
  /** Scratch memory for a length that the runtime writes, and for the arguments of a call. */
  readonly length: Address;
  readonly list: Address;
}

/** A snapshot of the runtime's complete state between two calls. */
export interface Image {
  readonly runtime: ModuleLoader["runtime"];
  readonly memory: Uint8Array;
  readonly stackPointer: number;
  readonly places: RuntimeAddresses;
}

export class Machine {
  /** Steps of the last call. */
  usedSteps = 0;
  readonly #runtimeHash: Image["runtime"];
  readonly #room: ResourceLimits;
  readonly #runtime: RuntimeExports;
  readonly #memory: Buffer;
  readonly #image: Buffer;
  #places: RuntimeAddresses = { guest: 0, nothing: 0, length: 0, list: 0 };
  #imagePages = 0;
  #imageStackPointer = 0;
  /** The module loader; undefined once loading has finished. */
  #modules: ModuleLoader | undefined;
  /**
   * The host functions of the running call. Unset while one of them runs, because re-entry would use unmetered stack.
   */
  #host: Host | undefined;
  #stepsMax = 0;

  private constructor(runtimeHash: Image["runtime"], room: ResourceLimits) {
    this.#runtimeHash = runtimeHash;
    this.#room = room;
    this.#runtime = instantiateRuntime(runtimeHash, room, (module) => this.#createWasmImports(module));
    this.#memory = Buffer.from(this.#runtime.memory.buffer);
    this.#image = Buffer.from(this.#runtime.shadow.buffer, computeImageStart(room));
  }

  #createWasmImports(runtime: object): Imports {
    const refused = (name: string) => (): never => {
      throw createRuntimeFaultError(`the engine has called ${name}`);
    };
    const imports: Imports = {};
    for (const { module, name } of Module.imports(runtime)) (imports[module] ??= {})[name] = refused(name);
    Object.assign(imports["env"] as object, {
      host_get_timezone_offset: () => 0,
      host_call: (name: Address, _: number, __: Address, count: number, list: Address) =>
        this.#runHostCallback((host) => this.#onHostCall(host, name, count, list)),
      host_module_normalize: (importer: Address, specifier: Address) =>
        this.#runHostCallback(
          () =>
            this.#allocateCString(
              this.#requireModuleLoader().resolve(this.#readCString(specifier), this.#readCString(importer)),
            ).at,
        ),
      host_module_load: (path: Address, lengthAt: Address) =>
        this.#runHostCallback(() => {
          const { at, length } = this.#allocateCString(this.#requireModuleLoader().text(this.#readCString(path)));
          this.#writeInt32(lengthAt, length);
          return at;
        }),
    });
    // Provide a fixed clock and no entropy while loading, when the runtime and packages seed their hash tables. After
    // loading, reading either one fails the call.
    Object.assign(imports["wasi_snapshot_preview1"] as object, {
      clock_time_get: (_: number, __: bigint, at: Address) => {
        if (this.#modules === undefined) throw createNondeterminismError("new Date()");
        this.#writeInt32(at, 1);
        this.#writeInt32(at + ADDRESS_BYTES, 0);
        return 0;
      },
      random_get: () => (this.#modules === undefined ? refused("random_get")() : 0),
    });
    return imports;
  }

  /** Evaluates the modules of an application. Throws Stopped if they throw or reach a limit. */
  static load(modules: ModuleLoader, host: Host, room = CHAIN_RESOURCES, stackFactor = 1): Machine {
    const machine = new Machine(modules.runtime, room);
    machine.#modules = modules;
    machine.#runWithLimits(LOAD_STEPS_MAX, host, () => machine.#initializeRuntime(modules), stackFactor * STACK_MAX);
    machine.#modules = undefined;
    machine.keep();
    return machine;
  }

  /** Creates a runtime instance from a memory snapshot. */
  static restore(image: Image, room = CHAIN_RESOURCES): Machine {
    const machine = Machine.#fromImage(image, room);
    machine.#captureImage();
    return machine;
  }

  /**
   * Restores a memory snapshot and evaluates more modules in it. Step counts then differ from those after {@link load},
   * so the instance must never execute a block.
   */
  static loadOnto(image: Image, modules: ModuleLoader, host: Host): Machine {
    const machine = Machine.#fromImage(image, CHAIN_RESOURCES);
    machine.#modules = modules;
    machine.#runWithLimits(LOAD_STEPS_MAX, host, () =>
      machine.#evaluateModules(modules, machine.#runtime.qjs_get_global()),
    );
    machine.#modules = undefined;
    machine.#captureImage();
    return machine;
  }

  static #fromImage({ runtime, memory, stackPointer, places }: Image, room: ResourceLimits): Machine {
    const machine = new Machine(runtime, room);
    machine.#places = places;
    machine.#memory.set(memory);
    machine.#runtime.pages.value = memory.length / PAGE_BYTES;
    machine.#runtime.__stack_pointer.value = stackPointer;
    return machine;
  }

  get image(): Image {
    const memory = this.#image.subarray(0, this.#imagePages * PAGE_BYTES);
    return { runtime: this.#runtimeHash, memory, stackPointer: this.#imageStackPointer, places: this.#places };
  }

  /** Creates a second runtime instance from this one's memory snapshot. The copy cannot be reset. */
  copy(): Machine {
    return Machine.#fromImage(this.image, this.#room);
  }

  /**
   * Calls the application, without resetting the memory afterwards. Throws Stopped, an error of the host, or a
   * NodeFault. After an exception only {@link reset} may follow.
   */
  call(texts: readonly [kind: string, input: string, context: string], steps: number, host: Host): string {
    try {
      return this.#runWithLimits(steps, host, () => this.#callGuest(texts));
    } catch (error) {
      // A state access that throws may have read much more than was charged, so the call pays all its steps.
      if (!(error instanceof Stopped)) this.usedSteps = steps;
      throw error;
    }
  }

  #callGuest(texts: readonly string[]): string {
    const runtime = this.#runtime;
    const { guest, nothing, list } = this.#places;
    const values = texts.map((text) => this.#createGuestString(text));
    for (const [index, value] of values.entries()) this.#writeInt32(list + ADDRESS_BYTES * index, value);
    const answer = runtime.qjs_call(guest, nothing, values.length, list);
    const text = this.#readGuestString(answer);
    // The values are freed, because a migration continues in this memory without a reset.
    for (const value of [answer, ...values]) runtime.qjs_free_value(value);
    return text;
  }

  /** Reads the application's stack trace after an aborted call; empty if that fails. This may run application code. */
  stoppedAt(): string {
    try {
      return this.#runWithLimits(STACK_TRACE_STEPS, undefined, () =>
        this.#readStringProperty(this.#runtime.qjs_new_error(), "stack"),
      );
    } catch (error) {
      if (!(error instanceof Stopped)) throw error;
      return "";
    }
  }

  /** Reads a string property, truncated; empty if the property is not a string. */
  #readStringProperty(object: Address, name: string): string {
    const value = this.#runtime.qjs_get_prop_string(object, this.#allocateCString(name).at);
    return this.#runtime.qjs_is_string(value) ? this.#readGuestString(value).slice(0, TEXT_MAX) : "";
  }

  /** Restores the memory from the saved snapshot. */
  reset(): void {
    const runtime = this.#runtime;
    // Mark the last bytes of memory as dirty, because some CPUs partly execute a store across the end of memory before
    // they trap.
    runtime.mark(this.#memory.length - 1, 1);
    runtime.reset();
    runtime.pages.value = this.#imagePages;
    runtime.__stack_pointer.value = this.#imageStackPointer;
  }

  /**
   * Runs garbage collection, and saves the current memory as the snapshot that {@link reset} restores. Throws Stopped.
   */
  keep(): void {
    const runtime = this.#runtime;
    this.#runWithLimits(LOAD_STEPS_MAX, undefined, () => {
      runtime.qjs_run_gc();
      runtime.qjs_set_gc_threshold(runtime.pages.value * PAGE_BYTES + GC_THRESHOLD_BYTES);
    });
    this.#captureImage();
  }

  #captureImage(): void {
    const runtime = this.#runtime;
    this.#imagePages = runtime.pages.value;
    this.#imageStackPointer = runtime.__stack_pointer.value;
    this.#memory.copy(this.#image, 0, 0, this.#imagePages * PAGE_BYTES);
    this.reset();
  }

  /** Whether every byte of the memory equals the saved snapshot. */
  get isReset(): boolean {
    return this.#memory.equals(this.#image);
  }

  #initializeRuntime(modules: ModuleLoader): void {
    const runtime = this.#runtime;
    runtime._initialize();
    runtime.qjs_init();
    runtime.qjs_set_module_loader(1);
    const [nothing, length, list] = [runtime.qjs_get_undefined(), runtime.malloc(4), runtime.malloc(3 * ADDRESS_BYTES)];
    this.#places = { guest: nothing, nothing, length, list };
    const [global, host] = [runtime.qjs_get_global(), runtime.qjs_new_object()];
    for (const [index, name] of HOST_FUNCTIONS.entries()) {
      const hostFunction = runtime.qjs_new_host_function(this.#allocateCString(String(index)).at, 1, 2);
      runtime.qjs_set_prop_string(host, this.#allocateCString(name).at, hostFunction);
    }
    runtime.qjs_set_prop_string(global, this.#allocateCString("cairnHost").at, host);
    this.#evaluateModules(modules, global);
  }

  #evaluateModules(modules: ModuleLoader, global: Address): void {
    const runtime = this.#runtime;
    const source = this.#allocateCString(modules.text(modules.entry));
    const evaluated = runtime.qjs_eval(
      source.at,
      source.length,
      this.#allocateCString(modules.entry).at,
      EVALUATE_MODULE,
    );
    if (runtime.qjs_is_exception(evaluated)) throw this.#createLoadError(runtime.qjs_get_exception());
    while (runtime.qjs_is_job_pending()) runtime.qjs_execute_pending_job();
    if (runtime.qjs_promise_state(evaluated) !== FULFILLED)
      throw this.#createLoadError(runtime.qjs_promise_result(evaluated));
    this.#places = {
      ...this.#places,
      guest: runtime.qjs_get_prop_string(global, this.#allocateCString("cairnGuest").at),
    };
  }

  #createLoadError(error: Address): Stopped {
    const [name, message, stack] = ["name", "message", "stack"].map((member) =>
      this.#readStringProperty(error, member),
    );
    const place = /at .*/.exec(stack ?? "")?.[0] ?? "";
    return createRuntimeFaultError(
      name === "" ? "it does not finish loading" : `${name}: ${message} ${place}`.trimEnd(),
    );
  }

  #runWithLimits<T>(steps: number, host: Host | undefined, run: () => T, stack = STACK_MAX): T {
    const runtime = this.#runtime;
    runtime.steps.value = this.#stepsMax = steps;
    runtime.stack.value = stack;
    runtime.limit.value = EXCEEDED_LIMIT.none;
    this.#host = host;
    try {
      return run();
    } catch (error) {
      if (error instanceof RuntimeError) throw this.#classifyTrap();
      // V8 has run out of stack or memory. That is not deterministic, so it is a node fault and not a transaction
      // failure.
      if (error instanceof RangeError)
        throw new NodeFault(`the runtime cannot run: ${error.message}`, { cause: error });
      throw error;
    } finally {
      this.usedSteps = steps - Math.max(0, runtime.steps.value);
      this.#host = undefined;
    }
  }

  #classifyTrap(): Stopped {
    const { limit, __stack_pointer: stackPointer } = this.#runtime;
    if (limit.value === EXCEEDED_LIMIT.steps) return createStepLimitError(this.#stepsMax);
    if (limit.value === EXCEEDED_LIMIT.memory) return createMemoryLimitError(this.#memory.length);
    // A negative stack pointer is also a stack overflow, because the runtime's C stack grows down to address 0.
    return limit.value === EXCEEDED_LIMIT.stack || stackPointer.value < 0
      ? createDepthLimitError()
      : createRuntimeFaultError("the engine has crashed");
  }

  /** Refills the step budget of the running call. Block execution must never use this. */
  renewSteps(): void {
    this.#runtime.steps.value = this.#stepsMax;
  }

  /** Steps that the running call has taken. */
  get stepsSoFar(): number {
    return this.#stepsMax - this.#runtime.steps.value;
  }

  /** Charges the running call for work of the host. */
  charge(steps: number): void {
    if (steps === 0 || !this.#room.countsSteps) return;
    const left = this.#runtime.steps.value - steps;
    this.#runtime.steps.value = Math.max(0, left);
    if (left < 0) throw createStepLimitError(this.#stepsMax);
  }

  #runHostCallback<T>(run: (host: Host) => T): T {
    const host = this.#host;
    if (host === undefined) throw createRuntimeFaultError("the host is called at the wrong time");
    this.#host = undefined;
    this.charge(HOST_CALL_STEPS);
    const result = run(host);
    this.#host = host;
    return result;
  }

  #onHostCall(host: Host, nameAt: Address, count: number, list: Address): Address {
    const name = HOST_FUNCTIONS[(this.#memory[nameAt] ?? 0) - 0x30];
    if (name === undefined) throw createRuntimeFaultError("the host has no such function");
    const first = count > 0 ? this.#readGuestString(this.#readInt32(list)) : "";
    const second = count > 1 ? this.#readGuestString(this.#readInt32(list + ADDRESS_BYTES)) : "";
    const answer = host(name, first, second);
    return answer === undefined ? this.#runtime.qjs_get_undefined() : this.#createGuestString(answer);
  }

  #requireModuleLoader(): ModuleLoader {
    if (this.#modules === undefined)
      throw createRuntimeFaultError("modules are imported only while the application is loaded");
    return this.#modules;
  }

  /** Returns an address, or throws Stopped if `length` bytes from there are out of bounds. */
  #requireInBounds(at: Address, length: number): Address {
    if (at <= 0 || at + length > this.#memory.length)
      throw createRuntimeFaultError("the engine has given a wrong address");
    return at;
  }

  #readInt32(at: Address): number {
    return this.#memory.readInt32LE(this.#requireInBounds(at, ADDRESS_BYTES));
  }

  #writeInt32(at: Address, value: number): void {
    this.#memory.writeInt32LE(value, this.#requireInBounds(at, ADDRESS_BYTES));
    this.#runtime.mark(at, ADDRESS_BYTES);
  }

  /** Reads a string that ends with a zero byte. */
  #readCString(at: Address): string {
    const length = this.#memory.subarray(this.#requireInBounds(at, 1), at + TEXT_MAX).indexOf(0);
    if (length < 0) throw createRuntimeFaultError("the name of a module is too long");
    return this.#decodeUtf8(at, length);
  }

  /** Writes UTF-8 and a zero byte into newly allocated memory. */
  #allocateCString(data: string | Uint8Array): { readonly at: Address; readonly length: number } {
    const length = typeof data === "string" ? Buffer.byteLength(data) : data.length;
    if (length >= this.#memory.length) throw createMemoryLimitError(this.#memory.length);
    this.charge(BYTE_STEPS * length);
    const at = this.#requireInBounds(this.#runtime.malloc(length + 1), length + 1);
    this.#runtime.mark(at, length + 1);
    if (typeof data === "string") this.#memory.write(data, at, length);
    else this.#memory.set(data, at);
    this.#memory[at + length] = 0;
    return { at, length };
  }

  #createGuestString(data: string | Uint8Array): Address {
    const { at, length } = this.#allocateCString(data);
    const value = this.#runtime.qjs_new_string(at, length);
    this.#runtime.free(at);
    return value;
  }

  /** Reads a string from the runtime. Other values are refused, because converting them would run application code. */
  #readGuestString(value: Address): string {
    const runtime = this.#runtime;
    if (!runtime.qjs_is_string(value))
      throw createRuntimeFaultError("the application has given something else than text");
    const at = runtime.qjs_get_string_len(value, this.#places.length);
    const length = this.#readInt32(this.#places.length) >>> 0;
    this.charge(BYTE_STEPS * length);
    this.charge(ELEMENT_STEPS * countJsonElements(this.#memory, this.#requireInBounds(at, length), length));
    const text = this.#decodeUtf8(at, length);
    runtime.qjs_free_cstring(at);
    return text;
  }

  #decodeUtf8(at: Address, length: number): string {
    const text = this.#memory.toString("utf8", at, at + length);
    if (text.includes("\ufffd") && !isUtf8(this.#memory.subarray(at, at + length)))
      throw createRuntimeFaultError("the application has given text that is not well-formed Unicode");
    return text;
  }
}

export function countJsonElements(memory: Uint8Array, from: Address = 0, length = memory.length): number {
  let count = 0;
  for (let at = from; at < from + length; at++)
    if (memory[at] === 0x2c || memory[at] === 0x5b || memory[at] === 0x7b) count++;
  return count;
}

/** Instantiates the runtime. Any failure is a NodeFault, because it is local to this node. */
function instantiateRuntime(
  hash: Image["runtime"],
  room: ResourceLimits,
  imports: (module: object) => Imports,
): RuntimeExports {
  try {
    const module = compileRuntime(getRuntime(hash), room);
    return new Instance(module, imports(module)).exports as RuntimeExports;
  } catch (error) {
    throw new NodeFault(`the runtime for isolated code cannot start: ${(error as Error).message}`, { cause: error });
  }
}
