/** Under BFT a Byzantine neighbour cannot use an honest node's relaying, routing or sync against it. */
import { describe, expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { INCLUSION_MS } from "../../../../consensus/bft/guarantees.ts";
import { decodeSyncMessage, encodeHello, encodeReadIndex } from "../../../../consensus/messages.ts";
import { REQUESTS_A_SECOND, REQUESTS_AT_ONCE } from "../../../../consensus/replica/constants.ts";
import { encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { attract } from "../../../../tools/sim/byzantine/hostile.ts";
import { toolkitOf, openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";

describe("Byzantine followers", () => {
  it("They cannot get a producer throttled by making it relay their requests", () => {
    const cluster = openBftCluster(4, { followers: 2 });
    const [relay, next] = [1, 2];
    const peers = [4, 5].map((index) => cluster.scriptPeer(index));
    for (const peer of peers) peer.connect(relay);
    // Each stays below the rate, and together they exceed it for a second: a flood counts by its duration.
    for (let ms = 0; ms <= 1_000; ms += 10) {
      for (const peer of peers) {
        const envelope = { source: peer.key, destinations: [cluster.node(next).key], ttl: 2, broadcast: false };
        const frame = concatBytes(...encodeEnvelope(envelope, encodeReadIndex(1)));
        const count = 0.6 * (ms === 0 ? REQUESTS_AT_ONCE : REQUESTS_A_SECOND / 100);
        for (let i = 0; i < count; i++) peer.say(relay, "urgent", frame);
      }
      cluster.advance(10);
    }
    expect(cluster.status(next).peers.filter(({ slowed }) => slowed)).toEqual([]);
  });

  it("One cannot part producers that are each behind an honest follower, by attracting their routes", () => {
    const byzantine = 8;
    const wired = (a: number, b: number): boolean => Math.min(a, b) >= 4 || Math.abs(a - b) === 4;
    const cluster = openBftCluster(4, { followers: 5, wired });
    const { key } = cluster.node(byzantine);
    cluster.intercept(byzantine, (lane, parts) => (lane === "chain" ? [parts] : attract(key, parts)));
    // The routes of the Byzantine follower come first.
    for (const index of [4, 5]) cluster.crash(index);
    cluster.advance(1_000);
    for (const index of [4, 5]) cluster.start(index);
    cluster.advance(8_000);
    const id = cluster.write(0, "around");
    cluster.until("the write commits", () => cluster.placeOf(id) !== undefined, INCLUSION_MS);
  });

  it("One cannot stop a follower that has just started by claiming to be far ahead, again and again", () => {
    const cluster = openBftCluster(4, { followers: 2 });
    const victim = 4;
    cluster.commit(victim);
    cluster.advance(2_000);
    cluster.crash(victim);
    cluster.start(victim);
    cluster.advance(5_000);
    const peer = cluster.scriptPeer(5);
    peer.connect(victim);
    let seq = 0;
    const hello = ({ view, height, id }: { view: number; height: number; id: string }): void => {
      const heard = peer.heard.flatMap(({ lane, frame }) => (lane === "chain" ? [decodeSyncMessage(frame)] : []));
      const echo = Math.max(
        0,
        ...heard.map((each) => (each.ok && each.value.kind === "hello" ? each.value.hello.seq : 0)),
      );
      const head = { view, height, id };
      peer.say(victim, "chain", encodeHello({ seq: ++seq, echo, head, certified: head, locator: [{ height, id }] }));
    };
    const level = cluster.head(victim);
    for (let second = 0; second < 3; second++) {
      hello(level);
      hello({ view: 1_000, height: 100_000, id: "a".repeat(64) });
      if (second === 2) cluster.write(victim, "meanwhile");
      cluster.advance(1_000);
    }
    expect(cluster.height(victim)).toBeGreaterThan(level.height);
  });
});

it("A Byzantine producer cannot get an honest one blamed by having it relay its own messages in another name", () => {
  const cluster = openBftCluster(4);
  const [byzantine, relay, next] = [3, 1, 2];
  const peer = cluster.scriptPeer(byzantine);
  peer.connect(relay);
  const summary = toolkitOf(cluster, relay).signed({ kind: "summary", content: { view: 1, irreversibleHeight: 0 } });
  const envelope = { source: peer.key, destinations: [cluster.node(next).key], ttl: 2, broadcast: false };
  peer.say(relay, "urgent", concatBytes(...encodeEnvelope(envelope, summary)));
  cluster.advance(200);
  expect([relay, next].map((index) => cluster.status(index).faults["refusedMessage"])).toEqual([1, 0]);
});
