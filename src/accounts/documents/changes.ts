/**
 * Attaches, shares and erases documents in the state. Nodes access these collections by name, so the names are fixed.
 */
import {
  type DocumentGrant,
  type DocumentRecord,
  type DocumentReference,
  isDocumentId,
  RECIPIENTS_MAX,
  RENEWALS_MAX,
} from "../../../chain/documents/records.ts";
import { collection, type CollectionPart, event, type EventPart, fail, type StateOf } from "../../application/index.ts";
import type { View } from "../v2/state.ts";
import { isDocument, isGrant } from "./shapes.ts";

export const FAILURES = [
  "DOCUMENT_ERASED",
  "DOCUMENT_EXISTS",
  "NO_DOCUMENT",
  "NO_ORGANISATION",
  "NOT_A_RECIPIENT",
  "TOO_MANY_GRANTS",
  "WRONG_DOCUMENT",
] as const;
/** The codes with which the functions and operations of documents fail. */
export type DocumentFailure = (typeof FAILURES)[number];

type Change = "attached" | "shared" | "renewed" | "erased";

/** The collections and the event that `documents` adds. Read them freely, and never write or migrate them. */
export type DocumentParts = {
  readonly documentRecords: CollectionPart<DocumentRecord, string>;
  /**
   * The change feed from which nodes learn which documents to store or erase. It has one row for each document and
   * recipient, at the document's last change.
   */
  readonly documentChanges: CollectionPart<{ readonly id: string }, readonly [organisation: string, change: number]>;
  readonly documentCounters: CollectionPart<{ readonly last: number }, string>;
  readonly documentNodes: CollectionPart<{ readonly nodes: readonly string[] }, string>;
  readonly documentChanged: EventPart<{ readonly id: string; readonly what: Change }>;
};

export const DOCUMENT_PARTS: DocumentParts = {
  documentRecords: collection({ key: "id" }),
  documentChanges: collection({ key: ["organisation", "change"] }),
  documentCounters: collection({ key: "name" }),
  documentNodes: collection({ key: "organisation" }),
  documentChanged: event(),
};

type State = StateOf<DocumentParts> & Pick<View, "organisations">;

function failOperation(code: DocumentFailure, message: string): never {
  return fail(code, message);
}

/**
 * Records an uploaded document, so that its recipients' nodes fetch it. Fails unless the reference matches `terms`.
 * @param terms `by` is usually the caller's organisation. The document may have more recipients than `to`
 */
export function attachDocument(
  state: State,
  reference: DocumentReference,
  terms: { readonly by: string; readonly about: string; readonly to?: readonly string[] },
): void {
  if (!isDocument(reference))
    failOperation("WRONG_DOCUMENT", "this is no reference to a document; make it with attach of a DocumentClient");
  const { id, by, about, to, hash, size, body, key } = reference;
  if (by !== terms.by || about !== terms.about)
    failOperation(
      "WRONG_DOCUMENT",
      `the document must be attached by ${terms.by}, about ${JSON.stringify(terms.about)}`,
    );
  const missing = (terms.to ?? []).filter((name) => !to.includes(name));
  if (missing.length > 0) failOperation("WRONG_DOCUMENT", `the document must also be for ${missing.join(", ")}`);
  requireOrganisations(state, to);
  const before = state.documentRecords.get(id);
  if (before?.erased) failOperation("DOCUMENT_ERASED", "this document was erased");
  if (before !== undefined) failOperation("DOCUMENT_EXISTS", "this document is attached already");
  const files = [body, key].map(({ root, bytes }) => ({ root, bytes, by }));
  const recipients = to.map((organisation) => ({ organisation, file: 1 }));
  writeDocumentRecord(state, id, { by, about, hash, size, files, recipients, change: 0 }, "attached");
}

/**
 * Adds a grant's recipients to the document that it references. Your operation decides who may share which document.
 * @param terms `by` must be a recipient, and the grant must add exactly the organisations of `to`
 */
