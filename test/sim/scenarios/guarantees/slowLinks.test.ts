/** Under BFT, a burst takes what the links carry, and no more. */
import { expect, it } from "vitest";
import { HARD_LIMITS } from "../../../../chain/constants.ts";
import { MEMPOOL_MESSAGES } from "../../../../consensus/mempool/messages.ts";
import { NO_FAULTS } from "../../../../tools/sim/faultProfiles.ts";
import { createDeclaredCostApplication, encodeCostPayload } from "../../../../tools/sim/flood/application.ts";
import { openBftCluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { countViewChanges } from "../../../fixtures/viewChanges.ts";

it.each([
  [24, 100_000, 5],
  [3, 1_000_000, 5],
])("A follower sends %i writes of %i bytes about once at %i Mbit/s, and holds up nobody", (count, bytes, mbit) => {
  const latency = { lowMs: 20, highMs: 20, jitter: 0, tailChance: 0, tailMs: 0 };
  const faults = { ...NO_FAULTS, latency, bytesPerMs: 125 * mbit, lanesShareLine: true };
  const cluster = openBftCluster(4, {
    followers: 1,
    limits: HARD_LIMITS,
    faults,
    costs: true,
    application: createDeclaredCostApplication,
  });
  const { workload } = cluster.simulation;
  cluster.advance(1_000);
  const viewChanges = countViewChanges(cluster);
  let sentBytes = 0;
  cluster.interceptFrames(4, (lane, parts) => {
    if (lane === "bulk") for (const { length } of parts) sentBytes += length;
    return [parts];
  });
  const make = (size: number) =>
    workload.makeSignedTransaction(cluster.node(4), encodeCostPayload({ check: 1, execute: 1, bytes: size }), 0);
  const isOpen = (id: string): boolean => cluster.findTransactionPosition(id) === undefined;
  const write = (at: number, size: number, boundMs: number): void => {
    const [id] = workload.submit(cluster.node(at), [make(size)]);
    cluster.runUntil("a write commits", () => !isOpen(id), boundMs);
    cluster.advance(120);
  };
  // A node accepts a burst of large writes only once one has run.
  write(4, bytes, 5_000);
  const ids = workload.submit(
    cluster.node(4),
    Array.from({ length: count - 1 }, () => make(bytes)),
  );
  for (let i = 0; i < 100 && ids.some(isOpen); i++) write(2, 20, 2_500);
  expect([ids.filter(isOpen), viewChanges()]).toEqual([[], 0]);
  expect(sentBytes / (count * bytes)).toBeLessThan(1.6);
});

it("Ids without their transactions cause neither a block nor a view change", () => {
  const cluster = openBftCluster(4, { followers: 1 });
  cluster.advance(500);
  const [viewChanges, height] = [countViewChanges(cluster), cluster.height(0)];
  const peer = cluster.replaceWithScriptedPeer(4);
  for (const to of cluster.listOtherNodes(4)) {
    peer.connect(to);
    peer.unicast(
      to,
      "urgent",
      MEMPOOL_MESSAGES.transactionIds.encode({ waiting: ["a".repeat(64)], missing: ["b".repeat(64)] }),
    );
  }
  cluster.advance(4_000);
  expect([viewChanges(), cluster.height(0)]).toEqual([0, height]);
});

it("A follower's largest write commits although it never reaches the leader of a quiet chain", () => {
  const cluster = openBftCluster(4, { followers: 1, limits: HARD_LIMITS });
  const {
    leader,
    simulation: { workload },
  } = cluster;
  cluster.advance(500);
  for (const index of cluster.listOtherNodes(leader))
    cluster.interceptFrames(index, (lane, parts, to) => (lane === "bulk" && to === leader ? [] : [parts]));
  const [id] = workload.submit(cluster.node(4), [workload.makeSizedTransaction(cluster.node(4), 1_000_000)]);
  cluster.runUntil("it commits", () => cluster.findTransactionPosition(id) !== undefined, 7_000);
  expect(cluster.leader).not.toBe(leader);
});
