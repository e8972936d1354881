/** Polyfill of `node:module`, from which bundled packages get `require`. */
import { listCallers } from "../callers.ts";
import { failCallUncatchably } from "../refusals.ts";

/** The modules that isolated code can require, each with the globals that it exports. */
const MODULES: Readonly<Record<string, readonly string[]>> = { buffer: ["Buffer"], url: ["URL", "URLSearchParams"] };

/** Paths by which the application can import the files that a package would require on demand, by their specifiers. */
const unpackedFiles = new Map<string, string>();

/**
 * Records files that a package would require on demand but that are not packed, so that the error can suggest an
 * import. `packing/unpackedFiles.ts` generates the calls.
 */
export function noteUnpackedFiles(folder: string, importPath: string, files: readonly string[]): void {
  for (const file of files)
    for (const name of [file, file.slice(0, file.lastIndexOf("."))])
      unpackedFiles.set(folder + name, importPath + file);
}

export function createRequire(): (specifier: string) => object {
  return (specifier) => {
    const unpacked = unpackedFiles.get(specifier);
    if (unpacked !== undefined)
      failCallUncatchably(`a package requires ${specifier} on demand, so that is not packed; try import "${unpacked}"`);
    const name = specifier.replace(/^node:/, "");
    if (!Object.hasOwn(MODULES, name)) {
      const [file = "a package"] = /node_modules\/\d[\w-]*\.js/.exec(listCallers().join()) ?? [];
      throw new Error(`${file} requires ${specifier}, which isolated code does not have`);
    }
    return Object.fromEntries((MODULES[name] ?? []).map((each) => [each, Reflect.get(globalThis, each)]));
  };
}
