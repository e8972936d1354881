/** The documents on a simulated node's disk. Complete files are durable, but a crash can roll back the index. */
import { concatBytes, EMPTY_BYTES } from "../../../base/bytes.ts";
import { sha256 } from "../../../base/hash.ts";
import { countFileParts } from "../../../chain/documents/fileChunks.ts";
import { PART_BYTES } from "../../../chain/documents/records.ts";
import {
  type DocumentIndex,
  type DocumentInput,
  type DocumentsOptions,
  type DocumentTask,
  FILE_OVERHEAD_BYTES,
  type FileState,
  type StoredFile,
} from "../../../consensus/documents/types.ts";
import type { UploadedFile } from "../../../consensus/documents/uploadRetention.ts";
import type { SeededRandom } from "../world/seededRandom.ts";
import { readKvDocuments } from "./state.ts";

type Row = StoredFile & {
  readonly state: FileState;
  readonly tries: number;
  readonly dueAt: number;
  readonly isAbsent?: boolean;
};

/** Probability that the document index is synced to the simulated disk after a storage task. */
const SYNCED_SHARE = 0.2;

export function toFileKey({ id, root }: Pick<StoredFile, "id" | "root">): string {
  return `${id}/${root}`;
}

export function getFilePartOrHashList(content: Uint8Array, piece: number): Uint8Array {
  if (piece > 0) return content.subarray((piece - 1) * PART_BYTES, piece * PART_BYTES);
  return concatBytes(
    ...Array.from({ length: countFileParts(content.length) }, (_, i) => sha256(getFilePartOrHashList(content, i + 1))),
  );
}

export class DocumentFiles implements DocumentIndex {
  organisations: readonly string[];
  quotaBytes = Number.POSITIVE_INFINITY;
  /** Room on the disk for stored files. */
  diskBytes = Number.POSITIVE_INFINITY;
  held = new Map<string, Uint8Array>();
  readonly uploads = new Map<string, UploadedFile & { readonly content: Uint8Array }>();
  /** Probability that a document storage task fails. */
  failingShare = 0;
  /**
   * Response of a Byzantine node to requests for file chunks: wrong data or no reply. Undefined for a correct response.
   */
  misconduct: "wrongPieces" | "silence" | undefined;
  readonly #random: SeededRandom;
  readonly #partial = new Map<string, Uint8Array>();
  #rows = new Map<string, Row>();
  #cursors = new Map<string, number>();
  #synced = { rows: new Map<string, Row>(), cursors: new Map<string, number>() };
  #backup = { held: new Map<string, Uint8Array>(), followed: [] as string[] };
  #tasks: { readonly request: number; readonly task: DocumentTask }[] = [];

  constructor(random: SeededRandom, organisations: readonly string[]) {
    this.#random = random;
    this.organisations = organisations;
  }

  /** Simulates a restart, which loses queued storage tasks, partial files and unsynced index rows. */
  open(): DocumentsOptions {
    this.#tasks = [];
    this.#partial.clear();
    this.#rows = new Map([...this.#synced.rows].map(([key, row]) => [key, { ...row, tries: 0, isAbsent: false }]));
    this.#cursors = new Map([...this.#cursors.keys()].map((name) => [name, this.#synced.cursors.get(name) ?? 0]));
    this.markAllFetchesDue();
    return { organisations: this.organisations, quotaBytes: this.quotaBytes, readState: readKvDocuments, index: this };
  }

  makeBackup(): void {
    this.#backup = { held: new Map(this.held), followed: [...this.#cursors.keys()] };
  }

