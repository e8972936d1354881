/** Linearizable reads under BFT [B10] (docs/design/protocol.md, section 7). The oracle checks that no read misses a block. */
import { describe, expect, it } from "vitest";
import { ENGINE_NAMES, type EngineName } from "../../../../chain/producers/engineName.ts";
import { encodeReadIndexReply } from "../../../../consensus/reads/messages.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { READ_TIMEOUT_MS } from "../../../../consensus/reads/linearizableReads.ts";
import { QUORUM_READ_INTERVAL_MS } from "../../../../consensus/reads/quorumReads.ts";
import { decodeEnvelope } from "../../../../net/transport/envelope.ts";
import type { HostileNode } from "../../../../tools/sim/byzantine/hostileNodes.ts";
import { decodeWireFrame } from "../../../../tools/sim/oracles/wireDecoders.ts";
import {
  Cluster,
  startByzantineBehaviour,
  createByzantineToolkit,
  openBftCluster,
} from "../../../../tools/sim/scenarios/cluster.ts";

/** Begins a read, and waits for its end. @returns "readable", or why it was refused */
function read(cluster: Cluster, index: number): string {
  let verdict: string | undefined;
  cluster.simulation.listeners.push({
    onStep: (node, _, effects) => {
      for (const effect of node.index === index ? effects : []) {
        if (effect.kind === "readable") verdict ??= effect.kind;
        if (effect.kind === "readRefused") verdict ??= effect.why;
      }
    },
  });
  cluster.read(index);
  cluster.runUntil("the read ends", () => verdict !== undefined, READ_TIMEOUT_MS + 100);
  return verdict as string;
}

/**
 * Lets these nodes hear nothing but questions and answers of reads, and routes. A Byzantine producer keeps misbehaving.
 */
function keepBehind(cluster: Cluster, ...behind: number[]): void {
  const passes = new Set(["readIndex", "readIndexReply", "routes", "routeRequest", "seqnoRequest"]);
  for (const index of cluster.up) {
    if (cluster.node(index).hostile === undefined) cluster.interceptFrames(index, (_, parts) => [parts]);
    const hostile = cluster.node(index).hostile as HostileNode;
    const instead = hostile.rewriteFrame.bind(hostile);
    hostile.rewriteFrame = (lane, parts, to) =>
      behind.includes(to) && !passes.has(decodeWireFrame(lane, parts).kind) ? [] : instead(lane, parts, to);
  }
}

function settled(producers: number, options: Parameters<typeof openBftCluster>[1] = {}): Cluster {
  const cluster = openBftCluster(producers, options);
  cluster.advance(3_000);
  cluster.commit(cluster.simulation.honest[0]?.index as number);
  cluster.awaitConvergence();
  return cluster;
}

