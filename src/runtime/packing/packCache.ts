/**
 * Caches bundles, so that one process can pack an application repeatedly. This cache is valid only until the
 * installed packages change, so the process is then replaced.
 */
import { type Dirent, readdirSync, realpathSync, statSync } from "node:fs";
import { dirname, join } from "node:path";

/**
 * Number of cached results at which the cache is cleared. An application has up to five bundles, and each edit adds a
 * file's text.
 */
const RESULTS_MAX = 1_000;

let results: Map<string, unknown> | undefined;

/**
 * Enables {@link memoizeResult}. A process that packs more than once must also check a {@link PackageChangeDetector}.
 */
export function enableResultCache(): void {
  results = new Map();
}

/**
 * Runs `work`, or returns its cached result.
 * @param inputs the cache key: a name, and everything that `work` depends on except package files
 */
export function memoizeResult<T>(inputs: readonly unknown[], work: () => T): T {
  if (results === undefined) return work();
  const key = JSON.stringify(inputs);
  if (results.has(key)) return results.get(key) as T;
  const result = work();
  if (results.size === RESULTS_MAX) results.clear();
  results.set(key, result);
  if (result instanceof Promise) result.catch(() => results?.delete(key));
  return result;
}

/** Detects changes of bundled package files, and of the manifests and links that resolve imports. */
export class PackageChangeDetector {
  readonly #files = new Map<string, string>();
  readonly #folders = new Map<string, string>();

  /**
   * Starts tracking files for changes.
   * @param since a time before the files were read, ms; a file written later counts as changed
   */
  add(files: Iterable<string>, isOwn: (file: string) => boolean, since: number): void {
    for (const file of files) {
      if (!isOwn(file) && !this.#files.has(file)) this.#files.set(file, fingerprintFile(file, since));
      for (let folder = dirname(file); !this.#folders.has(folder); folder = dirname(folder))
        this.#folders.set(folder, fingerprintFolder(folder, since));
    }
  }

  hasChanged(): boolean {
    return (
      [...this.#files].some(([file, stamp]) => fingerprintFile(file) !== stamp) ||
      [...this.#folders].some(([folder, stamp]) => fingerprintFolder(folder) !== stamp)
    );
  }
}

/** Fingerprints a file by inode, ctime and size, because npm may give all files the same mtime. */
export function fingerprintFile(file: string, since = Number.POSITIVE_INFINITY): string {
  try {
    const stats = statSync(file, { throwIfNoEntry: false });
    if (stats === undefined) return "";
    return Math.floor(stats.ctimeMs) > since ? "unread" : `${stats.ino} ${stats.ctimeMs} ${stats.size}`;
  } catch {
    return "";
  }
}

/** Fingerprints a folder's links, its package.json, and those of the packages that are installed in it. */
function fingerprintFolder(folder: string, since?: number): string {
  const links = listVisibleDirEntries(folder).flatMap((each) =>
    each.isSymbolicLink() ? followLink(toEntryPath(each)) : [],
  );
  const packages = listVisibleDirEntries(join(folder, "node_modules"))
    .flatMap((each) => (each.name.startsWith("@") ? listVisibleDirEntries(toEntryPath(each)) : each))
    .map(toEntryPath);
  return [...links, ...[folder, ...packages].map((each) => fingerprintFile(join(each, "package.json"), since))].join();
}

/** Lists a folder without hidden entries, in which editors and build tools keep their temporary files. */
function listVisibleDirEntries(folder: string): Dirent[] {
  try {
    return readdirSync(folder, { withFileTypes: true }).filter(({ name }) => !name.startsWith("."));
  } catch {
    return [];
  }
}

function toEntryPath({ parentPath, name }: Dirent): string {
  return join(parentPath, name);
}

/** Returns the real path of a link; empty if it leads nowhere. */
export function followLink(link: string): string {
  try {
    return realpathSync.native(link);
  } catch {
    return "";
  }
}
