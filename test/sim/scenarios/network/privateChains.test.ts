/** Only admitted nodes get links on a private chain (docs/design/network.md, "Private chains"). */
import { describe, expect, it } from "vitest";
import { ENGINE_NAMES } from "../../../../chain/producers/engineName.ts";
import { hashFollowerDecision } from "../../../../consensus/membership/followerList.ts";
import { type GateFrame, gateFrameMessage } from "../../../../consensus/membership/memberAdmission.ts";
import { describeFailure } from "../../../../tools/sim/command.ts";
import { Cluster, type ClusterOptions } from "../../../../tools/sim/scenarios/cluster.ts";
import { planSweep, runPlannedSimulation } from "../../../../tools/sim/sweep/plan.ts";
import type { SimulatedAdmission } from "../../../../tools/sim/world/simulatedAdmission.ts";

/** Time in which a refused node dials again, ms. */
const REDIAL_MS = 5_000;
const STRANGER = "e".repeat(64);

function open(producers: number, followers: number, options: ClusterOptions = {}) {
  const cluster = Cluster.open(producers, {
    changes: "proposed",
    private: true,
    followers,
    ...options,
  });
  const { network } = cluster.simulation;
  const isLinked = (a: number, b: number): boolean => network.isLinked(a, b);
  const awaitLink = (a: number, b: number): number =>
    cluster.runUntil("two nodes link", () => isLinked(a, b), 2 * REDIAL_MS);
  return { cluster, network, gates: cluster.simulation.admission as SimulatedAdmission, isLinked, awaitLink };
}

/** Connects a stranger with the gate of a node, and lets it send frames. */
function knock(gates: SimulatedAdmission, at: number, frames: readonly Partial<GateFrame>[], hasGate = true) {
  const seen: unknown[] = [];
  const connection = gates.getAdmissionControl(at).connect({
    peer: STRANGER,
    isDialed: false,
    hasGate,
    isVeiled: true,
    send: (frame) => void seen.push(gateFrameMessage.decode(frame)),
    sendUnredactedInit: () => void seen.push("unveil"),
    admit: () => void seen.push("pass"),
    close: (reason) => void seen.push(reason),
  });
  for (const frame of frames) connection.receive(gateFrameMessage.encode({ asks: false, ...frame }));
  return seen;
}
const UNKNOWN = { ok: true, value: { admits: false, asks: false } };

describe.each(ENGINE_NAMES)("Under %s", (engine) => {
  it("a node that was away drops a removed producer before it gets a block, also after a restart", () => {
    const [removed, away, newcomer] = [3, 4, 5];
    const { cluster, network, gates, isLinked, awaitLink } = open(4, 2, { engine });
    gates.setAdmission(0, [away], true);
    awaitLink(away, removed);
    for (const index of [removed, away]) cluster.crash(index);
    cluster.changeProducers(0, [0, 1, 2, newcomer], 30_000);
    cluster.growChain(0, 3);
    const others = [0, 1, 2, newcomer];
    cluster.part([removed, away], others);
    for (const index of [removed, away]) cluster.start(index);
    awaitLink(away, removed);
    const height = cluster.height(away);

    network.clog(away);
    cluster.join([away], [newcomer]);
    awaitLink(away, newcomer);
    expect([isLinked(away, removed), cluster.height(away)]).toEqual([false, height]);
    cluster.crash(away);
    cluster.part([away], others);
    cluster.start(away);
    cluster.advance(REDIAL_MS);
    expect(isLinked(away, removed)).toBe(false);

    cluster.heal();
    cluster.runUntil("the node catches up", () => cluster.height(away) === cluster.height(0), 20_000);
    expect(cluster.height(removed)).toBeLessThanOrEqual(height);
  });

  it("the only producer hands the chain to another engine and producer, and loses its link and its follower then", () => {
    const { cluster, gates, isLinked, awaitLink } = open(1, 2, { engine });
    gates.setAdmission(0, [2], true);
    awaitLink(0, 2);
    cluster.propose(0, [1], engine === "bft" ? "raft" : "bft");
    cluster.awaitProducerChangeDone([1], 30_000, [0, 2]);
    cluster.commit(1);
    cluster.advance(REDIAL_MS);
    expect([isLinked(0, 1), isLinked(1, 2)]).toEqual([false, false]);
  });
});

