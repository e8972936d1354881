/** Reads a backup whose manifest is damaged or missing. All but the evidence in a manifest follows from the other files. */
import { createHash } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { BLOCK_MAX_BYTES, decodeBlock } from "../../chain/block/block.ts";
import { NODE_FILES } from "../directory/directory.ts";
import { readGenesisFile } from "../directory/genesisFile.ts";
import { laterCodeIn } from "../snapshot/snapshotCode.ts";
import { readSnapshot, SnapshotError } from "../snapshot/snapshotFile.ts";
import { MessageStreamError, readMessages } from "../system/messageStream.ts";
// oxlint-disable-next-line no-restricted-imports -- The parts of a backup are binary.
import { readChunks } from "../system/textFile.ts";
import {
  type Backup,
  BACKUP_FORMAT,
  BackupError,
  BASE_FILE,
  BASED_FORMAT,
  MANIFEST_FILE,
  ManifestDamaged,
  type Part,
  partFile,
  readManifest,
  TAGS,
} from "./backupFolder.ts";

type End = Omit<Part, "bytes" | "sha256">;

/**
 * The backup as its files show it, up to the first part that is missing or does not continue the one before it. `isWhole`: no
 * part is left out. Undefined if the manifest can be read, or the folder has no backup. Rejects as {@link readManifest}.
 */
export async function withoutManifest(folder: string): Promise<(Backup & { readonly isWhole: boolean }) | undefined> {
  const hasBase = existsSync(join(folder, BASE_FILE));
  if (!hasBase && !existsSync(partFile(folder, 0))) return undefined;
  const why = whyUnreadable(folder);
  const genesis = why === undefined ? undefined : readGenesisFile(join(folder, NODE_FILES.genesis));
  if (genesis?.ok !== true) return undefined;
  const { chainId, terms } = genesis.value;
  const code = terms.code === undefined ? [] : [terms.code];
  const base = hasBase ? await entryOf(join(folder, BASE_FILE), (bytes) => endOfBase(bytes, code)) : undefined;
  if (hasBase && base === undefined) return undefined;
  const parts: Part[] = [];
  while (existsSync(partFile(folder, parts.length))) {
    const part = await entryOf(partFile(folder, parts.length), (bytes) => endOfPart(bytes, parts.at(-1) ?? base, code));
    if (part === undefined) break;
    parts.push(part);
  }
  const format = hasBase ? BASED_FORMAT : BACKUP_FORMAT;
  const completedAt = new Date().toISOString();
  const isWhole = readdirSync(folder).filter((name) => /^\d+\.blocks$/.test(name)).length === parts.length;
  const remedy = isWhole
    ? "cairn backup create writes it again"
    : `${partFile(folder, parts.length)} is damaged or missing, too. Take ${MANIFEST_FILE} from another copy of this backup, or make a new backup in another folder`;
  return {
    folder,
    genesis: genesis.value,
    manifest: { format, chainId, completedAt, ...(base && { base }), parts, evidence: [], code },
    damage: new BackupError(`${why}; ${remedy}`),
    isWhole,
  };
}

function whyUnreadable(folder: string): string | undefined {
  const file = join(folder, MANIFEST_FILE);
  if (!existsSync(file)) return `${file} is missing`;
  try {
    readManifest(folder);
    return undefined;
  } catch (error) {
    if (error instanceof ManifestDamaged) return error.what;
    throw error;
  }
}

/** @returns undefined if the file is damaged */
async function entryOf(
  file: string,
  endIn: (bytes: AsyncIterable<Uint8Array>) => Promise<End | undefined>,
): Promise<Part | undefined> {
  const digest = createHash("sha256");
  let bytes = 0;
  const chunks = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
    for await (const chunk of readChunks(file)) {
      digest.update(chunk);
      bytes += chunk.length;
      yield chunk;
    }
  };
  try {
    const end = await endIn(chunks());
    return end && { ...end, bytes, sha256: digest.digest("hex") };
  } catch (error) {
    if (error instanceof MessageStreamError || error instanceof SnapshotError) return undefined;
    throw error;
  }
}

/** @param code gets the hashes of the code that the snapshot names */
async function endOfBase(bytes: AsyncIterable<Uint8Array>, code: string[]): Promise<End | undefined> {
  let newest: Uint8Array | undefined;
  for await (const record of readSnapshot(bytes)) {
    if (record.kind === "offer") code.push(...laterCodeIn(record));
    if (record.kind === "block") newest = record.block;
  }
  const block = newest && decodeBlock(newest);
  if (block?.ok !== true) return undefined;
  const { height, time } = block.value.header;
  return { height, id: block.value.id, time, certifiedHeight: height };
}

/** @param code gets the hashes of the code that the blocks name */
async function endOfPart(
  bytes: AsyncIterable<Uint8Array>,
  after: End | undefined,
  code: string[],
): Promise<End | undefined> {
  let end = after;
  for await (const record of readMessages(bytes, BLOCK_MAX_BYTES + 1)) {
    if (record[0] === TAGS.certificate && end !== undefined) {
      end = { ...end, certifiedHeight: end.height };
      continue;
    }
    const block = record[0] === TAGS.block ? decodeBlock(record.subarray(1)) : undefined;
    if (block?.ok !== true) return undefined;
    const { id, header, nextConfiguration } = block.value;
    if (header.height !== (end?.height ?? 0) + 1 || (end !== undefined && header.parent !== end.id)) return undefined;
    end = { height: header.height, id, time: header.time, certifiedHeight: end?.certifiedHeight ?? 0 };
    if (nextConfiguration?.code !== undefined) code.push(nextConfiguration.code);
  }
  return end;
}
