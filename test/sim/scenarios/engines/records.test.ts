/**
 * Lost and outdated records of producers (docs/design/protocol.md, section 4). A producer must not contradict a vote that it
 * has forgotten.
 */
import { describe, expect, it, vi } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { encodeHandoffJustification } from "../../../../consensus/bft/certificates.ts";
import { bftRecordMessage } from "../../../../consensus/bft/bftVoteRecord.ts";
import type { ConsensusMessage } from "../../../../consensus/messages/engineMessages.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { raftRecordMessage } from "../../../../consensus/raft/raftVoteRecord.ts";
import { decodeEnvelope } from "../../../../net/transport/envelope.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { Cluster, createByzantineToolkit, openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import type { ScriptedPeer } from "../../../../tools/sim/scenarios/scriptedPeer.ts";
import { decodeWireFrame } from "../../../../tools/sim/oracles/wireDecoders.ts";

/** Returns the signed consensus message in a frame of the urgent lane. */
function signedMessage(cluster: Cluster, frame: Uint8Array): ConsensusMessage | undefined {
  const payload = decodeEnvelope(frame)?.payload;
  const decoded = payload && decodePayload(cluster.simulation.genesis.chainId, payload);
  return decoded?.ok === true && decoded.value.kind === "signed" ? decoded.value.message : undefined;
}

function isOutdated(cluster: Cluster, index: number): boolean {
  const record = bftRecordMessage.decode(cluster.node(index).disk.record as Uint8Array);
  return record.ok && record.value.outdated === true;
}

it("A BFT producer that starts before the others waits for a quorum, and reports no lost record", () => {
  const cluster = openBftCluster(4);
  cluster.awaitConvergence();
  for (const index of [0, 1, 2, 3]) cluster.crash(index);
  cluster.start(0);
  cluster.advance(2_000);
  expect(cluster.status(0).abstention).toEqual({ code: "AWAITS_QUORUM" });
  for (const index of [1, 2]) cluster.start(index);
  cluster.runUntil("it votes", () => cluster.status(0).abstention === undefined, 5_000);
  expect(cluster.status(0).engine.status).not.toBe("recovering");
});

