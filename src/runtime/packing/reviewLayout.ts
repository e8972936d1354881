/** Arranges the modules of a packed file for those who compare it with the code in force. */
import { relative, sep } from "node:path";
import { z } from "zod";
import type { PackedContent, PackedModule } from "../loading/packedFile.ts";
import { FROZEN_FOLDER } from "./frozenVersions.ts";
import { findProjectFolder } from "./sourceFiles.ts";
import { type Members, readEventTypes, readOmissibleFields, readStoredTypes, type StoredType } from "./storedTypes.ts";
import type { TypedSource } from "./typedSources.ts";

/** The module with the types of a version's collections. Nothing imports it, so no node runs it. */
export const TYPES_MODULE = "cairn-stored-types.json";
/** The member of {@link TYPES_MODULE} that has the result of {@link readOmissibleFields}. Release 0.8.0 writes none. */
const OMISSIBLE_FIELDS = "[omissible]";
/** The member that has the result of {@link readEventTypes}. Release 0.8.0 writes none. */
const EVENT_TYPES = "[events]";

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
    const extras = Object.entries({
      [EVENT_TYPES]: readEventTypes(files, sources),
      [OMISSIBLE_FIELDS]: readOmissibleFields(files, sources),
    });
    const filled = extras.filter(([, members]) => Object.keys(members).length > 0);
    const text = JSON.stringify({ ...readStoredTypes(files, sources), ...Object.fromEntries(filled) }, null, 2);
    return text === "{}" ? [] : { path: toFrozenPath(version, TYPES_MODULE), imports: {}, text };
  });
  return [...added, ...modules].sort((a, b) => getFrozenVersion(a.path) - getFrozenVersion(b.path));
}

const typeSchema: z.ZodType<StoredType> = z.lazy(() => z.union([z.string(), z.array(typeSchema), membersSchema]));
const membersSchema = z.record(z.string(), typeSchema);

function readTypesModule({ modules }: PackedContent, frozenVersion: number): Members | undefined {
  const text = modules.find(({ path }) => path === toFrozenPath(frozenVersion, TYPES_MODULE))?.text;
  try {
    return membersSchema.parse(JSON.parse(text ?? ""));
  } catch {
    return undefined;
  }
}

/** Reads the types of the collections that a packed file lists; undefined if it has no valid list. */
export function readTypes(packed: PackedContent, frozenVersion: number): Members | undefined {
  const all = readTypesModule(packed, frozenVersion);
  return all && Object.fromEntries(Object.entries(all).filter(([name]) => !name.startsWith("[")));
}

/** Reads the events that a packed file lists, as {@link readEventTypes} returns them. */
export function readEvents(packed: PackedContent, frozenVersion: number): Members | undefined {
  return membersSchema.safeParse(readTypesModule(packed, frozenVersion)?.[EVENT_TYPES]).data;
}

const omissibleFieldsSchema = z.record(z.string(), z.array(z.string())).catch({});
const omissibleFields = new WeakMap<PackedContent, Record<string, string[]>>();

/** Lists the fields that an entry may lack, for each collection whose fields the packed file knows for certain. */
export function listOmissibleFields(packed: PackedContent): Record<string, string[]> {
  return omissibleFields.getOrInsertComputed(packed, () =>
    omissibleFieldsSchema.parse(readTypesModule(packed, 0)?.[OMISSIBLE_FIELDS]),
  );
}
