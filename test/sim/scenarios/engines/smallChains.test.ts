/** Lost disks and older disk images on chains of one to three producers (docs/design/protocol.md, section 4). */
import { describe, expect, it } from "vitest";
import { ENGINE_NAMES, type EngineName } from "../../../../chain/producers/engineName.ts";
import { RULES_VERSION } from "../../../../chain/versions.ts";
import { encodeQuorumCertificate } from "../../../../consensus/bft/certificates.ts";
import { certificateMessage } from "../../../../consensus/certificate.ts";
import { SYNC_LIMITS } from "../../../../consensus/sync/constants.ts";
import { encodeCertificatePayload } from "../../../../consensus/sync/messages.ts";
import { makeImage, runAccident } from "../../../../tools/sim/accident/accident.ts";
import { type AccidentPlan, drawAccidentPlan } from "../../../../tools/sim/accident/plan.ts";
import { NO_FAULTS } from "../../../../tools/sim/faultProfiles.ts";
import { decodeWireFrame } from "../../../../tools/sim/oracles/wireDecoders.ts";
import { Cluster, createByzantineToolkit } from "../../../../tools/sim/scenarios/cluster.ts";

const DISTANT = { ...NO_FAULTS, latency: { ...NO_FAULTS.latency, lowMs: 15, highMs: 35 } };
const NO_MISHAPS = { loss: 0, pauseMs: 0, longerMs: 0, restarts: 0, restartsAtRejoin: false };

function run(engine: EngineName, given: Partial<AccidentPlan>) {
  const calm = { followers: 1, latencyMs: 5, transactionsPerSecond: 2, restarts: 0, upgrades: false, apartMs: 0 };
  const plain = { upgradesApart: false, clockJump: undefined, slowness: 1, mishaps: NO_MISHAPS, change: undefined };
  const { violation, accident } = runAccident({ ...drawAccidentPlan(1, engine), ...calm, ...plain, ...given });
  expect(violation).toBeUndefined();
  return accident;
}

describe.each(ENGINE_NAMES)("Under %s, the only producer returns to an older image [S17]", (engine) => {
  it.each([
    ["at once", {}],
    ["after it has made the longer history", { apartMs: 15_000 }],
    ["after it has forgotten several views", { restarts: 3 }],
    ["after it has forgotten an upgrade of the rules", { upgrades: true, apartMs: 500 }],
    ["after it has forgotten an upgrade and made the longer history", { upgrades: true, apartMs: 15_000 }],
    ["after it has upgraded the rules in its new history", { upgradesApart: true }],
    ["after it has made the longer history under newer rules", { upgradesApart: true, apartMs: 15_000 }],
    ["after it has repeated a forgotten upgrade", { upgrades: true, upgradesApart: true }],
  ])("It halts when a follower shows the other history %s", (_, given) => {
    expect(run(engine, { producers: 1, kind: "oldImages", forgottenMs: 4_000, ...given }).halted).toBe(1);
  });

  it("It confirms nothing more if its clock has gone back with the image", () => {
    const cluster = Cluster.open(1, { engine, followers: 1, backsUp: true });
    for (let i = 0; i < 3; i++) {
      cluster.advance(5_000);
      cluster.commit(0);
    }
    cluster.crash(0);
    const image = { disk: cluster.node(0).disk.copy(), stateDisk: cluster.node(0).stateDisk.copy() };
    for (let i = 0; i < 3; i++) {
      cluster.simulation.restart(0);
      cluster.advance(5_000);
      cluster.commit(0, 1);
    }
    cluster.awaitConvergence();
    cluster.crash(0);
    cluster.simulation.hasForgetfulQuorum = true;
    Object.assign(cluster.node(0), image).jumpClock(-15_000);
    cluster.start(0);
    cluster.advance(5_000);
    const height = cluster.height(0);
    cluster.submit(0);
    cluster.advance(5_000);
    expect([cluster.engineStatus(0).status, cluster.height(0)]).toEqual(["recovering", height]);
  });
});