describe("a BFT producer restored from an old backup", () => {
  const VOTER = 2;

  /** A producer that voted for committed blocks, died, and comes back with an old copy of its directory. */
  function restored(): Cluster {
    const cluster = openBftCluster(4, { backsUp: true });
    cluster.awaitConvergence();
    cluster.commit(cluster.leader, 3);
    cluster.crash(VOTER);
    cluster.damageDisk(VOTER, "backup");
    return cluster;
  }

  /**
   * Lets the leader of view 1 equivocate: it makes another first block of its view and sends it to this producer only.
   */
  function secondBlock(cluster: Cluster): void {
    const zero = cluster.simulation.genesisBlock;
    const byzantine = cluster.replaceWithScriptedPeer(1);
    const node = cluster.node(0).replica.ledger.get(zero.id) ?? cluster.node(VOTER).replica.ledger.oldest;
    const entry = encodeHandoffJustification(new Uint8Array(0));
    const block = createByzantineToolkit(cluster, 1).makeEmptyChild(
      node,
      1,
      { time: zero.header.time + 99 },
      { entry },
    );
    byzantine.connect(VOTER);
    byzantine.sendFrame(VOTER, "chain", encodeBlockFrame(block));
  }

  it("It learns from the producers that heard its votes that its record is old, and does not vote again in their places, even after a restart", () => {
    const cluster = restored();
    // Only urgent messages reach the producer, so that it knows its votes from its record and from the others.
    cluster.simulation.network.clog(VOTER);
    cluster.start(VOTER);
    cluster.runUntil("it knows that its record is old", () => isOutdated(cluster, VOTER), 2_000);
    secondBlock(cluster);
    cluster.advance(3_000);
    expect(cluster.head(VOTER).height).toBe(1);
    cluster.simulation.network.unclog(VOTER);
    // A producer that restarts cannot tell other producers any more which votes it heard from them.
    for (const index of [0, 3, VOTER]) {
      cluster.crash(index);
      cluster.start(index);
    }
    cluster.awaitConvergence();
    cluster.advance(2_000);
    expect(cluster.status(VOTER)).toMatchObject({
      engine: { status: "recovering" },
      abstention: { code: "RECORD_LOST" },
    });
    expect(cluster.head(VOTER).height).toBeGreaterThan(1);
  });

  it("The others commit without it, and it follows", () => {
    const cluster = restored();
    cluster.start(VOTER);
    cluster.commit(cluster.leader, 2);
    cluster.awaitConvergence();
    expect(isOutdated(cluster, VOTER)).toBe(true);
    expect(cluster.height(VOTER)).toBe(cluster.height(cluster.leader));
  });

  it("It does not vote before it has heard from a quorum", () => {
    const cluster = restored();
    cluster.isolate(VOTER);
    cluster.start(VOTER);
    secondBlock(cluster);
    cluster.advance(3_000);
    expect(cluster.head(VOTER).height).toBe(1);
  });

  it("It also learns it from producers that it has no link with", () => {
    const cluster = restored();
    // The only neighbour has restarted and cannot tell any votes.
    cluster.crash(1);
    cluster.start(1);
    cluster.awaitConvergence();
    for (const index of [0, 3]) cluster.block(VOTER, index);
    cluster.simulation.network.clog(VOTER);
    cluster.start(VOTER);
    cluster.runUntil("it knows that its record is old", () => isOutdated(cluster, VOTER), 5_000);
  });

  it("It ignores answers from an earlier start that a Byzantine producer has kept", () => {
    const cluster = openBftCluster(4, { backsUp: true });
    const kept: { readonly from: number; readonly payload: Uint8Array }[] = [];
    cluster.simulation.listeners.push({
      onStep: ({ index }, _, effects) => {
        for (const effect of effects) {
          if (effect.kind !== "send" || effect.lane !== "urgent" || effect.to !== cluster.node(VOTER).key) continue;
          const { payload } = decodeEnvelope(concatBytes(...effect.parts))!;
          if (index !== 1) kept.push({ from: index, payload });
        }
      },
    });
    cluster.crash(VOTER);
    cluster.start(VOTER);
    cluster.advance(1_000);
    const early = kept.splice(0);
    cluster.commit(cluster.leader, 3);
    cluster.crash(VOTER);
    cluster.damageDisk(VOTER, "backup");
    const byzantine = cluster.replaceWithScriptedPeer(1);
    cluster.isolate(VOTER);
    cluster.start(VOTER);
    byzantine.connect(VOTER);
    for (const { from, payload } of early) byzantine.sendSpoofed(from, VOTER, "urgent", payload);
    secondBlock(cluster);
    cluster.advance(3_000);
    expect(cluster.status(VOTER).engine.status).toBe("recovering");
    expect(isOutdated(cluster, VOTER)).toBe(false);
  });

  it("It votes twice when all producers that heard its votes are Byzantine or have restarted (a known limit)", () => {
    const cluster = restored();
    // An uncommitted block would end the view before the second block arrives, so the commit must reach the disks.
    cluster.awaitConvergence();
    cluster.advance(150);
    cluster.replaceWithScriptedPeer(1);
    for (const index of [0, 3]) {
      cluster.crash(index);
      cluster.start(index);
    }
    cluster.simulation.network.clog(VOTER);
    cluster.start(VOTER);
    cluster.advance(1_000);
    secondBlock(cluster);
    expect(() => cluster.advance(3_000)).toThrow("all votes of a producer in one view are on one chain [B4]");
  });
});

