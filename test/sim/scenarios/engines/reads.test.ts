/**
 * Linearizable reads [R2] (docs/design/protocol.md, section 5). The oracle checks at each answer that the read missed nothing.
 */
import { describe, expect, it } from "vitest";
import { utf8 } from "../../../../base/bytes.ts";
import { encodeTransaction } from "../../../../chain/block/transaction.ts";
import { READ_TIMEOUT_MS } from "../../../../consensus/reads/linearizableReads.ts";
import { CERTIFICATE_INTERVAL_MS } from "../../../../consensus/sync/stream/certificateBroadcast.ts";
import { LINKS_SETTLE_MS } from "../../../../consensus/sync/constants.ts";
import { encodeKvPayload } from "../../../../src/kv/kvPayload.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

describe("linearizable reads", () => {
  it("Every node answers them, also one that is not a producer", () => {
    const cluster = Cluster.open(3, { followers: 1 });
    cluster.commit(cluster.leader, 20);
    cluster.advance(500);
    for (const index of cluster.up) {
      const { seen } = cluster.reads;
      cluster.read(index);
      cluster.runUntil("the read is answered", () => cluster.reads.seen > seen, 100);
    }
    expect(cluster.reads).toEqual({ seen: 4, refused: 0 });
  });

  it("Another node than the leader answers a read right after a write, without waiting for the next certificate", () => {
    const cluster = Cluster.open(3, { engine: "vsr" });
    const { leader } = cluster;
    const [reader] = cluster.listOtherNodes(leader) as [number];
    // The first blocks find the tree of links.
    cluster.commit(leader);
    cluster.advance(LINKS_SETTLE_MS + 500);
    for (let i = 0; i < 10; i++) {
      cluster.commit(leader);
      const { seen } = cluster.reads;
      cluster.read(reader);
      cluster.runUntil("the read is answered", () => cluster.reads.seen > seen, CERTIFICATE_INTERVAL_MS / 2);
    }
  });

  it("A single producer answers by itself", () => {
    const cluster = Cluster.open(1);
    cluster.read(0);
    expect(cluster.reads.seen).toBe(1);
  });

  it("Many reads share one round of heartbeats", () => {
    let heartbeats = 0;
    const cluster = Cluster.open(3, { followers: 1 });
    cluster.commit(cluster.leader);
    cluster.advance(500);
    cluster.simulation.listeners.push({
      onSend: (node, _, lane, parts) => {
        if (node.index === cluster.leader && lane === "urgent" && parts.at(-1)?.[0] === 19) heartbeats++;
      },
    });
    for (let i = 0; i < 500; i++) for (const index of cluster.up) cluster.read(index);
    cluster.runUntil("all are answered", () => cluster.reads.seen === 2000, 100);
    // Each of the two followers gets a heartbeat for a round that has begun before, one for the reads, and some of the
    // idle time.
    expect(heartbeats).toBeLessThanOrEqual(2 * 4);
  });

  it("A leader that was cut off refuses reads, and the readers of the majority see the newest blocks", () => {
    const cluster = Cluster.open(3);
    const old = cluster.leader;
    cluster.commit(old);
    cluster.isolate(old);
    cluster.read(old);
    const leader = cluster.awaitLeader(old);
    cluster.commit(leader, 5);
    cluster.read(old);
    for (const index of cluster.listOtherNodes(old)) cluster.read(index);
    cluster.runUntil("the majority's are answered", () => cluster.reads.seen === 2, 1_000);
    cluster.advance(READ_TIMEOUT_MS + 1_000);
    expect(cluster.reads).toEqual({ seen: 2, refused: 2 });
    cluster.heal();
    cluster.awaitConvergence();
    cluster.read(old);
    cluster.runUntil("it reads again", () => cluster.reads.seen === 3, 1_000);
  });

  it("A new leader answers only when a block of its own view is committed", () => {
    const cluster = Cluster.open(3);
    const old = cluster.leader;
    const [near, far] = cluster.listOtherNodes(old) as [number, number];
    cluster.commit(old, 3);
    // The successor has acknowledged a block, and does not hear that it is committed.
    cluster.block(old, near);
    cluster.commit(old, 3);
    cluster.unblock(old, near);
    cluster.crash(old);
    cluster.read(near);
    cluster.read(far);
    cluster.awaitLeader(old);
    cluster.runUntil("both are answered", () => cluster.reads.seen === 2, READ_TIMEOUT_MS);
  });

  it("Nodes refuse reads in time when there is no quorum, and a read that waits on a follower survives a restart of the leader", () => {
    const cluster = Cluster.open(3);
    const old = cluster.leader;
    const [a, b] = cluster.listOtherNodes(old) as [number, number];
    cluster.crash(a);
    cluster.crash(b);
    cluster.read(old);
    cluster.advance(READ_TIMEOUT_MS + 100);
    expect(cluster.reads).toEqual({ seen: 0, refused: 1 });
    cluster.startAll();
    const leader = cluster.awaitLeader();
    const reader = cluster.listOtherNodes(leader)[0] as number;
    cluster.crash(leader);
    cluster.read(reader);
    cluster.runUntil("it is answered by the next leader", () => cluster.reads.seen === 1, READ_TIMEOUT_MS);
  });
});

// Submitters whose answer was lost ask again, and always get one (docs/design/protocol.md, section 4, "Transactions").

it("A lost transaction that is submitted again after its expiry is reported as expired, also on an idle chain", () => {
  const cluster = Cluster.open(3);
  const { leader } = cluster;
  const { workload } = cluster.simulation;
  cluster.isolate(leader);
  const bytes = encodeTransaction({
    payload: encodeKvPayload([{ kind: "put", key: utf8("k"), value: utf8("v") }]),
    nonce: new Uint8Array(16),
    expiresAt: cluster.node(leader).timeMs + 100,
  });
  workload.submit(cluster.node(leader), [bytes]);
  cluster.crash(leader);
  cluster.heal();
  const next = cluster.awaitLeader(leader);
  cluster.advance(2_000);
  const [follower] = cluster.listOtherNodes(leader, next) as [number];
  const { height } = cluster.head(next).block.header;
  workload.submit(cluster.node(follower), [bytes]);
  cluster.runUntil("it is told", () => workload.counts.expired === 1, 1_000);
  expect(cluster.head(next).height).toBe(height + 1);
});
