/** Deletes from a stopped node the documents of organisations for which it does not hold any more. */
import type { DocumentState } from "../../../chain/documents/records.ts";
import { removeIndex } from "./fileIndex.ts";
import { HeldFiles, removePath } from "./heldFiles.ts";
import { type Upload, Uploads } from "./uploads.ts";

export interface Pruned {
  /** The organisations whose erasures the node stops following. */
  readonly organisations: readonly string[];
  readonly documents: number;
  readonly bytes: number;
  /** Number of these documents that the state does not name. */
  readonly unknown: number;
}

/** Only counts unless `isConfirmed`. Rejects with the system's error, and can then be repeated. */
export async function pruneDocuments(
  folder: string,
  state: Pick<DocumentState, "findRecord">,
  holdsFor: readonly string[],
  isConfirmed: boolean,
): Promise<Pruned> {
  const held = new HeldFiles(folder);
  const organisations = held.listOrganisations().filter((name) => !holdsFor.includes(name));
  const pruned = { organisations, documents: 0, bytes: 0, unknown: 0 };
  if (isConfirmed) removeIndex(folder);
  for await (const { id, files } of held.listDocuments()) {
    const record = state.findRecord(id);
    if (record?.recipients.some(({ organisation }) => holdsFor.includes(organisation))) continue;
    pruned.documents++;
    if (record === undefined) pruned.unknown++;
    for (const { bytes } of files) pruned.bytes += bytes;
    if (isConfirmed) await held.erase(id);
  }
  if (!isConfirmed) return pruned;
  const uploads = new Uploads(held, 0);
  await uploads.load();
  const isForeign = ({ organisation }: Upload): boolean => !holdsFor.includes(organisation);
  for (const id of uploads.listIds(isForeign)) await uploads.drop(id, isForeign);
  await removePath(held.partial);
  // The names go last, so that erasures reach whatever an interrupted run has left.
  for (const name of organisations) await held.removeOrganisation(name);
  return pruned;
}