describe.each([
  ["raft", 3],
  ["vsr", 3],
  ["bft", 4],
] as const)("Under %s, all %i producers forget a history that is ahead of the clocks [S17]", (engine, count) => {
  /** Returns the cluster in its second history, a signer of the first one, and a function that shows it that commit. */
  function forget() {
    const syncLimits = { ...SYNC_LIMITS, farBehindBlocks: 2 };
    const cluster = Cluster.open(count, { engine, followers: 1, backsUp: true, syncLimits });
    const producers = cluster.listOtherNodes(count);
    cluster.commit(0);
    const images = producers.map((index) => makeImage(cluster.node(index)));
    for (const index of cluster.up) cluster.node(index).jumpClock(600_000);
    for (let i = 0; i < 3; i++) cluster.simulation.restart(cluster.awaitLeader(undefined, 10_000));
    cluster.awaitLeader(undefined, 10_000);
    cluster.growChain(0, 30);
    const signer = cluster.leader;
    const certificate = cluster.node(signer).replica.newestCertificate?.bytes as Uint8Array;
    for (const index of cluster.up) cluster.crash(index);
    cluster.simulation.hasForgetfulQuorum = true;
    for (const index of producers) {
      Object.assign(cluster.node(index), images[index]).jumpClock(-600_000);
      cluster.simulation.oracles.onDiskDamage(cluster.node(index), "backup");
      cluster.start(index);
    }
    cluster.awaitLeader(undefined, 10_000);
    // The follower shows nothing but the certificate, as one does that then halts.
    const show = (): void => {
      const follower = cluster.replaceWithScriptedPeer(count);
      follower.connect(signer);
      follower.unicast(signer, "urgent", encodeCertificatePayload(certificate));
      cluster.advance(1_000);
    };
    return { cluster, producers, signer, show };
  }

  it("A signer that is shown it abstains, although the others report less", () => {
    const { cluster, signer, show } = forget();
    cluster.interceptFrames(signer, (lane, parts) =>
      lane === "urgent" && ["certificate", "quorum"].includes(decodeWireFrame(lane, parts).kind) ? [] : [parts],
    );
    show();
    cluster.advance(10_000);
    expect(cluster.status(signer).abstention).toEqual({ code: "RECORD_LOST" });
  });

  it.each(["at once", "after a restart of the others"])("Nothing commits once one signer is shown it, %s", (when) => {
    const { cluster, producers, signer, show } = forget();
    if (when !== "at once") for (const index of producers) if (index !== signer) cluster.crash(index);
    show();
    cluster.startAll();
    cluster.advance(5_000);
    const heights = producers.map((index) => cluster.height(index));
    for (const index of producers) cluster.submit(index);
    cluster.advance(10_000);
    expect(producers.map((index) => cluster.height(index))).toEqual(heights);
  });
});

describe("A peer cannot halt a producer by a certificate of another block [S17]", () => {
  it.each(ENGINE_NAMES)("Under %s, a forged signature counts against its sender", (engine) => {
    const cluster = Cluster.open(1, { engine, followers: 1 });
    cluster.commit(0, 2);
    cluster.awaitConvergence();
    const { block, view } = cluster.head(0);
    const { headerBytes } = createByzantineToolkit(cluster, 1).withHeaderFields(block, { time: block.header.time + 1 });
    const signature = new Uint8Array(64).fill(1);
    const acks = [{ signer: cluster.node(0).key, position: 0, signature }];
    const forged =
      engine === "bft"
        ? encodeQuorumCertificate(true, headerBytes, [{ signer: 0, signature }])
        : certificateMessage.encode({ view, path: [headerBytes], acks });
    const peer = cluster.replaceWithScriptedPeer(1);
    peer.connect(0);
    peer.unicast(0, "urgent", encodeCertificatePayload(forged));
    cluster.advance(1_000);
    expect(cluster.status(0).faults.badSignature + cluster.status(0).faults.invalidCertificate).toBeGreaterThan(0);
    cluster.commit(0);
  });

  it.each([
    ["two of its signers have left", [0, 3]],
    ["the producers tolerate two Byzantine ones by now", [0, 1, 2, 3, 5, 6, 7]],
  ])("A former set's certificate with the producer's own signature proves nothing if %s", (_, producers) => {
    const cluster = Cluster.open(4, { engine: "bft", followers: 4, changes: "proposed" });
    cluster.commit(0);
    const { block } = cluster.head(0);
    cluster.changeProducers(0, producers);
    const lost = createByzantineToolkit(cluster, 1).withHeaderFields(block, { time: block.header.time + 1 });
    const signatures = [0, 1, 2].map((signer) => ({
      signer,
      signature: createByzantineToolkit(cluster, signer).signVote(true, { ...lost.header, id: lost.id }).signature,
    }));
    const peer = cluster.replaceWithScriptedPeer(4);
    peer.connect(0);
    peer.unicast(0, "urgent", encodeCertificatePayload(encodeQuorumCertificate(true, lost.headerBytes, signatures)));
    cluster.advance(1_000);
    expect(cluster.status(0).halted).toBeUndefined();
  });
});

