/**
 * Fairness under BFT: a Byzantine leader cannot keep a transaction out for long or delay the others, and no correct
 * leader is suspected.
 */
import { describe, expect, it } from "vitest";
import { concatBytes, toHex, utf8 } from "../../../../base/bytes.ts";
import type { Block } from "../../../../chain/block/block.ts";
import { encodeList } from "../../../../chain/block/byteList.ts";
import { encodeTransaction, computeTransactionId } from "../../../../chain/block/transaction.ts";
import { encodeQuorumCertificate } from "../../../../consensus/bft/certificates.ts";
import { INCLUSION_MAX_MS } from "../../../../consensus/bft/guarantees.ts";
import { bftRecordMessage } from "../../../../consensus/bft/bftVoteRecord.ts";
import { hashVote } from "../../../../consensus/messages/bft.ts";
import { CONSENSUS_DEFAULTS } from "../../../../consensus/constants.ts";
import { encodeTransactionForward } from "../../../../consensus/mempool/messages.ts";
import { encodeCertificatePayload } from "../../../../consensus/sync/messages.ts";
import { decodeSyncMessage } from "../../../../consensus/sync/streamMessages.ts";
import { encodeKvPayload } from "../../../../src/kv/kvPayload.ts";
import { advertiseFalseRoutes } from "../../../../tools/sim/byzantine/hostileNodes.ts";
import type { BehaviourName } from "../../../../tools/sim/byzantine/producer.ts";
import { NO_FAULTS, NO_WORKLOAD } from "../../../../tools/sim/faultProfiles.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import {
  type Cluster,
  startByzantineBehaviour,
  createByzantineToolkit,
  openBftCluster,
} from "../../../../tools/sim/scenarios/cluster.ts";
import { countViewChanges } from "../../../fixtures/viewChanges.ts";

/** With seed 4 the Byzantine producer leads the first view. */
const WITH_BYZANTINE = { seed: 4, byzantine: 1 };
/** Longest time from a transaction's submission to its commit, whatever one leader does, in ms. */
const COMMITTED_MS = 2 * CONSENSUS_DEFAULTS.viewTimeoutMs;

const view = (cluster: Cluster, index: number): number => cluster.status(index).engine.view;

/** A transaction that the workload of the simulator does not count. */
function transaction(
  cluster: Cluster,
  payload: Uint8Array,
  nonce: number,
  expiresInMs = 50_000,
): { readonly id: string; readonly bytes: Uint8Array } {
  const expiresAt = Math.floor(cluster.node(0).timeMs) + expiresInMs;
  const bytes = encodeTransaction({ payload, nonce: new Uint8Array(16).fill(nonce), expiresAt });
  const id = toHex(computeTransactionId(bytes));
  cluster.simulation.oracles.transactions.onSubmit(id);
  return { id, bytes };
}

