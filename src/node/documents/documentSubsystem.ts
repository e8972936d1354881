/**
 * Connects the private document store to the replica, and reports its status. Only nodes that store documents load this
 * module.
 */
import { statfsSync } from "node:fs";
import type {
  DocumentCopy,
  DocumentEffect,
  DocumentInput,
  DocumentsOptions,
  FileState,
} from "../../../consensus/replica/documents/types.ts";
import type { NodeStatus } from "../../api/node.ts";
import { readDocumentState } from "../../application/documents/documentState.ts";
import { DocumentStore } from "../../storage/documents/documentStore.ts";
import { removeIndex } from "../../storage/documents/documentFileIndex.ts";
import { DocumentRefusal, getDocumentsDir } from "../../storage/documents/folder.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import { type HealthFacts, isDiskNearlyFull } from "../health/health.ts";
import type { StartOptions } from "../startTypes.ts";
import { DocumentService, type ServiceHost } from "./documentService.ts";

const EXPIRE_EVERY_MS = 60_000;
/** Time for which a storage fault is reported. Failed tasks are retried, so a lasting fault stays visible. */
const FAULT_REPORT_MS = 120_000;

interface DocumentsHost extends Pick<ServiceHost, "getView" | "now" | "awaitLinearizable"> {
  step(input: DocumentInput): void;
}

export class DocumentSubsystem {
  readonly store: DocumentStore;
  readonly service: DocumentService;
  readonly replicaStart: DocumentsOptions;
  readonly #options: StartOptions;
  readonly #host: DocumentsHost;
  readonly #awaitedCopies = new Map<number, (copies: readonly DocumentCopy[]) => void>();
  #nextRequest = 1;
  #fault: { readonly message: string; readonly at: number } | undefined;
  #timer: NodeJS.Timeout | undefined;
  #isStopped = false;

  /**
   * @param isDev true for `cairn dev`, whose node stores every organisation's documents without a `setDocumentNodes`
   * call
   */
  constructor(options: StartOptions, isDev: boolean, host: DocumentsHost) {
    const { dir, log, config } = options;
    const [chainId, self] = [options.genesis.chainId, options.key.publicKey];
    const { organisations: agreed = [], quotaBytes = 0 } = config.documents ?? {};
    const organisations = isDev ? ["*"] : agreed;
    this.#options = options;
    this.#host = host;
    // Deletes a dev node's document index so that it is rebuilt: a replay with changed code can number the document
    // changes differently.
    if (isDev) removeIndex(getDocumentsDir(dir));
    this.store = new DocumentStore(getDocumentsDir(dir), {
      chainId,
      quotaBytes,
      hasSpace: (bytes) => hasDiskSpace(dir, bytes),
      onDamaged: (file) => log.write("warn", "storage", "a document's file is damaged, and is fetched again", { file }),
    });
    const readState: DocumentsOptions["readState"] = isDev
      ? (view) => ({ ...readDocumentState(view), listNodes: () => [self] })
      : readDocumentState;
    this.replicaStart = { organisations, quotaBytes, readState, index: this.store };
    this.service = new DocumentService(this.store, {
      ...host,
      self,
      chainId,
      organisations,
      findCopies: (id) => this.#findCopies(id),
    });
  }

  start(): void {
    this.store.reconcileIndexWithDisk().catch((error: unknown) => this.#onError(error));
    this.#expireUploads();
    this.#timer = setInterval(() => this.#expireUploads(), EXPIRE_EVERY_MS);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    clearInterval(this.#timer);
    this.cancelCopySearches();
    await this.store.close();
  }

  /**
   * Resolves the pending searches for other nodes' copies of a document with an empty result. Called when the replica
   * halts or stops.
   */
  cancelCopySearches(): void {
    for (const resolve of this.#awaitedCopies.values()) resolve([]);
  }

  onEffect(effect: DocumentEffect): void {
    const { request } = effect;
    if (effect.kind === "documentCopies") return this.#awaitedCopies.get(request)?.(effect.copies);
    const answer = (ok: boolean, data?: Uint8Array): void => {
      if (!this.#isStopped) this.#host.step({ kind: "documentTaskDone", request, ok, ...(data && { data }) });
    };
    this.store.run(effect.task).then(
      (data) => answer(true, data),
      (error: unknown) => {
        this.#onError(error);
        answer(false);
      },
    );
  }

  readStatus(): NodeStatus["documents"] {
    if (!this.#options.config.documents?.organisations.length && this.store.organisations.size === 0) return undefined;
    const totals = this.store.index.listUsageTotals();
    const sum = (state: FileState, field: "files" | "bytes" = "files"): number =>
      totals.reduce((total, each) => total + (each.state === state ? each[field] : 0), 0);
    const { holdsFor: organisations, isCurrent, isDrained } = this.#host.getView();
    return {
      organisations,
      current: isCurrent && isDrained,
      held: sum("held"),
      bytes: sum("held", "bytes"),
      fetching: sum("fetching"),
      missing: sum("missing"),
      overQuota: sum("overQuota"),
      absent: totals.reduce((total, { absent }) => total + absent, 0),
    };
  }

  readHealth(): HealthFacts["documents"] {
    const { holdsFor } = this.#host.getView();
    // Reports organisations left on disk only if this node serves none: otherwise the documents folder is in use and
    // cannot be deleted.
    const former = holdsFor.length === 0 ? this.store.organisations : [];
    const names = new Set([...this.replicaStart.organisations, ...former]);
    const unserved = [...names].filter((name) => name !== "*" && !holdsFor.includes(name));
    return { unserved, fault: this.store.index.fault ?? this.#findRecentFault() };
  }

  #findCopies(id: string): Promise<readonly DocumentCopy[]> {
    const request = this.#nextRequest++;
    const { promise, resolve } = Promise.withResolvers<readonly DocumentCopy[]>();
    this.#awaitedCopies.set(request, resolve);
    this.#host.step({ kind: "findDocumentCopies", request, id });
    return promise.finally(() => this.#awaitedCopies.delete(request));
  }

  #expireUploads(): void {
    const { isCurrent, isDrained } = this.#host.getView();
    this.store.expireUploads(Date.now(), isCurrent && isDrained).catch((error: unknown) => this.#onError(error));
  }

  #onError(error: unknown): void {
    if (error instanceof DocumentRefusal) return;
    const message = getErrorMessage(error);
    if (this.#findRecentFault() === undefined)
      this.#options.log.write("error", "storage", `cannot store or erase documents: ${message}`);
    this.#fault = { message, at: performance.now() };
  }

  #findRecentFault(): string | undefined {
    return this.#fault !== undefined && performance.now() < this.#fault.at + FAULT_REPORT_MS
      ? this.#fault.message
      : undefined;
  }
}

/** Whether `bytes` can be written without making the disk nearly full. A node with a full disk cannot vote. */
function hasDiskSpace(dir: string, bytes: number): boolean {
  try {
    const { bavail, blocks, bsize } = statfsSync(dir);
    return !isDiskNearlyFull({ freeBytes: bavail * bsize - bytes, totalBytes: blocks * bsize });
  } catch {
    return true; // not every file system reports its space
  }
}
