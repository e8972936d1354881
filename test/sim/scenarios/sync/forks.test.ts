/**
 * Forks. Scripted peers make the branches, and node 3 gets their blocks in the order that the title gives. In comments,
 * `2/3` is a block of view 2 at height 3.
 */
import { describe, expect, it } from "vitest";
import type { Block } from "../../../../chain/block/block.ts";
import { CHAIN_PROOF_WAIT_MS } from "../../../../consensus/sync/catchUp/syncTarget.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";
import type { ScriptedPeer } from "../../../../tools/sim/scenarios/scriptedPeer.ts";

/** Node 3 and three scripted producers. */
class Watched {
  readonly cluster = Cluster.closed(3, { followers: 1 });
  readonly forge = this.cluster.blockMaker;
  readonly genesis = this.forge.genesis;
  readonly #producers: readonly ScriptedPeer[] = [0, 1, 2].map((index) => this.cluster.replaceWithScriptedPeer(index));

  constructor() {
    this.cluster.startAll();
    for (const producer of this.#producers) producer.connect(3);
    // A node that was just linked takes no blocks of far later views [E3].
    this.cluster.advance(2 * CHAIN_PROOF_WAIT_MS);
  }

  get producer(): ScriptedPeer {
    return this.#producers[0] as ScriptedPeer;
  }
  get headId(): string {
    return this.cluster.head(3).id;
  }

  /** One producer sends the blocks one after the other. */
  tell(...blocks: readonly Block[]): void {
    for (const block of blocks) this.producer.sendFrame(3, "chain", encodeBlockFrame(block));
    this.cluster.advance(50);
  }
}

function last<T>(list: readonly T[]): T {
  return list.at(-1) as T;
}

describe("the best branch", () => {
  it("A node switches to a longer branch of the same view, to a shorter one of a higher view, and back", () => {
    const watched = new Watched();
    const { forge, genesis } = watched;
    const old = forge.makeChain(genesis, 1, 0, 3);
    const short = forge.makeChain(genesis, 2, 1, 1);
    const back = forge.makeChain(last(old), 3, 2, 2);
    watched.tell(old[0] as Block);
    expect(watched.headId).toBe(old[0]?.id);
    watched.tell(...old.slice(1));
    expect(watched.headId).toBe(last(old).id);
    watched.tell(...short);
    expect(watched.headId).toBe(last(short).id);
    watched.tell(...back);
    expect(watched.headId).toBe(last(back).id);
  });

  it("When a branch has an invalid block in the middle, the head is the block before it until another branch is better", () => {
    const watched = new Watched();
    const { forge, genesis } = watched;
    const [first, second] = forge.makeChain(genesis, 1, 0, 2) as [Block, Block];
    const wrong = forge.withHeaderFields(second, { stateHash: "e".repeat(64) }, 0);
    const above = forge.makeInvalidChild(wrong, 0, { historyRoot: forge.computeHistoryRoot([first, wrong]) });
    watched.tell(first, wrong, above);
    expect(watched.headId).toBe(first.id);
    const right = forge.makeChain(first, 2, 1, 2);
    watched.tell(...right);
    expect(watched.headId).toBe(last(right).id);
  });

  it("A node accepts a fork below an invalid block, and none above it, however long it is", () => {
    const watched = new Watched();
    const { forge, genesis } = watched;
    const [first, second] = forge.makeChain(genesis, 1, 0, 2) as [Block, Block];
    const wrong = forge.withHeaderFields(second, { receiptRoot: "e".repeat(64) }, 0);
    watched.tell(first, wrong);
    expect(watched.headId).toBe(first.id);
    // These blocks follow the wrong one, in higher views than all valid blocks.
    const historyRoot = forge.computeHistoryRoot([first, wrong]);
    watched.tell(forge.makeInvalidChild(wrong, 1, { historyRoot, view: 5 }));
    expect(watched.headId).toBe(first.id);
    watched.tell(second);
    expect(watched.headId).toBe(second.id);
    const before = forge.makeChain(genesis, 6, 2, 1);
    watched.tell(...before);
    expect(watched.headId).toBe(last(before).id);
  });

  it("A block that would be better changes nothing after another one was committed", () => {
    const cluster = Cluster.open(3, { followers: 2 });
    const stranger = cluster.replaceWithScriptedPeer(4);
    cluster.commit(cluster.leader, 3);
    const committed = cluster.height(3);
    const { id } = cluster.head(3);
    // The block has a true signature, a view that no producer has reached, and a parent below the last committed block.
    const parent = cluster.simulation.oracles.getBlock(
      cluster.simulation.oracles.finality.getBlockId(committed - 1) as string,
    );
    const better = cluster.blockMaker.makeBlock(parent, 90, 0);
    stranger.connect(3);
    stranger.sendFrame(3, "chain", encodeBlockFrame(better));
    cluster.advance(1_000);
    expect(cluster.head(3).id).toBe(id);
    expect(cluster.status(3).halted).toBeUndefined();
  });

  it("A node that gets the end of a better branch asks for the missing blocks in its middle", () => {
    const watched = new Watched();
    const { forge, genesis, producer, cluster } = watched;
    const old = forge.makeChain(genesis, 1, 0, 2);
    const better = forge.makeChain(genesis, 2, 1, 4);
    watched.tell(...old, last(better));
    expect(watched.headId).toBe(last(old).id);
    for (const block of better.slice(0, -1).reverse()) {
      // The node asks the peer that sent the child for its parent.
      expect(last(producer.heard.filter(({ frame }) => frame[0] === 3)).lane).toBe("chain");
      producer.sendFrame(3, "chain", encodeBlockFrame(block, true));
      cluster.advance(20);
    }
    expect(watched.headId).toBe(last(better).id);
  });

  it("Orphans that arrive newest first are all accepted when the oldest one arrives", () => {
    const watched = new Watched();
    const { forge, genesis } = watched;
    const blocks = forge.makeChain(genesis, 1, 0, 6);
    watched.tell(...blocks.slice(1).reverse());
    expect(watched.headId).toBe(genesis.id);
    watched.tell(blocks[0] as Block);
    expect(watched.headId).toBe(last(blocks).id);
    expect(watched.cluster.status(3).sizes["orphanBytes"]).toBe(0);
  });

  it("No node crashes or halts when a producer makes two blocks under Raft, and the next view ends the difference", () => {
    const cluster = Cluster.closed(5);
    const byzantine = cluster.replaceWithScriptedPeer(4);
    cluster.startAll();
    cluster.awaitLeader();
    cluster.commit(0);
    const { view } = cluster.status(cluster.leader).engine;
    const head = cluster.simulation.oracles.getBlock(cluster.head(cluster.leader).id);
    const one = cluster.blockMaker.makeBlock(head, view + 1, 4);
    const other = cluster.blockMaker.withHeaderFields(one, { time: one.header.time + 1 }, 4);
    for (const index of [0, 1, 2, 3]) {
      byzantine.connect(index);
      byzantine.sendFrame(index, "chain", encodeBlockFrame(index < 2 ? one : other));
    }
    cluster.advance(100);
    cluster.awaitLeader();
    cluster.commit(0);
    cluster.awaitConvergence();
    for (const index of [0, 1, 2, 3]) expect(cluster.status(index).halted).toBeUndefined();
  });
});

describe("producing blocks", () => {
  it("A leader that switches to a better branch gives up its unfinished block, and makes it again on that branch", () => {
    const cluster = Cluster.open(4);
    const { leader } = cluster;
    const usurper = cluster.replaceWithScriptedPeer(cluster.listOtherNodes(leader)[0] as number);
    usurper.connect(leader);
    cluster.advance(200);
    const parent = cluster.simulation.oracles.getBlock(cluster.head(leader).id);
    const better = cluster.blockMaker.makeBlock(parent, cluster.status(leader).engine.view + 1, usurper.index);
    const ids = cluster.submit(leader, 2_000);
    cluster.runUntil("it is filling a block", () => cluster.node(leader).replica.ledger.isProducing, 1_000);
    usurper.sendFrame(leader, "chain", encodeBlockFrame(better));
    cluster.runUntil("it has switched", () => cluster.head(leader).id === better.id, 500);
    expect(cluster.node(leader).replica.ledger.isProducing).toBe(false);
    cluster.awaitLeader();
    cluster.awaitConvergence();
    for (const id of ids) expect(cluster.findTransactionPosition(id)).toBeDefined();
    expect(cluster.simulation.oracles.finality.getBlockId(better.header.height)).toBe(better.id);
  });

  it("Transactions of abandoned blocks wait again, and get into the chain once", () => {
    const cluster = Cluster.open(5, { seed: 3 });
    const old = cluster.leader;
    cluster.isolate(old);
    const lost = cluster.submit(old, 40);
    cluster.commit(cluster.awaitLeader(old, 6_000), 10);
    cluster.heal();
    cluster.awaitConvergence();
    for (const id of lost) expect(cluster.findTransactionPosition(id)).toBeDefined();
  });
});
