/**
 * Finds the application of a chain. The genesis has its name. Unless it is built in, the node's settings say where it
 * is.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Application } from "../../chain/execution/application.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { APPLICATION_NAMES, applicationByName } from "../application/loading/applicationByName.ts";
import { codesIn } from "./codeFiles.ts";
import { CONFIG_FILE, loadConfig } from "./config.ts";
import { loadApplication } from "../application/loading/loadApplication.ts";
import { InstalledCode, facadeOf } from "./installedCode.ts";
import { shelfOfNode } from "./shelves.ts";

/**
 * @param module the setting `application.module`
 * @param dir the node's directory, from which a path or a package is resolved
 */
export function findApplication(name: string, module: string | undefined, dir: string): Result<Application, string> {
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
  const application = loadApplication(module, dir);
  if (!application.ok || application.value.name === name) return application;
  const found = JSON.stringify(application.value.name);
  const asked = JSON.stringify(name);
  return err(
    `application.module ${module} has the application ${found}; this chain was made for ${asked}, and keeps that name`,
  );
}

/** Finds the application by the settings and the installed code in a node's directory. */
export function findApplicationOf(name: string, dir: string): Result<Application, string> {
  const loaded = loadConfig(dir, {});
  const module = loaded.ok ? loaded.value.config.applicationModule : undefined;
  const installed = installedCodeOf(name, module, dir);
  const hasFiles = installed.codes.length > 0 || codesIn(dir, "received").length > 0;
  return hasFiles ? facadeOf(installed) : findApplication(name, module, dir);
}

export function isNodeDirectory(path: string): boolean {
  return existsSync(join(path, CONFIG_FILE));
}

/**
 * Finds the application that a user has named for a command. A file or a package executes all blocks, so that it can be tried
 * on them. A node's directory executes each block with the file that the chain names for it.
 */
export function findGivenApplication(name: string, given: string | undefined): Result<Application, string> {
  return given !== undefined && isNodeDirectory(given)
    ? findApplicationOf(name, given)
    : findApplication(name, given, process.cwd());
}

/** The code that the node of a directory may run. Nothing of it is evaluated yet. */
export function installedCodeOf(name: string, module: string | undefined, dir: string): InstalledCode {
  return new InstalledCode(name, shelfOfNode(dir, module), () => findApplication(name, module, dir));
}
