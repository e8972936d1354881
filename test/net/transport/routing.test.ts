/**
 * Routing between nodes (docs/design/network.md, "Routes"; RFC 8966): there are never loops, and routes to all producers
 * appear in bounded time.
 */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { createSeededRandom } from "../../../base/random.ts";
import { HOP_COST_MS } from "../../../net/transport/constants.ts";
import { cases } from "../../fixtures/cases.ts";
import { type LinkFaults, RoutingNetwork } from "./routingNetwork.ts";

const DELAY_MS = 5;
const STEADY: LinkFaults = { delayMs: [DELAY_MS, DELAY_MS], loss: 0 };
const WILD: LinkFaults = { delayMs: [1, 400], loss: 0.2 };
/** Longest wait of requests for a newer seqno, in ms, if no message is lost: one turn at each end. */
const TURNS_MS = 2 * 200;

type Edge = readonly [number, number];

const line = (n: number): Edge[] => Array.from({ length: n - 1 }, (_, i) => [i, i + 1]);
const ring = (n: number): Edge[] => [...line(n), [0, n - 1]];
const star = (n: number): Edge[] => Array.from({ length: n - 1 }, (_, i) => [0, i + 1]);
const tree = (n: number): Edge[] => Array.from({ length: n - 1 }, (_, i) => [Math.floor(i / 2), i + 1]);
const mesh = (n: number): Edge[] =>
  Array.from({ length: n }, (_, b) => line(b + 1).map(([a]) => [a, b] as Edge)).flat();

/** The large tree takes most of the time of this file. */
const TREE_NODES = Math.max(7, cases(31));

function build(nodes: number, producers: number, edges: readonly Edge[], faults = STEADY, seed = 1): RoutingNetwork {
  const network = new RoutingNetwork(nodes, producers, faults, createSeededRandom(seed));
  for (const [a, b] of edges) network.link(a, b);
  return network;
}

/** Largest distance between two nodes, in hops. */
function diameter(network: RoutingNetwork): number {
  let most = 0;
  for (let a = 0; a < network.keys.length; a++)
    for (let b = 0; b < a; b++) most = Math.max(most, network.distance(a, b) ?? 0);
  return most;
}

/**
 * Longest time that convergence may take after the last change: some round trips of the longest way, and the turns of
 * requests.
 */
function boundMs(network: RoutingNetwork): number {
  return 3 * 2 * DELAY_MS * diameter(network) + TURNS_MS;
}

describe("routes to all producers", () => {
  it.each([
    ["line", 12, line(12)],
    ["ring", 12, ring(12)],
    ["star", 12, star(12)],
    ["tree", TREE_NODES, tree(TREE_NODES)],
    ["mesh", 8, mesh(8)],
    [
      "two clusters with one bridge",
      10,
      [...mesh(5), ...mesh(5).map(([a, b]): Edge => [a + 5, b + 5]), [4, 5] as Edge],
    ],
  ])("In a network of the form %s, the shortest routes are found within one round trip", (_, nodes, edges) => {
    const network = build(nodes, nodes, edges);
    network.advance(2 * DELAY_MS * diameter(network));
    expect(network.unreached).toEqual([]);
    for (let from = 0; from < nodes; from++)
      for (let to = 0; to < nodes; to++)
        if (from !== to) expect(network.hops(from, to)).toBe(network.distance(from, to));
  });

  it("A follower relays messages, but is not a destination", () => {
    const network = build(3, 1, line(3));
    network.advance(100);
    expect([network.hops(2, 0), network.router(0).findNextHop(network.keys[2] as string)]).toEqual([2, undefined]);
  });

  it("A node becomes a destination when it joins the producers, and stops when it leaves them", () => {
    const network = build(4, 2, line(4));
    network.advance(100);
    expect(network.hops(0, 3)).toBeUndefined();
    network.changeProducers([1, 2, 3]);
    network.advance(100);
    expect([network.hops(0, 3), network.hops(0, 2)]).toEqual([3, 2]);
    network.advance(60_000);
    expect([network.hops(3, 0), network.router(3).sizes.routes]).toEqual([undefined, 2]);
    network.changeProducers([0, 3]);
    network.advance(100);
    expect([network.hops(3, 0), network.hops(0, 3)]).toEqual([3, 3]);
  });

  it("A node that becomes a producer by a block announces itself", () => {
    const network = build(4, 2, line(4));
    network.advance(100);
    network.changeProducers([1, 2, 3], false);
    network.advance(100);
    expect(network.hops(0, 3)).toBe(3);
  });

  it("A route is replaced only by one that is clearly better", () => {
    // Node 0 reaches 3 over 1 or 2.
    const network = build(4, 4, [...line(3), [1, 3], [2, 3]]);
    network.unlink(1, 2);
    network.link(0, 2);
    const viaTwo = () => network.router(0).findNextHop(network.keys[3] as string) === network.keys[2];
    for (const [a, b] of [
      [0, 1],
      [1, 3],
      [2, 3],
    ] as const) {
      network.measured(a, b, 100);
      network.measured(b, a, 100);
    }
    network.advance(10_000);
    expect(viaTwo()).toBe(false);
    // Each link costs 150 ms in addition, so the way over 1 costs 500 ms.
    network.measured(0, 2, 10);
    network.advance(10_000);
    expect(viaTwo()).toBe(false);
    network.measured(0, 1, 160);
    network.advance(10_000);
    expect(viaTwo()).toBe(true);
  });
});

