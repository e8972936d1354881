/** Changed limits and barred nodes take effect between two blocks, on every kind of node. */
import { describe, expect, it } from "vitest";
import { fromTrustedHex, toHex, utf8 } from "../../../../base/bytes.ts";
import { encodeList } from "../../../../chain/block/byteList.ts";
import { encodeTransaction, computeTransactionId } from "../../../../chain/block/transaction.ts";
import { HARD_LIMITS } from "../../../../chain/constants.ts";
import { ENGINE_NAMES } from "../../../../chain/producers/engineName.ts";
import { encodeTransactionForward } from "../../../../consensus/mempool/messages.ts";
import { encodeKvPayload } from "../../../../src/kv/kvPayload.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { makeSizedPayload } from "../../../../tools/sim/workload.ts";

const SYNC = { farBehindBlocks: 8, rangeBlocks: 16, rangeBytes: 16 * 1024, pullRanges: 8 };

function open(options) {
  const cluster = Cluster.open(4, { changes: "proposed", ...options });
  const decide = (clauses) => {
    const before = cluster.head(0).setsAfter.hash;
    cluster.simulation.proposeClauses(0, clauses);
    const isDone = (index) => {
      const { hash, next } = cluster.node(index).replica.ledger.irreversible.setsAfter;
      return hash !== before && next === undefined;
    };
    cluster.runUntil("the producers have the new clauses", () => [0, 1, 2, 3].every(isDone), 20_000);
  };
  return { cluster, decide };
}

describe.each(ENGINE_NAMES)("Under %s", (engine) => {
  it("a lowered limit bounds the next blocks, and a raised one frees them", () => {
    const { cluster, decide } = open({ engine });
    const blocksFor = (count) => {
      const ids = cluster.submit(0, count);
      cluster.runUntil("all are irreversible", () => ids.every((id) => cluster.findTransactionPosition(id)), 20_000);
      return new Set(ids.map((id) => cluster.findTransactionPosition(id).height)).size;
    };
    decide({ "limit/blockTransactions": "2" });
    expect(blocksFor(20)).toBeGreaterThanOrEqual(10);
    decide({});
    expect(blocksFor(20)).toBeLessThan(10);
    cluster.awaitConvergence();
  });

  it.each([
    ["producer", 3],
    ["follower", 4],
  ])("a %s of an idle chain reports the expiry of a transaction that a lowered limit excludes", (_, place) => {
    const { cluster } = open({ engine, followers: 1 });
    const { workload } = cluster.simulation;
    cluster.commit(0);
    cluster.awaitConvergence();
    const { leader } = cluster;
    const node = cluster.node(place === leader ? 0 : place);
    cluster.simulation.proposeClauses(leader, { "limit/transactionBytes": "150000" });
    cluster.runUntil("the leader ends the change", () => cluster.head(leader).block.header.closing, 5_000);
    const expiresAt = Math.floor(node.timeMs) + 3_000;
    workload.submit(node, [
      encodeTransaction({ payload: makeSizedPayload(160_000), nonce: new Uint8Array(16), expiresAt }),
    ]);
    cluster.awaitConvergence(10_000);
    expect(workload.counts.expired).toBe(1);
  });
});

it.each([
  ["expiryAheadMs", { "limit/expiryAheadMs": "60000" }, 0, 3_000_000],
  ["blockBytes", { "limit/blockBytes": "200000", "limit/transactionBytes": "150000" }, 300_000, 50_000],
])(
  "A BFT producer drops a forwarded transaction that a lowered %s excludes, and no other",
  (_, clauses, bytes, lifeMs) => {
    const { cluster } = open({ engine: "bft", followers: 1, limits: { ...HARD_LIMITS, expiryAheadMs: 3_600_000 } });
    cluster.commit(0);
    cluster.awaitConvergence();
    const peer = cluster.replaceWithScriptedPeer(4);
    const { leader } = cluster;
    const voter = (leader + 1) % 4;
    peer.connect(voter);
    cluster.simulation.proposeClauses(leader, clauses);
    cluster.runUntil("the leader ends the change", () => cluster.head(leader).block.header.closing, 5_000);
    const expiresAt = Math.floor(cluster.node(voter).timeMs) + lifeMs;
    const transaction = encodeTransaction({ payload: makeSizedPayload(bytes), nonce: new Uint8Array(16), expiresAt });
    const allowed = encodeTransaction({
      payload: makeSizedPayload(0),
      nonce: new Uint8Array(16),
      expiresAt: expiresAt - lifeMs + 10_000,
    });
    cluster.simulation.oracles.transactions.onSubmit(toHex(computeTransactionId(allowed)));
    peer.unicast(voter, "bulk", encodeTransactionForward(encodeList([transaction, allowed])));
    const isHeld = () =>
      cluster.node(voter).replica.mempool.get(toHex(computeTransactionId(transaction))) !== undefined;
    expect(isHeld()).toBe(true);
    cluster.advance(500);
    expect(isHeld()).toBe(false);
    expect(cluster.findTransactionPosition(toHex(computeTransactionId(allowed)))).toBeDefined();
  },
);

