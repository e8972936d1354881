// The default of `node.memoryMegabytes`, and what follows from a budget. The launcher needs this before the built code
// loads, and src/system imports it from here.

export const MEMORY_MEGABYTES = 512;
/** Budget from which the heap and the small caches have their full size. */
export const AMPLE_MEGABYTES = 1024;
/** Greatest share of a container or machine. The rest is for bursts of requests, and for the system's cache of files. */
const LIMIT_SHARE = 3 / 4;

/**
 * Returns the budget of a process, MiB.
 * @param {number} megabytes the setting
 * @param {number} limitBytes the memory of its container or machine
 */
export function limitMemoryBudget(megabytes, limitBytes) {
  return Math.min(megabytes, (LIMIT_SHARE * limitBytes) / 2 ** 20);
}

/**
 * Returns what V8 and malloc must know before a process starts. No flag limits the size of the heap, so a node that
 * needs more memory goes on.
 * @param {number} megabytes the budget
 */
export function toMemoryFlags(megabytes) {
  const isSmall = megabytes < MEMORY_MEGABYTES;
  /** @type {(small: number, usual: number, ample: number) => number} */
  const choose = (small, usual, ample) => (isSmall ? small : megabytes < AMPLE_MEGABYTES ? usual : ample);
  return {
    isSmall,
    // Larger semi-spaces need fewer collections. Above 16 MiB these get long, and no vote leaves during one.
    young: `--max-semi-space-size=${choose(4, 8, 16)}`,
    // By default V8 lets the old generation grow to four times what is alive.
    old: `--heap-growing-percent=${choose(30, 50, 100)}`,
    // By default glibc gives each thread an arena, whose free memory no other thread can use.
    arenas: String(choose(1, 2, 8)),
  };
}

/**
 * Returns the lowest memory limit of this process's cgroup and its ancestors, in bytes. Node.js reads only the process's
 * own cgroup, but the limit is often set on a systemd slice or a pod.
 * @param {(file: string) => string} readFile
 */
export function findCgroupLimit(readFile) {
  /** @param {string} file */
  const read = (file) => {
    try {
      return readFile(file);
    } catch (error) {
      return ""; // The system is not Linux, or has no cgroup memory controller.
    }
  };
  const names = /^0::(.*)$/m.exec(read("/proc/self/cgroup"))?.[1]?.split("/") ?? [];
  const limits = names.map((_, depth) =>
    Number(read(`/sys/fs/cgroup${names.slice(0, depth + 1).join("/")}/memory.max`)),
  );
  return Math.min(...limits.filter((bytes) => bytes > 0));
}
