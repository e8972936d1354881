/**
 * The memory within which a node aims to stay, and the sizes of caches that follow from it. Nothing is refused for lack
 * of budget, so it decides only about speed. `bin/memoryFlags.js` derives what must be known before the process starts.
 */
import { getEnvironmentData, setEnvironmentData } from "node:worker_threads";
import { AMPLE_MEGABYTES, limitMemoryBudget, MEMORY_MEGABYTES, toMemoryFlags } from "../../bin/memoryDefaults.js";
import { getMemoryLimitBytes } from "./memoryLimits.ts";

export { MEMORY_MEGABYTES };

const MIB = 2 ** 20;
/** Share of the budget up to which a cache may borrow. The rest is for threads that come and go, and for bursts. */
const BORROWING_SHARE = 2 / 3;
/** Estimated memory of a branch of the state tree, with its hashes and its key. */
const BRANCH_BYTES = 400;
const BYTES_PER_READER_THREAD = 256 * MIB;

/** V8's flags for the default budget. A parent passes them, because its IPC channel would not survive a restart with them. */
export const HEAP_FLAGS = [toMemoryFlags(MEMORY_MEGABYTES).young, toMemoryFlags(MEMORY_MEGABYTES).old];
/** The number of glibc's arenas for the default budget. */
export const MALLOC_ARENAS = toMemoryFlags(MEMORY_MEGABYTES).arenas;

const SHARED_NAME = "cairn.memoryMegabytes";
/** The budget in MiB, or 0 before its first use. It is shared, because some threads start before the settings are read. */
const budget = (getEnvironmentData(SHARED_NAME) as Int32Array | undefined) ?? new Int32Array(new SharedArrayBuffer(4));
setEnvironmentData(SHARED_NAME, budget);

/** Sets the budget for the caches that any thread of this process creates from here on. */
export function setMemoryBudget(megabytes = MEMORY_MEGABYTES): void {
  Atomics.store(budget, 0, limitMemoryBudget(megabytes, getMemoryLimitBytes()));
}

export function getMemoryBudgetBytes(): number {
  if (Atomics.load(budget, 0) === 0) setMemoryBudget();
  return Atomics.load(budget, 0) * MIB;
}

/** Returns the size of a cache that gains nothing above `fullBytes`. */
export function scaleToMemoryBudget(fullBytes: number): number {
  return Math.floor(fullBytes * Math.min(1, getMemoryBudgetBytes() / (AMPLE_MEGABYTES * MIB)));
}

/**
 * Returns the size that the state tree's leaf cache may always have. A miss costs as much as several writes, so the cache
 * borrows whatever {@link measureRoomForCache} finds beyond that.
 */
export function computeLeafCacheBytes(): number {
  return getMemoryBudgetBytes() / 32;
}

/** Returns the number of the state tree's branches that fit into half as much memory as its leaves have. */
export function countAffordableBranches(): number {
  return Math.floor(computeLeafCacheBytes() / 2 / BRANCH_BYTES);
}

/** Returns the number of threads for long queries that fit. Each has a heap, a runtime and a cache of pages. */
export function countAffordableReaders(): number {
  return Math.floor(getMemoryBudgetBytes() / BYTES_PER_READER_THREAD);
}

/** Returns the memory that the leaf cache may still borrow, or a negative number if it should give some back. */
export function measureRoomForCache(): number {
  return Math.floor(BORROWING_SHARE * getMemoryBudgetBytes()) - readResidentBytes();
}

/** Returns the memory of the process. If that is unknown, the budget counts as just used up. */
export function readResidentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    return getMemoryBudgetBytes(); // Linux has the figure in a file, and the process may have no descriptor left.
  }
}
