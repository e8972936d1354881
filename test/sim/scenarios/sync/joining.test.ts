/**
 * New nodes start from a snapshot that producers have signed (docs/design/protocol.md, section 8), and then behave as if they
 * had replayed the chain.
 */
import { describe, expect, it, onTestFinished, vi } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { SyncTargetSelector } from "../../../../consensus/sync/catchUp/syncTarget.ts";
import { SYNC_MESSAGES } from "../../../../consensus/sync/messages.ts";
import { PIECE_INDEX } from "../../../../consensus/sync/snapshotMessages.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { encodeTransaction } from "../../../../chain/block/transaction.ts";
import { encodeKvPayload } from "../../../../src/kv/kvPayload.ts";
import { START_TIME_MS } from "../../../../tools/sim/world/clocks.ts";
import { SeededRandom } from "../../../../tools/sim/world/seededRandom.ts";
import { forgeSnapshotOffer, forgeSnapshotPartResponse } from "../../../../tools/sim/byzantine/hostileNodes.ts";
import { NO_FAULTS, NO_WORKLOAD } from "../../../../tools/sim/faultProfiles.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const LIMITS = { farBehindBlocks: 8, rangeBlocks: 16, rangeBytes: 16 * 1024, pullRanges: 8 };
const NEWCOMER = 3;
/** Longer than a transaction can wait, so that a new node does not need the blocks from before. */
const EXPIRY_MS = 61_000;

/** Three producers whose chain has old blocks, newer ones and a proven snapshot. Node 3 is down and has nothing. */
function longChain(options = {}) {
  const cluster = Cluster.open(3, { followers: 1, syncLimits: LIMITS, snapshots: true, ...options });
  cluster.crash(NEWCOMER);
  const grow = (blocks) => cluster.growChain(cluster.leader, blocks);
  grow(50);
  cluster.advance(EXPIRY_MS);
  grow(60);
  cluster.advance(5_000);
  cluster.commit(cluster.leader);
  cluster.advance(5_000);
  const joined = () => cluster.simulation.oracles.snapshots.joined;
  const caughtUp = (boundMs = 30_000) =>
    cluster.runUntil(
      "it has caught up",
      () => cluster.height(NEWCOMER) >= cluster.simulation.oracles.finality.height,
      boundMs,
    );
  return { cluster, joined, caughtUp, grow };
}

/** Replaces each piece of a snapshot that node 4 sends by the result of `forge`, or drops it. */
function misbehave(cluster, forge) {
  const node = cluster.node(4);
  cluster.simulation.oracles.markFaulty(node.key);
  cluster.interceptFrames(node.index, (lane, parts) => {
    const opened = lane === "bulk" ? decodeEnvelope(concatBytes(...parts)) : undefined;
    const decoded = opened && decodePayload("", opened.payload);
    if (decoded?.ok !== true || decoded.value.kind !== "snapshotPiece") return [parts];
    const said = forge(decoded.value.piece);
    return said === undefined ? [] : [encodeEnvelope(opened.envelope, said)];
  });
}

