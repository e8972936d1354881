/**
 * Discovery of nodes (docs/design/network.md, "Discovery"): a node with one configured address finds the others, false
 * addresses do no harm, and many followers do not overload the producers.
 */
import { describe, expect, it } from "vitest";
import { computeSigningDigest } from "../../../../chain/block/signing.ts";
import { OUTBOUND_PEERS } from "../../../../consensus/constants.ts";
import { ADDRESS_RECORDS_PER_SECOND, ADDRESS_RECORD_BURST } from "../../../../consensus/peers/discovery.ts";
import { encodeAddressRecords, makeAddressRecord, RECORDS_MAX } from "../../../../net/transport/addressMessages.ts";
import { DIAL_CANDIDATE_TIMEOUT_MS, RECORDS_PER_NEIGHBOUR_MAX } from "../../../../net/transport/constants.ts";
import { measureFollowerTraffic } from "../../../../tools/bench/broadcast.ts";
import { Cluster, type ClusterOptions } from "../../../../tools/sim/scenarios/cluster.ts";

/** Each node is configured with the address of node 0 only. */
const ONE_ADDRESS: ClusterOptions = { wired: (a, b) => a === 0 || b === 0, learnsAddresses: true };

const linked = (cluster: Cluster, a: number, b: number): boolean => cluster.simulation.network.isLinked(a, b);
/** Number of links between nodes that are up. */
function links(cluster: Cluster): number {
  const { up } = cluster;
  return up.flatMap((a) => up.filter((b) => b > a && linked(cluster, a, b))).length;
}
const size = (cluster: Cluster, index: number): number => cluster.status(index).sizes["addressBook"] as number;

describe("a node with one configured address", () => {
  it("Five such nodes soon become a mesh", () => {
    const cluster = Cluster.open(1, { followers: 4, ...ONE_ADDRESS });
    cluster.runUntil("all are linked", () => links(cluster) === 10, 10_000);
    cluster.commit(4);
    cluster.awaitConvergence();
  });

  it("A node that starts late finds the others", () => {
    const cluster = Cluster.closed(3, { followers: 3, ...ONE_ADDRESS });
    for (const index of cluster.listOtherNodes(5)) cluster.start(index);
    cluster.awaitLeader();
    cluster.runUntil("the others are linked", () => links(cluster) === 10, 10_000);
    cluster.start(5);
    cluster.runUntil("so is the newcomer", () => links(cluster) === 15, 10_000);
    cluster.awaitConvergence();
  });

  it.each([30, -30])("A node whose clock is %i days ahead finds the others, and they find it", (days) => {
    const cluster = Cluster.closed(1, { followers: 4, ...ONE_ADDRESS });
    cluster.node(4).jumpClock(days * 24 * 3_600_000);
    cluster.startAll();
    cluster.runUntil("all are linked", () => links(cluster) === 10, 60_000);
    // Each node accepts the address that another node gives for itself.
    cluster.runUntil("all know each other", () => cluster.up.every((index) => size(cluster, index) === 4), 120_000);
  });

  it("A restarted node finds the others from its stored addresses, when its configured peer is gone", () => {
    const cluster = Cluster.open(1, { followers: 4, ...ONE_ADDRESS });
    cluster.runUntil("all are linked", () => links(cluster) === 10, 10_000);
    cluster.advance(15_000);
    for (const index of cluster.listOtherNodes()) cluster.crash(index);
    for (const index of [1, 3, 4]) cluster.simulation.dialing.storeAddresses(index, []);
    cluster.advance(1_000);
    for (const index of [1, 2, 3, 4]) cluster.start(index);
    cluster.runUntil("they are linked, all by way of it", () => links(cluster) === 6, 10_000);
  });

  it("A node dials as many peers as it should, and replaces one that is gone", () => {
    const cluster = Cluster.open(1, { followers: 14, ...ONE_ADDRESS });
    cluster.advance(30_000);
    const chosen = cluster.up.map((index) => cluster.status(index).sizes["addressesDialed"] as number);
    expect(Math.max(...chosen)).toBeLessThanOrEqual(OUTBOUND_PEERS);
    // A node that knows all others has dialed them, or is linked with nearly all of them.
    for (const index of cluster.up) expect(size(cluster, index)).toBeGreaterThan(10);
    const before = cluster.up.map(
      (index) => cluster.up.filter((peer) => peer !== index && linked(cluster, index, peer)).length,
    );
    expect(Math.min(...before)).toBeGreaterThanOrEqual(OUTBOUND_PEERS);
    for (const index of [0, 3, 7]) cluster.crash(index);
    cluster.advance(2 * DIAL_CANDIDATE_TIMEOUT_MS);
    for (const index of cluster.up) {
      const others = cluster.up.filter((peer) => peer !== index && linked(cluster, index, peer)).length;
      expect(others, `links of node ${index}`).toBeGreaterThanOrEqual(OUTBOUND_PEERS - 1);
    }
  });
});

