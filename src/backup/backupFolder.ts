/**
 * The folder of a backup, in the format `cairn-backup/1` or `/2` (docs/guides/backup.md). Only damaged parts change. The manifest
 * lists them, and is replaced last, so a run that fails leaves the earlier backup whole.
 */
import { createHash } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { z } from "zod";
import { BLOCK_MAX_BYTES, decodeBlock } from "../../chain/block/block.ts";
import { NODE_FILES } from "../directory/directory.ts";
import { type GenesisFile, readGenesisFile } from "../directory/genesisFile.ts";
import { issueOf } from "../directory/zodIssue.ts";
import type { ReadBlock } from "../inspect/exportChain.ts";
import { MessageStreamError, readMessages, withLength } from "../system/messageStream.ts";
import { systemCode } from "../system/systemError.ts";
// oxlint-disable-next-line no-restricted-imports -- The parts of a backup are binary.
import { readChunks, readJsonValue } from "../system/textFile.ts";
import { jsonFileText, writeWhole } from "../system/wholeFile.ts";
import { RepeatedName } from "../../base/jsonText.ts";

export const BACKUP_FORMAT = "cairn-backup/1";
/** Format of a backup that begins with a snapshot. Other backups keep the first format, which earlier releases read. */
export const BASED_FORMAT = "cairn-backup/2";
export const BASE_FILE = "base.snapshot";
export const MANIFEST_FILE = "backup.json";
/** Size limit of a manifest. A part takes about 300 bytes in it, so this is a backup every minute for a year and a half. */
const MANIFEST_MAX_BYTES = 256 * 1024 * 1024;

const count = z.int().nonnegative();
const hash = z.string().regex(/^[0-9a-f]{64}$/);

const partSchema = z.strictObject({
  bytes: count,
  sha256: hash,
  /** Height, id and time of the newest block up to the end of this part. */
  height: count,
  id: hash,
  time: count,
  /** Height of the newest certificate up to the end of this part; 0: there is none. */
  certifiedHeight: count,
});

/** Evidence against producers. `evidence` is the message `Evidence` of proto/bft.proto. Other fields are dropped. */
export const evidenceSchema = z.array(z.object({ producer: hash, kind: z.string(), evidence: z.base64url() }));

const manifestSchema = z.strictObject({
  format: z.enum([BACKUP_FORMAT, BASED_FORMAT]),
  chainId: hash,
  /** Time at which the last run ended; null until the first run has ended. */
  completedAt: z.iso.datetime().nullable(),
  /** The snapshot after which the parts begin. */
  base: partSchema.optional(),
  parts: z.array(partSchema),
  evidence: evidenceSchema,
  /** Hashes of the packed applications that the chain has named, oldest first. `code/` has the files that a node gave. */
  code: z.array(hash),
});

export type Part = z.output<typeof partSchema>;
export type Manifest = z.output<typeof manifestSchema>;

export interface Backup {
  readonly folder: string;
  readonly manifest: Manifest;
  readonly genesis: GenesisFile;
  /** Present if the manifest was made from the other files. Then nothing shows that the last part is among them. */
  readonly damage?: BackupError;
}

/** A backup is damaged or incomplete, or cannot be continued from a node. The message says what to do. */
export class BackupError extends Error {
  override readonly name = "BackupError";
}

const REPAIR = "take that file from another copy of this backup, or make a new backup in another folder";
const FROM_A_NODE = "cairn backup create repairs it from a node, or take that file from another copy of this backup";

export class ManifestDamaged extends BackupError {
  /** The message without its remedy. */
  readonly what: string;

  constructor(file: string, why: string) {
    const what = `${file} is damaged: ${why}`;
    super(`${what}; ${REPAIR}`);
    this.what = what;
  }
}

/** Throws BackupError, or the system's error. */
export function readManifest(folder: string): Manifest {
  const file = join(folder, MANIFEST_FILE);
  let value: unknown;
  try {
    value = readJsonValue(file, MANIFEST_MAX_BYTES);
  } catch (error) {
    if (error instanceof RepeatedName) throw new ManifestDamaged(file, `it ${error.message}`);
    throw error instanceof SyntaxError ? new ManifestDamaged(file, "it is not JSON") : error;
  }
  const { format } = Object(value) as { readonly format?: unknown };
  if (typeof format === "string" && /^cairn-backup\/(?![12]$)\d+$/.test(format))
    throw new BackupError(
      `${file} has the format ${format}, and this release reads up to ${BASED_FORMAT}: use a later release`,
    );
  const read = manifestSchema.safeParse(value);
  if (read.success) return read.data;
  const { path, message } = issueOf(read.error, value);
  throw new ManifestDamaged(file, `${path}: ${message}`);
}

/** Throws the system's error. */
export function writeManifest(folder: string, manifest: Manifest): void {
  writeWhole(join(folder, MANIFEST_FILE), jsonFileText(manifest, MANIFEST_MAX_BYTES));
}

