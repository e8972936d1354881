/** Producers that are not neighbours and reach each other through other nodes. */
import { describe, expect, it } from "vitest";
import { SeededRandom } from "../../../../tools/sim/world/seededRandom.ts";
import { advertiseFalseRoutes } from "../../../../tools/sim/byzantine/hostileNodes.ts";
import { assertNoRoutingLoop } from "../../../../tools/sim/oracles/links.ts";
import { NO_FAULTS } from "../../../../tools/sim/faultProfiles.ts";
import { Cluster, type ClusterOptions } from "../../../../tools/sim/scenarios/cluster.ts";
import { TOPOLOGIES, buildTopology } from "../../../../tools/sim/world/topologies.ts";

type Edge = readonly [number, number];

function wiredBy(...edges: readonly Edge[]): ClusterOptions {
  const names = new Set(edges.map(([a, b]) => `${Math.min(a, b)}-${Math.max(a, b)}`));
  return { wired: (a, b) => names.has(`${Math.min(a, b)}-${Math.max(a, b)}`) };
}

/** Checks after each step of each node that no route has a loop. */
function watched(cluster: Cluster): Cluster {
  const { simulation } = cluster;
  const routers = {
    nodes: simulation.nodes,
    indexOf: (key: string) => simulation.indexOf(key),
    isLinked: (a: number, b: number) => simulation.network.isLinked(a, b),
  };
  simulation.listeners.push({ onStep: () => assertNoRoutingLoop(routers) });
  return cluster;
}

/** Longest round trip over a link without faults, in ms. */
const ROUND_TRIP_MS = 2 * 1.2;
/** Longest time that a request for a newer sequence number waits at each end, in ms. */
const TURN_MS = 200;

/**
 * Expects that each node has a route to each producer soon after all links are up: within three round trips over the
 * longest possible line, and two waits of requests.
 */
function converges(cluster: Cluster): void {
  const { nodes, network } = cluster.simulation;
  cluster.runUntil("all links are up", () => network.areAllLinksUp(nodes), 5_000);
  cluster.advance(3 * ROUND_TRIP_MS * (nodes.length - 1) + 2 * TURN_MS);
  for (const node of nodes)
    for (const { producer, via } of node.replica.listRoutes())
      expect(via, `way from ${node.index} to ${cluster.simulation.indexOf(producer)}`).toBeDefined();
}

describe("producers that are not neighbours", () => {
  it("A leader behind two followers commits and answers reads, and another one takes over when it dies", () => {
    // The links are 0 - 3 - 4 - 1 and 4 - 2, so that each way between 0 and the other producers goes through both
    // followers.
    const cluster = watched(Cluster.open(3, { followers: 2, ...wiredBy([0, 3], [3, 4], [4, 1], [4, 2]) }));
    for (let i = 0; i < 3; i++) {
      for (const index of cluster.listOtherNodes()) cluster.commit(index, 2);
      for (const index of cluster.listOtherNodes()) cluster.read(index);
      cluster.advance(1_000);
      const { leader } = cluster;
      cluster.crash(leader);
      cluster.awaitLeader(leader);
      cluster.start(leader);
      cluster.advance(3_000);
    }
    expect(cluster.reads).toEqual({ seen: 15, refused: 0 });
    cluster.awaitConvergence();
  });

  it.each(TOPOLOGIES)(
    "On a %s, transactions of all nodes are committed after links have broken and relays have restarted",
    (topology) => {
      const wired = buildTopology(topology, 8, new SeededRandom(3));
      const links = Array.from({ length: 64 }, (_, at) => [at >> 3, at & 7] as const).filter(
        ([a, b]) => a < b && wired(a, b),
      );
      const cluster = watched(Cluster.open(5, { followers: 3, wired }));
      converges(cluster);
      for (const index of cluster.listOtherNodes()) cluster.commit(index);
      for (let i = 0; i < 4; i++) {
        const [a, b] = links[(i * 3) % links.length] as Edge;
        expect(cluster.simulation.network.isLinked(a, b)).toBe(true);
        cluster.simulation.network.breakLink(a, b);
        cluster.crash(5 + (i % 3));
        cluster.advance(500);
        cluster.startAll();
        converges(cluster);
        cluster.advance(2_000);
      }
      for (const index of cluster.listOtherNodes()) cluster.commit(index);
      cluster.awaitConvergence();
    },
  );

  it("Nodes route around a relay whose machine died before its pings time out", () => {
    // Node 0 reaches 1 and 2 through either of two followers.
    const cluster = watched(
      Cluster.open(3, {
        followers: 2,
        faults: { ...NO_FAULTS, pingTimeoutMs: 20_000 },
        ...wiredBy([0, 3], [3, 1], [0, 4], [4, 1], [1, 2]),
      }),
    );
    cluster.advance(1_000);
    const used = (from: number, to: number): number | undefined => {
      const route = cluster
        .node(from)
        .replica.listRoutes()
        .find(({ producer }) => producer === cluster.node(to).key);
      return route?.via === undefined ? undefined : cluster.simulation.indexOf(route.via);
    };
    const relay = used(0, 1) as number;
    cluster.crash(relay, true);
    cluster.runUntil("the other way is taken", () => used(0, 1) === 7 - relay && used(1, 0) === 7 - relay, 2_500);
    cluster.awaitLeader();
    for (const index of [0, 1, 2]) cluster.commit(index);
    cluster.start(relay);
    cluster.awaitConvergence();
  });

  it("When the link between two groups breaks, the larger group goes on, and the smaller one catches up later", () => {
    const edges: Edge[] = [
      [0, 1],
      [1, 2],
      [0, 2],
      [2, 5],
      [5, 3],
      [3, 4],
    ];
    const cluster = watched(Cluster.open(5, { followers: 1, ...wiredBy(...edges) }));
    cluster.commit(4);
    cluster.part([2], [5]);
    // A leader on the smaller side has no quorum and gives up.
    cluster.advance(15_000);
    expect(cluster.leader).toBeLessThan(3);
    cluster.commit(0, 3);
    cluster.heal();
    cluster.awaitConvergence();
    cluster.commit(4);
  });

  it("In a random network of fifty nodes, each node reaches each producer, and a transaction is committed", () => {
    const wired = buildTopology("random", 50, new SeededRandom(5));
    const cluster = Cluster.open(7, { followers: 43, wired });
    cluster.advance(1_000);
    for (const { replica } of cluster.simulation.nodes)
      for (const route of replica.listRoutes()) expect(route.via).toBeDefined();
    cluster.commit(49);
    cluster.awaitConvergence();
  });
});

