/** Loads isolated code into a {@link Machine}, an instance of the runtime, and caches the result. */
import { BoundedMap } from "../../../base/boundedMap.ts";
import { CALL_STEPS_MAX } from "../../../chain/execution/isolationLimits.ts";
import { createHostFunctions } from "./hostFunctions.ts";
import { loadProgram, type Program } from "./largeStackLoading.ts";
import { type MemoryImageCache, openDiskCache } from "./memoryImageCache.ts";
import { type Image, Machine } from "./machine.ts";
import { Stopped } from "./runtimeErrors.ts";

export interface IsolatedCode extends Program {
  readonly name: string;
  readonly version: number;
  readonly code: string;
  /** Whether the header of the packed file allows the code to propose producers. */
  readonly changesProducers?: boolean | undefined;
}

/** Maximum number of loaded QuickJS instances in the cache. Evicted code is loaded again when it is needed. */
const MACHINES_MAX = 4;
/** LRU cache of loaded QuickJS instances by code hash, the most recently used last. */
const machines = new BoundedMap<string, Machine>(MACHINES_MAX);

let cache = openDiskCache();

/** Gives a cache of images to a process that the command `cairn` has not started, such as a test. */
export function enableImageCache(images: MemoryImageCache | undefined): void {
  cache = images;
}

/**
 * Disables cached runtime memory snapshots in this thread, so that verifying a node does not rely on that node's cache.
 */
export function disableImageCache(): void {
  if (cache !== undefined) machines.clear();
  cache = undefined;
}

/** Returns the cached QuickJS instance for the code, or loads one. Throws Stopped if the code cannot be loaded. */
export function getMachine(isolated: IsolatedCode): Machine {
  const { code } = isolated;
  const machine = machines.get(code) ?? loadMachine(isolated, cache);
  if (machines.size === 1 && machines.has(code)) return machine;
  machines.setNewest(code, machine);
  return machine;
}

/** Frees the memory of cached instances. Their code is loaded again if it is needed. */
export function evictMachines(isUnused: (code: string) => boolean): void {
  for (const code of machines.keys()) if (isUnused(code)) machines.delete(code);
}

/**
 * Restores the code's QuickJS instance from the disk cache, unless the in-memory cache is full.
 * @returns false if the disk cache is enabled and lacks the code
 */
export function restoreMachine(code: string): boolean {
  if (cache === undefined || machines.has(code)) return true;
  const image = cache.read(code) as Image | undefined;
  if (image !== undefined && machines.size < MACHINES_MAX) machines.set(code, Machine.restore(image));
  return image !== undefined;
}

/** Loads the code and caches its runtime memory on disk for other processes. Ignores code that cannot be loaded. */
export function cacheImage(isolated: IsolatedCode): void {
  try {
    if (cache !== undefined) loadMachine(isolated, cache);
  } catch (error) {
    if (!(error instanceof Stopped)) throw error;
  }
}

/** Memoizes on disk a computation that depends only on the code and `name`. */
export function memoizeOnDisk<T>({ code }: IsolatedCode, name: string, work: () => T): T {
  const key = `${code} ${name}`;
  const known = cache?.read(key) as T | undefined;
  if (known !== undefined) return known;
  const result = work();
  cache?.write(key, result);
  return result;
}

/**
 * Creates a QuickJS instance from a cached memory snapshot, or by loading and warming up the code. Throws Stopped if it
 * cannot be loaded.
 */
export function loadMachine({ code, ...program }: IsolatedCode, images: MemoryImageCache | undefined): Machine {
  const image = images?.read(code) as Image | undefined;
  if (image !== undefined) return Machine.restore(image);
  const host = createHostFunctions({}, () => undefined);
  const machine = loadProgram(program);
  try {
    machine.call(["warmUp", "", "[]"], CALL_STEPS_MAX, host);
    machine.keep();
  } catch (error) {
    // Ignore a failed warm-up, which only makes the application slower.
    if (!(error instanceof Stopped)) throw error;
    machine.reset();
  }
  images?.write(code, machine.image);
  return machine;
}
