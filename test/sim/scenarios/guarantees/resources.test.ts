/** Under BFT a leader cannot make the others hold blocks or evidence without a bound. */
import { describe, expect, it } from "vitest";
import { encodeTransaction } from "../../../../chain/block/transaction.ts";
import { EMPTY_BLOCKS_MAX, UNCERTIFIED_BLOCKS_MAX } from "../../../../consensus/bft/guarantees.ts";
import { DISK_STUCK_MS } from "../../../../consensus/protocol/stepEffects.ts";
import {
  forgeChildToTriggerFetch,
  type ParentBlock,
  forgeBlock,
  forgeFakeProducerSet,
} from "../../../../tools/sim/byzantine/forgery.ts";
import {
  assertNoHonestLinkClosed,
  checkNoLastingDamage,
} from "../../../../tools/sim/oracles/guarantees/noLastingDamage.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { makeSizedPayload } from "../../../../tools/sim/workload.ts";
import { withFaultyLeader } from "./faultyLeader.ts";

/** Number of certified blocks that a node may hold besides the quota, until its disk has them as irreversible. */
const CERTIFIED_BLOCKS = 16;

describe("resources under BFT", () => {
  it("Blocks count against the quota of their leader although it has made the others ask for them", () => {
    const { cluster, honest, toolkit, timeMs, show } = withFaultyLeader();
    const [witness] = honest;
    const held = (): number => cluster.node(witness).replica.ledger.sizes.blocks;
    const began = timeMs();
    let top: ParentBlock = cluster.head(witness);
    const add = (time: number): void => {
      top = forgeBlock(toolkit, top, { time });
      show(top.block);
    };
    // One block becomes ripe every 0.8 s, so the others would see progress for two minutes.
    for (let i = 0; i < 150; i++) add(began + 800 * i);
    const base = top;
    for (let i = 0; i < 2; i++) add(began + 120_000 + i);
    // These blocks are never the head, so nobody looks at their content.
    const transactions = [new Uint8Array(4_096).fill(1)];
    let most = 0;
    for (let i = 0; i < 3_000; i++) {
      const made = forgeBlock(toolkit, base, { time: began + 200_000 + i }, { transactions });
      show(forgeChildToTriggerFetch(toolkit, made));
      show(made.block, true);
      cluster.advance(20);
      most = Math.max(most, held());
    }
    cluster.crash(witness);
    cluster.start(witness);
    expect(Math.max(most, held())).toBeLessThanOrEqual(UNCERTIFIED_BLOCKS_MAX + CERTIFIED_BLOCKS);
  });

  it("A leader commits no more empty blocks by leaving out another voter each time", () => {
    const { cluster, honest, peer, toolkit, timeMs, show, tell } = withFaultyLeader();
    for (const index of honest) cluster.interceptFrames(index, (lane, parts) => (lane === "chain" ? [] : [parts]));
    let top: ParentBlock = cluster.head(honest[0]);
    const { height } = top.block.header;
    for (let i = 0; i < 1.5 * EMPTY_BLOCKS_MAX; i++) {
      top = forgeBlock(toolkit, top, { time: timeMs() });
      const { block } = top;
      const ref = { ...block.header, id: block.id };
      for (const to of honest) if (to !== honest[i % 3]) peer.sendFrame(to, "chain", encodeBlockFrame(block));
      tell(toolkit.encodeVotes([toolkit.signVote(false, ref), toolkit.signVote(true, ref)]));
      cluster.advance(15);
      // The third voter gets the block when it is committed.
      show(block);
    }
    // The block that opened the view was empty, too.
    expect(cluster.height(honest[0]) - height).toBe(EMPTY_BLOCKS_MAX - 1);
  });

  it.each([
    ["an hour ahead", "no", 3_600_000, 0],
    ["correctly", "its", 0, 1],
  ])("An invalid block that is dated %s leaves %s transactions disputed", (_, __, aheadMs, disputed) => {
    const { cluster, honest, toolkit, timeMs, show } = withFaultyLeader();
    const time = timeMs() + aheadMs;
    const content = { payload: makeSizedPayload(0), nonce: new Uint8Array(16), expiresAt: time + 30_000 };
    show(forgeBlock(toolkit, cluster.head(honest[0]), { time }, { transactions: [encodeTransaction(content)] }).block);
    cluster.advance(200);
    expect(cluster.node(honest[0]).replica.mempool.suspected).toBe(disputed);
  });

  it("A leader whose disk is stuck adds no more uncommitted blocks, and goes on when the disk does", () => {
    const cluster = openBftCluster(1);
    cluster.commit(0);
    cluster.node(0).fillDisk(DISK_STUCK_MS + 10_000);
    cluster.write(0, "first");
    cluster.advance(DISK_STUCK_MS + 1_000);
    const { height } = cluster.head(0);
    const id = cluster.write(0, "second");
    cluster.advance(1_000);
    expect(cluster.head(0).height).toBe(height);
    cluster.runUntil("the write commits", () => cluster.findTransactionPosition(id) !== undefined, 20_000);
  });

  it("Keys that only unexecuted blocks propose are no producers, and evidence against them parts no honest nodes", () => {
    const { cluster, byzantine, honest, peer, toolkit, timeMs, show, tell } = withFaultyLeader({ followers: 1 });
    const [witness] = honest;
    const { simulation } = cluster;
    simulation.byzantineNodes.push(cluster.node(byzantine));
    simulation.listeners.push({ onStep: (node, _, effects) => assertNoHonestLinkClosed(simulation, node, effects) });
    // The invalid blocks hang beside a run of valid ones, so nobody executes them.
    const began = timeMs();
    const valid: ParentBlock[] = [];
    for (let i = 0; i < 8; i++)
      valid.push(forgeBlock(toolkit, valid.at(-1) ?? cluster.head(witness), { time: began + i }));
    for (const { block } of valid) show(block);
    for (const parent of valid.slice(0, 4)) {
      const { block, evidence } = forgeFakeProducerSet(toolkit, parent, 200);
      // A node may close the link of a peer that accuses an unknown key.
      for (const each of honest) peer.connect(each);
      show(block);
      evidence.forEach(tell);
    }
    cluster.advance(500);
    for (const each of honest) peer.disconnect(each);
    cluster.advance(21_000);
    cluster.crash(witness);
    cluster.start(witness);
    for (const each of honest)
      expect(cluster.node(each).replica.evidence.filter(({ producer }) => producer !== peer.key)).toEqual([]);
    simulation.run(checkNoLastingDamage(simulation));
  });
});
