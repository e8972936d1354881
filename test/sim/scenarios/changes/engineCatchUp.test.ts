/**
 * Nodes that are away while the producers change the engine (docs/design/protocol.md, section 4, "Engines"), and nodes whose
 * program cannot judge what follows.
 */
import { describe, expect, it } from "vitest";
import { concatBytes, utf8 } from "../../../../base/bytes.ts";
import type { EngineName } from "../../../../chain/producers/engineName.ts";
import { decodeSyncMessage, STREAM_MESSAGES } from "../../../../consensus/sync/streamMessages.ts";
import type { Lane } from "../../../../net/types.ts";
import { createKvApplication } from "../../../../src/kv/kv.ts";
import { encodeKvPayload } from "../../../../src/kv/kvPayload.ts";
import type { TestedApplication } from "../../../../tools/sim/world/application.ts";
import { decodeWireFrame } from "../../../../tools/sim/oracles/wireDecoders.ts";
import { Cluster, type ClusterOptions } from "../../../../tools/sim/scenarios/cluster.ts";

const PRODUCERS = [0, 1, 2, 3];
/** A producer and a follower that are away. All engines go on without one of four producers. */
const AWAY = 3;
const FOLLOWER = 4;
const LIMITS = { farBehindBlocks: 4, rangeBlocks: 4, rangeBytes: 16 * 1024, pullRanges: 4 };
/** Longer than any transaction lives where nodes delete blocks, ms. */
const EXPIRED_MS = 9_000;
/** Time in which routes follow a new link, ms. */
const ROUTES_MS = 500;

function open(engine: EngineName, options: ClusterOptions = {}): Cluster {
  const whole = { engine, changes: "proposed", followers: 1, syncLimits: LIMITS } as const;
  return Cluster.open(PRODUCERS.length, { ...whole, ...options });
}

function changeEngine(cluster: Cluster, engine: EngineName): void {
  cluster.propose(0, PRODUCERS, engine);
  cluster.runUntil(
    `all nodes run ${engine}`,
    () => cluster.up.every((index) => cluster.node(index).engine === engine),
    15_000,
  );
}

/** Returns a hello that shows no certificate. */
function withoutCertificate(parts: readonly Uint8Array[]): readonly Uint8Array[] {
  const decoded = decodeSyncMessage(concatBytes(...parts));
  if (!decoded.ok || decoded.value.kind !== "hello") throw new Error("no hello");
  const { certificate: _, ...hello } = decoded.value.hello;
  return [STREAM_MESSAGES.hello.encode(hello)];
}

/** Checks that nodes follow the chain to its end and that the producer votes: the others are too few without it. */
function takesPart(cluster: Cluster, engine: EngineName): void {
  cluster.awaitConvergence();
  expect(cluster.up.map((index) => cluster.node(index).engine)).toEqual(cluster.up.map(() => engine));
  const leader = cluster.awaitLeader(undefined, 10_000);
  // The producer that was away may still reach the leader only over the one that crashes. Its transactions would then be
  // lost, and could expire before they are sent again.
  const { network, nodes } = cluster.simulation;
  cluster.runUntil("all links are up", () => network.areAllLinksUp(nodes), 5_000);
  cluster.advance(ROUTES_MS);
  const other = PRODUCERS.find((index) => index !== AWAY && index !== leader) as number;
  cluster.crash(other);
  cluster.commit(AWAY, 3);
  cluster.start(other);
  cluster.awaitConvergence();
}