describe.each([
  ["bft", 2],
  ["bft", 3],
  ["raft", 2],
] as const)("Under %s, a quorum needs each of %i producers [S18]", (engine, producers) => {
  it.each([
    ["a lost disk", { kind: "lostDisk", confirmsAtOnce: false }],
    ["a lost disk that is confirmed in an empty directory", { kind: "lostDisk", confirmsAtOnce: true, upgrades: true }],
    ["an older image", { kind: "oldImage" }],
  ] as const)("The chain goes on after %s, and after the next loss", (_, given) => {
    expect(run(engine, { producers, ...given }).halted).toBe(0);
  });

  it("The chain goes on if a producer restarts just after the rejoin", () => {
    const cluster = Cluster.open(producers, { engine, faults: DISTANT });
    cluster.commit(0, 3);
    cluster.awaitConvergence();
    cluster.crash(1);
    cluster.damageDisk(1, "confirmed");
    cluster.start(1);
    cluster.runUntil("its record is whole", () => cluster.status(1).knowsPromises, 30_000);
    cluster.advance(10);
    const height = cluster.height(0);
    cluster.simulation.restart(1);
    cluster.write(0, "order");
    cluster.runUntil("the chain goes on", () => cluster.height(1) > height, 30_000);
  });

  it.each([
    ["pauses of another producer in a long outage", { pauseMs: 25_000, longerMs: 40_000 }],
    ["restarts during the rejoin, on lossy links", { restarts: 5, restartsAtRejoin: true, loss: 0.1 }],
  ])("The chain goes on as soon as the guide promises after %s", (_, given) => {
    run(engine, { producers, kind: "lostDisk", confirmsAtOnce: true, mishaps: { ...NO_MISHAPS, ...given } });
  });

  function loseDisks(lost: readonly number[]): Cluster {
    const cluster = Cluster.open(producers, { engine });
    cluster.commit(0, 3);
    cluster.awaitConvergence();
    for (const index of lost) {
      cluster.crash(index);
      cluster.damageDisk(index, "replaced");
    }
    return cluster;
  }

  it("The producer does not rejoin before it has the newest block", () => {
    const cluster = loseDisks([1]);
    cluster.simulation.network.clog(1);
    cluster.start(1);
    cluster.advance(30_000);
    expect(cluster.status(1).knowsPromises).toBe(false);
    cluster.simulation.network.unclog(1);
    cluster.runUntil("its record is whole", () => cluster.status(1).knowsPromises, 30_000);
    cluster.commit(1);
  });

  it("Two producers that have lost their records do not vouch for each other", () => {
    const cluster = loseDisks([0, 1]);
    cluster.startAll();
    cluster.advance(30_000);
    expect([0, 1].map((index) => cluster.status(index).knowsPromises)).toEqual([false, false]);
  });
});

it.each([["vsr", 2], ["vsr", 3], ...ENGINE_NAMES.map((engine) => [engine, 1] as const)] as const)(
  "Under %s, a chain of %i survives a lost disk, and nobody halts",
  (engine, producers) => {
    expect(run(engine, { producers, kind: "lostDisk", confirmsAtOnce: false }).halted).toBe(0);
  },
);