it("A barred follower loses its links although a producer admits it, and returns when it is unbarred", () => {
  const { cluster, decide } = open({ private: true, followers: 1 });
  const { admission, network } = cluster.simulation;
  const links = () => cluster.listOtherNodes(4).filter((index) => network.isLinked(index, 4)).length;
  admission.setAdmission(0, [4], true);
  cluster.runUntil("it links", () => links() > 0, 10_000);
  decide({ [`barred/${cluster.node(4).key}`]: "" });
  admission.setAdmission(1, [4], true);
  cluster.advance(15_000);
  expect(links()).toBe(0);
  decide({});
  cluster.runUntil("it links again", () => links() > 0, 60_000);
});

it("A transaction with a raised expiry is not executed twice after the expiry is lowered, a restart, pruning or a snapshot", () => {
  const options = { followers: 1, syncLimits: SYNC, snapshots: true, prunes: () => 1 };
  const { cluster, decide } = open({ ...options, limits: { expiryAheadMs: 10_000 } });
  cluster.crash(4);
  cluster.growChain(0, 30);
  cluster.advance(11_000);
  decide({ "limit/expiryAheadMs": "200000" });
  const payload = encodeKvPayload([{ kind: "put", key: utf8("once"), value: utf8("1") }]);
  const expiresAt = cluster.head(0).block.header.time + 190_000;
  const bytes = encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt });
  const [id] = cluster.simulation.workload.submit(cluster.node(0), [bytes]);
  cluster.runUntil("it is irreversible", () => cluster.findTransactionPosition(id) !== undefined, 5_000);
  decide({});
  for (let round = 0; round < 6; round++) {
    cluster.advance(10_000);
    cluster.growChain(0, 10);
  }
  cluster.crash(1);
  for (const index of [1, 4]) cluster.start(index);
  cluster.runUntil(
    "all have caught up",
    () => [1, 4].every((index) => cluster.height(index) === cluster.height(0)),
    60_000,
  );
  expect(cluster.simulation.oracles.snapshots.joined).toBeGreaterThan(0);
  expect(cluster.node(0).disk.firstHeight).toBeGreaterThan(20);
  const places = cluster.up.map((index) => cluster.node(index).replica.ledger.findTransaction(fromTrustedHex(id)));
  expect(places).toEqual(Array(5).fill(cluster.findTransactionPosition(id)));
});

it("A node that knows of a raised expiry joins by a snapshot whose blocks begin before the raise", () => {
  const options = { followers: 1, syncLimits: SYNC, snapshots: true, snapshotsEveryMs: 2_000, joinBlocks: 10 };
  const { cluster, decide } = open({ ...options, limits: { expiryAheadMs: 10_000 } });
  // The ledger remembers the producers of fewer changes than these.
  for (let more = 0; more < 6; more++) decide({ "limit/expiryAheadMs": `${200_000 + more}` });
  cluster.commit(4);
  cluster.advance(1_000);
  cluster.crash(4);
  for (let round = 0; round < 4; round++) {
    cluster.growChain(0, 10);
    cluster.advance(10_000);
  }
  cluster.start(4);
  cluster.awaitConvergence();
  expect(cluster.simulation.oracles.snapshots.joined).toBe(1);
});