describe.each(["raft", "vsr", "bft"] as const)("a follower that attracts messages and drops them (%s)", (engine) => {
  const ring: Edge[] = Array.from({ length: 7 }, (_, at) => [at, (at + 1) % 7]);
  const mesh: Edge[] = Array.from({ length: 49 }, (_, at) => [at % 7, Math.floor(at / 7)] as Edge).filter(
    ([a, b]) => a < b,
  );

  it.each([
    ["linked with each other", mesh],
    ["in a ring", ring],
  ])("It does not stop producers that are %s", (_, edges) => {
    const byzantine = 7;
    const toByzantine = Array.from({ length: 7 }, (__, at): Edge => [at, byzantine]);
    const cluster = Cluster.closed(7, { engine, followers: 1, ...wiredBy(...edges, ...toByzantine) });
    const { key } = cluster.node(byzantine);
    cluster.interceptFrames(byzantine, (lane, parts) =>
      lane === "chain" ? [parts] : advertiseFalseRoutes(key, parts),
    );
    // The producers know the Byzantine node before they know each other.
    cluster.start(byzantine);
    cluster.startAll();
    cluster.awaitLeader();
    for (let index = 0; index < 7; index++) cluster.commit(index);
    const { leader } = cluster;
    cluster.crash(leader);
    cluster.commit((leader + 3) % 7);
  });
});

it("A halted node has no routes, so the old ones form no loop with those of a neighbour that restarts", () => {
  const [producer, relay, halted, end] = [0, 1, 2, 3] as const;
  let differs = false;
  const cluster = Cluster.closed(1, {
    followers: 3,
    ...wiredBy([producer, relay], [relay, halted], [halted, end], [relay, end]),
    differingResults: (node) => (differs && node === halted ? "another result" : undefined),
  });
  const hops = (index: number) =>
    cluster
      .node(index)
      .replica.listRoutes()
      .map(({ via }) => via);
  cluster.startAll();
  cluster.part([relay], [end]);
  cluster.awaitLeader();
  cluster.advance(7_000);
  expect(hops(end)).toEqual([cluster.node(halted).key]);
  differs = true;
  cluster.commit(producer);
  cluster.advance(500);
  expect([cluster.status(halted).engine.status, hops(halted)]).toEqual(["halted", []]);
  // The relay has forgotten its routes and hears of one from the last node, which leads by the halted node.
  cluster.crash(relay);
  cluster.part([producer], [relay]);
  cluster.join([relay], [end]);
  cluster.start(relay);
  cluster.advance(12_000);
});
