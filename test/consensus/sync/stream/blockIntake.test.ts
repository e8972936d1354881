import { describe, expect, it } from "vitest";
import { UNCERTIFIED_BLOCKS_MAX, UNCERTIFIED_BYTES_MAX } from "../../../../consensus/bft/guarantees.ts";
import { WINDOW_BLOCKS } from "../../../../consensus/constants.ts";
import { FinalityTracker } from "../../../../consensus/finalityTracker.ts";
import { BlockIntake } from "../../../../consensus/sync/stream/blockIntake.ts";
import { StepEffects } from "../../../../consensus/protocol/stepEffects.ts";
import { makeLedger } from "../../../fixtures/memoryLedger.ts";
import { KEYS, naiveChild, naiveGenesis, START_TIME, testGenesis } from "../../../fixtures/naiveChain.ts";

const genesis = testGenesis();
const root = naiveGenesis(genesis);
const [, A, B] = KEYS as [string, string, string];

/**
 * @param prepared ids of the blocks that a quorum has prepared @param state whether the node is about to begin with a
 * snapshot
 */
function make(prepared: readonly string[] = [], state = { takesNoBlocks: false }) {
  const { ledger } = makeLedger(genesis);
  const sentBefore: [string, readonly string[]][] = [];
  const engine = {
    onHeader: () => undefined,
    bft: { hasValidViewJustification: () => true, listPreparedIds: () => prepared },
  };
  const sync = { onBlockAcceptedLate: (peers, { id }) => sentBefore.push([id, peers]) };
  const core = {
    options: { oldest: root, blocks: [] },
    ledger,
    syncLimits: { farBehindBlocks: 4 },
    commonTime: { agreed: START_TIME },
    finality: new FinalityTracker(ledger, undefined),
    effects: new StepEffects(() => 0),
    getEngineAdapter: () => ({ readBlockProof: () => undefined }),
  };
  const later = {
    getEngine: () => engine,
    getSync: () => sync,
    shouldIgnoreBlocks: () => state.takesNoBlocks,
    isViewTooHigh: () => false,
  };
  const blockIntake = new BlockIntake(core, { onCertificate: () => undefined }, later);
  return { blockIntake, ledger, sentBefore, engine };
}

