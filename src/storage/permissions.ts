/** Checks file permissions in a node's directory, so that a node fails at startup and not hours later. */
import { accessSync, constants, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { getJournalPath } from "./chain/journal.ts";
import { StorageError } from "./types.ts";
import { getSystemErrorCode } from "../system/systemError.ts";
import { tryRealPath } from "./fileCheck.ts";

const { R_OK, W_OK, X_OK } = constants;

const DATABASES = ["chain.db", "state.db", "index.db"];

/** Explains why the directory or one of these files cannot be read; undefined if all existing ones are readable. */
export function findUnreadableReason(dir: string, names: readonly string[]): string | undefined {
  const files = names.map((name) => join(dir, name));
  return explainAccessDenied([dir], R_OK | X_OK, "rx") ?? explainAccessDenied(files, R_OK, "r");
}

/** Throws CANNOT_OPEN unless the node can write all its files. */
export function requireWritable(dir: string): void {
  // Resolve symlinks, because SQLite puts a database's `-wal` and `-shm` files beside the link's target.
  const databases = DATABASES.map((name) => tryRealPath(join(dir, name)));
  const directories = [dir, ...databases.map((file) => dirname(file))];
  // Checks only the files that are written in place. Other files are replaced, which needs only a writable directory.
  const files = [
    join(dir, "lock"),
    getJournalPath(dir),
    ...databases.flatMap((file) => [file, `${file}-wal`, `${file}-shm`]),
  ];
  const why =
    explainAccessDenied([...new Set(directories)], R_OK | W_OK | X_OK, "rwx") ??
    explainAccessDenied(files, R_OK | W_OK, "rw");
  if (why !== undefined) throw new StorageError("CANNOT_OPEN", dir, why);
}

/** Explains why paths are inaccessible, and how to fix that. @param bits the needed rights, as `chmod` names them */
function explainAccessDenied(paths: readonly string[], need: number, bits: string): string | undefined {
  const refused = paths.flatMap((path) => {
    const code = findAccessErrorCode(path, need);
    return code === undefined ? [] : [{ path, code }];
  });
  const [first] = refused;
  if (first === undefined) return undefined;
  const { path, code } = first;
  if (code === "EROFS") return `${path} is on a file system that is mounted read-only; a node writes there`;
  const [owner, self] = [statSync(path).uid, process.geteuid?.()];
  if (self === undefined) return `${path} cannot be used: permission denied`;
  const alike = refused.filter((each) => statSync(each.path).uid === owner);
  const list = alike.map((each) => quoteForShell(each.path)).join(" ");
  if (owner === self) return `${path} cannot be used because of its mode; run: chmod u+${bits} ${list}`;
  const user = findUserName(self);
  return `${path} belongs to ${findUserName(owner)}, and the node runs as ${user}; run: sudo chown ${user} ${list}`;
}

/** Returns the error code of an access check; undefined if the path is usable or does not exist. */
function findAccessErrorCode(path: string, need: number): string | undefined {
  try {
    statSync(path);
  } catch {
    return undefined;
  }
  try {
    accessSync(path, need);
    return undefined;
  } catch (error) {
    return getSystemErrorCode(error);
  }
}

/** Finds a user's name in `/etc/passwd`, and falls back to the uid. */
function findUserName(uid: number): string {
  try {
    const entries = readFileSync("/etc/passwd", "utf8").split("\n");
    return entries.find((entry) => entry.split(":")[2] === String(uid))?.split(":")[0] ?? String(uid);
  } catch {
    return String(uid);
  }
}

function quoteForShell(path: string): string {
  return /^[\w./+:@%-]+$/.test(path) ? path : `'${path.replaceAll("'", "'\\''")}'`;
}