describe("a Byzantine leader", () => {
  it.each<[string, BehaviourName]>([
    ["some transactions", "favours"],
    ["all but its own", "censorship"],
  ])("A leader leaves out %s: the next leader commits them", (_, how) => {
    const cluster = openBftCluster(4, WITH_BYZANTINE);
    const byzantine = cluster.leader;
    startByzantineBehaviour(cluster, byzantine, how);
    const [one] = cluster.listOtherNodes(byzantine) as [number];
    const since = new Map<string, number>();
    let longestMs = 0;
    const look = (): void => {
      for (const [id, from] of since) {
        if (cluster.findTransactionPosition(id) === undefined) continue;
        longestMs = Math.max(longestMs, cluster.simulation.nowMs - from);
        since.delete(id);
      }
    };
    const first = cluster.height(one);
    for (let i = 0; i < 30; i++) {
      for (const id of cluster.submit(one)) since.set(id, cluster.simulation.nowMs);
      cluster.submit(byzantine);
      cluster.advance(50);
      look();
      // The Byzantine leader makes progress all the time.
      if (cluster.leader === byzantine) expect(cluster.height(one)).toBeGreaterThanOrEqual(first + i);
    }
    cluster.runUntil("all are committed", () => (look(), since.size === 0), COMMITTED_MS);
    expect(longestMs).toBeGreaterThan(COMMITTED_MS / 4);
    expect(longestMs).toBeLessThan(COMMITTED_MS);
    expect(cluster.leader).not.toBe(byzantine);
  });

  it("A transaction is committed when 64 failing ones are in front of it", () => {
    const cluster = openBftCluster(4, WITH_BYZANTINE);
    const byzantine = cluster.leader;
    startByzantineBehaviour(cluster, byzantine, "censorship");
    const honest = cluster.listOtherNodes(byzantine);
    const failing = Array.from(
      { length: 64 },
      (_, i) => transaction(cluster, new Uint8Array(20).fill(255), i + 1).bytes,
    );
    const toolkit = createByzantineToolkit(cluster, byzantine);
    for (const to of honest) toolkit.sendPayload(to, "bulk", encodeTransactionForward(encodeList(failing)));
    cluster.advance(100);
    const [id] = cluster.submit(honest[0] as number) as [string];
    cluster.runUntil("it is committed", () => cluster.findTransactionPosition(id) !== undefined, COMMITTED_MS);
    expect(cluster.leader).not.toBe(byzantine);
  });

  it("The next leader skips blocks that a Byzantine leader has put on top of the certified chain", () => {
    const windowBlocks = 8;
    const cluster = openBftCluster(4, { ...WITH_BYZANTINE, settings: { windowBlocks } });
    const byzantine = cluster.leader;
    const honest = cluster.listOtherNodes(byzantine) as [number, number, number];
    cluster.commit(honest[0]);
    const { block } = cluster.head(honest[0]);
    // The tower has as many blocks as a node accepts without asking for them. Blocks above it would be too far ahead.
    const tower = cluster.blockMaker.makeChain(block, block.header.view, byzantine, 3 * windowBlocks);
    const scripted = cluster.replaceWithScriptedPeer(byzantine);
    for (const index of honest) scripted.connect(index);
    cluster.submit(honest[0]);
    const asks = (index: number): boolean => cluster.status(index).engine.status === "candidate";
    cluster.runUntil("somebody asks for another view", () => honest.some(asks), 5_000);
    for (const each of tower) for (const index of honest) scripted.sendFrame(index, "chain", encodeBlockFrame(each));
    expect(Math.max(...honest.map((index) => cluster.head(index).height))).toBe(tower.at(-1)?.header.height);
    cluster.runUntil("what waits is committed", () => cluster.simulation.workload.counts.irreversible === 2, 2_000);
    expect(cluster.height(honest[0])).toBeLessThan(tower[2]?.header.height as number);
  });

  it("The next view opens above a Byzantine leader's many blocks, which are prepared and not committed", () => {
    const windowBlocks = 8;
    const cluster = openBftCluster(4, { ...WITH_BYZANTINE, settings: { windowBlocks } });
    const byzantine = cluster.leader;
    const honest = cluster.listOtherNodes(byzantine) as [number, number, number];
    cluster.commit(honest[0]);
    const { block } = cluster.head(honest[0]);
    const tower = cluster.blockMaker.makeChain(block, block.header.view, byzantine, 3 * windowBlocks);
    const top = tower.at(-1) as Block;
    const { genesis, keys } = cluster.simulation;
    const digest = hashVote(genesis.chainId, false, { ...top.header, id: top.id });
    const { producers } = genesis.configuration;
    const signatures = producers.slice(0, 3).map((key, signer) => ({ signer, signature: keys.sign(key, digest) }));
    const scripted = cluster.replaceWithScriptedPeer(byzantine);
    for (const index of honest) scripted.connect(index);
    cluster.submit(honest[0]);
    // From this moment on the producers commit nothing of the Byzantine producer's view.
    const asks = (index: number): boolean => cluster.status(index).engine.status === "candidate";
    cluster.runUntil("all ask for another view", () => honest.every(asks), 5_000);
    for (const each of tower) for (const index of honest) scripted.sendFrame(index, "chain", encodeBlockFrame(each));
    const certificate = encodeCertificatePayload(encodeQuorumCertificate(false, top.headerBytes, signatures));
    for (const index of honest) scripted.unicast(index, "urgent", certificate);
    cluster.runUntil("what waits is committed", () => cluster.simulation.workload.counts.irreversible === 2, 10_000);
    expect(cluster.height(honest[0])).toBeGreaterThan(top.header.height);
  });

  it("A Byzantine leader that ends a change of the producers with an uncertified block does not decide who leads next", () => {
    const cluster = openBftCluster(4, { ...WITH_BYZANTINE, followers: 1 });
    const byzantine = cluster.leader;
    const [second, uninformed] = [2, 3];
    const isLastOfFirstView = (lane: string, parts: readonly Uint8Array[]): boolean => {
      const sent = lane === "chain" ? decodeSyncMessage(concatBytes(...parts)) : undefined;
      const header = sent?.ok === true && sent.value.kind === "block" ? sent.value.block.header : undefined;
      return header?.closing === true && header.view === 1;
    };
    // Two producers execute the block that ends the change. The third never gets it, and the leader falls silent.
    let isSilent = false;
    cluster.node(byzantine).hostile = {
      index: byzantine,
      garbles: true,
      rewriteFrame: (lane, parts, to) => {
        if (!isLastOfFirstView(lane, parts)) return isSilent ? [] : [parts];
        isSilent = true;
        return to === uninformed ? [] : [parts];
      },
      onHeal: () => undefined,
    };
    for (const index of cluster.listOtherNodes(byzantine))
      cluster.interceptFrames(index, (lane, parts, to) =>
        to === uninformed && isLastOfFirstView(lane, parts) ? [] : [parts],
      );
    // In the new set, another producer would lead the second view.
    const producers = [4, uninformed, 0, second];
    cluster.propose(0, producers);
    cluster.awaitProducerChangeDone(producers, 10_000, [byzantine]);
    const blocks = cluster.simulation.oracles.listCommittedBlocks(cluster.height(0));
    expect(blocks.find(({ header }) => header.view > 1)?.header).toMatchObject({
      view: 2,
      producer: cluster.node(second).key,
    });
  });
});

