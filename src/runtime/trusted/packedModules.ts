/**
 * Serves the modules of packed files to Node's loader from memory, under a virtual folder, so that the code that runs
 * is exactly the code that was hashed.
 */
import { isBuiltin } from "node:module";
import { join, resolve, sep } from "node:path";
import { pathToFileURL } from "node:url";
import type { Packed, PackedModule } from "../loading/packedFile.ts";

/** Modules by their URLs, each with the folder of its packed file. */
const mounted = new Map<string, PackedModule & { readonly folder: string }>();

/**
 * Registers the modules of a packed file for Node's loader.
 * @returns its folder with a separator at the end, and the path of its entry
 */
export function mount({ code, entry, modules }: Packed): { readonly folder: string; readonly file: string } {
  const folder = join(resolve("/cairn-packed", code), sep);
  for (const each of modules) mounted.set(pathToFileURL(join(folder, each.path)).href, { ...each, folder });
  return { folder, file: join(folder, entry) };
}

/** Text of a packed module; undefined for any other URL. */
export function packedText(url: string): string | undefined {
  return mounted.get(url)?.text;
}

/**
 * Resolves an import to a packed module's URL, or to undefined if the target is not packed. Throws if a packed module
 * imports a file or package missing from its packed file, so that no locally installed copy runs instead.
 */
export function packedUrl(specifier: string, parentUrl = ""): string | undefined {
  const parent = mounted.get(parentUrl);
  if (parent === undefined) {
    const url = specifier.includes("cairn-packed") ? pathToFileURL(specifier).href : "";
    return mounted.has(url) ? url : undefined;
  }
  if (isBuiltin(specifier)) return undefined;
  const url = Object.hasOwn(parent.imports, specifier)
    ? pathToFileURL(join(parent.folder, parent.imports[specifier] as string)).href
    : new URL(specifier, parentUrl).href;
  if (mounted.get(url)?.folder === parent.folder) return url;
  throw new Error(`${parent.path} imports ${specifier}, which the packed file does not contain`);
}