describe("a node that is far behind", () => {
  it("It starts from a snapshot and the newest blocks, and gets the same state as all others", () => {
    const { cluster, joined, caughtUp, grow } = longChain();
    cluster.start(NEWCOMER);
    cluster.runUntil("it has joined", () => joined() === 1, 30_000);
    expect(cluster.node(NEWCOMER).disk.firstHeight).toBeGreaterThan(40);
    caughtUp();
    grow(5);
    cluster.awaitConvergence();
  });

  it.each([1, 3])("It joins as fast as %i links of 0.5 Mbit/s carry the parts", { tags: ["release"] }, (producers) => {
    const [parts, partBytes, bytesPerMs] = [12, 1024 * 1024, 63];
    const snapshots = { snapshots: true, snapshotsEveryMs: 600_000, joinBlocks: 100, partBytes };
    const cluster = Cluster.open(producers, { followers: 1, ...snapshots });
    const { workload, network, oracles } = cluster.simulation;
    cluster.crash(producers);
    for (let i = 0; i < 4 * parts; i++) {
      const [leader, height] = [cluster.leader, cluster.height(cluster.leader)];
      const put = { kind: "put", key: Uint8Array.of(i), value: new Uint8Array(250_000) };
      const expiresAt = START_TIME_MS + Math.floor(cluster.simulation.nowMs) + 1_000;
      const transaction = encodeTransaction({ payload: encodeKvPayload([put]), nonce: new Uint8Array(16), expiresAt });
      workload.submit(cluster.node(leader), [transaction]);
      cluster.runUntil("the block commits", () => cluster.height(leader) > height, 5_000);
    }
    cluster.growChain(cluster.leader, 300);
    for (const ms of [snapshots.snapshotsEveryMs, 3_000, 3_000]) {
      cluster.advance(ms);
      cluster.growChain(cluster.leader, 2);
    }
    network.profile = { ...NO_FAULTS, bytesPerMs };
    cluster.start(producers);
    const transferMs = (parts * partBytes) / bytesPerMs / producers;
    cluster.runUntil("it has joined", () => oracles.snapshots.joined === 1, 1.1 * transferMs);
  });

  it("If its snapshots are off and all peers have pruned, it converges once its operator turns them on", () => {
    const getSnapshotTiming = (index) => (index === NEWCOMER ? { everyPeriods: Number.POSITIVE_INFINITY } : {});
    const { cluster, joined } = longChain({ getSnapshotTiming, prunes: () => 10 });
    cluster.start(NEWCOMER);
    cluster.runUntil(
      "it asks for snapshots",
      () => cluster.status(NEWCOMER).sync.stall?.code === "SNAPSHOT_NEEDED",
      30_000,
    );
    expect(joined()).toBe(0);
    cluster.node(NEWCOMER).restartWithSnapshotsIfNeeded();
    cluster.awaitConvergence();
    expect(joined()).toBe(1);
  });

  it("A transaction that it accepts while it joins gets into the chain", () => {
    const { cluster, joined } = longChain();
    // The leader does not get the transaction before the node begins with the snapshot.
    cluster.interceptFrames(NEWCOMER, (_lane, parts) => {
      const opened = decodeEnvelope(concatBytes(...parts));
      const decoded = opened && decodePayload("", opened.payload);
      return joined() === 0 && decoded?.ok === true && decoded.value.kind === "transactionForward" ? [] : [parts];
    });
    cluster.start(NEWCOMER);
    cluster.runUntil("it joins", () => cluster.status(NEWCOMER).sync.joining !== undefined, 10_000);
    const id = cluster.write(NEWCOMER, "early");
    expect(joined()).toBe(0);
    const isCommitted = () => cluster.simulation.oracles.transactions.findPosition(id) !== undefined;
    cluster.runUntil("the transaction is in the chain", isCommitted, 30_000);
    expect(joined()).toBe(1);
  });

  it("It catches up although a late certificate commits one of its own blocks before it has chosen a chain", () => {
    const cluster = Cluster.open(3, { followers: 1, snapshots: true, joinBlocks: 5 });
    const { leader } = cluster;
    cluster.commit(NEWCOMER);
    cluster.advance(1_000);
    const late = [];
    for (const index of cluster.listOtherNodes(NEWCOMER))
      cluster.interceptFrames(index, (lane, parts, to) => {
        if (to !== NEWCOMER || lane !== "urgent" || !cluster.node(NEWCOMER).isUp || late.isOver) return [parts];
        late.push(() => cluster.node(index).sendFrame(to, lane, parts));
        return [];
      });
    cluster.commit(leader);
    cluster.advance(200);
    const held = cluster.head(NEWCOMER).height;
    cluster.crash(NEWCOMER);
    late.isOver = true;
    cluster.advance(EXPIRY_MS);
    cluster.growChain(leader, 60);
    cluster.advance(5_000);
    cluster.commit(leader);
    cluster.advance(5_000);
    // The node waits the whole time for a producer that it cannot reach.
    cluster.part([NEWCOMER], cluster.listOtherNodes(NEWCOMER, leader).slice(0, 1));
    cluster.start(NEWCOMER);
    cluster.advance(1_000);
    expect(cluster.height(NEWCOMER)).toBeLessThan(held);
    for (const send of late) send();
    cluster.runUntil("its own block commits", () => cluster.height(NEWCOMER) === held, 500);
    cluster.heal();
    cluster.awaitConvergence(15_000);
  });

  it("It replays the chain when no node has a snapshot", () => {
    const { cluster, joined, caughtUp } = longChain({ snapshots: false });
    cluster.start(NEWCOMER);
    caughtUp();
    expect(joined()).toBe(0);
    expect(cluster.node(NEWCOMER).disk.firstHeight).toBe(1);
  });

  it("It starts from a snapshot when all nodes have deleted the blocks that it lacks, however few these are", () => {
    const { cluster, joined, caughtUp, grow } = longChain({ prunes: () => 1, joinBlocks: 1_000 });
    for (let periods = 0; periods < 5; periods++) {
      grow(5);
      cluster.advance(5_000);
    }
    cluster.start(NEWCOMER);
    caughtUp(90_000);
    expect(joined()).toBe(1);
    cluster.awaitConvergence();
  });

  it("It reports its progress, and resumes with what it has when it is killed meanwhile", () => {
    const { cluster, joined, caughtUp } = longChain();
    const seen = [];
    for (let kills = 0; kills < 10; kills++) {
      cluster.start(NEWCOMER);
      const isUnderWay = () => (cluster.status(NEWCOMER).sync.joining?.held ?? 0) > kills || joined() > 0;
      cluster.runUntil("a part more is here", isUnderWay, 10_000);
      seen.push(cluster.status(NEWCOMER).sync.joining?.held ?? 0);
      if (joined() > 0) break;
      cluster.crash(NEWCOMER);
    }
    if (!cluster.node(NEWCOMER).isUp) cluster.start(NEWCOMER);
    caughtUp();
    expect(joined()).toBe(1);
    expect(seen.length).toBeGreaterThan(2);
    cluster.awaitConvergence();
  });

  it("It accepts no false piece of a snapshot, and gets the pieces from other nodes", () => {
    const { cluster, joined, caughtUp } = longChain({ followers: 2 });
    const dice = new SeededRandom(1);
    misbehave(cluster, (piece) => forgeSnapshotPartResponse(piece, dice));
    cluster.start(NEWCOMER);
    caughtUp(60_000);
    expect(joined()).toBe(1);
    cluster.awaitConvergence();
  });

  it("It notices a false list of the blocks that it needs with the snapshot, and asks other nodes", () => {
    const { cluster, joined, caughtUp } = longChain({ followers: 2 });
    const dice = new SeededRandom(1);
    const isOffer = ({ piece, content }) => piece === PIECE_INDEX.offer && content.length > 0;
    misbehave(cluster, (piece) =>
      SYNC_MESSAGES.snapshotPiece.encode(
        isOffer(piece) ? { ...piece, content: forgeSnapshotOffer(piece.content, dice) } : piece,
      ),
    );
    cluster.part([NEWCOMER], [0, 1, 2]);
    cluster.start(NEWCOMER);
    cluster.advance(500);
    cluster.heal();
    caughtUp(60_000);
    expect(joined()).toBe(1);
    cluster.awaitConvergence();
  });

  it.each(["replays", "joins"])("A node that %s only accepts a chain that has the trusted block", (how) => {
    const trusted = { height: 20, id: "ab".repeat(32) };
    const options = {
      snapshots: how === "joins",
      getTrustedBlock: (index) => (index === NEWCOMER ? trusted : undefined),
    };
    const wrong = longChain(options);
    wrong.cluster.start(NEWCOMER);
    wrong.cluster.advance(20_000);
    expect(wrong.cluster.height(NEWCOMER)).toBe(0);
    expect(wrong.cluster.status(NEWCOMER).sync.stall).toEqual({ code: "TRUSTED_BLOCK_UNSEEN" });
    const right = longChain(options);
    trusted.id = right.cluster.simulation.oracles.finality.getBlockId(20);
    right.cluster.start(NEWCOMER);
    right.caughtUp();
    expect(right.joined()).toBe(how === "joins" ? 1 : 0);
  });

  it("A producer that lost its disk joins by a snapshot and takes part again", () => {
    const { cluster, joined, grow } = longChain({ engine: "vsr", prunes: () => 1 });
    const [lost] = cluster.listOtherNodes(cluster.leader, NEWCOMER);
    cluster.crash(lost);
    cluster.loseDisk(lost);
    cluster.start(lost);
    const takesPart = () => joined() === 1 && cluster.status(lost).engine.status === "follower";
    cluster.runUntil("it has joined, and takes part again", takesPart, 30_000);
    cluster.start(NEWCOMER);
    grow(3);
    cluster.awaitConvergence();
  });

  it("It accepts a snapshot of a later producer set than the one that it knows", () => {
    const { cluster, joined, caughtUp, grow } = longChain({ followers: 2, changes: "proposed" });
    cluster.simulation.propose(cluster.leader, [0, 1, 2, 4]);
    cluster.runUntil("the set has changed", () => cluster.head(0).setsAfter.current.producers.length === 4, 20_000);
    grow(20);
    cluster.advance(5_000);
    grow(3);
    cluster.advance(5_000);
    cluster.start(NEWCOMER);
    caughtUp();
    expect(joined()).toBe(1);
    cluster.awaitConvergence();
  });
});

