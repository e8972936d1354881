import { describe, expect, it } from "vitest";
import type { NoticeKind } from "../../../consensus/peers/messages.ts";
import {
  ProducerMonitor,
  NOTICE_SKEW_MAX_MS,
  PRESENCE_INTERVAL_MS,
  SILENT_AFTER_MS,
  SILENCE_CHECK_INTERVAL_MS,
} from "../../../consensus/peers/producerMonitor.ts";
import { decodePayload } from "../../../consensus/replica/protocols.ts";
import { CHAIN_ID, fakeSignature, KEYS, START_TIME } from "../../fixtures/naiveChain.ts";

const [SELF, A, B, FOLLOWER] = KEYS;

/** The producers' common time, as the test sets it. */
class Time {
  /** Time that timers go by, ms. */
  passed = START_TIME;
  aheadMs = 0;
  isKnown = true;
  get now() {
    return this.passed + this.aheadMs;
  }
  get agreed() {
    return this.isKnown ? this.now : undefined;
  }
  get reading() {
    return { clock: this.now, time: this.now };
  }
}

class Node {
  readonly time = new Time();
  links = 2;
  readonly said: [NoticeKind, number][] = [];
  readonly redialed: string[] = [];
  readonly logged: string[] = [];
  readonly watch: ProducerMonitor;
  readonly sets = { members: [SELF, A, B] };
  constructor(self = SELF) {
    this.watch = new ProducerMonitor(
      {
        options: { self, genesis: { chainId: CHAIN_ID }, sign: fakeSignature },
        now: () => this.time.passed,
        commonTime: this.time,
        ledger: { head: { setsAfter: this.sets }, nextVersions: { rules: 8 } },
        effects: {
          add: ({ peer }) => void this.redialed.push(peer),
          log: (_, __, message) => void this.logged.push(message),
        },
      },
      {
        broadcast: (_, payload) => {
          const { kind, at } = decodePayload(CHAIN_ID, payload).value.notice;
          this.said.push([kind, at]);
        },
      },
      { getConnections: () => ({ size: this.links }) },
    );
  }
  get now(): number {
    return this.time.passed;
  }
  /** @param heard producers that send a message in every second */
  pass(ms: number, heard: readonly string[] = []): void {
    const end = this.now + ms;
    while (this.now < end) {
      this.time.passed = Math.min(end, this.now + SILENCE_CHECK_INTERVAL_MS);
      for (const each of heard) this.watch.onSignedMessage(each);
      this.watch.tick();
    }
  }
  notice(signer: string, kind: NoticeKind, at = this.now): boolean {
    return this.watch.onLivenessNotice({ signer, kind, at, clock: { clock: at, time: at } });
  }
  state(key: string): unknown {
    const found = this.watch.listStates().find((each) => each.key === key);
    return found?.because ?? found?.state;
  }
}

describe("The state of a producer", () => {
  it("A producer is faulty when no signed message of it came for ten seconds, until one comes", () => {
    const node = new Node();
    node.pass(SILENT_AFTER_MS - SILENCE_CHECK_INTERVAL_MS, [B]);
    expect([node.state(A), node.state(B)]).toEqual(["active", "active"]);
    node.pass(SILENCE_CHECK_INTERVAL_MS, [B]);
    expect([node.state(A), node.state(B)]).toEqual(["silent", "active"]);
    expect(node.notice(A, "nodePresence")).toBe(true);
    expect(node.state(A)).toBe("active");
    node.pass(2 * SILENT_AFTER_MS, [B]);
    node.watch.onSignedMessage(A);
    expect(node.state(A)).toBe("active");
    expect(node.logged).toEqual(["silent", "back", "silent", "back"].map((word) => `a producer is ${word}`));
  });

  it("Producers of an idle chain stay active by their presence notices", () => {
    const [node, other] = [new Node(), new Node(A)];
    for (let second = 0; second < 60; second++) {
      for (const each of [node, other]) each.pass(SILENCE_CHECK_INTERVAL_MS);
      for (const [kind, at] of other.said.splice(0)) node.notice(A, kind, at);
      for (const [kind, at] of node.said.splice(0)) other.notice(SELF, kind, at);
    }
    expect([node.state(A), node.state(B), other.state(SELF)]).toEqual(["active", "silent", "active"]);
  });

  it("A producer that announced its stop is stopped, not faulty, until it announces a start", () => {
    const node = new Node();
    node.notice(A, "nodeStopping");
    node.watch.onSignedMessage(A);
    node.pass(3 * SILENT_AFTER_MS, [B]);
    expect(node.state(A)).toBe("stopped");
    expect(node.notice(A, "nodeStarting")).toBe(true);
    expect([node.state(A), node.redialed]).toEqual(["active", [A]]);
  });

  it("A node without links, or one that was suspended, calls no producer faulty", () => {
    const node = new Node();
    node.links = 0;
    node.pass(10 * SILENT_AFTER_MS);
    node.links = 1;
    node.time.passed += 10 * SILENT_AFTER_MS;
    node.watch.tick();
    expect([node.state(A), node.state(B)]).toEqual(["active", "active"]);
    node.pass(SILENT_AFTER_MS);
    expect([node.state(A), node.state(B)]).toEqual(["silent", "silent"]);
  });

  it("A producer that evidence accuses stays faulty", () => {
    const node = new Node();
    node.watch.markByzantine(A, "two blocks of one height");
    node.notice(A, "nodePresence");
    node.notice(A, "nodeStopping", node.now + 1);
    expect(node.state(A)).toBe("two blocks of one height");
  });
});

