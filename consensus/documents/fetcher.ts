/**
 * Fetches missing document files, in pieces, from other nodes that store them. Each file counts towards the quota of
 * one organisation, its "payer". Payers are served round-robin, so a sender that delivers nothing delays only its own
 * documents. A "round" requests a chunk from each candidate node, one after another.
 */
import { computeBackoffMs } from "../../base/backoff.ts";
import type { PeerKey } from "../../base/key.ts";
import { RecentMap } from "../../base/recentMap.ts";
import { TokenBucket } from "../../base/tokenBucket.ts";
import { countFileParts, isValidFileChunk } from "../../chain/documents/fileChunks.ts";
import { PART_BYTES } from "../../chain/documents/records.ts";
import { RequestTable } from "../sync/requestTable.ts";
import { type DocumentExchange, TRACKED_HOLDERS_MAX, SLOW_ANSWER_MS } from "./exchange.ts";
import { DISK_RETRY_MS, type DocumentStorageManager } from "./documentStorageManager.ts";
import { type DocumentTask, FILE_OVERHEAD_BYTES, type StoredFile } from "./types.ts";

/**
 * Concurrency limits: files in total, files per paying organisation, and chunks per file that are requested or being
 * written.
 */
export const TRANSFER_LIMITS = { all: 8, perPayer: 2, pieces: 2 } as const;
/** Number of an organisation's pending files that are scanned for a small file while a large one is being fetched. */
const DUE_FILES_SCAN_MAX = 16;
/**
 * Number of times that all sources are asked for a chunk before its file is postponed. Postponing discards fetched
 * chunks, so a partly fetched file gets more attempts.
 */
const PIECE_ROUNDS = { atFirst: 3, whenBegun: 20, pauseMs: 1_000 } as const;
/** The retry delay of a postponed file doubles with each attempt. Retries of all files share one rate limit. */
const RETRY_POLICY = { firstMs: 250, longestMs: 3_600_000, untilMissing: 5, perSecond: 20 } as const;
/**
 * A source node slower than `afterMs` ranks last for `forMs`, and is skipped in a file's first `skippedTries` attempts.
 */
const SLOW_HOLDER_POLICY = { afterMs: SLOW_ANSWER_MS, forMs: 60_000, skippedTries: 2 } as const;

interface Transfer {
  readonly file: StoredFile;
  readonly tries: number;
  readonly begunAt: number;
  /** The recipient organisation on whose behalf this node requests the file, and the file's index in the record. */
  readonly organisation: string;
  readonly index: number;
  /** Whether the file does not fit. The transfer then stores nothing, and only learns whether the file is absent. */
  isOverQuota: boolean;
  /** The holders that have signed that they lack the file. */
  readonly lacking: Set<PeerKey>;
  readonly pieces: Set<Piece>;
  nextPiece: number;
  list?: Uint8Array;
  /** The node that sent the most recent chunk of the file. */
  source?: PeerKey;
}

interface Piece {
  readonly transfer: Transfer;
  readonly number: number;
  readonly key: string;
  round: number;
  /** Time at which all sources are asked for this chunk again, ms; Infinity if no retry is scheduled. */
  retryAt: number;
  cancel?: () => void;
}

export class DocumentFetcher {
  readonly #self: PeerKey;
  readonly #now: () => number;
  readonly #storage: DocumentStorageManager;
  readonly #exchange: DocumentExchange;
  readonly #requests: RequestTable<Piece>;
  /**
   * Active transfers. Each counts towards the concurrency limits until the store has completed or postponed its file.
   */
  readonly #transfers = new Set<Transfer>();
  readonly #slowUntil = new RecentMap<PeerKey, number>(TRACKED_HOLDERS_MAX);
  /**
   * End of the backoff for each paying organisation whose slow nodes have delayed a failed fetch, ms. Until then, the
   * first attempt for one of its files asks only the holders of this node's organisation.
   */
  readonly #stallingUntil = new RecentMap<string, number>(TRACKED_HOLDERS_MAX);
  #lastPayer = "";
  #pausedUntil = 0;
  readonly #retries = new TokenBucket(RETRY_POLICY.perSecond, () => this.#now(), 1_000 / RETRY_POLICY.perSecond);

