/** The interface between the private document protocol and the shell (the node's I/O layer), which stores the files. */
import type { DocumentState, FileReference } from "../../chain/documents/records.ts";
import type { StateView } from "../../chain/execution/application.ts";

/** Bytes that each file adds to a quota beyond its length, so that tiny files cannot fill a disk. */
export const FILE_OVERHEAD_BYTES = 8_192;

export interface DocumentsOptions {
  /** Organisations whose documents the operator agrees to hold; "*" stands for all. */
  readonly organisations: readonly string[];
  /** Maximum number of bytes that each other organisation can store on this node. */
  readonly quotaBytes: number;
  readState(view: StateView): DocumentState;
  readonly index: DocumentIndex;
}

export interface StoredFile extends FileReference {
  readonly id: string;
  /** The organisation towards whose quota the file counts. */
  readonly payer: string;
}

export type FileState = "held" | "fetching" | "missing" | "overQuota";

/** A file that this node lacks. It is *absent* if every other holder of the node's organisations has signed that it does too. */
interface LackingFile {
  readonly file: StoredFile;
  readonly isAbsent: boolean;
}

/** Synchronous reads of the file index. The results reflect every completed storage task. */
export interface DocumentIndex {
  /** Reads the change feed cursor of every organisation for which this node has ever held documents. */
  readCursors(): ReadonlyMap<string, number>;
  /** A file is "held" once it is synced to the disk. */
  findFileState(id: string, root: string): FileState | undefined;
  /** Whether any file of a document is or may be on the disk, be it complete, partial, damaged or uploaded. */
  hasAnyFileOfDocument(id: string): boolean;
  /** Lists the organisations whose quota is charged for files that are not stored locally yet. */
  listPayersOfMissingFiles(): string[];
  /**
   * Lists an organisation's files that are not stored yet and are due to be fetched at `time`, earliest first. New
   * files are due at 0.
   */
  listFilesDueForFetch(payer: string, time: number, limit: number): (StoredFile & { readonly tries: number })[];
  /** Returns the quota that an organisation's stored files use, including {@link FILE_OVERHEAD_BYTES} for each. */
  countStoredBytes(payer: string): number;
  /** Whether these bytes fit on the disk without using the space reserved for the chain. */
  hasSpace(bytes: number): boolean;
}

/** A storage task for document files. Tasks are idempotent, and the tasks of one document run in order. */
export type DocumentTask =
  /**
   * Deletes the documents in `erased`. Stores each new file if it is among the uploads or on disk, and otherwise marks
   * it "fetching". Then advances the change feed cursor.
   */
  | {
      readonly kind: "apply";
      readonly organisation: string;
      readonly cursor: number;
      readonly files: readonly StoredFile[];
      readonly erased: readonly string[];
    }
  | { readonly kind: "read"; readonly id: string; readonly file: FileReference; readonly piece: number }
  /** Writes a verified chunk to the partly downloaded file. Chunks arrive in any order. */
  | (LackingFile & { readonly kind: "write"; readonly piece: number; readonly data: Uint8Array })
  /** Syncs the downloaded file to disk, and marks it as held. */
  | { readonly kind: "finish"; readonly file: StoredFile }
  /**
   * Deletes the partly downloaded file, and counts a failed attempt. A stored or erased file is not changed. `dueAt` is
   * the time of the next attempt, in ms since the epoch.
   */
  | (LackingFile & { readonly kind: "defer"; readonly state: Exclude<FileState, "held">; readonly dueAt: number });

/** A node that has a document's body and its organisation's key file on its disk. */
export interface DocumentCopy {
  readonly organisation: string;
  readonly node: string;
}

/** The signed answers of a document's holders. A holder that has not answered is in neither list. */
export interface HolderReport {
  readonly copies: readonly DocumentCopy[];
  /** The nodes that know of the document's erasure, and have no file of it. */
  readonly erasedAt: readonly string[];
}

export const EMPTY_HOLDER_REPORT: HolderReport = { copies: [], erasedAt: [] };

export type DocumentEffect =
  /** Requests a storage task. The I/O layer answers every task with `documentTaskDone`, even if it fails. */
  | { readonly kind: "documentTask"; readonly request: number; readonly task: DocumentTask }
  | ({ readonly kind: "documentCopies"; readonly request: number } & HolderReport);

export type DocumentInput =
  | { readonly kind: "documentTaskDone"; readonly request: number; readonly ok: boolean; readonly data?: Uint8Array }
  /** Asks which nodes store a document. The replica answers with `documentCopies` within 3 s, unless it halts. */
  | { readonly kind: "findDocumentCopies"; readonly request: number; readonly id: string };

/** The state of the document protocol, as the shell reads it. */
export interface DocumentsView {
  /** Whether the local state includes all erasures committed before the node started or last fell behind. */
  readonly isCurrent: boolean;
  /** Whether all irreversible changes are applied to the disk. */
  readonly isDrained: boolean;
  /** The organisations that list this node for storing their documents, and that its operator has agreed to serve. */
  readonly holdsFor: readonly string[];
  /** The time of the last irreversible block, ms since the epoch. */
  readonly blockTime: number;
  /** Reads the irreversible state. The result is valid until the next step. */
  readState(): DocumentState;
}
