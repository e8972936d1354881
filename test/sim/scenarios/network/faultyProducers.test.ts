/**
 * What nodes report about producers (docs/design/network.md, "Silent producers", and docs/design/protocol.md, section 5): which of
 * them are faulty, and who leads.
 */
import { describe, expect, it } from "vitest";
import { LEADER_EXPIRY_TIMEOUTS } from "../../../../consensus/leading/observedLeader.ts";
import { SILENT_AFTER_MS, SILENCE_CHECK_INTERVAL_MS } from "../../../../consensus/peers/producerMonitor.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

/** Longest time until a silent producer is reported, in ms. */
const SHOWN_MS = SILENT_AFTER_MS + 2 * SILENCE_CHECK_INTERVAL_MS;

/** Health of producer `of` in the status of each node that is up. */
function views(cluster: Cluster, of: number): string[] {
  const { key } = cluster.node(of);
  const seers = cluster.up.filter((index) => index !== of);
  return seers.map((index) => cluster.status(index).producers.find((each) => each.key === key)?.state ?? "unknown");
}
const all = (cluster: Cluster, of: number, state: string): boolean =>
  views(cluster, of).every((each) => each === state);

describe("a producer that crashes", () => {
  it.each([false, true])(
    "All nodes report it as faulty in bounded time, and as active when it is back (silent crash: %s)",
    (silent) => {
      const cluster = Cluster.open(4, { followers: 2 });
      const victim = cluster.listOtherNodes(cluster.leader).find((index) => cluster.node(index).isProducer) as number;
      cluster.crash(victim, silent);
      cluster.runUntil("it is shown as faulty", () => all(cluster, victim, "faulty"), SHOWN_MS);
      for (const other of [0, 1, 2, 3].filter((index) => index !== victim))
        expect(all(cluster, other, "active")).toBe(true);
      cluster.start(victim);
      cluster.runUntil("it is shown as active", () => all(cluster, victim, "active"), SHOWN_MS);
      cluster.commit(cluster.leader);
      cluster.awaitConvergence();
    },
  );

  it("Nodes that do not hear a producer that is cut off report that", () => {
    const cluster = Cluster.open(3, { followers: 1 });
    const victim = cluster.listOtherNodes(cluster.leader)[0] as number;
    cluster.isolate(victim);
    cluster.runUntil(
      "it is shown as faulty",
      () => cluster.up.length === 4 && all(cluster, victim, "faulty"),
      2 * SHOWN_MS,
    );
    cluster.heal();
    cluster.runUntil("it is shown as active", () => all(cluster, victim, "active"), SHOWN_MS);
  });
});

describe("no producer is faulty", () => {
  it("No producer counts as faulty while the chain is idle for minutes", () => {
    const cluster = Cluster.open(4, { followers: 1 });
    for (let minute = 0; minute < 3; minute++) {
      cluster.advance(60_000);
      for (let of = 0; of < 4; of++) expect(views(cluster, of)).toEqual(views(cluster, of).map(() => "active"));
    }
  });

  it("Two producers whose link goes silent get each other's notices and reports through a third", () => {
    const cluster = Cluster.open(3, { gossip: true });
    const [one, other] = cluster.listOtherNodes(cluster.leader) as [number, number];
    cluster.advance(6_000);
    cluster.part([one], [other]);
    for (let second = 0; second < 35; second++) {
      cluster.advance(1_000);
      expect(views(cluster, one)).toEqual(["active", "active"]);
      expect(cluster.node(other).replica.reports.current).toHaveLength(2);
    }
  });

  it("A producer that stopped as planned counts as stopped, and as active after its next start", () => {
    const cluster = Cluster.open(4, { followers: 1 });
    const victim = cluster.listOtherNodes(cluster.leader)[0] as number;
    // A process that stops as planned still sends its last messages. A crash loses them.
    cluster.node(victim).step({ kind: "handOver" });
    cluster.advance(100);
    cluster.crash(victim);
    cluster.advance(3 * SILENT_AFTER_MS);
    expect(views(cluster, victim)).toEqual(["stopped", "stopped", "stopped", "stopped"]);
    cluster.start(victim);
    cluster.runUntil("it is shown as active", () => all(cluster, victim, "active"), SHOWN_MS);
  });
});

// The leader that a node outside the producer set reports (docs/design/protocol.md, section 5).

const TIMEOUT_MS = 600;
const OBSERVER = 3;

function open(): Cluster {
  const cluster = Cluster.open(3, { followers: 2 });
  cluster.commit(cluster.leader);
  cluster.awaitConvergence();
  return cluster;
}
const named = (cluster: Cluster): string | undefined => cluster.status(OBSERVER).engine.leader;

describe("the leader as a follower reports it", () => {
  it("A follower names the leader as long as it can be reached, however idle the chain is", () => {
    const cluster = open();
    cluster.advance(60_000);
    expect(named(cluster)).toBe(cluster.node(cluster.leader).key);
  });

  it("A follower names no leader some time after all producers are gone, although it still has peers", () => {
    const cluster = open();
    const leader = cluster.node(cluster.leader).key;
    for (const index of [0, 1, 2]) cluster.crash(index);
    expect(named(cluster)).toBe(leader);
    cluster.advance(LEADER_EXPIRY_TIMEOUTS * TIMEOUT_MS + 50);
    expect(cluster.status(OBSERVER).peers).toHaveLength(1);
    expect(named(cluster)).toBeUndefined();
    cluster.startAll();
    cluster.awaitLeader();
    cluster.awaitConvergence();
    expect(named(cluster)).toBe(cluster.node(cluster.leader).key);
  });

  it("A follower that is cut off from the leader hears of it from other nodes", () => {
    const cluster = open();
    const { leader } = cluster;
    cluster.part([OBSERVER], [leader]);
    cluster.runUntil(
      "the link is down",
      () => cluster.status(OBSERVER).peers.every(({ peer }) => peer !== cluster.node(leader).key),
      60_000,
    );
    cluster.advance(LEADER_EXPIRY_TIMEOUTS * TIMEOUT_MS + 50);
    expect(named(cluster)).toBe(cluster.node(leader).key);
    cluster.part(
      [OBSERVER],
      cluster.up.filter((index) => index !== OBSERVER),
    );
    cluster.advance(60_000);
    expect(named(cluster)).toBeUndefined();
  });
});
