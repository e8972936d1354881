/** The disk space that snapshots need. */
import { statfsSync } from "node:fs";
import { stat, statfs } from "node:fs/promises";
import { dirname } from "node:path";
import { getStateDbPath } from "../storage/derived/stateDatabase.ts";
import { getFileSize } from "../storage/fileCheck.ts";
import { getSnapshotDir } from "../storage/storedSnapshot.ts";
import { StorageError } from "../storage/types.ts";

/** A snapshot begins only if this many times the size of state.db is free, so that it leaves space for new blocks. */
const NEEDED_STATE_SIZES = 2;

export interface SnapshotSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
  /** The free space below which no snapshot begins. */
  readonly neededBytes: number;
}

/** Throws DISK_FULL unless the disk of `file` has space for a snapshot of the database `state`. */
export function requireSnapshotSpace(state: string, file: string): void {
  const { bavail, bsize } = statfsSync(dirname(file));
  const [free, needed] = [bavail * bsize, NEEDED_STATE_SIZES * (getFileSize(state) ?? 0)];
  if (free >= needed) return;
  const megabytes = (bytes: number): number => Math.ceil(bytes / 1e6);
  const why = `no space left on the disk: ${megabytes(free)} MB are free, it begins with ${megabytes(needed)} MB`;
  throw new StorageError("DISK_FULL", file, `${file}: ${why}`);
}

/**
 * Returns the space for a node's snapshots if the next one could be the last that fits. A snapshot can be as large as
 * state.db.
 */
export async function findLowSnapshotSpace(dir: string): Promise<SnapshotSpace | undefined> {
  try {
    const { size } = await stat(getStateDbPath(dir));
    const { bavail, blocks, bsize } = await statfs(getSnapshotDir(dir));
    const space = { freeBytes: bavail * bsize, totalBytes: blocks * bsize, neededBytes: NEEDED_STATE_SIZES * size };
    return space.freeBytes - size < space.neededBytes ? space : undefined;
  } catch {
    return undefined; // The node has never run, or the file system does not report its space.
  }
}
