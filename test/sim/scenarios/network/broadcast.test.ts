/**
 * The broadcast of blocks and certificates along a tree of links (docs/design/network.md, "Broadcast"), and its cost for each
 * block.
 */
import { describe, expect, it } from "vitest";
import { CERTIFICATE_INTERVAL_MS } from "../../../../consensus/sync/stream/certificateBroadcast.ts";
import { LINKS_SETTLE_MS } from "../../../../consensus/sync/constants.ts";
import { measureBroadcast, buildRegularGraph, type BroadcastRow } from "../../../../tools/bench/broadcast.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

type Pairs = readonly (readonly [number, number])[];

const mesh = (nodes: number): Pairs =>
  Array.from({ length: nodes }, (_, a) => Array.from({ length: a }, (_, b) => [b, a] as const)).flat();
/** Node 0 is the only producer, and the only neighbour of every other node. */
const star = (nodes: number): Pairs => Array.from({ length: nodes - 1 }, (_, i) => [0, i + 1] as const);

const run = (nodes: number, producers: number, pairs: Pairs, floods = false, seed = 5): BroadcastRow =>
  measureBroadcast({ nodes, producers, pairs, floods, seed, seconds: 1, transactionBytes: 500 });

/**
 * Largest number of copies of a block that a node may get on average: one of a hundred blocks may cross one link too
 * many.
 */
const COPIES_MAX = 1.01;

describe("broadcast of blocks", () => {
  it.each([
    ["a mesh of four producers", 4, 4, mesh(4)],
    ["followers with links to everybody", 8, 3, mesh(8)],
    ["twelve nodes of four links", 12, 3, buildRegularGraph(12, 4, 3, 2)],
  ])(
    "%s: Each node gets one copy of a block, also soon after the leader crashed and came back",
    { tags: ["release"] },
    (_name, nodes, producers, pairs) => {
      const { stable, afterChange, afterReturn } = run(nodes, producers, pairs, false, 50);
      expect(stable.blocks).toBeGreaterThan(20);
      expect(stable.copiesANode).toBeLessThanOrEqual(COPIES_MAX);
      expect(stable.mostOnALink).toBe(1);
      // The links come up one after the other, and each of them carries some unneeded copies at first. How many depends on
      // the seed: with eight nodes, blocks need 2 to 14 others before them until each goes to every node once.
      expect(afterChange.blocksUntilStable).toBeLessThanOrEqual(15);
      for (const { copiesANode } of [afterChange, afterReturn]) expect(copiesANode).toBeLessThanOrEqual(1.3);
    },
  );

  it("A star has no link to prune", { tags: ["release"] }, () => {
    const simulated = run(6, 1, star(6)).stable;
    expect([simulated.copiesANode, simulated.mostOnALink]).toEqual([1, 1]);
  });

  it(
    "A small mesh commits as fast as with flooding, because the leader's blocks arrive over one or two links",
    { tags: ["release"] },
    () => {
      const [flooded, tree] = [run(4, 4, mesh(4), true), run(4, 4, mesh(4))];
      expect(flooded.stable.copiesANode).toBeGreaterThan(1.9);
      for (const phase of ["stable", "afterChange"] as const) {
        expect(tree[phase].irreversibleMs).toBeLessThanOrEqual(1.1 * flooded[phase].irreversibleMs);
        // Flooding sends a block over all links at once, and two fast links can be a shorter way than a slow one.
        expect(tree[phase].everywhereMs).toBeLessThanOrEqual(1.1 * flooded[phase].everywhereMs + 1);
      }
    },
  );
});

// Certificates when a leader makes one block after the other (docs/design/network.md, "Broadcast").

/** First bytes of a graft and of a prune. */
const TREE_CHANGES = [57, 58];

function commitFor(cluster: Cluster, ms: number): void {
  for (const end = cluster.simulation.nowMs + ms; cluster.simulation.nowMs < end;) cluster.commit(cluster.leader);
}

/** The first blocks find the tree of links, and neighbours exchange more messages until it is stable. */
function settleTree(cluster: Cluster): void {
  commitFor(cluster, 200);
  for (let ms = 0; ms < 2 * LINKS_SETTLE_MS; ms += 100) {
    cluster.advance(100);
    cluster.commit(cluster.leader);
  }
  commitFor(cluster, 100);
}

