/** View changes and recovery of VSR. All oracles check these runs, too. */
import { describe, expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { toBlockRef } from "../../../../chain/block/header.ts";
import { getPrimary } from "../../../../consensus/leading/headerRules.ts";
import { encodeSigned } from "../../../../consensus/messages/engineMessages.ts";
import { Incarnations } from "../../../../consensus/vsr/incarnations.ts";
import { vsrRecordMessage } from "../../../../consensus/vsr/vsrVoteRecord.ts";
import { encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const open = (producers: number): Cluster => Cluster.open(producers, { engine: "vsr" });
const viewOf = (cluster: Cluster, index: number): number => cluster.status(index).engine.view;

/**
 * The DoViewChange message that a replica with its full record sends when it leaves for a view. A relay may keep it for
 * any time.
 * @param to the primary that it names, by default the one of the view
 */
function departure(cluster: Cluster, of: number, view: number, to?: number): Uint8Array {
  const { keys, genesis } = cluster.simulation;
  const { key } = cluster.node(of);
  const { setsAfter } = cluster.head(of);
  const primary = to === undefined ? getPrimary(setsAfter, view) : cluster.node(to).key;
  const content = { view, head: toBlockRef(cluster.head(of)), incarnations: [], primary, config: setsAfter.hash };
  return encodeSigned(genesis.chainId, key, { kind: "doViewChange", content }, (digest) => keys.sign(key, digest));
}

/** Delivers a message by way of a follower. */
function arrives(cluster: Cluster, payload: Uint8Array, of: number, by: number, at: number): void {
  const envelope = { source: cluster.node(of).key, destinations: [cluster.node(at).key], ttl: 3, broadcast: false };
  const frame = concatBytes(...encodeEnvelope(envelope, payload));
  cluster.node(at).step({ kind: "received", from: cluster.node(by).key, lane: "urgent", frame });
}

/**
 * Connects the node that opens a view and the backup again, first in one direction and then in the other, so that the
 * backup hears of the new view and the primary does not. Then heals all links.
 */
function meetAndSettle(cluster: Cluster, opener: number, backup: number): void {
  cluster.advance(30);
  cluster.unblock(opener, backup);
  cluster.advance(60);
  cluster.unblock(backup, opener);
  cluster.advance(400);
  cluster.heal();
  cluster.awaitConvergence();
}

/** The replica loses its disk with its record, and recovers from what the others tell it. */
function recovers(cluster: Cluster, index: number): void {
  cluster.crash(index);
  cluster.loseDisk(index);
  cluster.start(index);
  cluster.runUntil("it follows", () => cluster.status(index).engine.status === "follower", 20_000);
}

/** Newest incarnation of a replica that is in its own record. */
function incarnationOf(cluster: Cluster, index: number): number {
  const { disk, key } = cluster.node(index);
  const record = vsrRecordMessage.decode(disk.record as Uint8Array);
  if (!record.ok) throw new Error("no record was written yet");
  return new Incarnations(record.value.incarnations).get(key);
}

/** The primary makes a block and commits it with this backup alone. The others hear nothing more of either. */
function commitWith(cluster: Cluster, primary: number, backup: number): void {
  cluster.part(cluster.listOtherNodes(primary, backup), [primary, backup]);
  const { height } = cluster.head(backup);
  cluster.submit(primary);
  cluster.runUntil("the backup has acknowledged it", () => cluster.head(backup).height > height, 2_000);
  cluster.block(primary, backup);
  cluster.runUntil("it is committed", () => cluster.height(primary) > height, 2_000);
}

describe("view changes", () => {
  it.each([
    [1, 0],
    [3, 1],
    [4, 1],
    [5, 2],
    [7, 3],
  ])("%d producers commit with %d of them down, the primary among them", (producers, tolerated) => {
    const cluster = open(producers);
    cluster.commit(cluster.leader);
    const primary = cluster.leader;
    const victims = [primary, ...cluster.listOtherNodes(primary)].slice(0, tolerated);
    for (const victim of victims) cluster.crash(victim);
    cluster.commit(cluster.awaitLeader());
    cluster.startAll();
    cluster.awaitConvergence();
  });

  it("The turn passes to a living producer when the next primaries are dead without anybody being told", () => {
    const cluster = open(7);
    const view = viewOf(cluster, cluster.leader);
    const doomed = [0, 1, 2].map((after) => (view + after) % 7);
    for (const index of doomed) cluster.crash(index, true);
    const leader = cluster.awaitLeader(undefined, 20_000);
    expect(doomed).not.toContain(leader);
    cluster.commit(leader);
  });

  it("A cut-off replica causes no view change, neither while it is away nor when it is back", () => {
    const cluster = open(3);
    const view = viewOf(cluster, cluster.leader);
    const away = cluster.listOtherNodes(cluster.leader)[0] as number;
    cluster.isolate(away);
    cluster.advance(20_000);
    cluster.commit(cluster.leader);
    expect(viewOf(cluster, away)).toBe(view);
    cluster.heal();
    cluster.awaitConvergence();
    expect(viewOf(cluster, cluster.leader)).toBe(view);
  });

  it("A primary that is cut off with uncommitted blocks stops leading, and follows when it is back", () => {
    const cluster = open(5);
    const old = cluster.leader;
    cluster.commit(old);
    cluster.isolate(old);
    cluster.submit(old);
    const leader = cluster.awaitLeader(old, 5_000);
    cluster.commit(leader);
    expect(cluster.status(old).engine.status).not.toBe("leader");
    cluster.heal();
    cluster.awaitConvergence();
    expect(cluster.status(old).engine.status).toBe("follower");
  });

  it("A primary that restarts in its own view makes no second block of it [S7]", () => {
    const cluster = open(3);
    const old = cluster.leader;
    const view = viewOf(cluster, old);
    cluster.crash(old);
    cluster.start(old);
    cluster.commit(cluster.awaitLeader());
    expect(viewOf(cluster, cluster.leader)).toBeGreaterThan(view);
    cluster.awaitConvergence();
  });
});

describe("a lost record [V2]", () => {
  it("A replica that lost its disk takes part again when the others have told what it may have promised", () => {
    const cluster = open(3);
    cluster.commit(cluster.leader);
    const victim = cluster.listOtherNodes(cluster.leader)[0] as number;
    cluster.crash(victim);
    cluster.loseDisk(victim);
    cluster.start(victim);
    cluster.runUntil("it follows", () => cluster.status(victim).engine.status === "follower", 5_000);
    // The other backup may die now, because the recovered one makes a majority with the primary.
    cluster.crash(cluster.listOtherNodes(cluster.leader, victim)[0] as number);
    cluster.commit(cluster.leader);
  });

  it("A primary that lost its disk takes part again after the others have left its view", () => {
    const cluster = open(3);
    const old = cluster.leader;
    cluster.commit(old);
    cluster.crash(old);
    cluster.loseDisk(old);
    cluster.start(old);
    cluster.awaitLeader(old, 5_000);
    cluster.runUntil("it follows", () => cluster.status(old).engine.status === "follower", 10_000);
    cluster.awaitConvergence();
  });

  it("Two replicas of three that lost their disks at the same time wait for an operator", () => {
    const cluster = open(3);
    cluster.commit(cluster.leader);
    for (const victim of cluster.listOtherNodes(cluster.leader)) {
      cluster.crash(victim);
      cluster.loseDisk(victim);
      cluster.start(victim);
    }
    cluster.advance(20_000);
    const recovering = cluster.up.filter((index) => cluster.status(index).engine.status === "recovering");
    expect(recovering).toHaveLength(2);
    expect(cluster.simulation.findLeader()).toBeUndefined();
  });

  it.each([
    ["in an open view", false],
    ["between two views", true],
  ])(
    "Two of three replicas lost their disks and the third is %s: a confirmation for one of them is enough",
    (_, between) => {
      const cluster = open(3);
      cluster.commit(cluster.leader);
      const primary = cluster.leader;
      const view = viewOf(cluster, primary);
      const next = (view + 1) % 3;
      const left = cluster.listOtherNodes(primary, next)[0] as number;
      cluster.crash(primary);
      if (between) cluster.runUntil("it leaves", () => viewOf(cluster, left) > view, 5_000);
      cluster.crash(next);
      expect(cluster.head(left).view).toBe(view);
      cluster.loseDisk(primary);
      cluster.damageDisk(next, "confirmed");
      cluster.start(primary);
      cluster.start(next);
      cluster.commit(cluster.awaitLeader(undefined, 30_000));
      cluster.runUntil(
        "both are back",
        () => cluster.up.every((index) => cluster.status(index).engine.status !== "recovering"),
        30_000,
      );
      cluster.awaitConvergence();
    },
  );

  it("A confirmed loss costs no committed block while a majority has its records [V2]", () => {
    const cluster = Cluster.open(3, { engine: "vsr" });
    const primary = cluster.leader;
    const [behind, loser] = [1, 2].map((turn) => (primary + turn) % 3) as [number, number];
    const { network, nodes } = cluster.simulation;
    network.clog(behind);
    cluster.commit(primary);
    cluster.crash(loser);
    cluster.damageDisk(loser, "replaced");
    // Only the former primary has the block, and the next one cannot open its view without it.
    network.clog(loser);
    cluster.simulation.restart(primary);
    cluster.start(loser);
    cluster.runUntil("all links are up", () => network.areAllLinksUp(nodes), 5_000);
    cluster.advance(500);
    cluster.crash(primary);
    cluster.heal();
    cluster.advance(10_000);
    expect(cluster.status(loser).engine.status).toBe("recovering");
    cluster.start(primary);
    cluster.commit(cluster.awaitLeader(undefined, 30_000));
  });

  it("A DoViewChange counts only for the primary that it names, whoever delivers it [S8]", () => {
    const cluster = Cluster.open(5, { engine: "vsr", followers: 1 });
    const relay = 5;
    cluster.commit(cluster.leader);
    const view = viewOf(cluster, cluster.leader);
    const next = (view + 1) % 5;
    const other = cluster.listOtherNodes(cluster.leader, next, relay)[0] as number;
    arrives(cluster, departure(cluster, other, view + 1, cluster.leader), other, relay, next);
    cluster.advance(100);
    expect(viewOf(cluster, next)).toBe(view);
    // The primary that gets the message leaves its view, too. The test ends before the next heartbeat tells the others,
    // because the oracles do not know that the other replica has signed this.
    arrives(cluster, departure(cluster, other, view + 1), other, relay, next);
    cluster.runUntil("it leaves", () => viewOf(cluster, next) === view + 1, 5);
  });

  it("A DoViewChange from before the loss opens no view, even if the primary has lost its own record since", () => {
    const cluster = Cluster.open(3, { engine: "vsr", followers: 1 });
    const relay = 3;
    cluster.commit(cluster.leader);
    const primary = cluster.leader;
    const view = viewOf(cluster, primary);
    const next = (view + 1) % 3;
    const other = cluster.listOtherNodes(primary, next, relay)[0] as number;
    const early = departure(cluster, other, view + 1);
    recovers(cluster, other);
    cluster.commit(primary);
    recovers(cluster, next);
    cluster.commit(primary);
    commitWith(cluster, primary, other);
    arrives(cluster, early, other, relay, next);
    meetAndSettle(cluster, next, other);
  });

  it("A replica that loses its record again gets a greater incarnation, even if its clock shows the same time", () => {
    const cluster = open(3);
    cluster.commit(cluster.leader);
    const [index] = cluster.listOtherNodes(cluster.leader) as [number];
    recovers(cluster, index);
    cluster.advance(100);
    const first = incarnationOf(cluster, index);
    cluster.node(index).jumpClock(first - cluster.node(index).clockMs);
    recovers(cluster, index);
    cluster.advance(100);
    expect(incarnationOf(cluster, index)).toBeGreaterThan(first);
  });

  it.each([
    ["as it was sent", false],
    ["made for the present primary", true],
  ])("A DoViewChange from before a change of the producer set opens no view for another primary: %s", (_, forIt) => {
    const cluster = Cluster.open(3, { engine: "vsr", followers: 3, changes: true });
    const relay = 5;
    cluster.commit(cluster.leader);
    // This replica loses its record, which the others of the first set remember, and is the only one of that set that
    // stays.
    const stays = cluster.listOtherNodes(cluster.leader, 3, 4, relay)[0] as number;
    const views = Array.from({ length: 20 }, (__, view) => view);
    const early = new Map(
      [undefined, 3, 4].map((to) => [to, views.map((view) => departure(cluster, stays, view, to))]),
    );
    recovers(cluster, stays);
    cluster.commit(cluster.leader);
    cluster.changeProducers(cluster.leader, [stays, 3, 4]);
    cluster.advance(500);
    cluster.commit(cluster.leader);
    const primary = cluster.leader;
    const producers = cluster.listProducers(primary);
    const next = producers.find((index) => index !== primary && index !== stays) as number;
    const backup = producers.find((index) => index !== primary && index !== next) as number;
    const view = views.find((each) => each > viewOf(cluster, primary) && producers[each % 3] === next) as number;
    commitWith(cluster, primary, backup);
    const kept = early.get(forIt ? next : undefined)?.[view] as Uint8Array;
    arrives(cluster, kept, stays, relay, next);
    meetAndSettle(cluster, next, backup);
  });
});
