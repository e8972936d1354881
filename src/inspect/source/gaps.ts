/** Messages that explain why a node lacks blocks or receipts, and where to get them. */
import type { Source } from "./source.ts";

const ASK_FULL_NODE = "ask a node that has all blocks, or one restored from a full backup";

export async function missingBlocks(source: Source, firstHeight: number): Promise<string> {
  const why = (await source.explainBackfill()) ?? `not kept here: ${ASK_FULL_NODE}`;
  return `blocks below ${firstHeight} are ${why}`;
}

/** @param height of an irreversible block whose receipts the node has not given */
export async function missingReceipts(source: Source, height: number): Promise<string> {
  const { firstReceiptHeight: first = 0 } = await source.summary();
  const later = height < first && (await source.explainBackfill());
  if (later) return `receipts below block ${first} are ${later}`;
  if (height < first)
    return `this node began with a snapshot, and has receipts only from block ${first} on: ${ASK_FULL_NODE}`;
  return `this node does not have the receipts of block ${height}: start it if it is stopped, or ask another node`;
}

/**
 * Says which part of the history a node lacks, and where it is; undefined if it lacks none of what was asked for.
 * @param from the lowest block that was asked for; undefined: the whole history
 * @param lowest the lowest block that could be read
 */
export async function missingHistory(
  source: Source,
  from: number | undefined,
  lowest: number,
): Promise<string | undefined> {
  if (lowest > Math.max(1, from ?? 0)) return missingBlocks(source, lowest);
  if (from !== undefined) return undefined;
  const { continues } = (await source.genesis()) as { readonly continues?: { readonly chainId: string } };
  return (
    continues &&
    `earlier transactions are in chain ${continues.chainId}, which this one continues: inspect a directory of that chain`
  );
}
