/** The setting `production.idleBlockSeconds` lets the time of an idle chain go on. */
import { describe, expect, it } from "vitest";
import { Cluster } from "../../../tools/sim/scenarios/cluster.ts";
import { countViewChanges } from "../../fixtures/viewChanges.ts";

const INTERVAL_MS = 1_000;

describe.each(["raft", "vsr", "bft"] as const)("%s", (engine) => {
  it("An idle chain gets one irreversible block in each interval, also after its leader dies, and none without a quorum", () => {
    // The follower lacks the setting, and the chain has the first rules.
    const settingsOf = (index: number) => ({ idleBlockMs: index < 4 ? INTERVAL_MS : 0 });
    const cluster = Cluster.open(4, { engine, followers: 1, rules: 1, getNodeSettings: settingsOf });
    /** Blocks that open a view do not count: under BFT one follows at the end of each turn. */
    const blocksIn = (intervals: number): number => {
      const before = cluster.node(4).replica.ledger.irreversible;
      cluster.advance(intervals * INTERVAL_MS);
      const { height, view } = cluster.node(4).replica.ledger.irreversible;
      return height - before.height - (view - before.view);
    };
    cluster.advance(INTERVAL_MS / 2);
    const view = cluster.simulation.oracles.views.highestView;
    const viewChanges = countViewChanges(cluster);
    expect(blocksIn(4)).toBe(4);
    expect(engine === "bft" ? viewChanges() : cluster.simulation.oracles.views.highestView - view).toBe(0);

    cluster.crash(cluster.leader);
    cluster.advance(3 * INTERVAL_MS);
    expect(blocksIn(3)).toBe(3);

    const { leader } = cluster;
    const { height } = cluster.head(leader);
    cluster.crash(cluster.up.find((index) => index !== leader) as number, true);
    cluster.advance(4 * INTERVAL_MS);
    // A BFT leader also closes its view at the deadline.
    expect(cluster.head(leader).height).toBeLessThanOrEqual(height + (engine === "bft" ? 2 : 1));
  });

  it("Producers with the setting do not replace a leader that lacks it", () => {
    const { leader } = Cluster.open(4, { engine });
    const settingsOf = (index: number) => ({ idleBlockMs: index === leader ? 0 : INTERVAL_MS });
    const cluster = Cluster.open(4, { engine, getNodeSettings: settingsOf });
    const view = cluster.simulation.oracles.views.highestView;
    cluster.advance(4 * INTERVAL_MS);
    expect(cluster.up.map((index) => cluster.status(index).engine.view)).toEqual([view, view, view, view]);
    expect(cluster.head(leader).height).toBe(1);
  });
});
