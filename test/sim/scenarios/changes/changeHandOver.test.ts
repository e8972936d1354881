/**
 * A leader that is not in the new set of producers hands its lead over when the block that ends the change is committed
 * (docs/design/protocol.md, "Producer sets", rule 3). The others may have acknowledged this block before the leader's own disk
 * has recorded that it is irreversible. The leader must not step down meanwhile, or nobody leads for an election timeout.
 */
import { describe, expect, it } from "vitest";
import { CONSENSUS_DEFAULTS } from "../../../../consensus/constants.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

describe.each(["raft", "vsr"] as const)("%s: the producers have changed", (engine) => {
  it("the old leader hands over at once", () => {
    const cluster = Cluster.open(4, { engine, followers: 4, changes: "proposed" });
    cluster.commit(cluster.leader);
    cluster.awaitConvergence();
    const old = cluster.leader;
    const { view } = cluster.status(old).engine;
    const next = [4, 5, 6, 7];
    cluster.propose(old, next);
    const isOpen = (): boolean => next.every((index) => cluster.head(index).view > view);
    const tookMs = cluster.runUntil("the new producers open a view", isOpen, 10_000);
    expect(tookMs).toBeLessThan(CONSENSUS_DEFAULTS.electionTimeoutMs / 2);
  });
});
