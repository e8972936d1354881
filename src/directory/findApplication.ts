/**
 * Finds a chain's application by the name in its genesis. Unless it is built in, the node's settings give its location.
 */
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { ISOLATED_EXPIRY_AHEAD_MS } from "../../chain/constants.ts";
import type { Application } from "../../chain/execution/application.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { isDevChain } from "./devChain.ts";
import { APPLICATION_NAMES, applicationByName } from "../runtime/loading/applicationByName.ts";
import { noteDevelopmentChain, noteFirstFile, noteReplacedFile } from "../runtime/isolation/replacedFiles.ts";
import { writeAtomically } from "../system/atomicFile.ts";
import { listCodeHashesByAge, findFetchableGenesisCode, findCode } from "./codeFiles.ts";
import type { GenesisFile } from "./genesisFile.ts";
import { CONFIG_FILE, loadConfig } from "./config.ts";
import { loadApplication, type SourceKind } from "../runtime/loading/loadApplication.ts";
import { InstalledCode, loadDispatchingApplication } from "./installedCode.ts";
import { listPackedApplications, openNodeCodeSource, readPackedFileByHash } from "./codeSources.ts";

/** Marker file that `cairn dev` writes so that other commands run the application's source files in the sandbox. */
const ISOLATED_SOURCE_FILE = "isolated-source.txt";

export function writeSourceTrustMode(dir: string, kind: SourceKind): void {
  const file = join(dir, ISOLATED_SOURCE_FILE);
  if (kind === "trusted") rmSync(file, { force: true });
  else writeAtomically(file, "While this file exists, the source files of application.module run as isolated code.\n");
}

function readSourceTrustMode(dir: string): SourceKind {
  return existsSync(join(dir, ISOLATED_SOURCE_FILE)) ? "isolated" : "trusted";
}

/** A URL has no marker file, but the limits of a chain of `cairn dev` show whether it has begun with isolated code. */
function inferSourceTrustMode(genesis: GenesisFile): SourceKind {
  return isDevChain(genesis) && genesis.limits.expiryAheadMs === ISOLATED_EXPIRY_AHEAD_MS ? "isolated" : "trusted";
}

/**
 * Decides whether source files run unsandboxed (trusted) or sandboxed (isolated). If the genesis may reference
 * sandboxed code, they run unsandboxed only if its packed file is found, in `dir` or the working directory, and is
 * trusted code.
 * @param dir directory of one of the chain's nodes or backups, if the command has one
 */
export function chooseSourceTrustMode(genesis: GenesisFile, dir?: string): SourceKind {
  const code = findFetchableGenesisCode(genesis);
  if (code === undefined) return dir === undefined ? inferSourceTrustMode(genesis) : readSourceTrustMode(dir);
  const stored = dir === undefined ? undefined : findCode(dir, code);
  const first = stored ?? readPackedFileByHash(listPackedApplications(["."]), code)?.packed;
  const codes =
    dir === undefined ? [] : [...listCodeHashesByAge(dir, "installed"), ...listCodeHashesByAge(dir, "received")];
  for (const each of [first, ...codes.map((hash) => findCode(dir as string, hash))]) if (each) noteReplacedFile(each);
  noteFirstFile(code);
  return first?.isIsolated === false ? "trusted" : "isolated";
}

/**
 * Returns the built-in application with this name, or else loads the application from `module`.
 * @param module the setting `application.module`
 * @param dir the node's directory, from which a path or a package is resolved
 * @param isDevelopment whether the chain is one of `cairn dev` with isolated code
 */
export function findApplication(
  name: string,
  module: string | undefined,
  dir: string,
  kind = readSourceTrustMode(dir),
  isDevelopment = readSourceTrustMode(dir) === "isolated",
): Result<Application, string> {
  const builtIn = applicationByName(name);
  if (builtIn !== undefined) return ok(builtIn);
  if (module === undefined) {
    const known = APPLICATION_NAMES.join(", ");
    return err(
      `genesis.json asks for the application ${JSON.stringify(name)}; this version has ${known}. ` +
        "For another one set application.module in config.toml to its file or package. " +
        "A chain that began with unpacked code needs that code for its first blocks, also after it has moved to isolated code",
    );
  }
  const application = loadApplication(module, dir, kind);
  // A chain of `cairn dev` cannot name code that changes with each edit, but its producers all run the same.
  if (application.ok && application.value.usedSteps !== undefined && isDevelopment) {
    Object.assign(application.value, { standsForIsolated: true });
    noteDevelopmentChain();
  }
  if (!application.ok || application.value.name === name) return application;
  const found = JSON.stringify(application.value.name);
  const asked = JSON.stringify(name);
  return err(
    `application.module ${module} has the application ${found}; this chain was made for ${asked}, and keeps that name`,
  );
}

/** Finds the application by the settings and the installed code in a node's directory. */
export function findNodeApplication(name: string, dir: string): Result<Application, string> {
  const loaded = loadConfig(dir, {});
  const module = loaded.ok ? loaded.value.config.applicationModule : undefined;
  const installed = openInstalledCode(name, module, dir);
  const hasFiles = installed.codes.length > 0 || listCodeHashesByAge(dir, "received").length > 0;
  return hasFiles ? loadDispatchingApplication(installed) : findApplication(name, module, dir);
}

export function isNodeDirectory(path: string): boolean {
  return existsSync(join(path, CONFIG_FILE));
}

/**
 * Finds the application that a user passed to a command. A given file or package executes all blocks, so that it can be
 * tested against the chain's history. If a node's directory is given, each block runs the code that the chain
 * references for it.
 * @param dir the directory from which the command reads the chain
 */
export function findApplicationFromArgument(
  genesis: GenesisFile,
  given: string | undefined,
  dir?: string,
): Result<Application, string> {
  const { name } = genesis.application;
  if (given !== undefined && isNodeDirectory(given)) return findNodeApplication(name, given);
  const kind = chooseSourceTrustMode(genesis, dir);
  return findApplication(name, given, process.cwd(), kind, kind === "isolated" && genesis.terms.code === undefined);
}

/** Opens the code store of a node's directory, without evaluating any code. */
export function openInstalledCode(name: string, module: string | undefined, dir: string): InstalledCode {
  return new InstalledCode(name, openNodeCodeSource(dir, module), () => findApplication(name, module, dir));
}
