/** A running producer replaces its own key (docs/design/protocol.md, section 4, "Key rotation"). */
import { describe, expect, it } from "vitest";
import { createSeededRandom } from "../../../../base/random.ts";
import type { EngineName } from "../../../../chain/producers/engineName.ts";
import { RULES_VERSION } from "../../../../chain/versions.ts";
import { calmNetwork, Cluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { prepareKeyRotation, type Rotation } from "../../../../tools/sim/scenarios/keyRotation.ts";

/** Opens a cluster whose last node stands for the new key. */
function open(engine: EngineName, producers: number, seed = 7, rules = RULES_VERSION): Cluster {
  return Cluster.open(producers, calmNetwork({ engine, rules, followers: 1, seed, latencyMs: 4, load: 20 }));
}

function rotate(cluster: Cluster, producer: number): Rotation {
  const spare = cluster.simulation.nodes.length - 1;
  const rotation = prepareKeyRotation(cluster, producer, spare);
  const next = cluster.listProducers(producer).map((index) => (index === producer ? spare : index));
  cluster.propose(producer, next);
  return rotation;
}

function expectToEnd(cluster: Cluster, rotation: Rotation, boundMs: number): void {
  cluster.runUntil("the old key is retired", () => rotation.isRetired, boundMs);
  cluster.commit(rotation.holder);
  expect(cluster.listProducers(rotation.holder)).toContain(rotation.holder);
}

/** Numbers of producers, and of those that are down. Each quorum then needs the producer that rotates its key. */
const SETS = [
  ["bft", 1, 0],
  ["bft", 3, 0],
  ["bft", 4, 1],
  ["raft", 1, 0],
  ["raft", 3, 1],
  ["vsr", 1, 0],
  ["vsr", 3, 1],
] as const;

/** Seeds of the runs with crashes. */
const SEEDS = [0, 1, 2];

describe.each(SETS)("Under %s with %i producers, of which %i are down", (engine, producers, down) => {
  it.each(producers === 1 ? ["leader"] : ["leader", "follower"])("a %s rotates its key [K1]", (role) => {
    const cluster = open(engine, producers);
    const others = cluster.listOtherNodes(cluster.leader, producers);
    if (down > 0) cluster.crash(others.at(-1) as number);
    expectToEnd(cluster, rotate(cluster, role === "leader" ? cluster.leader : (others[0] as number)), 6_000);
    cluster.awaitConvergence();
  });

  it("a rotation ends although all nodes restart as soon as its first block is irreversible", () => {
    const cluster = open(engine, producers);
    const { leader } = cluster;
    if (down > 0) cluster.crash((leader + 1) % producers);
    const rotation = rotate(cluster, leader);
    const { ledger } = cluster.node(leader).replica;
    cluster.runUntil("the change begins", () => ledger.irreversible.setsAfter.next !== undefined, 6_000);
    const { up } = cluster;
    for (const index of up) cluster.crash(index);
    for (const index of up) cluster.start(index);
    expectToEnd(cluster, rotation, 15_000);
  });

  it.each(SEEDS)("a rotation ends although nodes crash in the middle of it, seed %i", (seed) => {
    const cluster = open(engine, producers, seed);
    const random = createSeededRandom(seed);
    const below = (end: number): number => Math.floor(random.next() * end);
    const producer = below(producers);
    const dead = down > 0 && seed % 2 === 0 ? (producer + 1) % producers : undefined;
    if (dead !== undefined) cluster.crash(dead);
    const rotation = rotate(cluster, producer);
    const isJoint = (): boolean => cluster.head(producer).setsAfter.next !== undefined;
    cluster.runUntil("the change begins", () => rotation.holder !== producer || isJoint(), 15_000);
    cluster.simulation.beginWorkload();
    for (let crashes = 0; crashes < 4; crashes++) {
      cluster.advance(below(crashes === 0 ? 30 : 400));
      const victim = cluster.up[below(cluster.up.length)];
      if (victim === undefined) continue;
      cluster.crash(victim);
      cluster.advance(below(300));
      cluster.start(victim);
    }
    cluster.simulation.endWorkload();
    expectToEnd(cluster, rotation, 30_000);
    if (dead !== undefined) cluster.start(dead);
    cluster.awaitConvergence();
  });
});

it("A rotation also works under rules by which newcomers confirm nothing", () => {
  const cluster = open("bft", 3, 7, 1);
  expectToEnd(cluster, rotate(cluster, 0), 6_000);
});

it("A producer goes on with its old key while no change names the next key", () => {
  const cluster = open("bft", 3);
  const rotation = prepareKeyRotation(cluster, 0, 3);
  cluster.changeProducers(0, [2, 1, 0]);
  cluster.commit(0);
  expect(rotation).toMatchObject({ holder: 0, isRetired: false });
});

it("A producer does not confirm a change that would give it two seats", () => {
  const cluster = open("raft", 3);
  prepareKeyRotation(cluster, 0, 3);
  cluster.propose(0, [0, 1, 2, 3]);
  cluster.advance(3_000);
  expect(cluster.head(0).setsAfter.members).toHaveLength(3);
});

it.each(["raft", "vsr", "bft"] as const)(
  "Under %s, a pair survives the other's lost disk in a rotation [S18]",
  (engine) => {
    const cluster = open(engine, 2);
    const [lost, rotating] = [cluster.leader, 1 - cluster.leader];
    const rotation = rotate(cluster, rotating);
    const { ledger } = cluster.node(lost).replica;
    cluster.runUntil("the change is committed", () => ledger.committed.setsAfter.next !== undefined, 6_000);
    cluster.crash(lost);
    cluster.damageDisk(lost, "replaced");
    cluster.start(lost);
    expectToEnd(cluster, rotation, 60_000);
  },
);
