/** Serves and authorises clients' requests for private documents. Every method rejects with a DocumentRefusal. */
import { setTimeout as sleep } from "node:timers/promises";
import { utf8 } from "../../../base/bytes.ts";
import { computeSigningDigest } from "../../../chain/block/signing.ts";
import { countFileParts } from "../../../chain/documents/fileChunks.ts";
import { type DocumentRecord, isDocumentId, PART_BYTES } from "../../../chain/documents/records.ts";
import type { DocumentsView, HolderReport } from "../../../consensus/documents/types.ts";
import type {
  checkUploadsRoute,
  documentBackupRoute,
  DocumentStatus,
  listDocumentsRoute,
  listUploadsRoute,
} from "../../api/documents/routes.ts";
import type { RouteAnswer } from "../../api/route.ts";
import type { DocumentStore } from "../../storage/documents/documentStore.ts";
import { areFeedsAppliedUpTo } from "../../storage/documents/documentFileIndex.ts";
import { DocumentRefusal } from "../../storage/documents/folder.ts";
import type { DocumentFile } from "../../storage/documents/encryptedFileStore.ts";
import { listRequestedHashes, omitMovedOrganisations } from "../../storage/documents/pendingFiles.ts";
import { verifySignature } from "../../system/signatureThreadPool.ts";
import type { ReadVerdict } from "../reads/pendingReads.ts";
import { formatConfigSetupHint, formatRegisterNodesHint, LOAD_BALANCER_HINT } from "./storageSetupHints.ts";
import { type UploadHost, UploadLifeCycle } from "./uploadLifeCycle.ts";

const AUTH_HEADER_PATTERN = /^([0-9a-f]{64})\.(\d{1,16})\.([\w-]{86})$/;
const HEADER_LIFETIME_MS = 300_000;
const PAGE_ROWS = 200;
/**
 * Number and interval of the polls with which a backup request waits until all committed document changes are applied
 * locally.
 */
const FEED_WAIT = { tries: 100, ms: 50 };
const STATES_BY_SEVERITY = ["overQuota", "missing", "fetching"] as const;

export interface ServiceHost extends UploadHost {
  readonly self: string;
  readonly chainId: string;
  /** The organisations in the setting `documents.organisations`. */
  readonly organisations: readonly string[];
  /** True for the node of `cairn dev`. */
  readonly isDev: boolean;
  readonly now: () => number;
  readonly awaitLinearizable: () => Promise<ReadVerdict>;
  readonly findCopies: (id: string) => Promise<HolderReport>;
}

export interface Download {
  readonly bytes: number;
  readonly parts: AsyncIterable<Uint8Array>;
}

type AuthHeader = string | undefined;

export class DocumentService {
  readonly uploads: UploadLifeCycle;
  readonly #store: DocumentStore;
  readonly #host: ServiceHost;

  constructor(store: DocumentStore, host: ServiceHost) {
    this.#store = store;
    this.#host = host;
    this.uploads = new UploadLifeCycle(store, host);
  }

  listOrganisations(): readonly string[] {
    return this.#host.getView().holdsFor;
  }