describe("A pair goes on after a disk is lost while the block that begins a change is uncommitted [S18]", () => {
  it.each([
    ["bft", "an upgrade", "a restart just after the rejoin"],
    ["bft", "a new producer", "a restart just after the rejoin"],
    ["bft", "an upgrade", "lost prepares"],
    ["bft", "a new producer", "lost prepares"],
    ["raft", "an upgrade", "a restart just after the rejoin"],
  ] as const)("Under %s, it survives %s with %s", (engine, change, mishap) => {
    const options = { seed: 1, engine, followers: 1, rules: RULES_VERSION - 1, faults: DISTANT };
    const cluster = Cluster.open(2, { ...options, changes: "proposed" });
    const [lost, other] = mishap === "lost prepares" ? [0, 1] : [1, 0];
    cluster.commit(0, 3);
    cluster.awaitConvergence();
    if (mishap === "lost prepares")
      cluster.interceptFrames(lost, (lane, parts) => {
        const frame = lane === "urgent" ? decodeWireFrame(lane, parts) : undefined;
        return frame?.kind === "votes" && frame.votes.some(({ commit }) => !commit) ? [] : [parts];
      });
    if (change === "an upgrade") cluster.simulation.proposeVersions(other, { rules: RULES_VERSION });
    else cluster.propose(other, [0, 1, 2]);
    cluster.runUntil("the change begins", () => cluster.head(other).setsAfter.next !== undefined, 10_000);
    if (mishap === "lost prepares") {
      cluster.write(other, "early");
      cluster.advance(400);
    }
    cluster.crash(lost);
    cluster.node(lost).hostile = undefined;
    cluster.loseDisk(lost);
    cluster.advance(3_000);
    cluster.start(lost);
    cluster.advance(8_000);
    cluster.crash(lost);
    cluster.damageDisk(lost, "confirmed");
    cluster.start(lost);
    cluster.runUntil("its record is whole", () => cluster.status(lost).knowsPromises, 30_000);
    cluster.advance(10);
    if (mishap !== "lost prepares") cluster.simulation.restart(lost);
    const id = cluster.write(other, "order");
    cluster.runUntil("the chain goes on", () => cluster.findTransactionPosition(id) !== undefined, 30_000);
    expect(cluster.node(other).replica.evidence).toEqual([]);
  });
});

/** Opens a chain with one follower, and runs until the change to these producers is committed at one node. */
function beginChange(engine: EngineName, count: number, producers: readonly number[], next?: EngineName): Cluster {
  const cluster = Cluster.open(count, { engine, followers: 1, faults: DISTANT, changes: "proposed" });
  cluster.commit(0);
  cluster.propose(0, producers, next);
  const isCommitted = (index: number) => cluster.node(index).replica.ledger.committed.setsAfter.next !== undefined;
  cluster.runUntil("the change is committed", () => cluster.up.some(isCommitted), 10_000);
  return cluster;
}

describe.each(ENGINE_NAMES)("Under %s, a disk is lost during a change of the producers [S18]", (engine) => {
  function loseDisk(cluster: Cluster, lost: number): void {
    cluster.crash(lost);
    cluster.loseDisk(lost);
    cluster.start(lost);
    cluster.advance(5_000);
    if (cluster.status(lost).knowsPromises) return;
    cluster.crash(lost);
    cluster.damageDisk(lost, "confirmed");
    cluster.start(lost);
  }

  it.each([
    ["a pair grows", 2, [0, 1, 2]],
    ["a pair replaces the other producer", 2, [0, 2]],
    ["a pair replaces this producer", 2, [1, 2]],
    ["a pair removes this producer", 2, [1]],
    ["three become a pair", 3, [0, 1]],
  ])("The change ends within a minute if %s", (_, count, producers) => {
    const cluster = beginChange(engine, count, producers);
    loseDisk(cluster, 0);
    cluster.awaitProducerChangeDone(producers, 60_000);
    cluster.commit(count);
  });

  it("The producer names a newcomer that is down, and the change ends when that is back", () => {
    const cluster = beginChange(engine, 2, [0, 1, 2]);
    cluster.crash(2);
    loseDisk(cluster, 0);
    cluster.advance(5_000);
    expect(cluster.status(0).abstention).toEqual({ code: "AWAITS_PRODUCERS", producers: [cluster.node(2).key] });
    cluster.start(2);
    cluster.awaitProducerChangeDone([0, 1, 2], 60_000);
  });

  it("The change ends if the only producer adds a second one", () => {
    const cluster = Cluster.open(1, { engine, followers: 1, faults: DISTANT, changes: "proposed" });
    cluster.commit(0);
    cluster.propose(0, [0, 1]);
    const { ledger } = cluster.node(1).replica;
    cluster.runUntil("the newcomer knows of it", () => ledger.committed.setsAfter.next !== undefined, 10_000);
    loseDisk(cluster, 0);
    cluster.awaitProducerChangeDone([0, 1], 60_000);
  });

  it("A change from three to four ends if the producer restarts just after the rejoin", () => {
    const cluster = beginChange(engine, 3, [0, 1, 2, 3]);
    const hasEnded = (): boolean => cluster.head(1).setsAfter.next === undefined && cluster.listProducers(1).length > 3;
    cluster.runUntil("a leader ends the change", hasEnded, 10_000);
    loseDisk(cluster, 0);
    cluster.runUntil("its record is whole", () => cluster.status(0).knowsPromises, 30_000);
    cluster.advance(10);
    cluster.simulation.restart(0);
    cluster.awaitProducerChangeDone([0, 1, 2, 3], 60_000);
  });
});

