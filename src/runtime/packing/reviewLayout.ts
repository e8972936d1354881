/** Arranges the modules of a packed file for those who compare it with the code in force. */
import { relative, sep } from "node:path";
import { z } from "zod";
import type { PackedContent, PackedModule } from "../loading/packedFile.ts";
import { FROZEN_FOLDER } from "./frozenVersions.ts";
import { findProjectFolder } from "./sourceFiles.ts";
import { isMembers, type Members, readStoredTypes, type StoredType, UNKNOWN } from "./storedTypes.ts";
import type { TypedSource } from "./typedSources.ts";

/** The module with the types of a version's collections. Nothing imports it, so no node runs it. */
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

const typeSchema: z.ZodType<StoredType> = z.lazy(() => z.union([z.string(), z.array(typeSchema), membersSchema]));
const membersSchema = z.record(z.string(), typeSchema);

/** Reads the types that a packed file lists; undefined if it has no valid list. */
export function readTypes({ modules }: PackedContent, frozenVersion: number): Members | undefined {
  const text = modules.find(({ path }) => path === toFrozenPath(frozenVersion, TYPES_MODULE))?.text;
  try {
    return membersSchema.parse(JSON.parse(text ?? ""));
  } catch {
    return undefined;
  }
}

const omissibleFields = new WeakMap<PackedContent, Record<string, string[]>>();

/**
 * Lists by collection the declared fields that an entry may lack: optional ones, and those of a part of a union. It
 * leaves out a collection whose fields are not known.
 */
export function listOmissibleFields(packed: PackedContent): Record<string, string[]> {
  const listed =
    omissibleFields.get(packed) ??
    Object.fromEntries(
      Object.entries(readTypes(packed, 0) ?? {}).flatMap(([collection, declarations]) => {
        const values = listVariants(declarations).map(({ value = [] }) => value);
        const isOpen = values.flat().some((each) => each === UNKNOWN || (isMembers(each) && "[key]" in each));
        return isOpen ? [] : [[collection, [...new Set(values.flatMap(listOmissibleMembers))]]];
      }),
    );
  omissibleFields.set(packed, listed);
  return listed;
}

function listOmissibleMembers(value: StoredType): string[] {
  const variants = listVariants(value);
  const isRequired = (name: string): boolean =>
    variants.every((each) => ![each[name] ?? "undefined"].flat().includes("undefined"));
  return [...new Set(variants.flatMap(Object.keys))].filter((name) => !isRequired(name));
}

function listVariants(type: StoredType): Members[] {
  return [type].flat().filter(isMembers);
}
