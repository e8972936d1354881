/**
 * The paths and error class of private documents, separate from the store, which only nodes with documents load.
 */
import { join } from "node:path";

/** Returns the path of the documents folder in a node's directory or in a backup. */
export function getDocumentsDir(dir: string): string {
  return join(dir, "documents");
}

/** A finished upload's file name consists of the document's id, the uploading organisation and the file's root hash. */
interface UploadName {
  readonly id: string;
  readonly organisation: string;
  readonly root: string;
}

export function getUploadsDir(documentsDir: string): string {
  return join(documentsDir, "uploads");
}

export function getUploadPath(documentsDir: string, { id, organisation, root }: UploadName): string {
  return join(getUploadsDir(documentsDir), `${id}.${organisation}.${root}`);
}

/** Returns undefined for another file among the uploads, such as a list of hashes. */
export function parseUploadName(name: string): UploadName | undefined {
  const [id = "", organisation = "", root, suffix] = name.split(".");
  return root === undefined || suffix !== undefined ? undefined : { id, organisation, root };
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
