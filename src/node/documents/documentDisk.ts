/** Measures the room for documents. They never use a disk's reserve, because a node with a full disk cannot vote. */
import { existsSync, statfsSync } from "node:fs";
import { BODY_MAX_BYTES } from "../../../chain/documents/records.ts";
import { getDocumentsDir } from "../../storage/documents/folder.ts";
import { type HealthFacts, isDiskNearlyFull } from "../health/health.ts";

type Disk = HealthFacts["disk"];

/** Measures the disk that takes a node's documents, whose folder may be a link or a mount point. */
export function measureDocumentDisk(dir: string): Disk {
  const folder = getDocumentsDir(dir);
  try {
    const { bavail, blocks, bsize } = statfsSync(existsSync(folder) ? folder : dir);
    return { freeBytes: bavail * bsize, totalBytes: blocks * bsize };
  } catch {
    return undefined; // not every file system reports its space
  }
}

export function hasDiskSpace(disk: Disk, bytes: number): boolean {
  return disk === undefined || !isDiskNearlyFull({ ...disk, freeBytes: disk.freeBytes - bytes });
}

/**
 * Whether the operator needs a warning. A disk that takes the largest document needs none. A smaller one does once half
 * of its free space is reserve, or once it lacks room for the files that the node has refused.
 */
export function isDiskLow(disk: Disk, refusedBytes: number): boolean {
  return (
    disk !== undefined && !hasDiskSpace(disk, Math.min(BODY_MAX_BYTES, Math.max(disk.freeBytes / 2, refusedBytes)))
  );
}
