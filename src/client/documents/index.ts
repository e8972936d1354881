/**
 * Attaches and opens private documents, in Node.js and in a browser. Begin with {@link DocumentClient};
 * docs/guides/documents.md is the guide.
 */
export type { DocumentGrant, DocumentRecord, DocumentReference } from "../../../chain/documents/records.ts";
export {
  type AttachOptions,
  DocumentClient,
  type DocumentClientOptions,
  type DocumentStatus,
  type OpenedDocument,
  type OpenOptions,
} from "./documentClient.ts";
export { DocumentError, type DocumentErrorCode } from "./errors.ts";
export { type DocumentProof, verifyDocument } from "./proof.ts";
export type { DocumentContent } from "./streams.ts";
export type { DocumentUpload } from "./uploads.ts";
