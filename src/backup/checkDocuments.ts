/** Compares a backup's private documents with those that its state names, and gives them to a restored node. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { DocumentState } from "../../chain/documents/records.ts";
import type { StateView } from "../../chain/execution/application.ts";
import { listAwaitedFiles, readDocumentState } from "../application/documents/documentState.ts";
import {
  type DocumentFile,
  EncryptedFileStore,
  moveFile,
  removePath,
} from "../storage/documents/encryptedFileStore.ts";
import { getDocumentsDir, getUploadPath } from "../storage/documents/folder.ts";
import { formatFileName, openSavedUploads } from "./backupDocuments.ts";
import type { Backup } from "./backupFolder.ts";

const FEED_PAGE_ROWS = 1_000;

type BackupFolder = Pick<Backup, "folder" | "manifest">;

export interface CheckedDocuments {
  readonly organisations: readonly string[];
  readonly files: number;
  readonly bytes: number;
  /** Paths of the files that are missing or do not match their root hashes. */
  readonly damaged: readonly string[];
}

/** Lists the organisations whose documents a backup must have. Up to format 3, only its folder names them. */
export function listBackupOrganisations({ folder, manifest }: BackupFolder): readonly string[] {
  return manifest.documents?.organisations ?? new EncryptedFileStore(getDocumentsDir(folder)).listOrganisations();
}

/**
 * Verifies every document file in a backup against its root hash, and finds those that are missing. Rejects with a
 * system error.
 * @param dir directory of a new node, which receives the intact files and builds its own index
 * @returns undefined if this is not the backup of a holder
 */
export async function checkDocuments(
  backup: BackupFolder,
  state: DocumentState,
  dir: string | undefined,
  onFile: (count: number) => void,
): Promise<CheckedDocuments | undefined> {
  const organisations = listBackupOrganisations(backup);
  if (organisations.length === 0) return undefined;
  const files = new EncryptedFileStore(getDocumentsDir(backup.folder));
  const target = dir === undefined ? undefined : new EncryptedFileStore(getDocumentsDir(dir));
  const counts = { files: 0, bytes: 0 };
  const damaged = new Set(
    organisations.map((name) => join(files.folder, "organisations", name)).filter((path) => !existsSync(path)),
  );
  // A tombstone can be newer than the state, and a mirror that never deletes still has the erased files.
  const isErased = (id: string): boolean => files.hasTombstone(id) || state.findRecord(id)?.erased === true;
  const take = async (file: DocumentFile, from: EncryptedFileStore, to?: EncryptedFileStore): Promise<boolean> => {
    if (isErased(file.id)) return false;
    const isIntact = await copyOrVerify(file, from, to);
    if (isIntact) {
      counts.bytes += file.bytes;
      onFile(++counts.files);
    } else if (!isErased(file.id)) damaged.add(from.getFilePath(file));
    return isIntact;
  };
  for (const name of organisations) await target?.addOrganisation(name);
  for await (const document of files.listDocuments())
    for (const file of document.files) await take(file, files, target);
  const { undelivered = [], uploads = [], moved = [] } = backup.manifest.documents ?? {};
  // The uploads are checked below, and a restored node stores those that the state names.
  const excused = new Set([...undelivered, ...uploads.map(formatFileName)]);
  const served = organisations.filter((name) => !moved.includes(name));
  for (const file of listNamedFiles(state, served))
    if (!excused.has(formatFileName(file)) && !(await files.has(file)) && !isErased(file.id))
      damaged.add(files.getFilePath(file));
  const staging = target && new EncryptedFileStore(target.partial);
  for (const upload of uploads)
    if ((await take(upload, openSavedUploads(backup.folder), staging)) && target && staging)
      await moveFile(upload, staging.getFilePath(upload), getUploadPath(target.folder, upload));
  if (staging) await removePath(staging.folder);
  return { organisations, ...counts, damaged: [...damaged] };
}

/** @returns whether the file is intact */
async function copyOrVerify(file: DocumentFile, from: EncryptedFileStore, to?: EncryptedFileStore): Promise<boolean> {
  if (to === undefined) return (await from.verify(file)) !== undefined;
  return to.storeFromStream(file, from.read(file)).catch(async (error: unknown) => {
    if (await from.verify(file)) throw error;
    return false;
  });
}

/** Describes the documents that a backup lacks without being damaged, because its node never had them. */
export function describeAbsentDocuments(backup: BackupFolder, view: StateView, time: number): string[] {
  const state = readDocumentState(view);
  const organisations = listBackupOrganisations(backup);
  if (organisations.length === 0) {
    const [first] = listNamedFiles(state, state.listOrganisations());
    return first === undefined ? [] : ["the private documents, which only a holder's backup has"];
  }
  const saved = Map.groupBy(backup.manifest.documents?.uploads ?? [], ({ id }) => id);
  const absent = new Set<string>();
  for (const { id, by, root } of listAwaitedFiles(view, time)) {
    if (!organisations.includes(by)) continue;
    const { files = [], erased = false } = state.findRecord(id) ?? {};
    const known = [...files, ...(saved.get(id) ?? [])];
    if (!erased && !known.some((file) => root === undefined || file.root === root)) absent.add(id);
  }
  const undelivered = backup.manifest.documents?.undelivered?.length ?? 0;
  return [
    ...(backup.manifest.documents?.moved ?? []).map(
      (name) => `any newer documents of ${name}, which has left its node`,
    ),
    ...(undelivered === 0
      ? []
      : [`other organisations' files that are missing or over quota on its node (${undelivered})`]),
    ...(absent.size === 0
      ? []
      : [
          `the uploads of documents that waiting requests, calls or jobs name (${absent.size}), which its node did not give`,
        ]),
  ];
}

function* listNamedFiles(
  state: DocumentState,
  organisations: readonly string[],
): Generator<DocumentFile, void, undefined> {
  for (const name of organisations)
    for (let after: number | undefined = 0; after !== undefined;) {
      const rows = state.listChanges(name, after, FEED_PAGE_ROWS);
      for (const { id } of rows)
        for (const { root, bytes } of state.findRecord(id)?.files ?? []) yield { id, root, bytes };
      after = rows.at(-1)?.change;
    }
}
