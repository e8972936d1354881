/**
 * Stores the encrypted document files, in the same layout for nodes and backups (docs/design/storage.md). A file is
 * addressed by document id and root hash, never by the root alone, so no document can access another's file. All
 * functions reject with a system error.
 */
import { createHash } from "node:crypto";
import { constants, createReadStream, existsSync, lstatSync, readdirSync, rmSync, statSync } from "node:fs";
import { mkdir, open, readFile, rename, rm, stat, writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { countFileParts, isValidFileChunk } from "../../../chain/documents/fileChunks.ts";
import { type FileReference, isDocumentId, PART_BYTES } from "../../../chain/documents/records.ts";
import { syncDirectoryInBackground } from "../../system/diskSync.ts";
import { FILE_MODES } from "../../system/ownership.ts";
import { getSystemErrorCode } from "../../system/systemError.ts";

export interface DocumentFile extends FileReference {
  readonly id: string;
}

/**
 * Suffix of the file that lists the chunk hashes of a document file with several chunks. The list is stored beside that
 * file.
 */
export const HASH_LIST_SUFFIX = ".list";
const DAMAGED_SUFFIX = ".damaged";
/**
 * Number of chunks between two syncs of a large file. Each sync stays small, so that it does not delay the syncs of
 * chain.db's journal.
 */
const SYNC_EVERY_PARTS = 4;
const NEW_FOLDER = { recursive: true, mode: 0o700 };

export class EncryptedFileStore {
  readonly folder: string;
  /** The folder of files that are being written. */
  readonly partial: string;
  /** A file beside a node's folder, and so on another disk, which shows that the folder has been in use. */
  readonly useMarker: string;

  constructor(folder: string) {
    this.folder = folder;
    this.partial = join(folder, "partial");
    this.useMarker = `${folder}-used`;
  }

  getFilePath({ id, root }: Omit<DocumentFile, "bytes">): string {
    if (!isRootHash(root)) throw new Error("a file of a document has a malformed root");
    return join(this.#getDocumentPath(id), root);
  }

  #getDocumentPath(id: string, kind: "held" | "erased" = "held"): string {
    if (!isDocumentId(id)) throw new Error("a document has a malformed id");
    return join(this.folder, kind, id.slice(-2), id);
  }

  /**
   * Lists the organisations whose documents may be stored in this folder, and whose erasures must therefore be applied.
   */
  listOrganisations(): string[] {
    return listNames(join(this.folder, "organisations")).filter(isOrganisationName);
  }

  /**
   * Tells why the folder is out of reach, as on a disk that is not mounted. Its files then look deleted, but may return.
   * @param isInUse whether the folder is known to have an organisation
   */
  findAbsence(isInUse: boolean): string | undefined {
    if (existsSync(join(this.folder, "organisations"))) return undefined;
    const isThere = existsSync(this.folder);
    if (isThere && existsSync(this.useMarker))
      return (
        `the folder ${this.folder} has lost its content, as if its disk were not mounted. If the content is gone for ` +
        `good, delete ${this.useMarker}`
      );
    const isAway = isInUse || (!isThere && !this.#isDeleted());
    return isAway ? `the folder ${this.folder} is gone or unreadable, or its disk is not mounted` : undefined;
  }

  /** Whether there is no folder, link or mount point. Unmounting a disk leaves one of them. */
  #isDeleted(): boolean {
    return lstatSync(this.folder, { throwIfNoEntry: false }) === undefined;
  }

  /** Durably records that a node's folder is in use, so that a later start cannot take an empty mount point for it. */
  async markUsed(): Promise<void> {
    if (existsSync(this.useMarker)) return;
    await writeFile(this.useMarker, "", { mode: FILE_MODES.ownerOnly });
    await syncDirectoryInBackground(dirname(this.folder));
  }

  /** Lets a node begin anew whose operator has deleted its folder. */
  forgetUseIfDeleted(): void {
    if (this.#isDeleted()) rmSync(this.useMarker, { force: true });
  }

  /**
   * Durably records that this folder stores an organisation's documents. Call it before storing the organisation's
   * first document.
   */
  async addOrganisation(name: string): Promise<void> {
    if (!isOrganisationName(name)) throw new Error("an organisation has a malformed name");
    const names = join(this.folder, "organisations");
    for (const each of [names, join(this.folder, "held")]) await mkdir(each, NEW_FOLDER);
    await writeFile(join(names, name), "", { mode: FILE_MODES.ownerOnly });
    for (const each of [names, this.folder, dirname(this.folder)]) await syncDirectoryInBackground(each);
  }

  /** Lists all stored documents by scanning the folder. Only backups do this. */
  async *listDocuments(): AsyncGenerator<{ readonly id: string; readonly files: DocumentFile[] }, void, undefined> {
    const held = join(this.folder, "held");
    for (const group of listNames(held).filter((name) => name.length === 2))
      for (const id of listNames(join(held, group)).filter(isDocumentId)) {
        const files: DocumentFile[] = [];
        for (const root of listNames(this.#getDocumentPath(id)).filter(isRootHash)) {
          const found = await stat(this.getFilePath({ id, root })).catch(ignoreLostFileError);
          if (found !== undefined) files.push({ id, root, bytes: found.size });
        }
        yield { id, files };
      }
  }

  /** Whether a file of this name and length exists. Its content is not checked. */
  async has(file: DocumentFile): Promise<boolean> {
    return (await stat(this.getFilePath(file)).catch(ignoreLostFileError))?.size === file.bytes;
  }

  /** Whether a file is known to be gone or of another length. A file that cannot be examined is not. */
  isLost(file: DocumentFile): boolean {
    try {
      return statSync(this.getFilePath(file), { throwIfNoEntry: false })?.size !== file.bytes;
    } catch {
      return false;
    }
  }

  /** Whether a stored or partly fetched file of a document exists, or the folder cannot be examined. */
  mayHaveDocument(id: string): boolean {
    try {
      return this.#hasFolder(id) || listNames(this.partial).some((name) => name.startsWith(`${id}.`));
    } catch {
      return true;
    }
  }

  /** Unlike `existsSync`, this throws for a folder that cannot be examined, which must not pass as erased. */
  #hasFolder(id: string): boolean {
    return statSync(this.#getDocumentPath(id), { throwIfNoEntry: false }) !== undefined;
  }

  /** Moves a synced file and its hash list into permanent storage (the folder `held`). */
  async moveIntoStore(file: DocumentFile, from: string): Promise<void> {
    const path = this.getFilePath(file);
    await moveFile(file, from, path);
    await removePath(path + DAMAGED_SUFFIX);
    await syncDirectoryInBackground(join(this.folder, "held"));
  }

  /** Verifies and stores a file from a stream. @returns false if the bytes do not match the root */
  async storeFromStream(file: DocumentFile, chunks: AsyncIterable<Uint8Array>): Promise<boolean> {
    const path = join(this.partial, "copy");
    await removePath(this.partial);
    await mkdir(this.partial, NEW_FOLDER);
    const handle = await open(path, "wx", FILE_MODES.ownerOnly);
    try {
      const list = await computeHashList(file, chunks, (chunk) => handle.writeFile(chunk));
      await handle.close();
      if (list === undefined) return false;
      await checkLengthAndSync(file, path, list);
      await this.moveIntoStore(file, path);
      return true;
    } finally {
      await handle.close();
      await removePath(this.partial);
    }
  }

  /** Reads a whole file without checking it. */
  async *read(file: DocumentFile): AsyncGenerator<Uint8Array, void, undefined> {
    yield* createReadStream(this.getFilePath(file), { highWaterMark: PART_BYTES });
  }

  /**
   * Hashes a whole file.
   * @returns the hashes of its chunks; undefined if the file is damaged or absent
   */
  verify(file: DocumentFile): Promise<Uint8Array | undefined> {
    return computeHashList(file, this.read(file)).catch(ignoreLostFileError);
  }

  /**
   * Reads and verifies a chunk of a file; index 0 is the list of chunk hashes.
   * @returns undefined if the chunk is damaged or absent
   */
  async readChunk(file: DocumentFile, piece: number): Promise<Uint8Array | undefined> {
    const path = this.getFilePath(file);
    const list =
      countFileParts(file.bytes) > 1 ? await readFile(path + HASH_LIST_SUFFIX).catch(ignoreLostFileError) : undefined;
    if (list !== undefined && !isValidFileChunk(file, 0, list)) return undefined;
    if (piece === 0) return list;
    const data = await readPart(path, file, piece).catch(ignoreLostFileError);
    return data !== undefined && isValidFileChunk(file, piece, data, list) ? data : undefined;
  }

  /** Rebuilds the hash list of an intact file, or quarantines a damaged file. @returns whether the file is intact */
  async repair(file: DocumentFile): Promise<boolean> {
    const path = this.getFilePath(file);
    const list = await this.verify(file);
    await (list === undefined
      ? rename(path, path + DAMAGED_SUFFIX).catch(ignoreLostFileError)
      : checkLengthAndSync(file, path, list));
    return list !== undefined;
  }

  /** Marks a document as erased in a backup, because a later backup run may read from a node that still stores it. */
  async writeTombstone(id: string): Promise<void> {
    await writeMarker(this.#getDocumentPath(id, "erased"));
  }

  hasTombstone(id: string): boolean {
    return existsSync(this.#getDocumentPath(id, "erased"));
  }

  /** Deletes all files of a document. @returns whether there were any */
  async erase(id: string): Promise<boolean> {
    const path = this.#getDocumentPath(id);
    if (!this.#hasFolder(id)) return false;
    await removePath(path);
    await syncDirectoryInBackground(dirname(path));
    return true;
  }
}

/** Writes a chunk of an unfinished file, in any order; index 0 is the list of chunk hashes. */
export async function writeFileChunk(path: string, piece: number, data: Uint8Array): Promise<void> {
  await mkdir(dirname(path), NEW_FOLDER);
  if (piece === 0) return writeFile(path + HASH_LIST_SUFFIX, data, { mode: FILE_MODES.ownerOnly, flush: true });
  await using handle = await open(path, constants.O_WRONLY | constants.O_CREAT, FILE_MODES.ownerOnly);
  for (let at = 0; at < data.length;)
    at += (await handle.write(data, at, data.length - at, (piece - 1) * PART_BYTES + at)).bytesWritten;
  if (piece % SYNC_EVERY_PARTS === 0) await handle.datasync();
}

/**
 * Checks the length of a written file, and syncs it.
 * @param list the file's chunk hashes, unless they are written already
 */
export async function checkLengthAndSync(file: FileReference, path: string, list?: Uint8Array): Promise<void> {
  if (list !== undefined && countFileParts(file.bytes) > 1) await writeFileChunk(path, 0, list);
  await using handle = await open(path, "r+");
  if ((await handle.stat()).size !== file.bytes) throw new Error(`${path} is incomplete`);
  await handle.sync();
}

/** Moves a file with its hash list, and syncs the directories. A missing list is rebuilt at the next read. */
export async function moveFile(file: FileReference, from: string, to: string): Promise<void> {
  await mkdir(dirname(to), NEW_FOLDER);
  if (countFileParts(file.bytes) > 1)
    await rename(from + HASH_LIST_SUFFIX, to + HASH_LIST_SUFFIX).catch(ignoreLostFileError);
  await rename(from, to);
  for (const each of [dirname(to), dirname(dirname(to))]) await syncDirectoryInBackground(each);
}

/** Writes an empty file, and its folder if need be. */
async function writeMarker(path: string): Promise<void> {
  await mkdir(dirname(path), NEW_FOLDER);
  await writeFile(path, "", { mode: FILE_MODES.ownerOnly });
}

export async function removeWithHashList(path: string): Promise<void> {
  for (const each of [path + HASH_LIST_SUFFIX, path]) await removePath(each);
}

export function removePath(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true });
}

export function listNames(folder: string): string[] {
  return existsSync(folder) ? readdirSync(folder).sort() : [];
}

export async function readPart(path: string, { bytes }: FileReference, part: number): Promise<Uint8Array> {
  const at = (part - 1) * PART_BYTES;
  const data = Buffer.allocUnsafeSlow(Math.min(PART_BYTES, bytes - at));
  await using handle = await open(path, "r");
  return data.subarray(0, (await handle.read(data, 0, data.length, at)).bytesRead);
}

/**
 * Hashes a stream chunk by chunk.
 * @returns the chunk hashes; undefined if they do not match the file's root hash or length
 */
async function computeHashList(
  file: FileReference,
  chunks: AsyncIterable<Uint8Array>,
  onChunk?: (chunk: Uint8Array) => Promise<void>,
): Promise<Uint8Array | undefined> {
  const hashes: Buffer[] = [];
  let hash = createHash("sha256");
  let bytes = 0;
  for await (const chunk of chunks) {
    if (bytes + chunk.length > file.bytes) return undefined;
    await onChunk?.(chunk);
    for (let at = 0; at < chunk.length;) {
      const slice = chunk.subarray(at, at + PART_BYTES - (bytes % PART_BYTES));
      hash.update(slice);
      at += slice.length;
      bytes += slice.length;
      if (bytes % PART_BYTES !== 0 && bytes < file.bytes) continue;
      hashes.push(hash.digest());
      hash = createHash("sha256");
    }
  }
  const list = Buffer.concat(hashes);
  return isValidFileChunk(file, 0, list) ? list : undefined;
}

/** Ignores ENOENT and EIO, which mean that the file is lost. Rethrows other errors, such as EMFILE. */
function ignoreLostFileError(error: unknown): undefined {
  if (getSystemErrorCode(error) === "ENOENT" || getSystemErrorCode(error) === "EIO") return undefined;
  throw error;
}

function isRootHash(name: string): boolean {
  return /^[0-9a-f]{64}$/.test(name);
}

function isOrganisationName(name: string): boolean {
  return /^[a-z0-9-]{1,40}$/.test(name);
}
