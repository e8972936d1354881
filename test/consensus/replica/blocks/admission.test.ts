import { describe, expect, it } from "vitest";
import { Finality } from "../../../../consensus/finality.ts";
import { Admission } from "../../../../consensus/replica/blocks/admission.ts";
import { StepEffects } from "../../../../consensus/replica/stepEffects.ts";
import { makeLedger } from "../../../fixtures/memoryLedger.ts";
import { KEYS, naiveChild, naiveGenesis, testGenesis } from "../../../fixtures/naiveChain.ts";

const genesis = testGenesis();
const root = naiveGenesis(genesis);
const [, A, B] = KEYS as [string, string, string];

/** @param isSurplus what the engine says of every block @param state whether the node is about to begin with a snapshot */
function make(isSurplus = false, state = { takesNoBlocks: false }) {
  const { ledger } = makeLedger(genesis);
  const sentBefore: [string, readonly string[]][] = [];
  const engine = { headerSeen: () => undefined, bft: { isSurplus: () => isSurplus } };
  const sync = { sentBefore: (peers, { id }) => sentBefore.push([id, peers]) };
  const core = {
    start: { oldest: root, blocks: [] },
    ledger,
    finality: new Finality(ledger, undefined),
    effects: new StepEffects(() => 0),
    kit: () => ({ proofOf: () => undefined }),
  };
  const later = {
    engine: () => engine,
    sync: () => sync,
    takesNoBlocks: () => state.takesNoBlocks,
    doubts: () => false,
  };
  const admission = new Admission(core, { certified: () => undefined }, later);
  return { admission, ledger, sentBefore };
}

describe("Admission of blocks", () => {
  it("A surplus block stays out until this node asks for it, and then its first sender counts as having it", () => {
    const { admission, ledger, sentBefore } = make(true);
    const { block } = naiveChild(genesis, root);
    expect(admission.accept(A, block).kind).toBe("surplus");
    expect(ledger.get(block.id)).toBeUndefined();
    expect(admission.accept(B, block, true).kind).toBe("added");
    expect(sentBefore).toEqual([[block.id, [A]]]);
  });

  it("No block enters the ledger while a snapshot is about to replace all blocks [T4]", () => {
    const state = { takesNoBlocks: true };
    const { admission, ledger } = make(false, state);
    const { block } = naiveChild(genesis, root);
    for (const isRequested of [false, true]) expect(admission.accept(A, block, isRequested).kind).toBe("surplus");
    expect(ledger.get(block.id)).toBeUndefined();
    state.takesNoBlocks = false;
    expect(admission.accept(A, block).kind).toBe("added");
  });

  it("A block without its parent waits, and when it enters the ledger all its senders count as having it", () => {
    const { admission, sentBefore } = make();
    const parent = naiveChild(genesis, root);
    const child = naiveChild(genesis, parent);
    const grandchild = naiveChild(genesis, child);
    for (const peer of [A, B]) expect(admission.accept(peer, grandchild.block).kind).toBe("orphan");
    expect(admission.accept(B, child.block, true).kind).toBe("orphan");
    expect(sentBefore).toEqual([]);
    expect(admission.accept(A, parent.block).kind).toBe("added");
    expect(sentBefore).toEqual([
      [child.id, [B]],
      [grandchild.id, [A, B]],
    ]);
  });

  it("A peer that lost its link no longer counts as having the blocks that it sent [H3]", () => {
    const { admission, sentBefore } = make();
    const parent = naiveChild(genesis, root);
    const child = naiveChild(genesis, parent);
    for (const peer of [A, B]) admission.accept(peer, child.block);
    admission.peerDown(A);
    admission.accept(B, parent.block);
    expect(sentBefore).toEqual([[child.id, [B]]]);
  });

  it("An invalid block is rejected, and nobody counts as having it", () => {
    const { admission, sentBefore, ledger } = make();
    const parent = naiveChild(genesis, root);
    const wrong = naiveChild(genesis, parent, { wrong: { height: 7 } });
    expect(admission.accept(A, wrong.block).kind).toBe("orphan");
    admission.accept(A, parent.block);
    expect([admission.accept(B, wrong.block).kind, ledger.get(wrong.id), sentBefore]).toEqual([
      "rejected",
      undefined,
      [],
    ]);
  });
});
