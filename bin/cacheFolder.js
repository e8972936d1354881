// The folder in which Cairn caches for a user. The launcher needs it before the built code loads, and tests of
// applications, which no launcher starts, import it from here.

// An import evaluates all members of a module, also those that Node loads on demand.
const { mkdirSync, statSync } = process.getBuiltinModule("fs");
const { join } = process.getBuiltinModule("path");

/**
 * Returns the folder that `NODE_COMPILE_CACHE` names, or else makes one among the user's other caches.
 * @returns {string | undefined} undefined if the user has no such folder of their own
 */
export function provideCacheFolder() {
  const { env } = process;
  if (env["NODE_COMPILE_CACHE"]) return env["NODE_COMPILE_CACHE"];
  const caches = env["XDG_CACHE_HOME"] || (env["HOME"] && join(env["HOME"], ".cache")) || env["LOCALAPPDATA"];
  const folder = caches && join(caches, "cairn");
  return folder && makeOwnFolder(folder) ? folder : undefined;
}

/**
 * Makes a folder unless it exists. Returns false if it belongs to another user, or everybody may write it.
 * @param {string} folder
 */
function makeOwnFolder(folder) {
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const { uid, mode } = statSync(folder);
    return process.platform === "win32" || (uid === process.geteuid?.() && (mode & 0o002) === 0);
  } catch (error) {
    return false;
  }
}
