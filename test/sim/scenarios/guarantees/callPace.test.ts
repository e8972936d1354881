/** Calls without priority get their share of a busy chain, and leave the rest to submitted transactions [Q3]. */
import { describe, expect, it } from "vitest";
import { STEPS_PER_MS } from "../../../../chain/execution/isolationLimits.ts";
import { HARD_LIMITS } from "../../../../chain/constants.ts";
import {
  createSchedulingApplication,
  encodeSchedulePayload,
  scheduleIgnoringRefusal,
} from "../../../../tools/sim/flood/scheduledCallWorkload.ts";
import { beginHonestLoad } from "../../../../tools/sim/flood/honestMembers.ts";
import { InclusionOracle } from "../../../../tools/sim/oracles/guarantees/inclusion.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

const MEASURED_MS = 4_000;

/**
 * Runs endless jobs: that of a migration, that of a member, or both.
 * @param underWay transactions that a client keeps under way
 * @param slowness factor by which the nodes are slower than the steps say
 */
function measure(engine, jobs: string[], { underWay = 1, steps = 3_000_000, slowness = 1 } = {}) {
  const plan = (key: string) => ({ key, kind: "background", steps: 10_000_000, takes: steps, copies: 1 }) as const;
  const application = () => ({
    ...createSchedulingApplication(),
    prepare(_state, _version, _rules, { scheduler, time }) {
      if (jobs.includes("migration")) scheduleIgnoringRefusal(scheduler, time, plan("migration"));
    },
  });
  const heavy = ([first]) => ((slowness - 1) * 1_000 * (first === 0x7b ? steps : 1_340_000)) / STEPS_PER_MS;
  const cluster = Cluster.closed(4, { engine, costs: true, limits: HARD_LIMITS, application, heavy });
  const { simulation } = cluster;
  const { workload, oracles } = simulation;
  oracles.transactions.allowsCalls = true;
  cluster.startAll();
  cluster.awaitLeader();
  const node = cluster.node(1);
  if (jobs.includes("member"))
    workload.submit(node, [
      workload.makeSignedTransaction(node, encodeSchedulePayload({ schedule: [plan("member")] }), 9),
    ]);
  const inclusion = new InclusionOracle(() => simulation.nowMs);
  simulation.listeners.push({ onStep: (_, __, effects) => inclusion.onStep(effects) });
  beginHonestLoad(simulation, node, { load: { underWay, operations: 20 } }, inclusion);
  // The calls may take the share of a second at once.
  cluster.advance(2_000);
  const [from, writesBefore] = [node.replica.ledger.irreversible.height, inclusion.count];
  cluster.advance(MEASURED_MS);
  const blocks = oracles.listCommittedBlocks(node.replica.ledger.irreversible.height).slice(from);
  const findShare = (key: string): number =>
    (blocks.filter(({ body }) => Buffer.from(body).includes(`"${key}"`)).length * steps) / STEPS_PER_MS / MEASURED_MS;
  return {
    migration: findShare("migration"),
    member: findShare("member"),
    writes: inclusion.count - writesBefore,
    longestMs: inclusion.longestMs,
    blocks: blocks.length,
    aheadMs: blocks.at(-1).header.time - node.timeMs,
  };
}

describe.each(["raft", "bft"])("%s", (engine) => {
  it("A client keeps two thirds of its rate beside a member's heaviest calls, which go on", () => {
    const [alone, beside] = [[], ["member"]].map((jobs) => measure(engine, jobs, { steps: 10_000_000 }));
    expect(beside.writes).toBeGreaterThan((2 / 3) * alone.writes);
    expect(beside.member).toBeGreaterThan(0.05);
  });

  it("A job runs at full speed on an idle chain, where the leader executes before the others", () => {
    expect(measure(engine, ["member"], { underWay: 0 }).member).toBeGreaterThan(0.4);
  });
});

it.each([1, 12])("A migration gets a large share beside a job and %i transactions under way", (underWay) => {
  const { migration, member, longestMs } = measure("bft", ["migration", "member"], { underWay });
  expect(migration).toBeGreaterThan(0.2);
  expect(member).toBeGreaterThan(0.05);
  expect(longestMs).toBeLessThan(1_000);
});

it("Writes go on beside a migration on nodes that are five times slower than the steps say", () => {
  const { writes, longestMs } = measure("bft", ["migration"], { underWay: 4, slowness: 5 });
  expect(writes).toBeGreaterThan(12);
  expect(longestMs).toBeLessThan(2_000);
});

it("A light job that never ends makes at most fifty blocks a second, none ahead of the clock", () => {
  const { blocks, aheadMs } = measure("raft", ["member"], { underWay: 0, steps: 1_000 });
  expect(blocks).toBeLessThanOrEqual(MEASURED_MS / 20 + 1);
  expect(aheadMs).toBeLessThanOrEqual(0);
});
