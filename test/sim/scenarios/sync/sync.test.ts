/** Sync between neighbours: each finds the blocks that the other lacks, whatever happens meanwhile. */
import { describe, expect, it } from "vitest";
import { toHex } from "../../../../base/bytes.ts";
import type { Block } from "../../../../chain/block/block.ts";
import { encodeProducerChange } from "../../../../chain/producers/producerChange.ts";
import { encodeTransaction, computeTransactionId } from "../../../../chain/block/transaction.ts";
import { RULES_VERSION, ENGINE_RULES } from "../../../../chain/versions.ts";
import { STREAM_MESSAGES } from "../../../../consensus/sync/streamMessages.ts";
import { encodeProposalPayload } from "../../../../tools/sim/world/application.ts";
import { type FaultProfile, NO_FAULTS, NO_WORKLOAD } from "../../../../tools/sim/faultProfiles.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

/** Nodes 3 and 4 follow scripted producers. A message between them takes 20 ms. */
function twoFollowers(
  faults: Partial<FaultProfile> = {},
  rules = RULES_VERSION,
): {
  cluster: Cluster;
  tell: (to: number, blocks: readonly Block[]) => void;
} {
  const latency = { lowMs: 20, highMs: 20, jitter: 0, tailChance: 0, tailMs: 0 };
  const cluster = Cluster.closed(3, { rules, followers: 2, faults: { ...NO_FAULTS, latency, ...faults } });
  const producers = [0, 1, 2].map((index) => cluster.replaceWithScriptedPeer(index));
  cluster.block(3, 4);
  cluster.startAll();
  for (const producer of producers) for (const to of [3, 4]) producer.connect(to);
  const tell = (to: number, blocks: readonly Block[]): void => {
    for (const block of blocks) producers[0]?.sendFrame(to, "chain", encodeBlockFrame(block));
  };
  return { cluster, tell };
}

/** Approvals that nobody has signed, of a change that no node can read before a later version of the rules. */
function unreadableChange(cluster: Cluster): Uint8Array {
  const [key] = cluster.simulation.genesis.configuration.producers as [string];
  const proposal = { base: key, changesBefore: 0, producers: [{ key, name: "", address: "" }], engine: 0 };
  const approvals = [{ producer: key, signature: new Uint8Array(64) }];
  return encodeProducerChange({ proposal, approvals });
}

function last<T>(list: readonly T[]): T {
  return list.at(-1) as T;
}

describe("blocks of rules that the receiver does not know yet", () => {
  it("A neighbour keeps its link when it passes on a block with false signatures that the rules do not ask for", () => {
    const { cluster, tell } = twoFollowers({ checkedOnTheSpot: 0 }, ENGINE_RULES - 1);
    const { blockMaker: forge, simulation } = cluster;
    const transaction = (payload: Uint8Array): Uint8Array => {
      const bytes = encodeTransaction({
        payload,
        nonce: new Uint8Array(16),
        expiresAt: cluster.node(3).clockMs + 9_000,
      });
      simulation.oracles.transactions.onSubmit(toHex(computeTransactionId(bytes)));
      return bytes;
    };
    // The second block is judged by producer sets that follow from the first one.
    const keys = [0, 1, 2, 3].map((index) => cluster.node(index).key);
    const first = forge.makeBlock(forge.genesis, 1, 0, [transaction(encodeProposalPayload(keys))]);
    const second = forge.makeBlock(first, 1, 0, [transaction(unreadableChange(cluster))]);
    tell(3, [first]);
    cluster.advance(100);
    tell(3, [second]);
    cluster.advance(100);
    expect(cluster.head(3).id).toBe(second.id);
    cluster.heal();
    cluster.runUntil("the blocks are passed on", () => cluster.head(4).id === second.id, 1_000);
    expect(cluster.status(4).faults).toMatchObject({ badSignature: 0 });
  });
});

describe("hellos", () => {
  it("Two nodes that both change to another branch while their hellos cross end on the best branch", () => {
    const { cluster, tell } = twoFollowers();
    const { blockMaker: forge } = cluster;
    const old = [forge.makeChain(forge.genesis, 1, 0, 30), forge.makeChain(forge.genesis, 2, 1, 20)] as const;
    const next = [forge.makeChain(forge.genesis, 3, 2, 8), forge.makeChain(old[1][9] as Block, 4, 0, 8)] as const;
    tell(3, old[0]);
    tell(4, old[1]);
    cluster.advance(100);
    cluster.heal();
    cluster.runUntil("the hellos are on their way", () => cluster.simulation.network.isLinked(3, 4), 2_000);
    cluster.advance(10);
    tell(3, next[0]);
    tell(4, next[1]);
    cluster.runUntil(
      "both have the best",
      () => [3, 4].every((index) => cluster.head(index).id === last(next[1]).id),
      3_000,
    );
  });

  it("The sync starts again when the node whose head was named leaves that branch before the answer comes", () => {
    const { cluster, tell } = twoFollowers();
    const { blockMaker: forge } = cluster;
    const common = forge.makeChain(forge.genesis, 1, 0, 10);
    const named = forge.makeChain(last(common), 1, 0, 10);
    const mine = forge.makeChain(common[4] as Block, 2, 1, 3);
    tell(3, [...common, ...named]);
    tell(4, common);
    cluster.advance(100);
    cluster.heal();
    cluster.runUntil(
      "node 4 has heard the hello",
      () => cluster.status(4).peers.some(({ height }) => height === 20),
      2_000,
    );
    // Node 3 leaves the branch for which node 4 waits.
    tell(3, mine);
    cluster.runUntil(
      "both have the best",
      () => [3, 4].every((index) => cluster.head(index).id === last(mine).id),
      3_000,
    );
  });
});

