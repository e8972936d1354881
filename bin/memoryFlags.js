// Derives from `node.memoryMegabytes` what V8 and malloc must know before a process starts. No flag limits the size of
// the heap, so a node that needs more memory goes on. src/system/memoryBudget.ts sizes the caches.

import module from "node:module";

const require = module.createRequire(import.meta.url);
/** @type {typeof import("node:fs")} */
const { readFileSync, statSync } = require("fs");

const DEFAULT_MEGABYTES = 512;
const LIMIT_SHARE = 3 / 4;

/**
 * @param {readonly string[]} words the arguments after `cairn start`
 * @param {NodeJS.ProcessEnv} environment
 * @param root the root directory of the file system
 */
export function chooseMemoryFlags(words, environment, root = "") {
  const limit = Math.min(require("os").totalmem(), process.constrainedMemory?.() || Infinity, readCgroupLimit(root));
  const megabytes = Math.min(findSetting(words, environment), (LIMIT_SHARE * limit) / 2 ** 20);
  const isSmall = megabytes < DEFAULT_MEGABYTES;
  /** @type {(small: number, usual: number, ample: number) => number} */
  const choose = (small, usual, ample) => (isSmall ? small : megabytes < 2 * DEFAULT_MEGABYTES ? usual : ample);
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
 * Returns the lowest limit of the process's cgroup and its ancestors, as src/system/memoryLimits.ts does.
 * @param {string} root
 */
function readCgroupLimit(root) {
  /** @param {string} file */
  const read = (file) => {
    try {
      return readFileSync(root + file, "utf8");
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

/**
 * Finds the setting without the node's parsers, which would load twice. The node refuses an invalid value afterwards.
 * @param {readonly string[]} words
 * @param {NodeJS.ProcessEnv} environment
 */
function findSetting(words, environment) {
  const flag = words.map((word) => /^(?:--set=)?node\.memoryMegabytes=(\d+)$/.exec(word)?.[1]).filter(Boolean);
  const text = flag.pop() || environment["CAIRN_NODE_MEMORY_MEGABYTES"] || words.map(readFromDirectory).find(Boolean);
  return Number(text) || DEFAULT_MEGABYTES;
}

/** @param {string} dir */
function readFromDirectory(dir) {
  try {
    const file = `${dir}/config.toml`;
    // Without its zero bytes, the setting looks the same in UTF-16.
    const text = statSync(file).isFile() ? readFileSync(file, "latin1").replace(/\0|#.*/g, "") : "";
    return /memoryMegabytes["']?\s*=\s*\+?(\w+)/.exec(text)?.[1]?.replace(/_/g, "");
  } catch (error) {
    return undefined; // This argument is not the node's directory.
  }
}
