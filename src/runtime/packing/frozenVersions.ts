/** The copies of earlier versions in a project's folder `frozen`, each with a seal that shows whether it was edited. */
import { existsSync, readdirSync } from "node:fs";
import { join, parse, sep } from "node:path";
import { z } from "zod";
import { utf8 } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";
import { readLossyText } from "../../system/textFile.ts";
import { normalizeText } from "../loading/packedFile.ts";
import { findProjectFolder, isInProject } from "./sourceFiles.ts";

export const FROZEN_FOLDER = "frozen";
export const SEAL_FILE = "frozen.json";
/** Name of the module that converts the earlier data, without its extension. */
export const UPGRADE_NAME = "upgrade";

/** Paths are relative to the project, and to the version's folder alike. */
const sealSchema = z.object({
  /** The module that describes the application in whole, and the one that converts the earlier data. */
  application: z.string(),
  upgrade: z.string(),
  /** The result of {@link hashSource} for each file. */
  files: z.record(z.string(), z.string()),
});
export type Seal = z.output<typeof sealSchema>;

export interface FrozenVersion {
  readonly version: number;
  readonly dir: string;
  /** Undefined if it is missing or damaged. */
  readonly seal: Seal | undefined;
}

/** The hash does not depend on the line endings or the encoding with which git or an editor has saved the file. */
export function hashSource(text: string): string {
  return sha256Hex(utf8(normalizeText(text)));
}

/** Lists the frozen versions of the project to which a file belongs, oldest first. */
export function listFrozenVersions(file: string): FrozenVersion[] {
  const root = join(findProjectFolder(file), FROZEN_FOLDER, sep);
  const versions = (existsSync(root) ? readdirSync(root) : [])
    .filter((name) => /^[1-9]\d*$/.test(name))
    .map((name) => ({ version: Number(name), dir: join(root, name), seal: readSeal(join(root, name, SEAL_FILE)) }))
    .sort((a, b) => a.version - b.version);
  // A project that has never frozen a version may use a folder of this name for something else.
  return versions.some(({ seal }) => seal) || parse(file).name === UPGRADE_NAME ? versions : [];
}

export function isWithin(file: string, { dir }: FrozenVersion): boolean {
  return file.startsWith(join(dir, sep));
}

/** Whether an import leads from a frozen version to one of the project's files that are still edited. */
export function leadsToUnfrozenFile(importer: string, imported: string): boolean {
  if (!isInProject(imported, findProjectFolder(importer))) return false;
  const versions = listFrozenVersions(importer);
  return versions.some((each) => isWithin(importer, each)) && !versions.some((each) => isWithin(imported, each));
}

function readSeal(file: string): Seal | undefined {
  try {
    return sealSchema.parse(JSON.parse(normalizeText(readLossyText(file))));
  } catch {
    return undefined;
  }
}

/** Lists the files of a frozen version that were edited or deleted. */
export function listEditedFiles({ dir, seal }: FrozenVersion): string[] {
  if (seal === undefined) return [join(dir, SEAL_FILE)];
  return Object.entries(seal.files).flatMap(([path, hash]) => {
    const file = join(dir, path);
    return existsSync(file) && hashSource(readLossyText(file)) === hash ? [] : file;
  });
}

/**
 * Returns the module that has taken over from a project's entry at its first freeze; for any other file, that file.
 * Without its upgrade, the entry would pass for version 1 with today's forms.
 */
export function followUpgrade(file: string): string {
  const { seal } = listFrozenVersions(file).at(-1) ?? {};
  const folder = findProjectFolder(file);
  return seal && join(folder, seal.application) === file ? join(folder, seal.upgrade) : file;
}