describe("after the last change of the network", () => {
  it.each([...Array(cases(10)).keys()])(
    "All routes are found again within the time limit if nothing is lost: seed %i",
    (seed) => {
      const random = createSeededRandom(seed);
      const nodes = 6 + Math.floor(random.next() * 14);
      const edges = [...tree(nodes), ...randomEdges(nodes, nodes, random)];
      const network = build(nodes, Math.min(nodes, 7), edges, STEADY, seed);
      network.advance(5_000);
      for (let i = 0; i < 30; i++) {
        flip(network, edges, random);
        network.advance(random.next() * 60);
      }
      network.advance(boundMs(network));
      expect(network.unreached).toEqual([]);
    },
  );

  it("All routes are found again within some update periods if messages are lost or late", async () => {
    await fc.assert(
      fc.property(fc.nat(), (seed) => {
        const random = createSeededRandom(seed);
        const nodes = 3 + Math.floor(random.next() * 8);
        const edges = [...tree(nodes), ...randomEdges(nodes, nodes, random)];
        const network = build(nodes, Math.min(nodes, 4), edges, WILD, seed);
        for (let i = 0; i < 25; i++) {
          flip(network, edges, random);
          network.advance(random.next() * 1_500);
        }
        // A fifth of all messages is lost, so that convergence depends on luck. 12 periods make it practically certain.
        let periods = 0;
        for (; network.unreached.length > 0 && periods < 12; periods++) network.advance(5_000);
        expect(network.unreached).toEqual([]);
      }),
      { numRuns: cases(40) },
    );
  });
});

describe("periodic updates", () => {
  const PERIOD_MS = 5_000;

  it("The bytes on a link do not grow with the producers", () => {
    const [few, many] = [3, 7].map((nodes) => {
      const network = build(nodes, nodes, mesh(nodes));
      network.advance(1_000);
      network.bytes = 0;
      network.advance(4 * PERIOD_MS);
      return network.bytes / mesh(nodes).length;
    });
    expect(many).toBe(few);
  });

  it("A small change of a metric costs no request for all routes", () => {
    const network = build(4, 4, mesh(4));
    network.measured(0, 1, 1);
    network.advance(PERIOD_MS + 1_000);
    network.measured(0, 1, 36);
    network.messages = 0;
    network.advance(PERIOD_MS);
    expect(network.router(2).listCandidateRoutes(network.keys[1])).toContainEqual(
      expect.objectContaining({ route: expect.objectContaining({ via: network.keys[0], metric: HOP_COST_MS + 36 }) }),
    );
    expect(network.messages).toBe(2 * mesh(4).length);
  });

  it.each([[[]], [[1, 4]]])("Routes outlast their expiry in a line where nodes %j know no digests", (old) => {
    const network = build(5, 2, line(5));
    for (const index of old) network.oldNodes.add(index);
    network.advance(8 * PERIOD_MS);
    expect(network.unreached).toEqual([]);
    expect(network.lost).toEqual([]);
  });

  it("A lost announcement is repaired within a period", () => {
    const network = build(4, 4, [...line(2), [2, 3]]);
    network.advance(1_000);
    network.isMute = true;
    network.link(1, 2);
    network.isMute = false;
    network.advance(PERIOD_MS);
    expect(network.unreached).toEqual([]);
  });

  it("A route whose retractions are all lost is not renewed by later digests", () => {
    const network = build(3, 3, line(3));
    network.advance(1_000);
    network.dropsRetractions = true;
    network.unlink(1, 2);
    network.advance(5 * PERIOD_MS);
    expect(network.router(0).getRoute(network.keys[2])).toBeUndefined();
    expect(network.hops(0, 1)).toBe(1);
  });
});

describe("destinations are the producers of the configuration", () => {
  it("Routes to other nodes are ignored, even with a valid signature", () => {
    const network = new RoutingNetwork(3, 1, STEADY, createSeededRandom(1));
    for (const [a, b] of line(3)) network.link(a, b);
    network.advance(1_000);
    const [, relay, follower] = network.keys as [string, string, string];
    const router = network.router(1);
    const seqno = 1n << 60n;
    const signed = { producer: follower, seqno, signature: new Uint8Array(64) };
    const before = network.messages;
    for (const message of [
      { kind: "updates", updates: [{ producer: follower, route: { ...signed, metric: 0 } }] },
      { kind: "seqnoRequest", request: { ...signed, hops: 3 } },
      { kind: "routeRequest", producer: follower },
    ] as const) {
      // The signature is not checked, because the route would not be used.
      expect(router.listUnverifiedSeqnos(message)).toEqual([]);
      router.onMessage(follower, message);
      router.flushUpdates();
    }
    network.advance(1_000);
    expect(network.messages).toBe(before);
    expect([router.listCandidateRoutes(follower), network.router(0).findNextHop(follower)]).toEqual([[], undefined]);
    expect(network.router(0).findNextHop(relay)).toBe(relay);
  });
});