it("A snapshot is made in each period, also while many blocks are made", { tags: ["release"] }, () => {
  const workload = { ...NO_WORKLOAD, transactionsPerSecond: 100 };
  const cluster = Cluster.open(3, { snapshots: true, workload });
  const { oracles, drawn } = cluster.simulation;
  const periods = 5;
  cluster.simulation.beginWorkload();
  cluster.advance(periods * (drawn.snapshotsEveryMs as number));
  expect(oracles.snapshots.proven).toBeGreaterThanOrEqual(3 * (periods - 2));
  cluster.simulation.endWorkload();
});

it("A producer whose disk needs longer than a period does not keep the others from having proven snapshots", () => {
  const slow = 1;
  const periodMs = 4_000;
  const storingOf = (index) => (index === slow ? { takesPeriods: 1.5 } : {});
  const cluster = Cluster.open(3, { snapshots: true, snapshotsEveryMs: periodMs, getSnapshotTiming: storingOf });
  cluster.crash(2);
  cluster.awaitLeader();
  for (let steps = 0; steps < 60; steps++) {
    cluster.commit(0);
    cluster.advance(periodMs / 5);
  }
  for (const index of [0, slow]) expect(cluster.node(index).snapshotDisk.lowestNeeded).toBeDefined();
});

it("A node that has joined at the head of an idle chain gets its certificate, although it has ignored the first ones", () => {
  const syncLimits = { ...LIMITS, farBehindBlocks: 4 };
  const cluster = Cluster.closed(3, {
    followers: 1,
    snapshots: true,
    snapshotsEveryMs: 1_000,
    joinBlocks: 3,
    syncLimits,
  });
  for (const index of [0, 1, 2]) cluster.start(index);
  cluster.growChain(cluster.awaitLeader(), 12);
  cluster.advance(2_500);
  cluster.commit(cluster.leader);
  cluster.advance(3_000);
  cluster.start(NEWCOMER);
  const beforeJoin = cluster.node(NEWCOMER).replica;
  const onPeerUp = Reflect.get(SyncTargetSelector.prototype, "onPeerUp");
  // This stands for a false hello with unknown producers, after which a restarted node briefly ignores certificates.
  const spy = vi.spyOn(SyncTargetSelector.prototype, "onPeerUp").mockImplementation(function (peer) {
    onPeerUp.call(this, peer);
    if (cluster.node(NEWCOMER).isUp && cluster.node(NEWCOMER).replica !== beforeJoin)
      this.onUnknownProducers(1_000_000);
  });
  onTestFinished(() => spy.mockRestore());
  cluster.advance(30_000);
  expect(cluster.simulation.oracles.snapshots.joined).toBe(1);
  expect(cluster.node(NEWCOMER).replica.newestCertificate?.height).toBe(cluster.height(0));
});