export function shareDocument(
  state: State,
  grant: DocumentGrant,
  terms: { readonly by: string; readonly to: readonly string[] },
): void {
  if (!isGrant(grant)) failOperation("WRONG_DOCUMENT", "this is no grant; make it with grant of a DocumentClient");
  const { document: id, by, to, key, audience } = grant;
  const record = requireDocumentRecord(state, id, terms.by);
  if (record.erased) failOperation("DOCUMENT_ERASED", "this document was erased");
  if (by !== terms.by || to.length !== new Set(terms.to).size || to.some((name) => !terms.to.includes(name)))
    failOperation(
      "WRONG_DOCUMENT",
      `the grant must be made by ${terms.by}, and add ${terms.to.join(", ") || "nobody"}`,
    );
  const known = to.find((name) => isRecipient(record, name));
  if (known !== undefined) failOperation("WRONG_DOCUMENT", `${known} is a recipient already`);
  if (record.files.some(({ root }) => root === key.root)) failOperation("WRONG_DOCUMENT", "this grant was used before");
  requireOrganisations(state, to);
  if (record.recipients.length + to.length > RECIPIENTS_MAX)
    failOperation("TOO_MANY_GRANTS", `a document has at most ${RECIPIENTS_MAX} recipients`);
  if (to.length === 0 && countKeyRenewals(record, by) >= RENEWALS_MAX)
    failOperation("TOO_MANY_GRANTS", `${by} has renewed ${id} ${RENEWALS_MAX} times; ask another recipient`);
  const files = [...record.files, { root: key.root, bytes: key.bytes, by, audience }];
  const recipients = [...record.recipients, ...to.map((organisation) => ({ organisation, file: files.length - 1 }))];
  writeDocumentRecord(state, id, { ...record, files, recipients }, to.length === 0 ? "renewed" : "shared");
}

/**
 * Makes every node that stores a document delete it, for all recipients. A second erasure does nothing. Your operation
 * decides who may erase which document.
 * @param terms `by` must be a recipient, and may have been removed from the chain since
 */
export function eraseDocument(state: State, id: string, terms: { readonly by: string }): void {
  const record = requireDocumentRecord(state, id, terms.by);
  if (!record.erased) writeDocumentRecord(state, id, { ...record, files: [], erased: true }, "erased");
}

/** Counts an organisation's key renewals for a document: its key files that added no recipient. */
function countKeyRenewals({ files, recipients }: DocumentRecord, name: string): number {
  return files.filter(({ by }, at) => at > 0 && by === name && !recipients.some(({ file }) => file === at)).length;
}

function isRecipient({ recipients }: DocumentRecord, name: string): boolean {
  return recipients.some(({ organisation }) => organisation === name);
}

function requireDocumentRecord(state: State, id: string, by: string): DocumentRecord {
  const record = isDocumentId(id) ? state.documentRecords.get(id) : undefined;
  if (record === undefined) failOperation("NO_DOCUMENT", "no operation has attached a document with this id");
  if (!isRecipient(record, by)) failOperation("NOT_A_RECIPIENT", `${by} is not a recipient of this document`);
  return record;
}

function requireOrganisations({ organisations }: State, names: readonly string[]): void {
  for (const name of names)
    if (!organisations.has(name)) failOperation("NO_ORGANISATION", `there is no organisation ${name}`);
}

/**
 * Stores a document's record, and moves the document to the end of each recipient's change feed.
 * @param record has its previous `change`, or 0
 */
function writeDocumentRecord(state: State, id: string, record: DocumentRecord, what: Change): void {
  const change = (state.documentCounters.get("change")?.last ?? 0) + 1;
  state.documentCounters.set("change", { last: change });
  for (const { organisation } of record.recipients) {
    if (record.change > 0) state.documentChanges.delete([organisation, record.change]);
    state.documentChanges.set([organisation, change], { id });
  }
  state.documentRecords.set(id, { ...record, change });
  state.documentChanged({ id, what });
}
