/**
 * Executes the replica's tasks and the clients' uploads on a node's documents folder. Files are changed before the
 * index, so work whose index update is lost in a crash is repeated.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { countFileParts } from "../../../chain/documents/fileChunks.ts";
import {
  type DocumentIndex,
  type DocumentTask,
  FILE_OVERHEAD_BYTES,
  type FileState,
  type StoredFile,
} from "../../../consensus/documents/types.ts";
import { DocumentFileIndex } from "./documentFileIndex.ts";
import { listPendingFiles, type PendingFiles } from "./pendingFiles.ts";
import { DocumentRefusal } from "./folder.ts";
import {
  type DocumentFile,
  EncryptedFileStore,
  listNames,
  readPart,
  removePath,
  removeWithHashList,
  checkLengthAndSync,
  writeFileChunk,
} from "./encryptedFileStore.ts";
import { type UnfinishedUpload, type Upload, Uploads } from "./uploads.ts";

interface StoreOptions {
  readonly chainId: string;
  readonly quotaBytes: number;
  readonly hasSpace: (bytes: number) => boolean;
  readonly onDamaged: (path: string) => void;
}

export class DocumentStore implements DocumentIndex {
  readonly index: DocumentFileIndex;
  readonly hasSpace: StoreOptions["hasSpace"];
  /** Number of documents whose files were deleted since the start. */
  erasedCount = 0;
  /** The organisations whose documents may be stored in this node's documents folder. */
  readonly organisations: Set<string>;
  readonly #onDamaged: StoreOptions["onDamaged"];
  readonly #files: EncryptedFileStore;
  readonly #uploads: Uploads;
  readonly #cursors: Map<string, number>;
  /** The tail of the task queue of each document or upload. The replica and the HTTP server bound the queues. */
  readonly #queues = new Map<string, Promise<unknown>>();
  #loaded: Promise<void> | undefined;
  #isLoaded = false;
  #isClosed = false;

  constructor(folder: string, { chainId, quotaBytes, hasSpace, onDamaged }: StoreOptions) {
    this.hasSpace = hasSpace;
    this.#onDamaged = onDamaged;
    this.#files = new EncryptedFileStore(folder);
    this.#files.forgetUseIfDeleted();
    this.#uploads = new Uploads(this.#files, quotaBytes);
    this.index = new DocumentFileIndex(folder, chainId, "write");
    this.organisations = new Set(this.#files.listOrganisations());
    this.#cursors = this.index.readCursors([...this.organisations]);
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#queues.values());
    this.index.close();
  }

  requireOpen(): void {
    if (this.#isClosed) throw new DocumentRefusal("DOCUMENTS_BEHIND");
  }

  /** Tells why the store cannot know which files it has. */
  findFault(): string | undefined {
    return this.#findAbsence() ?? this.index.fault;
  }

  #findAbsence(): string | undefined {
    return this.#files.findAbsence(this.organisations.size > 0);
  }

  readCursors(): ReadonlyMap<string, number> {
    return this.#cursors;
  }

  /** Looks at the disk before it calls a file held, because senders delete their originals on that word. */
  findFileState(id: string, root: string): FileState | undefined {
    const { state, bytes = 0 } = this.index.findFile(id, root) ?? {};
    const file = { id, root, bytes };
    if (state !== "held" || !this.#files.isLost(file)) return state;
    if (this.#findAbsence() !== undefined) return undefined;
    // The failing read reports the loss, and has the file fetched again.
    if (!this.#queues.has(id)) this.readChunk(file, countFileParts(bytes)).catch(() => undefined);
    return "fetching";
  }

  hasAnyFileOfDocument(id: string): boolean {
    if (!this.#isLoaded || this.#queues.has(id) || this.#findAbsence() !== undefined) return true;
    return this.#uploads.list(id).length > 0 || this.#files.mayHaveDocument(id);
  }

  listPayersOfMissingFiles(): string[] {
    const wanted = this.index.listUsageTotals().filter(({ state }) => state !== "held" && state !== "erased");
    return [...new Set(wanted.map(({ payer }) => payer))];
  }

  listFilesDueForFetch(payer: string, time: number, limit: number): (StoredFile & { readonly tries: number })[] {
    return this.index.listFilesDueForFetch(payer, time, limit);
  }

  countStoredBytes(payer: string): number {
    const held = this.index.listUsageTotals().find((total) => total.payer === payer && total.state === "held");
    return held === undefined ? 0 : held.bytes + held.files * FILE_OVERHEAD_BYTES;
  }

  /**
   * Executes a task of the replica. A read task resolves with the requested chunk of the file. Rejects with a
   * DocumentRefusal or a system error.
   */
  async run(task: DocumentTask): Promise<Uint8Array | undefined> {
    if (task.kind === "read") return this.readChunk({ ...task.file, id: task.id }, task.piece);
    if (task.kind === "apply")
      await this.#enqueue([...task.erased, ...task.files.map(({ id }) => id), task.organisation], () =>
        this.#applyFeedBatch(task),
      );
    else await this.#enqueue([task.file.id], () => this.#runTransferTask(task));
    return undefined;
  }

  /**
   * Reads and verifies a chunk of a file; index 0 is the list of chunk hashes. A damaged file is marked to be fetched
   * again.
   */
  readChunk(file: DocumentFile, piece: number): Promise<Uint8Array> {
    return this.#enqueue([file.id], async () => {
      const parts = countFileParts(file.bytes);
      if (this.#findStateIfSizeMatches(file) === "held" && piece >= (parts > 1 ? 0 : 1) && piece <= parts) {
        let data = await this.#files.readChunk(file, piece);
        if (data === undefined && (await this.#files.repair(file))) data = await this.#files.readChunk(file, piece);
        if (data !== undefined) return data;
        this.#onDamaged(this.#files.getFilePath(file));
        this.index.setState(file, "fetching");
      }
      throw new DocumentRefusal("DOCUMENT_MISSING");
    });
  }

  listPendingFiles(requested: ReadonlySet<string>): PendingFiles {
    return listPendingFiles(this.#files.folder, this.index, requested);
  }

  findUpload(id: string, root: string): Promise<Upload | undefined> {
    return this.#enqueue([id], async () => this.#uploads.list(id).find((each) => each.root === root));
  }

  /**
   * Reads a chunk of an upload, or of the stored file if a transaction has recorded the document on the chain
   * meanwhile.
   */
  async readUploadPart(upload: Upload, part: number): Promise<Uint8Array> {
    const data = await this.#enqueue([upload.id], async () => {
      const isThere = this.#uploads.find(upload) === upload && part <= countFileParts(upload.bytes);
      return isThere ? readPart(this.#uploads.getUploadPath(upload), upload, part) : undefined;
    });
    return data ?? this.readChunk(upload, part);
  }

  /**
   * Writes one chunk of a client's upload. A refusal deletes the whole upload, so that it holds no quota.
   * @param name the account's key, a dot and the client's name for the upload; safe as a file name
   * @returns the upload's epoch
   */
  uploadPart(organisation: string, name: string, part: number, data: Uint8Array): Promise<string> {
    return this.#enqueue([name], async () => {
      try {
        this.#requireDiskSpace(data.length);
        await this.#addOrganisation(organisation);
        return await this.#uploads.writePart(organisation, name, part, data);
      } catch (error) {
        if (error instanceof DocumentRefusal) await this.#uploads.dropUnfinished(name, error);
        throw error;
      }
    });
  }

  finishUpload(name: string, file: DocumentFile): Promise<void> {
    return this.#enqueue([name, file.id], async () => {
      try {
        if (this.index.isErased(file.id)) throw new DocumentRefusal("DOCUMENT_ERASED");
        const state = this.#findStateIfSizeMatches(file);
        if (state === "held") return;
        if (this.#uploads.find(file) === undefined) await this.#uploads.finish(name, file);
        if (state !== undefined && (await this.#moveUploadToStore(file))) this.index.setState(file, "held");
      } finally {
        await this.#uploads.dropUnfinished(name);
      }
    });
  }

  dropUpload(name: string): Promise<void> {
    return this.#enqueue([name], () => this.#uploads.dropUnfinished(name));
  }

  /**
   * Deletes an organisation's unfinished upload, and refuses its further parts.
   * @param key the asking account's key, whose upload of this id may be yet to begin
   * @returns whether there was such an upload
   */
  async discardUnfinished(organisation: string, key: string, id: string): Promise<boolean> {
    const names = this.#listUnfinishedNames((each) => each.organisation === organisation && each.id === id);
    const refusal = new DocumentRefusal("UPLOAD_INVALID", "this upload was discarded");
    for (const name of new Set([`${key}.${id}`, ...names]))
      await this.#enqueue([name], () => this.#uploads.dropUnfinished(name, refusal));
    return names.length > 0;
  }

  async dropIdleUploads(time: number): Promise<void> {
    await this.#load();
    for (const name of this.#listUnfinishedNames(({ expiresAt }) => expiresAt <= time)) await this.dropUpload(name);
  }

  #listUnfinishedNames(isChosen: (upload: UnfinishedUpload) => boolean): string[] {
    return [...this.#uploads.unfinished].flatMap(([name, upload]) => (isChosen(upload) ? name : []));
  }

  async listUploads(): Promise<{ finished: Upload[]; unfinished: Readonly<UnfinishedUpload>[] }> {
    await this.#load();
    await this.deleteUploads(this.#uploads.listLost());
    return { finished: this.#uploads.listFinished(), unfinished: [...this.#uploads.unfinished.values()] };
  }

  /** Counts the documents that have finished uploads. */
  countUploads(): number {
    return this.#uploads.documentCount;
  }

  async deleteUploads(uploads: readonly Upload[]): Promise<void> {
    for (const [id, files] of Map.groupBy(uploads, (upload) => upload.id))
      await this.#enqueue([id], () => this.#uploads.drop(id, (each) => files.includes(each)));
  }

  /**
   * Compares the index with the disk, which an operator may have changed while the node was stopped. An erased document that
   * was copied back is deleted, and a lost file is fetched again.
   */
  async reconcileIndexWithDisk(): Promise<void> {
    for (
      let page = this.index.listStoredAndErased(0);
      page.entries.length > 0;
      page = this.index.listStoredAndErased(page.cursor)
    ) {
      for (const entry of page.entries)
        await this.#enqueue([entry.id], async () => {
          if ("erased" in entry) await this.#files.erase(entry.id);
          else if (this.#findStateIfSizeMatches(entry) === "held" && !(await this.#files.has(entry)))
            this.index.setState(entry, "fetching");
        });
      // Yields to the event loop, because a batch of erased documents may need no asynchronous I/O and would otherwise
      // block consensus.
      await setImmediate();
    }
  }

  async #applyFeedBatch({
    organisation,
    cursor,
    files,
    erased,
  }: Extract<DocumentTask, { kind: "apply" }>): Promise<void> {
    // Writes nothing if the organisation has no document changes yet, so that a chain without documents gets no
    // documents folder.
    if (cursor === 0) return void this.#cursors.set(organisation, 0);
    await this.#addOrganisation(organisation);
    const partial = erased.length === 0 ? [] : listNames(this.#files.partial);
    for (const id of erased) {
      for (const name of partial) if (name.startsWith(`${id}.`)) await removePath(join(this.#files.partial, name));
      await this.#uploads.drop(id);
      if (await this.#files.erase(id)) this.erasedCount++;
    }
    const added: (StoredFile & { isHeld: boolean })[] = [];
    for (const file of files)
      if (this.findFileState(file.id, file.root) === undefined && !this.index.isErased(file.id))
        added.push({ ...file, isHeld: await this.#moveUploadToStore(file) });
    this.index.applyFeedBatch(organisation, cursor, added, erased);
    this.#cursors.set(organisation, cursor);
  }

  async #runTransferTask(task: Extract<DocumentTask, { file: StoredFile }>): Promise<void> {
    const { file } = task;
    const path = join(this.#files.partial, `${file.id}.${file.root}`);
    const state = this.#findStateIfSizeMatches(file);
    if (state === undefined || state === "held") return removeWithHashList(path);
    switch (task.kind) {
      case "write":
        this.#requireDiskSpace(task.data.length);
        // Sets the state back to "fetching" when data arrives, because clients stop waiting for a "missing" file.
        if (state !== "fetching" || this.index.findFile(file.id, file.root)?.isAbsent !== Number(task.isAbsent))
          this.index.setState(file, "fetching", 0, task.isAbsent);
        return writeFileChunk(path, task.piece, task.data);
      case "finish":
        await checkLengthAndSync(file, path);
        await this.#files.moveIntoStore(file, path);
        return this.index.setState(file, "held");
      case "defer":
        await removeWithHashList(path);
        // Check the disk first: after a power loss, a file may exist that the index does not list as stored.
        if (await this.#moveUploadToStore(file)) return this.index.setState(file, "held");
        return this.index.setState(file, task.state, task.dueAt, task.isAbsent);
    }
  }

  /** Moves a matching upload into permanent storage. @returns whether the file is stored there */
  async #moveUploadToStore(file: DocumentFile): Promise<boolean> {
    const upload = this.#uploads.find(file);
    if (upload !== undefined) {
      const path = this.#uploads.getUploadPath(upload);
      if (existsSync(path)) await this.#files.moveIntoStore(file, path);
      await this.#uploads.drop(file.id, (each) => each === upload);
    }
    return this.#files.has(file);
  }

  /**
   * Returns a file's indexed state only if its length matches too, so that a request with a wrong length cannot get the
   * file marked as damaged.
   */
  #findStateIfSizeMatches({ id, root, bytes }: DocumentFile): FileState | undefined {
    const known = this.index.findFile(id, root);
    return known?.bytes === bytes ? known.state : undefined;
  }

  async #addOrganisation(organisation: string): Promise<void> {
    if (this.organisations.has(organisation)) return;
    await this.#files.addOrganisation(organisation);
    await this.#files.markUsed();
    this.organisations.add(organisation);
    this.#cursors.getOrInsert(organisation, 0);
  }

  #requireDiskSpace(bytes: number): void {
    if (!this.hasSpace(bytes))
      throw new DocumentRefusal("DOCUMENT_QUOTA", "the node's disk for documents is nearly full");
  }

  /**
   * Deletes partial files and loads the uploads. This runs lazily, so that it does not delay the node's start. It
   * rejects while the folder is out of reach, where a deletion would seem to succeed.
   */
  #load(): Promise<void> {
    const absence = this.#findAbsence();
    if (absence !== undefined) return Promise.reject(new DocumentRefusal("DOCUMENTS_BEHIND", absence));
    return (this.#loaded ??= removePath(this.#files.partial)
      .then(() => (this.organisations.size > 0 ? this.#files.markUsed() : undefined))
      .then(() => this.#uploads.load())
      .then(() => void (this.#isLoaded = true))
      .catch((error: unknown) => {
        this.#loaded = undefined;
        throw error;
      }));
  }

  /** Runs work after all earlier work that shares a key with it. */
  #enqueue<T>(keys: readonly string[], work: () => Promise<T>): Promise<T> {
    const result = Promise.all(keys.flatMap((key) => this.#queues.get(key) ?? [])).then(async () => {
      this.requireOpen();
      await this.#load();
      return work();
    });
    const release = (): void => {
      for (const key of keys) if (this.#queues.get(key) === ended) this.#queues.delete(key);
    };
    const ended = result.then(release, release);
    for (const key of keys) this.#queues.set(key, ended);
    return result;
  }
}
