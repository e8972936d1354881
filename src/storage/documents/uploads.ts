/**
 * Stores uploaded files until a transaction records their document on the chain, or they are deleted. The caller serializes
 * the calls for one upload name or document id.
 */
import { randomUUID } from "node:crypto";
import { existsSync } from "node:fs";
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { addCount } from "../../../base/counts.ts";
import { HASH_BYTES, sha256Into } from "../../../base/hash.ts";
import { RecentMap } from "../../../base/recentMap.ts";
import { countFileParts, isValidFileChunk } from "../../../chain/documents/fileChunks.ts";
import { BODY_MAX_BYTES, PART_BYTES } from "../../../chain/documents/records.ts";
import { syncDirectoryInBackground } from "../../system/diskSync.ts";
import { DocumentRefusal, getUploadPath, getUploadsDir, parseUploadName } from "./folder.ts";
import {
  type DocumentFile,
  type EncryptedFileStore,
  HASH_LIST_SUFFIX,
  listNames,
  moveFile,
  removePath,
  removeWithHashList,
  checkLengthAndSync,
  writeFileChunk,
} from "./encryptedFileStore.ts";

/** Lifetime of a finished upload that no pending operation names. */
const UPLOAD_LIFETIME_MS = 8 * 86_400_000;
const IDLE_MS = 600_000;
/**
 * Maximum number of finished uploads of one organisation. A document has two uploads, and an account can have 10,000
 * open approval requests.
 */
const WAITING_MAX = 50_000;
const UNFINISHED_MAX = 256;
const PARTS_MAX = countFileParts(BODY_MAX_BYTES);

export interface UnfinishedUpload {
  /** The name that the client has chosen. */
  readonly id: string;
  /** A random value, by whose change a client sees that the node has lost the parts sent so far. */
  readonly epoch: string;
  readonly organisation: string;
  readonly list: Uint8Array;
  readonly lengths: Uint32Array;
  /** Offset of the end of the highest chunk that was written. */
  bytes: number;
  expiresAt: number;
}

export interface Upload extends DocumentFile {
  readonly organisation: string;
  readonly expiresAt: number;
}

