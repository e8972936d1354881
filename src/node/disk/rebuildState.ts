/** Rebuilds a missing state.db. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import type { Application } from "../../../chain/execution/application.ts";
import { type Genesis, getGenesisStateFile } from "../../../chain/genesis.ts";
import { makeGenesisBlock } from "../../../chain/genesisBlock.ts";
import type { StateSource } from "../../snapshot/buildDatabases.ts";
import { getSnapshotPath, listSnapshotHeights, StoredSnapshot } from "../../storage/storedSnapshot.ts";
import { ChainReader } from "../../storage/chain/chainReader.ts";
import { listMissingCode } from "../../snapshot/snapshotCode.ts";
import { SnapshotThread } from "../../snapshot/snapshotThread.ts";
import { getFileSize } from "../../storage/fileCheck.ts";
import { getStateDbPath } from "../../storage/derived/stateDatabase.ts";
import { StorageError } from "../../storage/types.ts";
import type { Logger } from "../../system/logging.ts";
import { FIRST_STATE_FILE, checkGenesisState, type OnStateRead } from "../../directory/genesisStateFile.ts";
import { SNAPSHOT_PART_BYTES } from "../../../chain/snapshot.ts";

/**
 * Creates a missing state.db if replaying blocks is not enough. Uses the initial state file, or a local snapshot if
 * that file, old blocks or their code are missing. Rejects with a StorageError.
 */
export async function rebuildState(
  dir: string,
  genesis: Genesis,
  application: Application,
  log: Logger,
  onRead?: OnStateRead,
): Promise<void> {
  if ((getFileSize(getStateDbPath(dir)) ?? 0) > 0) return;
  const first = join(dir, FIRST_STATE_FILE);
  const height = findUsableSnapshot(dir, genesis, getGenesisStateFile(genesis) === undefined || existsSync(first));
  if (height === undefined) return importGenesisState(dir, genesis, application, first, onRead);
  const why = "state.db is missing, and so are old blocks, their code or the initial state: starting from a snapshot";
  log.write("warn", "storage", why, { height });
  await buildStateFromSnapshot({ dir, chainId: genesis.chainId, file: getSnapshotPath(dir, height) }, onRead);
}

/** Describes the progress of {@link rebuildState}. */
export function describeRebuild(bytes: number): string {
  return `makes state.db: ${Math.round(bytes / 1e6)} MB of entries`;
}

/** Creates state.db from the initial state file, if the genesis specifies one. Rejects with a StorageError. */
export async function importGenesisState(
  dir: string,
  genesis: Genesis,
  application: Application,
  file: string,
  onRead?: OnStateRead,
): Promise<void> {
  const state = getGenesisStateFile(genesis);
  if (state === undefined) return;
  if (!existsSync(file)) {
    const why = `${file} is missing: this chain began with the state in that file`;
    throw new StorageError("CANNOT_OPEN", file, `${why}; copy it from the directory of another node`);
  }
  checkGenesisState(file, state, onRead);
  const { id } = makeGenesisBlock(genesis, application).block;
  await buildStateFromSnapshot({ dir, chainId: genesis.chainId, file, first: { height: 0, id } }, onRead);
}

async function buildStateFromSnapshot(source: StateSource, onRead?: OnStateRead): Promise<void> {
  const thread = new SnapshotThread({ kind: "state", source }, (part) => onRead?.((part - 1) * SNAPSHOT_PART_BYTES));
  thread.begin();
  await thread.outcome;
}

/**
 * Returns the height of the newest snapshot whose later blocks are all stored locally. Returns undefined if no snapshot
 * is needed, or if none is usable but no block is missing. Throws StorageError if blocks are missing and no snapshot
 * covers them.
 */
function findUsableSnapshot(dir: string, genesis: Genesis, hasFirstState: boolean): number | undefined {
  using chain = ChainReader.open(dir, genesis.chainId);
  const { firstHeight = 1, irreversible } = chain.readMeta();
  if (irreversible === undefined) return undefined;
  if (firstHeight === 1 && hasFirstState && listMissingCode(dir, genesis).length === 0) return undefined;
  const isUsable = (height: number): boolean =>
    height <= irreversible.height && readSnapshotFirstHeight(getSnapshotPath(dir, height)) >= firstHeight;
  const found = listSnapshotHeights(dir).findLast(isUsable);
  if (found !== undefined || firstHeight === 1) return found;
  const [state, what] = [getStateDbPath(dir), `the blocks below ${firstHeight}, and a snapshot in their place`];
  const remedy =
    'A follower starts again in an empty directory, from a backup or from other nodes; a producer: docs/guides/recovery.md, "A lost disk"';
  throw new StorageError(
    "CANNOT_OPEN",
    state,
    `${state} is gone, and this node lacks the data to rebuild it: ${what}. ${remedy}`,
  );
}

function readSnapshotFirstHeight(snapshot: string): number {
  try {
    const file = StoredSnapshot.open(snapshot);
    file.close();
    return file.firstHeight;
  } catch {
    return Number.NEGATIVE_INFINITY;
  }
}
