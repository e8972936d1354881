/** The copies of earlier versions in a project's folder `frozen`, each with a manifest that names its entries. */
import { existsSync, readdirSync } from "node:fs";
import { join, parse, sep } from "node:path";
import { z } from "zod";
import { readLossyText } from "../../system/textFile.ts";
import { normalizeText } from "../loading/packedFile.ts";
import { recordInput } from "./packInputs.ts";
import { findProjectFolder, isInProject } from "./sourceFiles.ts";

export const FROZEN_FOLDER = "frozen";
export const MANIFEST_FILE = "frozen.json";
/** Name of the module that converts the earlier data, without its extension. */
export const UPGRADE_NAME = "upgrade";

/** Paths are relative to the project, and to the version's folder alike. */
const manifestSchema = z.object({
  /** The module that describes the application in whole, and the one that converts the earlier data. */
  application: z.string(),
  upgrade: z.string(),
});
export type Manifest = z.output<typeof manifestSchema>;

export interface FrozenVersion {
  readonly version: number;
  readonly dir: string;
  /** Undefined if it is missing or damaged. */
  readonly manifest: Manifest | undefined;
}

/** Lists the frozen versions of the project to which a file belongs, oldest first. */
export function listFrozenVersions(file: string): FrozenVersion[] {
  const root = join(findProjectFolder(file), FROZEN_FOLDER, sep);
  recordInput(root);
  const versions = (existsSync(root) ? readdirSync(root) : [])
    .filter((name) => /^[1-9]\d*$/.test(name))
    .map((name) => ({
      version: Number(name),
      dir: join(root, name),
      manifest: readManifest(join(root, name, MANIFEST_FILE)),
    }))
    .sort((a, b) => a.version - b.version);
  // A project that has never frozen a version may use a folder of this name for something else.
  return versions.some(({ manifest }) => manifest) || parse(file).name === UPGRADE_NAME ? versions : [];
}

/** Whether a file belongs to a frozen version of its project. */
export function isFrozen(file: string): boolean {
  return listFrozenVersions(file).some((each) => isWithin(file, each));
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

function readManifest(file: string): Manifest | undefined {
  recordInput(file);
  try {
    return manifestSchema.parse(JSON.parse(normalizeText(readLossyText(file))));
  } catch {
    return undefined;
  }
}

/**
 * Returns the module that has taken over from a project's entry at its first freeze; for any other file, that file.
 * Without its upgrade, the entry would pass for version 1 with today's forms.
 */
export function followUpgrade(file: string): string {
  const { manifest } = listFrozenVersions(file).at(-1) ?? {};
  const folder = findProjectFolder(file);
  return manifest && join(folder, manifest.application) === file ? join(folder, manifest.upgrade) : file;
}