describe.each([
  ["raft", "bft"],
  ["bft", "vsr"],
] as const)("nodes that sleep while %s gives way to %s", (from, to) => {
  it("They fetch the blocks of both engines, and the producer takes part again", () => {
    const cluster = open(from);
    cluster.commit(0, 3);
    for (const index of [AWAY, FOLLOWER]) cluster.crash(index);
    changeEngine(cluster, to);
    cluster.growChain(0, 30);
    cluster.startAll();
    takesPart(cluster, to);
  });

  it("They fetch the blocks although the engine has changed twice and is the one that they know", () => {
    const cluster = open(from);
    for (const index of [AWAY, FOLLOWER]) cluster.crash(index);
    for (const engine of [to, from]) {
      changeEngine(cluster, engine);
      cluster.growChain(0, 10);
    }
    cluster.startAll();
    takesPart(cluster, from);
  });

  it("They begin with a snapshot when all others have deleted the blocks of the change", () => {
    const cluster = open(from, { prunes: () => 1, snapshots: true, joinBlocks: 1_000 });
    cluster.growChain(0, 10);
    for (const index of [AWAY, FOLLOWER]) cluster.crash(index);
    changeEngine(cluster, to);
    const changed = cluster.height(0);
    for (let times = 0; times < 4; times++) {
      cluster.advance(EXPIRED_MS);
      for (let seconds = 0; seconds < 4; seconds++) {
        cluster.growChain(0, 10);
        cluster.advance(1_000);
      }
    }
    for (const index of cluster.up) expect(cluster.node(index).disk.firstHeight).toBeGreaterThan(changed);
    cluster.startAll();
    cluster.awaitConvergence(60_000);
    expect(cluster.simulation.oracles.snapshots.joined).toBe(2);
    takesPart(cluster, to);
  });
});

it("A producer that enters BFT in a later view than the others asks for that view, and votes once they are there [E3]", () => {
  const cluster = open("raft");
  cluster.crash(AWAY);
  for (const engine of ["vsr", "raft", "vsr", "raft"] as const) changeEngine(cluster, engine);
  cluster.awaitLeader(undefined, 10_000);
  // One more election: the producer must not lead the view in which it enters BFT, or it would ask for the next one anyway.
  const { leader } = cluster;
  cluster.crash(leader);
  cluster.start(leader);
  cluster.awaitLeader(undefined, 10_000);
  // It hears the present view, and gets no blocks. Each change that it finds later takes it one view further.
  for (const index of cluster.up)
    cluster.interceptFrames(index, (lane, parts, to) => (to === AWAY && lane !== "urgent" ? [] : [parts]));
  cluster.start(AWAY);
  const engineOf = (index: number) => cluster.status(index).engine;
  cluster.runUntil("it is in the view of the others", () => engineOf(AWAY).view === engineOf(0).view, 5_000);
  cluster.advance(100);
  cluster.crash(AWAY);
  for (const index of cluster.up) cluster.interceptFrames(index, (_, parts) => [parts]);
  changeEngine(cluster, "bft");
  cluster.commit(0, 1);
  let entered: number | undefined;
  cluster.simulation.listeners.push({
    onStep: ({ index, engine }) => {
      if (index === AWAY && engine === "bft") entered ??= engineOf(AWAY).view;
    },
  });
  cluster.start(AWAY);
  cluster.awaitConvergence();
  cluster.advance(2_000);
  expect(entered).toBeGreaterThan(engineOf(0).view);
  expect(engineOf(AWAY)).toMatchObject({ view: entered, status: "candidate" });
  takesPart(cluster, "bft");
});

it("The first leader of BFT makes no block when it has fetched the last block of Raft without its certificate [E2]", () => {
  const cluster = open("raft", { syncLimits: { ...LIMITS, rangeBlocks: 1, pullRanges: 1 } });
  cluster.crash(AWAY);
  cluster.awaitLeader(undefined, 10_000);
  const firstView = cluster.status(0).engine.view + 1;
  cluster.propose(0, [0, 1, 2].toSpliced(firstView % PRODUCERS.length, 0, AWAY), "bft");
  cluster.runUntil("BFT commits", () => cluster.head(0).sets.current.engine === "bft", 15_000);
  cluster.growChain(0, 10);
  // Nothing but summaries comes once it has the last block of Raft.
  const isSummary = (lane: Lane, parts: readonly Uint8Array[]): boolean =>
    lane === "urgent" && decodeWireFrame(lane, parts).kind === "summary";
  const hasLast = (): boolean => cluster.node(AWAY).engine === "bft" || cluster.node(AWAY).replica.ledger.isEngineOver;
  for (const index of cluster.up)
    cluster.interceptFrames(index, (lane, parts, to) =>
      to === AWAY && hasLast() && !isSummary(lane, parts) ? [] : [parts],
    );
  cluster.start(AWAY);
  cluster.runUntil("it runs BFT", () => cluster.node(AWAY).engine === "bft", 10_000);
  cluster.advance(1_000);
  expect([cluster.status(AWAY).engine.view, cluster.head(AWAY).view]).toEqual([firstView, firstView - 1]);
  for (const index of cluster.listOtherNodes(AWAY)) cluster.interceptFrames(index, (_, parts) => [parts]);
  takesPart(cluster, "bft");
});