  constructor(self: PeerKey, now: () => number, storage: DocumentStorageManager, exchange: DocumentExchange) {
    this.#self = self;
    this.#now = now;
    this.#storage = storage;
    this.#exchange = exchange;
    this.#requests = new RequestTable({
      now,
      timeoutMs: (source) => exchange.getTimeoutMs(source),
      listPeers: (piece) => this.#listSources(piece),
      send: (source, piece) => this.#requestChunk(source, piece),
      onTimeout: (source) => this.#slowUntil.set(source, now() + SLOW_HOLDER_POLICY.forMs),
      onUnanswered: (piece) => this.#onChunkUnanswered(piece),
    });
  }

  get size(): number {
    return this.#transfers.size;
  }

  get isIdle(): boolean {
    return this.#transfers.size === 0 && this.#storage.options.index.listPayersOfMissingFiles().length === 0;
  }

  tick(): void {
    this.#requests.tick();
    for (const { pieces } of this.#transfers)
      for (const piece of pieces) if (piece.retryAt <= this.#now()) this.#startChunkRequest(piece);
    this.#beginTransfers();
  }

  #beginTransfers(): void {
    if (this.#transfers.size >= TRANSFER_LIMITS.all || this.#now() < this.#pausedUntil) return;
    const payers = this.#storage.options.index.listPayersOfMissingFiles().toSorted();
    if (payers.length === 0 || !this.#storage.isCurrent) return;
    const queue = [
      ...payers.filter((name) => name > this.#lastPayer),
      ...payers.filter((name) => name <= this.#lastPayer),
    ];
    for (const payer of queue) {
      if (this.#transfers.size >= TRANSFER_LIMITS.all) return;
      const due = this.#findNextDueFile(payer);
      if (due === undefined) continue;
      const { tries, ...file } = due;
      this.#lastPayer = payer;
      this.#beginTransfer(file, tries);
      queue.push(payer);
    }
  }

  /**
   * Finds the next file to fetch for a paying organisation. Each gets only one multi-chunk transfer at a time, so that
   * its small files do not wait for large ones.
   */
  #findNextDueFile(payer: string): (StoredFile & { readonly tries: number }) | undefined {
    const running = this.#listFilesInTransfer();
    const own = running.filter((file) => file.payer === payer);
    if (own.length >= TRANSFER_LIMITS.perPayer) return undefined;
    const mayBeLarge = own.every(({ bytes }) => bytes <= PART_BYTES);
    const mayRetry = this.#retries.hasToken;
    return this.#storage.options.index
      .listFilesDueForFetch(payer, this.#now(), DUE_FILES_SCAN_MAX)
      .filter(({ id, root }) => !running.some((file) => file.id === id && file.root === root))
      .find(({ bytes, tries }) => (mayBeLarge || bytes <= PART_BYTES) && (mayRetry || tries === 0));
  }

  #listFilesInTransfer(): StoredFile[] {
    return [...this.#transfers].map(({ file }) => file);
  }

  #beginTransfer(file: StoredFile, tries: number): void {
    if (tries > 0) this.#retries.charge(1);
    const { record, organisation = "" } = this.#storage.findAccessibleDocument(file.id) ?? {};
    const index = record?.files.findIndex(({ root }) => root === file.root) ?? -1;
    const nextPiece = file.bytes > PART_BYTES ? 0 : 1;
    const subject = { file, tries, organisation, index, isOverQuota: index >= 0 && !this.#hasSpace([file]) };
    const transfer: Transfer = { ...subject, begunAt: this.#now(), lacking: new Set(), pieces: new Set(), nextPiece };
    this.#transfers.add(transfer);
    if (index < 0) this.#deferTransfer(transfer);
    else this.#requestChunks(transfer);
  }

  /**
   * Whether a file fits beside those that are arriving. A transfer takes space only from its first chunk on, so a file
   * that nobody delivers keeps out no other. A file that is being finished may count twice.
   */
  #fitsBesideArriving(file: StoredFile): boolean {
    const arriving = [...this.#transfers].filter(({ source }) => source !== undefined);
    return this.#hasSpace([file, ...arriving.map((transfer) => transfer.file)]);
  }

  /** Whether files fit the disk, and the quota of the first one's payer. */
  #hasSpace(files: readonly [StoredFile, ...StoredFile[]]): boolean {
    const { index, quotaBytes } = this.#storage.options;
    const [file] = files;
    if (!index.hasSpace(countBytes(files))) return false;
    if (this.#storage.holdsFor.includes(file.payer)) return true;
    return (
      index.countStoredBytes(file.payer) + countBytes(files.filter(({ payer }) => payer === file.payer)) <= quotaBytes
    );
  }

  /**
   * Requests the file's next chunks. The first is requested alone, because it selects the source node and is needed to
   * verify the others.
   */
  #requestChunks(transfer: Transfer): void {
    const { file, pieces, source } = transfer;
    const limit = source === undefined ? 1 : TRANSFER_LIMITS.pieces;
    while (pieces.size < limit && transfer.nextPiece <= countFileParts(file.bytes)) {
      const number = transfer.nextPiece++;
      const piece = { transfer, number, key: `${file.id}/${file.root}/${number}`, round: 0, retryAt: 0 };
      pieces.add(piece);
      this.#startChunkRequest(piece);
    }
  }

  #startChunkRequest(piece: Piece): void {
    piece.retryAt = Number.POSITIVE_INFINITY;
    this.#requests.request(piece.key, piece);
  }

  /** Lists the other nodes of those recipients for which this node holds. */
  #listOwnHolders({ id }: StoredFile): PeerKey[] {
    return (this.#storage.findAccessibleDocument(id)?.record.recipients ?? [])
      .filter(({ organisation }) => this.#storage.holdsFor.includes(organisation))
      .flatMap(({ organisation }) => this.#storage.readState().listNodes(organisation))
      .filter((node) => node !== this.#self);
  }

  #isAbsent({ file, lacking }: Transfer): boolean {
    return this.#listOwnHolders(file).every((node) => lacking.has(node));
  }

  #isSlow(node: PeerKey): boolean {
    return (this.#slowUntil.get(node) ?? 0) > this.#now();
  }

  #listSources({ transfer, round }: Piece): PeerKey[] {
    const { file, index, organisation, source, tries, begunAt, isOverQuota } = transfer;
    const record = this.#storage.findAccessibleDocument(file.id)?.record;
    if (record === undefined || !this.#exchange.hasPeers) return [];
    const state = this.#storage.readState();
    const names = [
      record.files[index]?.by ?? record.by,
      organisation,
      ...record.recipients.map((each) => each.organisation),
    ];
    const listed = [...new Set(names)].flatMap((name) => state.listNodes(name)).filter((node) => node !== this.#self);
    const rankHolder = (node: PeerKey): number => (this.#isSlow(node) ? 2 : 0) + (node === source ? 0 : 1);
    const own = this.#listOwnHolders(file);
    const nodes = [...new Set(tries > 0 ? [...own, ...listed] : listed)].sort((a, b) => rankHolder(a) - rankHolder(b));
    if (source !== undefined) return nodes;
    // An early try gives up quickly on other organisations: a holder that refused may have the file by now, and a
    // recipient can list many unresponsive nodes.
    const isLate = tries < SLOW_HOLDER_POLICY.skippedTries && this.#now() > begunAt + SLOW_HOLDER_POLICY.afterMs;
    const isStalling = tries === 0 && (this.#stallingUntil.get(file.payer) ?? 0) > this.#now();
    // Before the first chunk has arrived, repeated requests serve only to try other network paths, so they skip direct
    // neighbours.
    return (isLate || isStalling || isOverQuota ? own : nodes).filter(
      (node) =>
        (round === 0 || !this.#exchange.isNeighbour(node)) &&
        (tries >= SLOW_HOLDER_POLICY.skippedTries || !this.#isSlow(node)),
    );
  }

  #requestChunk(source: PeerKey, piece: Piece): void {
    const { transfer, number, key, round } = piece;
    const { file, organisation, index } = transfer;
    const askedAt = this.#now();
    // Clear the request table's record of this peer, because the exchange matches the answers itself.
    this.#requests.onPeerDown(source);
    piece.cancel?.();
    piece.cancel = this.#exchange.sendRequest({
      query: { holder: source, organisation, id: file.id, file: index, piece: number, isProbe: false },
      isDetour: round % PIECE_ROUNDS.atFirst > 0,
      isValid: ({ data }) => isValidFileChunk(file, number, data, transfer.list),
      onAnswer: (data, answer) => {
        if (this.#now() > askedAt + SLOW_HOLDER_POLICY.afterMs)
          this.#slowUntil.set(source, this.#now() + SLOW_HOLDER_POLICY.forMs);
        if (answer.data.length === 0 && this.#exchange.isSignedBy(source, answer)) transfer.lacking.add(source);
        if (data === undefined) return this.#requests.onRefused(key, source);
        transfer.lacking.delete(source);
        if (transfer.source === undefined) transfer.isOverQuota = !this.#fitsBesideArriving(file);
        if (transfer.isOverQuota) return this.#deferTransfer(transfer);
        this.#requests.end(key);
        transfer.source = source;
        this.#writeChunk(piece, data);
      },
    });
  }

  #onChunkUnanswered(piece: Piece): void {
    const { transfer } = piece;
    const isBegun = transfer.source !== undefined;
    piece.cancel?.();
    const isOver = ++piece.round >= (isBegun ? PIECE_ROUNDS.whenBegun : PIECE_ROUNDS.atFirst);
    if (isOver || !this.#isWanted(transfer)) this.#deferTransfer(transfer);
    else if (isBegun) piece.retryAt = this.#now() + PIECE_ROUNDS.pauseMs;
    else this.#startChunkRequest(piece);
  }

  #isWanted({ file }: Transfer): boolean {
    return this.#storage.findAccessibleDocument(file.id) !== undefined;
  }

  #writeChunk(piece: Piece, data: Uint8Array): void {
    const { transfer, number } = piece;
    const { file, pieces } = transfer;
    if (!this.#isWanted(transfer)) return this.#deferTransfer(transfer);
    if (number === 0) transfer.list = new Uint8Array(data);
    this.#storage.runTask({ kind: "write", file, piece: number, data, isAbsent: this.#isAbsent(transfer) }, (ok) => {
      if (!pieces.delete(piece)) return;
      if (!ok || !this.#isWanted(transfer)) this.#deferTransfer(transfer);
      else if (transfer.nextPiece <= countFileParts(file.bytes)) this.#requestChunks(transfer);
      else if (pieces.size === 0) this.#endTransfer(transfer, { kind: "finish", file });
    });
  }

  #deferTransfer(transfer: Transfer): void {
    const { file, tries, pieces, begunAt, isOverQuota } = transfer;
    const hasSlowNode = this.#storage
      .readState()
      .listNodes(file.payer)
      .some((node) => this.#isSlow(node));
    if (hasSlowNode && this.#now() > begunAt + SLOW_HOLDER_POLICY.afterMs)
      this.#stallingUntil.set(file.payer, this.#now() + SLOW_HOLDER_POLICY.forMs);
    for (const { key, cancel } of pieces) {
      this.#requests.end(key);
      cancel?.();
    }
    pieces.clear();
    transfer.nextPiece = Number.POSITIVE_INFINITY;
    const state = isOverQuota ? "overQuota" : tries + 1 < RETRY_POLICY.untilMissing ? "fetching" : "missing";
    const dueAt = this.#now() + computeBackoffMs(RETRY_POLICY.firstMs, RETRY_POLICY.longestMs, tries);
    this.#endTransfer(transfer, { kind: "defer", file, state, dueAt, isAbsent: this.#isAbsent(transfer) });
  }

  #endTransfer(transfer: Transfer, task: DocumentTask): void {
    this.#storage.runTask(task, (ok) => {
      if (!ok && task.kind === "finish") return this.#deferTransfer(transfer);
      if (!ok) this.#pausedUntil = this.#now() + DISK_RETRY_MS;
      this.#transfers.delete(transfer);
      this.#beginTransfers();
    });
  }
}

function countBytes(files: readonly StoredFile[]): number {
  return files.reduce((sum, { bytes }) => sum + bytes + FILE_OVERHEAD_BYTES, 0);
}