describe("streams of blocks", () => {
  it("A stream resumes from the blocks that a node has after a restart", () => {
    // On a fast line, one batch of checks can hold all remaining blocks.
    const cluster = Cluster.open(3, { followers: 1, faults: { ...NO_FAULTS, bytesPerMs: 500 } });
    cluster.crash(3);
    for (let i = 0; i < 100; i++) cluster.commit(cluster.leader);
    const target = cluster.height(cluster.leader);
    for (const restartAt of [20, 50, 80]) {
      cluster.start(3);
      cluster.runUntil("some blocks arrive", () => cluster.head(3).height >= restartAt, 10_000);
      expect(cluster.height(3)).toBeLessThan(target);
      cluster.crash(3);
    }
    cluster.start(3);
    cluster.awaitConvergence();
    expect(cluster.height(3)).toBe(target);
  });

  it("A stream of 300 blocks brings a follower up to date", () => {
    const cluster = Cluster.open(3, { followers: 1 });
    cluster.crash(3);
    while (cluster.simulation.oracles.finality.height < 300) cluster.commit(cluster.leader);
    cluster.start(3);
    cluster.runUntil("it has caught up", () => cluster.height(3) >= 300, 20_000);
    cluster.awaitConvergence();
  });

  it("A node that starts from nothing catches up with a chain that grows meanwhile", () => {
    const cluster = Cluster.closed(3, {
      seed: 5,
      followers: 1,
      workload: { ...NO_WORKLOAD, transactionsPerSecond: 10 },
    });
    for (const index of [0, 1, 2]) cluster.start(index);
    cluster.runUnderLoad(() => {
      cluster.advance(20_000);
      cluster.start(3);
      cluster.advance(5_000);
      expect(cluster.height(3)).toBeGreaterThan(cluster.height(0) - 5);
    });
  });

  it("Blocks reach the far end of a line of three nodes, also after the middle one restarts", () => {
    const cluster = Cluster.closed(1, { followers: 2 });
    cluster.part([0], [2]);
    cluster.startAll();
    cluster.awaitLeader();
    cluster.commit(0, 5);
    cluster.runUntil("the far end has it", () => cluster.height(2) === cluster.height(0), 3_000);
    cluster.crash(1);
    for (let i = 0; i < 10; i++) cluster.commit(0);
    expect(cluster.height(2)).toBeLessThan(cluster.height(0));
    cluster.start(1);
    cluster.runUntil("the far end has it again", () => cluster.height(2) === cluster.height(0), 5_000);
    cluster.awaitConvergence();
  });

  it("A peer that sends a damaged block loses its link; its good blocks stay, and others send the rest", () => {
    const cluster = Cluster.open(3, { followers: 2 });
    const garbler = cluster.replaceWithScriptedPeer(4);
    cluster.crash(3);
    for (let i = 0; i < 40; i++) cluster.commit(cluster.leader);
    cluster.advance(500);
    const { finality } = cluster.simulation.oracles;
    const blockAt = (height: number): Block =>
      cluster.simulation.oracles.getBlock(finality.getBlockId(height) as string);
    cluster.part([3], [0, 1, 2]);
    cluster.start(3);
    garbler.connect(3);
    const genesis = { view: 0, height: 0, id: cluster.blockMaker.genesis.id };
    garbler.sendFrame(
      3,
      "chain",
      STREAM_MESSAGES.hello.encode({ seq: 1, echo: 0, head: genesis, certified: genesis, locator: [genesis] }),
    );
    for (let height = 1; height < 20; height++) garbler.sendFrame(3, "chain", encodeBlockFrame(blockAt(height)));
    cluster.advance(50);
    const garbled = encodeBlockFrame(blockAt(20));
    garbled[garbled.length - 3] = (garbled.at(-3) as number) ^ 1;
    garbler.sendFrame(3, "chain", garbled);
    cluster.advance(100);
    expect(garbler.closed).toMatchObject([{ by: 3, reason: "undecodable" }]);
    expect(cluster.head(3).height).toBe(19);
    cluster.heal();
    cluster.awaitConvergence();
  });

  it("A peer that claims a long chain and never sends it does not delay the node", () => {
    const cluster = Cluster.open(3, { followers: 2 });
    const staller = cluster.replaceWithScriptedPeer(4);
    staller.connect(3);
    const claimed = { view: 90, height: 5_000, id: "ab".repeat(32) };
    const genesis = { height: 0, id: cluster.blockMaker.genesis.id };
    const hello = (seq: number, echo: number): Uint8Array =>
      STREAM_MESSAGES.hello.encode({
        seq,
        echo,
        head: claimed,
        certified: { view: 0, ...genesis },
        locator: [claimed, genesis].map(({ height, id }) => ({ height, id })),
      });
    staller.sendFrame(3, "chain", hello(1, 1));
    for (let round = 0; round < 10; round++) {
      cluster.commit(3);
      cluster.advance(1_000);
      staller.sendFrame(3, "chain", hello(round + 2, round + 1));
    }
    expect(cluster.height(3)).toBe(cluster.height(cluster.leader));
    // The peer was asked for the block that it claims only now and then.
    expect(staller.heard.length).toBeLessThan(60);
    cluster.awaitConvergence();
  });
});
