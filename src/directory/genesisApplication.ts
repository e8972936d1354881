/** The application of a new chain, as it appears in the genesis and in the settings of its nodes. */
import { isAbsolute, relative, resolve, sep } from "node:path";
import type { Application } from "../../chain/execution/application.ts";
import { KV_VERSION } from "../kv/kv.ts";
import { APPLICATION_NAMES } from "../runtime/loading/applicationByName.ts";
import { isSamePath, toRealPath } from "../system/realPath.ts";
import type { GenesisFile } from "./genesisFile.ts";
import type { Packed } from "../runtime/loading/packedFile.ts";

export interface ChosenApplication {
  /** Reading this property evaluates the code, so compare {@link packed} with the genesis first. */
  readonly application: Application;
  readonly packed?: Packed | undefined;
  /** Absolute path, package name, or name of a built-in application. */
  readonly module: string;
  /** The folder from which the name of a package is resolved. Default: the working directory. */
  readonly folder?: string | undefined;
  readonly initialState: unknown;
}

/**
 * Builds the `application` field of a genesis.
 * @param chosen undefined for the built-in application
 */
export function toGenesisApplication(
  chosen: ChosenApplication | undefined,
): GenesisFile["application"] & { readonly code?: string } {
  if (chosen === undefined) return { name: "kv", version: KV_VERSION, initialState: {} };
  const { packed, initialState } = chosen;
  if (packed !== undefined) return { name: packed.name, version: packed.version, code: packed.code, initialState };
  const { application } = chosen;
  return { name: application.name, version: application.version, initialState };
}

/**
 * Returns the `application.module` setting for a node's directory. The path is relative, so the directory and the
 * module can move together.
 */
export function toApplicationSetting(
  chosen: ChosenApplication | undefined,
  dir: string,
): { readonly "application.module"?: string } {
  if (chosen === undefined || APPLICATION_NAMES.includes(chosen.module)) return {};
  if (!isAbsolute(chosen.module)) return { "application.module": chosen.module };
  const path = relative(dir, chosen.module).split(sep).join("/");
  // Below a link, such as /tmp on macOS, ".." leads elsewhere for a node that is started inside its directory.
  if (!isSamePath(resolve(toRealPath(dir), path), chosen.module)) return { "application.module": chosen.module };
  return { "application.module": path.startsWith("../") || isAbsolute(path) ? path : `./${path}` };
}
