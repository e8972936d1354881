/** Reads the private documents of a node's directory for a backup. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { err } from "../../base/result.ts";
import { readDocumentState } from "../application/documents/documentState.ts";
import { readPublicKey } from "../directory/keys.ts";
import { NODE_FILES } from "../directory/nodeDirectory.ts";
import { type StateReader, toCoreStateReader } from "../storage/derived/stateDatabase.ts";
import { DocumentFileIndex, areFeedsAppliedUpTo, type SettledPage } from "../storage/documents/documentFileIndex.ts";
import { getDocumentsDir, getUploadPath } from "../storage/documents/folder.ts";
import { type DocumentFile, EncryptedFileStore } from "../storage/documents/encryptedFileStore.ts";
import {
  listPendingFiles,
  listRequestedHashes,
  omitMovedOrganisations,
  type PendingFiles,
  type UploadedFile,
} from "../storage/documents/pendingFiles.ts";
// oxlint-disable-next-line no-restricted-imports -- An upload is binary.
import { readChunks } from "../system/textFile.ts";

/**
 * Number and interval of the polls with which a backup waits for a running node to apply all document changes on the
 * chain. A node that is short of CPU can need many seconds.
 */
const FEED_POLLING = { tries: 300, ms: 100 };

export interface DocumentSource {
  /** The organisations for which the node is known to hold documents, even if `list` fails. */
  readonly organisations: readonly string[];
  /**
   * Lists stored and erased documents, and the organisations whose erasures the node applies. Rejects with a message
   * for the operator. The highest cursor also gets the pending files.
   */
  list(
    after: number,
  ): Promise<SettledPage & { readonly organisations: readonly string[]; readonly pending?: PendingFiles | undefined }>;
  read(file: DocumentFile | UploadedFile): AsyncIterable<Uint8Array>;
}

/** @param newest the newest block that the backup takes */
export function openDocumentSource(
  dir: string,
  chainId: string,
  database: StateReader | undefined,
  isRunning: boolean,
  newest: { readonly height: number; readonly readTime: () => number } = { height: 0, readTime: () => 0 },
): DocumentSource {
  const files = new EncryptedFileStore(getDocumentsDir(dir));
  const state = database && readDocumentState(toCoreStateReader(database));
  const omitMoved = (pending: PendingFiles, organisations: readonly string[]): PendingFiles => {
    const self = readPublicKey(join(dir, NODE_FILES.key), () => err("a backup asks for no passphrase"));
    return state && self.ok ? omitMovedOrganisations(pending, state, organisations, self.value) : pending;
  };
  return {
    organisations: files.listOrganisations(),
    async list(after) {
      const absence = files.findAbsence(false);
      if (absence !== undefined) throw new Error(absence);
      const organisations = files.listOrganisations();
      // A running node writes its state after its blocks, and only the state names their documents.
      const isBehind = (): boolean => (database?.readAppliedBlock()?.height ?? 0) < newest.height;
      if (organisations.length > 0)
        for (let tries = isRunning ? FEED_POLLING.tries : 0; tries > 0 && isBehind(); tries--)
          await sleep(FEED_POLLING.ms);
      const isAsked = after === Number.MAX_SAFE_INTEGER && state !== undefined && organisations.length > 0;
      const time = isAsked ? newest.readTime() : 0;
      const requested = isAsked
        ? await listRequestedHashes((cursor) => state.listPendingOperations(cursor, time))
        : undefined;
      const last = organisations.length === 0 ? 0 : (state?.readLastChange() ?? 0);
      for (let tries = isRunning ? FEED_POLLING.tries : 1; tries > 0; tries--) {
        using index = new DocumentFileIndex(files.folder, chainId, "read");
        if (
          organisations.length === 0 ||
          (state && areFeedsAppliedUpTo(state, index.readCursors(organisations), last))
        ) {
          const pending = requested && omitMoved(listPendingFiles(files.folder, index, requested), organisations);
          return { ...index.listStoredAndErased(after), organisations, pending };
        }
        await sleep(FEED_POLLING.ms);
      }
      throw new Error(
        "it may not have applied all erasures; let the node run and catch up, and run this command again",
      );
    },
    async *read(file) {
      yield* "organisation" in file ? readChunks(getUploadPath(files.folder, file)) : files.read(file);
    },
  };
}