describe("Intake of blocks", () => {
  /** Blocks of one producer and view above block 0, which differ in their times. */
  const siblings = (count: number) =>
    Array.from({ length: count }, (_, n) => naiveChild(genesis, root, { time: START_TIME + 1 + n }));

  it("A block beyond its producer's quota stays out until a descendant is certified, and then its sender counts as having it", () => {
    const prepared: string[] = [];
    const { blockIntake, ledger, sentBefore } = make(prepared);
    const [last, ...others] = siblings(UNCERTIFIED_BLOCKS_MAX + 1);
    for (const { block } of others) expect(blockIntake.add(A, block).kind).toBe("added");
    const child = naiveChild(genesis, last);
    expect([child, last].map(({ block }) => blockIntake.add(A, block).kind)).toEqual(["orphan", "surplus"]);
    expect(blockIntake.add(A, naiveChild(genesis, root, { view: 2 }).block).kind).toBe("added");
    prepared.push(child.id);
    expect(blockIntake.add(B, last.block).kind).toBe("added");
    expect(ledger.get(child.id)).toBeDefined();
    expect(sentBefore).toContainEqual([last.id, [A]]);
  });

  it.each([
    ["whose certificate its peer lacks has a bound", (height: number) => height - 1, WINDOW_BLOCKS + 5],
    ["that no node has committed enters the ledger", () => 0, 100],
  ])("Under Raft and VSR, a stream of blocks %s", (_, getIrreversibleHeight, kept) => {
    const { blockIntake, ledger, engine } = make();
    engine.bft = undefined;
    for (let [parent, height] = [root, 1]; height <= 100; height++) {
      parent = naiveChild(genesis, parent, { irreversibleHeight: getIrreversibleHeight(height) });
      blockIntake.add(A, parent.block);
    }
    expect([ledger.best.height, ledger.sizes.orphans]).toEqual([kept, 0]);
  });

  it("Under Raft and VSR, large blocks whose certificate the peer lacks have a bound in bytes", () => {
    const { blockIntake, ledger, engine } = make();
    engine.bft = undefined;
    const signature = new Uint8Array(UNCERTIFIED_BYTES_MAX / 4);
    for (let [parent, height] = [root, 1]; height <= 5; height++) {
      parent = naiveChild(genesis, parent, { irreversibleHeight: height - 1 });
      blockIntake.add(A, { ...parent.block, signature });
    }
    expect(ledger.best.height).toBe(4);
  });

  it("Orphans count towards the quota when their parent arrives", () => {
    const { blockIntake, ledger } = make();
    const parent = naiveChild(genesis, root);
    for (let n = 0; n < 2 * UNCERTIFIED_BLOCKS_MAX; n++)
      blockIntake.add(A, naiveChild(genesis, parent, { time: START_TIME + 9 + n }).block);
    blockIntake.add(A, parent.block);
    expect(ledger.sizes).toMatchObject({ blocks: 1 + UNCERTIFIED_BLOCKS_MAX, orphans: 0 });
  });

  it("Large blocks use up the quota by their size", () => {
    const { blockIntake } = make();
    const signature = new Uint8Array(UNCERTIFIED_BYTES_MAX / 4);
    const kinds = siblings(5).map(({ block }) => blockIntake.add(A, { ...block, signature }).kind);
    expect(kinds).toEqual(["added", "added", "added", "added", "surplus"]);
  });

  it("No block enters the ledger while a snapshot is about to replace all blocks [T4]", () => {
    const state = { takesNoBlocks: true };
    const { blockIntake, ledger } = make([], state);
    const { block } = naiveChild(genesis, root);
    expect(blockIntake.add(A, block).kind).toBe("surplus");
    expect(ledger.get(block.id)).toBeUndefined();
    state.takesNoBlocks = false;
    expect(blockIntake.add(A, block).kind).toBe("added");
  });

  it("A block without its parent waits, and when it enters the ledger all its senders count as having it", () => {
    const { blockIntake, sentBefore } = make();
    const parent = naiveChild(genesis, root);
    const child = naiveChild(genesis, parent);
    const grandchild = naiveChild(genesis, child);
    for (const peer of [A, B]) expect(blockIntake.add(peer, grandchild.block).kind).toBe("orphan");
    expect(blockIntake.add(B, child.block).kind).toBe("orphan");
    expect(sentBefore).toEqual([]);
    expect(blockIntake.add(A, parent.block).kind).toBe("added");
    expect(sentBefore).toEqual([
      [child.id, [B]],
      [grandchild.id, [A, B]],
    ]);
  });

  it("A peer that lost its link no longer counts as having the blocks that it sent [H3]", () => {
    const { blockIntake, sentBefore } = make();
    const parent = naiveChild(genesis, root);
    const child = naiveChild(genesis, parent);
    for (const peer of [A, B]) blockIntake.add(peer, child.block);
    blockIntake.onPeerDown(A);
    blockIntake.add(B, parent.block);
    expect(sentBefore).toEqual([[child.id, [B]]]);
  });

  it("An invalid block is rejected, and nobody counts as having it", () => {
    const { blockIntake, sentBefore, ledger } = make();
    const parent = naiveChild(genesis, root);
    const wrong = naiveChild(genesis, parent, { wrong: { height: 7 } });
    expect(blockIntake.add(A, wrong.block).kind).toBe("orphan");
    blockIntake.add(A, parent.block);
    expect([blockIntake.add(B, wrong.block).kind, ledger.get(wrong.id), sentBefore]).toEqual([
      "rejected",
      undefined,
      [],
    ]);
  });
});
