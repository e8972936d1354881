/**
 * The directory of a member before it joins a chain: key, settings, the public member file, and `unused-key.json`. That file
 * shows that no node has run with the key, so that the key may get a first vote record. It names the key's file by inode and
 * time of birth, because a copy of the directory proves nothing: the original may have run since.
 */
import { statSync } from "node:fs";
import { dirname, join } from "node:path";
import { z } from "zod";
import { ok, type Result } from "../../base/result.ts";
import { readJson, readJsonValue } from "../system/textFile.ts";
import { writeWhole } from "../system/wholeFile.ts";
import { checkFree, type DirectoryError, NODE_FILES, UNUSED_KEY_FILE, writeFiles } from "./directory.ts";
import { type GenesisProducer } from "./genesisFile.ts";
import { type NodeKey, nodeKeyPem } from "./keys.ts";
import { configTemplate, type SettingName, type SettingValue } from "./settings.ts";
import { type Member, memberSchema } from "./memberFile.ts";

const unusedKeySchema = z.object({ member: memberSchema, keyFile: z.string() });

export function memberFileName(member: GenesisProducer): string {
  return `${member.name.replaceAll(/[^\p{L}\w-]/gu, "-").replace(/^-/, "_")}.member.json`;
}

/** @returns the path of the member file */
export function createMemberDirectory(
  dir: string,
  member: Member,
  key: NodeKey,
  settings: Partial<Record<SettingName, SettingValue>>,
): Result<string, DirectoryError> {
  const isFree = checkFree(dir);
  if (!isFree.ok) return isFree;
  const memberFile = memberFileName(member);
  const written = writeFiles(dir, false, (write) => {
    write(NODE_FILES.key, nodeKeyPem(key), 0o600);
    write(NODE_FILES.config, configTemplate(settings), 0o600);
    write(memberFile, `${JSON.stringify(member, null, 2)}\n`, 0o644);
    write(UNUSED_KEY_FILE, `${JSON.stringify({ member, keyFile: keyFileIdentity(dir) })}\n`, 0o644);
  });
  return written.ok ? ok(join(dir, memberFile)) : written;
}

export interface UnusedKey {
  /** The entry that the member has handed out. */
  readonly member: Member;
  /** False for a copy of the directory. */
  readonly isOriginal: boolean;
}

/** Reads what `cairn member` has noted about a key; undefined if nothing shows that the key is unused. */
export function readUnusedKey(dir: string, { publicKey }: NodeKey): UnusedKey | undefined {
  try {
    const { member, keyFile } = unusedKeySchema.parse(readJsonValue(join(dir, UNUSED_KEY_FILE)));
    return member.key === publicKey ? { member, isOriginal: keyFile === keyFileIdentity(dir) } : undefined;
  } catch {
    return undefined; // the operator is asked then
  }
}

/** Lets `rewrite` replace a key file. If it was the original that `cairn member` has made, the new file counts as that. */
export function keepingUnusedKey(keyFile: string, key: NodeKey, rewrite: () => void): void {
  const dir = dirname(keyFile);
  const unused = readUnusedKey(dir, key);
  rewrite();
  if (unused?.isOriginal !== true) return;
  const note = join(dir, UNUSED_KEY_FILE);
  writeWhole(note, `${JSON.stringify({ ...(readJson(note) as object), keyFile: keyFileIdentity(dir) })}\n`);
}

function keyFileIdentity(dir: string): string {
  const { ino, birthtimeNs } = statSync(join(dir, NODE_FILES.key), { bigint: true });
  return `${ino}:${birthtimeNs}`;
}
