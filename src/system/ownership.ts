/**
 * Sets the owner and mode of new files. A file that root creates in another user's directory is given to that user,
 * usually the service account. Files with a private chain's data are accessible only to their owner.
 */
import {
  chmodSync,
  constants,
  fchownSync,
  fstatSync,
  lchownSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  type Stats,
  statSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { openDescriptor } from "./descriptor.ts";

/** Modes of new files. */
export const FILE_MODES = { shared: 0o644, ownerOnly: 0o600 } as const;

/** Maximum lag of file timestamps behind the system clock, ms. */
const FILE_CLOCK_LAG_MS = 20;

const isRoot = (): boolean => process.geteuid?.() === 0;

/**
 * Whether a directory belongs to a non-root user, who should then own the files that root creates in it. World-writable
 * directories are excluded.
 */
function isOwnedByOtherUser({ uid, mode }: Stats): boolean {
  return uid !== 0 && (mode & 0o002) === 0;
}

/** Gives a new file to the owner of its directory, if root has made it. Never throws. */
export function inheritOwner(descriptor: number, file: string): void {
  if (!isRoot()) return;
  runBestEffort(() => {
    const parent = statSync(dirname(file));
    if (isOwnedByOtherUser(parent)) fchownSync(descriptor, parent.uid, parent.gid);
  });
}

/**
 * Makes a directory with its parents, unless it exists. Throws the system's error.
 * @param isPrivate closes the directory to other users, also if it exists
 * @returns the first directory that was made
 */
export function makeDirectory(dir: string, isPrivate = false): string | undefined {
  const first = mkdirSync(dir, { recursive: true, mode: 0o755 });
  if (isPrivate) closeToOthers(dir);
  if (first !== undefined && isRoot())
    runBestEffort(() => {
      const parent = statSync(dirname(first));
      if (isOwnedByOtherUser(parent)) chownRecursively(first, parent);
    });
  return first;
}

/** Leaves access only to the owner. Never throws, because a mounted volume may belong to another user. */
function closeToOthers(dir: string): void {
  runBestEffort(() => chmodSync(dir, statSync(dir).mode & 0o7700));
}

/** Whether every user of the machine may enter a directory, as in the mode of a new one. */
export function isOpenToAll(dir: string): boolean {
  return ((statSync(dir, { throwIfNoEntry: false })?.mode ?? 0) & 0o007) !== 0;
}

/**
 * Closes the directory of a chain that has become private, unless its operator has chosen who may read it. A group that
 * is not this process's own is such a choice, and keeps its rights. Never throws.
 */
export function closeIfOpenToAll(dir: string): void {
  runBestEffort(() => {
    const { mode, gid } = statSync(dir);
    if (isOpenToAll(dir)) chmodSync(dir, mode & (gid === process.getegid?.() ? 0o7700 : 0o7770));
  });
}

/**
 * Transfers the files that this process created as root to the directory's owner. Older root-owned files are unchanged,
 * since an operator may deliberately withhold settings from the service. Never throws.
 */
export function chownNewFiles(dir: string): void {
  if (!isRoot()) return;
  runBestEffort(() =>
    withOpenDirectory(dir, 0, (owner, entries) => {
      if (isOwnedByOtherUser(owner)) for (const path of entries()) chownRecursively(path, owner);
    }),
  );
}

function chownRecursively(path: string, owner: Stats): void {
  runBestEffort(() => {
    const found = lstatSync(path);
    if (found.isDirectory())
      withOpenDirectory(path, constants.O_NOFOLLOW, (_, entries) =>
        entries().forEach((entry) => chownRecursively(entry, owner)),
      );
    const isNew = (found.birthtimeMs || found.ctimeMs) >= performance.timeOrigin - FILE_CLOCK_LAG_MS;
    // Skip files with several hard links, because they may also exist outside the directory.
    if (found.uid === 0 && isNew && (found.isDirectory() || found.nlink === 1)) lchownSync(path, owner.uid, owner.gid);
  });
}

/**
 * Visits an open directory. On Linux, paths go through its descriptor, so that its owner cannot redirect root with a
 * symlink.
 */
function withOpenDirectory(dir: string, flags: number, use: (stats: Stats, entries: () => string[]) => void): void {
  using opened = openDescriptor(dir, constants.O_RDONLY | constants.O_DIRECTORY | flags);
  const path = process.platform === "linux" ? `/proc/self/fd/${opened.fd}` : dir;
  use(fstatSync(opened.fd), () => readdirSync(path).map((name) => join(path, name)));
}

function runBestEffort(change: () => void): void {
  try {
    change();
  } catch {
    // Not every file system knows owners and modes. A node that cannot use a file says so when it starts.
  }
}
