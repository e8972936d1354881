/** Arranges the modules of a packed file for those who compare it with the code in force. */
import { relative, sep } from "node:path";
import type { PackedModule } from "../loading/packedFile.ts";
import { FROZEN_FOLDER } from "./frozenVersions.ts";
import { findProjectFolder } from "./sourceFiles.ts";
import { readStoredTypes } from "./storedTypes.ts";
import type { TypedSource } from "./typedSources.ts";

/** The module with the types of a version's collections. Nothing imports it, so no node loads it. */
export const TYPES_MODULE = "cairn-stored-types.json";

/** Returns the frozen version to which a module belongs, or 0 for any other module. */
export function getFrozenVersion(path: string): number {
  const [folder, version = "", file] = path.split("/");
  return folder === FROZEN_FOLDER && /^[1-9]\d*$/.test(version) && file !== undefined ? Number(version) : 0;
}

export function toFrozenPath(version: number, path: string): string {
  return version === 0 ? path : `${FROZEN_FOLDER}/${version}/${path}`;
}

/**
 * Adds the types of the collections, and moves frozen versions behind the packages. Otherwise `diff` would match the
 * earlier files with their copies, and show today's files as new.
 */
export function arrangeForReview(
  entry: string,
  sources: readonly TypedSource[],
  modules: readonly PackedModule[],
): PackedModule[] {
  const folder = findProjectFolder(entry);
  const versions = Map.groupBy(sources, ({ file }) => getFrozenVersion(relative(folder, file).replaceAll(sep, "/")));
  const added = [...versions].flatMap(([version, files]) => {
    const text = JSON.stringify(readStoredTypes(files, sources), null, 2);
    return text === "{}" ? [] : { path: toFrozenPath(version, TYPES_MODULE), imports: {}, text };
  });
  return [...added, ...modules].sort((a, b) => getFrozenVersion(a.path) - getFrozenVersion(b.path));
}
