/**
 * Faults of the simulator: each kind does what it says, drawn faults can be replayed, and a failing run can be made
 * smaller and saved.
 */
import { rmSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { drawFaultProfile, NO_FAULTS, NO_WORKLOAD, PROFILE_NAMES } from "../../tools/sim/faultProfiles.ts";
import { SeededRandom } from "../../tools/sim/world/seededRandom.ts";
import { readReplayFile, writeReplayFile } from "../../tools/sim/command.ts";
import { runSimulation } from "../../tools/sim/run.ts";
import { describeFault, type Fault, type ScheduledFault } from "../../tools/sim/faultSchedule.ts";
import { type ExplicitRun, shrink } from "../../tools/sim/sweep/shrink.ts";
import { raftRecordMessage } from "../../consensus/raft/raftVoteRecord.ts";
import { Simulation } from "../../tools/sim/simulation.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const calm = (fault: Fault, producers = 3, followers = 0): Simulation => {
  const simulation = new Simulation({ seed: 1, producers, followers, workload: NO_WORKLOAD });
  simulation.startAll();
  simulation.advance(3_000);
  simulation.faults.begin([{ atUs: 3_000_000, fault }]);
  return simulation;
};

describe("faults", () => {
  it("Replaying the recorded faults of a run repeats the run", () => {
    const options = {
      seed: 7,
      producers: 3,
      followers: 1,
      faults: "wild",
      workload: "default",
      durationMs: 6_000,
    } as const;
    const drawn = runSimulation(options);
    expect(drawn.schedule.length).toBeGreaterThan(3);
    const again = runSimulation({ ...options, faults: drawn.drawnProfile, schedule: drawn.schedule });
    expect(again.schedule).toEqual(drawn.schedule);
    expect([again.irreversibleHeight, again.highestView]).toEqual([drawn.irreversibleHeight, drawn.highestView]);
  });

  it("An overloaded node needs time for every step", () => {
    const simulation = calm({ kind: "slow", node: 0, durationMs: 1_000, stepMs: 50 });
    simulation.advance(1);
    const before = simulation.node(0).pausedUntil;
    simulation.advance(500);
    expect(simulation.node(0).pausedUntil).toBeGreaterThan(before);
  });

  it("A full disk takes no writes until there is room: the leader loses no promise, and then goes on", () => {
    const simulation = calm({ kind: "diskFull", node: 0, durationMs: 2_000 }, 1);
    simulation.advance(1);
    const { height } = simulation.oracles.finality;
    const [id] = simulation.workload.submitNewTransactions(simulation.node(0), 1);
    simulation.advance(1_500);
    expect(simulation.oracles.finality.height).toBe(height);
    simulation.advance(1_000);
    expect(simulation.oracles.transactions.findPosition(id as string)).toBeDefined();
  });

  it("A node whose disk cannot be read sends no old blocks. A follower gets them as soon as the disk works again", () => {
    const simulation = new Simulation({ seed: 1, producers: 1, followers: 1, workload: NO_WORKLOAD });
    simulation.start(0);
    simulation.advance(2_000);
    for (let i = 0; i < 20; i++) {
      simulation.workload.submitNewTransactions(simulation.node(0), 1);
      simulation.advance(100);
    }
    const { height } = simulation.oracles.finality;
    expect(height).toBeGreaterThan(10);
    simulation.faults.begin([
      { atUs: simulation.queue.now, fault: { kind: "readErrors", node: 0, durationMs: 3_000 } },
    ]);
    simulation.start(1);
    simulation.advance(2_900);
    expect(simulation.node(1).replica.ledger.oldest.height).toBe(0);
    simulation.runUntil(
      "the follower has all",
      () => simulation.node(1).replica.ledger.oldest.height === height,
      15_000,
    );
  });

  it("A producer that restarts with an empty disk follows the chain, and does not vote", () => {
    const simulation = calm({
      kind: "crash",
      node: 0,
      downMs: 100,
      silent: false,
      midStep: false,
      aloneMs: 0,
      damage: "disk",
    });
    const { length } = simulation.nodes;
    simulation.advance(8_000);
    const { status } = simulation.node(0).replica.getStatus().engine;
    expect([status, length]).toEqual(["recovering", 3]);
    expect(simulation.node(0).replica.ledger.head.id).toBe(simulation.node(1).replica.ledger.head.id);
    expect(simulation.node(0).replica.ledger.head.height).toBeGreaterThan(0);
  });

  it("A producer that restarts without its journal has lost its last blocks and its vote record", () => {
    const damage = { ...NO_FAULTS.damage, journal: 1 };
    const simulation = new Simulation({
      seed: 1,
      producers: 3,
      faults: { ...NO_FAULTS, damage },
      workload: NO_WORKLOAD,
    });
    simulation.startAll();
    simulation.runUntil("somebody leads", () => simulation.findLeader() !== undefined, 5_000);
    const node = simulation.node(0);
    const submitted = simulation.workload.submitNewTransactions(node, 1);
    simulation.runUntil(
      "it is committed",
      () => simulation.oracles.transactions.findPosition(submitted[0] as string) !== undefined,
      500,
    );
    const { irreversibleHeight, record } = node.disk;
    expect(record).toBeDefined();
    simulation.crash(0);
    node.damageDisk("journal");
    simulation.oracles.onDiskDamage(node, "journal");
    expect(node.disk.record).toBeUndefined();
    expect(node.disk.irreversibleHeight).toBeLessThan(irreversibleHeight);
    simulation.start(0);
    simulation.advance(5_000);
    expect(node.replica.getStatus().engine.status).toBe("recovering");
    expect(node.replica.ledger.head.id).toBe(simulation.node(1).replica.ledger.head.id);
  });

  it("A disk that returns an old vote record still has all blocks, and the record can be decoded", () => {
    const simulation = new Simulation({ seed: 1, producers: 3, workload: NO_WORKLOAD });
    simulation.startAll();
    simulation.advance(3_000);
    const node = simulation.node(0);
    simulation.workload.submitNewTransactions(node, 1);
    simulation.advance(100);
    const { irreversibleHeight, record } = node.disk;
    simulation.crash(0);
    node.damageDisk("oldRecord");
    expect(node.disk.irreversibleHeight).toBe(irreversibleHeight);
    expect(raftRecordMessage.decode(node.disk.record as Uint8Array).ok).toBe(true);
    expect(node.disk.record).not.toEqual(record);
  });

  it("A leader whose clock is a year ahead delays no transaction, and its blocks have the time of the others", () => {
    const simulation = new Simulation({ seed: 3, producers: 3, workload: NO_WORKLOAD });
    simulation.startAll();
    simulation.runUntil("somebody leads", () => simulation.findLeader() !== undefined, 5_000);
    simulation.advance(1_000);
    const leader = simulation.findLeader() as number;
    simulation.node(leader).jumpClock(365 * 24 * 3_600_000);
    const other = simulation.node((leader + 1) % 3);
    const [id] = simulation.workload.submitNewTransactions(other, 1);
    simulation.runUntil(
      "irreversible",
      () => simulation.oracles.transactions.findPosition(id as string) !== undefined,
      1_000,
    );
    const { time } = other.replica.ledger.head.block.header;
    expect(Math.abs(time - other.clockMs)).toBeLessThan(1_000);
  });

  it("Every kind of fault has a description", () => {
    const kinds: Fault[] = [
      { kind: "partition", pairs: [[0, 1]], durationMs: 10 },
      { kind: "breakLinks", node: 0, peers: [1] },
      { kind: "clog", node: 0, durationMs: 10 },
      { kind: "pause", node: 0, durationMs: 10 },
      { kind: "clockJump", node: 0, jumpMs: -3 },
      { kind: "operate", node: 0, how: "reject", durationMs: 10 },
      { kind: "secondProcess", node: 0, durationMs: 10 },
    ];
    for (const fault of kinds) expect(describeFault({ atUs: 1_500, fault })).toMatch(/^ +1\.500 ms \S+/);
  });
});