describe("a correct leader", () => {
  it.each([
    ["idle", NO_WORKLOAD],
    ["busy", { ...NO_WORKLOAD, transactionsPerSecond: 20 }],
  ])("Nobody suspects a leader that is %s and did not know of a transaction: the others tell it", (_, workload) => {
    const cluster = openBftCluster(4, { followers: 1, workload });
    const { leader } = cluster;
    const viewChanges = countViewChanges(cluster);
    cluster.simulation.beginWorkload();
    const payload = encodeKvPayload([{ kind: "put", key: utf8("untold"), value: utf8("") }]);
    const { id, bytes } = transaction(cluster, payload, 3);
    const scripted = cluster.replaceWithScriptedPeer(4);
    for (const index of cluster.listOtherNodes(leader, 4)) {
      scripted.connect(index);
      scripted.unicast(index, "bulk", encodeTransactionForward(encodeList([bytes])));
    }
    cluster.runUntil("it is committed", () => cluster.findTransactionPosition(id) !== undefined, 1_200);
    cluster.advance(2_000);
    expect(viewChanges()).toBe(0);
  });

  it("Nobody suspects a leader whose blocks are full while transactions wait behind many others", () => {
    const latency = { lowMs: 50, highMs: 50, jitter: 0, tailChance: 0, tailMs: 0 };
    const cluster = openBftCluster(4, {
      faults: { ...NO_FAULTS, latency },
      settings: { windowBlocks: 4, blockTransactions: 10 },
    });
    const { leader } = cluster;
    const viewChanges = countViewChanges(cluster);
    const ids = cluster.submit(cluster.listOtherNodes(leader)[0] as number, 1_200);
    const isCommitted = (): boolean => cluster.findTransactionPosition(ids.at(-1) as string) !== undefined;
    const tookMs = cluster.runUntil("all are committed", isCommitted, 10_000);
    expect(tookMs).toBeGreaterThan(COMMITTED_MS);
    expect(viewChanges()).toBe(0);
  });
});

