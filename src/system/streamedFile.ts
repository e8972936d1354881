/** Writes a large file that appears under its name only when it is complete and on the disk. */
import { randomBytes } from "node:crypto";
import { lstatSync, renameSync, rmSync } from "node:fs";
import { open } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { syncDirectory } from "./diskSync.ts";
import { removeOnExit, removeNow } from "./removeOnExit.ts";
import { inheritOwner, FILE_MODES } from "./ownership.ts";

/** Writes a chunk, and resolves when the next one may follow. */
export type Sink = (chunk: Uint8Array) => Promise<void>;

/**
 * Streams content into a new file, atomically. Rejects with a system error, EEXIST if the file exists, or the error of
 * `write`, and leaves no file then.
 * @param options.unfinished the temporary name. Only `kill -9` or a power loss leaves that file behind
 * @param options.syncEveryBytes spreads the syncs, because one large sync stalls a node that shares the disk
 */
export async function streamToNewFile<T>(
  file: string,
  write: (sink: Sink) => Promise<T>,
  { syncEveryBytes = Infinity, unfinished = nameUnfinishedFile(file) } = {},
): Promise<T> {
  assertFileAbsent(file);
  rmSync(unfinished, { force: true });
  const handle = await open(unfinished, "wx", FILE_MODES.shared);
  inheritOwner(handle.fd, file);
  removeOnExit(unfinished);
  try {
    let result: T;
    try {
      let unsynced = 0;
      result = await write(async (chunk) => {
        await handle.writeFile(chunk);
        if ((unsynced += chunk.length) < syncEveryBytes) return;
        unsynced = 0;
        await handle.datasync();
      });
      await handle.sync();
    } finally {
      await handle.close();
    }
    assertFileAbsent(file);
    renameSync(unfinished, file);
    syncDirectory(dirname(file));
    return result;
  } finally {
    removeNow(unfinished);
  }
}

/** Longest file name on common file systems. */
const NAME_MAX_BYTES = 255;

function nameUnfinishedFile(file: string): string {
  const suffix = `.${process.pid}.unfinished`;
  const fits = Buffer.byteLength(basename(file) + suffix) <= NAME_MAX_BYTES;
  return (fits ? file : join(dirname(file), randomBytes(8).toString("hex"))) + suffix;
}

function assertFileAbsent(file: string): void {
  if (lstatSync(file, { throwIfNoEntry: false }) === undefined) return;
  throw Object.assign(new Error(`${file} exists already`), { code: "EEXIST", syscall: "open" });
}
