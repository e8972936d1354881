/** Makes files, and the names of files, survive a power loss. All functions throw the system's error. */
import { fsyncSync } from "node:fs";
import { open } from "node:fs/promises";
import { openDescriptor } from "./descriptor.ts";

/** Whether directories can be synced. Windows cannot do that, but its file system journals directory changes itself. */
const canSyncDirectories = (): boolean => process.platform !== "win32";

/** Opens a file and syncs it. The file is opened for writing, because Windows cannot sync a read-only descriptor. */
export function syncFile(file: string): void {
  syncPath(file, "r+");
}

/** Syncs the names in a directory, after a file was made or renamed there. */
export function syncDirectory(dir: string): void {
  if (canSyncDirectories()) syncPath(dir, "r");
}

/** Asynchronous {@link syncDirectory}, for a running node whose event loop must not block on the disk. */
export async function syncDirectoryInBackground(dir: string): Promise<void> {
  if (!canSyncDirectories()) return;
  await using handle = await open(dir, "r");
  await handle.sync();
}

function syncPath(path: string, flags: "r" | "r+"): void {
  using opened = openDescriptor(path, flags);
  fsyncSync(opened.fd);
}
