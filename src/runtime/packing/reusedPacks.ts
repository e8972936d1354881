/** Keeps the applications that tests have packed in the user's cache. */
import { openDiskCache } from "../isolation/memoryImageCache.ts";
import { areFilesUnchanged, type PackInputs, withRecordedInputs } from "./packInputs.ts";
import type { PackRequest, PackResult } from "./packIsolated.ts";
import { areResolutionsUnchanged } from "./resolver.ts";

interface CachedPack extends PackInputs {
  readonly result: PackResult;
}

/** Returns the cached result of a request if none of its inputs has changed, and otherwise that of `pack`. */
export async function reuseOrPack(request: PackRequest, pack: () => Promise<PackResult>): Promise<PackResult> {
  const cache = openDiskCache();
  if (cache === undefined) return pack();
  // Node.js removes the types, and another installation of the same build may have other releases of its dependencies.
  const key = JSON.stringify(["pack", process.version, import.meta.url, request]);
  const known = cache.read(key) as CachedPack | undefined;
  if (known && areFilesUnchanged(known.files) && areResolutionsUnchanged(known.resolutions)) return known.result;
  const [result, inputs] = await withRecordedInputs(pack);
  if (result.ok && inputs !== undefined) cache.write(key, { result, ...inputs } satisfies CachedPack);
  return result;
}