describe.each([
  ["raft", 3],
  ["bft", 4],
] as const)("a lost record whose loss the operator confirms, under %s", (engine, producers) => {
  /** A follower that lost its record while it was down. */
  function lost(confirmed: boolean): { readonly cluster: Cluster; readonly loser: number; readonly leader: number } {
    const cluster = Cluster.open(producers, { engine });
    const { leader } = cluster;
    cluster.commit(leader, 3);
    const loser = cluster.listOtherNodes(leader)[0] as number;
    cluster.crash(loser);
    cluster.damageDisk(loser, confirmed ? "confirmed" : "record");
    cluster.start(loser);
    cluster.advance(200);
    return { cluster, loser, leader };
  }
  const status = (cluster: Cluster, index: number): string => cluster.status(index).engine.status;
  const view = (cluster: Cluster, index: number): number => cluster.head(index).view;

  /** Makes another leader open a view. */
  function nextView(cluster: Cluster, leader: number, loser: number): void {
    const before = view(cluster, leader);
    if (cluster.leader === leader) cluster.stop(leader);
    cluster.start(leader);
    const [third] = cluster.listOtherNodes(leader, loser) as [number];
    cluster.runUntil("another view is open", () => view(cluster, third) > before, 10_000);
    cluster.commit(third);
  }

  it("The producer takes no part in views in which it may have voted", () => {
    const { cluster, loser, leader } = lost(true);
    const known = view(cluster, loser);
    cluster.submit(leader, 3);
    for (let ms = 0; ms < 3_000; ms += 10) {
      cluster.advance(10);
      if (status(cluster, loser) !== "recovering") expect(view(cluster, loser)).toBeGreaterThan(known);
    }
    expect(status(cluster, loser)).not.toBe("recovering");
  });

  it("The new record is complete only once a later view is certified, so it reports no less than the old one [B7]", () => {
    const { cluster, loser, leader } = lost(false);
    const known = view(cluster, leader);
    cluster.crash(loser);
    cluster.damageDisk(loser, "confirmed");
    let completeIn: number | undefined;
    cluster.simulation.listeners.push({
      onStep: ({ index, replica }) => {
        if (index === loser && replica.getStatus().knowsPromises) completeIn ??= replica.ledger.head.view;
      },
    });
    cluster.start(loser);
    cluster.runUntil("its record is complete", () => completeIn !== undefined, 10_000);
    expect(completeIn).toBeGreaterThan(known);
  });

  it("The producer names the producers whose answers it lacks", () => {
    const { cluster, loser } = lost(true);
    cluster.crash(loser);
    cluster.isolate(loser);
    cluster.start(loser);
    expect(cluster.status(loser).abstention).toEqual({
      code: "AWAITS_PRODUCERS",
      producers: expect.arrayContaining(cluster.listOtherNodes(loser).map((index) => cluster.node(index).key)),
    });
  });

  it("The producer takes part in the next view, and in commits that need it", () => {
    const { cluster, loser } = lost(true);
    cluster.runUntil("it takes part again", () => status(cluster, loser) !== "recovering", 10_000);
    const [spare] = cluster.listOtherNodes(loser, cluster.leader) as [number];
    cluster.crash(spare);
    cluster.commit(loser, 2);
    // The producer also takes part after a restart.
    cluster.crash(loser);
    cluster.start(loser);
    cluster.commit(loser, 2);
    cluster.start(spare);
    cluster.awaitConvergence();
  });

  it("The producer never takes part without the confirmation", () => {
    const { cluster, loser, leader } = lost(false);
    nextView(cluster, leader, loser);
    cluster.advance(5_000);
    expect(status(cluster, loser)).toBe("recovering");
  });
});

/** Lets only one candidate stand for election, and only the voter hear its request. Its requests for pre-votes reach all. */
function letOneHear(cluster: Cluster, voter: number, candidate: number, others: readonly number[]): void {
  for (const index of others)
    cluster.interceptFrames(index, (lane, parts, to) => {
      const said = lane === "urgent" ? signedMessage(cluster, concatBytes(...parts)) : undefined;
      if (said?.kind !== "requestVote") return [parts];
      return index === candidate && (said.content.preVote || to === voter) ? [parts] : [];
    });
}

