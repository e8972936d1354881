/**
 * Nodes that are far behind fetch ranges of blocks from several peers (docs/design/protocol.md, section 3), which may stall,
 * crash or are Byzantine.
 */
import { describe, expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { FORWARD_RETRY_MS } from "../../../../consensus/constants.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { decodeEnvelope } from "../../../../net/transport/envelope.ts";
import { GAP_MIN_BLOCKS } from "../../../../consensus/sync/catchUp/catchUp.ts";
import { CHAIN_PROOF_WAIT_MS } from "../../../../consensus/sync/catchUp/syncTarget.ts";
import { RANGE_TIMEOUT_MAX_MS } from "../../../../consensus/sync/constants.ts";
import { NO_FAULTS, NO_WORKLOAD } from "../../../../tools/sim/faultProfiles.ts";
import { awaitQuiescence } from "../../../../tools/sim/run.ts";
import { calmNetwork, Cluster, type ClusterOptions } from "../../../../tools/sim/scenarios/cluster.ts";
import { decodeWireFrame } from "../../../../tools/sim/oracles/wireDecoders.ts";

const LIMITS = { farBehindBlocks: 32, rangeBlocks: 16, rangeBytes: 16 * 1024, pullRanges: 8 };
/** With these limits a short chain has many more ranges than a node requests at once. */
const SMALL_LIMITS = { ...LIMITS, farBehindBlocks: 8, rangeBlocks: 4 };
const FOLLOWER = 3;

/** Records what the follower receives and logs. */
class Watched {
  streamed = 0;
  pulls = 0;
  /** The others have the whole chain. */
  isBehind = false;
}

/** Three producers with `blocks` blocks; node 3, the follower, is down and has none of them. */
function farBehind(
  blocks: number,
  options: ClusterOptions = {},
  down: readonly number[] = [FOLLOWER],
): { cluster: Cluster; watched: Watched } {
  const watched = new Watched();
  const cluster = Cluster.open(3, {
    followers: 1,
    syncLimits: LIMITS,
    ...options,
    listener: {
      onStep: (node, input, effects) => {
        if (node.index !== FOLLOWER) return;
        if (input.kind === "received" && input.lane === "chain") {
          const message = decodeWireFrame("chain", [input.frame]);
          if (message.kind === "block") watched.streamed++;
        }
        for (const effect of effects)
          if (effect.kind === "log" && effect.message.includes("far behind")) watched.pulls++;
        const { sync, sizes, head } = node.replica.getStatus();
        if ((sizes["pullRanges"] ?? 0) > 0) expect(sync.state).toBe("syncing");
        if (head.height === 0 && watched.isBehind) expect(sync.state).not.toBe("synced");
      },
    },
  });
  for (const each of down) cluster.crash(each);
  while (cluster.simulation.oracles.finality.height < blocks) cluster.commit(cluster.leader);
  watched.isBehind = true;
  return { cluster, watched };
}

function caughtUp(cluster: Cluster, boundMs = 30_000): void {
  cluster.runUntil(
    "it has caught up",
    () => cluster.height(FOLLOWER) >= cluster.simulation.oracles.finality.height,
    boundMs,
  );
}

describe("a follower that is far behind", () => {
  it("It fetches old blocks in ranges and gets new ones as a stream, and no block twice", () => {
    const { cluster, watched } = farBehind(1_100, { syncLimits: undefined as never });
    cluster.start(FOLLOWER);
    caughtUp(cluster);
    expect(watched.pulls).toBe(1);
    // Only blocks inside the window are streamed, by at most three producers.
    expect(watched.streamed).toBeLessThanOrEqual(3 * 256);
    cluster.simulation.run(awaitQuiescence(cluster.simulation));
  });

  it(
    "It catches up while the chain grows, and fetches ranges again when it falls behind again",
    { tags: ["release"] },
    () => {
      const { cluster, watched } = farBehind(50, {
        syncLimits: SMALL_LIMITS,
        workload: { ...NO_WORKLOAD, transactionsPerSecond: 15 },
      });
      cluster.simulation.beginWorkload();
      cluster.start(FOLLOWER);
      cluster.advance(CHAIN_PROOF_WAIT_MS + 2_000);
      expect(cluster.height(FOLLOWER)).toBeGreaterThan(cluster.height(cluster.leader) - SMALL_LIMITS.farBehindBlocks);
      // A second pull may fetch what was committed while it chose a chain.
      const { pulls } = watched;
      expect(pulls).toBeLessThanOrEqual(2);
      cluster.simulation.network.clog(FOLLOWER);
      cluster.isolate(FOLLOWER);
      cluster.advance(12_000);
      cluster.simulation.network.clearAllLinkFaults();
      cluster.advance(8_000);
      expect(watched.pulls).toBeGreaterThan(pulls);
      expect(cluster.height(FOLLOWER)).toBeGreaterThan(cluster.height(cluster.leader) - SMALL_LIMITS.farBehindBlocks);
      cluster.simulation.endWorkload();
      cluster.simulation.run(awaitQuiescence(cluster.simulation));
    },
  );

  it("It catches up over links on which each range takes longer than its timeout", () => {
    const [blocks, blockBytes, bytesPerMs] = [400, 20_000, 60];
    const cluster = Cluster.open(1, { followers: 1 });
    const { workload, network } = cluster.simulation;
    cluster.crash(1);
    for (let height = cluster.height(0); height < blocks; height++) {
      workload.submit(cluster.node(0), [workload.makeSizedTransaction(cluster.node(0), blockBytes)]);
      cluster.runUntil("the block commits", () => cluster.height(0) > height, 5_000);
    }
    network.profile = { ...NO_FAULTS, bytesPerMs };
    cluster.start(1);
    const transferMs = (blocks * blockBytes) / bytesPerMs;
    cluster.runUntil("it has caught up", () => cluster.height(1) >= blocks, 1.2 * transferMs);
  });

  it.each([
    ["as fast as the link allows", 0, 1.03],
    ["although a request is lost", 3, 1.2],
  ])("It gets large blocks behind small ones at 0.5 Mbit/s, %s", (_how, lost, slack) => {
    const [small, large, blockBytes, bytesPerMs] = [256, 44, 400_000, 63];
    const cluster = Cluster.open(1, { followers: 1 });
    const { workload, network } = cluster.simulation;
    cluster.crash(1);
    for (let height = cluster.height(0); height < small + large; height++) {
      workload.submit(cluster.node(0), [
        workload.makeSizedTransaction(cluster.node(0), height < small ? 100 : blockBytes),
      ]);
      cluster.runUntil("the block commits", () => cluster.height(0) > height, 5_000);
    }
    let requests = 0;
    cluster.interceptFrames(1, (lane, parts) => (lane === "bulk" && ++requests === lost ? [] : [parts]));
    network.profile = { ...NO_FAULTS, bytesPerMs, lanesShareLine: true };
    cluster.start(1);
    const transferMs = (large * blockBytes) / bytesPerMs;
    cluster.runUntil("it has caught up", () => cluster.height(1) >= small + large, slack * transferMs);
  });

  it("It catches up soon although its only peer has slowed it for a fault", () => {
    const cluster = Cluster.open(1, { followers: 1, syncLimits: { ...LIMITS, rangeBlocks: 2, pullRanges: 1 } });
    cluster.crash(1);
    while (cluster.height(0) < 140) cluster.commit(0);
    let isGarbled = false;
    const garbleOnce = (lane: Lane, parts: readonly Uint8Array[]) => {
      if (isGarbled || lane !== "chain") return [parts];
      isGarbled = true;
      return [[new Uint8Array(1)]];
    };
    cluster.simulation.oracles.markFaulty(cluster.node(1).key);
    cluster.node(1).hostile = { index: 1, garbles: true, rewriteFrame: garbleOnce, onHeal: () => undefined };
    cluster.start(1);
    cluster.runUntil("it has caught up", () => cluster.height(1) >= 140, RANGE_TIMEOUT_MAX_MS);
    expect(cluster.status(0).peers).toMatchObject([{ slowed: true }]);
  });

  it("It goes on with other peers when one peer stalls or crashes", () => {
    const { cluster, watched } = farBehind(150, { syncLimits: SMALL_LIMITS });
    const [stalled, dying] = cluster.listOtherNodes(cluster.leader, FOLLOWER) as [number, number];
    cluster.start(FOLLOWER);
    cluster.runUntil("the pull is under way", () => cluster.height(FOLLOWER) >= 8, 10_000);
    // The paused node stays connected, and nothing that it sends arrives.
    cluster.node(stalled).pause(60_000);
    cluster.runUntil("it goes on without it", () => cluster.height(FOLLOWER) >= 75, 10_000);
    cluster.crash(dying, true);
    cluster.runUntil("it goes on without both", () => cluster.height(FOLLOWER) >= 140, 20_000);
    expect(watched.pulls).toBe(1);
    cluster.start(dying);
    caughtUp(cluster);
  });

  it("It accepts nothing from a Byzantine peer, and does not need that peer", () => {
    const { cluster } = farBehind(75, { syncLimits: SMALL_LIMITS, followers: 2, faults: { ...NO_FAULTS, lies: true } });
    cluster.runUntil("the Byzantine node has the chain", () => cluster.height(4) === cluster.height(0), 2_000);
    cluster.start(FOLLOWER);
    caughtUp(cluster);
    cluster.awaitConvergence();
  });

  it("It calls itself synced only when it has the blocks of a lone peer that has no certificate", () => {
    const { cluster } = farBehind(100, { followers: 2 });
    cluster.runUntil("the source has the chain", () => cluster.height(4) === cluster.height(0), 2_000);
    cluster.crash(4);
    cluster.part([FOLLOWER, 4], [0, 1, 2]);
    cluster.start(4);
    cluster.start(FOLLOWER);
    cluster.runUntil("it is synced", () => cluster.status(FOLLOWER).sync.state === "synced", 10_000);
    expect(cluster.status(FOLLOWER).head.height).toBe(cluster.head(4).height);
  });

  it.each([
    ["goes on", true],
    ["falls silent meanwhile", false],
  ])(
    "It soon gets the blocks that were made while it chose a chain, whether the chain %s",
    { tags: ["release"] },
    (_, goesOn) => {
      const late = 4;
      const calm = calmNetwork({ engine: "bft", followers: 1, seed: 3, latencyMs: 100, load: 60 });
      const cluster = Cluster.open(4, calm);
      cluster.simulation.beginWorkload();
      cluster.advance(1_000);
      cluster.crash(late);
      cluster.advance(1_500);
      cluster.start(late);
      cluster.advance(1_500);
      if (!goesOn) cluster.simulation.endWorkload();
      const isThere = (): boolean => cluster.height(0) - cluster.height(late) < GAP_MIN_BLOCKS;
      cluster.runUntil("it has caught up", isThere, CHAIN_PROOF_WAIT_MS);
    },
  );

  it("It fetches a long gap in its streams in ranges, because single blocks would come too slowly", () => {
    const late = 4;
    const cluster = Cluster.open(4, calmNetwork({ engine: "bft", followers: 1, seed: 3, latencyMs: 100, load: 60 }));
    cluster.simulation.beginWorkload();
    const gapEnd = cluster.height(0) + 4 * GAP_MIN_BLOCKS;
    const instead = (lane: Lane, parts: readonly Uint8Array[], to: number) =>
      to === late && cluster.height(0) < gapEnd && decodeWireFrame(lane, parts)?.kind === "block" ? [] : [parts];
    for (const index of cluster.listOtherNodes(late))
      cluster.node(index).hostile = { index, garbles: true, rewriteFrame: instead, onHeal: () => undefined };
    cluster.runUntil("the gap is there", () => cluster.height(0) >= gapEnd, 30_000);
    cluster.runUntil("it has caught up", () => cluster.height(late) >= gapEnd, 4_000);
  });

  it.each([
    ["all producers answer", [FOLLOWER], 0, CHAIN_PROOF_WAIT_MS / 4],
    ["a producer is down", [FOLLOWER, 2], CHAIN_PROOF_WAIT_MS, CHAIN_PROOF_WAIT_MS + 500],
  ])(
    "It gets no stream of the blocks that it pulls, and waits only as long as it must if %s",
    (_, down, least, most) => {
      // One range has all blocks. Between two ranges, a node this close to the head may open its streams.
      const { cluster, watched } = farBehind(LIMITS.rangeBlocks, {}, [FOLLOWER]);
      for (const each of down.slice(1)) cluster.crash(each);
      cluster.advance(3_000);
      watched.streamed = 0;
      cluster.start(FOLLOWER);
      cluster.runUntil("it is linked", () => cluster.status(FOLLOWER).peers.length > 0, 2_000);
      const linkedAt = cluster.simulation.nowMs;
      caughtUp(cluster, most);
      expect(cluster.simulation.nowMs - linkedAt).toBeGreaterThanOrEqual(least);
      cluster.runUntil("it is synced", () => cluster.status(FOLLOWER).sync.state === "synced", 100);
      expect([watched.pulls, watched.streamed]).toEqual([1, 0]);
      cluster.commit(cluster.leader);
      caughtUp(cluster, 100);
    },
  );

  it("After a crash it continues with the blocks on its disk", () => {
    const { cluster, watched } = farBehind(150, { syncLimits: SMALL_LIMITS });
    let before = 0;
    for (const at of [12, 38, 75, 112]) {
      cluster.start(FOLLOWER);
      // The follower keeps the blocks, and hears again that the last of them are irreversible.
      expect(cluster.head(FOLLOWER).height).toBeGreaterThanOrEqual(before);
      cluster.runUntil(`it is at ${at}`, () => cluster.height(FOLLOWER) >= at, 20_000);
      before = cluster.height(FOLLOWER);
      cluster.crash(FOLLOWER, true);
    }
    cluster.start(FOLLOWER);
    caughtUp(cluster);
    expect(watched.pulls).toBe(5);
    cluster.simulation.run(awaitQuiescence(cluster.simulation));
  });

  it("It reports that no peer has the blocks when that is so", () => {
    // The chain is longer than what is asked for at once, so that requests are under way when the node is cut off.
    const { cluster } = farBehind(75, { syncLimits: SMALL_LIMITS });
    cluster.start(FOLLOWER);
    cluster.runUntil("the pull is under way", () => cluster.height(FOLLOWER) >= 4, 10_000);
    cluster.isolate(FOLLOWER);
    cluster.advance(10_000);
    const { sync } = cluster.status(FOLLOWER);
    expect([sync.state, sync.stall?.code]).toEqual(["syncing", "BLOCKS_NOT_SERVED"]);
    cluster.heal();
    caughtUp(cluster);
  });
});

it("A BFT follower that pulls old blocks reminds nobody of its transactions, which would fill a slow link", () => {
  const { cluster } = farBehind(100, { engine: "bft" });
  const kindOf = (parts) => {
    const decoded = decodePayload("", decodeEnvelope(concatBytes(...parts)).payload);
    return decoded.ok ? decoded.value.kind : undefined;
  };
  let [forwards, isSlow] = [0, true];
  cluster.interceptFrames(FOLLOWER, (lane, parts) => {
    const kind = lane === "bulk" ? kindOf(parts) : undefined;
    if (kind === "transactionForward") forwards++;
    return isSlow && kind === "rangeRequest" ? [] : [parts];
  });
  cluster.start(FOLLOWER);
  cluster.runUntil("it pulls", () => cluster.status(FOLLOWER).sizes["pullRanges"] > 0, 5_000);
  cluster.write(FOLLOWER, "early");
  cluster.advance(4 * FORWARD_RETRY_MS);
  expect(forwards).toBeLessThanOrEqual(5);
  isSlow = false;
  cluster.awaitConvergence(30_000);
});