export class Uploads {
  readonly #files: EncryptedFileStore;
  readonly #folder: string;
  readonly #quotaBytes: number;
  readonly #unfinished = new Map<string, UnfinishedUpload>();
  /** The causes that have ended unfinished uploads, so that parts which are still on their way do not revive them. */
  readonly #refusals = new RecentMap<string, DocumentRefusal>(UNFINISHED_MAX);
  /** Finished uploads by the id of their document. */
  readonly #waiting = new Map<string, Upload[]>();
  /** Quota usage by organisation. */
  readonly #quotaUsage = {
    bytes: new Map<string, number>(),
    waiting: new Map<string, number>(),
    unfinished: new Map<string, number>(),
  };

  constructor(files: EncryptedFileStore, quotaBytes: number) {
    this.#files = files;
    this.#folder = getUploadsDir(files.folder);
    this.#quotaBytes = quotaBytes;
  }

  async load(): Promise<void> {
    const names = new Set(listNames(this.#folder));
    const found: Upload[] = [];
    for (const name of names) {
      const path = join(this.#folder, name);
      if (name.endsWith(HASH_LIST_SUFFIX) && !names.has(name.slice(0, -HASH_LIST_SUFFIX.length)))
        await removePath(path);
      const upload = parseUploadName(name);
      if (upload === undefined) continue;
      const { size, mtimeMs } = await stat(path);
      found.push({ ...upload, bytes: size, expiresAt: Math.ceil(mtimeMs) + UPLOAD_LIFETIME_MS });
    }
    for (const upload of found) this.#add(upload);
  }

  /** @returns the upload's epoch */
  async writePart(organisation: string, name: string, part: number, data: Uint8Array): Promise<string> {
    const refusal = this.#refusals.get(name);
    if (refusal !== undefined) throw refusal;
    const growth = Math.max(0, (part - 1) * PART_BYTES + data.length - (this.#unfinished.get(name)?.bytes ?? 0));
    if ((this.#quotaUsage.bytes.get(organisation) ?? 0) + growth > this.#quotaBytes) {
      const why = `the uploads of ${organisation} that no operation has attached would exceed ${this.#quotaBytes} bytes`;
      const remedy = "discard some that cairn documents uploads lists, or raise documents.quotaBytes";
      throw new DocumentRefusal("DOCUMENT_QUOTA", `with this file, ${why}; ${remedy}`);
    }
    const upload = this.#unfinished.get(name) ?? this.#begin(organisation, name);
    upload.bytes += growth;
    upload.expiresAt = Date.now() + IDLE_MS;
    addCount(this.#quotaUsage.bytes, upload.organisation, growth);
    upload.lengths[part - 1] = 0;
    await writeFileChunk(join(this.#files.partial, name), part, data);
    upload.lengths[part - 1] = data.length;
    sha256Into(data, upload.list, (part - 1) * HASH_BYTES);
    return upload.epoch;
  }

  #begin(organisation: string, name: string): UnfinishedUpload {
    for (const [kind, most] of [
      ["unfinished", UNFINISHED_MAX],
      ["waiting", WAITING_MAX],
    ] as const)
      if ((this.#quotaUsage[kind].get(organisation) ?? 0) >= most)
        throw new DocumentRefusal(
          "DOCUMENT_QUOTA",
          `${organisation} has ${most} ${kind} uploads; discard some that cairn documents uploads lists`,
        );
    const list = new Uint8Array(PARTS_MAX * HASH_BYTES);
    const [id, epoch] = [name.slice(name.indexOf(".") + 1), randomUUID()];
    const upload = { id, epoch, organisation, list, lengths: new Uint32Array(PARTS_MAX), bytes: 0, expiresAt: 0 };
    this.#unfinished.set(name, upload);
    addCount(this.#quotaUsage.unfinished, organisation, 1);
    return upload;
  }

  /** Verifies and syncs an upload, which is then stored until a transaction records its document on the chain. */
  async finish(name: string, file: DocumentFile): Promise<void> {
    const unfinished = this.#unfinished.get(name);
    if (unfinished === undefined)
      throw new DocumentRefusal(
        "UPLOAD_INVALID",
        "this upload is unknown, perhaps after a restart; upload the file again",
      );
    const { organisation, lengths, bytes } = unfinished;
    const parts = countFileParts(file.bytes);
    const list = unfinished.list.subarray(0, parts * HASH_BYTES);
    const isWhole = lengths
      .subarray(0, parts)
      .every((length, at) => length === Math.min(PART_BYTES, bytes - at * PART_BYTES));
    if (bytes !== file.bytes || !isWhole || !isValidFileChunk(file, 0, list))
      throw new DocumentRefusal(
        "UPLOAD_INVALID",
        "the parts do not match the root and the length; upload the file again",
      );
    const upload = { ...file, organisation, expiresAt: Date.now() + UPLOAD_LIFETIME_MS };
    const path = join(this.#files.partial, name);
    await checkLengthAndSync(file, path, list);
    await moveFile(file, path, this.getUploadPath(upload));
    this.#add(upload);
  }

  /** @param refusal answers all further parts of this upload */
  async dropUnfinished(name: string, refusal?: DocumentRefusal): Promise<void> {
    if (refusal !== undefined) this.#refusals.set(name, refusal);
    const upload = this.#unfinished.get(name);
    if (upload === undefined) return;
    await removeWithHashList(join(this.#files.partial, name));
    this.#unfinished.delete(name);
    addCount(this.#quotaUsage.unfinished, upload.organisation, -1);
    addCount(this.#quotaUsage.bytes, upload.organisation, -upload.bytes);
  }

  list(id: string): readonly Upload[] {
    return this.#waiting.get(id) ?? [];
  }

  find({ id, root, bytes }: DocumentFile): Upload | undefined {
    return this.list(id).find((each) => each.root === root && each.bytes === bytes);
  }

  getUploadPath(upload: Upload): string {
    return getUploadPath(this.#files.folder, upload);
  }

  get unfinished(): ReadonlyMap<string, Readonly<UnfinishedUpload>> {
    return this.#unfinished;
  }

  listFinished(): Upload[] {
    return [...this.#waiting.values()].flat();
  }

  /** Lists the finished uploads whose files are gone. */
  listLost(): Upload[] {
    const paths = new Set(listNames(this.#folder).map((name) => join(this.#folder, name)));
    return this.listFinished().filter((upload) => !paths.has(this.getUploadPath(upload)));
  }

  /** The number of documents that have finished uploads. */
  get documentCount(): number {
    return this.#waiting.size;
  }

  async drop(id: string, isChosen: (upload: Upload) => boolean = () => true): Promise<void> {
    const { true: chosen, false: kept } = Object.groupBy(this.list(id), (each) => `${isChosen(each)}`);
    if (chosen === undefined) return;
    for (const upload of chosen) await removeWithHashList(this.getUploadPath(upload));
    if (existsSync(this.#folder)) await syncDirectoryInBackground(this.#folder);
    for (const upload of chosen) this.#updateQuotaUsage(upload, -1);
    if (kept === undefined) this.#waiting.delete(id);
    else this.#waiting.set(id, kept);
  }

  #add(upload: Upload): void {
    this.#waiting.set(upload.id, [...this.list(upload.id), upload]);
    this.#updateQuotaUsage(upload, 1);
  }

  #updateQuotaUsage({ organisation, bytes }: Upload, sign: 1 | -1): void {
    addCount(this.#quotaUsage.waiting, organisation, sign);
    addCount(this.#quotaUsage.bytes, organisation, sign * bytes);
  }
}