  /** @returns the upload's epoch */
  async uploadPart(header: AuthHeader, upload: string, part: number, data: Uint8Array): Promise<string> {
    const key = this.#authenticate(header, "upload");
    const view = this.#host.getView();
    // Waits for a linearizable read only if the upload would otherwise be refused. Accepting on stale state is safe,
    // since `finishUpload` rechecks the account.
    if (!view.holdsFor.includes(view.readState().findOrganisation(key, this.#host.now()) ?? ""))
      await this.#awaitLinearizableRead();
    return this.#store.uploadPart(this.#requireOrganisation(key), `${key}.${upload}`, part, data);
  }

  async finishUpload(header: AuthHeader, upload: string, file: DocumentFile): Promise<void> {
    const key = this.#authenticate(header, "upload");
    const name = `${key}.${upload}`;
    await this.#awaitLinearizableRead();
    try {
      const organisation = this.#requireOrganisation(key);
      const record = this.#host.getView().readState().findRecord(file.id);
      if (record !== undefined) requireRecipient(record, organisation);
      else if (parseSenderFromDocumentId(file.id) !== organisation)
        throw new DocumentRefusal(
          "UPLOAD_INVALID",
          `the id of a new document of ${organisation} is ${organisation}-HASH`,
        );
      if (record?.erased) throw new DocumentRefusal("DOCUMENT_ERASED");
    } catch (error) {
      await this.#store.dropUpload(name);
      throw error;
    }
    return this.#store.finishUpload(name, file);
  }

  async listUploads(header: AuthHeader, after: string): Promise<RouteAnswer<typeof listUploadsRoute>> {
    const key = this.#authenticate(header, "list");
    await this.#awaitLinearizableRead();
    return this.uploads.list(this.#requireUploader(key), after);
  }

  /**
   * @param id the id of a document, or the name of an unfinished upload
   * @returns whether this node had such an upload
   */
  async discardUpload(header: AuthHeader, id: string): Promise<boolean> {
    const key = this.#authenticate(header, "upload");
    if (!isDocumentId(id)) return this.#store.discardUnfinished(this.#requireUploader(key), key, id);
    await this.#awaitLinearizableRead();
    return this.uploads.discard(this.#requireUploader(key), id);
  }

  /** Needs no account, because only somebody who has a reference or a grant knows its roots. */
  async checkUploads(
    files: readonly Readonly<Record<"id" | "root" | "by", string>>[],
  ): Promise<RouteAnswer<typeof checkUploadsRoute>> {
    const { self: node, isDev } = this.#host;
    // Seed scripts and tests may attach references that they have made up, which never have an upload.
    if (isDev) return { node, missing: [] };
    const uploads = await Promise.all(files.map(({ id, root }) => this.#store.findUpload(id, root)));
    if (!uploads.includes(undefined)) return { node, missing: [] };
    // The state is read last, because an upload leaves the list once its operation is committed.
    await this.#awaitLinearizableRead();
    const state = this.#requireUpToDateView().readState();
    const missing = files.filter(({ id, root }, at) => {
      const record = state.findRecord(id);
      return uploads[at] === undefined && !record?.erased && !record?.files.some((file) => file.root === root);
    });
    return { node, missing: missing.map((file) => ({ ...file, holders: [...state.listNodes(file.by)] })) };
  }

  async list(
    header: AuthHeader,
    after: number,
    wanted?: DocumentStatus["state"],
  ): Promise<RouteAnswer<typeof listDocumentsRoute>> {
    const key = this.#authenticate(header, "list");
    await this.#awaitLinearizableRead();
    const organisation = this.#requireOrganisation(key);
    const state = this.#requireUpToDateView().readState();
    const rows = state.listChanges(organisation, after, PAGE_ROWS);
    const documents = rows.flatMap(({ id }) => {
      const record = state.findRecord(id);
      return record === undefined ? [] : this.#buildDocumentStatus(id, record, organisation);
    });
    return {
      documents: documents.filter((each) => wanted === undefined || each.state === wanted),
      next: rows[PAGE_ROWS - 1]?.change ?? null,
    };
  }

  async readStatus(header: AuthHeader, id: string, withCopies: boolean): Promise<DocumentStatus> {
    const key = this.#authenticate(header, id);
    await this.#awaitLinearizableRead();
    const organisation = this.#requireOrganisation(key);
    const status = this.#buildDocumentStatus(id, this.#requireRecord(id, organisation), organisation);
    if (status.heldFiles.length < status.record.files.length && this.#store.listPayersOfMissingFiles().length > 0)
      this.#store.index.scheduleRetry(id);
    if (!withCopies && !status.record.erased) return status;
    const state = this.#host.getView().readState();
    // An organisation that has withdrawn all its nodes may have had the document, and has none left to confirm.
    const holders = status.record.recipients.flatMap(({ organisation: name }) => {
      const nodes = state.findLastNodes(name);
      return (nodes?.length === 0 ? [null] : (nodes ?? [])).map((node) => ({ organisation: name, node }));
    });
    const { copies, erasedAt } = await this.#host.findCopies(id);
    const erasure = holders.map((holder) => ({ ...holder, confirmed: erasedAt.includes(holder.node ?? "") }));
    return { ...status, ...(withCopies && { copies }), ...(status.record.erased && { erasure }) };
  }

  async download(header: AuthHeader, id: string, root: string, from: number): Promise<Download> {
    const key = this.#authenticate(header, id);
    await this.#awaitLinearizableRead();
    const upload = await this.#store.findUpload(id, root);
    // Until a transaction records the document on the chain, the sending organisation's accounts may read the upload in
    // order to approve it.
    const requireFile = (): DocumentFile => {
      const organisation = this.#requireOrganisation(key);
      if (
        parseSenderFromDocumentId(id) !== organisation ||
        this.#requireUpToDateView().readState().findRecord(id) !== undefined
      )
        return this.#requireFile(id, root, organisation);
      if (upload !== undefined) return upload;
      throw new DocumentRefusal(
        "DOCUMENT_MISSING",
        "this document is not attached, and its upload has expired, was discarded or is on another node",
      );
    };
    return openDownload(requireFile, from, (file, part) =>
      file === upload ? this.#store.readUploadPart(upload, part) : this.#store.readChunk(file, part),
    );
  }

  /** Lists the files and erasures after a backup's cursor, including every erasure committed before the request. */
  async listForBackup(after: number): Promise<RouteAnswer<typeof documentBackupRoute>> {
    await this.#awaitLinearizableRead();
    const view = this.#host.getView();
    const requested =
      after === Number.MAX_SAFE_INTEGER
        ? await listRequestedHashes((cursor) => view.readState().listPendingOperations(cursor, view.blockTime))
        : undefined;
    const cursors = this.#store.readCursors();
    const last = this.#host.getView().readState().readLastChange();
    for (
      let tries = 0;
      cursors.size > 0 && !areFeedsAppliedUpTo(this.#requireUpToDateView().readState(), cursors, last);
      tries++
    ) {
      if (tries === FEED_WAIT.tries) throw new DocumentRefusal("DOCUMENTS_BEHIND");
      await sleep(FEED_WAIT.ms);
    }
    const organisations = [...this.#store.organisations];
    const pending = requested && this.#store.listPendingFiles(requested);
    return {
      ...this.#store.index.listStoredAndErased(after),
      organisations,
      ...(pending && { pending: omitMovedOrganisations(pending, view.readState(), organisations, this.#host.self) }),
    };
  }

  async downloadForBackup(id: string, root: string): Promise<Download> {
    const upload = await this.#store.findUpload(id, root);
    if (upload !== undefined && !this.#requireUpToDateView().readState().findRecord(id)?.erased)
      return openDownload(
        () => upload,
        1,
        (_, part) => this.#store.readUploadPart(upload, part),
      );
    const requireFile = (): DocumentFile => this.#requireFile(id, root);
    return openDownload(requireFile, 1, (file, part) => this.#store.readChunk(file, part));
  }

  #requireFile(id: string, root: string, organisation?: string): DocumentFile {
    const { files, erased } = this.#requireRecord(id, organisation);
    const found = files.find((each) => each.root === root);
    if (found === undefined) throw new DocumentRefusal(erased ? "DOCUMENT_ERASED" : "DOCUMENT_MISSING");
    return { id, root, bytes: found.bytes };
  }

  #buildDocumentStatus(id: string, record: DocumentRecord, organisation: string): DocumentStatus {
    const states = record.files.map(({ root }) => this.#store.findFileState(id, root) ?? "fetching");
    const needed = [states[0], states[record.recipients.find((each) => each.organisation === organisation)?.file ?? 0]];
    const state = record.erased ? "erased" : (STATES_BY_SEVERITY.find((each) => needed.includes(each)) ?? "held");
    return { id, record, state, heldFiles: states.flatMap((each, at) => (each === "held" ? at : [])) };
  }

  /** @returns the key that has signed the header */
  #authenticate(header: AuthHeader, scope: string): string {
    const { self, chainId, now } = this.#host;
    const [, key, expires = "", signature = ""] = AUTH_HEADER_PATTERN.exec(header ?? "") ?? [];
    if (key === undefined)
      throw new DocumentRefusal(
        "ACCOUNT_REQUIRED",
        "this endpoint needs the header Cairn-Account: KEY.EXPIRES.SIGNATURE",
      );
    const leftMs = Number(expires) - now();
    if (leftMs < 0 || leftMs > HEADER_LIFETIME_MS)
      throw new DocumentRefusal(
        "ACCOUNT_REQUIRED",
        `Cairn-Account must expire within 5 minutes after the node's time, ${now()}`,
      );
    const text = `${self} ${scope} ${expires}`;
    const digest = computeSigningDigest("documentAccess", chainId, utf8(text));
    if (verifySignature({ key, digest, signature: Buffer.from(signature, "base64url") })) return key;
    throw new DocumentRefusal(
      "ACCOUNT_REQUIRED",
      `Cairn-Account has no valid signature of "${text}", which begins with this node's key. ${LOAD_BALANCER_HINT}`,
    );
  }

  async #awaitLinearizableRead(): Promise<void> {
    if ((await this.#host.awaitLinearizable()) !== "readable") throw new DocumentRefusal("DOCUMENTS_BEHIND");
  }

  #requireUpToDateView(): DocumentsView {
    const view = this.#host.getView();
    if (!view.isCurrent) throw new DocumentRefusal("DOCUMENTS_BEHIND");
    return view;
  }

  /** Returns the organisation of a key's account, also at a former holder, which can still have its uploads. */
  #requireUploader(key: string): string {
    const name = this.#host.getView().readState().findOrganisation(key, this.#host.now());
    return name !== undefined && this.#store.organisations.has(name) ? name : this.#requireOrganisation(key);
  }

  /**
   * Returns the organisation of a key's account. Throws unless this node is set up to store that organisation's
   * documents.
   */
  #requireOrganisation(key: string): string {
    const { self, organisations, getView } = this.#host;
    const state = getView().readState();
    const name = state.findOrganisation(key, this.#host.now());
    if (name === undefined)
      throw new DocumentRefusal("ACCOUNT_REQUIRED", `the key ${key} signs for no account, or its login has ended`);
    const nodes = state.listNodes(name);
    const steps = [
      ...(organisations.includes(name) || organisations.includes("*") ? [] : [formatConfigSetupHint(name)]),
      ...(nodes.includes(self) ? [] : [formatRegisterNodesHint(name, [...nodes, self])]),
    ];
    if (steps.length === 0) return name;
    throw new DocumentRefusal(
      "NOT_A_HOLDER",
      `this node holds no documents of ${name}. Ask one that does, or ${steps.join("; then ")}`,
    );
  }

  /**
   * @param organisation the organisation that must be a recipient of the document; undefined skips the check, for a
   * backup
   */
  #requireRecord(id: string, organisation?: string): DocumentRecord {
    const record = this.#requireUpToDateView().readState().findRecord(id);
    if (record === undefined) throw new DocumentRefusal("NO_DOCUMENT");
    if (organisation !== undefined) requireRecipient(record, organisation);
    return record;
  }
}

/**
 * @param requireFile rechecks access after each chunk of the file, so that an erasure or the loss of the account aborts
 * the download
 */
async function openDownload(
  requireFile: () => DocumentFile,
  from: number,
  readPart: (file: DocumentFile, part: number) => Promise<Uint8Array>,
): Promise<Download> {
  const file = requireFile();
  const read = (part: number): Promise<Uint8Array> => readPart(file, part).finally(requireFile);
  const first = await read(from);
  const readParts = async function* (): AsyncGenerator<Uint8Array, void, undefined> {
    yield first;
    for (let part = from + 1; part <= countFileParts(file.bytes); part++) yield await read(part);
  };
  return { bytes: file.bytes - (from - 1) * PART_BYTES, parts: readParts() };
}

function parseSenderFromDocumentId(id: string): string {
  return id.slice(0, id.lastIndexOf("-"));
}

function requireRecipient({ recipients }: DocumentRecord, name: string): void {
  if (!recipients.some(({ organisation }) => organisation === name))
    throw new DocumentRefusal("NOT_A_RECIPIENT", `${name} is not a recipient of this document`);
}
