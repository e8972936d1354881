/**
 * Former producers that misuse all their keys (docs/design/protocol.md, section 4, "Former producers"). Under BFT the
 * chain begins with node 0 alone, and later has the producers 0 to 3. So node 0 is one Byzantine producer of four now,
 * and a quorum of the first set.
 */
import { describe, expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { sha256Hex } from "../../../../base/hash.ts";
import { type BlockRef, headerMessage, toBlockRef } from "../../../../chain/block/header.ts";
import type { SnapshotRoot } from "../../../../chain/snapshot.ts";
import { RULES_VERSION } from "../../../../chain/versions.ts";
import { encodeQuorumCertificate, encodeTimeoutJustification } from "../../../../consensus/bft/certificates.ts";
import { hashViewChange } from "../../../../consensus/messages/bft.ts";
import { bftRecordMessage } from "../../../../consensus/bft/bftVoteRecord.ts";
import type { SignedContent } from "../../../../consensus/messages/engineMessages.ts";
import { encodeReadIndexReply } from "../../../../consensus/reads/messages.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { encodeCertificatePayload, SYNC_MESSAGES } from "../../../../consensus/sync/messages.ts";
import { SnapshotServer } from "../../../../consensus/sync/catchUp/snapshotServer.ts";
import { hashSnapshotRoot, signedRootMessage } from "../../../../consensus/snapshotProof.ts";
import { decodeEnvelope } from "../../../../net/transport/envelope.ts";
import type { Lane } from "../../../../net/types.ts";
import { signCertificate } from "../../../../tools/sim/oracles/lightClient.ts";
import type { HostileNode } from "../../../../tools/sim/byzantine/hostileNodes.ts";
import { decodeWireFrame } from "../../../../tools/sim/oracles/wireDecoders.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { CHAIN_PROOF_WAIT_MS } from "../../../../consensus/sync/catchUp/syncTarget.ts";
import { Cluster, type ClusterOptions, createByzantineToolkit } from "../../../../tools/sim/scenarios/cluster.ts";
import type { ScriptedPeer } from "../../../../tools/sim/scenarios/scriptedPeer.ts";
import { SnapshotDisk } from "../../../../tools/sim/world/snapshots.ts";

const HONEST = [1, 2, 3];

/** A chain that node 0 has begun alone, and whose producers are 0 to 3 at the end. */
function grown(options: ClusterOptions = {}): { readonly cluster: Cluster; readonly byzantine: ScriptedPeer } {
  const cluster = Cluster.open(1, { engine: "bft", followers: 3, changes: "proposed", ...options });
  for (let i = 0; i < 5; i++) cluster.commit(0);
  cluster.changeProducers(0, [0, 1, 2, 3], 60_000);
  for (let i = 0; i < 10; i++) cluster.commit(1);
  cluster.awaitConvergence();
  const byzantine = cluster.replaceWithScriptedPeer(0);
  for (const to of HONEST) {
    byzantine.connect(to);
    byzantine.answerVoteRecoveryRequest(to);
  }
  return { cluster, byzantine };
}

/** A false certificate of the first set, which is node 0 alone, for another block 1. */
function forged(
  cluster: Cluster,
  commit: boolean,
  fields: { readonly view?: number },
): { readonly ref: BlockRef; readonly bytes: Uint8Array } {
  const { oracles } = cluster.simulation;
  const { header } = oracles.getBlock(oracles.finality.getBlockId(1) as string);
  const headerBytes = headerMessage.encode({ ...header, time: header.time + 1, ...fields });
  const ref = { view: fields.view ?? header.view, height: 1, id: sha256Hex(headerBytes) };
  const { signature } = createByzantineToolkit(cluster, 0).signVote(commit, ref);
  return { ref, bytes: encodeQuorumCertificate(commit, headerBytes, [{ signer: 0, signature }]) };
}

/** Drops a frame that carries a node's signature for a snapshot. */
function withoutSnapshotRoot(lane: Lane, parts: readonly Uint8Array[]): (readonly Uint8Array[])[] {
  const payload = lane === "urgent" ? decodeEnvelope(concatBytes(...parts))?.payload : undefined;
  const decoded = payload && decodePayload("", payload);
  return decoded?.ok === true && decoded.value.kind === "snapshotRoot" ? [] : [parts];
}

/** Each honest producer gets transactions committed, whoever leads. */
function goesOn(cluster: Cluster, meanwhile = (): void => undefined): void {
  const { finality } = cluster.simulation.oracles;
  for (let i = 0; i < 12; i++) {
    const before = finality.height;
    cluster.submit(HONEST[i % 3] as number);
    const isCommitted = (): boolean => {
      meanwhile();
      return finality.height > before;
    };
    cluster.runUntil("the transaction is committed", isCommitted, 60_000);
  }
}

describe("former producers under BFT", () => {
  it.each([
    ["a commit of another block 1", true, {}],
    ["a prepare of a block 1 in a view to come", false, { view: 1_000_000 }],
  ])("They cannot stop others, or get into their vote records, by %s", (_, commit, fields) => {
    const { cluster, byzantine } = grown({ settings: { tenureBlocks: 5 } });
    const { ref, bytes } = forged(cluster, commit, fields);
    for (const to of HONEST) byzantine.unicast(to, "urgent", encodeCertificatePayload(bytes));
    goesOn(cluster);
    for (const index of HONEST) {
      const record = bftRecordMessage.decode(cluster.node(index).disk.record as Uint8Array);
      expect(record.ok && record.value.highQc.id).not.toBe(ref.id);
      expect(cluster.status(index).engine.status).not.toBe("halted");
    }
  });

  it("They cannot halt a node that has only the first blocks by a commit of another block 1 [P2]", () => {
    const syncLimits = { farBehindBlocks: 8, rangeBlocks: 4, rangeBytes: 16 * 1024, pullRanges: 2 };
    const { cluster, byzantine } = grown({ followers: 4, syncLimits });
    const newcomer = 4;
    cluster.crash(newcomer);
    cluster.loseDisk(newcomer);
    cluster.start(newcomer);
    byzantine.connect(newcomer);
    byzantine.unicast(newcomer, "urgent", encodeCertificatePayload(forged(cluster, true, {}).bytes));
    const { finality } = cluster.simulation.oracles;
    cluster.runUntil("it has caught up", () => cluster.height(newcomer) >= finality.height, 30_000);
  });

  it("They cannot prevent the next view with view changes that report a false certificate", () => {
    const { cluster, byzantine } = grown({ settings: { tenureBlocks: 2 } });
    const asked = new Set<number>();
    goesOn(cluster, () => {
      const view = 1 + Math.max(...HONEST.map((index) => cluster.status(index).engine.view));
      if (asked.has(view)) return;
      asked.add(view);
      const { ref, bytes } = forged(cluster, false, { view: view - 1 });
      for (const to of HONEST)
        byzantine.sendSignedMessage(to, { kind: "viewChange", content: { view, highQc: ref } }, bytes);
    });
    expect(asked.size).toBeGreaterThan(2);
  });

  it("They get no vote for a first block of a view with their false certificate, so no height has two committed blocks", () => {
    const { cluster, byzantine } = grown({ settings: { tenureBlocks: 6 } });
    const view = (): number => cluster.status(1).engine.view;
    while (view() % 4 !== 2 || cluster.leader !== 2) cluster.commit(1);
    cluster.awaitConvergence();
    const parent = cluster.head(1);
    // View `next - 1` was never opened. A block that is certified in it is higher than all others.
    const next = view() + 2;
    const { ref, bytes } = forged(cluster, false, { view: next - 1 });
    const { keys, genesis } = cluster.simulation;
    // The honest producers ask for the next view, as after a timeout, and report a lower certificate than the Byzantine
    // producer.
    const { lastCommitted } = recordOf(cluster, 1);
    const reports = [0, 1, 2].map((signer) => {
      const highQc = signer === 0 ? ref : (lastCommitted as BlockRef);
      const key = cluster.node(signer).key;
      return { signer, highQc, signature: keys.sign(key, hashViewChange(genesis.chainId, { view: next, highQc })) };
    });
    const entry = encodeTimeoutJustification(next, reports, bytes);
    const block = createByzantineToolkit(cluster, 0).makeEmptyChild(parent, next, {}, { entry });
    for (const to of HONEST) byzantine.sendFrame(to, "chain", encodeBlockFrame(block));
    cluster.advance(500);
    for (const index of HONEST) expect(recordOf(cluster, index).lastPrepared?.id).not.toBe(block.id);
    goesOn(cluster);
  });

  it("They cannot stop others by signing another state for an old snapshot", () => {
    const cluster = Cluster.closed(1, { engine: "bft", followers: 3, changes: "proposed", snapshots: true });
    const { simulation } = cluster;
    const made: SnapshotRoot[] = [];
    simulation.listeners.push({
      onStep: (_, input) => {
        if (input.kind === "snapshotMade") made.push(input.root);
      },
    });
    cluster.startAll();
    // Node 0 alone signs a snapshot while it commits alone, and tells nobody.
    cluster.interceptFrames(0, withoutSnapshotRoot);
    cluster.awaitLeader();
    while (made.length < 4) {
      cluster.commit(0);
      cluster.advance(500);
    }
    cluster.changeProducers(0, [0, 1, 2, 3], 60_000);
    const byzantine = cluster.replaceWithScriptedPeer(0);
    const root = { ...(made[0] as SnapshotRoot), root: "ab".repeat(32) };
    const signature = createByzantineToolkit(cluster, 0).sign(hashSnapshotRoot(simulation.genesis.chainId, root));
    for (const to of HONEST) {
      byzantine.connect(to);
      byzantine.answerVoteRecoveryRequest(to);
      byzantine.unicast(
        to,
        "urgent",
        SYNC_MESSAGES.snapshotRoot.encode({ root, signatures: [{ signer: byzantine.key, signature }] }),
      );
    }
    cluster.advance(60_000);
    for (const index of HONEST) expect(cluster.status(index).halted).toBeUndefined();
  });

  it("They have no effect through vote records of earlier releases, because nodes remove false certificates at the start", () => {
    const { cluster, byzantine } = grown({ settings: { tenureBlocks: 5 } });
    const { ref, bytes } = forged(cluster, false, { view: 1_000_000 });
    for (const index of HONEST) byzantine.disconnect(index);
    for (const index of HONEST) {
      cluster.crash(index);
      const record = recordOf(cluster, index);
      cluster.node(index).disk.loseVoteRecord(bftRecordMessage.encode({ ...record, highQc: ref, highQcBytes: bytes }));
    }
    for (const index of HONEST) cluster.start(index);
    goesOn(cluster);
    for (const index of HONEST) expect(recordOf(cluster, index).highQc.view).toBeLessThan(1_000_000);
  });

  it("A producer that has removed a false certificate repeats its view change only with a true one [B7]", () => {
    const { cluster } = grown({ settings: { tenureBlocks: 5 } });
    const { ref, bytes } = forged(cluster, false, { view: 1_000_000 });
    while (cluster.simulation.findLeader() !== 1) cluster.commit(1);
    // A leader that restarts requests the next view [S7].
    cluster.crash(1);
    const { view } = recordOf(cluster, 1);
    cluster.start(1);
    cluster.runUntil("its view change is on disk", () => recordOf(cluster, 1).viewChangeSent > view, 10_000);
    cluster.crash(1);
    const changing = { ...recordOf(cluster, 1), highQc: ref, highQcBytes: bytes };
    cluster.node(1).disk.loseVoteRecord(bftRecordMessage.encode(changing));
    cluster.start(1);
    goesOn(cluster);
    for (const index of HONEST) expect(cluster.node(index).replica.evidence).toEqual([]);
  });
});

function recordOf(
  cluster: Cluster,
  index: number,
): Extract<ReturnType<typeof bftRecordMessage.decode>, { ok: true }>["value"] {
  const record = bftRecordMessage.decode(cluster.node(index).disk.record as Uint8Array);
  if (!record.ok) throw new Error(record.error.detail);
  return record.value;
}

// A new node joins soon after a change of the producers. The only snapshots are older than the change, and the first
// set (node 0) signs a false state for a true block. Node 0 is the only Byzantine one among the present producers.

const LIMITS = { farBehindBlocks: 8, rangeBlocks: 16, rangeBytes: 16 * 1024, pullRanges: 8 };
const NEWCOMER = 4;
const FALSE_KEY = "~false";

/** A chain that node 0 commits alone, and one node that has never run. */
function foundedAlone(rules: number, snapshotsEveryMs: number): Cluster {
  const cluster = Cluster.open(1, {
    engine: "bft",
    rules,
    followers: 4,
    changes: "proposed",
    snapshots: true,
    snapshotsEveryMs,
    joinBlocks: 20,
    syncLimits: LIMITS,
  });
  cluster.crash(NEWCOMER);
  cluster.growChain(0, 40);
  cluster.advance(61_000);
  cluster.growChain(0, 20);
  cluster.awaitConvergence();
  cluster.advance(3_000);
  return cluster;
}

/** Node 0 signs a snapshot of a state that the chain never had. */
function falseSnapshot(cluster: Cluster): SnapshotDisk {
  const { oracles, genesis } = cluster.simulation;
  const { disk, stateDisk, key } = cluster.node(0);
  const { height } = stateDisk;
  const id = oracles.finality.getBlockId(height) as string;
  const state = stateDisk.copy();
  state.apply({ height, id, changes: [{ key: FALSE_KEY, value: Uint8Array.of(1) }], blocks: [] });
  const made = new SnapshotDisk().createSnapshot({ height, id, changes: [], blocks: [] }, disk, state, 60_000);
  const root = made.newest as SnapshotRoot;
  const signature = createByzantineToolkit(cluster, 0).sign(hashSnapshotRoot(genesis.chainId, root));
  made.onSnapshotProven(height, signedRootMessage.encode({ root, signatures: [{ signer: key, signature }] }));
  return made;
}

/** Starts the new node, to which node 0 offers the snapshot, and waits until it has the whole chain. */
function joinsBeside(cluster: Cluster, made: SnapshotDisk): void {
  const { simulation } = cluster;
  const byzantine = cluster.replaceWithScriptedPeer(0);
  const toNeighbour = (_: string, __: string, payload: Uint8Array) => void byzantine.unicast(NEWCOMER, "bulk", payload);
  const server = new SnapshotServer(
    made.openStore(600_000, 20, () => false),
    { sendToNeighbour: toNeighbour },
  );
  cluster.start(NEWCOMER);
  byzantine.connect(NEWCOMER);
  const isThere = (): boolean => cluster.height(NEWCOMER) >= simulation.oracles.finality.height;
  for (let ms = 0, heard = byzantine.heard.length; ms < 40_000 && !isThere(); ms += 10) {
    for (; heard < byzantine.heard.length; heard++) {
      const { from, lane, frame } = byzantine.heard[heard] as (typeof byzantine.heard)[number];
      const payload = from === NEWCOMER && lane === "bulk" ? decodeEnvelope(frame)?.payload : undefined;
      const decoded = payload && decodePayload(simulation.genesis.chainId, payload);
      if (decoded?.ok === true && decoded.value.kind === "snapshotRequest")
        server.serve(cluster.node(NEWCOMER).key, decoded.value.request);
    }
    cluster.advance(10);
  }
  expect(cluster.node(NEWCOMER).stateDisk.createReader().get(FALSE_KEY)).toBeUndefined();
  expect(isThere()).toBe(true);
}

it("A new node accepts no state that only former producers have signed", () => {
  // Under the first rules, no header shows that a state is false.
  const cluster = foundedAlone(1, 600_000);
  const made = falseSnapshot(cluster);
  cluster.changeProducers(0, [0, 1, 2, 3], 60_000);
  cluster.growChain(1, 30);
  cluster.awaitConvergence();
  joinsBeside(cluster, made);
});

it("A new node takes another snapshot after one that the producers have signed and that is false [T6]", () => {
  const cluster = foundedAlone(RULES_VERSION, 30_000);
  const told: string[] = [];
  cluster.simulation.listeners.push({
    onStep: (_, input) => {
      if (input.kind === "snapshotFalse") told.push(input.why);
    },
  });
  joinsBeside(cluster, falseSnapshot(cluster));
  expect(told).toHaveLength(1);
  expect(cluster.simulation.oracles.snapshots.joined).toBe(1);
});

// Messages of a removed producer, or of an attacker with its key, under Raft and VSR (docs/design/protocol.md, "Former
// producers").

const LAST = 2 ** 48; // VIEW_MAX

it.each([
  ["raft", "heartbeat", 1_000_000],
  ["raft", "heartbeat", LAST],
  ["raft", "vote", LAST],
  ["vsr", "commitNotice", LAST],
  ["vsr", "heartbeatReply", LAST],
  ["vsr", "doViewChange", LAST],
] as const)("%s: A %s of view %i from a former producer stops nobody", (engine, kind, view) => {
  const cluster = Cluster.open(4, { engine, changes: "proposed" });
  cluster.commit(0);
  cluster.changeProducers(0, [0, 1, 2]);
  for (let i = 0; i < 5; i++) cluster.commit(1);
  cluster.awaitConvergence();
  // In the first seconds of its links a node believes no long leap of views, whoever asks for it [E3].
  cluster.advance(2 * CHAIN_PROOF_WAIT_MS);
  const former = cluster.replaceWithScriptedPeer(3);
  for (const to of [0, 1, 2]) {
    former.connect(to);
    const { key } = cluster.node(to);
    const { id, height } = cluster.head(to);
    const head = { view: 1, height, id };
    const contents = {
      heartbeat: { view, round: 1, irreversibleHeight: 0 },
      vote: { view, candidate: key, granted: false, preVote: true },
      commitNotice: { view, round: 1, irreversibleHeight: 0, height: 0 },
      heartbeatReply: { view, round: 1 },
      doViewChange: { view, head, incarnations: [], primary: key, config: cluster.head(to).setsAfter.hash },
    };
    former.sendSignedMessage(to, { kind, content: contents[kind] } as never);
  }
  // A node drops the messages of a closed link whose signatures it has not checked yet.
  cluster.advance(100);
  for (const to of [0, 1, 2]) former.disconnect(to);
  let error: unknown;
  try {
    for (let i = 0; i < 3; i++) cluster.commit(i);
    cluster.awaitConvergence();
    // Another leader takes no harm either.
    const leader = cluster.leader;
    cluster.crash(leader);
    cluster.awaitLeader(leader, 20_000);
    cluster.commit(cluster.leader);
  } catch (thrown) {
    error = thrown;
  }
  expect(error).toBeUndefined();
});

it("Under Raft a linearizable read does not depend on a former producer", () => {
  const cluster = Cluster.open(4, { changes: "proposed" });
  cluster.commit(0);
  cluster.changeProducers(0, [0, 1, 2]);
  for (let i = 0; i < 5; i++) cluster.commit(1);
  cluster.awaitConvergence();
  const [reader] = cluster.listOtherNodes(cluster.leader, 3) as [number];
  const former = cluster.replaceWithScriptedPeer(3);
  cluster.isolate(reader);
  cluster.commit(cluster.leader, 3);
  cluster.advance(1_000);
  former.connect(reader);
  former.sendSignedMessage(reader, {
    kind: "heartbeat",
    content: { view: cluster.status(reader).engine.view + 1, round: 1, irreversibleHeight: 0 },
  });
  cluster.read(reader);
  cluster.advance(5);
  for (const { from, lane, frame } of former.heard) {
    const payload = from === reader && lane === "urgent" ? decodeEnvelope(frame)?.payload : undefined;
    const { genesis, keys } = cluster.simulation;
    const decoded = payload && decodePayload(genesis.chainId, payload);
    if (decoded?.ok !== true || decoded.value.kind !== "readIndex") continue;
    const answer = { reader: cluster.node(reader).key, number: decoded.value.number, height: 1 };
    former.unicast(
      reader,
      "urgent",
      encodeReadIndexReply(genesis.chainId, former.key, answer, (digest) => keys.sign(former.key, digest)),
    );
  }
  cluster.advance(1_000);
});

// After a change of the engine, too, former producers can sign anything at their old heights. Here all of them are
// Byzantine, and their certificates are valid by the rules of their engine.

it.each([
  ["bft", "raft"],
  ["bft", "vsr"],
  ["raft", "bft"],
] as const)("All producers of the time of %s together cannot stop %s [P1] [P2]", (from, to) => {
  const cluster = Cluster.open(4, { engine: from, changes: "proposed", followers: 3 });
  const present = [4, 5, 6];
  for (let i = 0; i < 3; i++) cluster.commit(0);
  cluster.propose(0, present, to);
  const isSwitched = (): boolean => present.every((index) => cluster.node(index).engine === to);
  cluster.runUntil("others commit by another engine", isSwitched, 15_000);
  cluster.commit(4, 3);
  cluster.awaitConvergence();
  for (const index of [1, 2, 3]) cluster.crash(index);
  const former = cluster.replaceWithScriptedPeer(0);
  const { oracles, keys, genesis } = cluster.simulation;
  const { header } = oracles.getBlock(oracles.finality.getBlockId(2) as string);
  const { view } = cluster.status(4).engine;
  for (const each of [header.view, view + 1, 1_000_000]) {
    const other = { ...header, view: each, time: header.time + 1 };
    const bytes = signCertificate(genesis, other, genesis.configuration.producers, (key, digest) =>
      keys.sign(key, digest),
    );
    for (const index of present) {
      former.connect(index);
      former.unicast(index, "urgent", encodeCertificatePayload(bytes));
    }
  }
  cluster.advance(1_000);
  for (const index of present) cluster.commit(index);
  expect(present.map((index) => cluster.status(index).halted)).toEqual([undefined, undefined, undefined]);
  expect(cluster.status(4).engine.view).toBeLessThan(view + 10);
});

describe.each([
  ["raft", "raft"],
  ["vsr", "vsr"],
  ["raft", "vsr"],
  ["bft", "raft"],
  ["bft", "vsr"],
] as const)("From %s to %s", (from, to) => {
  it("a removed leader that does not hand over cannot hold its view by heartbeats [P3]", () => {
    const cluster = Cluster.open(4, { engine: from, changes: "proposed" });
    const removed = cluster.leader;
    const staying = cluster.listOtherNodes(removed);
    const { ledger } = cluster.node(removed).replica;
    cluster.simulation.corrupt(cluster.node(removed));
    const instead: HostileNode["rewriteFrame"] = (lane, parts) => {
      const isLeaving = lane === "urgent" && !ledger.isVoter(cluster.node(removed).key);
      return isLeaving && "signer" in decodeWireFrame(lane, parts) ? [] : [parts];
    };
    cluster.node(removed).hostile = { index: removed, garbles: true, rewriteFrame: instead, onHeal: () => undefined };
    cluster.propose(removed, staying, to);
    const isOut = (index: number): boolean => !cluster.node(index).replica.ledger.isVoter(cluster.node(removed).key);
    cluster.runUntil("the change has ended", () => staying.every(isOut), 10_000);
    const { view, height, id } = cluster.node(staying[0] as number).replica.ledger.committed;
    const toolkit = createByzantineToolkit(cluster, removed);
    const written = cluster.write(staying[0] as number, "afterwards");
    for (let round = 1_000; round < 1_050; round++) {
      const said =
        to === "vsr"
          ? toolkit.signMessage({ kind: "commitNotice", content: { view, round, height, id } })
          : toolkit.signMessage({ kind: "heartbeat", content: { view, round, irreversibleHeight: height } });
      for (const index of staying) toolkit.sendPayload(index, "urgent", said);
      cluster.advance(100);
    }
    expect(cluster.findTransactionPosition(written)).toBeDefined();
  });
});

describe("A Byzantine producer that was removed when BFT gave way to VSR [P3]", () => {
  /** @param forgery returns what the Byzantine producer says to a producer after each step of the network */
  function withByzantine(forgery: (cluster: Cluster, to: number) => SignedContent) {
    const cluster = Cluster.open(4, { engine: "bft", changes: "proposed" });
    cluster.propose(1, HONEST, "vsr");
    cluster.runUntil("all run VSR", () => HONEST.every((index) => cluster.node(index).engine === "vsr"), 15_000);
    cluster.commit(1);
    const byzantine = cluster.replaceWithScriptedPeer(0);
    const until = (what: string, holds: () => boolean): void => {
      const forgeries = (): boolean => {
        for (const to of cluster.up) {
          byzantine.connect(to);
          byzantine.sendSignedMessage(to, forgery(cluster, to));
        }
        return holds();
      };
      cluster.runUntil(what, forgeries, 3_000);
    };
    return { cluster, byzantine, until };
  }

  it("cannot make the messages of a view change look outdated", () => {
    const { cluster, until } = withByzantine((at, to) => {
      const incarnations = HONEST.map((index) => ({ replica: at.node(index).key, number: 1 }));
      const { view } = at.status(to).engine;
      const [head, primary] = [toBlockRef(at.head(to)), at.node(to).key];
      return {
        kind: "doViewChange",
        content: { view, head, incarnations, primary, config: at.head(to).setsAfter.hash },
      };
    });
    cluster.crash(cluster.leader);
    const written = cluster.write(cluster.up[0] as number, "afterwards");
    until("the others go on", () => cluster.findTransactionPosition(written) !== undefined);
  });

  it("cannot raise the view", () => {
    const { cluster, until } = withByzantine((at, to) => {
      const { view } = at.status(to).engine;
      const [head, primary] = [toBlockRef(at.head(to)), at.node(to).key];
      return {
        kind: "doViewChange",
        content: { view: view + 2, head, incarnations: [], primary, config: at.head(to).setsAfter.hash },
      };
    });
    const listViews = (): number[] => HONEST.map((index) => cluster.status(index).engine.view);
    const [before, endsAt] = [listViews(), cluster.simulation.nowMs + 200];
    until("the time is over", () => cluster.simulation.nowMs > endsAt);
    expect(listViews()).toEqual(before);
  });

  it("cannot tell a replica that has lost its record what it has promised", () => {
    let nonce = 2 ** 50;
    const { cluster, byzantine, until } = withByzantine((at, to) => {
      const { view } = at.status(to).engine;
      const head = { view, height: 1_000, id: "b".repeat(64) };
      const content = { replica: at.node(to).key, nonce: (nonce += 2), view, head, incarnations: [] };
      return { kind: "recoveryResponse", content };
    });
    const loser = HONEST.find((index) => index !== cluster.leader) as number;
    byzantine.disconnect(loser);
    cluster.crash(loser);
    cluster.damageDisk(loser, "record");
    cluster.start(loser);
    until("it takes part again", () => cluster.status(loser).engine.status === "follower");
  });
});
