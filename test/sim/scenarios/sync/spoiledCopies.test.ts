/**
 * Copies of blocks whose producer's signature is wrong (docs/design/protocol.md, section 3, "Valid blocks"). An oracle fails
 * every test here in which a node stores or streams one.
 */
import { describe, expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { type Block, decodeBlock } from "../../../../chain/block/block.ts";
import { getElement } from "../../../../chain/block/byteList.ts";
import { hasInvalidSignature } from "../../../../chain/blockValidity.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { encodeRangeResponsePayload } from "../../../../consensus/sync/messages.ts";
import { PROGRESS_INTERVAL_BLOCKS } from "../../../../consensus/sync/catchUp/signatureRepair.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { withInvalidSignature } from "../../../../tools/sim/byzantine/hostileNodes.ts";
import { Cluster, type ClusterOptions } from "../../../../tools/sim/scenarios/cluster.ts";

const LIMITS = { farBehindBlocks: 32, rangeBlocks: 16, rangeBytes: 16 * 1024, pullRanges: 8 };
const PRODUCERS = [0, 1, 2];
const [NODE, PEER, OTHER] = [3, 4, 5];
type Heights = (height: number) => boolean;

/** Three producers and three followers. Those that are `down` have no blocks. */
function chainOf(blocks: number, down: readonly number[] = [], options: ClusterOptions = {}): Cluster {
  const cluster = Cluster.open(3, { followers: 3, syncLimits: LIMITS, ...options });
  for (const each of down) cluster.crash(each);
  cluster.growChain(cluster.leader, blocks);
  cluster.advance(1_000);
  return cluster;
}

/** Lets a node serve spoiled copies in its ranges, as a Byzantine node does, or an honest node of release 0.3.0. */
function servesSpoiled(cluster: Cluster, index: number, heights: Heights): void {
  cluster.interceptFrames(index, (lane, parts) => {
    const opened = lane === "bulk" ? decodeEnvelope(concatBytes(...parts)) : undefined;
    const decoded = opened && decodePayload("", opened.payload);
    if (opened === undefined || decoded?.ok !== true || decoded.value.kind !== "rangeResponse") return [parts];
    const { blocks, proof } = decoded.value.response;
    const copies = Array.from({ length: blocks.count }, (_, i) => {
      const block = (decodeBlock(getElement(blocks, i)) as { value: Block }).value;
      return heights(block.header.height) ? withInvalidSignature(block) : block;
    });
    return [encodeEnvelope(opened.envelope, encodeRangeResponsePayload(copies, proof))];
  });
}

function restartSpoiled(cluster: Cluster, heights: Heights): void {
  cluster.crash(NODE);
  cluster.node(NODE).disk.corruptSignatures(heights);
  cluster.start(NODE);
}

function spoiledOn(cluster: Cluster): number[] {
  const { genesis, keys } = cluster.simulation;
  const { disk } = cluster.node(NODE);
  const heights = Array.from(
    { length: disk.irreversibleHeight - disk.firstHeight + 1 },
    (_, i) => disk.firstHeight + i,
  );
  return heights.filter((height) =>
    hasInvalidSignature(genesis.chainId, disk.readBlock(height), (claim) => keys.verify(claim)),
  );
}

function caughtUp(cluster: Cluster, index: number, boundMs: number): void {
  cluster.runUntil(
    "it has caught up",
    () => cluster.height(index) >= cluster.simulation.oracles.finality.height,
    boundMs,
  );
}

describe("a node that is served spoiled copies", () => {
  it("It takes the blocks below the first one, blames nobody, and goes on when a peer has a good copy", () => {
    const cluster = chainOf(100, [NODE, OTHER]);
    servesSpoiled(cluster, PEER, (height) => height === 21);
    cluster.part([NODE], PRODUCERS);
    cluster.start(NODE);
    cluster.advance(10_000);
    expect(cluster.height(NODE)).toBe(20);
    expect(cluster.status(NODE).sync.state).toBe("syncing");
    expect(cluster.status(NODE).peers).toMatchObject([{ score: 0 }]);
    cluster.heal();
    caughtUp(cluster, NODE, 10_000);
  });

  it("It gets a range of which each peer has another block spoiled", () => {
    const cluster = chainOf(100, [NODE]);
    servesSpoiled(cluster, PEER, (height) => height === 5);
    servesSpoiled(cluster, OTHER, (height) => height === 9);
    cluster.part([NODE], PRODUCERS);
    cluster.start(NODE);
    caughtUp(cluster, NODE, 15_000);
  });

  it("It keeps none of them with a snapshot", () => {
    const cluster = chainOf(150, [NODE], { snapshots: true });
    cluster.advance(5_000);
    cluster.commit(cluster.leader);
    cluster.advance(5_000);
    for (const each of [0, 1, PEER, OTHER]) servesSpoiled(cluster, each, (height) => height % 4 === 0);
    cluster.start(NODE);
    caughtUp(cluster, NODE, 30_000);
    expect(cluster.simulation.oracles.snapshots.joined).toBe(1);
  });
});

describe("a node whose disk holds spoiled copies", () => {
  it.each<[string, Heights]>([
    ["one", (height) => height === 5],
    ["every other one", (height) => height % 2 === 1],
    ["all", () => true],
  ])("It replaces %s by good copies, although some peers serve spoiled ones", (_, heights) => {
    const cluster = chainOf(100);
    for (const each of [0, 1, PEER]) servesSpoiled(cluster, each, () => true);
    restartSpoiled(cluster, heights);
    expect(spoiledOn(cluster)).toContain(5);
    cluster.runUntil("all copies are good", () => spoiledOn(cluster).length === 0, 20_000);
    cluster.awaitConvergence();
  });

  it("A block of which no peer has a good copy holds up no other, and is asked for again", () => {
    const cluster = chainOf(100, [OTHER]);
    servesSpoiled(cluster, PEER, (height) => height === 5);
    cluster.part([NODE], PRODUCERS);
    restartSpoiled(cluster, (height) => height === 5 || height === 50);
    cluster.advance(30_000);
    expect(spoiledOn(cluster)).toEqual([5]);
    cluster.heal();
    cluster.runUntil("all copies are good", () => spoiledOn(cluster).length === 0, 20_000);
  });

  it("It streams none of them, and streams the good copy when it has one", () => {
    // A node that has just started would pull ranges, so this one runs and misses only a few blocks.
    const cluster = chainOf(10, [PEER]);
    cluster.isolate(OTHER);
    const spoiled = cluster.height(OTHER) + 2;
    cluster.growChain(cluster.leader, 4);
    cluster.advance(1_000);
    cluster.part([NODE], PRODUCERS);
    restartSpoiled(cluster, (height) => height === spoiled);
    cluster.join([NODE], [OTHER]);
    cluster.advance(10_000);
    expect(cluster.head(OTHER).height).toBe(spoiled - 1);
    cluster.join([NODE], PRODUCERS);
    caughtUp(cluster, OTHER, 30_000);
  });

  it(
    "The disk records the blocks as good only when they are, and the record follows the chain",
    { tags: ["release"] },
    () => {
      const cluster = chainOf(PROGRESS_INTERVAL_BLOCKS + 100, [PEER, OTHER]);
      const { disk } = cluster.node(NODE);
      cluster.isolate(NODE);
      restartSpoiled(cluster, (height) => height === 5);
      cluster.advance(10_000);
      expect(disk.signedUpTo).toBe(0);
      expect(disk.copy().signedUpTo).toBe(0);
      cluster.heal();
      cluster.runUntil("it is recorded", () => disk.signedUpTo === disk.irreversibleHeight, 20_000);
      expect(spoiledOn(cluster)).toEqual([]);
      cluster.growChain(cluster.leader, PROGRESS_INTERVAL_BLOCKS + 10);
      cluster.advance(1_000);
      expect(disk.signedUpTo).toBeGreaterThan(2 * PROGRESS_INTERVAL_BLOCKS);
    },
  );
});