describe("Linearizable reads under BFT", () => {
  it("A single producer answers by itself", () => {
    expect(read(settled(1), 0)).toBe("readable");
  });

  it("A follower reads over relays", () => {
    const cluster = settled(4, { followers: 2, topology: "line" });
    for (const index of cluster.up) expect(read(cluster, index)).toBe("readable");
  });

  it("Reads need no leader", () => {
    const cluster = settled(4, { followers: 1 });
    cluster.crash(cluster.leader, true);
    for (const index of cluster.up) expect(read(cluster, index)).toBe("readable");
    expect(cluster.simulation.findLeader()).toBeUndefined();
  });

  it("A node asks at a bounded rate, however many reads come", () => {
    const cluster = settled(4, { followers: 1 });
    let questions = 0;
    cluster.simulation.listeners.push({
      onSend: (_, to, lane, parts) => {
        if (to === 0 && decodeWireFrame(lane, parts).kind === "readIndex") questions++;
      },
    });
    for (let ms = 0; ms < 200; ms++) {
      for (let i = 0; i < 10; i++) cluster.read(4);
      cluster.advance(1);
    }
    cluster.runUntil("all are answered", () => cluster.reads.seen === 2_000, 100);
    expect(questions).toBeGreaterThan(0);
    expect(questions).toBeLessThanOrEqual(200 / QUORUM_READ_INTERVAL_MS + 1);
  });

  it("A read is refused if no quorum answers, as when the other producers run a release without such reads", () => {
    const cluster = settled(4);
    for (const index of [2, 3])
      cluster.interceptFrames(index, (lane, parts) =>
        decodeWireFrame(lane, parts).kind === "readIndexReply" ? [] : [parts],
      );
    expect(read(cluster, 0)).toBe("noQuorum");
  });

  it("A Byzantine producer and a producer that is behind cannot make a node read an old state", () => {
    const cluster = settled(4, { followers: 1, byzantine: 1 });
    const byzantine = cluster.simulation.byzantineNodes[0]?.index as number;
    const [late, writer] = cluster.listOtherNodes(byzantine, cluster.leader) as [number, number];
    startByzantineBehaviour(cluster, byzantine, "falseReads");
    keepBehind(cluster, late, 4);
    cluster.commit(writer);
    for (let i = 0; i < 3; i++) for (const reader of [late, 4]) expect(read(cluster, reader)).toBe("behind");
  });

  it("A Byzantine producer cannot hold up reads", () => {
    const cluster = settled(4, { followers: 1, byzantine: 1 });
    startByzantineBehaviour(cluster, cluster.simulation.byzantineNodes[0]?.index as number, "falseReads");
    for (let i = 0; i < 20; i++) expect(read(cluster, 4)).toBe("readable");
  });

  it("A read sees a block that only one producer knows to be irreversible", () => {
    const cluster = settled(4, { followers: 1 });
    const [knowing] = cluster.listOtherNodes(cluster.leader) as [number];
    const { height } = cluster.head(knowing);
    // Commits and certificates reach one producer only.
    for (const index of cluster.up)
      cluster.interceptFrames(index, (lane, parts, to) => {
        const message = decodeWireFrame(lane, parts);
        const tells = message.kind === "votes" ? message.votes.some(({ commit }) => commit) : message.kind === "quorum";
        return tells && to !== knowing ? [] : [parts];
      });
    cluster.submit(cluster.leader);
    cluster.runUntil("one producer has committed", () => cluster.height(knowing) > height, 100);
    cluster.read(4);
    cluster.advance(100);
    expect([cluster.height(4), cluster.reads.seen]).toEqual([height, 0]);
    for (const index of cluster.up) cluster.interceptFrames(index, (_, parts) => [parts]);
    cluster.runUntil("the read is answered", () => cluster.reads.seen === 1, READ_TIMEOUT_MS);
  });

  it("A relay cannot answer a question with the answers to an earlier one", () => {
    const cluster = settled(4, { followers: 1 });
    const old = new Map<number, readonly Uint8Array[]>();
    for (const index of [0, 1, 2, 3])
      cluster.interceptFrames(index, (lane, parts) => {
        if (decodeWireFrame(lane, parts).kind !== "readIndexReply") return [parts];
        if (!old.has(index))
          old.set(
            index,
            parts.map((part) => part.slice()),
          );
        return [old.get(index) ?? parts];
      });
    expect(read(cluster, 4)).toBe("readable");
    keepBehind(cluster, 4);
    cluster.commit(0);
    expect(read(cluster, 4)).toBe("noQuorum");
  });
});