describe("making a failing run smaller", () => {
  /** A producer that has lost its record does not vote any more, so that the others must keep a quorum. */
  const deadly: Fault = {
    kind: "crash",
    node: 0,
    downMs: 1e9,
    silent: false,
    midStep: false,
    aloneMs: 0,
    damage: "record",
  };
  const noise: ScheduledFault[] = Array.from({ length: 8 }, (_, i) => ({
    atUs: 200_000 * (i + 1),
    fault: { kind: "pause", node: i % 2, durationMs: 20 },
  }));

  it("The search finds the only fault that matters, in whole milliseconds: the lost record of a single producer", () => {
    const schedule = [
      ...noise.slice(0, 4),
      { atUs: 900_370, fault: { ...deadly, downMs: 1e9 + 0.3 } },
      ...noise.slice(4),
    ];
    const run: ExplicitRun = {
      seed: 5,
      producers: 1,
      followers: 1,
      durationMs: 4_000,
      profile: NO_FAULTS,
      schedule,
    };
    const shrunk = shrink(run, "liveness", 60);
    expect(shrunk?.run.schedule).toEqual([{ atUs: 900_000, fault: deadly }]);
    expect(shrunk?.run.followers).toBe(0);
    expect(shrunk?.run.durationMs).toBeLessThan(4_000);
    expect(shrunk?.result.violation?.oracle).toBe("liveness");
  });

  it("The search finds nothing when the run does not break a rule of that oracle", () => {
    const run = { seed: 5, producers: 1, followers: 0, durationMs: 500, profile: NO_FAULTS, schedule: noise };
    expect(shrink(run, "finality", 5)).toBeUndefined();
  });

  it("A saved run can be read again, with all infinite intervals", () => {
    const directory = scratchDirectory();
    try {
      const path = join(directory, "run.json");
      for (const name of PROFILE_NAMES) {
        const profile = drawFaultProfile(new SeededRandom(3), name);
        const run = { seed: 5, producers: 1, followers: 0, durationMs: 500, profile, schedule: noise };
        writeReplayFile(path, run);
        expect(readReplayFile(path)).toEqual(run);
      }
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
});

describe("faults of links", () => {
  it("When two nodes dial each other at once, one or both see their link go down and come up again", () => {
    const simulation = new Simulation({
      seed: 5,
      producers: 3,
      faults: { ...NO_FAULTS, mutualConnects: 1 },
      workload: NO_WORKLOAD,
    });
    const seen = new Map<string, string[]>();
    simulation.listeners.push({
      onStep: ({ index }, input) => {
        if (input.kind !== "peerUp" && input.kind !== "peerDown") return;
        const link = `${index} with ${simulation.indexOf(input.peer)}`;
        seen.set(link, [...(seen.get(link) ?? []), input.kind]);
      },
    });
    simulation.startAll();
    simulation.advance(3_000);
    const sequences = new Set([...seen.values()].map((events) => events.join(" ")));
    expect(sequences).toEqual(new Set(["peerUp", "peerUp peerDown peerUp"]));
    expect(simulation.network.areAllLinksUp(simulation.nodes)).toBe(true);
    expect(simulation.findLeader()).toBeDefined();
  });

  it("A node that sends unreadable frames loses its links, and harms no other node", () => {
    const faults = { ...NO_FAULTS, garbled: 0.3 };
    const reasons = new Set<string>();
    const prepare = (simulation: Simulation): void => {
      simulation.listeners.push({
        onStep: ({ index }, _, effects) => {
          for (const effect of effects)
            if (effect.kind === "disconnect")
              reasons.add(`${index} ${simulation.indexOf(effect.peer)} ${effect.reason}`);
        },
      });
    };
    const result = runSimulation({ seed: 3, producers: 3, followers: 1, faults, durationMs: 6_000, prepare });
    expect(result.violation).toBeUndefined();
    expect(reasons).toContain("0 3 undecodable");
    expect([...reasons].every((reason) => /^[012] 3 /.test(reason))).toBe(true);
  });
});
