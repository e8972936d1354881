/** Resolves the modules of an isolated application for its runtime. Imports cannot leave the packed file. */
import { posix } from "node:path";
import type { ModuleLoader } from "./machine.ts";
import { createRuntimeFaultError } from "./runtimeErrors.ts";

export interface GuestModule {
  readonly path: string;
  /** Paths of other modules by the specifiers that import them. */
  readonly imports: Readonly<Record<string, string>>;
  readonly text: string;
}

export interface GuestProgram {
  /** Hash of the runtime that the modules are packed for. Packed formats 2 and 3 name none, and mean the first runtime. */
  readonly runtime?: string | undefined;
  readonly entry: string;
  readonly modules: readonly GuestModule[];
}

/** Returns the module path for a package specifier such as `cairn-ledger/application`. */
export function toPackagePath(specifier: string): string {
  return `node_modules/${specifier.replace(/^node:/, "")}.js`;
}

export function createModuleLoader({ runtime, entry, modules }: GuestProgram): ModuleLoader {
  const byPath = new Map(modules.map((each) => [each.path, each]));
  return {
    runtime,
    entry,
    resolve(specifier, importer) {
      const { imports = {} } = byPath.get(importer) ?? {};
      const path = Object.hasOwn(imports, specifier)
        ? (imports[specifier] as string)
        : specifier.startsWith(".")
          ? posix.join(posix.dirname(importer), specifier)
          : toPackagePath(specifier);
      if (byPath.has(path)) return path;
      throw createRuntimeFaultError(`${importer} imports ${specifier}, which isolated code does not have`);
    },
    text(path) {
      const found = byPath.get(path);
      if (found === undefined) throw createRuntimeFaultError(`the packed file lacks ${path}`);
      return found.text;
    },
  };
}
