/** BFT leaders that make invalid blocks. */
import { describe, expect, it } from "vitest";
import type { Block } from "../../../../chain/block/block.ts";
import { encodeHandoffJustification } from "../../../../consensus/bft/certificates.ts";
import { bftRecordMessage } from "../../../../consensus/bft/bftVoteRecord.ts";
import type { Effect } from "../../../../consensus/replica/types.ts";
import { UNCERTIFIED_BLOCKS_MAX } from "../../../../consensus/bft/guarantees.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { Cluster, createByzantineToolkit } from "../../../../tools/sim/scenarios/cluster.ts";
import type { ScriptedPeer } from "../../../../tools/sim/scenarios/scriptedPeer.ts";

const LEADER = 1;
const HONEST = [0, 2, 3];
const WINDOW = 8;

/**
 * Opens four producers, of which the leader is scripted.
 * @param honest the honest producers that are started
 */
function clusterOf(honest: readonly number[]): { readonly cluster: Cluster; readonly byzantine: ScriptedPeer } {
  const settings = { windowBlocks: WINDOW };
  const cluster = Cluster.closed(4, { engine: "bft", seed: 4, byzantine: 1, settings });
  expect(cluster.simulation.honest.map(({ index }) => index)).toEqual(HONEST);
  for (const each of honest) cluster.start(each);
  const byzantine = cluster.replaceWithScriptedPeer(LEADER);
  for (const each of honest) byzantine.connect(each);
  cluster.advance(500);
  return { cluster, byzantine };
}

/** Makes the first block of the leader's view, with a wrong hash of the state. */
function invalidBlock(cluster: Cluster, seenBy: number): Block {
  const zero = cluster.head(seenBy);
  const fields = { time: zero.block.header.time + 1, stateHash: "f".repeat(64) };
  return createByzantineToolkit(cluster, LEADER).makeEmptyChild(zero, 1, fields, {
    entry: encodeHandoffJustification(new Uint8Array(0)),
  });
}

it("The producers replace a leader at once when its block is invalid, without a transaction that waits", () => {
  const { cluster, byzantine } = clusterOf(HONEST);
  const block = invalidBlock(cluster, 0);
  for (const each of HONEST) byzantine.sendFrame(each, "chain", encodeBlockFrame(block));
  cluster.runUntil("another view is open", () => HONEST.every((each) => cluster.head(each).view > 1), 2_000);
  cluster.runUntil(
    "it is committed",
    () => HONEST.every((each) => cluster.node(each).replica.ledger.committed.view > 1),
    2_000,
  );
});

it("A node that cannot replace the leader alone takes a bounded number of descendants of an invalid block", () => {
  const [honest] = HONEST as [number];
  const { cluster, byzantine } = clusterOf([honest]);
  const { ledger } = cluster.node(honest).replica;
  let block = invalidBlock(cluster, honest);
  for (let i = 0; i < 2 * UNCERTIFIED_BLOCKS_MAX; i++) {
    byzantine.sendFrame(honest, "chain", encodeBlockFrame(block));
    cluster.advance(20);
    const node = ledger.get(block.id);
    if (node === undefined) break;
    block = createByzantineToolkit(cluster, LEADER).makeEmptyChild(node, 1);
  }
  expect(block.header.height).toBe(UNCERTIFIED_BLOCKS_MAX + 1);
  expect([...ledger.listNodes()]).toHaveLength(UNCERTIFIED_BLOCKS_MAX + 1);
});

// A quorum has certified a block that is invalid for this node. Either more producers are Byzantine than the protocol
// tolerates, or the node itself is broken, so it halts.

/**
 * Lets the other three producers certify a first block with a wrong hash of the state.
 * @returns the reason for which the honest producer halted
 */
function certified(order: "block first" | "votes first"): {
  readonly cluster: Cluster;
  readonly honest: number;
  readonly why: string | undefined;
} {
  const cluster = Cluster.closed(4, { engine: "bft", seed: 4, byzantine: 3 });
  const [honest] = cluster.simulation.honest.map(({ index }) => index) as [number];
  expect(honest).not.toBe(LEADER);
  let halt: Extract<Effect, { kind: "halt" }> | undefined;
  cluster.simulation.listeners.push({
    onStep: (_, __, effects) => {
      halt ??= effects.find((effect) => effect.kind === "halt");
    },
  });
  cluster.start(honest);
  const scriptedPeers = cluster.listOtherNodes(honest).map((index) => cluster.replaceWithScriptedPeer(index));
  for (const scripted of scriptedPeers) {
    scripted.connect(honest);
    scripted.answerVoteRecoveryRequest(honest);
  }
  const zero = cluster.head(honest);
  const fields = { time: zero.block.header.time + 1, stateHash: "f".repeat(64) };
  const entry = encodeHandoffJustification(new Uint8Array(0));
  const block = createByzantineToolkit(cluster, LEADER).makeEmptyChild(zero, 1, fields, { entry });
  const vote = (): void => {
    for (const scripted of scriptedPeers) {
      const toolkit = createByzantineToolkit(cluster, scripted.index);
      const prepare = toolkit.signVote(false, { view: 1, height: 1, id: block.id });
      scripted.unicast(honest, "urgent", toolkit.encodeVotes([prepare]));
    }
    cluster.advance(100);
  };
  const show = (): void => {
    scriptedPeers.find(({ index }) => index === LEADER)?.sendFrame(honest, "chain", encodeBlockFrame(block));
    cluster.advance(100);
  };
  for (const act of order === "block first" ? [show, vote] : [vote, show]) {
    expect(halt).toBeUndefined();
    act();
  }
  return { cluster, honest, reason: halt?.reason };
}

describe("a quorum certified a block that is invalid here", () => {
  it("A node that has found the block invalid before halts, and has never voted for it", () => {
    const { cluster, honest, reason } = certified("block first");
    expect(reason).toMatchObject({ code: "EXECUTION_DIFFERS" });
    expect(cluster.status(honest).engine.status).toBe("halted");
    const record = bftRecordMessage.decode(cluster.node(honest).disk.record as Uint8Array);
    expect(record.ok && [record.value.lastPrepared, record.value.lastCommitted]).toEqual([undefined, undefined]);
  });

  it("A node that executes the block after it was certified halts", () => {
    const { cluster, honest, reason } = certified("votes first");
    expect(reason).toMatchObject({ code: "EXECUTION_DIFFERS" });
    expect(cluster.status(honest).engine.status).toBe("halted");
  });
});