describe("a Raft voter that lost its record when only a candidate knows its votes", () => {
  /** In two views only the voter hears that the candidate stands for election. Then the voter loses its record. */
  function lost() {
    const cluster = Cluster.open(5);
    cluster.commit(cluster.leader);
    cluster.awaitConvergence();
    const dead = cluster.leader;
    const others = cluster.listOtherNodes(dead);
    const [candidate, voter] = others as [number, number];
    letOneHear(cluster, voter, candidate, others);
    const before = cluster.status(voter).engine.view;
    cluster.crash(dead);
    cluster.runUntil("it has voted in two views", () => cluster.status(voter).engine.view >= before + 2, 60_000);
    const votedIn = cluster.status(voter).engine.view;
    cluster.isolate(candidate);
    cluster.crash(voter);
    cluster.damageDisk(voter, "confirmed");
    for (const index of others) cluster.node(index).hostile = undefined;
    cluster.start(dead);
    cluster.start(voter);
    return { cluster, candidate, voter, votedIn };
  }

  it("It does not vote until the candidate has told its view, and then only in later views [S13]", () => {
    const { cluster, voter, votedIn } = lost();
    for (let i = 0; i < 3; i++) {
      const leader = cluster.awaitLeader(undefined, 10_000);
      cluster.commit(leader);
      cluster.crash(leader);
      cluster.advance(2_000);
      expect(cluster.status(voter).engine.status).toBe("recovering");
      cluster.start(leader);
      cluster.advance(2_000);
    }
    cluster.heal();
    cluster.runUntil("it takes part again", () => cluster.status(voter).engine.status !== "recovering", 20_000);
    expect(cluster.head(voter).view).toBeGreaterThan(votedIn);
    cluster.awaitConvergence();
  });

  it("It stays out of the earlier views when the candidate tells its view to the voter alone [S13]", () => {
    const { cluster, candidate, voter, votedIn } = lost();
    cluster.commit(cluster.awaitLeader(undefined, 10_000));
    expect(cluster.head(voter).view).toBeLessThanOrEqual(votedIn);
    cluster.join([candidate], [voter]);
    const takesPart = (): boolean => cluster.status(voter).engine.status !== "recovering";
    cluster.runUntil("it takes part again", takesPart, 20_000);
    expect(cluster.head(voter).view).toBeGreaterThan(votedIn);
  });
});

describe("an old backup of a producer whose loss was once confirmed", () => {
  const VOTER = 0;

  /** The voter takes part again after its loss, and a backup is made afterwards. */
  function takesPartAgain(): Cluster {
    const cluster = Cluster.open(3, { backsUp: true });
    cluster.crash(VOTER);
    cluster.damageDisk(VOTER, "confirmed");
    cluster.start(VOTER);
    cluster.runUntil("it takes part again", () => cluster.status(VOTER).engine.status !== "recovering", 10_000);
    cluster.commit(1);
    cluster.crash(VOTER);
    cluster.start(VOTER);
    return cluster;
  }

  it("The producer notices that the backup is old, and elects no leader that lacks committed blocks", () => {
    const cluster = takesPartAgain();
    // Node 2 hears that the voter stands for election, and then follows a later view, of which it lacks the last
    // blocks.
    cluster.isolate(1);
    if (cluster.awaitLeader(1, 10_000) !== VOTER) {
      cluster.commit(2);
      cluster.node(2).step({ kind: "passLead" });
    }
    cluster.runUntil("the voter leads", () => cluster.simulation.findLeader() === VOTER, 10_000);
    cluster.heal();
    cluster.awaitConvergence();
    cluster.isolate(2);
    cluster.node(VOTER).step({ kind: "handOver" });
    cluster.runUntil("1 leads", () => cluster.simulation.findLeader() === 1, 10_000);
    cluster.heal();
    cluster.awaitConvergence();
    cluster.isolate(2);
    cluster.commit(1, 3);
    cluster.crash(VOTER);
    cluster.damageDisk(VOTER, "backup");
    cluster.isolate(1);
    cluster.join([2], [VOTER]);
    cluster.start(VOTER);
    cluster.advance(10_000);
    expect(cluster.status(VOTER).engine.status).toBe("recovering");
    expect(cluster.simulation.findLeader([cluster.node(2), cluster.node(VOTER)])).toBeUndefined();
    cluster.heal();
    cluster.awaitLeader(undefined, 15_000);
    cluster.awaitConvergence();
  });
});

