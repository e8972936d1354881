import { describe, expect, it } from "vitest";
import {
  PeerScore,
  EXCESS_DUPLICATES_MAX,
  FAULT_LOG_INTERVAL_MS,
  SCORE_HALF_LIFE_MS,
  SCORED_PEERS_MAX,
} from "../../../consensus/peers/peerScore.ts";
import { FAULT_CLASSES, FAULT_WEIGHTS, type FaultClass, SCORE_DISCONNECT } from "../../../consensus/protocol/faults.ts";

const [PRODUCER, PEER, OTHER] = ["producer", "peer", "other"] as const;
const GRAVE = FAULT_CLASSES.filter((each) => FAULT_WEIGHTS[each] >= SCORE_DISCONNECT);

class Node {
  now = 1_000;
  readonly disconnected: [string, string][] = [];
  readonly reported: unknown[] = [];
  readonly peerScore = new PeerScore({
    now: () => this.now,
    ledger: { isProducer: (peer) => peer === PRODUCER },
    effects: {
      disconnect: (peer, reason) => void this.disconnected.push([peer, reason]),
      log: (_, __, message, { peer, fault }) => void this.reported.push([message, peer, fault]),
    },
  });
  constructor() {
    for (const peer of [PRODUCER, PEER, OTHER]) this.peerScore.onPeerUp(peer);
  }
  fault(peer: string, what: FaultClass, times = 1): void {
    for (let i = 0; i < times; i++) this.peerScore.reportFault(peer, what, "why");
  }
}

describe("Scores of peers", () => {
  it.each(GRAVE)(
    "A fault of class %s costs a non-producer its link at once, and slows a producer, which is reported",
    (what) => {
      const node = new Node();
      node.fault(PEER, what);
      expect(node.disconnected).toEqual([[PEER, what === "undecodable" ? "undecodable" : "misbehaviour"]]);
      node.fault(PRODUCER, what, 50);
      expect(node.disconnected).toHaveLength(1);
      expect(node.reported).toEqual([["a producer misbehaves", PRODUCER, what]]);
      expect([node.peerScore.isThrottled(PRODUCER), node.peerScore.isThrottled(OTHER)]).toEqual([true, false]);
    },
  );

  it("An undecodable frame on the chain lane closes also a producer's link, so that the stream begins anew", () => {
    const node = new Node();
    node.peerScore.reportFault(PRODUCER, "undecodable", "why", "chain");
    expect(node.disconnected).toEqual([[PRODUCER, "undecodable"]]);
  });

  it("Minor faults add up: a peer is throttled at half the maximum score, and disconnected at the maximum", () => {
    const node = new Node();
    node.fault(PEER, "refusedMessage", 4);
    expect([node.peerScore.isThrottled(PEER), node.disconnected]).toEqual([false, []]);
    node.fault(PEER, "refusedMessage");
    expect([node.peerScore.isThrottled(PEER), node.disconnected]).toEqual([true, []]);
    node.fault(PEER, "refusedMessage", 5);
    expect(node.disconnected).toEqual([[PEER, "misbehaviour"]]);
  });

  it("A score halves in each half-life, so rare faults never disconnect a peer", () => {
    const node = new Node();
    node.fault(PEER, "refusedMessage", 8);
    node.now += SCORE_HALF_LIFE_MS;
    expect(node.peerScore.getScore(PEER)).toBeCloseTo(40);
    for (let hour = 0; hour < 100; hour++) {
      node.fault(PEER, "refusedMessage", 4);
      node.now += SCORE_HALF_LIFE_MS;
    }
    expect(node.disconnected).toEqual([]);
    node.now += 8 * SCORE_HALF_LIFE_MS;
    expect(node.peerScore.getScore(PEER)).toBe(0);
  });

  it("A score outlives the link and decays in bounded time, and the number of scores is bounded", () => {
    const node = new Node();
    node.fault(PEER, "badSignature", 1_000);
    node.peerScore.onPeerDown(PEER);
    node.peerScore.onPeerUp(PEER);
    expect(node.peerScore.isThrottled(PEER)).toBe(true);
    node.now += 2 * SCORE_HALF_LIFE_MS + 1;
    expect(node.peerScore.isThrottled(PEER)).toBe(false);
    for (let i = 0; i < 2 * SCORED_PEERS_MAX; i++) node.fault(`peer ${i}`, "unrequested");
    expect(node.peerScore.scored).toBe(SCORED_PEERS_MAX);
  });

  it("A backlog that a blocked lane delivers at once neither slows nor disconnects its sender", () => {
    const node = new Node();
    for (let i = 0; i < 20 * EXCESS_DUPLICATES_MAX; i++) node.peerScore.onDuplicate(PEER);
    node.fault(PEER, "unrequested", 1_000);
    node.fault(PEER, "hellos", 10_000);
    expect([node.peerScore.isThrottled(PEER), node.disconnected]).toEqual([false, []]);
  });

  it("Duplicates count as a fault when they far outnumber new messages", () => {
    const node = new Node();
    for (let i = 0; i < 10 * EXCESS_DUPLICATES_MAX; i++) {
      node.peerScore.onNewMessage();
      for (const peer of [PEER, OTHER]) node.peerScore.onDuplicate(peer);
    }
    expect(node.peerScore.getScore(PEER)).toBe(0);
    for (; node.now < 3_000 && node.disconnected.length === 0; node.now += 0.25) node.peerScore.onDuplicate(PEER);
    expect(node.disconnected).toEqual([[PEER, "misbehaviour"]]);
    expect(node.peerScore.getScore(OTHER)).toBe(0);
  });

  it("Overload is counted, and adds nothing to a score", () => {
    const node = new Node();
    node.fault(PEER, "overload", 1_000);
    expect([node.peerScore.getScore(PEER), node.peerScore.counts.overload]).toEqual([0, 1_000]);
  });

  it("Faults of one producer are logged at most once per interval", () => {
    const node = new Node();
    node.fault(PRODUCER, "badSignature", 100);
    node.now += FAULT_LOG_INTERVAL_MS;
    node.fault(PRODUCER, "badSignature");
    expect(node.reported).toHaveLength(2);
  });
});
