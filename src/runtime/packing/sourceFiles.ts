/** Tells an unpacked application's own source files from those of packages, and records the files that were loaded. */
// oxlint-disable-next-line no-restricted-imports -- The bytes of files are hashed.
import { existsSync, readFileSync } from "node:fs";
import { dirname, join, sep } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { sha256Hex } from "../../../base/hash.ts";
import { normalizeText } from "../loading/packedFile.ts";
import { readLossyText } from "../../system/textFile.ts";
import { memoizeResult } from "./packCache.ts";
import { recordInput } from "./packInputs.ts";

const PACKAGE = "cairn-ledger";
/** URLs of Cairn's own source folders, whose files never count as application code. Examples and tests can. */
const CAIRN_SOURCE_URLS = ["base", "chain", "consensus", "src", "dist"].map(
  (folder) => pathToFileURL(join(findProjectFolder(fileURLToPath(import.meta.url)), folder, sep)).href,
);

/** Hashes of files by their paths; empty for files that do not exist. */
const fileHashes = new Map<string, string>();

/**
 * Lists the files that applications have loaded or tried to load, except those of installed packages. Only a change to
 * one of these files can change an application's behaviour.
 */
export function listApplicationFiles(): readonly string[] {
  return [...fileHashes.keys()];
}

/** Hashes of {@link listApplicationFiles}, as they were when they were loaded. */
export function getApplicationFileHashes(): ReadonlyMap<string, string> {
  return fileHashes;
}

/** Adds files with their hashes to {@link getApplicationFileHashes}. */
export function recordFileHashes(hashes: Iterable<readonly [file: string, hash: string]>): void {
  for (const [file, hash] of hashes) fileHashes.set(file, hash);
}

/** Removes files from {@link getApplicationFileHashes}. */
export function removeRecordedFiles(isForgotten: (file: string) => boolean): void {
  for (const file of fileHashes.keys()) if (isForgotten(file)) fileHashes.delete(file);
}

const recordedUrls = new Set<string>();

/** Returns and clears the files passed to {@link recordLoadedFile}, including those of installed packages. */
export function drainRecordedFiles(): string[] {
  const noted = [...recordedUrls].map((url) => fileURLToPath(url));
  recordedUrls.clear();
  return noted;
}

/** Adds the file of a URL to {@link listApplicationFiles}. */
export function recordLoadedFile(url: string): void {
  if (!url.startsWith("file:")) return;
  recordedUrls.add(url);
  recordInput(fileURLToPath(url));
  if (url.includes("/node_modules/") || isCairnSource(url)) return;
  const file = fileURLToPath(url);
  fileHashes.set(file, existsSync(file) ? sha256Hex(readFileSync(file)) : "");
}

export function isCairnSource(url: string): boolean {
  return CAIRN_SOURCE_URLS.some((folder) => url.startsWith(folder));
}

/** Whether an import specifier names Cairn's own package, which is not bundled with the application's packages. */
export function isCairnSpecifier(specifier: string): boolean {
  return toCairnSpecifier(specifier).startsWith(`${PACKAGE}/`);
}

/** The client's package has the application library, too. Nodes know that library by only one name. */
export function toCairnSpecifier(specifier: string): string {
  return specifier.replace(/^cairn-ledger-client(?=\/(?:application$|accounts\/|chains\/|documents\/))/, PACKAGE);
}

export function isInstalledFile(file: string): boolean {
  return file.includes(`${sep}node_modules${sep}`);
}

/** Finds the folder of the nearest package.json above a file. It ends with a separator. */
export function findProjectFolder(file: string): string {
  for (let folder = dirname(file); folder !== dirname(folder); folder = dirname(folder))
    if (existsSync(join(folder, "package.json"))) return join(folder, sep);
  return join(dirname(file), sep);
}

/** Whether a file is inside a project's folder, and belongs neither to an installed package nor to Cairn itself. */
export function isInProject(file: string, folder: string): boolean {
  const isInFolder = file.startsWith(folder) && !file.slice(folder.length).includes("node_modules");
  return isInFolder && !isCairnSource(pathToFileURL(file).href);
}

/** Reads the field `type` of the package.json that applies to a file. */
export function readModuleType(file: string): unknown {
  const folder = findProjectFolder(file);
  const manifest = join(folder, "package.json");
  if (!isInProject(file, folder) || !existsSync(manifest)) return undefined;
  return (JSON.parse(normalizeText(readLossyText(manifest))) as { readonly type?: unknown }).type;
}

/** The package to which a file belongs, such as `zod@4.1.0`, and its folder; undefined if no package.json names one. */
export function getPackageRelease(file: string): { readonly release: string; readonly folder: string } | undefined {
  return memoizeResult(["release", dirname(file)], () => findPackageRelease(file));
}

function findPackageRelease(file: string): ReturnType<typeof getPackageRelease> {
  for (let folder = dirname(file); folder !== dirname(folder); folder = dirname(folder)) {
    const manifest = join(folder, "package.json");
    if (!existsSync(manifest)) continue;
    const { name, version = "0" } = JSON.parse(normalizeText(readLossyText(manifest))) as Record<string, string>;
    if (name !== undefined) return { release: `${name}@${version}`, folder };
  }
  return undefined;
}

/** A file with its imports, which are sorted by specifier. */
export interface ImportingFile {
  readonly file: string;
  readonly imports: readonly (readonly [specifier: string, file: string])[];
}

/** Lists an entry file and its transitive imports, in an order that does not depend on where the project is stored. */
export function walkImports(
  entry: string,
  follows: (file: string) => boolean,
  listImports: (file: string) => ReadonlyMap<string, string>,
): ImportingFile[] {
  const reached = new Set([entry]);
  const found: ImportingFile[] = [];
  for (const file of reached) {
    const imports = [...listImports(file)].sort(([a], [b]) => (a < b ? -1 : 1));
    found.push({ file, imports });
    for (const [, imported] of imports) if (follows(imported)) reached.add(imported);
  }
  return found;
}