describe.each(["raft", "vsr"] as const)("a restored %s producer that meets only a follower", (engine) => {
  const [VOTER, AWAY] = [1, 2] as const;
  const syncLimits = { farBehindBlocks: 4, rangeBlocks: 4, rangeBytes: 16 * 1024, pullRanges: 2 };

  it.each([
    ["the certificate of a block", (): void => undefined],
    ["the proof that the producers have changed", (cluster: Cluster): unknown => cluster.changeProducers(0, [1, 0, 2])],
  ])("It learns from %s that its record is old", (_, before) => {
    const cluster = Cluster.open(3, { engine, followers: 1, backsUp: true, changes: "proposed", syncLimits });
    before(cluster);
    cluster.isolate(AWAY);
    cluster.commit(cluster.awaitLeader(AWAY, 10_000), 8);
    cluster.advance(1_000);
    cluster.crash(VOTER);
    cluster.damageDisk(VOTER, "backup");
    cluster.crash(0);
    cluster.start(VOTER);
    const isRecovering = (): boolean => cluster.status(VOTER).engine.status === "recovering";
    cluster.runUntil("it knows that its record is old", isRecovering, 1_000);
    cluster.join([AWAY], [VOTER]);
    cluster.advance(5_000);
    expect(cluster.simulation.findLeader([cluster.node(AWAY), cluster.node(VOTER)])).toBeUndefined();
  });

  it("It learns that its record is old although it has entered a later view since its start", () => {
    const FOLLOWER = 3;
    const cluster = Cluster.open(3, { engine, followers: 1, backsUp: true, syncLimits });
    const first = cluster.leader;
    const [restored, next] = cluster.listOtherNodes(first, FOLLOWER) as [number, number];
    cluster.isolate(next);
    cluster.commit(first, 8);
    cluster.advance(1_000);
    cluster.crash(restored);
    cluster.damageDisk(restored, "backup");
    cluster.heal();
    cluster.isolate(FOLLOWER);
    cluster.advance(3_000);
    cluster.node(first).step({ kind: "passLead" });
    cluster.awaitLeader(first, 10_000);
    // The new leader has heard no ack of the restored producer, and sends it nothing but heartbeats.
    cluster.part([restored], [first]);
    cluster.interceptFrames(next, (lane, parts, to) => {
      const isHeartbeat = lane === "urgent" && decodeWireFrame(lane, parts).kind !== "certificate";
      return to !== restored || isHeartbeat ? [parts] : [];
    });
    cluster.start(restored);
    const viewOf = (index: number): number => cluster.status(index).engine.view;
    cluster.runUntil("it is in the later view", () => viewOf(restored) === viewOf(next), 5_000);
    const isRecovering = (): boolean => cluster.status(restored).engine.status === "recovering";
    expect(isRecovering()).toBe(false);
    cluster.isolate(restored);
    cluster.join([restored], [FOLLOWER]);
    cluster.runUntil("it knows that its record is old", isRecovering, 10_000);
  });
});

