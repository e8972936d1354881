/**
 * A producer that has been one under Raft or VSR, and is Byzantine since the chain is under BFT. Nodes that do not know
 * of the change yet still judge by the earlier engine, under which its signature alone makes a valid block.
 */
import { hexBytes } from "../../../base/bytes.ts";
import type { BlockNode } from "../../../chain/forkDatabase.ts";
import { append, leafHash } from "../../../chain/history/merkle.ts";
import { primaryOf } from "../../../consensus/leading/headerRules.ts";
import type { BehaviourMaker, ByzantineToolkit } from "./toolkit.ts";

export const earlierEngine: BehaviourMaker = (toolkit) => {
  /** The block on which each node was last sent a false branch. */
  const told = new Map<number, BlockNode>();
  const misbehave = (): void => {
    for (const { index, ledger } of toolkit.uninformed()) {
      const { committed } = ledger;
      const { current, next } = committed.setsAfter;
      if (told.get(index) === committed || next !== undefined || !current.producers.includes(toolkit.key)) continue;
      if (!toolkit.node.replica.status().peers.some(({ peer }) => peer === toolkit.keyOf(index))) continue;
      told.set(index, committed);
      forge(toolkit, index, committed);
    }
  };
  return { tick: misbehave, stepped: (input) => input.kind === "peerUp" && misbehave() };
};

/** Sends two blocks, of which the second says that the first is irreversible. */
function forge(toolkit: ByzantineToolkit, to: number, parent: BlockNode): void {
  let view = parent.view + 1;
  // Under VSR only the primary of a view may sign.
  while (primaryOf(parent.setsAfter, view) !== toolkit.key) view++;
  const block = toolkit.emptyChild(parent, view);
  const { id, header } = block;
  const frontier = append(parent.frontier, leafHash(hexBytes(id)));
  const first = { ...parent, id, view, height: header.height, block, frontier };
  const second = toolkit.emptyChild(first, view, { irreversibleHeight: header.height });
  for (const each of [block, second]) toolkit.node.say(to, "chain", toolkit.blockFrame(each));
}
