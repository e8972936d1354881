/** The runtimes of isolated applications: QuickJS as WebAssembly, instrumented to count steps and enforce limits. */
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { fileURLToPath } from "node:url";
import { setFlagsFromString } from "node:v8";
import { sha256Hex } from "../../../base/hash.ts";
import { NEWEST_RUNTIME, type Runtime } from "../../../chain/execution/runtimes.ts";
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

/** Returns the name under which a checkout has the npm package of a runtime. */
export function getPackageName(runtime: Runtime): string {
  return runtime === NEWEST_RUNTIME ? "quickjs-wasi" : `quickjs-wasi-${runtime.release}`;
}

/**
 * Returns where the build puts the original binary of a runtime, and the result of {@link buildRuntime}. Cairn's package
 * contains both, because old blocks depend on their exact bytes.
 */
export function locateBuiltFiles({ release }: Runtime): Readonly<Record<"original" | "metered", URL>> {
  return {
    original: new URL(`quickjs-${release}.wasm`, import.meta.url),
    metered: new URL(`runtime-${release}.wasm`, import.meta.url),
  };
}

function locateQuickJs(runtime: Runtime): string {
  return import.meta.url.endsWith(".ts")
    ? createRequire(import.meta.url).resolve(`${getPackageName(runtime)}/quickjs.wasm`)
    : fileURLToPath(locateBuiltFiles(runtime).original);
}

export function buildRuntime(runtime: Runtime, room = CHAIN_RESOURCES): Uint8Array {
  return addMetering(applyPatches(readFileSync(locateQuickJs(runtime)), runtime), room);
}

/**
 * Makes V8 optimize only long-running parts of the runtime, because for a few short calls optimizing costs more than it
 * saves. Modules loaded afterwards cannot use V8's compile cache.
 */
export function tuneV8ForShortRuns(): void {
  setFlagsFromString("--wasm-tiering-budget=2000000000");
}

const compiledModules = new Map<Runtime, object>();

/** Compiles a metered runtime. Throws if its hash differs from the one that the chain's rules list. */
export function compileRuntime(runtime: Runtime, room: ResourceLimits): object {
  const checked = compiledModules.getOrInsertComputed(runtime, () => new Module(readVerifiedBinary(runtime)));
  return room === CHAIN_RESOURCES ? checked : new Module(buildRuntime(runtime, room));
}

function readVerifiedBinary(runtime: Runtime): Uint8Array {
  const { metered } = locateBuiltFiles(runtime);
  const built = existsSync(metered) ? readFileSync(metered) : undefined;
  if (built !== undefined && sha256Hex(built) === runtime.hash) return built;
  const binary = buildRuntime(runtime);
  const hash = sha256Hex(binary);
  if (hash === runtime.hash) return binary;
  throw new Error(
    `${locateQuickJs(runtime)} gives the runtime ${hash}, and the rules name ${runtime.hash}; install cairn-ledger again`,
  );
}
