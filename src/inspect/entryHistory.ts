/**
 * Traces the history of one state entry by re-executing the chain from its genesis, because nodes do not store which
 * entries a transaction changed.
 */
import { equalBytes } from "../../base/bytes.ts";
import type { Block } from "../../chain/block/block.ts";
import type { Application } from "../../chain/execution/application.ts";
import type { Genesis } from "../../chain/genesis.ts";
import { FaultFound, formatFault } from "./verificationReport.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { withReplayStartState } from "./replay/replayStartState.ts";
import { type ChainReplay, replay } from "./replay/replay.ts";

export interface EntryChange {
  readonly block: Block;
  /** Index of the transaction in the block; undefined if the genesis or an application migration made the change. */
  readonly index: number | undefined;
  /** The new value; undefined: the entry was deleted. */
  readonly value: Uint8Array | undefined;
  /** Reads the state after the change. Valid only during the callback that reports the change. */
  readonly read: (key: string) => Uint8Array | undefined;
}

interface ReplayableChain {
  readonly genesis: Genesis;
  readonly application: Application;
  /** File with the initial state, if the genesis references one. */
  readonly firstState: string;
  /** Blocks from height 1 on. */
  readonly blocks: AsyncIterable<Block>;
}

/**
 * Reports each change of an entry, oldest first. Rejects with a StorageError.
 * @param key the entry's state key, as a binary string
 * @returns an error if the results of re-execution differ from those recorded in the blocks
 */
export async function traceEntryChanges(
  { blocks, ...chain }: ReplayableChain,
  key: string,
  changed: (change: EntryChange) => void,
): Promise<Result<undefined, string>> {
  let last: Uint8Array | undefined;
  const onTransaction = ({ verifier, execution }: ChainReplay, index?: number): void => {
    const value = execution?.read(key);
    if (value === undefined || last === undefined ? value === last : equalBytes(value, last)) return;
    last = value;
    changed({ block: verifier.block, index, value, read: (other) => execution?.read(other) });
  };
  const read = async function* () {
    for await (const block of blocks) yield { block, certificate: undefined };
  };
  try {
    await withReplayStartState(chain, (base) =>
      replay(base, read, { ignoresSignatures: true, onStart: onTransaction, onTransaction }),
    );
    return ok(undefined);
  } catch (error) {
    if (!(error instanceof FaultFound)) throw error;
    return err(formatFault(error.fault));
  }
}