describe.each(["raft", "vsr"] as const)("Under %s, one of a pair has missed the end of a change [S18]", (engine) => {
  it("The other one does not rejoin without the blocks that it has committed with the newcomer", () => {
    const cluster = Cluster.open(2, { engine, followers: 1, faults: DISTANT, changes: "proposed" });
    cluster.propose(0, [0, 1, 2]);
    const isEnding = (index: number): boolean => cluster.head(index).sets.next !== undefined;
    const hasEnded = (index: number): boolean => isEnding(index) && cluster.head(index).setsAfter.next === undefined;
    cluster.runUntil("a leader ends the change", () => cluster.up.some(hasEnded), 10_000);
    const lost = cluster.up.find(hasEnded) as number;
    const behind = 1 - lost;
    cluster.crash(behind);
    cluster.advance(200);
    cluster.simulation.restart(lost);
    const order = cluster.write(2, "order");
    cluster.runUntil("the new set commits", () => cluster.findTransactionPosition(order) !== undefined, 10_000);
    for (const index of [lost, 2]) cluster.crash(index);
    cluster.damageDisk(lost, "replaced");
    for (const index of [lost, behind]) cluster.start(index);
    cluster.advance(10_000);
    // The newcomer answers, but its blocks do not arrive.
    for (const index of [lost, behind]) cluster.simulation.network.clog(index);
    cluster.start(2);
    cluster.advance(30_000);
    expect(cluster.status(lost).knowsPromises).toBe(false);
    for (const index of [lost, behind]) cluster.simulation.network.unclog(index);
    const id = cluster.write(behind, "next");
    cluster.runUntil("the chain goes on", () => cluster.findTransactionPosition(id) !== undefined, 60_000);
  });
});

describe.each(["raft", "bft"] as const)("Under %s, nobody vouches for a lost disk [S18]", (engine) => {
  it.each([
    ["leaves its producer alone", [1], undefined],
    ["replaces the engine", [0, 1], "vsr"],
  ] as const)("The producer keeps waiting during a change that %s", (_, producers, next) => {
    const cluster = beginChange(engine, 2, producers, next);
    cluster.crash(1);
    cluster.damageDisk(1, "replaced");
    cluster.start(1);
    cluster.advance(60_000);
    expect(cluster.status(1).abstention?.code).toBe("AWAITS_VIEW");
  });
});

it("A BFT producer that has forgotten a commit vote leaves no evidence, although its prepare was lost [S18]", () => {
  const cluster = Cluster.open(2, { engine: "bft", faults: DISTANT });
  cluster.commit(0, 3);
  cluster.awaitConvergence();
  const [other, lost] = [cluster.leader, 1 - cluster.leader];
  let hasVoted = false;
  cluster.interceptFrames(lost, (lane, parts) => {
    const frame = lane === "urgent" ? decodeWireFrame(lane, parts) : undefined;
    if (frame?.kind !== "votes") return [parts];
    hasVoted ||= frame.votes.some(({ commit }) => commit);
    return hasVoted ? [parts] : [];
  });
  cluster.write(other, "order");
  cluster.runUntil("it votes to commit", () => hasVoted, 5_000);
  cluster.advance(45);
  cluster.crash(lost, true);
  cluster.node(lost).hostile = undefined;
  cluster.damageDisk(lost, "replaced");
  cluster.advance(10_000);
  const height = cluster.height(other);
  cluster.start(lost);
  cluster.runUntil("the chain goes on", () => cluster.height(lost) > height, 60_000);
  expect(cluster.node(other).replica.evidence).toEqual([]);
});
