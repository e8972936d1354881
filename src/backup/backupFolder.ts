/**
 * The backup folder and the manifest that lists its files (docs/reference/backups.md). The manifest is replaced after
 * new files are on disk and before old ones are deleted, so a failed run leaves a consistent backup.
 */
import { createHash } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { z } from "zod";
import { isDocumentId } from "../../chain/documents/records.ts";
import { type HeightRange, listGaps } from "../../chain/history/heightRanges.ts";
import { MANIFEST_FILE, PAGE_FILE_SUFFIX } from "../storage/history/pageFile.ts";
import { NODE_FILES } from "../directory/nodeDirectory.ts";
import { type GenesisFile, readGenesisFile } from "../directory/genesisFile.ts";
import { toValueIssue } from "../directory/zodIssue.ts";
import { getSystemErrorCode } from "../system/systemError.ts";
// oxlint-disable-next-line no-restricted-imports -- The parts of a backup are binary.
import { readChunks, readJsonValue } from "../system/textFile.ts";
import { formatJsonFile, writeAtomically } from "../system/atomicFile.ts";
import { RepeatedName } from "../../base/jsonText.ts";

export const BACKUP_FORMAT = "cairn-backup/4";
/** Format 3 lacks only the optional member `documents`, so it is read as format 4. */
const PAGED_FORMATS = ["cairn-backup/3", BACKUP_FORMAT] as const;
export const PART_NAME = /^(\d{10,16})-(\d{10,16})-[0-9a-f]{8}\.pages$/;
export const OLD_PART_NAME = /^\d+\.blocks$/;
export const SNAPSHOT_NAME = /^\d{10,16}\.snapshot$/;
export const BASE_FILE = "base.snapshot";
export { MANIFEST_FILE };
/** Maximum manifest size. At about 350 bytes per block file, this allows one backup per minute for over a year. */
const MANIFEST_MAX_BYTES = 256 * 1024 * 1024;

const countSchema = z.int().nonnegative();
const hashSchema = z.string().regex(/^[0-9a-f]{64}$/);

const entrySchema = z.strictObject({
  bytes: countSchema,
  sha256: hashSchema,
  /** Height, id and time of the newest block in the file. */
  height: countSchema,
  id: hashSchema,
  time: countSchema,
  /** Height of the newest certificate in the file; 0 if there is none. */
  certifiedHeight: countSchema,
});

const partSchema = entrySchema.extend({
  file: z.string().regex(PART_NAME),
  from: countSchema.min(1),
  /** Height range of the blocks whose receipts are missing, because no node has supplied them. */
  lacksReceipts: z.strictObject({ from: countSchema, to: countSchema }).optional(),
});

/** Evidence against producers. `evidence` is the message `Evidence` of proto/bft.proto. Other fields are dropped. */
export const evidenceSchema = z.array(z.object({ producer: hashSchema, kind: z.string(), evidence: z.base64url() }));

const commonSchema = z.strictObject({
  chainId: hashSchema,
  /** Time at which the last `cairn backup create` finished; null until the first one has. */
  completedAt: z.iso.datetime().nullable(),
  evidence: evidenceSchema,
  /**
   * Hashes of the application bundles that the chain references, oldest first. `code/` stores the bundles that a node
   * supplied.
   */
  code: z.array(hashSchema),
});

const organisationSchema = z.string().regex(/^[a-z0-9-]{1,40}$/);
export const uploadsSchema = z.array(
  z.object({
    id: z.string().refine(isDocumentId),
    organisation: organisationSchema,
    root: hashSchema,
    bytes: countSchema,
  }),
);

const manifestSchema = commonSchema.extend({
  format: z.literal(PAGED_FORMATS).transform((): typeof BACKUP_FORMAT => BACKUP_FORMAT),
  /** The organisations whose private documents the backup must have, and the uploads that waiting requests name. */
  documents: z
    .strictObject({
      organisations: z.array(organisationSchema),
      uploads: uploadsSchema,
      /** Other organisations' files that had reached no holder of these, as `ID/ROOT`. */
      undelivered: z.array(z.string()).optional(),
      /** The organisations that have moved to other nodes, so that the backup need not have all their documents. */
      moved: z.array(organisationSchema).optional(),
    })
    .refine(
      ({ organisations, uploads }) => uploads.every(({ organisation }) => organisations.includes(organisation)),
      "must have only uploads of its organisations",
    )
    .optional(),
  /** The initial snapshot, if the backup began on a node that lacked the earliest blocks. Audits replay from it. */
  base: entrySchema.extend({ file: z.literal(BASE_FILE) }).optional(),
  /** The newest snapshot; absent if `base` is the only one. */
  snapshot: entrySchema.extend({ file: z.string().regex(SNAPSHOT_NAME) }).optional(),
  parts: z
    .array(partSchema.refine((part): boolean => part.file === formatBlockFileName(part), "must match its file's name"))
    .refine(
      (parts) => parts.every(({ from, height }, at) => from <= height && from > (parts[at - 1]?.height ?? 0)),
      "must have ascending heights",
    ),
  /** Each backup run verifies the checksums of only some existing files. The next run continues with this file. */
  rereadFrom: z.string().optional(),
  /** Damaged files that the last backup run could not repair. */
  damaged: z.array(z.string()).optional(),
});

