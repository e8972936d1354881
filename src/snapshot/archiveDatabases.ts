/**
 * Moves the databases that a snapshot is about to replace into a new archive folder (segment). The files are
 * hard-linked, which takes neither time nor space, and leaves the node with a chain.db at every moment.
 */
import {
  chmodSync,
  copyFileSync,
  existsSync,
  linkSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
} from "node:fs";
import { basename, dirname, join } from "node:path";
import type { HeightRange } from "../../chain/history/heightRanges.ts";
import { CODE_FOLDER } from "../directory/codeFiles.ts";
import { NODE_FILES } from "../directory/nodeDirectory.ts";
import { FIRST_STATE_FILE } from "../directory/genesisStateFile.ts";
import { getSegmentDir } from "../storage/archive.ts";
import { ChainReader } from "../storage/chain/chainReader.ts";
import { CHAIN_WRITER_SETTINGS, getChainDbPath } from "../storage/chain/chainSchema.ts";
import { openWriter } from "../storage/connection.ts";
import { getIndexDbPath } from "../storage/derived/indexSegments.ts";
import { getStateDbPath } from "../storage/derived/stateDatabase.ts";
import { getProofPath } from "../storage/storedSnapshot.ts";
import { syncDirectory, syncFile } from "../system/diskSync.ts";

/**
 * Archives the current databases, and can be repeated after a crash. The caller holds the lock, and has copied the vote
 * record to the new chain.db.
 * @param hasOldState false if state.db is already that of the snapshot
 */
export function archiveDatabases(dir: string, hasOldState: boolean): void {
  const range = existsSync(getChainDbPath(dir)) ? readHeightRange(dir) : undefined;
  if (range === undefined) return;
  const segment = getSegmentDir(dir, range);
  dropVoteRecord(dir);
  // Also archives the genesis and code files, so that commands can read the archive folder like a node's directory.
  for (const name of [NODE_FILES.genesis, FIRST_STATE_FILE, ...listCodeFiles(dir)])
    linkOrCopy(join(dir, name), join(segment, name));
  linkOrCopy(getProofPath(dir, range.to), getProofPath(segment, range.to));
  for (const locate of [getIndexDbPath, ...(hasOldState ? [getStateDbPath] : []), getChainDbPath])
    linkDatabase(locate(dir), segment);
  for (const folder of [segment, dirname(segment), dir]) syncDirectory(folder);
}

function listCodeFiles(dir: string): string[] {
  const folder = join(dir, CODE_FOLDER);
  const names = existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: "utf8" }) : [];
  return names.map((name) => join(CODE_FOLDER, name));
}

function readHeightRange(dir: string): HeightRange | undefined {
  using chain = ChainReader.open(dir);
  const { firstHeight, irreversible } = chain.readMeta();
  return firstHeight === undefined ? undefined : irreversible && { from: firstHeight, to: irreversible.height };
}

/**
 * Deletes the archived vote record, so that a producer cannot vote with it if the operator restores this file [S12].
 */
function dropVoteRecord(dir: string): void {
  const connection = openWriter(getChainDbPath(dir), CHAIN_WRITER_SETTINGS);
  try {
    connection.exec("INSERT OR REPLACE INTO meta (key, value) VALUES ('archived', 1); DELETE FROM record");
  } finally {
    connection.close();
  }
}

/** Links a database into the segment. If it is a symlink to another disk, the archived file stays on that disk. */
function linkDatabase(file: string, segment: string): void {
  if (!existsSync(file)) return;
  const [source, name] = [realpathSync(file), join(segment, basename(file))];
  const target = lstatSync(file).isSymbolicLink() ? `${source}.${basename(segment)}` : name;
  for (const stale of [name, `${target}-wal`, `${target}-shm`]) rmSync(stale, { force: true });
  // Include the write-ahead log: while another process reads the database, the newest commits exist only there.
  for (const suffix of ["-wal", ""]) linkOrCopy(source + suffix, target + suffix);
  if (existsSync(`${target}-wal`)) syncFile(`${target}-wal`);
  if (target !== name) symlinkSync(target, name);
}

function linkOrCopy(from: string, to: string): void {
  const stats = statSync(from, { throwIfNoEntry: false });
  if (stats?.isFile() !== true) return;
  mkdirSync(dirname(to), { recursive: true });
  rmSync(to, { force: true });
  try {
    linkSync(realpathSync(from), to);
  } catch {
    // Fall back to copying: some file systems lack hard links, and a hard link cannot cross file systems.
    copyFileSync(from, to);
    chmodSync(to, stats.mode | 0o200); // only a writable file can be synced
    syncFile(to);
  }
  syncDirectory(dirname(to));
}
