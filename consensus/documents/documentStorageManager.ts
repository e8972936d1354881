/**
 * Decides from the irreversible state which documents this node stores, erases and serves, and to whom. It follows a
 * change feed in the state rather than blocks, so snapshots, pruning and restores need no special case. Only a
 * tombstone deletes a file.
 */
import { EMPTY_BYTES } from "../../base/bytes.ts";
import { countFileParts } from "../../chain/documents/fileChunks.ts";
import type { DocumentRecord, DocumentState } from "../../chain/documents/records.ts";
import type { LinearizableReads } from "../reads/linearizableReads.ts";
import type { Reply } from "./exchange.ts";
import { type DocumentQuery, hashProbeResponse, PROBE_MARKS } from "./messages.ts";
import type { DocumentsOptions, DocumentsView, DocumentTask, StoredFile } from "./types.ts";
import type { DocumentContext } from "./context.ts";

/** Maximum number of rows of an organisation's document change feed that one storage task applies. */
const FEED_ROWS_MAX = 64;
/** Time for which a node may be out of sync and still serve documents, ms. On a busy chain every node lags briefly. */
export const LAG_MAX_MS = 1_000;
/** Pause after a task that has failed, ms. */
export const DISK_RETRY_MS = 1_000;
/** Number of open storage tasks at which a node refuses to read file chunks for peers. */
export const READ_TASKS_MAX = 256;

export interface HolderDependencies {
  readonly reads: Pick<LinearizableReads, "read">;
  readonly isSynced: () => boolean;
}

/** A document's record, and a recipient on whose behalf this node may ask other nodes about it. */
interface Entitlement {
  readonly record: DocumentRecord;
  readonly organisation: string;
}

type TaskCallback = (ok: boolean, data?: Uint8Array) => void;

export class DocumentStorageManager implements DocumentsView {
  readonly options: DocumentsOptions;
  readonly #core: DocumentContext;
  readonly #parts: HolderDependencies;
  readonly #onProgress: () => void;
  readonly #tasks = new Map<number, TaskCallback>();
  #lastTask = 0;
  #phase: "behind" | "reading" | "caughtUp" = "behind";
  #syncedAt = 0;
  #listed: { readonly height: number; readonly organisations: readonly string[] } | undefined;
  /** Irreversible height at which all document change feeds were last found to be fully applied. */
  #drainedHeight = -1;
  /** Earliest time for the next batch of a change feed, ms; Infinity while a batch is being applied. */
  #applyAt = 0;
  #turn = 0;

  /** @param onProgress is called when there may be more to apply or to fetch */
  constructor(core: DocumentContext, options: DocumentsOptions, parts: HolderDependencies, onProgress: () => void) {
    this.#core = core;
    this.options = options;
    this.#parts = parts;
    this.#onProgress = onProgress;
  }

  get openTasks(): number {
    return this.#tasks.size;
  }