  /** Replaces the documents folder with an empty one, or with its backup, which has no index. */
  replaceWithBackupOrEmpty(by: "nothing" | "backup"): void {
    this.held = new Map(by === "backup" ? this.#backup.held : []);
    this.#cursors = new Map(by === "backup" ? this.#backup.followed.map((name) => [name, 0]) : []);
    this.#synced = { rows: new Map(), cursors: new Map() };
    this.uploads.clear();
  }

  markAllFetchesDue(): void {
    for (const [key, row] of this.#rows) this.#rows.set(key, { ...row, dueAt: 0 });
  }

  /** Returns whether any complete or partial file of a document is stored locally, or is about to be written. */
  hasAnyFileOfDocument(id: string): boolean {
    if (this.#tasks.some(({ task }) => task.kind === "write" && task.file.id === id)) return true;
    return [...this.held.keys(), ...this.#partial.keys()].some((key) => key.startsWith(id));
  }

  readCursors(): ReadonlyMap<string, number> {
    return this.#cursors;
  }

  findRow(id: string, root: string): Row | undefined {
    return this.#rows.get(toFileKey({ id, root }));
  }

  findFileState(id: string, root: string): FileState | undefined {
    return this.findRow(id, root)?.state;
  }

  listPayersOfMissingFiles(): string[] {
    return [...new Set([...this.#rows.values()].filter(({ state }) => state !== "held").map(({ payer }) => payer))];
  }

  listFilesDueForFetch(payer: string, time: number, limit: number): Row[] {
    const due = [...this.#rows.values()].filter(
      (row) => row.payer === payer && row.state !== "held" && row.dueAt <= time,
    );
    return due.sort((a, b) => a.dueAt - b.dueAt).slice(0, limit);
  }

  countStoredBytes(payer: string): number {
    const held = [...this.#rows.values()].filter((row) => row.payer === payer && row.state === "held");
    return held.reduce((sum, { bytes }) => sum + bytes + FILE_OVERHEAD_BYTES, 0);
  }

  hasSpace(bytes: number): boolean {
    return (
      [...this.held.values()].reduce((sum, { length }) => sum + length + FILE_OVERHEAD_BYTES, bytes) <= this.diskBytes
    );
  }

  /**
   * Queues a document storage task.
   * @returns the simulated disk latency after which to call {@link runNextTask}, microseconds
   */
  enqueue(request: number, task: DocumentTask): number {
    this.#tasks.push({ request, task });
    return this.#random.drawHeavyTailed(5_000, 500_000);
  }

  /**
   * Runs the oldest queued storage task.
   * @returns the task's result, or undefined if a Byzantine node withholds it
   */
  runNextTask(): DocumentInput | undefined {
    const { request, task } = this.#tasks.shift() as { request: number; task: DocumentTask };
    if (task.kind === "read" && this.misconduct === "silence") return undefined;
    const data = this.#random.chance(this.failingShare) ? undefined : this.#runTask(task);
    if (this.#random.chance(SYNCED_SHARE))
      this.#synced = { rows: new Map(this.#rows), cursors: new Map(this.#cursors) };
    return { kind: "documentTaskDone", request, ok: data !== undefined, ...(data && { data }) };
  }

  /**
   * Executes a storage task on the simulated files and index.
   * @returns the data read (empty for other tasks), or undefined if the task fails
   */
  #runTask(task: DocumentTask): Uint8Array | undefined {
    if (task.kind === "read") {
      if (this.misconduct === "wrongPieces") return getFilePartOrHashList(new Uint8Array(task.file.bytes), task.piece);
      const content = this.held.get(toFileKey({ ...task.file, id: task.id }));
      return content && getFilePartOrHashList(content, task.piece);
    }
    if (task.kind === "apply") {
      for (const map of [this.held, this.uploads, this.#partial, this.#rows])
        for (const key of map.keys()) if (task.erased.some((id) => key.startsWith(id))) map.delete(key);
      for (const file of task.files)
        if (!this.#rows.has(toFileKey(file))) this.#setRow({ ...file, state: "fetching", tries: 0, dueAt: 0 });
      this.#cursors.set(task.organisation, task.cursor);
      return EMPTY_BYTES;
    }
    const key = toFileKey(task.file);
    const content = this.#partial.get(key) ?? new Uint8Array(task.file.bytes);
    const row = this.#rows.get(key);
    this.#partial.delete(key);
    if (task.kind === "write") {
      if (task.piece > 0) content.set(task.data, (task.piece - 1) * PART_BYTES);
      this.#partial.set(key, content);
      if (row !== undefined) this.#rows.set(key, { ...row, isAbsent: task.isAbsent });
    } else if (task.kind === "finish") {
      this.held.set(key, content);
      this.#setRow({ ...task.file, state: "held", tries: 0, dueAt: 0 });
    } else if (row !== undefined)
      this.#setRow({ ...row, state: task.state, tries: row.tries + 1, dueAt: task.dueAt, isAbsent: task.isAbsent });
    return EMPTY_BYTES;
  }

  /**
   * Stores a file's index row, with the state "held" (stored locally) if the file is already on disk or was uploaded.
   */
  #setRow(row: Row): void {
    const key = toFileKey(row);
    const content = this.held.get(key) ?? this.uploads.get(key)?.content;
    if (content !== undefined) this.held.set(key, content);
    this.uploads.delete(key);
    this.#rows.set(key, content === undefined ? row : { ...row, state: "held" });
  }
}