const oldManifestSchema = commonSchema
  .extend({
    format: z.enum(["cairn-backup/1", "cairn-backup/2"]),
    base: entrySchema.optional(),
    parts: z.array(entrySchema),
  })
  .transform(({ base, parts, ...rest }) => ({
    ...rest,
    base: base && { ...base, file: BASE_FILE },
    parts: parts.map((part, at) => ({
      ...part,
      file: formatLegacyBlockFileName(at),
      from: ((parts[at - 1] ?? base)?.height ?? 0) + 1,
    })),
  }));

/** The manifest entry of a part or a snapshot. */
export type ManifestEntry = z.output<typeof entrySchema> & { readonly file: string };
export type BackupPart = z.output<typeof partSchema>;

export interface Manifest extends Omit<z.output<typeof manifestSchema>, "format" | "base"> {
  readonly format: z.output<typeof manifestSchema | typeof oldManifestSchema>["format"];
  readonly base?: ManifestEntry | undefined;
}

export interface Backup {
  readonly folder: string;
  readonly manifest: Manifest;
  readonly genesis: GenesisFile;
  /**
   * Set if the manifest was rebuilt from the other files. A missing newest block file cannot be detected in that case.
   */
  readonly damage?: BackupError;
}

/** A backup is damaged or incomplete, or cannot be continued from a node. The message says what to do. */
export class BackupError extends Error {
  override readonly name = "BackupError";
}

/** A file that the manifest lists is damaged. */
export class FileDamaged extends BackupError {}

const REPAIR_FROM_COPY_HINT = "take that file from another copy of this backup, or make a new backup in another folder";
const REPAIR_FROM_NODE_HINT =
  "cairn backup create repairs it from a node, or take that file from another copy of this backup";

export class ManifestDamaged extends BackupError {
  /** The error message without the advice on how to repair the manifest. */
  readonly what: string;

  constructor(file: string, why: string) {
    const what = `${file} is damaged: ${why}`;
    super(`${what}; ${REPAIR_FROM_COPY_HINT}`);
    this.what = what;
  }
}

/** Reads and validates the manifest of a backup. Throws BackupError or a system error. */
export function readManifest(folder: string): Manifest {
  const file = join(folder, MANIFEST_FILE);
  let value: unknown;
  try {
    value = readJsonValue(file, MANIFEST_MAX_BYTES);
  } catch (error) {
    if (error instanceof RepeatedName) throw new ManifestDamaged(file, `it ${error.message}`);
    throw error instanceof Error && "syscall" in error ? error : new ManifestDamaged(file, "it is not JSON");
  }
  const { format } = Object(value) as { readonly format?: unknown };
  if (typeof format === "string" && /^cairn-backup\/(?![1-4]$)\d+$/.test(format))
    throw new BackupError(
      `${file} has the format ${format}, and this release reads up to ${BACKUP_FORMAT}: use a later release`,
    );
  const read = (PAGED_FORMATS.some((each) => each === format) ? manifestSchema : oldManifestSchema).safeParse(value);
  if (read.success) return read.data;
  const { path, message } = toValueIssue(read.error, value);
  throw new ManifestDamaged(file, `${path}: ${message}`);
}

/** Replaces the manifest atomically. Throws a system error. */
export function writeManifest(folder: string, manifest: Manifest): void {
  writeAtomically(join(folder, MANIFEST_FILE), formatJsonFile(manifest, MANIFEST_MAX_BYTES));
}

/**
 * Whether a message about damage names a file that `cairn backup create` has replaced since the backup was opened.
 * Readers take no lock, because the folder may be read-only, and a long check must not stop the backups.
 */
export function namesReplacedFile({ folder, manifest }: Backup, message: string): boolean {
  const listNames = (each: Manifest): string[] => [
    ...[...listSnapshots(each), ...each.parts].map(({ file }) => file),
    ...(each.documents?.uploads ?? []).map(({ root }) => root),
  ];
  try {
    const current = new Set(listNames(readManifest(folder)));
    return listNames(manifest).some((name) => !current.has(name) && message.includes(name));
  } catch {
    return false; // A run never leaves an unreadable manifest.
  }
}

/** Opens a backup without checking its block files, which are checked when read. Throws like {@link readManifest}. */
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
  if (!genesis.ok) throw new BackupError(`${genesis.error.message}; ${REPAIR_FROM_NODE_HINT}`);
  if (genesis.value.chainId !== manifest.chainId)
    throw createDamageError(file, `it is not the genesis of chain ${manifest.chainId}`);
  return { folder, manifest, genesis: genesis.value };
}

