/** A new node joins a chain whose producers have changed more often than one page of a proof shows. */
import { describe, expect, it } from "vitest";
import { ENGINE_NAMES } from "../../../../chain/genesis.ts";
import { OFFER_STEPS_MAX } from "../../../../consensus/sync/snapshotMessages.ts";
import { PROOF_STEPS_MAX } from "../../../../consensus/sync/catchUpProof.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const LIMITS = { farBehindBlocks: 8, rangeBlocks: 16, rangeBytes: 16 * 1024, pullRanges: 8 };
const NEWCOMER = 3;

function outliveBlocks(cluster) {
  cluster.advance(9_000);
  for (let seconds = 0; seconds < 8; seconds++) {
    cluster.growChain(0, 10);
    cluster.advance(1_000);
  }
}

/** Each change makes another node the only producer. The last blocks are old enough to be deleted. */
function changedOften(changes, options) {
  const cluster = Cluster.open(1, { followers: 3, changes: true, syncLimits: LIMITS, ...options });
  cluster.crash(NEWCOMER);
  for (let i = 1; i <= changes; i++) cluster.changeProducers(0, [i % 3]);
  outliveBlocks(cluster);
  const { finality, snapshots } = cluster.simulation.oracles;
  const catchUp = (boundMs) => {
    cluster.start(NEWCOMER);
    cluster.runUntil("it has caught up", () => cluster.height(NEWCOMER) >= finality.height, boundMs);
  };
  return { cluster, finality, snapshots, catchUp };
}

describe.each(ENGINE_NAMES)("under %s", (engine) => {
  it.each([PROOF_STEPS_MAX, 2 * PROOF_STEPS_MAX + 3])(
    "A new node joins by a snapshot at once, after %i changes whose blocks all nodes have deleted",
    (changes) => {
      const { cluster, snapshots, catchUp } = changedOften(changes, { engine, snapshots: true, prunes: () => 1 });
      for (const index of cluster.listOtherNodes(NEWCOMER))
        expect(cluster.node(index).disk.firstHeight).toBeGreaterThan(2 * changes);
      catchUp(5_000);
      expect(snapshots.joined).toBe(1);
      cluster.awaitConvergence();
    },
  );

  it("A new node finds a trusted block beyond the first page", () => {
    const trusted = new Map();
    const getTrustedBlock = (index) => trusted.get(index);
    const { cluster, finality, catchUp } = changedOften(PROOF_STEPS_MAX + 4, { engine, getTrustedBlock });
    trusted.set(NEWCOMER, { height: finality.height - 5, id: finality.getBlockId(finality.height - 5) });
    catchUp(10_000);
    cluster.awaitConvergence();
  });
});

it(
  "A new node with a trusted block joins by a snapshot after more changes than an offer can show",
  { tags: ["release"] },
  () => {
    const trusted = new Map();
    const options = { engine: "bft", snapshots: true, prunes: () => 1, getTrustedBlock: (index) => trusted.get(index) };
    const { finality, snapshots, catchUp } = changedOften(OFFER_STEPS_MAX + 4, options);
    trusted.set(NEWCOMER, { height: finality.height - 5, id: finality.getBlockId(finality.height - 5) });
    catchUp(10_000);
    expect(snapshots.joined).toBe(1);
  },
);

it("A node that was away joins by a snapshot of producers that its own chain has replaced, and that have returned", () => {
  const { cluster, snapshots, catchUp } = changedOften(2, { engine: "bft", snapshots: true, prunes: () => 1 });
  catchUp(5_000);
  cluster.crash(NEWCOMER);
  cluster.changeProducers(0, [1]);
  outliveBlocks(cluster);
  catchUp(45_000);
  expect(snapshots.joined).toBe(2);
});
