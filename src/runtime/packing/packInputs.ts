/**
 * Records everything on disk that a packed application depends on, so that a later process can tell whether packing
 * again would give the same result: the files that were read, and where each import has led.
 */
// oxlint-disable-next-line no-restricted-imports -- The bytes of files are hashed.
import { readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join, sep } from "node:path";
import { sha256Hex } from "../../../base/hash.ts";
import { followLink } from "./packCache.ts";

/** A question to the resolver, with its answer. Only the resolver knows on which files that depends. */
export interface Resolution {
  readonly build: string;
  readonly specifier: string;
  readonly importer: string;
  readonly kind: string;
  readonly found: string | false | undefined;
}

export interface PackInputs {
  /** Fingerprints by path. A path that ends with a separator stands for the list of a folder's entries. */
  readonly files: ReadonlyMap<string, string>;
  readonly resolutions: readonly Resolution[];
}

let recording: { readonly files: Map<string, string>; readonly resolutions: Map<string, Resolution> } | undefined;

/** Runs `pack`, and returns its result with its inputs. These are undefined if a file has changed meanwhile. */
export async function withRecordedInputs<T>(pack: () => Promise<T>): Promise<[T, PackInputs | undefined]> {
  const since = Date.now();
  const { files, resolutions } = (recording = { files: new Map(), resolutions: new Map() });
  const result = await pack().finally(() => (recording = undefined));
  return [result, areFilesUnchanged(files, since) ? { files, resolutions: [...resolutions.values()] } : undefined];
}

/** Adds a path, which need not exist, to the inputs that are being recorded, with each package.json above it. */
export function recordInput(path: string): void {
  if (recording === undefined || recording.files.has(path)) return;
  const { files } = recording;
  files.set(path, fingerprint(path));
  for (let below = path; below !== dirname(below); below = dirname(below))
    files.getOrInsertComputed(join(dirname(below), "package.json"), fingerprint);
}

export function recordResolution(resolution: Resolution): void {
  recording?.resolutions.set(JSON.stringify(resolution), resolution);
  if (resolution.found) recordInput(resolution.found);
}

/** @param since a file that was written after this time, ms, counts as changed even if it has its old content */
export function areFilesUnchanged(files: PackInputs["files"], since?: number): boolean {
  return files.entries().every(([path, known]) => fingerprint(path, since) === known);
}

/** Hashes the content, because on some file systems an edit within the same second leaves the file's times alone. */
function fingerprint(path: string, since = Number.POSITIVE_INFINITY): string {
  try {
    const stats = statSync(path, { throwIfNoEntry: false });
    if (stats === undefined) return "";
    if (path.endsWith(sep)) return readdirSync(path).join("/");
    return Math.floor(stats.ctimeMs) > since ? "written" : `${followLink(path)} ${sha256Hex(readFileSync(path))}`;
  } catch {
    return "";
  }
}
