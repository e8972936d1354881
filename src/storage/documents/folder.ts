/**
 * The folder path and error class of private documents, separate from the store, which only nodes with documents load.
 */
import { join } from "node:path";

/** Returns the path of the documents folder in a node's directory or in a backup. */
export function getDocumentsDir(dir: string): string {
  return join(dir, "documents");
}

type RefusalCode =
  | "ACCOUNT_REQUIRED"
  | "NOT_A_RECIPIENT"
  | "NOT_A_HOLDER"
  | "NO_DOCUMENT"
  | "DOCUMENT_MISSING"
  | "DOCUMENT_ERASED"
  | "UPLOAD_INVALID"
  | "UPLOAD_IN_USE"
  | "DOCUMENT_QUOTA"
  | "DOCUMENTS_BEHIND";

/** Thrown to refuse a client's document request. Without a message, the response has the default text for the code. */
export class DocumentRefusal extends Error {
  override readonly name = "DocumentRefusal";
  readonly code: RefusalCode;

  constructor(code: RefusalCode, message?: string) {
    super(message);
    this.code = code;
  }
}
