/** Links of a producer to followers: which followers are sent away, and what they do then. */
import { beforeEach, describe, expect, it } from "vitest";
import { AddressBook } from "../../../net/transport/addressBook.ts";
import {
  FOLLOWER_LINKS_MIN,
  NEW_FOLLOWER_LINKS_MAX,
  EVICTED_FOLLOWERS_MAX,
  FOLLOWER_GRACE_MS,
} from "../../../net/transport/constants.ts";
import { FollowerLinkLimiter } from "../../../net/transport/followerLinkLimiter.ts";
import { OutboundPeerSelector } from "../../../net/transport/outboundPeerSelector.ts";
import { createSeededRandom } from "../../../base/random.ts";

const PRODUCERS = ["p0", "p1", "p2"];
const random = () => createSeededRandom(5);

describe("links of a producer to followers", () => {
  let now, links, sentAway, knowsOthers, self, producer;
  const open = (over = {}) => {
    now = 0;
    links = new Map();
    sentAway = [];
    knowsOthers = true;
    self = "p0";
    producer = new FollowerLinkLimiter({
      get self() {
        return self;
      },
      random: random(),
      enough: 4,
      maxPeers: 64,
      links,
      now: () => now,
      listProducers: () => PRODUCERS,
      hasOtherPeers: () => knowsOthers,
      evict: (follower) => {
        sentAway.push(follower);
        links.delete(follower);
      },
      ...over,
    });
  };
  const up = (...nodes) => nodes.forEach((node) => links.set(node, { outbound: false, since: now }));
  const names = (count, from = 0) => Array.from({ length: count }, (_, i) => `f${from + i}`);
  const look = (times = 100) => {
    for (let i = 0; i < times; i++) producer.evictSurplus();
  };
  beforeEach(() => open());

  it("Followers may stay for a while, and then surplus ones are sent away a few at a time", () => {
    up("p1", "p2", ...names(20));
    now = FOLLOWER_GRACE_MS - 1;
    look();
    expect(sentAway).toEqual([]);
    now++;
    look(1);
    expect(sentAway).toHaveLength(2);
    look();
    expect([...links.keys()].slice(0, 2)).toEqual(["p1", "p2"]);
    expect(links.size).toBe(2 + 4);
  });

  it.each([
    ["the producer dialed them", () => names(20).forEach((node) => links.set(node, { outbound: true, since: now }))],
    ["they know no other nodes", () => void (knowsOthers = false)],
    ["this node is a follower itself", () => void (self = "f99")],
  ])("No follower is sent away if %s", (_name, change) => {
    up(...names(20));
    change();
    now = 10 * FOLLOWER_GRACE_MS;
    look();
    expect(sentAway).toEqual([]);
  });

  it("A follower that returns may stay twice as long each time", () => {
    open({ enough: 1 });
    links.set("f1", { outbound: true, since: 0 });
    for (const stays of [1, 2, 4, 8, 16]) {
      up("f0");
      now += stays * FOLLOWER_GRACE_MS - 1;
      look();
      expect(links.has("f0")).toBe(true);
      now++;
      look();
      expect(links.has("f0")).toBe(false);
    }
  });

  it("Links stay free for other producers, and for new followers", () => {
    open({ maxPeers: 16 * NEW_FOLLOWER_LINKS_MAX });
    up("p1", ...names(16 * NEW_FOLLOWER_LINKS_MAX - 2));
    expect([producer.countReservedLinks("p2"), producer.countReservedLinks("new")]).toEqual([0, 1]);
    // Followers that know no other nodes are sent away too if links run out.
    knowsOthers = false;
    now = FOLLOWER_GRACE_MS;
    look();
    expect(sentAway).toHaveLength(NEW_FOLLOWER_LINKS_MAX);
    expect([producer.countReservedLinks(sentAway[0]), producer.countReservedLinks("new")]).toEqual([
      1 + NEW_FOLLOWER_LINKS_MAX,
      1,
    ]);
  });

  it("Followers can use half of the links if there are few", () => {
    open({ maxPeers: 2 });
    expect(producer.countReservedLinks("f0")).toBe(1);
  });

  it("The number of remembered followers is bounded", () => {
    open({ enough: 1 });
    links.set("own", { outbound: true, since: 0 });
    for (const follower of names(EVICTED_FOLLOWERS_MAX + 1)) {
      up(follower);
      now += FOLLOWER_GRACE_MS;
      look(1);
    }
    expect(producer.size).toBe(EVICTED_FOLLOWERS_MAX);
    up("p1", "p2");
    expect([producer.countReservedLinks("f0"), producer.countReservedLinks("f1")]).toEqual([0, NEW_FOLLOWER_LINKS_MAX]);
  });
});

describe("a follower that a producer has sent away", () => {
  let producers, hears, out, told;
  const others = Array.from({ length: FOLLOWER_LINKS_MIN }, (_, i) => `f${i}`);
  beforeEach(() => {
    producers = ["p0", "p1"];
    hears = true;
    told = [];
    const now = () => 0;
    out = new OutboundPeerSelector({
      self: "f99",
      book: new AddressBook({ self: "f99", now, getClusterTime: now, isProtected: () => true }, []),
      random: random(),
      wanted: 8,
      now,
      dial: () => undefined,
      stopDialing: () => undefined,
      isProducer: (node) => producers.includes(node),
      canReachProducers: () => hears,
      suspendDialing: (producer) => told.push(["spare", producer]),
      resumeDialing: (producer) => told.push(["seek", producer]),
    });
    for (const other of others) out.onPeerUp(other, true);
  });

  it("The follower dials the producer again when it loses a link that it needs", () => {
    out.onEvictedByProducer("p0");
    out.chooseDialTargets();
    expect(told).toEqual([["spare", "p0"]]);
    out.onPeerDown("f0");
    out.chooseDialTargets();
    out.chooseDialTargets();
    expect(told).toEqual([
      ["spare", "p0"],
      ["seek", "p0"],
    ]);
  });

  it("The follower dials the producer again when it hears no producer for more than a moment", () => {
    out.onEvictedByProducer("p0");
    for (const heard of [false, true, false]) {
      hears = heard;
      out.chooseDialTargets();
    }
    expect(told).toEqual([["spare", "p0"]]);
    out.chooseDialTargets();
    expect(told.at(-1)).toEqual(["seek", "p0"]);
  });

  it("The follower dials the producer again when it becomes a producer itself", () => {
    out.onEvictedByProducer("p0");
    producers.push("f99");
    out.chooseDialTargets();
    expect(told.at(-1)).toEqual(["seek", "p0"]);
  });

  it("The follower forgets the producer when that is not a producer any more", () => {
    out.onEvictedByProducer("p0");
    out.onEvictedByProducer("p1");
    producers = ["p1"];
    hears = false;
    out.chooseDialTargets();
    out.chooseDialTargets();
    expect(told.slice(2)).toEqual([["seek", "p1"]]);
    expect(out.spared).toBe(0);
  });

  it("The follower continues to dial the producer if it has too few other links", () => {
    out.onPeerDown("f0");
    out.onEvictedByProducer("p0");
    expect(told).toEqual([]);
  });
});
