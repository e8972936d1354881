/** The runtime of isolated applications: QuickJS as WebAssembly, instrumented to count steps and enforce limits. */
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { setFlagsFromString } from "node:v8";
import { sha256Hex } from "../../../base/hash.ts";
import { RUNTIME_HASH } from "../../../chain/execution/isolationLimits.ts";
import { CHAIN_RESOURCES, addMetering, type MeterExports, type ResourceLimits } from "./wasmMetering.ts";
import { applyPatches } from "./quickJsPatches.ts";
import { type Global, type Memory, Module } from "./webAssembly.ts";

/** An address in the runtime's memory. JavaScript values are referenced by the address of their handle. */
export type Address = number;

export interface RuntimeExports extends MeterExports {
  readonly memory: Memory;
  readonly __stack_pointer: Global;
  _initialize(): void;
  malloc(length: number): Address;
  free(at: Address): void;
  qjs_init(): void;
  qjs_set_module_loader(isOn: number): void;
  qjs_eval(source: Address, length: number, name: Address, flags: number): Address;
  qjs_call(callee: Address, self: Address, count: number, list: Address): Address;
  qjs_is_job_pending(): number;
  qjs_execute_pending_job(): number;
  qjs_promise_state(promise: Address): number;
  qjs_promise_result(promise: Address): Address;
  qjs_run_gc(): void;
  qjs_set_gc_threshold(bytes: number): void;
  qjs_get_undefined(): Address;
  qjs_get_global(): Address;
  qjs_new_object(): Address;
  qjs_new_error(): Address;
  qjs_new_string(at: Address, length: number): Address;
  qjs_new_host_function(name: Address, length: number, parameters: number): Address;
  qjs_get_prop_string(object: Address, name: Address): Address;
  qjs_set_prop_string(object: Address, name: Address, value: Address): number;
  qjs_is_string(value: Address): number;
  qjs_is_exception(value: Address): number;
  qjs_get_exception(): Address;
  qjs_get_string_len(value: Address, lengthAt: Address): Address;
  qjs_free_cstring(at: Address): void;
  qjs_free_value(value: Address): void;
}

/**
 * The QuickJS binary, which the build copies into the package because old blocks depend on its exact bytes. Unbuilt
 * sources read it from its npm package.
 */
export const QUICKJS_FILE = new URL("quickjs.wasm", import.meta.url);
/** The build writes the result of {@link buildRuntime} here. */
export const METERED_FILE = new URL("runtime.wasm", import.meta.url);

function locateQuickJs(): string {
  return import.meta.url.endsWith(".ts")
    ? createRequire(import.meta.url).resolve("quickjs-wasi-3.7.1/quickjs.wasm")
    : fileURLToPath(QUICKJS_FILE);
}

export function buildRuntime(room = CHAIN_RESOURCES): Uint8Array {
  return addMetering(applyPatches(readFileSync(locateQuickJs())), room);
}

/**
 * Makes V8 optimize only long-running parts of the runtime, because for a few short calls optimizing costs more than it
 * saves. Modules loaded afterwards cannot use V8's compile cache.
 */
export function tuneV8ForShortRuns(): void {
  setFlagsFromString("--wasm-tiering-budget=2000000000");
}

let compiledModule: object | undefined;

/** Compiles the metered runtime. Throws if its hash differs from the one that the chain's rules pin. */
export function compileRuntime(room: ResourceLimits = CHAIN_RESOURCES): object {
  const checked = loadVerifiedModule();
  return room === CHAIN_RESOURCES ? checked : new Module(buildRuntime(room));
}

function loadVerifiedModule(): object {
  if (compiledModule !== undefined) return compiledModule;
  const built = existsSync(METERED_FILE) ? readFileSync(METERED_FILE) : undefined;
  if (built !== undefined && sha256Hex(built) === RUNTIME_HASH) return (compiledModule = new Module(built));
  const binary = buildRuntime();
  const hash = sha256Hex(binary);
  if (hash !== RUNTIME_HASH)
    throw new Error(
      `${locateQuickJs()} gives the runtime ${hash}, and the rules name ${RUNTIME_HASH}; install cairn-ledger again`,
    );
  return (compiledModule = new Module(binary));
}
