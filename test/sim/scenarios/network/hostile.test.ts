/**
 * Overload and attacks by peers. Each attack must cost the attacker more than the node, memory stays bounded, and the
 * chain goes on.
 *
 * The tests count costs instead of measuring time, and weigh them with fixed prices. The attacker
 * pays for links, bytes and true signatures. Inventing bytes and false signatures costs it nothing.
 */
import { describe, expect, it } from "vitest";
import { concatBytes, toHex, utf8 } from "../../../../base/bytes.ts";
import { BLOCK_MAX_BYTES } from "../../../../chain/block/block.ts";
import { encodeList } from "../../../../chain/block/byteList.ts";
import { encodeTransaction, computeTransactionId } from "../../../../chain/block/transaction.ts";
import { EARLY_VOTE_TTL_MS } from "../../../../consensus/constants.ts";
import { encodeTransactionForward } from "../../../../consensus/mempool/messages.ts";
import { encodeSigned } from "../../../../consensus/messages/engineMessages.ts";
import { encodeCertificatePayload } from "../../../../consensus/sync/messages.ts";
import { STREAM_MESSAGES } from "../../../../consensus/sync/streamMessages.ts";
import { SEND_BUDGET_BYTES } from "../../../../consensus/sync/constants.ts";
import { encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { LANES } from "../../../../net/types.ts";
import { encodeKvPayload } from "../../../../src/kv/kvPayload.ts";
import { SeededRandom } from "../../../../tools/sim/world/seededRandom.ts";
import { NO_WORKLOAD } from "../../../../tools/sim/faultProfiles.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { Cluster, type ClusterOptions } from "../../../../tools/sim/scenarios/cluster.ts";
import { assertAttackCostsAttackerMore, type ScriptedPeer } from "../../../../tools/sim/scenarios/scriptedPeer.ts";

/** Three producers with some blocks, and the attacker, which is follower 3. */
function besieged(options: ClusterOptions = {}): { cluster: Cluster; victim: number; attacker: ScriptedPeer } {
  const cluster = Cluster.open(3, { followers: 1, ...options });
  const attacker = cluster.replaceWithScriptedPeer(3);
  for (let i = 0; i < 10; i++) cluster.commit(cluster.leader);
  const victim = cluster.leader;
  cluster.advance(100);
  attacker.readAndResetCost();
  return { cluster, victim, attacker };
}

/** Expects that commits go on in the same view and that nothing of the attack is left in memory. */
function assertUnharmed(cluster: Cluster, attacker: ScriptedPeer): void {
  const { view } = cluster.status(cluster.leader).engine;
  for (const to of cluster.up) attacker.disconnect(to);
  cluster.advance(100);
  cluster.commit(cluster.leader, 3);
  cluster.awaitConvergence();
  expect(cluster.status(cluster.leader).engine.view).toBe(view);
  for (const index of cluster.up) {
    const { sizes, halted } = cluster.status(index);
    expect(halted).toBeUndefined();
    expect([sizes["gateWaiting"], sizes["orphanBytes"], sizes["held"]]).toEqual([0, 0, 0]);
  }
}

describe("a peer that reads slowly", () => {
  it("It gets no more than its send budget allows, and more as soon as it reads", () => {
    const { cluster, victim, attacker } = besieged({ workload: { ...NO_WORKLOAD, valueBytes: 60_000 } });
    while (cluster.simulation.oracles.finality.height < 40) cluster.commit(victim, 8);
    attacker.connect(victim);
    const genesis = { view: 0, height: 0, id: cluster.blockMaker.genesis.id };
    attacker.sendFrame(
      victim,
      "chain",
      STREAM_MESSAGES.hello.encode({ seq: 1, echo: 1, head: genesis, certified: genesis, locator: [genesis] }),
    );
    const head = cluster.head(victim).id;
    for (let i = 0; i < 100; i++)
      attacker.sendFrame(victim, "chain", STREAM_MESSAGES.blockRequest.encode({ id: head }));
    cluster.commit(victim, 8);
    cluster.advance(5_000);
    const { bytesOut } = attacker.readAndResetCost();
    expect(bytesOut).toBeGreaterThan(SEND_BUDGET_BYTES);
    expect(bytesOut).toBeLessThan(SEND_BUDGET_BYTES + BLOCK_MAX_BYTES);
    cluster.node(victim).onDrained(attacker.index, "chain", 1024 * 1024);
    cluster.advance(100);
    expect(attacker.readAndResetCost().bytesOut).toBeGreaterThan(512 * 1024);
    assertUnharmed(cluster, attacker);
  });
});

describe("floods", () => {
  it("A node with a full mempool refuses further transactions at once and gets the rest committed", () => {
    const cluster = Cluster.open(3, { settings: { mempoolTransactions: 500 } });
    const at = cluster.listOtherNodes(cluster.leader)[0] as number;
    const before = cluster.simulation.workload.counts;
    cluster.submit(at, 2_000);
    expect(cluster.status(at).mempool.count).toBe(500);
    expect(cluster.simulation.workload.counts.refused - before.refused).toBe(1_500);
    cluster.awaitConvergence();
    expect(cluster.simulation.workload.counts.irreversible - before.irreversible).toBe(500);
  });

  it("Forwarded transactions cannot fill more than the leader's mempool, and are committed or expire", () => {
    const { cluster, victim, attacker } = besieged({ settings: { mempoolTransactions: 500 } });
    attacker.connect(victim);
    for (let round = 0; round < 10; round++) {
      const transactions = Array.from({ length: 300 }, (_, i) => junkTransaction(cluster, 300 * round + i));
      for (const each of transactions)
        cluster.simulation.oracles.transactions.onSubmit(toHex(computeTransactionId(each)));
      attacker.unicast(victim, "bulk", encodeTransactionForward(encodeList(transactions)));
      expect(cluster.status(victim).mempool.count).toBeLessThanOrEqual(500);
    }
    cluster.advance(2_000);
    assertAttackCostsAttackerMore(attacker.readAndResetCost());
    assertUnharmed(cluster, attacker);
  });

  it("Each message with falsely signed transactions costs its sender the link", () => {
    const { cluster, victim, attacker } = besieged();
    for (let round = 0; round < 20; round++) {
      attacker.connect(victim);
      const transactions = Array.from({ length: 200 }, (_, i) => junkTransaction(cluster, i, attacker.key));
      attacker.unicast(victim, "bulk", encodeTransactionForward(encodeList(transactions)));
      cluster.runUntil("the link is closed", () => !attacker.isConnected(victim), 1_000);
      cluster.advance(20);
    }
    assertUnharmed(cluster, attacker);
  });

  it("A node limits how often it answers hellos", () => {
    const { cluster, victim, attacker } = besieged();
    attacker.connect(victim);
    const genesis = { view: 0, height: 0, id: cluster.blockMaker.genesis.id };
    for (let seq = 1; seq <= 2_000; seq++) {
      attacker.sendFrame(
        victim,
        "chain",
        STREAM_MESSAGES.hello.encode({ seq, echo: 0, head: genesis, certified: genesis, locator: [] }),
      );
      if (seq % 10 === 0) cluster.advance(1);
    }
    assertAttackCostsAttackerMore(attacker.readAndResetCost());
    assertUnharmed(cluster, attacker);
  });

  it("Many blocks with false signatures cost the sender its link, and the node at most two signature checks", () => {
    const { cluster, victim, attacker } = besieged();
    const head = cluster.simulation.oracles.getBlock(cluster.head(victim).id);
    const junk = cluster.blockMaker.withInvalidSignature(cluster.blockMaker.makeBlock(head, 50, 0));
    attacker.connect(victim);
    for (let i = 0; i < 1_000; i++)
      attacker.sendFrame(victim, "chain", encodeBlockFrame({ ...junk, signature: falseSignature(i) }));
    cluster.advance(100);
    const bill = attacker.readAndResetCost();
    expect(bill.signatureChecks).toBeLessThanOrEqual(2);
    assertAttackCostsAttackerMore(bill);
    expect(attacker.closed).toMatchObject([{ reason: "misbehaviour" }]);
    assertUnharmed(cluster, attacker);
  });

  it("Links that are opened and closed again and again leave nothing behind in memory", () => {
    const { cluster, victim, attacker } = besieged();
    // A node keeps its newest block in memory until it can be read from disk.
    cluster.advance(500);
    const before = cluster.status(victim).sizes;
    for (let i = 0; i < 500; i++) {
      attacker.connect(victim);
      cluster.advance(1);
      attacker.disconnect(victim);
    }
    assertAttackCostsAttackerMore(attacker.readAndResetCost());
    // Meanwhile each producer broadcasts at most one message about its routes and one about its clock.
    const after = cluster.status(victim).sizes;
    for (const kept of ["arrivals", "broadcastsKept"])
      expect(after[kept] as number).toBeLessThanOrEqual((before[kept] as number) + 2 * cluster.up.length);
    const { arrivals, broadcastsKept, broadcastBytesKept, workAccounts } = after;
    expect({ ...before, arrivals, broadcastsKept, broadcastBytesKept, workAccounts }).toEqual(after);
    assertUnharmed(cluster, attacker);
  });
});

describe("invalid frames", () => {
  it("Truncated and oversized frames cost the sender its link, and the node no signature check", () => {
    const { cluster, victim, attacker } = besieged();
    const genesis = { view: 0, height: 0, id: cluster.blockMaker.genesis.id };
    const { height, id } = cluster.head(victim);
    const frames = [
      [
        "chain",
        STREAM_MESSAGES.hello.encode({
          seq: 1,
          echo: 1,
          head: genesis,
          certified: genesis,
          locator: [{ height, id }],
        }),
      ],
      ["chain", encodeBlockFrame(cluster.simulation.oracles.getBlock(id))],
      ["chain", STREAM_MESSAGES.blockRequest.encode({ id })],
      [
        "bulk",
        envelope(attacker, victim, cluster, encodeTransactionForward(encodeList([junkTransaction(cluster, 1)]))),
      ],
      ["urgent", envelope(attacker, victim, cluster, encodeCertificatePayload(new Uint8Array(100)))],
    ] as const;
    let harmless = 0;
    for (const [lane, frame] of frames) {
      const cuts = Array.from({ length: 24 }, (_, i) => Math.floor((frame.length * i) / 24));
      for (const cut of [...cuts.map((end) => frame.slice(0, end)), concatBytes(frame, new Uint8Array(200_000))]) {
        attacker.connect(victim);
        if (attacker.sendFrame(victim, lane, cut)) harmless++;
        else expect(attacker.closed.splice(0)).toMatchObject([{ by: victim }]);
        cluster.advance(1);
      }
    }
    // A frame that is cut between two fields can be a valid message with fewer fields.
    expect(harmless).toBeLessThanOrEqual(3);
    const bill = attacker.readAndResetCost();
    expect(bill.signatureChecks).toBe(0);
    assertAttackCostsAttackerMore(bill);
    assertUnharmed(cluster, attacker);
  });

  it("Random bytes and true frames with a changed byte do no more harm than to close the link", () => {
    const { cluster, victim, attacker } = besieged();
    const dice = new SeededRandom(1);
    const head = cluster.simulation.oracles.getBlock(cluster.head(victim).id);
    const real = encodeBlockFrame(cluster.blockMaker.makeBlock(head, 50, 0));
    for (let i = 0; i < 1_000; i++) {
      const lane = dice.pick(LANES);
      const frame = dice.chance(0.5)
        ? real.slice()
        : Uint8Array.from({ length: dice.below(400) }, () => dice.below(256));
      if (frame.length > 0) frame[dice.below(frame.length)] = dice.below(256);
      // With the right kind in its first byte, more of a frame is read.
      if (dice.chance(0.5) && lane === "chain") frame[0] = dice.integer(1, 4);
      if (toHex(frame) === toHex(real)) continue;
      attacker.connect(victim);
      attacker.sendFrame(victim, lane, frame);
      if (i % 10 === 0) cluster.advance(5);
    }
    cluster.advance(100);
    assertAttackCostsAttackerMore(attacker.readAndResetCost());
    assertUnharmed(cluster, attacker);
  });
});

describe("an attacker with the key of a producer", () => {
  it("Many blocks of a fork without its beginning take bounded memory, cause few requests and are forgotten", () => {
    const cluster = Cluster.closed(5, { followers: 1 });
    const attacker = cluster.replaceWithScriptedPeer(4);
    cluster.startAll();
    cluster.awaitLeader();
    for (let i = 0; i < 5; i++) cluster.commit(0);
    const victim = cluster.leader;
    attacker.connect(victim);
    const forked = cluster.blockMaker.makeChain(cluster.blockMaker.genesis, 1, 4, 100);
    attacker.readAndResetCost();
    // The first blocks are missing, so that the others cannot be checked. Their view is one that was really open.
    for (const block of forked.slice(10)) attacker.sendFrame(victim, "chain", encodeBlockFrame(block));
    cluster.advance(5_000);
    expect(cluster.status(victim).sizes["blockRequests"]).toBeLessThanOrEqual(1);
    assertAttackCostsAttackerMore(attacker.readAndResetCost(), { signatures: forked.length });
    while (cluster.height(victim) <= 100) cluster.commit(victim);
    cluster.commit(cluster.leader);
    expect(cluster.status(victim).sizes["orphanBytes"]).toBe(0);
    cluster.awaitConvergence();
  });

  it("Votes and acks for unknown blocks commit nothing, and acks are kept for a limited time", () => {
    const cluster = Cluster.closed(4);
    const attacker = cluster.replaceWithScriptedPeer(3);
    cluster.startAll();
    cluster.awaitLeader();
    cluster.commit(0);
    const victim = cluster.leader;
    cluster.advance(1_000);
    const before = cluster.status(victim);
    const { view } = before.engine;
    attacker.connect(victim);
    attacker.readAndResetCost();
    for (let i = 0; i < 500; i++) {
      const id = i.toString(16).padStart(64, "0");
      attacker.sendSignedMessage(victim, { kind: "ack", content: { view, height: before.head.height + 1 + i, id } });
      attacker.sendSignedMessage(victim, {
        kind: "vote",
        content: { view, candidate: cluster.node(victim).key, granted: true, preVote: false },
      });
    }
    cluster.advance(500);
    assertAttackCostsAttackerMore(attacker.readAndResetCost(), { signatures: 1_000 });
    const after = cluster.status(victim);
    // Producers broadcast routes and clocks meanwhile.
    const { arrivals, broadcastsKept, broadcastBytesKept, workAccounts } = after.sizes;
    expect(after).toMatchObject({
      engine: before.engine,
      irreversible: before.irreversible,
      sizes: { ...before.sizes, earlyVotes: 500, arrivals, broadcastsKept, broadcastBytesKept, workAccounts },
    });
    cluster.advance(EARLY_VOTE_TTL_MS);
    cluster.commit(victim);
    expect(cluster.status(victim).sizes.earlyVotes).toBe(0);
    cluster.awaitConvergence();
  });

  it("Votes of a node that is not a producer are dropped without a signature check", () => {
    const { cluster, victim, attacker } = besieged();
    attacker.connect(victim);
    const content = { view: 9, height: 100, id: "ab".repeat(32) };
    const { chainId } = cluster.simulation.genesis;
    const frame = encodeSigned(chainId, attacker.key, { kind: "ack", content }, () => falseSignature(1));
    for (let i = 0; i < 1_000; i++) attacker.unicast(victim, "urgent", frame);
    const bill = attacker.readAndResetCost();
    expect(bill.signatureChecks).toBe(0);
    assertAttackCostsAttackerMore(bill);
    assertUnharmed(cluster, attacker);
  });
});

function envelope(attacker: ScriptedPeer, victim: number, cluster: Cluster, payload: Uint8Array): Uint8Array {
  const destinations = [cluster.node(victim).key];
  return concatBytes(...encodeEnvelope({ source: attacker.key, destinations, ttl: 1, broadcast: false }, payload));
}

function falseSignature(number: number): Uint8Array {
  const signature = new Uint8Array(64);
  new DataView(signature.buffer).setUint32(0, number);
  return signature;
}

/**
 * Makes a worthless transaction.
 * @param author key of a supposed author, whose signature is false
 */
function junkTransaction(cluster: Cluster, number: number, author?: string): Uint8Array {
  const payload = encodeKvPayload([{ kind: "put", key: utf8(`junk ${number}`), value: utf8("x") }]);
  const nonce = new Uint8Array(16);
  new DataView(nonce.buffer).setUint32(4, number);
  const expiresAt = cluster.node(0).clockMs + 30_000;
  const signed = author === undefined ? {} : { author, signature: falseSignature(number) };
  return encodeTransaction({ payload, nonce, expiresAt, ...signed });
}
