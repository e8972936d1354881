// Sets the flag that limits the growth of the old generation after a node's start. While it is set, V8 refuses the compiled
// code that Node.js has of its own modules, so each thread would take twice as long to start.

const LIMITED_AFTER_MS = 5_000;
const UNLIMITED = "--heap-growing-percent=0";

/** @param {string} flag */
const setFlag = (flag) => process.getBuiltinModule("node:v8").setFlagsFromString(flag);
/** @type {string | undefined} The flag, once it is set. */
let limit;

/** @param {string} flag */
export function limitGrowthSoon(flag) {
  setTimeout(() => setFlag((limit = flag)), LIMITED_AFTER_MS).unref();
}

/**
 * Runs a function under the flags with which the process began. V8 takes compiled code only under those that it was made with.
 * @template T
 * @param {() => T} run
 */
export function withFirstFlags(run) {
  if (limit === undefined) return run();
  setFlag(UNLIMITED);
  try {
    return run();
  } finally {
    setFlag(limit);
  }
}
