/** Under BFT a Byzantine neighbour cannot use an honest node's relaying, routing or sync against it. */
import { describe, expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { INCLUSION_MAX_MS } from "../../../../consensus/bft/guarantees.ts";
import { SYNC_MESSAGES } from "../../../../consensus/sync/messages.ts";
import { encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { advertiseFalseRoutes } from "../../../../tools/sim/byzantine/hostileNodes.ts";
import { createByzantineToolkit, openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { FAR_AHEAD, sayHello } from "./falseHellos.ts";

describe("Byzantine followers", () => {
  it.each(["4,5", "4,6", "4,5,6"])(
    "One cannot part producers behind honest followers, by attracting their routes while %s restart",
    (down) => {
      const restarting = down.split(",").map(Number);
      const byzantine = 8;
      const wired = (a: number, b: number): boolean => Math.min(a, b) >= 4 || Math.abs(a - b) === 4;
      const cluster = openBftCluster(4, { followers: 5, wired });
      const { key } = cluster.node(byzantine);
      cluster.interceptFrames(byzantine, (lane, parts) =>
        lane === "chain" ? [parts] : advertiseFalseRoutes(key, parts),
      );
      // The routes of the Byzantine follower come first.
      for (const index of restarting) cluster.crash(index);
      cluster.advance(1_000);
      for (const index of restarting) cluster.start(index);
      cluster.advance(8_000);
      const id = cluster.write(0, "around");
      cluster.runUntil("the write commits", () => cluster.findTransactionPosition(id) !== undefined, INCLUSION_MAX_MS);
    },
  );

  it("One cannot stop a follower that has just started by claiming to be far ahead, again and again", () => {
    const cluster = openBftCluster(4, { followers: 2 });
    const victim = 4;
    cluster.commit(victim);
    cluster.advance(2_000);
    cluster.crash(victim);
    cluster.start(victim);
    cluster.advance(5_000);
    const peer = cluster.replaceWithScriptedPeer(5);
    peer.connect(victim);
    const level = cluster.head(victim);
    for (let second = 0; second < 3; second++) {
      sayHello(peer, victim, 2 * second + 1, level);
      sayHello(peer, victim, 2 * second + 2, FAR_AHEAD);
      if (second === 2) cluster.write(victim, "meanwhile");
      cluster.advance(1_000);
    }
    expect(cluster.height(victim)).toBeGreaterThan(level.height);
  });

  it.each(["a busy", "an idle"])(
    "They cannot stop a follower of %s chain by proving the next block before it arrives, and keeping it",
    (chain) => {
      const [victim, upstream] = [4, 5];
      const wired = (a: number, b: number): boolean => (a !== victim && b !== victim) || a + b === victim + upstream;
      const cluster = openBftCluster(4, { followers: 5, wired });
      cluster.advance(5_000);
      cluster.crash(victim);
      cluster.start(victim);
      const peers = [6, 7, 8].map((index) => cluster.replaceWithScriptedPeer(index));
      for (const peer of peers) peer.connect(victim);
      // Among equal sources of a range, the oldest link is asked first.
      cluster.simulation.network.breakLink(victim, upstream);
      cluster.advance(5_000);
      if (chain === "a busy") cluster.commit(victim);
      for (const peer of peers) sayHello(peer, victim, 1, FAR_AHEAD);
      cluster.advance(2_500);
      let held: (() => void)[] | undefined = [];
      cluster.interceptFrames(upstream, (lane, parts, to) => {
        if (held === undefined || to !== victim) return [parts];
        held.push(() => cluster.node(upstream).sendFrame(to, lane, parts));
        return [];
      });
      cluster.commit(0);
      const certificate = cluster.node(0).replica.newestCertificate?.bytes as Uint8Array;
      peers[0]?.unicast(victim, "bulk", SYNC_MESSAGES.proofResponse.encode({ steps: [{ certificate }] }));
      cluster.advance(5);
      expect(cluster.node(victim).replica.shownChain?.newest.height).toBe(cluster.height(victim) + 1);
      const late = held;
      held = undefined;
      for (const send of late) send();
      cluster.commit(victim);
    },
  );
});

it("A Byzantine producer cannot get an honest one blamed by having it relay its own messages in another name", () => {
  const cluster = openBftCluster(4);
  const [byzantine, relay, next] = [3, 1, 2];
  const peer = cluster.replaceWithScriptedPeer(byzantine);
  peer.connect(relay);
  const summary = createByzantineToolkit(cluster, relay).signMessage({
    kind: "summary",
    content: { view: 1, irreversibleHeight: 0 },
  });
  const envelope = { source: peer.key, destinations: [cluster.node(next).key], ttl: 2, broadcast: false };
  peer.sendFrame(relay, "urgent", concatBytes(...encodeEnvelope(envelope, summary)));
  cluster.advance(200);
  expect([relay, next].map((index) => cluster.status(index).faults["refusedMessage"])).toEqual([1, 0]);
});
