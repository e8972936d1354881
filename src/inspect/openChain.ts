/** Opens the files of a running, stopped or crashed node, for the commands that read them. */
// oxlint-disable-next-line no-restricted-imports -- The header of a database is binary.
import { readSync, statSync } from "node:fs";
import { join } from "node:path";
import { NODE_FILES } from "../directory/nodeDirectory.ts";
import { type GenesisFile, readGenesisFile } from "../directory/genesisFile.ts";
import { formatNodeSubdirectoryHint } from "../directory/nestedNodeHint.ts";
import { ChainReader } from "../storage/chain/chainReader.ts";
import { replayJournalIfPossible } from "../storage/chain/journalReplay.ts";
import { getRecoveryAdvice } from "../storage/errors.ts";
import { HISTORY_FOLDER, listPageFiles } from "../storage/history/pageFile.ts";
import { StorageError } from "../storage/types.ts";
import { openDescriptor } from "../system/descriptor.ts";

/** Reads the genesis of a node's directory. Throws CANNOT_OPEN if the directory has no valid genesis. */
export function readNodeGenesis(dir: string): GenesisFile {
  const file = join(dir, NODE_FILES.genesis);
  const genesis = readGenesisFile(file);
  if (genesis.ok) return genesis.value;
  throw new StorageError("CANNOT_OPEN", file, genesis.error.message + (formatNodeSubdirectoryHint(dir) ?? ""));
}

/** Opens chain.db, after replaying any journal left by a crash. Throws the same errors as `ChainReader.open`. */
export function openChain(dir: string, chainId: string, mode?: "salvage"): ChainReader {
  assertSqliteFile(join(dir, "chain.db"));
  replayJournalIfPossible(dir, chainId);
  return ChainReader.open(dir, chainId, mode);
}

/** Explains that restored history is still being copied into the databases; undefined if no page files are left. */
export function explainPendingHistoryImport(dir: string): string | undefined {
  const folder = join(dir, HISTORY_FOLDER);
  if (listPageFiles(dir).length === 0) return undefined;
  return `not here yet: the node copies its history from ${folder} while it runs; start it if it is stopped and try again later, or ask another node`;
}

const SQLITE_MAGIC = "SQLite format 3\0";

/** Throws CANNOT_OPEN if a file lacks the SQLite header, so that it is not reported as a damaged database. */
function assertSqliteFile(file: string): void {
  if (statSync(file, { throwIfNoEntry: false })?.isFile() !== true) return; // the reader throws for a missing file
  let start: Buffer;
  try {
    using opened = openDescriptor(file, "r");
    start = Buffer.alloc(SQLITE_MAGIC.length);
    readSync(opened.fd, start);
  } catch {
    return; // the reader throws for a file that cannot be read
  }
  if (start.toString("latin1") === SQLITE_MAGIC) return;
  throw new StorageError("CANNOT_OPEN", file, `${file} is not a SQLite database; ${getRecoveryAdvice("chain", file)}`);
}
