/**
 * Private documents are files that only their recipients' nodes store, and that an operation can erase. Begin with
 * {@link documents}; docs/guides/documents.md is the guide.
 *
 * This code executes the blocks of users' chains, so its receipts and its state never change.
 */
export type { DocumentGrant, DocumentRecord, DocumentReference } from "../../../chain/documents/records.ts";
export { attachDocument, type DocumentFailure, type DocumentParts, eraseDocument, shareDocument } from "./changes.ts";
export { type AddsDocuments, documents } from "./documents.ts";
export { isDocument, isGrant } from "./shapes.ts";
