/**
 * Caches images of loaded applications' runtime memory on disk for other processes, and likewise their descriptions,
 * the applications that tests have packed, and Cairn's tarball. An image affects execution results, so a file is used
 * only if it is intact, matches the key, and no other user can have written it.
 */
import { createHash, randomUUID } from "node:crypto";
import {
  constants,
  fstatSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  renameSync,
  rmSync,
  type Stats,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { deserialize, serialize } from "node:v8";
import { VERSION } from "../../node/release.ts";
import { FILE_MODES } from "../../system/ownership.ts";
import { readBytes } from "../../system/textFile.ts";
import { openDescriptor } from "../../system/descriptor.ts";

/** Maximum size of all cached files. The least recently used ones are deleted first. */
const CACHE_MAX_BYTES = 128 * 1024 * 1024;
/** Minimum size that is accounted for a cached file, which bounds the number of files. */
const FILE_MIN_BYTES = 64 * 1024;
const CHECKSUM_BYTES = 32;
const SUFFIX = ".image";

/**
 * Opens this build's cache, inside Node's compile cache. Sources that are not built have none, because no version
 * identifies that code.
 */
export function openDiskCache(folder = process.env["NODE_COMPILE_CACHE"]): MemoryImageCache | undefined {
  const user = process.geteuid?.();
  const isDisabled = process.env["NODE_DISABLE_COMPILE_CACHE"] !== undefined || VERSION.endsWith("+source");
  if (!folder || isDisabled || user === undefined) return undefined;
  return new MemoryImageCache(join(folder, `images-${user}`), VERSION);
}

/** A disk cache of snapshots of the runtime's memory. No method throws, because a miss only makes loading slower. */
export class MemoryImageCache {
  readonly #folder: string;
  readonly #build: string;
  readonly #maxBytes: number;

  /** @param build identifies the runtime and the Cairn build, and is part of every cache key */
  constructor(folder: string, build: string, maxBytes = CACHE_MAX_BYTES) {
    this.#folder = folder;
    this.#build = build;
    this.#maxBytes = maxBytes;
  }

  /** Reads a cached value; undefined if its file is missing, damaged or writable by others. */
  read(key: string): unknown {
    return ignoreErrors(() => {
      const file = this.#getFilePath(key);
      const bytes = isWritableOnlyByUser(lstatSync(this.#folder)) ? readPrivateFile(file) : undefined;
      if (bytes === undefined) return undefined;
      const content = bytes.subarray(CHECKSUM_BYTES);
      if (!this.#hashEntry(key, content).equals(bytes.subarray(0, CHECKSUM_BYTES))) return undefined;
      ignoreErrors(() => utimesSync(file, new Date(), new Date()));
      return deserialize(content) as unknown;
    });
  }

  write(key: string, value: unknown): void {
    ignoreErrors(() => {
      mkdirSync(this.#folder, { recursive: true, mode: 0o700 });
      if (!isWritableOnlyByUser(lstatSync(this.#folder))) return;
      const content = serialize(value);
      const bytes = Buffer.concat([this.#hashEntry(key, content), content]);
      this.#evictFiles(bytes.length);
      const unfinished = join(this.#folder, randomUUID() + SUFFIX);
      try {
        // No fsync is needed, because the checksum detects a torn file.
        writeFileSync(unfinished, bytes, { flag: "wx", mode: FILE_MODES.ownerOnly });
        renameSync(unfinished, this.#getFilePath(key));
      } finally {
        rmSync(unfinished, { force: true });
      }
    });
  }

  #getFilePath(key: string): string {
    return join(this.#folder, this.#hashEntry(key, "").toString("hex") + SUFFIX);
  }

  #hashEntry(key: string, content: Uint8Array | string): Buffer {
    return createHash("sha256").update(`${this.#build} ${key}\n`).update(content).digest();
  }

  #evictFiles(bytes: number): void {
    const files = readdirSync(this.#folder).flatMap((name) => {
      const file = join(this.#folder, name);
      const stats = lstatSync(file, { throwIfNoEntry: false });
      return name.endsWith(SUFFIX) && stats?.isFile() === true ? { file, stats } : [];
    });
    let total = bytes;
    for (const { file, stats } of files.sort((a, b) => b.stats.mtimeMs - a.stats.mtimeMs))
      if ((total += Math.max(stats.size, FILE_MIN_BYTES)) > this.#maxBytes) rmSync(file, { force: true });
  }
}

/**
 * Reads a file that only this user can write. The descriptor is checked, because others may replace a parent folder.
 */
function readPrivateFile(file: string): Buffer | undefined {
  using opened = openDescriptor(file, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  return isWritableOnlyByUser(fstatSync(opened.fd)) ? readBytes(opened.fd, CACHE_MAX_BYTES) : undefined;
}

/** Whether only this user can change a file or folder. */
function isWritableOnlyByUser(stats: Stats): boolean {
  return stats.uid === process.geteuid?.() && (stats.mode & 0o022) === 0 && !stats.isSymbolicLink();
}

function ignoreErrors<T>(run: () => T): T | undefined {
  try {
    return run();
  } catch {
    return undefined;
  }
}
