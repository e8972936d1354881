/**
 * Bounds of what a small write costs a whole network: steps, checks of signatures, frames, writes to disk, each with
 * one sync, and bytes for each block that has one transaction. A change that lowers a figure lowers its bound here.
 */
import { expect, it } from "vitest";
import type { EngineName } from "../../../chain/genesis.ts";
import { packChainWrite } from "../../../src/storage/chain/chainWritePacking.ts";
import { NO_FAULTS } from "../../../tools/sim/faultProfiles.ts";
import { Cluster, type ClusterOptions } from "../../../tools/sim/scenarios/cluster.ts";

const BLOCKS = 50;

interface Cost {
  blocks: number;
  steps: number;
  checks: number;
  frames: number;
  frameBytes: number;
  writes: number;
  writtenBytes: number;
}

/** Cost of each of some blocks that are made one after the other. */
function costOfBlocks(engine: EngineName, producers: number, pauseMs: number, options: ClusterOptions = {}): Cost {
  const cost: Cost = { blocks: 0, steps: 0, checks: 0, frames: 0, frameBytes: 0, writes: 0, writtenBytes: 0 };
  const cluster = Cluster.open(producers, {
    engine,
    ...options,
    listener: {
      onStep: (node, _input, effects) => {
        cost.steps++;
        cost.checks += node.checksInStep;
        for (const effect of effects) {
          if (effect.kind === "send") {
            cost.frames++;
            cost.frameBytes += effect.parts.reduce((sum, part) => sum + part.length, 0);
          } else if (effect.kind === "persist") {
            cost.writes++;
            cost.writtenBytes += packChainWrite(effect).byteLength;
          } else if (effect.kind === "checkSignatures") cost.checks += effect.claims.length;
        }
      },
    },
  });
  cluster.advance(1_000);
  const before = { ...cost };
  const { height } = cluster.simulation.oracles.finality;
  for (let i = 0; i < BLOCKS; i++) {
    cluster.commit(cluster.leader);
    cluster.advance(pauseMs);
  }
  cost.blocks = cluster.simulation.oracles.finality.height - height;
  expect(cost.blocks).toBeGreaterThanOrEqual(BLOCKS - 1);
  for (const name of Object.keys(cost) as (keyof Cost)[]) cost[name] = (cost[name] - before[name]) / BLOCKS;
  return cost;
}

const CASES: readonly (readonly [EngineName, number, Cost])[] = [
  ["raft", 3, { blocks: 1, steps: 13, checks: 3, frames: 5, frameBytes: 1_400, writes: 3, writtenBytes: 2_800 }],
  ["vsr", 3, { blocks: 1, steps: 16, checks: 3, frames: 7, frameBytes: 1_400, writes: 3, writtenBytes: 2_800 }],
  ["bft", 4, { blocks: 1, steps: 46, checks: 21.5, frames: 25, frameBytes: 8_000, writes: 8, writtenBytes: 12_200 }],
];

it.each(CASES)(
  "%s with %d producers: a block of one transaction stays within its bounds of steps, checks, frames, writes and bytes",
  (engine, producers, most) => {
    const cost = costOfBlocks(engine, producers, 0);
    for (const name of Object.keys(cost) as (keyof Cost)[]) expect(cost[name], name).toBeLessThanOrEqual(most[name]);
  },
);

it.each(CASES.slice(0, 2))(
  "%s with %d producers: blocks with pauses between them cost no more writes",
  (engine, producers, most) => expect(costOfBlocks(engine, producers, 30).writes).toBeLessThanOrEqual(most.writes),
);

// Long pauses add the leader's certificate, and the summaries and notices that an idle chain has, too.
it.each([
  [15, { blocks: 1.04, checks: 22.5, frames: 27 }],
  [300, { blocks: 1.08, checks: 27.5, frames: 37.5 }],
])("A private BFT chain with pauses of %i ms between its writes stays within %j for each", (pauseMs, most) => {
  const cost = costOfBlocks("bft", 4, pauseMs, { private: true });
  for (const [name, bound] of Object.entries(most)) expect.soft(cost[name], name).toBeLessThanOrEqual(bound);
});

it("Under rules 6 long pauses end a BFT leader's turn, because voters of release 0.4.0 count them", () => {
  expect(costOfBlocks("bft", 4, 300, { rules: 6 }).blocks).toBeGreaterThan(1.15);
});

it.each(["raft", "bft"] as const)(
  "A %s leader has at most two small blocks in flight, and commits all writes",
  (engine) => {
    const latency = { ...NO_FAULTS.latency, lowMs: 25, highMs: 25 };
    const cluster = Cluster.open(4, { engine, faults: { ...NO_FAULTS, latency } });
    cluster.commit(cluster.leader);
    const { leader } = cluster;
    const { ledger } = cluster.node(leader).replica;
    const inFlight = new Set<number>();
    for (let i = 0; i < 20; i++) {
      cluster.submit(leader);
      cluster.advance(10);
      inFlight.add(ledger.head.height - ledger.committed.height);
    }
    expect(Math.max(...inFlight)).toBe(2);
    cluster.advance(150);
    expect(ledger.committed.height).toBe(ledger.head.height);
    expect(cluster.node(leader).replica.mempool.count).toBe(0);
  },
);
