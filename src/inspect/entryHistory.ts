/**
 * History of one entry of the state. Only the application knows which entries a transaction changes, and no node stores
 * that, so the chain is executed again from its genesis.
 */
import { equalBytes } from "../../base/bytes.ts";
import type { Block } from "../../chain/block/block.ts";
import type { Application } from "../../chain/execution/application.ts";
import type { Genesis } from "../../chain/genesis.ts";
import { Reexecution } from "./reexecution.ts";
import { FaultFound, faultText } from "./report.ts";
import { err, ok, type Result } from "../../base/result.ts";

export interface EntryChange {
  readonly block: Block;
  /** Index of the transaction; undefined: the genesis or a migration of the application made the change. */
  readonly index: number | undefined;
  /** The new value; undefined: the entry was deleted. */
  readonly value: Uint8Array | undefined;
  /** Reads the state after the change. It is valid only while the change is being reported. */
  readonly read: (key: string) => Uint8Array | undefined;
}

interface Chain {
  readonly genesis: Genesis;
  readonly application: Application;
  /** File with the first state, if the genesis names one. */
  readonly firstState: string;
  /** Blocks from height 1 on. */
  readonly blocks: AsyncIterable<Block>;
}

/**
 * Reports each change of an entry, oldest first. Rejects with a StorageError.
 * @param key of the state, as a binary string
 * @returns an error if the application gives other results than the blocks have
 */
export async function followEntry(
  { genesis, application, firstState, blocks }: Chain,
  key: string,
  changed: (change: EntryChange) => void,
): Promise<Result<undefined, string>> {
  const reexecution = await Reexecution.start(genesis, application, firstState);
  let last: Uint8Array | undefined;
  const look = (block: Block, index: number | undefined): void => {
    const value = reexecution.read(key);
    if (value === undefined || last === undefined ? value === last : equalBytes(value, last)) return;
    last = value;
    changed({ block, index, value, read: (other) => reexecution.read(other) });
  };
  try {
    look(reexecution.genesisBlock, undefined);
    for await (const block of blocks) {
      reexecution.execute(block, (index) => look(block, index));
      if (reexecution.runIsFull) await reexecution.endRun();
    }
    return ok(undefined);
  } catch (error) {
    if (!(error instanceof FaultFound)) throw error;
    return err(faultText(error.fault));
  } finally {
    await reexecution.close();
  }
}