  get isCurrent(): boolean {
    if (this.#phase !== "caughtUp" || this.#core.effects.halted !== undefined) return false;
    return this.readState().readLastChange() >= Math.max(...this.options.index.readCursors().values());
  }

  get isDrained(): boolean {
    return this.#listFeedsWithNewChanges().length === 0;
  }

  get blockTime(): number {
    return this.#core.ledger.irreversible.block.header.time;
  }

  get holdsFor(): readonly string[] {
    const { height } = this.#core.ledger.irreversible;
    if (this.#listed?.height !== height) {
      const state = this.readState();
      const agreed = this.options.organisations.includes("*") ? state.listOrganisations() : this.options.organisations;
      const organisations = agreed.filter((name) => state.listNodes(name).includes(this.#core.options.self));
      this.#listed = { height, organisations };
    }
    return this.#listed.organisations;
  }

  readState(): DocumentState {
    const { ledger } = this.#core;
    return this.options.readState(ledger.state.getStateAfter(ledger.irreversible.height));
  }

  /**
   * Lists the organisations whose document change feeds this node applies. Includes organisations whose documents it
   * has stopped storing, so that their erasures still apply.
   */
  listFollowedOrganisations(): string[] {
    return [...new Set([...this.holdsFor, ...this.options.index.readCursors().keys()])];
  }

  /** Finds a document that this node may fetch: one that it is entitled to, and that is not erased. */
  findAccessibleDocument(id: string): Entitlement | undefined {
    const entitlement = this.findEntitlement(id);
    return entitlement?.record.erased === true ? undefined : entitlement;
  }

  findEntitlement(id: string): Entitlement | undefined {
    const record = this.readState().findRecord(id);
    const recipient = record?.recipients.find(({ organisation }) => this.holdsFor.includes(organisation));
    return record && recipient && { record, organisation: recipient.organisation };
  }

  /**
   * Returns one of PROBE_MARKS for each recipient. This node has a copy for a recipient if it holds for it, and stores
   * the body and that recipient's key file.
   */
  buildProbeMarks(id: string, { recipients, files, erased }: DocumentRecord): Uint8Array {
    if (erased && !this.options.index.hasAnyFileOfDocument(id))
      return Uint8Array.from(recipients, () => PROBE_MARKS.erased);
    const isHeld = (file: number): boolean => this.options.index.findFileState(id, files[file]?.root ?? "") === "held";
    return Uint8Array.from(recipients, ({ organisation, file }) =>
      this.holdsFor.includes(organisation) && isHeld(0) && isHeld(file) ? PROBE_MARKS.copy : PROBE_MARKS.none,
    );
  }

  runTask(task: DocumentTask, onDone: TaskCallback): void {
    this.#tasks.set(++this.#lastTask, onDone);
    this.#core.effects.add({ kind: "documentTask", request: this.#lastTask, task });
  }

  onTaskDone(request: number, ok: boolean, data: Uint8Array | undefined): void {
    const onDone = this.#tasks.get(request);
    this.#tasks.delete(request);
    onDone?.(ok, data);
  }

  /** Whether a tick has just found this node in sync, with all feeds applied. */
  get isIdle(): boolean {
    const { ledger, now } = this.#core;
    return this.#phase === "caughtUp" && this.#syncedAt === now() && this.#drainedHeight === ledger.irreversible.height;
  }

  /** @param graceMs is added to LAG_MAX_MS for this tick */
  tick(graceMs: number): void {
    this.#confirmStateIsCurrent(graceMs);
    const { ledger, now } = this.#core;
    if (now() < this.#applyAt || this.#drainedHeight === ledger.irreversible.height) return;
    const unapplied = this.#listFeedsWithNewChanges();
    const organisation = unapplied[this.#turn++ % unapplied.length];
    if (organisation === undefined) this.#drainedHeight = ledger.irreversible.height;
    else this.#applyChangeFeed(organisation);
  }

  serve(query: DocumentQuery, request: string, reply: Reply): void {
    const { id, piece } = query;
    const record = this.#findRecordIfAuthorized(query);
    const { sign, genesis } = this.#core.options;
    const replySigned = (data: Uint8Array): void =>
      reply(data, sign(hashProbeResponse(genesis.chainId, request, data)));
    if (record !== undefined && query.isProbe) return replySigned(this.buildProbeMarks(id, record));
    const file = record?.files[query.file];
    const state = file && this.options.index.findFileState(id, file.root);
    // A file that the index does not list yet may be on the disk, so its absence is not signed.
    if (file === undefined || state === undefined) return reply(EMPTY_BYTES);
    if (state !== "held") return replySigned(EMPTY_BYTES);
    const parts = countFileParts(file.bytes);
    if (piece > parts || (piece === 0 && parts === 1) || this.#tasks.size >= READ_TASKS_MAX) return reply(EMPTY_BYTES);
    // The permission is checked again, because the document may be erased during the read.
    this.runTask({ kind: "read", id, file, piece }, (ok, data = EMPTY_BYTES) =>
      reply(ok && this.#findRecordIfAuthorized(query)?.files[query.file] !== undefined ? data : EMPTY_BYTES),
    );
  }

  #findRecordIfAuthorized({ id, organisation, asker }: DocumentQuery): DocumentRecord | undefined {
    if (!this.isCurrent || !this.readState().listNodes(organisation).includes(asker)) return undefined;
    const record = this.readState().findRecord(id);
    return record?.recipients.some((each) => each.organisation === organisation) === true ? record : undefined;
  }

  /**
   * Starts a linearizable read when the node is in sync again. Its success proves that the state has all earlier
   * erasures.
   */
  #confirmStateIsCurrent(graceMs: number): void {
    const now = this.#core.now();
    if (!this.#parts.isSynced()) {
      if (this.#phase === "caughtUp" && now > this.#syncedAt + LAG_MAX_MS + graceMs) this.#phase = "behind";
      return;
    }
    this.#syncedAt = now;
    if (this.#phase !== "behind") return;
    this.#phase = "reading";
    this.#parts.reads.read((isReadable) => {
      this.#phase = isReadable ? "caughtUp" : "behind";
      if (isReadable) this.#onProgress();
    });
  }

  /** Lists the feeds that have rows after their cursor, or no cursor yet. */
  #listFeedsWithNewChanges(): string[] {
    const [state, cursors] = [this.readState(), this.options.index.readCursors()];
    const last = state.readLastChange();
    return this.listFollowedOrganisations().filter((name) => {
      const cursor = cursors.get(name);
      return cursor === undefined || (cursor < last && state.listChanges(name, cursor, 1).length > 0);
    });
  }

  #applyChangeFeed(organisation: string): void {
    const [state, followed] = [this.readState(), this.listFollowedOrganisations()];
    const files: StoredFile[] = [];
    const erased: string[] = [];
    let cursor = this.options.index.readCursors().get(organisation) ?? 0;
    for (const { change, id } of state.listChanges(organisation, cursor, FEED_ROWS_MAX)) {
      const record = state.findRecord(id);
      if (record?.erased === true) erased.push(id);
      else if (record !== undefined) files.push(...listStoredFiles(id, record, followed));
      cursor = change;
      if (this.#core.stepTime.isLong()) break;
    }
    this.#applyAt = Number.POSITIVE_INFINITY;
    this.runTask({ kind: "apply", organisation, cursor, files, erased }, (ok) => {
      this.#applyAt = ok ? 0 : this.#core.now() + DISK_RETRY_MS;
      this.#onProgress();
    });
  }
}

/**
 * Decides which organisation's quota each file counts towards. The organisation that shares a document with this node
 * pays for the files that existed by then, so sharing cannot spend the author's quota.
 */
function listStoredFiles(id: string, { files, recipients }: DocumentRecord, followed: readonly string[]): StoredFile[] {
  const first = recipients.find(({ organisation }) => followed.includes(organisation));
  const sharer = first && files[first.file]?.by;
  if (first === undefined || sharer === undefined) return [];
  return files.map(({ root, bytes, by }, index) => ({ id, root, bytes, payer: index <= first.file ? sharer : by }));
}
