/** Messages that explain why a node lacks blocks or receipts, and where to get them. */
import type { ChainSource } from "./chainSource.ts";
import { Failure } from "../../system/failure.ts";

const FULL_NODE_HINT = "ask a node that has all blocks, or one restored from a full backup";

export async function explainMissingBlocks(source: ChainSource, firstHeight: number): Promise<string> {
  const why = (await source.describePendingBackfill()) ?? `not kept here: ${FULL_NODE_HINT}`;
  return `blocks below ${firstHeight} are ${why}`;
}

/** Creates the "no such block" error. For a lookup by id, it adds which blocks the node does not store. */
export async function createNoSuchBlockError(source: ChainSource, ref: string): Promise<Failure> {
  const first = ref.length >= 8 ? await source.getFirstHeight() : 0;
  const older = first === 0 ? "" : `, but ${await explainMissingBlocks(source, first)}`;
  return new Failure("refused", `there is no block ${ref} here${older}`);
}

/**
 * Explains why a node has no receipts for a block, and where to get them.
 * @param height height of the irreversible block
 */
export async function explainMissingReceipts(source: ChainSource, height: number): Promise<string> {
  const { firstReceiptHeight: first = 0 } = await source.getSummary();
  const later = height < first && (await source.describePendingBackfill());
  if (later) return `receipts below block ${first} are ${later}`;
  if (height < first)
    return `this node began with a snapshot, and has receipts only from block ${first} on: ${FULL_NODE_HINT}`;
  return `this node does not have the receipts of block ${height}: start it if it is stopped, or ask another node`;
}

/**
 * Explains which part of the requested history a node lacks, and where to get it. Returns undefined if nothing is
 * missing.
 * @param from the lowest requested height; undefined for the whole history
 * @param lowest the lowest height that could be read
 */
export async function explainMissingHistory(
  source: ChainSource,
  from: number | undefined,
  lowest: number,
): Promise<string | undefined> {
  if (lowest > Math.max(1, from ?? 0)) return explainMissingBlocks(source, lowest);
  if (from !== undefined) return undefined;
  const { continues } = (await source.getGenesisJson()) as { readonly continues?: { readonly chainId: string } };
  return (
    continues &&
    `earlier transactions are in chain ${continues.chainId}, which this one continues: inspect a directory of that chain`
  );
}