// Byzantine ones among seven BFT producers answer a producer with a new record that they have seen a view that is never
// reached. The operators remove them, as docs/design/protocol.md advises (section 4, "Lost and old records").
describe("a BFT producer with a new record, and Byzantine producers that were removed", () => {
  const [BYZANTINE, LOSER] = [3, 2] as const;
  const NEVER_REACHED = 1_000_000_000;

  function open(followers: number): Cluster {
    const options = { followers, changes: "proposed", settings: { tenureBlocks: 5 } } as const;
    const cluster = openBftCluster(7, options);
    for (let i = 0; i < 3; i++) cluster.commit(1);
    cluster.awaitConvergence();
    return cluster;
  }

  function loseRecord(cluster: Cluster): void {
    cluster.crash(LOSER);
    cluster.damageDisk(LOSER, "confirmed");
    cluster.start(LOSER);
  }

  /** The Byzantine producer answers all questions that the producer has asked it. */
  function mislead(cluster: Cluster, byzantine: ScriptedPeer): void {
    byzantine.connect(LOSER);
    cluster.advance(300);
    const asker = cluster.node(LOSER).key;
    for (const { from, lane, frame } of byzantine.heard) {
      const message = from === LOSER && lane === "urgent" ? signedMessage(cluster, frame) : undefined;
      const question = message?.kind === "summary" ? message.content.question : undefined;
      if (question === undefined) continue;
      const answer = { asker, question, votes: [] };
      byzantine.sendSignedMessage(LOSER, {
        kind: "summary",
        content: { view: NEVER_REACHED, irreversibleHeight: 0, answer },
      });
    }
  }

  function expectTakesPart(cluster: Cluster): void {
    const takesPart = (): boolean => {
      cluster.submit(1);
      return cluster.status(LOSER).engine.status !== "recovering";
    };
    for (let ms = 0; ms < 60_000 && !takesPart(); ms += 100) cluster.advance(100);
    expect(cluster.status(LOSER).engine.status).not.toBe("recovering");
  }

  it("A Byzantine producer that was removed does not keep the producer out for ever", () => {
    const cluster = open(0);
    const byzantine = cluster.replaceWithScriptedPeer(BYZANTINE);
    loseRecord(cluster);
    mislead(cluster, byzantine);
    cluster.advance(1_000);
    cluster.changeProducers(1, [0, 1, 2, 4, 5, 6], 60_000);
    expectTakesPart(cluster);
  });

  it("Three Byzantine producers, each in the place of the one before, do not keep the producer out for ever", () => {
    const cluster = open(2);
    const first = cluster.replaceWithScriptedPeer(BYZANTINE);
    const silent = 6;
    // The producer must wait for this answer while the Byzantine producers take turns.
    cluster.interceptFrames(silent, (lane, parts, to) => {
      const isAnswer =
        to === LOSER && lane === "urgent" && signedMessage(cluster, concatBytes(...parts))?.kind === "summary";
      return isAnswer ? [] : [parts];
    });
    loseRecord(cluster);
    mislead(cluster, first);
    for (const index of [7, 8]) {
      const producers = [0, 1, 2, 4, 5, 6, index];
      cluster.beginProducerChange(1, producers);
      const byzantine = cluster.replaceWithScriptedPeer(index);
      cluster.awaitProducerChangeDone(producers, 60_000);
      mislead(cluster, byzantine);
    }
    expect(cluster.status(LOSER).engine.status).toBe("recovering");
    cluster.node(silent).hostile = undefined;
    expectTakesPart(cluster);
  });
});

// A producer whose lost record was confirmed waits until all others have told their views [S13]. One of them is dead
// and is removed, as docs/guides/recovery.md says.

