/**
 * Explains why a block was lost to a fork, and what happened to its transactions. Shared by the explorer and `cairn
 * inspect`.
 */
import type { LostBlock } from "../api/chain.ts";
import type { LostOutcome } from "../api/history.ts";

/**
 * Explains why a block was lost, and which block became irreversible instead.
 * @param nameOf returns the name of a producer
 */
export function describeWhyBlockLost(block: LostBlock, nameOf: (key: string) => string): string {
  const { reason, detail = "", winner, height, view } = block;
  const isFirst = height === winner.height;
  const it = isFirst ? "it" : `block ${winner.height} of its branch`;
  const maker = isFirst ? nameOf(block.producer) : "its producer";
  const ofView = isFirst ? `view ${view}` : "its view";
  const causes: Readonly<Record<typeof reason, string>> = {
    laterView: `${maker} lost its leadership before a quorum had committed ${it}`,
    earlierView: `${ofView} ended before a quorum had committed ${it}, and a later leader continued from an older block`,
    sameView:
      `${maker} produced two blocks for height ${winner.height} in one view, and the quorum committed the other ` +
      "block",
    refused: `other producers refused ${it}, so this node gave it up`,
    rejected: `the operator of this node rejected ${it}`,
    invalid: `this node found ${it} invalid (${detail})`,
  };
  const won = `Block ${winner.height} of ${nameOf(winner.producer)}, from view ${winner.view}, became irreversible instead`;
  return `It lost because ${causes[reason]}. ${won}.`;
}

/**
 * Describes what happened to a transaction of a lost block.
 * @param timeText formats a chain timestamp
 */
export function describeLostTransaction(
  { status, height, expiresAt }: LostOutcome,
  timeText: (timeMs: number) => string,
): string {
  switch (status) {
    case "irreversible":
      return `irreversible in block ${height}`;
    case "included":
      return `in block ${height}, which is not irreversible yet`;
    case "pending":
      return "waits for a new block";
    case "expired":
      return "expired: it was never executed";
    case "absent":
      return `not in the chain so far; valid until ${timeText(expiresAt)}`;
    case "unknown":
      return "unknown here: ask a node with all blocks and an index";
  }
}