it.each(["raft", "vsr"])(
  "%s: Every node writes down new certificates again and again, so that it can prove its blocks",
  (engine) => {
    const cluster = Cluster.open(3, { engine, followers: 1 });
    const { simulation } = cluster;
    const newest = new Map();
    const writtenAt = new Map();
    let longestMs = 0;
    settleTree(cluster);
    simulation.listeners.push({
      onStep: ({ index }, _, effects) => {
        for (const effect of effects) {
          if (effect.kind !== "persist" || effect.irreversible === undefined) continue;
          const { irreversible } = effect;
          const height = irreversible.certificate.length > 0 ? irreversible.height : irreversible.below?.height;
          if (height === undefined) continue;
          expect(height).toBeGreaterThan(newest.get(index) ?? 0);
          newest.set(index, height);
          longestMs = Math.max(longestMs, simulation.nowMs - (writtenAt.get(index) ?? simulation.nowMs));
          writtenAt.set(index, simulation.nowMs);
        }
      },
    });
    commitFor(cluster, 15 * CERTIFICATE_INTERVAL_MS);
    expect(newest.size).toBe(4);
    expect(longestMs).toBeLessThan(5 * CERTIFICATE_INTERVAL_MS);
  },
);

it.each([1, 3])("A leader of %i producers that stops stores the certificate of its last block, for backups", (size) => {
  const cluster = Cluster.open(size);
  const { leader } = cluster;
  const node = cluster.node(leader);
  cluster.advance(LINKS_SETTLE_MS + 500);
  cluster.commit(leader);
  cluster.commit(leader);
  const written = [];
  cluster.simulation.listeners.push({
    onStep: (stepped, _, effects) => {
      if (stepped === node) written.push(...effects.filter(({ kind }) => kind === "persist"));
    },
  });
  node.step({ kind: "stopping" });
  const { height, certificate } = written.at(-1).irreversible;
  expect(height).toBe(cluster.height(leader));
  expect(certificate.length).toBeGreaterThan(0);
});

it(
  "The broadcast tree stays the same while a leader makes one block after the other, and each node passes certificates on",
  { tags: ["release"] },
  () => {
    for (const seed of [2, 3]) {
      const cluster = Cluster.open(3, { seed, followers: 2 });
      const { simulation } = cluster;
      settleTree(cluster);
      let changes = 0;
      simulation.listeners.push({
        onSend: (_, __, lane, parts) => {
          if (lane === "urgent" && TREE_CHANGES.includes(parts.at(-1)?.[0])) changes++;
        },
      });
      commitFor(cluster, 1_500);
      expect(changes).toBe(0);
    }
  },
);

// Cost of small blocks in messages and virtual time. A change that adds a message or a write to each block fails here.
// `cairn bench cost` measures real nodes.

const BLOCKS = 50;

it.each([
  // One block to each of the two followers, and one ack from each.
  ["raft", 3, 4],
  ["vsr", 3, 4],
  // Each producer also sends two votes to each other one, and now and then a certificate or a handoff.
  ["bft", 4, 29],
] as const)(
  "%s, %d producers, one transaction after the other: A block costs at most %d frames, and one write at each node",
  (engine, producers, most) => {
    let frames = 0;
    let writes = 0;
    const cluster = Cluster.open(producers, {
      engine,
      listener: {
        onSend: () => {
          frames++;
        },
        onPersist: () => {
          writes++;
        },
      },
    });
    cluster.awaitConvergence();
    settleTree(cluster);
    frames = writes = 0;
    const began = cluster.simulation.nowMs;
    for (let i = 0; i < BLOCKS; i++) cluster.commit(cluster.leader);
    // Heartbeats and news of routes depend on time and not on blocks.
    const idle = cluster.simulation.nowMs - began;
    const [inBlocks, written] = [frames, writes];
    frames = 0;
    cluster.advance(idle);
    expect((inBlocks - frames) / BLOCKS).toBeLessThanOrEqual(most + 0.5);
    expect(written / BLOCKS / producers).toBeLessThanOrEqual(engine === "bft" ? 2.5 : 1.5);
  },
);
