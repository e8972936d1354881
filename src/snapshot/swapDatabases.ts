/**
 * Replaces the databases of a node with those in DIR/joined. One rename is the commit point: after a crash, the next
 * start either has the old databases or completes the replacement. The old databases move to the archive, from which
 * only pruning deletes blocks.
 */
import { copyFileSync, existsSync, mkdirSync, readdirSync, realpathSync, renameSync, rmSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { CHAIN_WRITER_SETTINGS, getChainDbPath } from "../storage/chain/chainSchema.ts";
import { openWriter } from "../storage/connection.ts";
import { syncDirectory, syncFile } from "../system/diskSync.ts";
import { getIndexDbPath } from "../storage/derived/indexSegments.ts";
import { getJournalPath } from "../storage/chain/journal.ts";
import { replayJournal } from "../storage/chain/journalReplay.ts";
import { getStateDbPath } from "../storage/derived/stateDatabase.ts";
import { getSystemErrorCode } from "../system/systemError.ts";
import { getSnapshotDir } from "../storage/storedSnapshot.ts";
import { writeAtomically } from "../system/atomicFile.ts";
import { archiveDatabases } from "./archiveDatabases.ts";

function getStagedDatabasesDir(dir: string): string {
  return join(dir, "joined");
}

/**
 * Replaces the closed databases of a node. The caller holds the directory's lock.
 * @param from directory in `dir` with the new, synced databases
 */
export function swapDatabases(dir: string, from: string, chainId: string): void {
  copyVoteRecordAndEvidence(dir, getChainDbPath(from), chainId);
  renameSync(from, getStagedDatabasesDir(dir));
  syncDirectory(dir);
  finishDatabaseSwap(dir);
}

/** Copies the vote record and evidence to the new chain.db, because this node's earlier votes remain binding. */
function copyVoteRecordAndEvidence(dir: string, newChain: string, chainId: string): void {
  replayJournal(dir, chainId);
  const connection = openWriter(newChain, CHAIN_WRITER_SETTINGS);
  try {
    connection.prepare("ATTACH ? AS old").run(getChainDbPath(dir));
    connection.exec(`BEGIN IMMEDIATE;
      DELETE FROM record; INSERT INTO record SELECT * FROM old.record;
      DELETE FROM evidence; INSERT INTO evidence SELECT * FROM old.evidence;
      COMMIT`);
  } finally {
    connection.close();
  }
  syncFile(newChain);
}

/** Completes an interrupted replacement, if there is one. It must run before a node opens its databases. */
export function finishDatabaseSwap(dir: string): void {
  const joined = getStagedDatabasesDir(dir);
  if (!existsSync(joined)) return;
  const archived = join(joined, "archived");
  if (existsSync(getChainDbPath(joined)) && !existsSync(archived)) {
    archiveDatabases(dir, existsSync(getStateDbPath(joined)));
    writeAtomically(archived, "");
  }
  removeDatabase(getIndexDbPath(dir));
  moveDatabase(getStateDbPath(joined), getStateDbPath(dir));
  mkdirSync(getSnapshotDir(dir), { recursive: true });
  const made = getSnapshotDir(joined);
  for (const name of existsSync(made) ? readdirSync(made) : [])
    moveFile(join(made, name), join(getSnapshotDir(dir), name));
  syncDirectory(getSnapshotDir(dir));
  if (existsSync(getChainDbPath(joined))) {
    rmSync(getJournalPath(dir), { force: true });
    moveDatabase(getChainDbPath(joined), getChainDbPath(dir));
  }
  syncDirectory(dir);
  rmSync(joined, { recursive: true });
}

function moveDatabase(from: string, to: string): void {
  if (!existsSync(from)) return; // The file was already moved before a crash.
  // Remove the old write-ahead log first, or SQLite would apply it to the new database.
  removeWalFiles(to);
  moveFile(from, to);
}

function removeDatabase(file: string): void {
  removeWalFiles(file);
  rmSync(file, { force: true });
}

function removeWalFiles(file: string): void {
  const path = existsSync(file) ? realpathSync(file) : file;
  for (const suffix of ["-wal", "-shm"]) rmSync(path + suffix, { force: true });
}

/** Moves a file. If the destination is a symlink, such as to another disk, replaces the link's target. */
function moveFile(from: string, to: string): void {
  const target = existsSync(to) ? realpathSync(to) : to;
  try {
    renameSync(from, target);
  } catch (error) {
    if (getSystemErrorCode(error) !== "EXDEV") throw error;
    const unfinished = join(dirname(target), `${basename(target)}.new`);
    copyFileSync(from, unfinished);
    syncFile(unfinished);
    renameSync(unfinished, target);
    rmSync(from);
  }
  syncDirectory(dirname(target));
}