it("A producer with a new record does not vote in views that it was told, even when no other node has to answer any more", () => {
  const cluster = Cluster.open(7, { changes: "proposed" });
  cluster.commit(cluster.leader);
  cluster.awaitConvergence();
  const first = cluster.leader;
  const others = cluster.listOtherNodes(first);
  const [candidate, voter, dead] = others as [number, number, number];
  letOneHear(cluster, voter, candidate, others);
  const before = cluster.status(voter).engine.view;
  cluster.crash(first);
  cluster.runUntil("it has voted in three views", () => cluster.status(voter).engine.view >= before + 3, 90_000);
  const votedIn = cluster.status(voter).engine.view;
  const recordOf = (index: number) => {
    const record = raftRecordMessage.decode(cluster.node(index).disk.record as Uint8Array);
    return record.ok ? record.value : undefined;
  };
  cluster.isolate(candidate);
  cluster.crash(voter);
  cluster.damageDisk(voter, "confirmed");
  cluster.crash(dead);
  // The candidate has restarted since. It knows its view, but not the votes that it got.
  cluster.crash(candidate);
  cluster.start(candidate);
  for (const index of others) cluster.node(index).hostile = undefined;
  cluster.start(first);
  cluster.awaitLeader(undefined, 20_000);
  cluster.commit(cluster.leader);
  // The candidate tells the voter its view, and is cut off again.
  cluster.start(voter);
  cluster.advance(2_000);
  cluster.join([candidate], [voter]);
  for (let ms = 0; ms < 10_000 && cluster.status(voter).engine.view < votedIn; ms++) cluster.advance(1);
  cluster.part([candidate], [voter]);
  cluster.advance(3_000);
  expect(cluster.status(voter).engine.status).toBe("recovering");
  // The messages of the voter are lost for a while, so that the others do not hear of the later view from it.
  cluster.interceptFrames(voter, (lane, parts) => (lane === "urgent" ? [] : [parts]));
  // The dead producer is removed, as docs/guides/recovery.md says.
  const set = [0, 1, 2, 3, 4, 5, 6].filter((each) => each !== dead);
  cluster.propose(cluster.leader, set);
  for (let ms = 0; ms < 10_000 && cluster.status(voter).engine.status === "recovering"; ms++) cluster.advance(1);
  const state = { ...cluster.status(voter).engine, head: cluster.head(voter).view };
  cluster.node(voter).hostile = undefined;
  if (state.status !== "recovering") {
    // A voter that takes part too early would vote a second time in the view in which the candidate has its vote.
    cluster.node(cluster.leader).step({ kind: "handOver" });
    for (let i = 0; i < 3_000; i++) {
      cluster.advance(1);
      const record = recordOf(voter);
      if (record?.view !== votedIn || record.votedFor === undefined) continue;
      break;
    }
  }
  if (state.status !== "recovering") expect(state.head).toBeGreaterThan(votedIn);
});

it("A BFT producer with an old record reports no less than it has committed, although nobody kept its votes [B7]", () => {
  const cluster = openBftCluster(4);
  const { leader } = cluster;
  const voter = cluster.listOtherNodes(leader, leader + 1)[0] as number;
  cluster.advance(500);
  cluster.interceptFrames(voter, (lane, parts) =>
    lane === "urgent" && decodeWireFrame(lane, parts).kind === "votes" ? [] : [parts],
  );
  cluster.commit(leader);
  cluster.advance(500);
  const old = cluster.node(voter).disk.record;
  cluster.commit(leader);
  cluster.advance(500);
  cluster.crash(voter);
  cluster.node(voter).hostile = undefined;
  vi.spyOn(cluster.simulation.random, "pick").mockReturnValueOnce(old);
  cluster.damageDisk(voter, "oldRecord");
  cluster.start(voter);
  cluster.advance(2_000);
  expect([cluster.status(voter).engine.status, isOutdated(cluster, voter)]).toEqual(["follower", false]);
  const record = bftRecordMessage.decode(cluster.node(voter).disk.record as Uint8Array);
  expect(record.ok && record.value.highQc.id).toBe(cluster.head(voter).id);
  // The oracles compare the view change with the commit votes that the disk once held.
  cluster.crash(leader);
  cluster.commit(voter);
});
