/**
 * Backs up private documents, separately from the blocks and the manifest so that they can be erased. A run copies only
 * changes. A document is deleted only when the node reports its erasure, so a node that lost its disk cannot empty the
 * backup.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { z } from "zod";
import { getDocumentsDir } from "../storage/documents/folder.ts";
import {
  type DocumentFile,
  EncryptedFileStore,
  removePath,
  writeMarker,
} from "../storage/documents/encryptedFileStore.ts";
import { getErrorMessage } from "../system/systemError.ts";
import { readJsonValue } from "../system/textFile.ts";
import { formatJsonFile, writeAtomically } from "../system/atomicFile.ts";
import type { DocumentSource } from "./documentSource.ts";
import type { BackupRun } from "./backupRun.ts";

const CURSOR_FILE = "cursor.json";
/** Number of failed files after which a run stops copying, and only applies erasures. */
const FAILURES_MAX = 20;
/** A node deletes a file before its index has the erasure. So after a failure, a run looks for an erasure this often. */
const ERASURE_POLLING = { tries: 25, ms: 200 };
const cursorSchema = z.object({ epoch: z.string(), cursor: z.int().min(0) });

/**
 * Counts of one backup run: the document files and bytes added, and the documents deleted because the node erased them.
 */
export interface SavedDocuments {
  files: number;
  bytes: number;
  erased: number;
}

export interface CheckedDocuments {
  readonly organisations: readonly string[];
  readonly files: number;
  readonly bytes: number;
  /** Paths of the files that are missing or do not match their root hashes. */
  readonly damaged: readonly string[];
}

/**
 * Updates the backup's documents, and records failures in `run.problems`.
 * @returns undefined if the node has never stored documents
 */
export async function saveDocuments(run: BackupRun): Promise<SavedDocuments | undefined> {
  const { folder, problems } = run;
  const { name, documents: source } = run.source;
  const files = new EncryptedFileStore(getDocumentsDir(folder));
  const saved = { files: 0, bytes: 0, erased: 0 };
  try {
    const { organisations = [], epoch = "" } = (await source?.list(Number.MAX_SAFE_INTEGER)) ?? {};
    const foreign = files.listOrganisations().filter((each) => !organisations.includes(each));
    if (foreign.length > 0) {
      const why = `${files.folder} has documents of ${foreign.join(", ")}, whose erasures ${name} does not follow`;
      problems.push(`${why}. The blocks are saved\nBack up a node that holds these documents, or delete that folder`);
    }
    if (source === undefined || organisations.length === 0) return undefined;
    for (const each of organisations) await files.addOrganisation(each);
    await removePath(files.partial);
    await copyDocumentChanges(run, source, files, readCursor(files, epoch), saved);
  } catch (error) {
    problems.push(`the blocks are saved, but not all documents of ${name}: ${getErrorMessage(error)}`);
  }
  return saved;
}

async function copyDocumentChanges(
  run: BackupRun,
  source: DocumentSource,
  files: EncryptedFileStore,
  from: number,
  saved: SavedDocuments,
): Promise<void> {
  const inventory = openDocumentInventory(files);
  const copyFile = async (file: DocumentFile): Promise<void> => {
    if (files.hasTombstone(file.id)) return;
    if ((await files.verify(file)) !== undefined) return writeMarker(inventory.getFilePath(file));
    const path = files.getFilePath(file);
    const isRepair = existsSync(path) || existsSync(inventory.getFilePath(file));
    if (!(await files.storeFromStream(file, source.read(file))))
      throw new Error("its file is damaged; open the document on that node, which then fetches it again");
    await writeMarker(inventory.getFilePath(file));
    if (isRepair) run.repaired.push(path);
    saved.bytes += file.bytes;
    run.onProgress({ step: "documents", done: ++saved.files, total: 0 });
  };
  const failures = new Map<string, string>();
  let hasSkipped = false;
  let polls = 0;
  for (let after = from, epoch: string | undefined, isDone = false; !isDone;) {
    const page = await source.list(after);
    if (page.epoch !== (epoch ??= page.epoch)) throw new Error("its index has changed; run this command again");
    for (const entry of page.entries) {
      if ("erased" in entry) {
        await inventory.erase(entry.id);
        if (await files.erase(entry.id)) saved.erased++;
        await files.writeTombstone(entry.id);
        failures.delete(entry.id);
      } else if (failures.size >= FAILURES_MAX) hasSkipped = true;
      else
        await copyFile(entry).catch((error: unknown) =>
          failures.set(entry.id, `${entry.id}: ${getErrorMessage(error)}`),
        );
    }
    after = page.cursor;
    if (failures.size === 0 && !hasSkipped)
      writeAtomically(join(files.folder, CURSOR_FILE), formatJsonFile({ epoch, cursor: after }));
    if (!page.isLast) continue;
    isDone = failures.size === 0 || ++polls > ERASURE_POLLING.tries;
    if (!isDone) await sleep(ERASURE_POLLING.ms);
  }
  if (failures.size > 0 || hasSkipped) throw new Error([...failures.values(), "Run this command again"].join("\n"));
}

/** Opens the inventory, which has an empty marker for each saved file so that a check can detect deleted files. */
function openDocumentInventory({ folder }: EncryptedFileStore): EncryptedFileStore {
  return new EncryptedFileStore(join(folder, "inventory"));
}

function readCursor({ folder }: EncryptedFileStore, epoch: string): number {
  try {
    const read = cursorSchema.parse(readJsonValue(join(folder, CURSOR_FILE)));
    return read.epoch === epoch ? read.cursor : 0;
  } catch {
    return 0;
  }
}

/** Makes the next backup run verify all files, and copy those that are damaged or absent. */
export function resetDocumentCursor(folder: string): Promise<void> {
  return removePath(join(getDocumentsDir(folder), CURSOR_FILE));
}

export function listBackupOrganisations(folder: string): string[] {
  return new EncryptedFileStore(getDocumentsDir(folder)).listOrganisations();
}

/**
 * Verifies every document file in a backup against its root hash. Rejects with a system error.
 * @param dir directory of a new node, which receives the intact files and builds its own index
 * @returns undefined if the backup has no documents
 */
export async function checkDocuments(
  folder: string,
  dir: string | undefined,
  onFile: (count: number) => void,
): Promise<CheckedDocuments | undefined> {
  const files = new EncryptedFileStore(getDocumentsDir(folder));
  const target = dir === undefined ? undefined : new EncryptedFileStore(getDocumentsDir(dir));
  const checked = { organisations: files.listOrganisations(), files: 0, bytes: 0, damaged: [] as string[] };
  if (checked.organisations.length === 0) return undefined;
  for (const name of checked.organisations) await target?.addOrganisation(name);
  // Skip documents with a tombstone: a copy of the backup made by a tool that never deletes still has their files.
  const listLive = ({ id, files: all }: { id: string; files: DocumentFile[] }) => (files.hasTombstone(id) ? [] : all);
  for await (const document of files.listDocuments())
    for (const file of listLive(document)) {
      if (await (target?.storeFromStream(file, files.read(file)) ?? files.verify(file))) {
        checked.bytes += file.bytes;
        onFile(++checked.files);
      } else checked.damaged.push(files.getFilePath(file));
    }
  for await (const document of openDocumentInventory(files).listDocuments())
    checked.damaged.push(
      ...listLive(document)
        .map((file) => files.getFilePath(file))
        .filter((path) => !existsSync(path)),
    );
  return checked;
}
