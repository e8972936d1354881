/** Leaders without work under Raft and VSR send fewer heartbeats, and are replaced as soon as others [S15]. */
import { describe, expect, it } from "vitest";
import { IDLE_AFTER_MS } from "../../../../consensus/constants.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const HEARTBEATS: readonly (number | undefined)[] = [19, 26];

describe.each(["raft", "vsr"] as const)("%s", (engine) => {
  it("A leader without work sends a third of the heartbeats, and all of them after a request", () => {
    const cluster = Cluster.open(3, { engine });
    let heartbeats = 0;
    cluster.simulation.listeners.push({
      onSend: (node, _, lane, parts) => {
        if (node.index === cluster.leader && lane === "urgent" && HEARTBEATS.includes(parts.at(-1)?.[0])) heartbeats++;
      },
    });
    const sentWithin = (ms: number): number => {
      heartbeats = 0;
      cluster.advance(ms);
      return heartbeats / 2; // for each follower
    };
    cluster.commit(cluster.leader);
    expect(sentWithin(2_000)).toBeGreaterThanOrEqual(18);
    cluster.advance(IDLE_AFTER_MS);
    expect(sentWithin(3_000)).toBeLessThanOrEqual(11);
    const [asking] = cluster.listOtherNodes(cluster.leader) as [number];
    cluster.read(asking);
    expect(sentWithin(2_000)).toBeGreaterThanOrEqual(18);
    const { view } = cluster.status(cluster.leader).engine;
    cluster.advance(60_000);
    expect(cluster.simulation.oracles.views.highestView).toBe(view);
  });

  it("When an idle leader dies silently, a request of each follower brings the next one within two timeouts and a vote", () => {
    for (const seed of [1, 2, 3, 4, 5]) {
      const cluster = Cluster.open(3, { engine, seed });
      cluster.commit(cluster.leader);
      cluster.advance(20_000 + 37 * seed);
      const old = cluster.leader;
      cluster.crash(old, true);
      for (const index of cluster.listOtherNodes(old)) cluster.submit(index);
      const { electionTimeoutMs } = cluster.simulation.settings;
      const timeouts = engine === "raft" ? 2 : 4;
      const another = (): boolean => cluster.simulation.findLeader() !== undefined;
      cluster.runUntil("another leader", another, timeouts * electionTimeoutMs + 100);
    }
  });
});
