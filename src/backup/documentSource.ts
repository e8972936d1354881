/** Reads the private documents of a node's directory for a backup. */
import { setTimeout as sleep } from "node:timers/promises";
import { readDocumentState } from "../application/documents/documentState.ts";
import { type StateReader, toCoreStateReader } from "../storage/derived/stateDatabase.ts";
import { DocumentFileIndex, areFeedsAppliedUpTo, type SettledPage } from "../storage/documents/documentFileIndex.ts";
import { getDocumentsDir } from "../storage/documents/folder.ts";
import { type DocumentFile, EncryptedFileStore } from "../storage/documents/encryptedFileStore.ts";

/**
 * Number and interval of the polls with which a backup waits for a running node to apply all document changes on the
 * chain.
 */
const FEED_POLLING = { tries: 50, ms: 100 };

export interface DocumentSource {
  /**
   * Lists stored and erased documents, and the organisations whose erasures the node applies. Rejects with a message
   * for the operator.
   */
  list(after: number): Promise<SettledPage & { readonly organisations: readonly string[] }>;
  read(file: DocumentFile): AsyncIterable<Uint8Array>;
}

export function openDocumentSource(
  dir: string,
  chainId: string,
  database: StateReader | undefined,
  isRunning: boolean,
): DocumentSource {
  const files = new EncryptedFileStore(getDocumentsDir(dir));
  const state = database && readDocumentState(toCoreStateReader(database));
  return {
    async list(after) {
      const organisations = files.listOrganisations();
      const last = organisations.length === 0 ? 0 : (state?.readLastChange() ?? 0);
      for (let tries = isRunning ? FEED_POLLING.tries : 1; tries > 0; tries--) {
        const index = new DocumentFileIndex(files.folder, chainId, "read");
        try {
          if (
            organisations.length === 0 ||
            (state && areFeedsAppliedUpTo(state, index.readCursors(organisations), last))
          )
            return { ...index.listStoredAndErased(after), organisations };
        } finally {
          index.close();
        }
        await sleep(FEED_POLLING.ms);
      }
      throw new Error(
        "it may not have applied all erasures; let the node run and catch up, and run this command again",
      );
    },
    read: (file) => files.read(file),
  };
}