it("A node that has missed the closing of the chain drops the outsider before it gets a block, until the chain opens", () => {
  const [away, outsider] = [1, 2];
  const { cluster, network, gates, isLinked, awaitLink } = open(1, 2, { private: "proposed" });
  gates.setAdmission(0, [away], true);
  cluster.part([0], [away, outsider]);
  for (const index of [away, outsider]) network.breakLink(0, index);
  cluster.simulation.proposePrivacyChange(0, true);
  cluster.runUntil("the chain is closed", () => gates.getAdmissionControl(0).isPrivate, 5_000);
  cluster.commit(0);
  awaitLink(away, outsider);
  network.clog(away);
  cluster.join([0], [away, outsider]);
  awaitLink(0, away);
  expect(isLinked(away, outsider)).toBe(false);
  cluster.heal();
  cluster.simulation.proposePrivacyChange(0, false);
  cluster.awaitConvergence();
});

it("A follower stays admitted while its producer is down, and a node that missed its revocation learns it first", () => {
  const [follower, away] = [3, 4];
  const { cluster, gates, isLinked, awaitLink } = open(3, 2);
  gates.setAdmission(0, [follower], true);
  gates.setAdmission(1, [away], true);
  awaitLink(follower, away);
  for (const index of [0, 2, follower]) cluster.crash(index);
  for (const index of [2, follower]) cluster.start(index);
  awaitLink(2, follower);
  cluster.crash(away);
  gates.setAdmission(0, [follower], false);
  cluster.start(0);
  cluster.runUntil("the follower is cut off", () => !isLinked(1, follower) && !isLinked(2, follower), REDIAL_MS);
  cluster.start(away);
  awaitLink(1, away);
  expect(isLinked(away, follower)).toBe(false);
});

it("A node that has missed the end of its own key rotation gets a link with the old key, until it has switched", () => {
  const [old, next, follower] = [2, 3, 4];
  const { cluster, gates, isLinked, awaitLink } = open(3, 2);
  gates.setAdmission(old, [follower], true);
  cluster.crash(old);
  cluster.propose(0, [0, 1, next]);
  cluster.awaitProducerChangeDone([0, 1, next], 30_000, [follower]);
  cluster.node(old).otherKey = { role: "next", key: cluster.node(next).key };
  gates.everAdmitted.add(cluster.node(old).key);
  cluster.start(old);
  for (const index of [old, follower]) awaitLink(0, index);
  cluster.crash(next);
  cluster.node(next).otherKey = { role: "former", key: cluster.node(old).key };
  cluster.start(next);
  cluster.advance(REDIAL_MS);
  expect([isLinked(0, old), isLinked(0, follower)]).toEqual([false, true]);
});

describe("The gate of a producer", () => {
  const { cluster, gates } = open(1, 1);
  const { keys, genesis } = cluster.simulation;
  const listOf = (producer: number, signer: number, chainId = genesis.chainId, at = 1): Partial<GateFrame> => {
    const decision = { key: STRANGER, name: "", at, admitted: true };
    const signature = keys.sign(cluster.node(signer).key, hashFollowerDecision(chainId, decision));
    return { list: { producer: cluster.node(producer).key, decisions: [{ ...decision, signature }] } };
  };
  gates.setAdmission(0, [1], true);

  it("tells a stranger only that it is not admitted, and tells a node without a gate nothing", () => {
    expect(knock(gates, 0, [{ admits: true, asks: true }])).toEqual([UNKNOWN, "notAdmitted"]);
    expect(knock(gates, 0, [], false)).toEqual(["notAdmitted"]);
  });

  it("closes a connection that sends empty frames without end", () => {
    const frames = Array.from({ length: 40_000 }, () => ({}));
    expect(knock(gates, 0, frames)).toEqual([UNKNOWN, "misbehaviour"]);
  });

  it("takes no admission that a follower has signed, or that is for another chain", () => {
    expect(knock(gates, 0, [listOf(1, 1), { admits: true }])).toEqual([UNKNOWN, "notAdmitted"]);
    expect(knock(gates, 0, [listOf(0, 1), { admits: true }])).toEqual([UNKNOWN, "misbehaviour"]);
    expect(knock(gates, 0, [listOf(0, 0, STRANGER), { admits: true }])).toEqual([UNKNOWN, "misbehaviour"]);
  });

  it("lets a stranger pass that shows its admission", () => {
    expect(knock(gates, 0, [listOf(0, 0), { admits: true }]).filter((each) => typeof each === "string")).toEqual([
      "unveil",
      "pass",
    ]);
  });

  it("passes on few changes of a producer's list in a second, and the newest change afterwards", () => {
    const lists = Array.from({ length: 100 }, (_, index) => listOf(0, 0, genesis.chainId, 1_000 + index));
    const seen = knock(
      gates,
      0,
      lists.map((list) => ({ ...list, admits: true })),
    );
    expect(seen.length).toBeLessThan(20);
    gates.getAdmissionControl(0).tick();
    expect(gates.getAdmissionControl(0).members.lists[0]?.decisions[0]?.at).toBe(1_099);
  });
});