describe("Linearizable reads across changes", () => {
  const open = (engine: EngineName, followers: number): Cluster =>
    Cluster.open(4, { engine, changes: "proposed", followers });

  /** Reads at every node every 2 ms, until the change has ended. All reads must be answered. */
  function readThrough(cluster: Cluster, hasEnded: () => boolean): void {
    let begun = 0;
    for (let ms = 0; !hasEnded(); ms += 2) {
      expect(ms).toBeLessThan(READ_TIMEOUT_MS);
      for (const index of cluster.up) cluster.read(index);
      begun += cluster.up.length;
      cluster.advance(2);
    }
    cluster.advance(READ_TIMEOUT_MS);
    expect(cluster.reads).toEqual({ seen: begun, refused: 0 });
  }

  it.each(
    ENGINE_NAMES.filter((name) => name !== "bft").flatMap((name) => [[name, "bft"] as const, ["bft", name] as const]),
  )("Reads that are under way when %s gives way to %s are answered", (from, to) => {
    const cluster = open(from, 1);
    cluster.advance(3_000);
    cluster.propose(0, [0, 1, 2, 3], to);
    readThrough(cluster, () => cluster.up.every((index) => cluster.node(index).engine === to));
  });

  it("Reads that are under way when all BFT producers are replaced are answered", () => {
    const cluster = open("bft", 4);
    cluster.advance(3_000);
    cluster.propose(0, [4, 5, 6, 7]);
    readThrough(cluster, () =>
      cluster.up.every(
        (index) =>
          cluster.node(index).replica.ledger.irreversible.sets.members.includes(cluster.node(4).key) &&
          cluster.listProducers(index)[0] === 4,
      ),
    );
  });

  it("A node that has missed the change to BFT takes no producer's own height for a read index", () => {
    const cluster = open("raft", 1);
    cluster.advance(3_000);
    const { leader } = cluster;
    keepBehind(cluster, 4);
    cluster.propose(0, [0, 1, 2, 3], "bft");
    cluster.runUntil(
      "BFT runs",
      () => cluster.listOtherNodes(4).every((index) => cluster.node(index).engine === "bft"),
      5_000,
    );
    expect(cluster.status(4).engine.leader).toBe(cluster.node(leader).key);
    expect(read(cluster, 4)).toBe("noLeader");
  });

  /** Lets a node answer each question of a read at once with height 0. */
  function answerWithZero(cluster: Cluster, byzantine: number): void {
    const toolkit = createByzantineToolkit(cluster, byzantine);
    cluster.simulation.corrupt(cluster.node(byzantine));
    cluster.node(byzantine).hostile = {
      index: byzantine,
      garbles: true,
      rewriteFrame: (_, parts) => [parts],
      onHeal: () => undefined,
    };
    cluster.simulation.listeners.push({
      onStep: (node, input) => {
        if (node.index !== byzantine || input.kind !== "received" || input.lane !== "urgent") return;
        const opened = decodeEnvelope(input.frame);
        const decoded = opened && decodePayload(toolkit.chainId, opened.payload);
        if (opened === undefined || decoded?.ok !== true || decoded.value.kind !== "readIndex") return;
        const answer = { reader: opened.envelope.source, number: decoded.value.number, height: 0 };
        const reply = encodeReadIndexReply(toolkit.chainId, toolkit.key, answer, (digest) => toolkit.sign(digest));
        toolkit.sendPayload(cluster.simulation.indexOf(answer.reader), "urgent", reply);
      },
    });
  }

  it("A node whose neighbours show that it has missed a change believes its last leader no more [J3]", () => {
    const cluster = open("raft", 1);
    cluster.advance(3_000);
    const { leader } = cluster;
    cluster.crash(4);
    cluster.propose(0, [0, 1, 2, 3], "bft");
    cluster.runUntil("BFT runs", () => cluster.up.every((index) => cluster.node(index).engine === "bft"), 5_000);
    cluster.commit(0);
    answerWithZero(cluster, leader);
    cluster.start(4);
    cluster.advance(1_000);
    expect(cluster.status(4).engine).toMatchObject({ name: "raft", leader: cluster.node(leader).key });
    expect(read(cluster, 4)).toBe("readable");
    expect(cluster.height(4)).toBe(cluster.height(0));
  });

  it.each(["raft", "vsr"] as const)(
    "A node does not ask the leader that was removed when BFT gave way to %s [P3]",
    (to) => {
      const cluster = open("bft", 1);
      cluster.advance(3_000);
      const { leader } = cluster;
      const staying = cluster.listOtherNodes(leader, 4);
      cluster.propose(leader, staying, to);
      cluster.runUntil("the follower has the last block", () => cluster.node(4).replica.ledger.isEngineOver, 5_000);
      answerWithZero(cluster, leader);
      keepBehind(cluster, 4);
      cluster.commit(staying[0] as number);
      expect(cluster.height(4)).toBeLessThan(cluster.height(staying[0] as number));
      expect(read(cluster, 4)).toBe("noLeader");
    },
  );

  it("A node that knows of a change to BFT believes the leader no more", () => {
    const cluster = open("raft", 1);
    cluster.advance(3_000);
    cluster.propose(0, [0, 1, 2, 3], "bft");
    cluster.runUntil("the follower has the proposal", () => cluster.head(4).setsAfter.next !== undefined, 1_000);
    let questions = 0;
    cluster.interceptFrames(4, (lane, parts) => {
      if (decodeWireFrame(lane, parts).kind === "readIndex" && cluster.node(4).engine === "raft") questions++;
      return [parts];
    });
    expect([read(cluster, 4), questions]).toEqual(["readable", 0]);
  });
});
