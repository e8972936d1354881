/**
 * Sets the owner and mode of new files. A command runs under a umask that leaves access only to the owner, which also
 * binds SQLite, threads and child processes. A file that root creates in another user's directory is given to that
 * user, usually the service account.
 */
import {
  chmodSync,
  constants,
  fchmodSync,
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

/** Modes of new files, before the umask narrows them. `ownerOnly` is for secrets, which a chosen group must not read. */
export const FILE_MODES = { shared: 0o644, ownerOnly: 0o600 } as const;

const [GROUP_BITS, OTHERS_BITS, STICKY_BIT] = [0o070, 0o007, 0o1000];

/** The user's own umask, without write access for others; undefined in a program that only imports Cairn. */
let sharingUmask: number | undefined;

/** Maximum lag of file timestamps behind the system clock, ms. */
const FILE_CLOCK_LAG_MS = 20;

const isRoot = (): boolean => process.geteuid?.() === 0;

/** Leaves all files and folders that this process creates from now on to their owner alone. */
export function restrictNewFiles(): void {
  sharingUmask = process.umask(GROUP_BITS | OTHERS_BITS) | 0o022;
}

/** Lets the user's own umask decide who reads new files, until the result is disposed. They must have no chain's data. */
export function shareNewFiles(): Disposable {
  const before = sharingUmask === undefined ? undefined : process.umask(sharingUmask);
  return {
    [Symbol.dispose]() {
      if (before !== undefined) process.umask(before);
    },
  };
}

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
 * @returns the first directory that was made
 */
export function makeDirectory(dir: string, mode = 0o755): string | undefined {
  const first = mkdirSync(dir, { recursive: true, mode });
  if (first !== undefined && isRoot())
    runBestEffort(() => {
      const parent = statSync(dirname(first));
      if (isOwnedByOtherUser(parent)) chownRecursively(first, parent);
    });
  return first;
}

/** Makes a directory that holds nothing but a chain's data, or guards one that exists. Throws the system's error. */
export function makeDataDirectory(dir: string): string | undefined {
  const first = makeDirectory(dir, 0o700);
  guardDataDirectory(dir);
  return first;
}

/**
 * Closes the directory of a node or a backup to other users. Its group keeps the rights that the operator has chosen,
 * which shows in a group that is not this process's own, or in a mode that excludes everybody else. That group can then
 * read new files too, while the directory keeps others out. A command that also writes elsewhere disposes the result.
 *
 * Never throws, because a mounted volume may belong to another user.
 */
export function guardDataDirectory(dir: string): Disposable | undefined {
  let sharing: Disposable | undefined;
  runBestEffort(() => {
    const { mode, gid } = statSync(dir);
    // The sticky bit marks a folder that all users need, such as /tmp.
    if ((mode & STICKY_BIT) !== 0) return;
    const isOpenToAll = (mode & OTHERS_BITS) !== 0;
    const closed = OTHERS_BITS | (isOpenToAll && gid === process.getegid?.() ? GROUP_BITS : 0);
    if (isOpenToAll) chmodSync(dir, mode & 0o7777 & ~closed);
    // Some file systems ignore chmod without an error.
    const now = statSync(dir).mode;
    if ((now & OTHERS_BITS) === 0 && (now & GROUP_BITS) !== 0) sharing = shareNewFiles();
  });
  return sharing;
}

/** Gives a copied file to those who may read its folder: the owner, and a chosen group. Never throws. */
export function inheritFolderMode(file: string): void {
  runBestEffort(() => {
    const { mode } = statSync(dirname(file));
    const hasGroup = (mode & OTHERS_BITS) === 0 && (mode & GROUP_BITS) !== 0;
    using opened = openDescriptor(file, constants.O_RDONLY | constants.O_NOFOLLOW);
    fchmodSync(opened.fd, hasGroup ? FILE_MODES.shared : FILE_MODES.ownerOnly);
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
