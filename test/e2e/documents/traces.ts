/** Searches all files below a directory for secrets: raw, as hex and as base64, also inside zstd frames. */
import { readdirSync, readFileSync } from "node:fs";
import { join, relative } from "node:path";
import { constants, zstdDecompressSync } from "node:zlib";

const ZSTD_MAGIC = Buffer.from("28b52ffd", "hex");
const PROBE_BYTES = 16;
const PROBE_EVERY_BYTES = 100_000;

/** Takes probes from the end backwards, because all age files begin alike. */
function listProbes(secret: Buffer): (Buffer | string)[] {
  const probes: (Buffer | string)[] = [];
  for (let end = secret.length; end >= PROBE_BYTES; end -= PROBE_EVERY_BYTES) {
    const probe = secret.subarray(end - PROBE_BYTES, end);
    const shifted = [0, 1, 2].map((shift) => probe.subarray(shift, shift + 12));
    probes.push(
      probe,
      probe.toString("hex"),
      ...shifted.flatMap((each) => [each.toString("base64"), each.toString("base64url")]),
    );
  }
  return probes;
}

function* listContents(bytes: Buffer): Generator<Buffer> {
  yield bytes;
  for (let at = bytes.indexOf(ZSTD_MAGIC); at >= 0; at = bytes.indexOf(ZSTD_MAGIC, at + 1)) {
    try {
      yield zstdDecompressSync(bytes.subarray(at), { finishFlush: constants.ZSTD_e_flush });
    } catch {
      // These bytes are no whole frame.
    }
  }
}

/** Follows no links, and skips what a running node deletes meanwhile. */
function* readFiles(dir: string): Generator<[string, Buffer]> {
  for (const entry of readdirSync(dir, { withFileTypes: true })) {
    const path = join(dir, entry.name);
    try {
      if (entry.isDirectory()) yield* readFiles(path);
      else if (entry.isFile()) yield [path, readFileSync(path)];
    } catch (error) {
      if (error.code !== "ENOENT") throw error;
    }
  }
}

/** @returns for each secret, the sorted paths of the files that have a part of it */
export function findTraces(dir: string, secrets: Record<string, Buffer>): Record<string, string[]> {
  const searches = Object.entries(secrets).map(([name, secret]) => ({
    name,
    probes: listProbes(secret),
    paths: [] as string[],
  }));
  for (const [path, bytes] of readFiles(dir)) {
    const contents = [...listContents(bytes)];
    for (const { probes, paths } of searches)
      if (contents.some((content) => probes.some((probe) => content.includes(probe)))) paths.push(relative(dir, path));
  }
  return Object.fromEntries(searches.map(({ name, paths }) => [name, paths.sort()]));
}
