/**
 * Backs up private documents, separately from the blocks so that they can be erased. A run copies the files that the
 * backup lacks. A document is deleted only when the node reports its erasure, so a node that lost its disk cannot empty
 * the backup.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { getDocumentsDir } from "../storage/documents/folder.ts";
import { type DocumentFile, EncryptedFileStore, removePath } from "../storage/documents/encryptedFileStore.ts";
import {
  isRequested,
  type LackingFile,
  type PendingFiles,
  type UploadedFile,
} from "../storage/documents/pendingFiles.ts";
import { getErrorMessage } from "../system/systemError.ts";
import { uploadsSchema } from "./backupFolder.ts";
import type { DocumentSource } from "./documentSource.ts";
import type { BackupRun } from "./backupRun.ts";
import { RECHECK_FILE } from "./scrubFiles.ts";

/** Number of failed files after which a run stops copying, and only applies erasures. */
const FAILURES_MAX = 20;
/** A file that the node cannot give may be on its way, or about to be listed as erased. A run asks again this often. */
const POLLING = { tries: 25, ms: 200 };
/** Release 0.5.0 keeps these records of what it has copied. */
const LEGACY_NAMES = ["cursor.json", "inventory"];

/**
 * Counts of one backup run: the document files and bytes added, and the documents deleted because the node erased them.
 */
export interface SavedDocuments {
  files: number;
  bytes: number;
  erased: number;
}

interface DocumentRun {
  readonly run: BackupRun;
  readonly source: DocumentSource;
  readonly saved: SavedDocuments;
}

/** Opens a backup's uploads, which waiting requests name. */
export function openSavedUploads(folder: string): EncryptedFileStore {
  return new EncryptedFileStore(join(getDocumentsDir(folder), "waiting"));
}

/**
 * Updates the backup's documents and their entry in `run.manifest`, and records failures in `run.problems`.
 * @returns undefined if the node has never stored documents
 */
export async function saveDocuments(run: BackupRun): Promise<SavedDocuments | undefined> {
  const { folder, problems } = run;
  const { name, documents: source } = run.source;
  const files = new EncryptedFileStore(getDocumentsDir(folder));
  const saved = { files: 0, bytes: 0, erased: 0 };
  // The manifest names the holder even if its documents cannot be listed, so that a check misses them.
  let holdsFor = [...(run.manifest.documents?.organisations ?? []), ...(source?.organisations ?? [])];
  let uploads = run.manifest.documents?.uploads ?? [];
  let moved = run.manifest.documents?.moved ?? [];
  let undelivered = new Set(run.manifest.documents?.undelivered);
  try {
    const { organisations = [], pending } = (await source?.list(Number.MAX_SAFE_INTEGER)) ?? {};
    holdsFor = [...new Set([...files.listOrganisations(), ...organisations])];
    const foreign = holdsFor.filter((each) => !organisations.includes(each));
    if (foreign.length > 0) {
      const why = `${files.folder} has documents of ${foreign.join(", ")}, whose erasures ${name} does not follow`;
      problems.push(`${why}. The blocks are saved\nBack up a node that holds these documents, or delete that folder`);
    }
    if (source === undefined || organisations.length === 0) return undefined;
    for (const each of organisations) await files.addOrganisation(each);
    for (const each of LEGACY_NAMES) await removePath(join(files.folder, each));
    for (const { partial } of [files, openSavedUploads(folder)]) await removePath(partial);
    if (pending !== undefined) uploads = await copyUploads({ run, source, saved }, uploads, pending);
    moved = organisations.filter((name) => pending?.moved?.includes(name));
    const served = organisations.filter((name) => !moved.includes(name));
    undelivered = await listUndelivered(files, pending?.lacking ?? [], served, undelivered);
    const awaited = pending?.lacking.filter((file) => !undelivered.has(formatFileName(file))) ?? [];
    await copyStoredFiles({ run, source, saved }, files, awaited);
  } catch (error) {
    problems.push(`the blocks are saved, but not all documents of ${name}: ${getErrorMessage(error)}`);
    // An earlier upload may be the only copy of a document that has been attached since.
    uploads = listDistinct([...(run.manifest.documents?.uploads ?? []), ...uploads]);
  } finally {
    const documents = {
      organisations: [...new Set(holdsFor)],
      uploads: uploads.filter(({ id, organisation }) => holdsFor.includes(organisation) && !files.hasTombstone(id)),
      ...(moved.length > 0 && { moved }),
      ...(undelivered.size > 0 && { undelivered: [...undelivered] }),
    };
    run.manifest = { ...run.manifest, documents: holdsFor.length === 0 ? undefined : documents };
  }
  return saved;
}

/**
 * Lists the files that other organisations have announced and not delivered. They fail no backup, or any member could
 * fail all backups of another. A restarted node seeks them anew, so those of the last run stay while the node lacks them.
 */