describe("Notices of producers", () => {
  it("A repeated, old or misdated notice is ignored as a replay", () => {
    const node = new Node();
    expect(node.notice(A, "nodePresence")).toBe(true);
    expect(node.notice(A, "nodePresence")).toBe(false);
    const at = node.now;
    node.pass(2 * SILENT_AFTER_MS, [B]);
    expect([node.notice(A, "nodePresence", at), node.state(A)]).toEqual([false, "silent"]);
    expect(node.notice(A, "nodePresence", node.now - NOTICE_SKEW_MAX_MS - 1)).toBe(false);
    expect(node.notice(A, "nodePresence", node.now + NOTICE_SKEW_MAX_MS + 1)).toBe(false);
    expect(node.notice(FOLLOWER, "nodePresence")).toBe(false);
    expect([node.state(A), node.state(FOLLOWER)]).toEqual(["silent", undefined]);
  });

  it("A producer whose clock was wrong at its start is heard again when the common time is known", () => {
    const [node, other] = [new Node(), new Node(A)];
    const hourMs = 3_600_000;
    // The other one's clock was an hour ahead at its start, and it has not heard a majority yet; nor has this node.
    other.time.aheadMs = hourMs;
    other.watch.onPeerUp();
    node.time.isKnown = false;
    const hear = (): boolean[] => other.said.splice(0).map(([kind, at]) => node.notice(A, kind, at));
    expect(hear()).toEqual([true]);
    node.time.isKnown = true;
    other.time.aheadMs = 0;
    other.pass(2 * PRESENCE_INTERVAL_MS);
    expect(hear()).toEqual([true, true]);
    expect(node.notice(A, "nodePresence", node.now + hourMs)).toBe(false);
    expect(node.watch.listStates().find(({ key }) => key === A)?.heardAt).toBe(node.now);
  });

  it("A new producer has ten seconds to be heard, and a former one is not watched", () => {
    const node = new Node();
    node.pass(2 * SILENT_AFTER_MS, [B]);
    expect([node.state(A), node.state(B)]).toEqual(["silent", "active"]);
    node.sets.members = [SELF, B, FOLLOWER];
    node.watch.onProducersChanged();
    expect([node.state(A), node.state(B), node.state(FOLLOWER)]).toEqual([undefined, "active", "active"]);
    node.pass(SILENT_AFTER_MS, [B]);
    expect(node.state(FOLLOWER)).toBe("silent");
    expect([node.notice(FOLLOWER, "nodePresence"), node.notice(A, "nodePresence")]).toEqual([true, false]);
  });

  it("A node sends notices only while it is a producer", () => {
    const node = new Node(FOLLOWER);
    node.pass(PRESENCE_INTERVAL_MS);
    node.sets.members = [A, B, FOLLOWER];
    node.watch.onProducersChanged();
    node.pass(SILENCE_CHECK_INTERVAL_MS);
    expect(node.said.splice(0).map(([kind]) => kind)).toEqual(["nodePresence"]);
    node.sets.members = [A, B];
    node.watch.onProducersChanged();
    node.pass(60_000);
    expect(node.said).toEqual([]);
  });

  it("A producer announces its start on new links, its presence regularly, and its stop once", () => {
    const node = new Node();
    for (let i = 0; i < 5; i++) node.watch.onPeerUp();
    expect(node.said.splice(0)).toEqual([["nodeStarting", START_TIME]]);
    node.pass(4 * PRESENCE_INTERVAL_MS);
    expect(node.said.splice(0).map(([kind]) => kind)).toEqual(Array(4).fill("nodePresence"));
    node.watch.onPeerUp();
    node.watch.announceStop();
    node.watch.announceStop();
    node.pass(60_000);
    expect(node.said.map(([kind]) => kind)).toEqual(["nodeStopping"]);
    const follower = new Node(FOLLOWER);
    follower.watch.onPeerUp();
    follower.pass(60_000);
    follower.watch.announceStop();
    expect(follower.said).toEqual([]);
  });
});
