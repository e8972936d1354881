/** Blocks that an operator rejects on one node (docs/design/protocol.md, section 2): this takes back no promise. */
import { describe, expect, it } from "vitest";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

describe.each(["raft", "vsr"] as const)("a rejected block under %s", (engine) => {
  it("A producer that acknowledged it elects nobody who lacks it [S6]", () => {
    const cluster = Cluster.open(3, { engine });
    const first = cluster.leader;
    const [voter, other] = cluster.listOtherNodes(first) as [number, number];
    cluster.commit(first);
    cluster.advance(500);
    cluster.isolate(other);
    const [id] = cluster.submit(first) as [string];
    cluster.runUntil("the first two have committed it", () => cluster.findTransactionPosition(id) !== undefined, 2_000);
    // The voter has acknowledged the block, and does not know that it is committed.
    cluster.isolate(voter);
    cluster.node(voter).rejectHeadBlock();
    expect(cluster.head(voter).height).toBe((cluster.findTransactionPosition(id) as { height: number }).height - 1);
    cluster.crash(first);
    cluster.join([voter], [other]);
    cluster.advance(10_000);
    expect(cluster.simulation.findLeader()).toBeUndefined();
    cluster.node(voter).clearBlockRejections();
    cluster.crash(voter);
    cluster.heal();
    cluster.startAll();
    cluster.awaitConvergence();
  });

  it("A leader that made it gives up its view, and makes no second block at its height", () => {
    const cluster = Cluster.open(3, { engine });
    const first = cluster.leader;
    cluster.commit(first);
    cluster.part([first], cluster.listOtherNodes(first));
    cluster.submit(first);
    cluster.advance(50);
    const { height, view } = cluster.head(first);
    cluster.node(first).rejectHeadBlock();
    expect(cluster.status(first).engine.status).not.toBe("leader");
    cluster.submit(first);
    cluster.advance(2_000);
    expect(cluster.head(first)).toMatchObject({ height: height - 1, view });
    cluster.heal();
    cluster.awaitConvergence();
  });
});
