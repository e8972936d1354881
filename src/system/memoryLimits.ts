/** The memory that this process may use. In a container that is the container's limit, and not what the machine has. */
import { freemem, totalmem } from "node:os";
import { findCgroupLimit } from "../../bin/memoryDefaults.js";
import { readText } from "./textFile.ts";

/** Buffers have their full size if the process may use at least this much memory, bytes. */
const AMPLE_MEMORY_BYTES = 2 * 2 ** 30;
/** Minimum fraction of its full size to which a buffer is scaled. Less would not hold the largest block or request. */
const MIN_BUFFER_SHARE = 1 / 4;

/** Minimum memory that a node needs to sync a busy chain. */
export const MIN_MEMORY_BYTES = 512 * 2 ** 20;

let cachedCgroupLimit: number | undefined;

export function getMemoryLimitBytes(): number {
  cachedCgroupLimit ??= findCgroupLimit(readText);
  // Without a memory limit, `constrainedMemory` returns 0 or a huge number, so 0 is treated as unlimited.
  return Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY, cachedCgroupLimit);
}

/** Bound of a buffer for work in progress: `fullBytes` if memory is ample, and less in proportion to the limit. */
export function scaleToMemoryLimit(fullBytes: number, limitBytes = getMemoryLimitBytes()): number {
  return Math.floor(fullBytes * Math.min(1, Math.max(MIN_BUFFER_SHARE, limitBytes / AMPLE_MEMORY_BYTES)));
}

/** Memory by which this process can still grow. */
export function getAvailableMemoryBytes(): number {
  // Ignore `freemem` on macOS, which does not count its caches as free and so reports too little.
  const ofMachine = process.platform === "darwin" ? Number.POSITIVE_INFINITY : freemem();
  return Math.max(0, Math.min(ofMachine, getMemoryLimitBytes() - process.memoryUsage.rss()));
}
