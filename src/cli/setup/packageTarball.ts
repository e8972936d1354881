/** Caches the tarball of a package's folder, because `npm pack` takes many seconds to compress Cairn. */
import { existsSync, globSync, readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { sha256Hex } from "../../../base/hash.ts";
import { utf8 } from "../../../base/bytes.ts";
import { ok, type Result } from "../../../base/result.ts";
import type { MemoryImageCache } from "../../runtime/isolation/memoryImageCache.ts";
import { fingerprintFile } from "../../runtime/packing/packCache.ts";
import { writeExclusive } from "../../system/atomicFile.ts";
// oxlint-disable-next-line no-restricted-imports -- A tarball is no text.
import { readBytes, readPackageJson } from "../../system/textFile.ts";

interface CachedTarball {
  readonly name: string;
  readonly bytes: Uint8Array;
}

/** Size of the largest tarball that is cached. Cairn's has 25 MiB. */
const TARBALL_MAX_BYTES = 64 * 1024 * 1024;

/**
 * Puts the tarball of a package into `dir`, and returns its name. It comes from the cache if no file of the package has
 * changed since.
 * @param root the folder of a package whose package.json has `files`
 * @param pack writes the tarball into `dir`, and returns its name
 */
export function provideTarball(
  root: string,
  dir: string,
  cache: MemoryImageCache | undefined,
  pack: () => Result<string, string>,
): Result<string, string> {
  if (cache === undefined) return pack();
  const key = fingerprintPackage(root);
  const known = cache.read(key) as CachedTarball | undefined;
  if (known !== undefined) {
    writeExclusive(join(dir, known.name), known.bytes);
    return ok(known.name);
  }
  const packed = pack();
  if (!packed.ok || fingerprintPackage(root) !== key) return packed;
  const file = join(dir, packed.value);
  if (statSync(file).size <= TARBALL_MAX_BYTES)
    cache.write(key, { name: packed.value, bytes: readBytes(file, TARBALL_MAX_BYTES) } satisfies CachedTarball);
  return packed;
}

/** Fingerprints the files that npm may pack: those in the root, those that `files` names, and the bundled packages. */
function fingerprintPackage(root: string): string {
  const manifest = readPackageJson(join(root, "package.json"));
  const { files = [], bundleDependencies = [] } = manifest as Readonly<Record<string, readonly string[]>>;
  const bundled = new Set(bundleDependencies);
  for (const name of bundled) {
    const file = join(root, "node_modules", name, "package.json");
    if (existsSync(file))
      for (const each of Object.keys(readPackageJson(file)["dependencies"] ?? {})) bundled.add(each);
  }
  const listEntries = (folder: string) => readdirSync(join(root, folder), { withFileTypes: true });
  const find = (patterns: readonly string[]): string[] => globSync(patterns, { cwd: root });
  const excluded = find(files.flatMap((each) => (each.startsWith("!") ? each.slice(1) : [])));
  // npm follows no link inside a package.
  const listFiles = (folder: string): string[] =>
    listEntries(folder).flatMap((each) => {
      const path = join(folder, each.name);
      return excluded.includes(path) ? [] : each.isDirectory() ? listFiles(path) : path;
    });
  const named = find([...files, ...bundled.values().map((name) => `node_modules/${name}`)]);
  const paths = [
    ...listEntries("").flatMap((each) => (each.isFile() ? each.name : [])),
    ...named.flatMap((path) => (statSync(join(root, path)).isDirectory() ? listFiles(path) : path)),
  ];
  const lines = paths.sort().map((path) => `${path} ${fingerprintFile(join(root, path))}`);
  return `tarball ${sha256Hex(utf8([root, ...lines].join("\n")))}`;
}
