import { shareErrorClass } from "../../../base/errorClasses.ts";

/** Error codes of a node that the client passes on unchanged. */
export const NODE_CODES = [
  "ACCOUNT_REQUIRED",
  "DOCUMENT_ERASED",
  "DOCUMENT_MISSING",
  "DOCUMENT_QUOTA",
  "DOCUMENTS_BEHIND",
  "NO_DOCUMENT",
  "NOT_A_HOLDER",
  "NOT_A_RECIPIENT",
  "UPLOAD_IN_USE",
  "UPLOAD_INVALID",
] as const;

export type DocumentErrorCode =
  | (typeof NODE_CODES)[number]
  | "ABORTED"
  | "DOCUMENT_BROKEN"
  | "IDENTITY_FAILED"
  | "INVALID_ARGUMENT"
  | "NO_ENCRYPTION_KEY"
  | "NOT_PROVEN"
  | "REFUSED"
  | "TIMEOUT"
  | "UNREACHABLE"
  | "WRONG_IDENTITY";

/** The error of `DocumentClient` and `verifyDocument`. Its message never contains content, a salt or a secret key. */
export class DocumentError extends Error {
  override readonly name = "DocumentError";
  readonly code: DocumentErrorCode;

  constructor(code: DocumentErrorCode, message: string, options?: { readonly cause?: unknown }) {
    super(message, options);
    this.code = code;
  }
}
shareErrorClass(DocumentError, "DocumentError");

export function createInvalidDocumentError(why: string): DocumentError {
  return new DocumentError("DOCUMENT_BROKEN", `the document is not valid: ${why}; do not agree to it`);
}

export function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw new DocumentError("ABORTED", "the call was aborted");
}