/** Builds a block file's name from its heights and checksum, so that a different file never overwrites it. */
export function formatBlockFileName({ from, height, sha256 }: Pick<BackupPart, "from" | "height" | "sha256">): string {
  return `${padHeight(from)}-${padHeight(height)}-${sha256.slice(0, 8)}${PAGE_FILE_SUFFIX}`;
}

export function formatSnapshotName(height: number): string {
  return `${padHeight(height)}.snapshot`;
}

/** Builds the name of a block file in backup formats 1 and 2. */
export function formatLegacyBlockFileName(index: number): string {
  return `${String(index + 1).padStart(6, "0")}.blocks`;
}

function padHeight(height: number): string {
  return String(height).padStart(10, "0");
}

/**
 * Returns the manifest entry of the file with the backup's newest block; undefined if the backup has only the genesis.
 */
export function getLastManifestEntry({ base, parts }: Manifest): ManifestEntry | undefined {
  return parts.at(-1) ?? base;
}

/** Lists the snapshots, the older one first. */
export function listSnapshots({ base, snapshot }: Manifest): ManifestEntry[] {
  return [base, snapshot].filter((entry) => entry !== undefined);
}

/** Lists the backup's ranges of consecutive blocks, lowest first. A backup without block files has one empty range. */
export function listBlockRanges({ base, parts }: Manifest): HeightRange[] {
  const ranges: { from: number; to: number }[] = [];
  for (const { from, height } of parts) {
    const last = ranges.at(-1);
    if (last?.to === from - 1) last.to = height;
    else ranges.push({ from, to: height });
  }
  return ranges.length > 0 ? ranges : [{ from: (base?.height ?? 0) + 1, to: base?.height ?? 0 }];
}

/**
 * Lists the height ranges missing from a backup. Missing blocks at the start do not count if its initial snapshot
 * covers them.
 */
export function listBackupGaps(manifest: Manifest): HeightRange[] {
  const ranges = listBlockRanges(manifest);
  const baseHeight = manifest.base?.height ?? 0;
  return listGaps(ranges.at(-1)?.from ?? 1, ranges).filter(({ from, to }) => from > 1 || to > baseHeight);
}

export function hasExpectedSize(folder: string, { file, bytes }: ManifestEntry): boolean {
  return statSync(join(folder, file), { throwIfNoEntry: false })?.size === bytes;
}

/** Returns an error if a file's size or checksum differs from its manifest entry. Rejects with a system error. */
export async function findFileDamage(
  folder: string,
  entry: ManifestEntry,
  onRead?: (bytes: number) => void,
): Promise<BackupError | undefined> {
  try {
    let bytes = 0;
    for await (const chunk of readVerifiedFile(folder, entry)) onRead?.((bytes += chunk.length));
    return undefined;
  } catch (error) {
    if (error instanceof BackupError) return error;
    throw error;
  }
}

/**
 * Streams a backup file. Throws BackupError at the end if its size or checksum differs from the manifest, or a system
 * error.
 */
export async function* readVerifiedFile(
  folder: string,
  entry: ManifestEntry,
): AsyncGenerator<Uint8Array, void, undefined> {
  const file = join(folder, entry.file);
  if (!existsSync(file)) throw new BackupError(`${file} is missing; ${getRepairHint(file)}`);
  const digest = createHash("sha256");
  let bytes = 0;
  try {
    for await (const chunk of readChunks(file)) {
      digest.update(chunk);
      bytes += chunk.length;
      yield chunk;
    }
  } catch (error) {
    throw getSystemErrorCode(error) === "EIO"
      ? createDamageError(file, `the disk cannot read it after ${bytes} bytes`)
      : error;
  }
  if (bytes !== entry.bytes) throw createDamageError(file, `it has ${bytes} bytes instead of ${entry.bytes}`);
  if (digest.digest("hex") !== entry.sha256) throw createDamageError(file, "its checksum is wrong");
}

/** Computes the size and checksum of a file. Rejects with a system error. */
export async function computeSizeAndChecksum(file: string): Promise<Pick<ManifestEntry, "bytes" | "sha256">> {
  const digest = createHash("sha256");
  for await (const chunk of readChunks(file)) digest.update(chunk);
  return { bytes: statSync(file).size, sha256: digest.digest("hex") };
}

export function createDamageError(file: string, why: string): BackupError {
  return new FileDamaged(`${file} is damaged: ${why}; ${getRepairHint(file)}`);
}

function getRepairHint(file: string): string {
  return basename(file) === BASE_FILE ? REPAIR_FROM_COPY_HINT : REPAIR_FROM_NODE_HINT;
}

export function createWrongLastBlockError(folder: string, { file, height, id }: BackupPart): BackupError {
  return createDamageError(join(folder, file), `it does not end with block ${height} ${id}, as ${MANIFEST_FILE} says`);
}
