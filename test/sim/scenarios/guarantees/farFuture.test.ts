/** Blocks that are dated far ahead are neither stored nor executed, unless a quorum has certified them. */
import { expect, it } from "vitest";
import { toStoredBlock } from "../../../../chain/storedRecords.ts";
import { forgeBlock } from "../../../../tools/sim/byzantine/forgery.ts";
import { openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { changeLimit } from "./extremeMember.ts";
import { withFaultyLeader } from "./faultyLeader.ts";

const DAY_MS = 86_400_000;
const LAST_TIME = Number.MAX_SAFE_INTEGER - 3;

/** Forges four blocks, on a chain whose duplicate window adds to the time of each block. */
function forgeFrom(chooseTime: (now: number) => number) {
  const scene = withFaultyLeader({ changes: "proposed" }, (cluster) => changeLimit(cluster, "expiryAheadMs", 300_000));
  const { cluster, honest, toolkit, timeMs } = scene;
  const branch = [forgeBlock(toolkit, cluster.head(honest[0]), { time: chooseTime(timeMs()) })];
  while (branch.length < 4) branch.push(forgeBlock(toolkit, branch.at(-1)));
  return { ...scene, witness: cluster.node(honest[0]), blocks: branch.map(({ block }) => block) };
}

it.each([
  [4, "a second ahead", (now) => now + 1_000],
  [0, "two days ahead", (now) => now + 2 * DAY_MS],
  [0, "at the end of the integers", () => LAST_TIME],
])("A node stores %d of four blocks that are dated %s, and blames no sender", (stored, _, chooseTime) => {
  const { cluster, witness, blocks, show } = forgeFrom(chooseTime);
  for (const block of blocks) show(block);
  cluster.advance(300);
  expect(blocks.filter(({ id }) => witness.disk.wasEverStored(id))).toHaveLength(stored);
  expect(witness.replica.getStatus().faults.invalidBlock).toBe(0);
  cluster.commit(witness.index);
});

it("A node starts with stored blocks that are dated at the end of the integers", () => {
  const { cluster, witness, blocks } = forgeFrom(() => LAST_TIME);
  cluster.crash(witness.index);
  witness.disk.apply({ blocks: blocks.map(toStoredBlock) });
  cluster.start(witness.index);
  cluster.advance(2_000);
  cluster.commit(witness.index);
  cluster.advance(2_000);
  expect(witness.disk.has(blocks[0].id)).toBe(false);
});

it("A node catches up with a chain that all clocks have once moved a year ahead", () => {
  const cluster = openBftCluster(4);
  const [witness, absent] = cluster.listOtherNodes(cluster.leader);
  cluster.interceptFrames(absent, (lane, parts) => (lane === "chain" ? [] : [parts]));
  cluster.crash(absent);
  for (const jumpMs of [365 * DAY_MS, -365 * DAY_MS]) {
    for (const index of cluster.up) cluster.node(index).jumpClock(jumpMs);
    cluster.advance(30_000);
    if (jumpMs > 0) cluster.growChain(witness, 5);
  }
  // The node learns the common time before it gets any block.
  cluster.start(absent);
  cluster.runUntil("the time is known", () => cluster.node(absent).replica.isTimeKnown, 5_000);
  cluster.node(absent).hostile = undefined;
  for (const index of cluster.listOtherNodes(absent)) cluster.simulation.network.close(absent, index);
  cluster.awaitConvergence();
  expect(cluster.head(absent).block.header.time - cluster.simulation.genesis.time).toBeGreaterThan(300 * DAY_MS);
});
