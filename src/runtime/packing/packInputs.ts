/**
 * Records everything on disk that a packed application depends on, so that a later process can tell whether packing
 * again would give the same result. That includes the places where an import has found no file.
 */
// oxlint-disable-next-line no-restricted-imports -- The bytes of files are hashed.
import { type Dirent, readdirSync, readFileSync, statSync } from "node:fs";
import { basename, dirname, join, sep } from "node:path";
import { sha256Hex } from "../../../base/hash.ts";
import { followLink } from "./packCache.ts";

/** Fingerprints by path. A path that ends with a separator stands for the list of a folder's entries. */
export type PackInputs = ReadonlyMap<string, string>;

/** Files that affect the imports of everything below their folder. */
const CONFIGURATION_FILES = ["package.json", "tsconfig.json"];
const IMPORTED_EXTENSION = /\.(?:[cm]?[jt]sx?|json|node)$/;

let recording: { readonly inputs: Map<string, string>; readonly disk: DiskView } | undefined;

/** Runs `pack`, and returns its result with its inputs. These are undefined if one of them has changed meanwhile. */
export async function withRecordedInputs<T>(pack: () => Promise<T>): Promise<[T, PackInputs | undefined]> {
  const [since, inputs] = [Date.now(), new Map<string, string>()];
  recording = { inputs, disk: new DiskView() };
  const result = await pack().finally(() => (recording = undefined));
  return [result, areInputsUnchanged(inputs, since) ? inputs : undefined];
}

/**
 * Adds paths, which need not exist, to the inputs that are being recorded, with their folders and configuration files.
 * @param listPaths is called only during a recording
 */
export function recordInputs(listPaths: () => readonly string[]): void {
  if (recording === undefined) return;
  const { inputs, disk } = recording;
  const paths = new Set(listPaths());
  for (const path of paths) {
    if (inputs.has(path)) continue;
    inputs.set(path, disk.fingerprint(path));
    const folder = dirname(join(path, "."));
    for (const each of [folder, ...CONFIGURATION_FILES.map((name) => join(folder, name))]) paths.add(each);
  }
}

/** @param since a file that was written after this time, ms, counts as changed even if it has its old content */
export function areInputsUnchanged(inputs: PackInputs, since = Number.POSITIVE_INFINITY): boolean {
  const disk = new DiskView(since);
  return inputs.entries().every(([path, fingerprint]) => disk.fingerprint(path) === fingerprint);
}

/** Fingerprints paths, and lists each folder only once. */
class DiskView {
  readonly #folders = new Map<string, readonly Dirent[]>();
  readonly #since: number;

  constructor(since = Number.POSITIVE_INFINITY) {
    this.#since = since;
  }

  /** A path's fingerprint has its content, and its neighbours with other extensions, which an import may prefer. */
  fingerprint(path: string): string {
    if (path.endsWith(sep)) return this.#listEntries(path, () => true);
    // Some file systems ignore case.
    const own = basename(path).toLowerCase();
    const stem = `${own.replace(IMPORTED_EXTENSION, "")}.`;
    const isRival = (name: string): boolean => name === own || (name.startsWith(stem) && IMPORTED_EXTENSION.test(name));
    return `${this.#hashFile(path)} ${this.#listEntries(dirname(path), isRival)}`;
  }

  /** Hashes the content, because on some file systems an edit within the same second leaves the file's times alone. */
  #hashFile(path: string): string {
    try {
      const stats = statSync(path, { throwIfNoEntry: false });
      if (stats?.isFile() !== true) return "";
      return Math.floor(stats.ctimeMs) > this.#since ? "written" : sha256Hex(readFileSync(path));
    } catch {
      return "";
    }
  }

  #listEntries(folder: string, isListed: (lowerCaseName: string) => boolean): string {
    return this.#folders
      .getOrInsertComputed(folder, readFolder)
      .filter(({ name }) => isListed(name.toLowerCase()))
      .map((each) => (each.isSymbolicLink() ? `${each.name} ${followLink(join(folder, each.name))}` : each.name))
      .join("/");
  }
}

function readFolder(folder: string): Dirent[] {
  try {
    // Most of the folders do not exist, and an exception takes longer than this check.
    return statSync(folder, { throwIfNoEntry: false })?.isDirectory()
      ? readdirSync(folder, { withFileTypes: true })
      : [];
  } catch {
    return [];
  }
}
