/**
 * Connects the private document store to the replica, and reports its status. Only nodes that store documents load this
 * module.
 */
import {
  type DocumentEffect,
  type DocumentInput,
  type DocumentsOptions,
  EMPTY_HOLDER_REPORT,
  type FileState,
  type HolderReport,
} from "../../../consensus/documents/types.ts";
import type { NodeStatus } from "../../api/node.ts";
import { readDocumentState } from "../../application/documents/documentState.ts";
import { DocumentStore } from "../../storage/documents/documentStore.ts";
import { removeIndex } from "../../storage/documents/documentFileIndex.ts";
import { DocumentRefusal, getDocumentsDir } from "../../storage/documents/folder.ts";
import { getErrorMessage } from "../../system/systemError.ts";
import type { HealthFacts } from "../health/health.ts";
import type { StartOptions } from "../startTypes.ts";
import { hasDiskSpace, isDiskLow, measureDocumentDisk } from "./documentDisk.ts";
import { DocumentService, type ServiceHost } from "./documentService.ts";
import { RevivedDocuments } from "./revivedDocuments.ts";

/** Intervals at which uploads expire. Finished ones live for days, and cost a search of the pending operations. */
const EXPIRE_EVERY_MS = { unfinished: 60_000, finished: 3_600_000 } as const;
/** Time for which a storage fault is reported. Failed tasks are retried, so a lasting fault stays visible. */
const FAULT_REPORT_MS = 120_000;

interface DocumentsHost extends Pick<ServiceHost, "getView" | "now" | "awaitLinearizable" | "hasRequestEnded"> {
  step(input: DocumentInput): void;
}

export class DocumentSubsystem {
  readonly store: DocumentStore;
  readonly service: DocumentService;
  readonly replicaStart: DocumentsOptions;
  readonly #options: StartOptions;
  readonly #host: DocumentsHost;
  readonly #awaitedCopies = new Map<number, (report: HolderReport) => void>();
  readonly #revived: RevivedDocuments | undefined;
  #nextRequest = 1;
  #fault: { readonly message: string; readonly at: number } | undefined;
  #timer: NodeJS.Timeout | undefined;
  #expireFinishedAt = 0;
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
    const { continues } = options.genesis;
    this.#revived = continues && new RevivedDocuments(getDocumentsDir(dir));
    if (continues !== undefined) this.#attempt(() => this.#revived?.saveErasuresOf(continues.chainId));
    this.store = new DocumentStore(getDocumentsDir(dir), {
      chainId,
      quotaBytes,
      hasSpace: (bytes) => hasDiskSpace(measureDocumentDisk(dir), bytes),
      onDamaged: (file) => log.write("warn", "storage", "a document's file is damaged, and is fetched again", { file }),
    });
    const readState: DocumentsOptions["readState"] = isDev
      ? (view) => ({ ...readDocumentState(view), listNodes: () => [self], findLastNodes: () => [self] })
      : readDocumentState;
    this.replicaStart = { organisations, quotaBytes, readState, index: this.store };
    this.service = new DocumentService(this.store, {
      ...host,
      self,
      chainId,
      organisations,
      isDev,
      findCopies: (id) => this.#findCopies(id),
    });
  }

  start(): void {
    this.store.reconcileIndexWithDisk().catch((error: unknown) => this.#onError(error));
    this.#expireUploads();
    this.#timer = setInterval(() => this.#expireUploads(), EXPIRE_EVERY_MS.unfinished);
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
    for (const resolve of this.#awaitedCopies.values()) resolve(EMPTY_HOLDER_REPORT);
  }

  onEffect(effect: DocumentEffect): void {
    const { request } = effect;
    if (effect.kind === "documentCopies") return this.#awaitedCopies.get(request)?.(effect);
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
    const { holdsFor: organisations, isCurrent, isDrained } = this.#host.getView();
    return {
      organisations,
      current: isCurrent && isDrained && this.store.findFault() === undefined,
      held: this.#sumFiles("held"),
      bytes: this.#sumFiles("held", "bytes"),
      fetching: this.#sumFiles("fetching"),
      missing: this.#sumFiles("missing"),
      overQuota: this.#sumFiles("overQuota"),
      absent: totals.reduce((total, { absent }) => total + absent, 0),
      uploads: this.store.countUploads(),
    };
  }

  readHealth(): HealthFacts["documents"] {
    const { holdsFor } = this.#host.getView();
    // Reports organisations left on disk only if this node serves none: otherwise the documents folder is in use and
    // cannot be deleted.
    const former = holdsFor.length === 0 ? this.store.organisations : [];
    const names = new Set([...this.replicaStart.organisations, ...former]);
    const unserved = [...names].filter((name) => name !== "*" && !holdsFor.includes(name));
    const disk = this.store.organisations.size > 0 ? measureDocumentDisk(this.#options.dir) : undefined;
    const lowDisk = isDiskLow(disk, this.#sumFiles("overQuota", "bytes")) ? disk : undefined;
    this.#attempt(() => this.#revived?.compareWith(this.#host.getView().readState()));
    const fault = this.store.findFault() ?? this.#findRecentFault();
    return { unserved, fault, lowDisk, revived: this.#revived?.facts };
  }

  /** Runs work whose failure is reported, and does not stop the node. */
  #attempt(work: () => void): void {
    try {
      work();
    } catch (error) {
      this.#onError(error);
    }
  }

  #sumFiles(state: FileState, field: "files" | "bytes" = "files"): number {
    return this.store.index.listUsageTotals().reduce((sum, each) => sum + (each.state === state ? each[field] : 0), 0);
  }

  #findCopies(id: string): Promise<HolderReport> {
    const request = this.#nextRequest++;
    const { promise, resolve } = Promise.withResolvers<HolderReport>();
    this.#awaitedCopies.set(request, resolve);
    this.#host.step({ kind: "findDocumentCopies", request, id });
    return promise.finally(() => this.#awaitedCopies.delete(request));
  }

  #expireUploads(): void {
    const onError = (error: unknown): void => this.#onError(error);
    this.store.dropIdleUploads(Date.now()).catch(onError);
    if (!this.#host.getView().isCurrent || Date.now() < this.#expireFinishedAt) return;
    this.#expireFinishedAt = Date.now() + EXPIRE_EVERY_MS.finished;
    // An upload can be the only copy, so it expires only if this machine's clock and the chain's time agree.
    this.service.uploads.expire(Math.min(Date.now(), this.#host.now())).catch(onError);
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