/** Opens a backup. Its parts are checked when they are read. Throws as {@link readManifest}. */
export function openBackup(folder: string): Backup {
  const file = join(folder, NODE_FILES.genesis);
  if (!existsSync(join(folder, MANIFEST_FILE))) {
    statSync(folder);
    const hint = existsSync(join(folder, "chain.db")) ? "; it is a node's directory, which cairn inspect reads" : "";
    throw new BackupError(`${folder} is not a backup: it has no ${MANIFEST_FILE}${hint}`);
  }
  const manifest = readManifest(folder);
  if (manifest.completedAt === null)
    throw new BackupError(`${folder}: its first backup was never completed; run cairn backup create again`);
  const genesis = readGenesisFile(file);
  if (!genesis.ok) throw new BackupError(`${genesis.error.message}; ${FROM_A_NODE}`);
  if (genesis.value.chainId !== manifest.chainId)
    throw damaged(file, `it is not the genesis of chain ${manifest.chainId}`, FROM_A_NODE);
  return { folder, manifest, genesis: genesis.value };
}

export function partFile(folder: string, index: number): string {
  return join(folder, `${String(index + 1).padStart(6, "0")}.blocks`);
}

/** First byte of a record: a block as nodes send it, or the certificate of the block before the record. */
export const TAGS = { block: "b".charCodeAt(0), certificate: "c".charCodeAt(0) } as const;

export function encodeRecord(kind: keyof typeof TAGS, ...content: readonly Uint8Array[]): Uint8Array {
  return withLength(Buffer.concat([Uint8Array.of(TAGS[kind]), ...content]));
}

/** The newest block of a backup; undefined if it has only the genesis. */
export function endOf({ base, parts }: Manifest): Part | undefined {
  return parts.at(-1) ?? base;
}

/** Whether a file has the size and checksum of its entry. Rejects with the system's error. */
export async function isIntact(file: string, part: Part, onRead: (bytes: number) => void): Promise<boolean> {
  try {
    for await (const chunk of chunksOf(file, part)) onRead(chunk.length);
    return true;
  } catch (error) {
    if (error instanceof BackupError) return false;
    throw error;
  }
}

/**
 * The blocks of a backup after its genesis or snapshot, each with its own certificate. The blocks before a damage come first.
 * Throws BackupError, or the system's error.
 */
export async function* blocksOf({ folder, manifest, damage }: Backup): AsyncGenerator<ReadBlock, void, undefined> {
  // A block waits for the next record, which may be its certificate, also in the next part.
  let held: ReadBlock | undefined;
  for (const [index, part] of manifest.parts.entries()) {
    const file = partFile(folder, index);
    try {
      for await (const record of readMessages(chunksOf(file, part), BLOCK_MAX_BYTES + 1)) {
        const content = record.subarray(1);
        if (record[0] === TAGS.certificate && held !== undefined) {
          held = { block: held.block, certificate: content };
          continue;
        }
        const block = record[0] === TAGS.block ? decodeBlock(content) : undefined;
        if (block?.ok !== true)
          throw damaged(file, `the record after block ${held?.block.header.height ?? 0} is wrong`, FROM_A_NODE);
        if (held !== undefined) yield held;
        held = { block: block.value, certificate: undefined };
      }
      if (held?.block.id !== part.id || held.block.header.height !== part.height)
        throw damaged(
          file,
          `it does not end with block ${part.height} ${part.id}, as ${MANIFEST_FILE} says`,
          FROM_A_NODE,
        );
    } catch (error) {
      if (held !== undefined) yield held;
      throw error instanceof MessageStreamError ? damaged(file, error.message, FROM_A_NODE) : error;
    }
  }
  if (held !== undefined) yield held;
  if (damage !== undefined) throw damage;
}

/** The snapshot with which a backup begins. Throws BackupError, or the system's error. */
export function baseOf({ folder }: Backup, base: Part): AsyncIterable<Uint8Array> {
  return chunksOf(join(folder, BASE_FILE), base, REPAIR);
}

async function* chunksOf(file: string, part: Part, remedy = FROM_A_NODE): AsyncGenerator<Uint8Array, void, undefined> {
  if (!existsSync(file)) throw new BackupError(`${file} is missing; ${remedy}`);
  const digest = createHash("sha256");
  let bytes = 0;
  try {
    for await (const chunk of readChunks(file)) {
      digest.update(chunk);
      bytes += chunk.length;
      yield chunk;
    }
  } catch (error) {
    throw systemCode(error) === "EIO" ? damaged(file, `the disk cannot read it after ${bytes} bytes`, remedy) : error;
  }
  if (bytes !== part.bytes) throw damaged(file, `it has ${bytes} bytes instead of ${part.bytes}`, remedy);
  if (digest.digest("hex") !== part.sha256) throw damaged(file, "its checksum is wrong", remedy);
}

export function damaged(file: string, why: string, remedy = REPAIR): BackupError {
  return new BackupError(`${file} is damaged: ${why}; ${remedy}`);
}
