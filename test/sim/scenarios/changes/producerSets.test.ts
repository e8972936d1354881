/**
 * Changes of the producer set by joint consensus (docs/design/protocol.md, section 4, "Producer sets").
 */
import { describe, expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import { ENGINE_NAMES, type EngineName } from "../../../../chain/genesis.ts";
import { decodePayload, type Payload } from "../../../../consensus/replica/protocols.ts";
import { SYNC_MESSAGES } from "../../../../consensus/sync/messages.ts";
import { CHAIN_PROOF_WAIT_MS } from "../../../../consensus/sync/catchUp/syncTarget.ts";
import { SYNC_LIMITS } from "../../../../consensus/sync/constants.ts";
import type { ProofStep } from "../../../../consensus/sync/catchUpProof.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../../net/transport/envelope.ts";
import type { Lane } from "../../../../net/types.ts";
import { assertStatesMatchModel } from "../../../../tools/sim/oracles/convergence.ts";
import { Cluster, type ClusterOptions } from "../../../../tools/sim/scenarios/cluster.ts";

function open(engine: EngineName, producers: number, followers: number, options: ClusterOptions = {}): Cluster {
  return Cluster.open(producers, { engine, followers, changes: true, ...options });
}

/** Each pair of producer sets of four nodes, one after the other: a walk over all edges of the complete graph. */
function allPairs(): number[][] {
  const sets = Array.from({ length: 15 }, (_, i) => [0, 1, 2, 3].filter((node) => ((i + 1) >> node) & 1));
  const left = new Map(sets.map((set) => [set, sets.filter((each) => each !== set)]));
  const stack = [sets.at(-1) as number[]];
  const walk: number[][] = [];
  while (stack.length > 0) {
    const next = left.get(stack.at(-1) as number[])?.pop();
    if (next === undefined) walk.push(stack.pop() as number[]);
    else stack.push(next);
  }
  return walk.reverse();
}

describe.each(ENGINE_NAMES)("changes of the producer set under %s", (engine) => {
  it("Each set of up to four nodes can be replaced by each other one", { tags: ["release"] }, () => {
    const cluster = open(engine, 4, 0);
    const [first, ...rest] = allPairs();
    expect([first, rest.length]).toEqual([[0, 1, 2, 3], 210]);
    for (const set of rest) cluster.changeProducers(0, set);
    cluster.commit(0);
    cluster.awaitConvergence();
  });

  it("A change that begins while a node is cut off completes when the node is back, at the latest", () => {
    const cluster = open(engine, 4, 0);
    for (const [i, set] of allPairs().entries()) {
      if (i % 10 !== 3) continue;
      const away = i % 4;
      const at = (away + 1) % 4;
      cluster.isolate(away);
      cluster.propose(at, set);
      cluster.advance(1_500);
      cluster.heal();
      cluster.awaitProducerChangeDone(set, 30_000);
    }
    cluster.commit(0);
    cluster.awaitConvergence();
  });

  it("A change completes on an idle network, which makes no further blocks afterwards", () => {
    const cluster = open(engine, 3, 1);
    cluster.changeProducers(3, [0, 1, 2, 3]);
    const { height } = cluster.head(0);
    cluster.advance(20_000);
    expect(cluster.head(0).height).toBe(height);
    // Four blocks are needed: they propose the set, confirm it, end the change, and open the first view of the new set.
    // The first view has one, too.
    expect(height).toBeLessThanOrEqual(5);
  });

  it("Producers can be added and removed, and a dead one can be replaced", () => {
    const cluster = open(engine, 4, 1);
    cluster.changeProducers(0, [0, 1, 2, 3, 4]);
    cluster.changeProducers(0, [0, 1, 2, 4]);
    expect(cluster.status(3).engine.status).toBe("observer");
    cluster.crash(1);
    cluster.changeProducers(0, [0, 2, 3, 4]);
    cluster.commit(2);
    // The new set tolerates one dead node, too.
    cluster.crash(4);
    cluster.commit(0);
    cluster.start(1);
    cluster.start(4);
    cluster.awaitConvergence();
    expect(cluster.status(1).engine.status).toBe("observer");
  });

  it("A leader that removes itself hands over at once", () => {
    const cluster = open(engine, 4, 0);
    const before = cluster.leader;
    const rest = cluster.listOtherNodes(before);
    cluster.changeProducers(before, rest);
    expect(rest).toContain(cluster.awaitLeader(before));
    cluster.commit(before);
    expect(cluster.status(before).engine.status).toBe("observer");
    cluster.awaitConvergence();
  });

  it("A set that is proposed during another change has no effect", () => {
    const cluster = open(engine, 4, 2);
    cluster.beginProducerChange(0, [0, 1, 2, 3, 4]);
    cluster.propose(cluster.leader, [0, 1, 2]);
    cluster.propose(cluster.leader, [0, 1, 2, 3, 5]);
    cluster.runUntil("one set is in force", () => cluster.listProducers(0).length === 5, 10_000);
    cluster.awaitConvergence();
    const { changes } = cluster.simulation.oracles.producerSets;
    expect([changes, cluster.up.every((index) => cluster.listProducers(index).length === 5)]).toEqual([1, true]);
  });

  it("A change completes when the leader dies, at whatever moment", () => {
    for (let afterMs = 0; afterMs <= 36; afterMs += 3) {
      const cluster = open(engine, 4, 2);
      const leader = cluster.leader;
      const [at] = cluster.listOtherNodes(leader) as [number];
      const next = [...cluster.listOtherNodes(leader, 4, 5), 4];
      cluster.propose(at, next);
      cluster.advance(afterMs);
      cluster.crash(leader);
      cluster.runUntil("the change is done", () => cluster.listProducers(at).includes(4), 20_000);
      cluster.commit(at);
      cluster.start(leader);
      cluster.awaitConvergence();
    }
  });

  it("A change goes on when all nodes restart in the middle of it", () => {
    for (let afterMs = 2; afterMs <= 14; afterMs += 4) {
      const cluster = open(engine, 3, 2);
      cluster.beginProducerChange(0, [1, 2, 3, 4]);
      cluster.advance(afterMs);
      for (const index of cluster.up) cluster.crash(index);
      cluster.startAll();
      if (engine !== "bft") cluster.awaitLeader(undefined, 10_000);
      cluster.commit(1);
      cluster.awaitConvergence();
    }
  });

  it("A node that missed several changes catches up by the stream, and by ranges of blocks when it is far behind", () => {
    for (const syncLimits of [SYNC_LIMITS, { ...SYNC_LIMITS, farBehindBlocks: 6, rangeBlocks: 4 }]) {
      const cluster = open(engine, 4, 3, { syncLimits });
      cluster.isolate(6);
      for (const set of [
        [0, 1, 2, 4],
        [0, 1, 4, 5],
        [4, 5, 2, 3],
      ]) {
        cluster.propose(set[0] as number, set);
        cluster.awaitProducerChangeDone(set, undefined, [6]);
        for (let i = 0; i < 4; i++) cluster.commit(4);
      }
      cluster.heal();
      cluster.runUntil("node 6 is there", () => cluster.head(6).id === cluster.head(4).id, 30_000);
      // The node can be a producer as soon as it has caught up.
      cluster.changeProducers(6, [4, 5, 6, 2]);
      cluster.awaitConvergence();
    }
  });
});

describe("a fork at the block that proposes a set", () => {
  it.each(["raft", "vsr"] as const)(
    "Under %s, the set that a cut-off leader proposed gives way to the one that the others committed",
    (engine) => {
      const cluster = open(engine, 3, 2);
      const old = cluster.leader;
      const rest = [0, 1, 2].filter((index) => index !== old);
      cluster.part([old], cluster.listOtherNodes(old));
      // A set without newcomers needs no confirmation.
      cluster.propose(old, [old, rest[0]]);
      cluster.advance(20);
      expect(cluster.head(old).setsAfter.next?.configuration.producers.length).toBe(2);
      cluster.awaitLeader(old, 5_000);
      const [at] = rest as [number];
      cluster.propose(at, [...rest, 4]);
      cluster.runUntil("the others have changed", () => cluster.listProducers(at).includes(4), 10_000);
      const { height } = cluster.head(at);
      cluster.heal();
      cluster.runUntil("all know", () => cluster.up.every((index) => cluster.height(index) >= height), 20_000);
      cluster.awaitConvergence();
      // The set that the cut-off leader proposed may still be proposed, because its transaction waited.
      expect(cluster.up.every((index) => cluster.head(index).id === cluster.head(at).id)).toBe(true);
    },
  );

  it("A change that waits because the new set cannot be reached completes when it can be reached again", () => {
    for (const engine of ENGINE_NAMES) {
      const cluster = open(engine, 4, 3);
      cluster.beginProducerChange(0, [0, 4, 5, 6]);
      // The new set cannot be reached. The old set commits the proposal and nothing more.
      cluster.part([0, 1, 2, 3], [4, 5, 6]);
      cluster.advance(5_000);
      const height = Math.max(...[0, 1, 2, 3].map((index) => cluster.height(index)));
      // The block that ends the change waits for both sets.
      const { sets, block } = cluster.head(0);
      expect([sets.next?.configuration.producers.length, block.header.closing]).toEqual([4, true]);
      expect(cluster.head(0).height).toBe(height + 1);
      cluster.advance(5_000);
      expect(Math.max(...[0, 1, 2, 3].map((index) => cluster.height(index)))).toBe(height);
      cluster.heal();
      cluster.awaitProducerChangeDone([0, 4, 5, 6], 30_000);
      cluster.commit(4);
      cluster.awaitConvergence();
    }
  });
});

// A node that was away while the producers changed asks for the proofs that it needs to judge the chain of the others.

const LIMITS = { farBehindBlocks: 8, rangeBlocks: 8, rangeBytes: 16 * 1024, pullRanges: 8 };
const AWAY = 3;

function payloadOf(lane: Lane, parts: readonly Uint8Array[]): Payload | undefined {
  const opened = lane === "bulk" ? decodeEnvelope(concatBytes(...parts)) : undefined;
  const payload = opened && decodePayload("", opened.payload);
  return payload?.ok ? payload.value : undefined;
}

/**
 * Four producers, one of which was away while the set changed twice. Another one has died since, so that the others
 * commit nothing without the one that comes back.
 */
function changedTwice(engine: EngineName) {
  const seen = { requests: 0, pulls: 0 };
  const cluster = Cluster.open(4, {
    engine,
    changes: true,
    syncLimits: LIMITS,
    listener: {
      onStep: (node, _, effects) => {
        if (node.index !== AWAY) return;
        for (const effect of effects) {
          if (effect.kind === "log" && effect.message.includes("far behind")) seen.pulls++;
          if (effect.kind === "send" && payloadOf(effect.lane, effect.parts)?.kind === "proofRequest") seen.requests++;
        }
      },
    },
  });
  cluster.crash(AWAY);
  for (const set of [
    [1, 2, 0, AWAY],
    [2, 0, 1, AWAY],
  ]) {
    cluster.changeProducers(0, set);
    for (let i = 0; i < 10; i++) cluster.commit(0);
  }
  cluster.crash(0);
  return { cluster, seen };
}

/** From then on the first producer that sends a proof falsifies it in all its answers. */
function withByzantine(
  cluster: Cluster,
  changed: (steps: readonly ProofStep[]) => readonly ProofStep[] | undefined,
): void {
  let byzantine: number | undefined;
  for (const index of [1, 2]) {
    cluster.interceptFrames(index, (lane, parts) => {
      const payload = payloadOf(lane, parts);
      if (payload?.kind !== "proofResponse" || (byzantine ??= index) !== index) return [parts];
      cluster.simulation.oracles.markFaulty(cluster.node(index).key);
      const steps = changed(payload.steps);
      const { envelope } = decodeEnvelope(concatBytes(...parts))!;
      return steps === undefined ? [] : [encodeEnvelope(envelope, SYNC_MESSAGES.proofResponse.encode({ steps }))];
    });
  }
}

function falselySigned({ certificate, producers }: ProofStep): ProofStep {
  const changed = Uint8Array.from(certificate);
  changed[changed.length - 1]! ^= 1;
  return { certificate: changed, producers };
}

describe.each(ENGINE_NAMES)("a producer that was away during two changes of the set, under %s", (engine) => {
  it("It asks each neighbour once at most, catches up in one pull, and commits with the others", () => {
    const { cluster, seen } = changedTwice(engine);
    cluster.start(AWAY);
    cluster.submit(1);
    cluster.awaitConvergence(5_000);
    expect(seen.pulls).toBe(1);
    expect(seen.requests).toBeLessThanOrEqual(2);
  });

  it.each<[string, number, Parameters<typeof withByzantine>[1]]>([
    ["sends a false signature", 1, (steps) => [...steps.slice(0, -1), falselySigned(steps.at(-1)!)]],
    ["leaves a change out", 0, (steps) => steps.slice(1)],
    ["does not answer", 0, () => undefined],
  ])("It gets a proof from another neighbour without delay when the first one %s", (_, blamed, changed) => {
    const { cluster, seen } = changedTwice(engine);
    withByzantine(cluster, changed);
    cluster.start(AWAY);
    cluster.runUntil("it has caught up", () => cluster.height(AWAY) >= cluster.height(1), CHAIN_PROOF_WAIT_MS + 500);
    expect(seen.pulls).toBe(1);
    expect(cluster.status(AWAY).faults["badSignature"]).toBe(blamed);
    cluster.submit(1);
    cluster.awaitConvergence(10_000);
  });
});

it("A node that dropped the blocks of a change while it chose a chain blames nobody for the new producer's blocks", () => {
  const [source, late, successor] = [0, 4, 5];
  const cluster = Cluster.open(4, { engine: "bft", followers: 2, changes: true });
  // The only neighbour streams blocks at once, but its proof is too late for the choice.
  cluster.interceptFrames(source, (lane, parts) => (payloadOf(lane, parts)?.kind === "proofResponse" ? [] : [parts]));
  cluster.part([late], cluster.listOtherNodes(source, late));
  cluster.growChain(source, 1);
  cluster.advance(2 * CHAIN_PROOF_WAIT_MS);
  cluster.crash(late);
  cluster.growChain(source, 3);
  cluster.start(late);
  cluster.runUntil("it is linked", () => cluster.status(late).peers.length > 0, 2_000);
  cluster.propose(source, [successor]);
  cluster.awaitProducerChangeDone([successor], undefined, [late]);
  cluster.advance(CHAIN_PROOF_WAIT_MS / 2);
  cluster.commit(successor);
  const before = cluster.head(late).height;
  cluster.advance(CHAIN_PROOF_WAIT_MS / 2);
  expect(cluster.head(late).height).toBe(before);
  cluster.commit(successor);
  cluster.runUntil("it has caught up", () => cluster.height(late) === cluster.height(source), 2_000);
  cluster.heal();
  cluster.awaitConvergence();
});

it("A node proves its state also while the newest block that it has begins a change of the producers", () => {
  const cluster = Cluster.open(3, { changes: "proposed", followers: 1 });
  cluster.commit(0, 3);
  cluster.propose(0, [0, 1, 3]);
  const begins = (index: number): boolean => {
    const { height, setsAfter } = cluster.node(index).replica.ledger.irreversible;
    return setsAfter.next?.height === height;
  };
  cluster.runUntil("the block is irreversible", () => cluster.up.some(begins), 5_000);
  assertStatesMatchModel(cluster.simulation);
});

it("A certificate that overtakes a change of the producers counts as soon as the blocks have come [H5]", () => {
  const follower = 3;
  const cluster = Cluster.open(3, { changes: "proposed", followers: 1 });
  cluster.commit(0);
  cluster.awaitConvergence();
  cluster.simulation.network.clog(follower);
  cluster.propose(0, [0, 1]);
  cluster.runUntil("the set has changed", () => cluster.head(0).sets.members.length === 2, 5_000);
  cluster.commit(0);
  cluster.advance(300);
  cluster.simulation.network.unclog(follower);
  cluster.runUntil("the last block is irreversible", () => cluster.height(follower) === cluster.height(0), 100);
});
