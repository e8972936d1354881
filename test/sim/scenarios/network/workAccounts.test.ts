/** A member's work outside blocks is bounded, and honest nodes do not pay for it (docs/design/network.md, "Work accounts"). */
import { beforeEach, describe, expect, it } from "vitest";
import { concatBytes, utf8 } from "../../../../base/bytes.ts";
import { encodeList } from "../../../../chain/block/byteList.ts";
import { prepareForSigning } from "../../../../chain/block/transaction.ts";
import { NONCE_BYTES } from "../../../../chain/constants.ts";
import { encodeTransactionForward } from "../../../../consensus/mempool/messages.ts";
import { encodeSigned } from "../../../../consensus/messages/engineMessages.ts";
import { encodeReadIndexReply } from "../../../../consensus/reads/messages.ts";
import { SYNC_MESSAGES } from "../../../../consensus/sync/messages.ts";
import { STREAM_MESSAGES } from "../../../../consensus/sync/streamMessages.ts";
import { HOPS_MAX } from "../../../../net/transport/constants.ts";
import { encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { encodeKvPayload } from "../../../../src/kv/kvPayload.ts";
import { forgeBlock } from "../../../../tools/sim/byzantine/forgery.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { Cluster, openBftCluster, createByzantineToolkit } from "../../../../tools/sim/scenarios/cluster.ts";

/** Signature checks that take a tenth of a second. */
const TENTH_CHECKS = 1_000;
let count = 0;
beforeEach(() => void (count = 0));

function signTransactions(cluster: Cluster, length: number, expiresAt = 1, signer = 0): Uint8Array[] {
  const { keys, genesis } = cluster.simulation;
  return Array.from({ length }, () => {
    const payload = encodeKvPayload([{ kind: "put", key: utf8("key"), value: utf8(`${count++}`) }]);
    const content = { payload, nonce: new Uint8Array(NONCE_BYTES), expiresAt };
    const { digest, encode } = prepareForSigning(genesis.chainId, content, cluster.node(0).key);
    return encode(keys.sign(cluster.node(signer).key, digest));
  });
}

const encodeForward = (transactions: Uint8Array[]): Uint8Array => encodeTransactionForward(encodeList(transactions));

function address(cluster: Cluster, source: number, to: readonly number[], payload: Uint8Array): Uint8Array {
  const destinations = to.map((index) => cluster.node(index).key);
  const envelope = { source: cluster.node(source).key, destinations, ttl: HOPS_MAX, broadcast: false };
  return concatBytes(...encodeEnvelope(envelope, payload));
}

/** Counts the signatures that a node checks, and notes the peers whose lanes it pauses. */
function watch({ simulation }: Cluster, index: number) {
  const seen = { checks: 0, paused: new Set<number>(), resumed: new Set<number>() };
  simulation.listeners.push({
    onStep: (node, _, effects) => {
      if (node.index !== index) return;
      seen.checks += node.checksInStep;
      for (const effect of effects)
        if (effect.kind === "checkSignatures") seen.checks += effect.claims.length;
        else if (effect.kind === "pauseLane")
          seen[effect.isPaused ? "paused" : "resumed"].add(simulation.indexOf(effect.peer));
    },
  });
  return seen;
}

/** Floods and writes five times a second. Each write must be irreversible before the next one. */
function writeDuring(cluster: Cluster, at: number, seconds: number, flood: () => void): void {
  for (let round = 0; round < 5 * seconds; round++) {
    flood();
    const id = cluster.write(at, "honest");
    cluster.advance(200);
    expect(cluster.findTransactionPosition(id)).toBeDefined();
  }
}

describe("A flood", () => {
  it.each([
    ["valid", 0],
    ["false", 1],
  ])("A producer's worthless transactions with %s signatures take under a tenth of a node's time", (_, signer) => {
    const cluster = openBftCluster(4);
    const from = cluster.node(3).key;
    cluster.simulation.oracles.markFaulty(from);
    const flood = (): void => {
      const frame = address(cluster, 3, [0], encodeForward(signTransactions(cluster, 1_000, 1, signer)));
      cluster.node(0).step({ kind: "received", from, lane: "bulk", frame });
    };
    writeDuring(cluster, 1, 1, flood);
    const seen = watch(cluster, 0);
    writeDuring(cluster, 1, 2, flood);
    expect(seen.checks).toBeLessThan(2 * TENTH_CHECKS);
  });

  it("Followers share their producer's account, and delay neither its votes nor its transactions", () => {
    const followers = [4, 5, 6, 7];
    const cluster = openBftCluster(4, { followers: followers.length, private: true, changes: "proposed" });
    cluster.simulation.admission?.setAdmission(3, followers, true);
    const peers = followers.map((index) => cluster.replaceWithScriptedPeer(index));
    for (const peer of peers) peer.connect(0);
    const flood = (): void => {
      for (const peer of peers) peer.unicast(0, "bulk", encodeForward(signTransactions(cluster, 200)));
    };
    const seen = watch(cluster, 0);
    writeDuring(cluster, 3, 1, flood);
    seen.checks = 0;
    writeDuring(cluster, 3, 2, flood);
    expect(seen.checks).toBeLessThan(2 * TENTH_CHECKS);
    expect(seen.paused).toEqual(new Set(followers));
    const throttled = cluster.status(0).peerWork.filter(({ isThrottled }) => isThrottled);
    expect(throttled).toMatchObject([{ payer: cluster.node(3).key }]);
  });

  it("Requests wait for their account, and all are answered in the end", () => {
    const cluster = Cluster.open(1, { followers: 1 });
    const peer = cluster.replaceWithScriptedPeer(1);
    const seen = watch(cluster, 0);
    cluster.commit(0);
    peer.connect(0);
    const countAnswers = (): number => peer.heard.filter(({ lane }) => lane === "bulk").length;
    for (let i = 0; i < 200; i++) peer.unicast(0, "bulk", SYNC_MESSAGES.proofRequest.encode({ above: 0 }));
    expect([countAnswers() < 150, seen.paused, seen.resumed.size]).toEqual([true, new Set([1]), 0]);
    cluster.advance(3_000);
    expect([countAnswers(), seen.resumed]).toEqual([200, new Set([1])]);
  });

  it("The blocks that a peer asks for cost it their bytes", () => {
    const cluster = Cluster.open(1, { followers: 1 });
    const peer = cluster.replaceWithScriptedPeer(1);
    const { workload } = cluster.simulation;
    workload.submit(cluster.node(0), [workload.makeSizedTransaction(cluster.node(0), 60_000)]);
    cluster.advance(100);
    peer.connect(0);
    for (let i = 0; i < 100; i++)
      peer.sendFrame(0, "chain", STREAM_MESSAGES.blockRequest.encode({ id: cluster.head(0).id }));
    expect(cluster.status(0).peerWork[0]?.ms).toBeGreaterThan(25);
  });

  it("A link's own work pauses its lane, and a new link clears no debt", () => {
    const cluster = Cluster.open(1, { followers: 1 });
    const peer = cluster.replaceWithScriptedPeer(1);
    const seen = watch(cluster, 0);
    for (let i = 0; i < 15; i++) {
      peer.connect(0);
      cluster.node(0).step({ kind: "linkWork", peer: peer.key, ms: 20, bytes: 0 });
      peer.disconnect(0);
    }
    expect(seen.paused).toEqual(new Set([1]));
  });

  it("A producer does not pay for what a follower makes it relay or answer", () => {
    const cluster = openBftCluster(4, { followers: 1 });
    const peer = cluster.replaceWithScriptedPeer(4);
    peer.connect(1);
    const { keys, genesis } = cluster.simulation;
    const from = cluster.node(1).key;
    const answer = { reader: cluster.node(2).key, number: 1, height: 0 };
    const reply = encodeReadIndexReply(genesis.chainId, from, answer, (digest) => keys.sign(from, digest));
    writeDuring(cluster, 1, 1, () => {
      peer.sendFrame(1, "bulk", address(cluster, 4, [2], encodeForward(signTransactions(cluster, 300))));
      for (let i = 0; i < 300; i++)
        cluster.node(2).step({ kind: "received", from, lane: "urgent", frame: address(cluster, 1, [2], reply) });
    });
    const cost = new Map(cluster.status(2).peerWork.map(({ payer, ms }) => [payer, ms]));
    expect(cost.get("unproven")).toBeGreaterThan(150);
    expect(cost.get(from)).toBeLessThan(20);
  });

  it("Replays in the names of producers behind followers do not delay their true messages", () => {
    const wired = (a: number, b: number): boolean => Math.min(a, b) >= 4 || Math.abs(a - b) === 4;
    const cluster = openBftCluster(4, { followers: 5, wired });
    const { keys, genesis } = cluster.simulation;
    const peer = cluster.replaceWithScriptedPeer(8);
    const replays = [0, 1].map((source) => {
      const { key } = cluster.node(source);
      const summary = { kind: "summary", content: { view: 0, irreversibleHeight: 0 } } as const;
      peer.connect(source + 4);
      return address(
        cluster,
        source,
        [2, 3],
        encodeSigned(genesis.chainId, key, summary, (digest) => keys.sign(key, digest)),
      );
    });
    writeDuring(cluster, 0, 2, () => {
      for (let i = 0; i < 1_000; i++)
        for (const [source, frame] of replays.entries()) peer.sendFrame(source + 4, "urgent", frame);
    });
    expect(cluster.status(6).sizes["backlogBytes"]).toBeGreaterThan(0);
  });

  it.each([
    ["without a parent", { parent: "1".repeat(64) }],
    ["from the far future", { time: 2 ** 42 }],
  ])("A block %s costs its producer, and another member only if it is repeated or forged", (_, fields) => {
    const cluster = openBftCluster(4);
    cluster.commit(0);
    const toolkit = createByzantineToolkit(cluster, 3);
    cluster.simulation.oracles.markFaulty(toolkit.key);
    const isCharged = (sender: number, { signer = 0, copies = 1 } = {}): boolean => {
      const from = cluster.node(sender).key;
      const readMs = (): number => cluster.status(0).peerWork.find(({ payer }) => payer === from)?.ms ?? 0;
      const before = readMs();
      const transactions = signTransactions(cluster, TENTH_CHECKS / 5, 1, signer);
      const frame = encodeBlockFrame(forgeBlock(toolkit, cluster.head(0), fields, { transactions }).block);
      for (let i = 0; i < copies; i++) cluster.node(0).step({ kind: "received", from, lane: "chain", frame });
      cluster.advance(100);
      return readMs() > before + 10;
    };
    expect([isCharged(3), isCharged(1), isCharged(1, { copies: 2 })]).toEqual([true, false, true]);
    cluster.simulation.oracles.markFaulty(cluster.node(1).key);
    expect(isCharged(1, { signer: 1 })).toBe(true);
  });

  it.each([
    ["its own orphans", 3, 1],
    ["another's blocks", 2, 3],
  ])("Three followers of a member bring %s, signed by node %i, and %i are checked", (_, producer, checked) => {
    const followers = [4, 5, 6];
    const cluster = openBftCluster(4, { followers: followers.length, private: true, changes: "proposed" });
    cluster.simulation.admission?.setAdmission(3, followers, true);
    cluster.awaitConvergence();
    cluster.commit(0);
    const toolkit = createByzantineToolkit(cluster, producer);
    const transactions = Array(3 * TENTH_CHECKS).fill(signTransactions(cluster, 1)[0]);
    const seen = watch(cluster, 0);
    for (const index of followers) {
      const { block } = forgeBlock(toolkit, cluster.head(0), { parent: `${index}`.repeat(64) }, { transactions });
      cluster
        .node(0)
        .step({ kind: "received", from: cluster.node(index).key, lane: "chain", frame: encodeBlockFrame(block) });
    }
    cluster.advance(500);
    expect(Math.round(seen.checks / transactions.length)).toBe(checked);
  });

  it("A transaction that comes again and again is checked once", () => {
    const cluster = Cluster.open(1, { followers: 1 });
    const peer = cluster.replaceWithScriptedPeer(1);
    peer.connect(0);
    const once = signTransactions(cluster, 1);
    for (let i = 0; i < 3; i++) {
      peer.unicast(0, "bulk", encodeForward([...once, ...once]));
      cluster.advance(10);
    }
    expect(peer.readAndResetCost().signatureChecks).toBe(1);
  });
});

it("A busy member's transactions go through a relay in order, far faster than its account fills", () => {
  const cluster = Cluster.open(1, { followers: 3, wired: (a, b) => Math.abs(a - b) === 1 });
  cluster.advance(2_000);
  const node = cluster.node(2);
  const ids = cluster.simulation.workload.submit(
    node,
    signTransactions(cluster, 8 * TENTH_CHECKS, node.timeMs + 20_000),
  );
  cluster.advance(1_000);
  const places = ids.flatMap((id) => cluster.findTransactionPosition(id) ?? []);
  expect([places.length, cluster.height(3)]).toEqual([ids.length, cluster.height(0)]);
  expect(places).toEqual(places.toSorted((a, b) => a.height - b.height || a.index - b.index));
});
