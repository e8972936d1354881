/**
 * A Byzantine producer that was already a producer under Raft or VSR, before the chain switched to BFT. Nodes that have
 * not seen the switch still validate by the earlier engine, under which its signature alone makes a block valid.
 */
import { fromTrustedHex } from "../../../base/bytes.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { appendLeaf, hashLeaf } from "../../../chain/history/merkle.ts";
import { getPrimary } from "../../../consensus/leading/headerRules.ts";
import type { BehaviourFactory, ByzantineToolkit } from "./toolkit.ts";

export const forgeBlocksForPreBftNodes: BehaviourFactory = (toolkit) => {
  /** For each node, the parent of the last forged branch sent to it, so that no branch is sent twice. */
  const told = new Map<number, BlockNode>();
  const misbehave = (): void => {
    for (const { index, ledger } of toolkit.listPreBftNodes()) {
      const { committed } = ledger;
      const { current, next } = committed.setsAfter;
      if (told.get(index) === committed || next !== undefined || !current.producers.includes(toolkit.key)) continue;
      if (!toolkit.node.replica.getStatus().peers.some(({ peer }) => peer === toolkit.getNodeKey(index))) continue;
      told.set(index, committed);
      sendForgedBranch(toolkit, index, committed);
    }
  };
  return { tick: misbehave, onStep: (input) => input.kind === "peerUp" && misbehave() };
};

/** Sends two forged blocks. The header of the second claims that the first is irreversible. */
function sendForgedBranch(toolkit: ByzantineToolkit, to: number, parent: BlockNode): void {
  let view = parent.view + 1;
  // Choose a view whose primary is the Byzantine producer, because under VSR only the primary may sign blocks.
  while (getPrimary(parent.setsAfter, view) !== toolkit.key) view++;
  const block = toolkit.makeEmptyChild(parent, view);
  const { id, header } = block;
  const frontier = appendLeaf(parent.frontier, hashLeaf(fromTrustedHex(id)));
  const first = { ...parent, id, view, height: header.height, block, frontier };
  const second = toolkit.makeEmptyChild(first, view, { irreversibleHeight: header.height });
  for (const each of [block, second]) toolkit.node.sendFrame(to, "chain", toolkit.encodeBlockFrame(each));
}