describe("Proofs of later producers", () => {
  /** Proofs of a chain whose producer has handed over to a node. All these clusters have the same genesis and keys. */
  const handedTo = (next: number) => {
    const { cluster, gates } = open(1, 3);
    cluster.propose(0, [next]);
    cluster.awaitProducerChangeDone([next], 30_000, cluster.listOtherNodes(next));
    cluster.commit(next);
    return [...gates.getAdmissionControl(next).members.listChangeProofsAbove(0)];
  };
  const admittedAfter = (steps: ReturnType<typeof handedTo>): number[] => {
    const { cluster, gates } = open(1, 3);
    knock(gates, 3, [...steps.map((step) => ({ step })), { admits: true }]);
    return cluster
      .listOtherNodes()
      .filter((index) => gates.getAdmissionControl(3).members.isAdmitted(cluster.node(index).key));
  };

  it("The old set stays admitted until the new set has certified a block alone", () => {
    const toOne = handedTo(1);
    expect(admittedAfter(toOne.slice(0, 1))).toEqual([0, 1]);
    expect(admittedAfter(toOne)).toEqual([1]);
  });

  it("A proof with a wrong signature admits nobody", () => {
    const damaged = handedTo(1).map((step) => {
      const certificate = new Uint8Array(step.certificate);
      certificate[certificate.length - 1]! ^= 1;
      return { ...step, certificate };
    });
    expect(admittedAfter(damaged)).toEqual([0]);
  });

  it("Former producers that sign another end of their set do not lock the true producers out", () => {
    expect(admittedAfter([...handedTo(2), ...handedTo(1)])).toEqual([1, 2]);
  });
});

it.each(ENGINE_NAMES)("Under %s a private chain keeps all rules through changes, snapshots and pruning", (engine) => {
  const options = { firstSeed: 1, seeds: 1, producers: [4, 4], followers: [3, 3], durationMs: 3_000 } as const;
  const drawn = { private: true, changes: true, snapshots: true, prunes: true, long: false, byzantine: 0 };
  for (const run of planSweep({ ...options, ...drawn, engine, faults: "default", topology: "mesh" })) {
    const result = runPlannedSimulation(run);
    if (result.violation !== undefined) expect.fail(describeFailure(run, result));
  }
});

it("Every node knows which producers admit a follower, until they revoke it", () => {
  const { cluster, gates } = open(3, 1);
  const findAdmitters = (): number[] => {
    cluster.advance(REDIAL_MS);
    const keys = gates.getAdmissionControl(2).members.findAdmittingProducers(cluster.node(3).key);
    return keys.map((key) => cluster.simulation.indexOf(key)).toSorted((a, b) => a - b);
  };
  for (const producer of [0, 1]) gates.setAdmission(producer, [3], true);
  expect(findAdmitters()).toEqual([0, 1]);
  gates.setAdmission(0, [3], false);
  expect(findAdmitters()).toEqual([1]);
});
