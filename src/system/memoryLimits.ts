/** The memory that this process may use. In a container that is the container's limit, and not what the machine has. */
import { freemem, totalmem } from "node:os";
import { join } from "node:path";
import { readText } from "./textFile.ts";

/** Buffers have their full size if the process may use at least this much memory, bytes. */
const AMPLE_MEMORY_BYTES = 2 * 2 ** 30;
/** Minimum fraction of its full size to which a buffer is scaled. Less would not hold the largest block or request. */
const MIN_BUFFER_SHARE = 1 / 4;

/** Minimum memory that a node needs to sync a busy chain. */
export const MIN_MEMORY_BYTES = 512 * 2 ** 20;

let cachedCgroupLimit: number | undefined;

/**
 * Returns the lowest memory limit of this process's cgroup and its ancestors. Node.js reads only the process's own
 * cgroup, but the limit is often set on a systemd slice or a pod.
 * @param root the root directory of the file system
 */
export function readCgroupLimitBytes(root = "/"): number {
  const read = (...path: string[]): string => {
    try {
      return readText(join(root, ...path));
    } catch {
      return ""; // The system is not Linux, or has no cgroup memory controller.
    }
  };
  const names = /^0::(.*)$/m.exec(read("proc/self/cgroup"))?.[1]?.split("/") ?? [];
  const limits = names.map((_, depth) => Number(read("sys/fs/cgroup", ...names.slice(0, depth + 1), "memory.max")));
  return Math.min(...limits.filter((bytes) => bytes > 0));
}

export function getMemoryLimitBytes(): number {
  cachedCgroupLimit ??= readCgroupLimitBytes();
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
