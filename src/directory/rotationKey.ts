/**
 * The second key in the directory of a producer that rotates its key. Each step is one atomic change of the directory, so after a
 * crash the node starts with either key, and finds the other key beside it.
 *
 *     node.key (old)  next.key (new)        the change is proposed, approved and under way
 *     node.key (new)  previous.key (old)    the node has switched, and the new set has committed no block yet
 *     node.key (new)  former-....key (old)  the old key is retired, until the node has stored the change as final
 */
import { chownSync, existsSync, linkSync, readdirSync, renameSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { err, ok, type Result } from "../../base/result.ts";
import { syncDirectory } from "../system/diskSync.ts";
import { describeWriteError } from "../system/systemError.ts";
import { NODE_FILES } from "./nodeDirectory.ts";
import { type NodeKey, readNodeKey, generateReplacementKey, writeNodeKey } from "./keys.ts";

export const ROTATION_KEY_FILES = { next: "next.key", former: "previous.key" } as const;

const NEEDS_RESTART = "the node has started with a plain key; run cairn keys encrypt DIR, and restart the node";

export interface StoredRotationKey {
  readonly role: keyof typeof ROTATION_KEY_FILES;
  readonly key: NodeKey;
}

/**
 * Reads the next or previous key of a rotation; undefined if there is none. The error says why a file that exists
 * cannot be used.
 */
export function readRotationKey(dir: string, own: NodeKey): Result<StoredRotationKey | undefined, string> {
  for (const role of ["next", "former"] as const) {
    const file = join(dir, ROTATION_KEY_FILES[role]);
    if (!existsSync(file)) continue;
    // Reuse the node key's passphrase, because a running node must not block on a terminal prompt.
    const key = readNodeKey(file, () => (own.passphrase ? ok(own.passphrase) : err(NEEDS_RESTART)));
    if (!key.ok) return err(key.error.message);
    if (key.value.publicKey !== own.publicKey) return ok({ role, key: key.value });
  }
  return ok(undefined);
}

/** Creates `next.key` for a key rotation. The file is given to the node's user, because the command may run as root. */
export function makeNextKey(dir: string, own: NodeKey): Result<NodeKey, string> {
  const [present, file] = [join(dir, NODE_FILES.key), join(dir, ROTATION_KEY_FILES.next)];
  const unfinished = `${file}.${process.pid}.new`;
  try {
    // Fail early if the key file cannot be hard-linked, as when it is mounted from elsewhere. Switching keys needs such
    // a link later.
    linkSync(present, unfinished);
    rmSync(unfinished);
  } catch (error) {
    return err(`the node could not replace its key: ${describeWriteError(present, error)}`);
  }
  const key = generateReplacementKey(own);
  const written = writeNodeKey(unfinished, key);
  if (!written.ok) return err(written.error.message);
  try {
    const { uid, gid } = statSync(dir).uid === 0 ? statSync(present) : statSync(dir);
    if (process.geteuid?.() === 0) chownSync(unfinished, uid, gid);
    linkSync(unfinished, file); // Unlike a rename, a link never overwrites a key that a proposal may refer to.
    syncDirectory(dir);
    return ok(key);
  } catch (error) {
    return err(describeWriteError(file, error));
  } finally {
    rmSync(unfinished, { force: true });
  }
}

/** Makes the next key the node's key. The node must not run with the old key any more. Throws the system's error. */
export function switchToNextKey(dir: string): void {
  const [present, previous] = [join(dir, NODE_FILES.key), join(dir, ROTATION_KEY_FILES.former)];
  rmSync(previous, { force: true });
  linkSync(present, previous);
  syncDirectory(dir);
  renameSync(join(dir, ROTATION_KEY_FILES.next), present);
  syncDirectory(dir);
}

/** Returns the path under which a retired key is stored. */
export function getFormerKeyPath(dir: string, { publicKey }: NodeKey): string {
  return join(dir, `former-${publicKey.slice(0, 12)}.key`);
}

/**
 * Renames the next or previous key of a rotation to `former-....key`. Throws the system's error.
 * @returns its new file
 */
export function retireKey(dir: string, { role, key }: StoredRotationKey): string {
  const file = getFormerKeyPath(dir, key);
  renameSync(join(dir, ROTATION_KEY_FILES[role]), file);
  syncDirectory(dir);
  return file;
}

/**
 * Deletes the retired keys, with which a thief could sign a false history. Throws the system's error.
 * @param inUse public keys whose files stay
 * @returns the names of the deleted files
 */
export function deleteFormerKeys(dir: string, inUse: readonly string[]): string[] {
  const names = readdirSync(dir).filter((name) => {
    const [, prefix] = /^former-([0-9a-f]{12})\.key$/.exec(name) ?? [];
    return prefix !== undefined && !inUse.some((key) => key.startsWith(prefix));
  });
  for (const name of names) rmSync(join(dir, name));
  if (names.length > 0) syncDirectory(dir);
  return names;
}
