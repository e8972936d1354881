/** Copies the history of a stopped node from its archive and from DIR/history, as the running node does in the background. */
import { existsSync } from "node:fs";
import { Archive } from "../storage/archive.ts";
import { ChainStore } from "../storage/chain/chainStore.ts";
import { DerivedStore } from "../storage/derived/derivedStore.ts";
import { getIndexDbPath } from "../storage/derived/indexSegments.ts";
import { StateReader } from "../storage/derived/stateDatabase.ts";
import { LocalBackfill } from "../storage/history/localBackfill.ts";
import { findFirstIndexedBlock, BackfillWriter } from "../storage/history/backfillWriter.ts";
import { finishDatabaseSwap } from "./swapDatabases.ts";

export interface CopiedHistory {
  /** Heights from which the node has all blocks, and all blocks with their receipts; 1 if the history is complete. */
  readonly firstHeight: number;
  readonly firstReceiptHeight: number;
  /**
   * Messages about batches of old blocks that are damaged, fail verification, or contain an invalid producer signature.
   */
  readonly faults: readonly string[];
}

/**
 * Backfills a stopped node, and can be interrupted and repeated. The caller holds the directory's lock. Rejects with a
 * StorageError.
 * @param onProgress gets the lowest height so far
 * @param makesIndex whether a directory without index.db gets one
 */
export async function copyHistory(
  dir: string,
  chainId: string,
  onProgress: (height: number) => void = () => undefined,
  makesIndex = false,
): Promise<CopiedHistory> {
  finishDatabaseSwap(dir);
  // Throws if state.db is missing, because only a node's startup may create it.
  StateReader.open(dir, chainId).close();
  const faults: string[] = [];
  const onFault = (message: string): void => void faults.push(message);
  const events = { onError: ({ message }: Error) => onFault(message), onPersisted: () => {}, onStateApplied: () => {} };
  const archive = new Archive(dir, chainId);
  const chain = await ChainStore.open(dir, events, { chainId });
  let derived: DerivedStore | undefined;
  try {
    const index = {
      index: makesIndex || existsSync(getIndexDbPath(dir)),
      indexFrom: findFirstIndexedBlock(chain.reader),
    };
    derived = await DerivedStore.open(dir, events, { chainId, ...index });
    const writer = new BackfillWriter({ chain, derived });
    const local = new LocalBackfill(writer, { dir, chainId, archive, takesSpoiled: true, onFault });
    await local.pages.refresh();
    while (await local.copyPage(() => true)) onProgress(writer.firstBlock);
    while (await writer.fillTransactionIndex());
    await local.removeCopiedSources(chain.reader.readMeta().irreversible?.height ?? 0);
    return { firstHeight: writer.firstBlock, firstReceiptHeight: writer.firstWithReceipts, faults };
  } finally {
    archive.close();
    await Promise.all([derived?.close(), chain.close()]);
  }
}
