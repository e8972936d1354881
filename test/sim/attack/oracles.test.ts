/** The oracles of BFT's guarantees accept what is just within a figure, and refuse what is just beyond it. */
import { describe, expect, it } from "vitest";
import type { Block } from "../../../chain/block/block.ts";
import { GENESIS_DEFAULTS } from "../../../chain/constants.ts";
import {
  BLOCK_TIME_SKEW_MAX_MS,
  INCLUSION_MAX_MS,
  RATE_SHARE_MIN,
  UNCERTIFIED_BLOCKS_MAX,
  UNCERTIFIED_BYTES_MAX,
} from "../../../consensus/bft/guarantees.ts";
import { assertBlockTimeAtCommit, BlockTimeOracle } from "../../../tools/sim/oracles/guarantees/blockTimes.ts";
import { checkNoLastingDamage } from "../../../tools/sim/oracles/guarantees/noLastingDamage.ts";
import { InclusionOracle } from "../../../tools/sim/oracles/guarantees/inclusion.ts";
import { ResourceOracle } from "../../../tools/sim/oracles/guarantees/resources.ts";
import { assertNoViewChange, assertThroughputUnderAttack } from "../../../tools/sim/oracles/guarantees/throughput.ts";
import { openBftCluster } from "../../../tools/sim/scenarios/cluster.ts";

const NOW = 100_000;

function blockOf(id: string, { time = NOW, view = 1, parent = "", bytes = 0 } = {}): Block {
  const header = { time, view, parent, height: 1, producer: "byzantine" };
  return { id, header, headerBytes: [], signature: [], body: { length: bytes } } as unknown as Block;
}

describe("the oracles of the guarantees", () => {
  it("Inclusion: a transaction must neither wait too long nor be refused", () => {
    let nowMs = 0;
    const oracle = new InclusionOracle(() => nowMs);
    oracle.onSubmit(0, "id", 10);
    expect(() => oracle.onStep([{ kind: "submitted", request: 0, answers: [{ id: "id", status: "full" }] }])).toThrow(
      "full",
    );
    nowMs = INCLUSION_MAX_MS;
    oracle.onStep([]);
    nowMs++;
    expect(() => oracle.onStep([])).toThrow("has waited");
  });

  it.each([
    ["behind", -1],
    ["ahead", 1],
  ])("Time: a block must not be too far %s, in a timely network and amid faults", (word, sign) => {
    const [near, far] = [0, 1].map((more) => blockOf("a", { time: NOW + sign * (BLOCK_TIME_SKEW_MAX_MS + more) })) as [
      Block,
      Block,
    ];
    expect(assertBlockTimeAtCommit(near, [NOW], 0)).toBe(BLOCK_TIME_SKEW_MAX_MS);
    expect(() => assertBlockTimeAtCommit(far, [NOW], 0)).toThrow(word);
    const oracle = new BlockTimeOracle(() => GENESIS_DEFAULTS);
    oracle.onBlockAccepted("a", [NOW]);
    expect(() => oracle.onCommit(far, blockOf("parent", { time: 0 }), [NOW], 0)).toThrow(word);
  });

  it("Time: amid faults, a block that came in time may commit at any time", () => {
    const oracle = new BlockTimeOracle(() => GENESIS_DEFAULTS);
    oracle.onBlockAccepted("a", [NOW]);
    expect(() => oracle.onCommit(blockOf("a"), blockOf("parent", { time: 0 }), [2 * NOW], 0)).not.toThrow();
  });

  it("Throughput: clients must keep their share of the rate", () => {
    expect(assertThroughputUnderAttack(100, 100 * RATE_SHARE_MIN, [])).toBe(RATE_SHARE_MIN);
    expect(() => assertThroughputUnderAttack(100, 100 * RATE_SHARE_MIN - 1, [])).toThrow("of their rate");
  });

  it("Throughput: turns pass without a view change, and the one that replaces a dead leader is seen", () => {
    const cluster = openBftCluster(4, { settings: { tenureBlocks: 2 } });
    cluster.simulation.listeners.push({
      onSend: (node, _, lane, parts) => {
        if (lane === "urgent") assertNoViewChange(node.index, parts);
      },
    });
    cluster.growChain(0, 12);
    cluster.advance(500);
    const { leader } = cluster;
    cluster.crash(leader);
    expect(() => cluster.commit((leader + 2) % 4)).toThrow("a follower cannot cause a view change");
  });

  it("Resources: the quota counts the blocks of one view that are not certified", () => {
    const blocks = Array.from({ length: UNCERTIFIED_BLOCKS_MAX + 2 }, (_, i) =>
      blockOf(`${i}`, { parent: `${i - 1}` }),
    );
    const oracle = new ResourceOracle((id) => blocks[Number(id)]);
    oracle.onCertified("0");
    expect(() => oracle.checkQuota(0, "on disk", blocks)).toThrow(`${UNCERTIFIED_BLOCKS_MAX + 1} blocks`);
    oracle.onCertified("1");
    expect(oracle.checkQuota(0, "on disk", [...blocks, blockOf("next", { view: 2 })]).blocks).toBe(
      UNCERTIFIED_BLOCKS_MAX + 1,
    );
  });

  it("Resources: one block may exceed the quota of bytes", () => {
    const oracle = new ResourceOracle(() => undefined);
    const blocks = ["a", "b", "c"].map((id) => blockOf(id, { bytes: 0.6 * UNCERTIFIED_BYTES_MAX }));
    oracle.checkQuota(0, "in memory", blocks.slice(1));
    expect(() => oracle.checkQuota(0, "in memory", blocks)).toThrow("3 blocks");
  });

  it("Damage: a producer that is synced but does not vote is found", () => {
    const cluster = openBftCluster(4);
    const other = (cluster.leader + 2) % 4;
    cluster.crash(other);
    cluster.damageDisk(other, "record");
    cluster.start(other);
    expect(() => cluster.simulation.run(checkNoLastingDamage(cluster.simulation))).toThrow(
      `node ${other} does not vote`,
    );
  });
});
