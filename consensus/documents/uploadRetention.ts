/**
 * Decides which finished uploads a node may delete (docs/design/storage.md, "The life cycle of a document"). The
 * generators yield after each page of the state, so that their caller can let the replica run.
 */
import type { DocumentState, FileReference, PendingOperation } from "../../chain/documents/records.ts";
import type { DocumentsView } from "./types.ts";

export interface UploadedFile extends FileReference {
  readonly id: string;
  /** Time from which the upload is deleted unless a pending operation names it, ms since the epoch. */
  readonly expiresAt: number;
}

/** Whether an operation has attached the file. From then on, only an erasure deletes it. */
export function isAttached(state: DocumentState, { id, root, bytes }: UploadedFile): boolean {
  return state.findRecord(id)?.files.some((file) => file.root === root && file.bytes === bytes) === true;
}

/**
 * Finds the pending operations that name each upload: by its root, or by its document's id if that document is not
 * attached yet. The result has no entry for an upload that none names.
 */
export function* findPendingOperations<Upload extends UploadedFile>(
  view: DocumentsView,
  uploads: readonly Upload[],
): Generator<void, Map<Upload, PendingOperation[]>, undefined> {
  const found = new Map<Upload, PendingOperation[]>();
  const byRoot = Map.groupBy(uploads, ({ root }) => root);
  const byDocumentHash = Map.groupBy(uploads, ({ id }) => id.slice(id.lastIndexOf("-") + 1));
  for (let from = uploads.length > 0 ? "" : undefined; from !== undefined; yield) {
    const state = view.readState();
    const listNamed = (hash: string): Upload[] => [
      ...(byRoot.get(hash) ?? []),
      ...(byDocumentHash.get(hash) ?? []).filter(({ id }) => state.findRecord(id) === undefined),
    ];
    const { entries, next } = state.listPendingOperations(from, view.blockTime);
    for (const { operation, hashes } of entries)
      for (const upload of new Set(hashes.flatMap(listNamed))) {
        if (!found.has(upload)) found.set(upload, []);
        found.get(upload)?.push(operation);
      }
    from = next;
  }
  return found;
}

/** Finds the uploads whose lifetime has ended at `time`, and that no operation has attached or may still attach. */
export function* findExpiredUploads<Upload extends UploadedFile>(
  view: DocumentsView,
  uploads: readonly Upload[],
  time: number,
): Generator<void, Upload[], undefined> {
  let expired = uploads.filter(({ expiresAt }) => expiresAt <= time);
  // An operation that runs between two pages can pass its input on to a call or job on an earlier page, which the
  // second search finds.
  for (let searches = 0; searches < 2; searches++) {
    if (!view.isCurrent) return [];
    const named = yield* findPendingOperations(view, expired);
    expired = expired.filter((upload) => !named.has(upload));
  }
  return expired.filter((upload) => !isAttached(view.readState(), upload));
}
