/** The health of a follower that has no link to a producer: it admits that it is behind, and raises no false alarm. */
import { expect, it } from "vitest";
import { ENGINE_NAMES, type EngineName } from "../../../../chain/genesis.ts";
import { computeHealth } from "../../../../src/node/health/health.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const PRODUCERS = 4;
const [MIDDLE, INNER] = [4, 5];

/** The simulator has no reports, so the follower is told the highest block that a running producer has. */
function healthOfInner(cluster: Cluster, engine: EngineName, isTold = true) {
  const { key, replica } = cluster.node(INNER);
  const heights = cluster.up.filter((index) => index < PRODUCERS).map((index) => cluster.height(index));
  return computeHealth({
    diskMs: 0,
    self: key,
    engine,
    replica: replica.getStatus(),
    sets: replica.ledger.head.setsAfter,
    getProducerName: () => "",
    reached: new Set(replica.listRoutes().flatMap(({ producer, via }) => (via === undefined ? [] : producer))),
    notVoting: new Map(),
    refused: [],
    awaited: [],
    news: { height: isTold ? Math.max(...heights) : 0, isCutOff: false },
    lackingMs: 0,
    now: 0,
    quietMs: 0,
    uncommittedMs: 0,
    readyWithinBlocks: 10,
  });
}

it.each(ENGINE_NAMES)(
  "Under %s a follower stays ready at rest and in an election, but not behind a stuck node",
  (engine) => {
    const cluster = Cluster.open(PRODUCERS, {
      engine,
      followers: 2,
      wired: (a, b) => Math.max(a, b) < INNER || Math.min(a, b) === MIDDLE,
      syncLimits: { farBehindBlocks: 4, rangeBlocks: 4, rangeBytes: 16 * 1024, pullRanges: 4 },
    });
    const staysReady = (seconds: number): void => {
      for (let looks = 0; looks < 4 * seconds; looks++) {
        cluster.advance(250);
        expect(healthOfInner(cluster, engine)).toMatchObject({ notReadyBecause: undefined, sync: { state: "synced" } });
      }
    };
    cluster.commit(0);
    cluster.awaitConvergence();
    staysReady(12);
    const { leader } = cluster;
    cluster.crash(leader);
    staysReady(3);
    expect(healthOfInner(cluster, engine).leader).not.toBe(cluster.node(leader).key);

    // The node in the middle misses many blocks, and then gets none of them.
    const producers = cluster.listOtherNodes(leader, MIDDLE, INNER);
    cluster.crash(MIDDLE);
    cluster.commit(producers[0] as number);
    cluster.growChain(producers[0] as number, 30);
    for (const index of producers)
      cluster.interceptFrames(index, (lane, parts, to) => (to === MIDDLE && lane === "bulk" ? [] : [parts]));
    cluster.start(MIDDLE);
    cluster.runUntil(
      "the follower itself sees nothing wrong",
      () => healthOfInner(cluster, engine, false).sync.state === "synced",
      20_000,
    );
    expect(healthOfInner(cluster, engine)).toMatchObject({
      notReadyBecause: expect.stringContaining("blocks behind"),
      sync: { state: "syncing" },
    });
  },
);
