/** Compares paths, which can spell one file in many ways: through links, in another case, or by short names on Windows. */
import { realpathSync } from "node:fs";
import { basename, dirname, join, resolve } from "node:path";

/** Returns the system's own spelling of a path. The part of it that does not exist stays as it is. */
export function toRealPath(path: string): string {
  const absolute = resolve(path);
  try {
    return realpathSync.native(absolute);
  } catch {
    const parent = dirname(absolute);
    return parent === absolute ? absolute : join(toRealPath(parent), basename(absolute));
  }
}

export function isSamePath(a: string, b: string): boolean {
  return toRealPath(a) === toRealPath(b);
}
