/**
 * Gives a copy of a chain its state. A state.db that was restored for that purpose is changed in place and then taken over,
 * because building another one would take as long as the restore.
 */
import { constants, copyFileSync } from "node:fs";
import { State, type StateChange } from "../../chain/state/state.ts";
import { ROOT_ID } from "../../chain/state/tree/stateBranch.ts";
import type { TreeRow } from "../../chain/state/tree/treeStore.ts";
import { PRODUCER_SET_KEY } from "../../chain/producers/producerChange.ts";
import type { Connection } from "../storage/connection.ts";
import { openDerivedWriter } from "../storage/derived/derivedFile.ts";
import { packDerivedWrite, unpackDerivedWrite } from "../storage/derived/derivedWritePacking.ts";
import {
  getStateDbPath,
  STATE_FORMAT,
  type StateReader,
  StateTables,
  toCoreStateReader,
} from "../storage/derived/stateDatabase.ts";
import type { DerivedWrite } from "../storage/types.ts";

interface TemporaryState {
  readonly dir: string;
  readonly genesis: { readonly chainId: string };
  readonly state: StateReader;
  readonly height: number;
  readonly id: string;
  readonly stateHash: string | undefined;
}

/**
 * Writes changes into a temporary state.db. Its tree then is that of the copy's block 0, which lacks the chain's own entry.
 * @param outcomes the value that this entry has in the file of an initial state
 */
export function changeTemporaryState(
  chain: TemporaryState,
  changes: readonly StateChange[],
  outcomes: Uint8Array,
): void {
  const { height, id } = chain;
  const tree = listChangedTreeRows(chain, changes);
  write(chain, { height, id, changes: [{ key: PRODUCER_SET_KEY, value: outcomes }, ...changes], tree, blocks: [] });
}

function listChangedTreeRows(chain: TemporaryState, changes: readonly StateChange[]): TreeRow[] {
  const state = new State(toCoreStateReader(chain.state), chain.height);
  if (chain.stateHash === undefined) state.openInitialTree();
  else state.openTree(chain.stateHash);
  // A small state has no stored tree, and its node builds one.
  if (!state.tree.isComplete) return [{ id: ROOT_ID, content: null }];
  state.beginBlock(chain.height + 1);
  state.delete(PRODUCER_SET_KEY);
  for (const { key, value } of changes) state.put(key, value as Uint8Array);
  state.commitTransaction();
  state.endBlock();
  return state.collectTreeRowsToFlush();
}

/** Makes the changed state.db that of the copy's node in `dir`, at its block 0. */
export function takeOverTemporaryState(chain: TemporaryState, dir: string, chainId: string, blockId: string): void {
  const changes = [{ key: PRODUCER_SET_KEY, value: null }];
  write(chain, { height: 0, id: blockId, changes, blocks: [], firstHeight: chain.height + 1 }, (connection) =>
    connection.prepare("UPDATE meta SET value = ? WHERE key = 'chainId'").run(chainId),
  );
  copyFileSync(getStateDbPath(chain.dir), getStateDbPath(dir), constants.COPYFILE_FICLONE);
}

function write(chain: TemporaryState, flush: DerivedWrite, writeMore?: (connection: Connection) => void): void {
  chain.state.endRead();
  const connection = openDerivedWriter(getStateDbPath(chain.dir), STATE_FORMAT, chain.genesis.chainId);
  try {
    const tables = new StateTables(connection);
    connection.transaction(() => {
      tables.write(unpackDerivedWrite(packDerivedWrite(flush, [])));
      writeMore?.(connection);
    })();
    connection.pragma("wal_checkpoint(TRUNCATE)");
  } finally {
    connection.close();
  }
}