describe("a Byzantine follower", () => {
  it.each([
    ["may not be in a block for another second", 61_000],
    ["has just expired", -1],
  ])("It causes no view change by giving all but the leader a transaction that %s", (_, expiresInMs) => {
    const cluster = openBftCluster(4, { followers: 1 });
    cluster.advance(2_000);
    const viewChanges = countViewChanges(cluster);
    const scripted = cluster.replaceWithScriptedPeer(4);
    const payload = encodeKvPayload([{ kind: "put", key: utf8("odd"), value: utf8("") }]);
    const { expiryAheadMs } = cluster.simulation.genesis.limits;
    for (let n = 0; n < 12; n++) {
      const { bytes } = transaction(cluster, payload, n, Math.min(expiresInMs, expiryAheadMs + 990));
      for (const index of cluster.listOtherNodes(cluster.leader, 4)) {
        scripted.connect(index);
        scripted.unicast(index, "bulk", encodeTransactionForward(encodeList([bytes])));
      }
      cluster.advance(400);
    }
    expect(viewChanges()).toBe(0);
  });

  it("It causes no view change by giving all but the leader several large transactions", () => {
    const cluster = openBftCluster(4, { followers: 1 });
    cluster.advance(2_000);
    const viewChanges = countViewChanges(cluster);
    const scripted = cluster.replaceWithScriptedPeer(4);
    const payload = encodeKvPayload([{ kind: "put", key: utf8("large"), value: new Uint8Array(30_000) }]);
    const transactions = Array.from({ length: 8 }, (_, n) => transaction(cluster, payload, n));
    const batch = encodeTransactionForward(encodeList(transactions.map(({ bytes }) => bytes)));
    for (const index of cluster.listOtherNodes(cluster.leader, 4)) {
      scripted.connect(index);
      scripted.unicast(index, "bulk", batch);
    }
    const [sender, receiver] = cluster.listOtherNodes(cluster.leader, 4) as [number, number];
    let sentBytes = 0;
    cluster.interceptFrames(sender, (lane, parts, to) => {
      if (lane === "bulk" && to === receiver) sentBytes += concatBytes(...parts).length;
      return [parts];
    });
    cluster.advance(500);
    expect(sentBytes, "only the first one goes to other voters").toBeLessThan(2 * payload.length);
    const areCommitted = (): boolean =>
      transactions.every(({ id }) => cluster.findTransactionPosition(id) !== undefined);
    cluster.runUntil("all are committed", areCommitted, INCLUSION_MAX_MS);
    expect(viewChanges()).toBe(0);
  });

  it("It causes no view change by large transactions that expire, each in front of a valid one", () => {
    // With this latency, an expiry is proven only after the leader's last empty block has arrived.
    const latency = { lowMs: 60, highMs: 60, jitter: 0, tailChance: 0, tailMs: 0 };
    const cluster = openBftCluster(4, { followers: 1, faults: { ...NO_FAULTS, latency } });
    cluster.advance(2_000);
    const viewChanges = countViewChanges(cluster);
    const scripted = cluster.replaceWithScriptedPeer(4);
    const put = (bytes: number): Uint8Array =>
      encodeKvPayload([{ kind: "put", key: utf8("odd"), value: new Uint8Array(bytes) }]);
    const transactions = [-1, 1_150].flatMap((expiresInMs, n) => [
      transaction(cluster, put(30_000), n, expiresInMs).bytes,
      transaction(cluster, put(50), n).bytes,
    ]);
    for (const index of cluster.listOtherNodes(cluster.leader, 4)) {
      scripted.connect(index);
      scripted.unicast(index, "bulk", encodeTransactionForward(encodeList(transactions)));
    }
    cluster.advance(3_000);
    expect(viewChanges()).toBe(0);
  });

  it("It cannot keep out the transactions of a follower whose routes lead through it", () => {
    const [byzantine, honest, origin] = [4, 5, 6];
    const wired = (a: number, b: number): boolean => Math.max(a, b) < origin || Math.min(a, b) >= byzantine;
    const cluster = openBftCluster(4, { followers: 3, wired });
    cluster.interceptFrames(byzantine, (lane, parts) =>
      lane === "chain" ? [parts] : advertiseFalseRoutes(cluster.node(byzantine).key, parts),
    );
    cluster.crash(honest);
    cluster.advance(6_000);
    cluster.start(honest);
    cluster.advance(6_000);
    expect(
      new Set(
        cluster
          .node(origin)
          .replica.listRoutes()
          .map(({ via }) => via),
      ),
    ).toEqual(new Set([cluster.node(byzantine).key]));
    const id = cluster.write(origin, "around");
    cluster.runUntil("it is committed", () => cluster.findTransactionPosition(id) !== undefined, INCLUSION_MAX_MS);
  });
});

it("A producer that alone waits for another view gives its transactions to the leader of the others", () => {
  const cluster = openBftCluster(4);
  const { leader } = cluster;
  const [alone] = cluster.listOtherNodes(leader) as [number];
  cluster.advance(1_000);
  // The leader's key tells this producer alone that the leader gives up its view.
  const { highQc, highQcBytes } = bftRecordMessage.decode(cluster.node(leader).disk.record).value;
  const toolkit = createByzantineToolkit(cluster, leader);
  cluster.simulation.corrupt(cluster.node(leader));
  toolkit.sendPayload(
    alone,
    "urgent",
    toolkit.signMessage({ kind: "viewChange", content: { view: 2, highQc } }, highQcBytes),
  );
  cluster.runUntil("it asks for another view", () => cluster.status(alone).engine.status === "candidate", 1_000);
  cluster.advance(5_000);
  expect(cluster.listOtherNodes(alone).map((index) => view(cluster, index))).toEqual([1, 1, 1]);
  for (let i = 0; i < 3; i++) {
    const [id] = cluster.submit(alone) as [string];
    cluster.runUntil("it is committed at once", () => cluster.findTransactionPosition(id) !== undefined, 500);
  }
});

it("A former producer whose lost record was confirmed gives its transactions to the present leader", () => {
  const cluster = openBftCluster(5, { changes: true });
  const { leader } = cluster;
  const [former] = cluster.listOtherNodes(leader) as [number];
  cluster.changeProducers(leader, cluster.listOtherNodes(former));
  cluster.commit(leader);
  cluster.crash(former);
  cluster.damageDisk(former, "confirmed");
  cluster.start(former);
  expect(cluster.status(former).engine.status).toBe("observer");
  expect(view(cluster, former)).toBeGreaterThan(view(cluster, leader));
  for (let i = 0; i < 3; i++) {
    const [id] = cluster.submit(former) as [string];
    cluster.runUntil("it is committed at once", () => cluster.findTransactionPosition(id) !== undefined, 500);
  }
});
