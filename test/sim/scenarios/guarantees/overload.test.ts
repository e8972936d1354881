/** With the client's default options, calls wait for an overloaded chain and do not fail. */
import { expect, it } from "vitest";
import { HARD_LIMITS, ISOLATED_EXPIRY_AHEAD_MS } from "../../../../chain/constants.ts";
import { INCLUSION_MAX_MS } from "../../../../consensus/bft/guarantees.ts";
import { CONSENSUS_DEFAULTS } from "../../../../consensus/constants.ts";
import { computeDefaultTimeoutMs, SHORT_LIFETIME_MS } from "../../../../src/client/submit/lifetime.ts";
import { TIMELY_NETWORK } from "../../../../tools/sim/attack/attack.ts";
import {
  computeStepCosts,
  createDeclaredCostApplication,
  encodeCostPayload,
  type Work,
} from "../../../../tools/sim/flood/application.ts";
import { ClientCalls } from "../../../../tools/sim/oracles/clientCalls.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const ORDINARY = computeStepCosts(1);

function open({ slowness = 1, expiryAheadMs = ISOLATED_EXPIRY_AHEAD_MS, settings = {} } = {}) {
  const cluster = Cluster.closed(4, {
    engine: "bft",
    private: true,
    costs: true,
    faults: { ...TIMELY_NETWORK, latency: { ...TIMELY_NETWORK.latency, lowMs: 50, highMs: 70 } },
    settings,
    limits: { ...HARD_LIMITS, expiryAheadMs },
    application: createDeclaredCostApplication,
  });
  const { simulation } = cluster;
  for (const node of simulation.nodes) node.slowness = slowness;
  cluster.startAll();
  cluster.advance(3_000);
  const calls = new ClientCalls(simulation);
  /** Makes one call after another. @returns their waits so far, ms */
  const keepCalling = (index: number, pauseMs: number): number[] => {
    const waitsMs: number[] = [];
    const call = (): void => {
      const { nowMs, queue } = simulation;
      const onIrreversible = (): void => {
        waitsMs.push(simulation.nowMs - nowMs);
        queue.schedule(queue.now + 1_000 * pauseMs, call);
      };
      calls.begin(cluster.node(index), encodeCostPayload(ORDINARY), 0, { onIrreversible });
    };
    call();
    return waitsMs;
  };
  /** Begins calls of so many authors at one node. @returns the time until all are irreversible, ms */
  const runBurst = (work: Work, count: number, authors = 1, index = 0): number => {
    let left = count;
    for (let n = 0; n < count; n++)
      calls.begin(cluster.node(index), encodeCostPayload(work), 1 + (n % authors), { onIrreversible: () => left-- });
    return cluster.runUntil("all calls end", () => left === 0, 2 * computeDefaultTimeoutMs(expiryAheadMs));
  };
  return { cluster, calls, keepCalling, runBurst };
}

it("A dear call waits for a long round of turns until its member leads, and succeeds", { tags: ["release"] }, () => {
  // A round of these turns takes as long as one of 28 producers, at a fraction of the simulator's CPU time.
  const { cluster, keepCalling, runBurst } = open({
    settings: { viewTimeoutMs: 7 * CONSENSUS_DEFAULTS.viewTimeoutMs },
  });
  keepCalling(2, 0);
  for (const leader of [0, 1])
    cluster.runUntil("a turn begins", () => cluster.simulation.findLeader() === leader, 60_000);
  cluster.advance(1_000);
  expect(runBurst({ ...ORDINARY, execute: 12e6 }, 1)).toBeGreaterThan(SHORT_LIFETIME_MS);
});

it(
  "Forty calls whose checks do not show their cost succeed beside another member's writes",
  { tags: ["release"] },
  () => {
    const { cluster, keepCalling, runBurst } = open();
    const waitsMs = keepCalling(2, 0);
    cluster.advance(1_000);
    expect(runBurst({ ...ORDINARY, execute: 20e6 }, 40)).toBeGreaterThan(SHORT_LIFETIME_MS);
    expect(Math.max(...waitsMs)).toBeLessThan(INCLUSION_MAX_MS);
  },
);

it("A crowd of programs on slow machines loses no call, and holds up no other member", { tags: ["release"] }, () => {
  const { keepCalling, runBurst } = open({ slowness: 10 });
  const waitsMs = keepCalling(1, 1_000);
  expect(runBurst(computeStepCosts(30), 150, 150)).toBeGreaterThan(SHORT_LIFETIME_MS);
  expect(Math.max(...waitsMs)).toBeLessThan(INCLUSION_MAX_MS);
});

it("A member's burst fills several blocks, which execute in parallel, also beside another member's backlog", () => {
  const { cluster, calls, keepCalling, runBurst } = open();
  keepCalling(2, 0);
  const heavy = encodeCostPayload({ ...ORDINARY, execute: 4e6 });
  for (let n = 0; n < 600; n++) calls.begin(cluster.node(0), heavy, 1, {});
  cluster.advance(1_000);
  const sizes: number[] = [];
  cluster.simulation.listeners.push({ onCommit: ({ transactions }) => void sizes.push(transactions.count) });
  for (let burst = 0; burst < 3; burst++) runBurst(ORDINARY, 90, 1, 2);
  expect(Math.max(...sizes)).toBeLessThan(90 / 2);
});

it.each([
  ["is refused", { ...ORDINARY, failsIn: "check" }, 1],
  ["has expired", { ...ORDINARY, execute: 1e8 }, 4],
])("The oracle reports a call that %s", (what, work, count) => {
  const { runBurst } = open({ slowness: 3, expiryAheadMs: 1_000 });
  expect(() => runBurst(work, count)).toThrow(`no call fails: a call at node 0 ${what}`);
});

it("The oracle reports a call whose outcome is unknown at its time limit", () => {
  const { cluster, runBurst } = open({ expiryAheadMs: 1_000 });
  for (const index of [1, 2, 3]) cluster.crash(index);
  expect(() => runBurst(ORDINARY, 1)).toThrow("no call fails: a call at node 0 has an unknown outcome");
});