describe("lost producers", () => {
  it("A lost producer is known to be lost at once, without counting to infinity", () => {
    const network = build(8, 8, ring(8));
    network.advance(1_000);
    network.unlink(0, 1);
    network.unlink(0, 7);
    const before = network.messages;
    network.advance(2 * DELAY_MS * 8 + TURNS_MS);
    for (let from = 1; from < 8; from++)
      expect(network.router(from).findNextHop(network.keys[0] as string)).toBeUndefined();
    // Each node retracts its route once, and sends a few requests for a newer seqno or a route.
    expect(network.messages - before).toBeLessThan(8 * 16);
    // The two neighbours of the lost producer know the loss from their own links.
    expect(network.lost.filter((key) => key === network.keys[0]).length).toBe(5);
  });

  it("A producer is found again after its restart, even if its clock was set back", () => {
    const network = build(4, 4, line(4));
    network.advance(1_000);
    network.clockOffset = (index) => (index === 0 ? -900_000 : 0);
    network.restart(0);
    network.advance(300);
    network.link(0, 1);
    network.advance(2 * 2 * DELAY_MS * 4 + TURNS_MS);
    expect(network.unreached).toEqual([]);
    const seqno = network.router(3).getRoute(network.keys[0] as string)?.seqno as bigint;
    // The new seqno is one above the last signed one, because the clock is behind.
    expect(seqno).toBe((1_000_000n << 16n) + 1n);
  });

  it("The counter of a producer continues above 16 bits", () => {
    const network = build(2, 2, []);
    const own = network.router(0);
    const [self] = network.keys as [string];
    network.link(0, 1);
    network.advance(100);
    let known = network.router(1).getRoute(self) as NonNullable<ReturnType<typeof own.getRoute>>;
    for (let i = 0; i < 3; i++) {
      const { seqno, signature } = known;
      own.onMessage(network.keys[1] as string, {
        kind: "seqnoRequest",
        request: { producer: self, seqno, signature, hops: 1 },
      });
      own.flushUpdates();
      network.advance(1_000);
      known = network.router(1).getRoute(self) as typeof known;
      expect(known.seqno).toBe(seqno + 1n);
    }
  });
});

describe("requests for a newer seqno", () => {
  it("Requests are answered at a limited rate, and the newest one waits", () => {
    const network = build(2, 2, line(2));
    network.advance(1_000);
    const [self, peer] = network.keys as [string, string];
    const seqnoHere = (): bigint => network.router(1).getRoute(self)?.seqno as bigint;
    const ask = (): void => {
      const { seqno, signature } = network.router(1).getRoute(self) as NonNullable<
        ReturnType<(typeof own)["getRoute"]>
      >;
      own.onMessage(peer, { kind: "seqnoRequest", request: { producer: self, seqno, signature, hops: 3 } });
      own.flushUpdates();
    };
    const own = network.router(0);
    const first = seqnoHere();
    ask();
    network.advance(2 * DELAY_MS);
    expect(seqnoHere()).toBe(first + 1n);
    ask();
    network.advance(2 * DELAY_MS);
    expect(seqnoHere()).toBe(first + 1n);
    network.advance(200);
    expect(seqnoHere()).toBe(first + 2n);
  });

  it("A request with an old seqno is answered with the newer one", () => {
    const network = build(3, 3, line(3));
    network.advance(1_000);
    const [self, relay] = network.keys as [string, string];
    const { seqno, signature } = network.router(1).getRoute(self) as NonNullable<
      ReturnType<RoutingNetwork["router"]> extends { route: (k: string) => infer R } ? R : never
    >;
    network.router(0).onMessage(relay, {
      kind: "seqnoRequest",
      request: { producer: self, seqno: seqno - 1n, signature, hops: 3 },
    });
    network.router(0).flushUpdates();
    network.advance(1_000);
    expect(network.router(2).getRoute(self)?.seqno).toBe(seqno);
  });
});

function randomEdges(nodes: number, count: number, random: { next(): number }): Edge[] {
  return Array.from({ length: count }, () => {
    const a = Math.floor(random.next() * nodes);
    const b = Math.floor(random.next() * nodes);
    return [Math.min(a, b), Math.max(a, b)] as Edge;
  }).filter(([a, b]) => a !== b);
}

/** Makes one random change: a link appears, disappears or is measured, or a node restarts. */
function flip(network: RoutingNetwork, edges: readonly Edge[], random: { next(): number }): void {
  const [a, b] = edges[Math.floor(random.next() * edges.length)] as Edge;
  const what = random.next();
  if (what < 0.15) network.restart(a);
  else if (network.isLinked(a, b)) {
    if (what < 0.4) {
      const ms = Math.floor(random.next() * 200);
      network.measured(a, b, ms);
      network.measured(b, a, ms);
    } else network.unlink(a, b);
  } else network.link(a, b);
}
