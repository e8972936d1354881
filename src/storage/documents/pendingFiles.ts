/** Tells a backup about the files that a holder needs, and that are not among its stored files. */
import { statSync } from "node:fs";
import { setImmediate } from "node:timers/promises";
import type { DocumentState, PendingOperationPage } from "../../../chain/documents/records.ts";
import type { DocumentFileIndex } from "./documentFileIndex.ts";
import { type DocumentFile, listNames } from "./encryptedFileStore.ts";
import { getUploadPath, getUploadsDir, parseUploadName } from "./folder.ts";

/** Maximum number of lacking files that are listed for one payer. */
const LACKING_MAX = 500;

export interface UploadedFile extends DocumentFile {
  readonly organisation: string;
}

export interface LackingFile extends DocumentFile {
  /** The sender, if the node has sought the file in vain or refused it, and no other holder of its own has it. */
  readonly undeliveredBy?: string;
}

export interface PendingFiles {
  /** Files that the state names, and that the node has yet to fetch. */
  readonly lacking: readonly LackingFile[];
  /** The hashes in the inputs of waiting requests, calls and jobs, by which these may name an upload. */
  readonly requested: readonly string[];
  /** The node's uploads that these hashes name. */
  readonly uploads: readonly UploadedFile[];
  /** The organisations that have moved to other nodes, and whose files `lacking` leaves out. */
  readonly moved?: readonly string[];
}

/** Collects the hashes that pending operations name, and lets the node work between two pages of the state. */
export async function listRequestedHashes(readPage: (cursor: string) => PendingOperationPage): Promise<Set<string>> {
  const requested = new Set<string>();
  for (let cursor: string | undefined = ""; cursor !== undefined; await setImmediate()) {
    const page = readPage(cursor);
    for (const { hashes } of page.entries) for (const hash of hashes) requested.add(hash);
    cursor = page.next;
  }
  return requested;
}

export function isRequested(requested: ReadonlySet<string>, { id, root }: Omit<DocumentFile, "bytes">): boolean {
  return requested.has(root) || requested.has(id.slice(id.lastIndexOf("-") + 1));
}

/** Lists the pending files of a node's documents folder. Throws a system error. */
export function listPendingFiles(
  folder: string,
  index: DocumentFileIndex,
  requested: ReadonlySet<string>,
): PendingFiles {
  const lacking = [...new Set(index.listUsageTotals().map(({ payer }) => payer))]
    .flatMap((payer) => index.listFilesDueForFetch(payer, Number.MAX_SAFE_INTEGER, LACKING_MAX))
    .map(({ id, root, bytes, payer }) => {
      const { state, isAbsent } = index.findFile(id, root) ?? {};
      return { id, root, bytes, ...(state !== "fetching" && isAbsent === 1 && { undeliveredBy: payer }) };
    });
  const uploads = listNames(getUploadsDir(folder)).flatMap((name) => {
    const upload = parseUploadName(name);
    if (upload === undefined || !isRequested(requested, upload)) return [];
    const bytes = statSync(getUploadPath(folder, upload), { throwIfNoEntry: false })?.size;
    return bytes === undefined ? [] : { ...upload, bytes };
  });
  return { lacking, requested: [...requested], uploads };
}

/**
 * Leaves out the files of organisations that have moved to other nodes, because this one can never fetch them. A node
 * that all have left is excused from nothing, so that its failing backup tells the operator to back up another.
 */
export function omitMovedOrganisations(
  pending: PendingFiles,
  state: DocumentState,
  organisations: readonly string[],
  self: string,
): PendingFiles {
  const moved = organisations.filter((name) => !state.listNodes(name).includes(self));
  if (moved.length === 0 || moved.length === organisations.length) return pending;
  const isServed = (name: string): boolean => organisations.includes(name) && !moved.includes(name);
  const lacking = pending.lacking.filter(
    ({ id }) => state.findRecord(id)?.recipients.some(({ organisation }) => isServed(organisation)) ?? true,
  );
  return { ...pending, lacking, moved };
}
