/**
 * Manages a member's directory before it joins a chain: key, settings, public member file and `unused-key.json`. The
 * last file shows that no node has run with the key, so the node may start with an empty vote record. It identifies the
 * key file by inode and creation time, which makes it invalid in a copy, whose original may have voted since.
 */
import { statSync } from "node:fs";
import { dirname, join } from "node:path";
import { z } from "zod";
import { ok, type Result } from "../../base/result.ts";
import { readJson, readJsonValue } from "../system/textFile.ts";
import { writeAtomically } from "../system/atomicFile.ts";
import { shareNewFiles } from "../system/ownership.ts";
import {
  checkDirectoryEmpty,
  type DirectoryError,
  NODE_FILES,
  UNUSED_KEY_FILE,
  fillDirectoryOrRollBack,
} from "./nodeDirectory.ts";
import { type GenesisProducer } from "./genesisFile.ts";
import { type NodeKey, encodeNodeKeyPem } from "./keys.ts";
import { formatConfigTemplate, type SettingName, type SettingValue } from "./settings.ts";
import { type Member, memberSchema } from "./memberFile.ts";

const unusedKeySchema = z.object({ member: memberSchema, keyFile: z.string() });

export function getMemberFileName(member: GenesisProducer): string {
  return `${member.name.replaceAll(/[^\p{L}\w-]/gu, "-").replace(/^-/, "_")}.member.json`;
}

/** Creates a member's directory, with its key and settings. @returns the path of the member file */
export function createMemberDirectory(
  dir: string,
  member: Member,
  key: NodeKey,
  settings: Partial<Record<SettingName, SettingValue>>,
): Result<string, DirectoryError> {
  const isFree = checkDirectoryEmpty(dir);
  if (!isFree.ok) return isFree;
  const memberFile = getMemberFileName(member);
  const written = fillDirectoryOrRollBack(dir, (write) => {
    write(NODE_FILES.key, encodeNodeKeyPem(key), 0o600);
    write(NODE_FILES.config, formatConfigTemplate(settings), 0o600);
    write(UNUSED_KEY_FILE, `${JSON.stringify({ member, keyFile: readKeyFileInodeId(dir) })}\n`, 0o644);
    using _shared = shareNewFiles();
    write(memberFile, `${JSON.stringify(member, null, 2)}\n`, 0o644);
  });
  return written.ok ? ok(join(dir, memberFile)) : written;
}

export interface UnusedKey {
  /** The content of the public member file that was shared with the other members. */
  readonly member: Member;
  /** Whether the key file is the one that `cairn member` wrote, and not a copy. */
  readonly isOriginal: boolean;
}

/** Reads the marker that `cairn member` has written; undefined if nothing proves that the key is unused. */
export function readUnusedKeyMarker(dir: string, { publicKey }: NodeKey): UnusedKey | undefined {
  try {
    const { member, keyFile } = unusedKeySchema.parse(readJsonValue(join(dir, UNUSED_KEY_FILE)));
    return member.key === publicKey ? { member, isOriginal: keyFile === readKeyFileInodeId(dir) } : undefined;
  } catch {
    return undefined; // Without a valid marker, the operator is asked whether the key is unused.
  }
}

/** Runs `rewrite`, which replaces a key file, and updates a valid `unused-key.json` to refer to the new file. */
export function preserveUnusedKeyMarker(keyFile: string, key: NodeKey, rewrite: () => void): void {
  const dir = dirname(keyFile);
  const unused = readUnusedKeyMarker(dir, key);
  rewrite();
  if (unused?.isOriginal !== true) return;
  const note = join(dir, UNUSED_KEY_FILE);
  writeAtomically(note, `${JSON.stringify({ ...(readJson(note) as object), keyFile: readKeyFileInodeId(dir) })}\n`);
}

function readKeyFileInodeId(dir: string): string {
  const { ino, birthtimeNs } = statSync(join(dir, NODE_FILES.key), { bigint: true });
  return `${ino}:${birthtimeNs}`;
}
