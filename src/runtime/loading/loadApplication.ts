/** Loads an application from a file or an installed package, as isolated or as trusted code. */
import { existsSync, realpathSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { err, ok, type Result } from "../../../base/result.ts";
import type { Application } from "../../../chain/execution/application.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { RuntimeCallCache } from "../isolation/runtimeCallCache.ts";
import { loadIsolatedApplication } from "../isolation/isolatedApplication.ts";
import { createConsolePrinter } from "../isolation/consolePrinter.ts";
import type { PackedApplication } from "../packing/bundle.ts";
import { followUpgrade } from "../packing/frozenVersions.ts";
import { explainPackFailure, type PackResponse } from "../packing/packIsolated.ts";
import { removeRecordedFiles, recordFileHashes } from "../packing/sourceFiles.ts";
import { loadTrustedPacked, loadTrustedSource } from "../trusted/loadTrusted.ts";
import { APPLICATION_NAMES, applicationByName } from "./applicationByName.ts";
import { loadIsolatedSource, type SourceListeners } from "./isolatedSource.ts";
import { isPackedFile, type Packed, readPacked } from "./packedFile.ts";

/** Whether unpacked source files run as isolated or as trusted code. */
export type SourceKind = "isolated" | "trusted";

/** The callbacks passed to {@link isolateAllSources}; undefined until that function is called. */
let sourceListeners: SourceListeners | undefined;
const isolatedSources = new Map<string, Application>();

/** Makes {@link loadApplication} run all source files as isolated code, in this process. */
export function isolateAllSources(given: SourceListeners): void {
  sourceListeners = given;
}

/** A source file that another process has packed. */
export interface PackedSource extends PackResponse {
  readonly file: string;
}

let packedSource: PackedSource | undefined;

/** Clears the loaded isolated sources, and makes {@link loadApplication} use a source that is already packed. */
export function replaceIsolatedSource(source: PackedSource): void {
  packedSource = source;
  isolatedSources.clear();
  removeRecordedFiles(() => true);
  recordFileHashes(source.hashes);
}

/** Makes {@link loadApplication} use a source that is already packed, until the result is disposed of. */
export function reusePackedSource(file: string, made: PackedApplication): Disposable {
  const before = packedSource;
  packedSource = { file, result: ok({ ...made, exported: "default" }), hashes: new Map() };
  return { [Symbol.dispose]: () => void (packedSource = before) };
}

/**
 * Loads an application.
 * @param name a path such as `./src/application.ts`, a package name, or a built-in application's name
 * @param from the folder from which the path or the package is resolved
 */
export function loadApplication(name: string, from: string, kind: SourceKind = "trusted"): Result<Application, string> {
  const builtIn = applicationByName(name);
  if (builtIn !== undefined) return ok(builtIn);
  if (isPackedFile(resolve(from, name))) {
    const packed = readPacked(resolve(from, name));
    return packed.ok ? loadPackedApplication(packed.value) : packed;
  }
  const named = resolveSource(name, from);
  if (!named.ok) return named;
  const file = named.value;
  const loaded = kind === "trusted" && sourceListeners === undefined ? loadTrustedSource(file) : loadIsolatedFile(file);
  const why = loaded.ok ? findNameConflict(loaded.value.name) : loaded.error;
  return why === undefined ? loaded : err(`application ${name}: ${why}`);
}

/** Resolves a path or package name to the application's entry, without running any code. */
export function resolveSource(name: string, from: string): Result<string, string> {
  try {
    return ok(followUpgrade(realpathSync.native(createRequire(resolve(from, "noop.js")).resolve(name))));
  } catch {
    recordFileHashes([[resolve(from, name), ""]]);
    const remedy = existsSync(join(from, name)) ? `; for the file, write ./${name}` : "";
    return err(`application ${name}: there is no such file or package, seen from ${from}${remedy}`);
  }
}

function loadIsolatedFile(file: string): Result<Application, string> {
  const known = isolatedSources.get(file);
  if (known !== undefined) return ok(known);
  const made = packedSource?.file === file ? packedSource.result : undefined;
  const loaded = loadIsolatedSource({ file }, sourceListeners, { made, callCache: made && new RuntimeCallCache() });
  if (!loaded.ok) {
    const why = explainPackFailure(loaded.error, "--trusted of cairn dev or cairn pack");
    const remedy = "If the chain began with trusted code, bring that packed file here with cairn code fetch";
    return err(sourceListeners === undefined ? `${why}\n${remedy}` : why);
  }
  isolatedSources.set(file, loaded.value);
  return loaded;
}

/**
 * Evaluates a packed application. Trusted code runs with the node's rights, so the caller must have verified its hash.
 */
export function loadPackedApplication(packed: Packed): Result<Application, string> {
  const taken = findNameConflict(packed.name);
  if (taken !== undefined) return err(`application code ${packed.code}: ${taken}`);
  if (!packed.isIsolated) return loadTrustedPacked(packed);
  try {
    return ok(loadIsolatedApplication(packed, { print: createConsolePrinter(packed.name) }));
  } catch (error) {
    return err(`application code ${packed.code}: ${getErrorMessage(error)}`);
  }
}

function findNameConflict(name: string): string | undefined {
  return APPLICATION_NAMES.includes(name)
    ? `${name} is the name of a built-in application; give it another one`
    : undefined;
}