describe("a neighbour that misreports addresses", () => {
  /** Three connected nodes, and their neighbour 3, which is scripted by the test. */
  function open(): { cluster: Cluster; say: (keys: number, from: number, forged: boolean) => boolean } {
    const cluster = Cluster.open(1, { followers: 3, ...ONE_ADDRESS });
    const scripted = cluster.replaceWithScriptedPeer(3);
    scripted.connect(1);
    const { keys, genesis } = cluster.simulation;
    const say = (count: number, from: number, forged: boolean): boolean => {
      const records = Array.from({ length: count }, (_, i) => {
        const key = keys.makeKey(`byzantine ${from + i}`);
        return makeAddressRecord(
          key,
          cluster.node(1).clockMs,
          [`/ip4/9.9.${(from + i) >> 8}.${(from + i) & 255}/tcp/1`],
          (content) =>
            keys.sign(forged ? scripted.key : key, computeSigningDigest("addresses", genesis.chainId, content)),
        );
      });
      return scripted.unicast(1, "bulk", encodeAddressRecords(records));
    };
    return { cluster, say };
  }

  it("A neighbour that gives addresses in the name of other nodes loses its link, and nobody keeps these addresses", () => {
    const { cluster, say } = open();
    const before = size(cluster, 1);
    say(3, 0, true);
    cluster.advance(100);
    expect(size(cluster, 1)).toBe(before);
    expect(say(1, 10, false)).toBe(false);
  });

  it("A neighbour with ever more keys and links gets no more than its share, and linked nodes and producers stay known", () => {
    const { cluster, say } = open();
    cluster.advance(1_000);
    const scripted = cluster.replaceWithScriptedPeer(3);
    const known = size(cluster, 1);
    scripted.readAndResetCost();
    for (let from = 0; from < 6_000; from += RECORDS_MAX) {
      say(RECORDS_MAX, from, false);
      cluster.advance(100);
    }
    const seconds = (6_000 / RECORDS_MAX) * 0.1;
    expect(size(cluster, 1)).toBe(known + RECORDS_PER_NEIGHBOUR_MAX);
    // The node checks only a few of the signatures that come over one link.
    expect(scripted.readAndResetCost().signatureChecks).toBeLessThanOrEqual(
      ADDRESS_RECORD_BURST + ADDRESS_RECORDS_PER_SECOND * seconds + 1,
    );
    for (let from = 6_000; from < 12_000; from += RECORDS_MAX) {
      scripted.disconnect(1);
      scripted.connect(1);
      say(RECORDS_MAX, from, false);
      cluster.advance(20);
    }
    expect(size(cluster, 1)).toBeLessThanOrEqual(known + RECORDS_PER_NEIGHBOUR_MAX);
    cluster.advance(10_000);
    const kept = cluster.simulation.dialing.getStoredAddresses(1).map(({ record }) => record.node);
    expect(kept).toEqual(expect.arrayContaining([cluster.node(0).key, cluster.node(2).key]));
    cluster.commit(1);
  });
});

// Many followers that are configured with the producers only, more than these accept (docs/design/network.md, "Discovery").

const PRODUCERS = 3;
/** Each node is configured with the addresses of the producers. */
const wired = (_, address) => address < PRODUCERS;
const followersOf = (cluster, producer, producers = PRODUCERS) =>
  cluster.up.filter((index) => index >= producers && cluster.simulation.network.isLinked(producer, index));

describe("many followers", () => {
  it("Followers cost the leader only a few copies of a block, however many they are", { tags: ["release"] }, () => {
    const { leaderCopies, copiesANode, leaderFollowers } = measureFollowerTraffic({
      producers: PRODUCERS,
      followers: OUTBOUND_PEERS + 4,
      seed: 1,
      afterSeconds: 20,
      seconds: 0.5,
      transactionBytes: 100,
    });
    expect(leaderFollowers).toBe(OUTBOUND_PEERS);
    expect(leaderCopies).toBeLessThanOrEqual(PRODUCERS - 1 + OUTBOUND_PEERS);
    expect(copiesANode).toBeLessThanOrEqual(1.01);
  });

  it("Followers soon have the next block when all those crash that got their blocks from the producer", () => {
    const cluster = Cluster.open(1, { followers: 20, wired: (_, address) => address === 0, learnsAddresses: true });
    cluster.advance(15_000);
    cluster.runUntil("others pass blocks on", () => followersOf(cluster, 0, 1).length === OUTBOUND_PEERS, 40_000);
    for (const index of followersOf(cluster, 0, 1)) cluster.crash(index);
    expect(cluster.up).toHaveLength(1 + 20 - OUTBOUND_PEERS);
    cluster.commit(0);
    cluster.awaitConvergence(4_000);
  });
});

describe("producers whose links are all taken by followers", () => {
  const maxPeers = 16;
  const open = () => {
    const cluster = Cluster.closed(PRODUCERS, { followers: 21, wired, maxPeers });
    for (const index of cluster.listOtherNodes(23)) cluster.start(index);
    cluster.awaitLeader();
    cluster.runUntil("no follower has room", () => followersOf(cluster, 0).length >= maxPeers - PRODUCERS, 5_000);
    return cluster;
  };

  it("These producers still get links with each other when they restart one after the other", () => {
    const cluster = open();
    for (const producer of [0, 1, 2, 0, 1, 2]) {
      cluster.crash(producer);
      cluster.advance(2_000);
      cluster.start(producer);
      const others = [0, 1, 2].filter((index) => index !== producer);
      const { network } = cluster.simulation;
      cluster.runUntil(
        "it has a link with each other one",
        () => others.every((o) => network.isLinked(producer, o)),
        2_000,
      );
    }
    cluster.awaitLeader();
    cluster.commit(cluster.leader);
  });

  it("These producers still accept a new node", () => {
    const cluster = open();
    cluster.commit(cluster.leader, 5);
    cluster.advance(20_000);
    cluster.start(23);
    cluster.runUntil("it has the chain", () => cluster.height(23) === cluster.height(cluster.leader), 4_000);
  });
});