async function listUndelivered(
  files: EncryptedFileStore,
  lacking: readonly LackingFile[],
  own: readonly string[],
  earlier: ReadonlySet<string>,
): Promise<Set<string>> {
  const names = new Set<string>();
  for (const file of lacking) {
    const isForeign = file.undeliveredBy !== undefined && !own.includes(file.undeliveredBy);
    if ((isForeign || earlier.has(formatFileName(file))) && !(await files.has(file))) names.add(formatFileName(file));
  }
  return names;
}

/** Deletes the uploads that the manifest does not list, because their requests have ended. */
export async function removeEndedUploads({ folder, manifest }: BackupRun): Promise<void> {
  const store = openSavedUploads(folder);
  const listed = new Set(manifest.documents?.uploads.map(({ id }) => id));
  for await (const { id } of store.listDocuments()) if (!listed.has(id)) await store.erase(id);
}

/** @returns the uploads that the backup must have: the node's, and earlier ones whose requests still wait */
async function copyUploads(
  context: DocumentRun,
  earlier: readonly UploadedFile[],
  pending: PendingFiles,
): Promise<UploadedFile[]> {
  const { run, source } = context;
  const store = openSavedUploads(run.folder);
  const failures = new Map<UploadedFile, string>();
  for (const upload of uploadsSchema.parse(pending.uploads))
    await copyFile(context, store, upload).catch((error: unknown) => failures.set(upload, getErrorMessage(error)));
  // A copy also fails if its request has ended meanwhile.
  const current = (failures.size > 0 && (await source.list(Number.MAX_SAFE_INTEGER)).pending) || pending;
  const requested = new Set(current.requested);
  const offered = new Set(current.uploads.map(formatFileName));
  const isOffered = (upload: UploadedFile): boolean => offered.has(formatFileName(upload));
  for (const [{ id }, why] of [...failures].filter(([each]) => isOffered(each)).slice(0, FAILURES_MAX))
    run.problems.push(
      `the upload of ${id} is not saved: ${why}\nCheck that the disk has room, and run this command again`,
    );
  return listDistinct([...earlier, ...pending.uploads.filter(isOffered)]).filter((upload) =>
    isRequested(requested, upload),
  );
}

function listDistinct(uploads: readonly UploadedFile[]): UploadedFile[] {
  return [...new Map(uploads.map((upload) => [formatFileName(upload), upload])).values()];
}

export function formatFileName({ id, root }: DocumentFile): string {
  return `${id}/${root}`;
}

/** Copies the node's stored files, applies its erasures, and waits a little for the files that it lacks. */
async function copyStoredFiles(
  context: DocumentRun,
  files: EncryptedFileStore,
  lacking: readonly DocumentFile[],
): Promise<void> {
  const failures = new Map<string, string>();
  for (const file of lacking)
    if (!(await files.has(file)))
      failures.set(formatFileName(file), "the node lacks this file; let it fetch the file, or back up another holder");
  let [failedCopies, polls, hasSkipped] = [0, 0, false];
  for (let after = 0, epoch: string | undefined, isDone = false; !isDone;) {
    const page = await context.source.list(after);
    if (page.epoch !== (epoch ??= page.epoch)) throw new Error("its index has changed; run this command again");
    for (const entry of page.entries) {
      if ("erased" in entry) {
        // The tombstone comes first, so that a check at the same time does not miss the files.
        if (!files.hasTombstone(entry.id)) await files.writeTombstone(entry.id);
        if (await files.erase(entry.id)) context.saved.erased++;
        for (const name of failures.keys()) if (name.startsWith(entry.id)) failures.delete(name);
      } else if (failedCopies >= FAILURES_MAX) hasSkipped = true;
      else
        try {
          if (!files.hasTombstone(entry.id)) await copyFile(context, files, entry);
          if (failures.delete(formatFileName(entry))) polls = 0;
        } catch (error) {
          failedCopies++;
          failures.set(formatFileName(entry), getErrorMessage(error));
        }
    }
    after = page.cursor;
    if (!page.isLast) continue;
    isDone = failures.size === 0 || ++polls > POLLING.tries;
    if (!isDone) await sleep(POLLING.ms);
  }
  const lines = [...failures].slice(0, FAILURES_MAX).map(([name, why]) => `${name}: ${why}`);
  if (failures.size > 0 || hasSkipped)
    throw new Error([...lines, "Check that the disk has room, and run this command again"].join("\n"));
}

/** Copies a file unless the backup has it. Its size decides that, and after a failed check its hash does. */
async function copyFile(
  { run, source, saved }: DocumentRun,
  store: EncryptedFileStore,
  file: DocumentFile,
): Promise<void> {
  if (await (existsSync(join(run.folder, RECHECK_FILE)) ? store.verify(file) : store.has(file))) return;
  const path = store.getFilePath(file);
  const isRepair = existsSync(path);
  if (!(await store.storeFromStream(file, source.read(file))))
    throw new Error("its file is damaged; open the document on that node, which then fetches it again");
  if (isRepair) run.repaired.push(path);
  saved.bytes += file.bytes;
  run.onProgress({ step: "documents", done: ++saved.files, total: 0 });
}