it("A node that halted for lack of a version goes on with a newer release, across a change of the engine", () => {
  let newest = 1;
  const tested: TestedApplication = {
    application: () => ({ ...createKvApplication(), version: newest }),
    firstVersion: 1,
    initialState: undefined,
    next: () => ({ payload: encodeKvPayload([{ kind: "put", key: utf8("key"), value: utf8("value") }]), author: 0 }),
    invariant: () => undefined,
  };
  const cluster = open("raft", { tested });
  newest = 2;
  for (const index of PRODUCERS) {
    cluster.crash(index);
    cluster.start(index);
  }
  cluster.awaitLeader(undefined, 10_000);
  cluster.simulation.proposeVersions(0, { application: newest });
  const halted = () => cluster.status(FOLLOWER).halted;
  cluster.runUntil("the follower halts", () => halted() !== undefined, 10_000);
  expect(halted()).toEqual({ code: "VERSION_MISSING", of: "application", version: 2 });
  cluster.crash(FOLLOWER);
  changeEngine(cluster, "bft");
  cluster.growChain(0, 10);
  cluster.start(FOLLOWER);
  takesPart(cluster, "bft");
});

it("The first block of an engine ends the one before it also if it came before its parent", () => {
  const cluster = open("bft");
  const { simulation } = cluster;
  const isLast = ({ id }: { readonly id: string }): boolean => {
    const place = simulation.oracles.producerSets.findProducerSets(id);
    return place?.nextEngine !== undefined;
  };
  // The follower gets the last block of BFT after all others, and hears of no certificate.
  let isQuiet = false;
  const instead = (lane: Lane, parts: readonly Uint8Array[], to: number): (readonly Uint8Array[])[] => {
    const message = to === FOLLOWER ? decodeWireFrame(lane, parts) : undefined;
    if (message?.kind === "hello") return [withoutCertificate(parts)];
    const isHeld = message?.kind === "block" && isLast(message) && !isQuiet;
    return isHeld || message?.kind === "quorum" || message?.kind === "certificate" ? [] : [parts];
  };
  for (const index of PRODUCERS)
    cluster.node(index).hostile = { index, garbles: true, rewriteFrame: instead, onHeal: () => undefined };
  cluster.propose(0, PRODUCERS, "raft");
  const runs = (index: number): boolean => cluster.node(index).engine === "raft";
  cluster.runUntil("the producers run raft", () => PRODUCERS.every(runs), 15_000);
  cluster.commit(0, 3);
  cluster.advance(1_000);
  isQuiet = true;
  cluster.runUntil("the follower does, too", () => runs(FOLLOWER), 10_000);
});

it("A follower that learns of an engine's end from the next one's first block keeps that block [E2]", () => {
  const cluster = open("bft", { syncLimits: { ...LIMITS, farBehindBlocks: 256 } });
  // The follower gets each block at most once from each producer, and hears of no certificate.
  const instead = (lane: Lane, parts: readonly Uint8Array[], to: number): (readonly Uint8Array[])[] => {
    if (to !== FOLLOWER) return [parts];
    const message = lane === "chain" ? decodeSyncMessage(concatBytes(...parts)) : undefined;
    if (message?.ok !== true || message.value.kind === "blockResponse") return [];
    return [message.value.kind === "hello" ? withoutCertificate(parts) : parts];
  };
  for (const index of PRODUCERS) cluster.interceptFrames(index, instead);
  cluster.propose(0, PRODUCERS, "raft");
  cluster.runUntil("the follower runs raft", () => cluster.node(FOLLOWER).engine === "raft", 15_000);
  const { best, committed } = cluster.node(FOLLOWER).replica.ledger;
  expect(best.height).toBeGreaterThan(committed.height);
});
