/**
 * On-chain records of private documents. A document is a list of immutable files encrypted with `age`: the body, and
 * key files that decrypt the body. Hashes and keys are 64 lower-case hex digits. Packed applications and web pages use
 * this file, so it imports nothing.
 */

/** Files are hashed, uploaded and fetched in parts of this size. */
export const PART_BYTES = 262_144;
export const CONTENT_MAX_BYTES = 2 ** 30;
/** Maximum size of an encrypted body: the largest content, plus its header and the overhead of `age` encryption. */
export const BODY_MAX_BYTES = 2 ** 30 + 2 ** 20;
export const KEY_FILE_MAX_BYTES = 8_192;
export const RECIPIENTS_MAX = 32;
/** Maximum number of files that a client has a node look up in one request. */
export const UPLOAD_CHECK_FILES_MAX = 100;
/** Maximum number of nodes that hold the documents of one organisation. */
export const NODES_MAX = 8;
/** Maximum number of times that one organisation may renew the keys of one document. */
export const RENEWALS_MAX = 8;

/** An encrypted file of a document. */
export interface FileReference {
  /** The SHA-256 of the concatenated SHA-256 hashes of the file's parts. */
  readonly root: string;
  readonly bytes: number;
}

/** An uploaded document, as the input of the operation that attaches it. */
export interface DocumentReference {
  /** The document's id, which is `by`, a hyphen and `hash`. */
  readonly id: string;
  readonly by: string;
  readonly about: string;
  /** The distinct recipient organisations, including `by`. */
  readonly to: readonly string[];
  /** The salted hash of `by`, `about` and the content. */
  readonly hash: string;
  /** Length of the content in bytes. */
  readonly size: number;
  readonly body: FileReference;
  readonly key: FileReference;
}

/** An uploaded key file, as the input of the operation that shares a document or renews its keys. */
export interface DocumentGrant {
  readonly document: string;
  readonly by: string;
  /** The new recipients. A renewal has none. */
  readonly to: readonly string[];
  readonly key: FileReference;
  /**
   * Fingerprint of the key file's encryption keys: the first 16 hex digits of the SHA-256 of the sorted, comma-joined
   * keys.
   */
  readonly audience: string;
}

/**
 * A document's record in the state. The record remains after the document is erased, so that its id cannot be reused.
 */
export interface DocumentRecord {
  readonly by: string;
  readonly about: string;
  readonly hash: string;
  readonly size: number;
  /** The encrypted body, followed by the key files that decrypt it. Empty for an erased document. */
  readonly files: readonly (FileReference & { readonly by: string; readonly audience?: string })[];
  /** The recipient organisations, each with the index of the key file that granted it access. */
  readonly recipients: readonly { readonly organisation: string; readonly file: number }[];
  /** Sequence number of this record's last change. All documents share one sequence. */
  readonly change: number;
  readonly erased?: true;
}

/**
 * An operation whose input is in the state, and which may still run: a request that waits for approvals, a scheduled
 * call that waits or can be retried, or a job. `name` is the request's id, the call's key or the job's name.
 */
export type PendingOperation =
  | { readonly kind: "request"; readonly name: string; readonly parties: readonly string[] }
  | { readonly kind: "call" | "job"; readonly name: string };

export interface PendingOperationPage {
  /** The operations whose input has hashes, by which it may name a document or a file. */
  readonly entries: readonly { readonly operation: PendingOperation; readonly hashes: readonly string[] }[];
  /** The cursor of the next page; undefined after the last one. */
  readonly next: string | undefined;
}

/** Reads documents from a state. A malformed entry counts as absent. */
export interface DocumentState {
  findRecord(id: string): DocumentRecord | undefined;
  /** Lists an organisation's documents whose last change is later than `after`, in that order. */
  listChanges(organisation: string, after: number, limit: number): { readonly change: number; readonly id: string }[];
  readLastChange(): number;
  listOrganisations(): string[];
  /** Lists the nodes that an organisation has registered to store its documents. A removed organisation has none. */
  listNodes(organisation: string): string[];
  /** Finds the nodes that an organisation has registered last, even if it was removed; undefined if it never has. */
  findLastNodes(organisation: string): string[] | undefined;
  /** Lists a page of the operations that may run after a block of this time. The first cursor is "". */
  listPendingOperations(cursor: string, blockTime: number): PendingOperationPage;
  /** Finds the organisation of the account for which this key signs at the time `now`. */
  findOrganisation(accountKey: string, now: number): string | undefined;
}

/** Checks the form of an id, which is then safe as the name of a file. */
export function isDocumentId(value: unknown): value is string {
  return typeof value === "string" && /^[a-z0-9][a-z0-9-]{0,39}-[0-9a-f]{64}$/.test(value);
}

/** Checks the form of an upload's id: that of its document, or its random name while it is unfinished. */
export function isUploadId(value: string): boolean {
  return /^[0-9a-f]{32}$/.test(value) || isDocumentId(value);
}
