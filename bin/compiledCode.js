// Keeps what V8 has compiled of a node, for its next start. Node's own cache has each module as it is before it runs, with
// few of its functions. So a start would compile the others again, which takes a fifth of its time.

import { subscribe } from "node:diagnostics_channel";
import { closeSync, fstatSync, mkdirSync, openSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import module from "node:module";
import { dirname, join } from "node:path";
import { setImmediate as turn } from "node:timers/promises";
import v8 from "node:v8";
import vm from "node:vm";
import { crc32 } from "node:zlib";
import { withFirstFlags } from "./heapGrowth.js";

/** Time that a node is given to find its peers and a leader, ms. Their code is kept, too. */
const KEPT_AFTER_MS = 5_000;
const SUM_BYTES = 4;

/** @typedef {Map<string, { sum: number, script: vm.Script, code?: Buffer }>} Scripts */

/**
 * Loads modules with their kept code. If it is missing or outdated, it is made anew when the node serves.
 * @param {string} folder CommonJS modules that are loaded from now on
 * @param {string} caches folder for the code that this release of Node.js makes with these flags
 */
export function keepCompiledCode(folder, caches) {
  const file = join(caches, `start-${crc32(folder)}`);
  const kept = read(file);
  /** @type {Scripts} */
  const scripts = new Map();
  let isKept = true;
  const { extensions } = module.createRequire(import.meta.url);
  const load = extensions[".js"];
  extensions[".js"] = (loaded, filename) => {
    if (dirname(filename) !== folder) return load(loaded, filename);
    const source = readFileSync(filename);
    // V8 compares only the length of the source.
    const sum = crc32(source);
    const { sum: sumBefore, code } = kept.get(filename) ?? {};
    const script = new vm.Script(module.wrap(source.toString()), {
      filename,
      cachedData: sum === sumBefore ? code : undefined,
      importModuleDynamically: vm.constants.USE_MAIN_CONTEXT_DEFAULT_LOADER,
    });
    isKept &&= sum === sumBefore && !script.cachedDataRejected;
    scripts.set(filename, { sum, script });
    const run = script.runInThisContext();
    run.call(loaded.exports, loaded.exports, module.createRequire(filename), loaded, filename, folder);
  };
  const keep = () => {
    if (!isKept) write(file, scripts);
    isKept = true;
  };
  subscribe("cairn.serves", () => {
    kept.clear(); // The kept code takes some megabytes.
    if (isKept) return scripts.clear();
    process.once("exit", keep);
    const keepAll = async () => {
      for (const each of scripts.values()) {
        each.code = serializeCode(each.script);
        await turn(); // so that the node is never silent for long
      }
      keep();
    };
    setTimeout(() => void keepAll(), KEPT_AFTER_MS).unref();
  });
}

/** @param {vm.Script} script */
function serializeCode(script) {
  return withFirstFlags(() => script.createCachedData());
}

/**
 * @param {string} file
 * @returns {Map<string, { sum: number, code: Buffer }>}
 */
function read(file) {
  try {
    const content = readPrivate(file);
    const code = content.subarray(SUM_BYTES);
    if (content.readUInt32LE() === crc32(code)) return v8.deserialize(code);
  } catch (error) {
    // There is none yet, or it cannot be trusted.
  }
  return new Map();
}

/**
 * Throws if another user can have written the file.
 * @param {string} file
 */
function readPrivate(file) {
  const descriptor = openSync(file, "r");
  try {
    const { uid, mode } = fstatSync(descriptor);
    if (process.geteuid && (uid !== process.geteuid() || (mode & 0o022) !== 0))
      throw new Error(`${file} is not private`);
    return readFileSync(descriptor);
  } finally {
    closeSync(descriptor);
  }
}

/**
 * @param {string} file
 * @param {Scripts} scripts
 */
function write(file, scripts) {
  const compiled = new Map();
  for (const [filename, { sum, script, code = serializeCode(script) }] of scripts)
    compiled.set(filename, { sum, code });
  const code = v8.serialize(compiled);
  const sum = Buffer.alloc(SUM_BYTES);
  sum.writeUInt32LE(crc32(code));
  try {
    mkdirSync(dirname(file), { recursive: true });
    const unfinished = `${file}.${process.pid}`;
    try {
      writeFileSync(unfinished, Buffer.concat([sum, code]), { mode: 0o600 });
      renameSync(unfinished, file);
    } finally {
      rmSync(unfinished, { force: true });
    }
  } catch (error) {
    // Where nothing can be written, each start compiles again.
  }
}
