/** BFT: votes, view changes, turns, early votes, and Byzantine producers. All oracles check these runs, too. */
import { describe, expect, it } from "vitest";
import { concatBytes } from "../../../../base/bytes.ts";
import type { Block } from "../../../../chain/block/block.ts";
import { createStaticProducerLookup } from "../../../../chain/producers/producerSets.ts";
import { decodeQuorumCertificate, encodeHandoffJustification } from "../../../../consensus/bft/certificates.ts";
import { CONSENSUS_DEFAULTS, EARLY_VOTE_TTL_MS } from "../../../../consensus/constants.ts";
import { encodeVotes } from "../../../../consensus/messages/engineMessages.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { decodeSyncMessage, STREAM_MESSAGES } from "../../../../consensus/sync/streamMessages.ts";
import type { Effect } from "../../../../consensus/replica/types.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { assertCommitConflictDetected } from "../../../../tools/sim/oracles/convergence.ts";
import { NO_FAULTS, NO_WORKLOAD } from "../../../../tools/sim/faultProfiles.ts";
import { runSimulation } from "../../../../tools/sim/run.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import {
  Cluster,
  startByzantineBehaviour,
  createByzantineToolkit,
  openBftCluster,
} from "../../../../tools/sim/scenarios/cluster.ts";
import { decodeWireFrame } from "../../../../tools/sim/oracles/wireDecoders.ts";
import { countViewChanges } from "../../../fixtures/viewChanges.ts";

const view = (cluster: Cluster, index: number): number => cluster.engineStatus(index).view;

/** Time that each message takes, in ms. Everything else takes next to nothing. */
const DELAY_MS = 10;
const EVEN = {
  ...NO_FAULTS,
  latency: { lowMs: DELAY_MS, highMs: DELAY_MS, jitter: 0, tailChance: 0, tailMs: 0 },
  disk: { typicalMs: 0.01, capMs: 0.02 },
};

describe("finality", () => {
  it("Every producer commits a block after three message delays when nothing fails", () => {
    const cluster = openBftCluster(4, { faults: EVEN });
    cluster.advance(2_000);
    const { leader } = cluster;
    const height = cluster.height(leader);
    cluster.submit(leader);
    const tookMs = cluster.listOtherNodes().map(() => 0);
    const began = cluster.simulation.nowMs;
    cluster.runUntil(
      "all have it",
      () => {
        for (const index of cluster.listOtherNodes())
          if (cluster.height(index) > height) tookMs[index] ||= cluster.simulation.nowMs - began;
        return tookMs.every((each) => each > 0);
      },
      200,
    );
    for (const each of tookMs) expect(Math.floor(each / DELAY_MS)).toBe(3);
  });
});

describe("votes", () => {
  it("A producer that gets the commit votes before the prepare votes commits the block", () => {
    const cluster = openBftCluster(4, { faults: EVEN });
    const deaf = 3;
    for (const index of cluster.listOtherNodes(deaf)) {
      cluster.interceptFrames(index, (lane, parts, to) =>
        to === deaf && lane === "urgent" ? without("prepares", cluster, parts) : [parts],
      );
    }
    cluster.commit(0, 2);
    const committed = cluster.height(0);
    cluster.runUntil("it has committed, too", () => cluster.height(deaf) >= committed, 1_000);
  });

  it("A producer that gets the certificate before its block commits the block", () => {
    const cluster = openBftCluster(4);
    cluster.simulation.network.clog(3);
    cluster.commit(0, 2);
    const before = cluster.height(3);
    cluster.advance(200);
    expect(cluster.height(3)).toBe(before);
    cluster.simulation.network.unclog(3);
    cluster.awaitConvergence();
    expect(cluster.height(3)).toBe(cluster.height(0));
  });
});

/** Leaves votes of one kind out of a frame. */
function without(
  kind: "prepares" | "commits",
  cluster: Cluster,
  parts: readonly Uint8Array[],
): readonly (readonly Uint8Array[])[] {
  const opened = decodeEnvelope(concatBytes(...parts));
  const decoded = opened && decodePayload(cluster.simulation.genesis.chainId, opened.payload);
  if (decoded?.ok !== true || decoded.value.kind !== "votes") return [parts];
  const { signer, votes } = decoded.value.votes;
  const others = votes.filter(({ commit }) => commit === (kind === "prepares"));
  return others.length === 0 ? [] : [encodeEnvelope(opened!.envelope, encodeVotes({ signer, votes: others }))];
}

describe("view changes", () => {
  it("A leader that opens its view below the highest prepared block gets no votes [B2]", () => {
    const cluster = openBftCluster(4);
    cluster.commit(cluster.leader);
    cluster.advance(1_000);
    const first = view(cluster, 0);
    const byzantine = (cluster.leader + 1) % 4;
    const honest = cluster.listOtherNodes(byzantine);
    const toolkit = createByzantineToolkit(cluster, byzantine);
    const committed = cluster.head(byzantine);
    let forged: Block | undefined;
    // The first view loses its commit votes and its closing block. The next leader sends a valid timeout certificate
    // with a false parent.
    for (const index of cluster.listOtherNodes())
      cluster.interceptFrames(index, (lane, parts) => {
        const sent = lane === "chain" ? decodeSyncMessage(concatBytes(...parts)) : undefined;
        const block = sent?.ok === true && sent.value.kind === "block" ? sent.value.block : undefined;
        if (index === byzantine && block?.header.view === first + 1) {
          forged ??= toolkit.makeEmptyChild(committed, first + 1, {}, { entry: block.entry });
          return [[encodeBlockFrame(forged)]];
        }
        if (block?.header.closing === true && block.header.view === first) return [];
        const message = decodeWireFrame(lane, parts);
        return message.kind === "votes" && message.votes.some((vote) => vote.commit && vote.view === first)
          ? []
          : [parts];
      });
    cluster.simulation.oracles.markFaulty(toolkit.key);
    cluster.submit(cluster.leader);
    cluster.advance(100);
    const prepared = cluster.head(honest[0]);
    expect(prepared.height).toBe(committed.height + 1);
    cluster.runUntil("the next leader has opened its view", () => forged !== undefined, 3_000);
    cluster.advance(100);
    cluster.crash(byzantine);
    cluster.runUntil("a block commits", () => cluster.height(honest[0]) >= prepared.height, 5_000);
    expect(cluster.simulation.oracles.listCommittedBlocks(prepared.height).at(-1)?.id).toBe(prepared.id);
  });

  it("A crash of the leader costs one view, and the next leader commits the transactions of the others", () => {
    const cluster = openBftCluster(4);
    const old = cluster.leader;
    const before = view(cluster, old);
    cluster.crash(old);
    const [id] = cluster.submit(cluster.listOtherNodes(old)[0] as number) as [string];
    cluster.runUntil("it is committed", () => cluster.findTransactionPosition(id) !== undefined, 8_000);
    cluster.awaitConvergence();
    for (const index of cluster.up) expect(view(cluster, index)).toBe(before + 1);
  });

  it("After a leader died on an idle network, the next transaction is sent to all producers at once, and the broken link speeds up the view change", () => {
    const cluster = openBftCluster(4, { followers: 1 });
    const old = cluster.leader;
    const before = view(cluster, old);
    cluster.advance(2_000);
    cluster.crash(old);
    cluster.advance(5_000);
    expect(view(cluster, cluster.up[0] as number)).toBe(before);
    for (const [at, views] of [
      [cluster.listOtherNodes(old)[0] as number, 1],
      [4, 2],
    ] as const) {
      const [id] = cluster.submit(at) as [string];
      // The bound of 5 s is longer than the 2 s after which a transaction is forwarded again, and shorter than a view
      // timeout.
      expect(
        cluster.runUntil("it is committed", () => cluster.findTransactionPosition(id) !== undefined, 5_000),
      ).toBeLessThan(500);
      cluster.awaitConvergence();
      for (const index of cluster.up) expect(view(cluster, index)).toBe(before + views);
      if (views === 2) break;
      cluster.start(old);
      cluster.awaitConvergence();
      cluster.crash(cluster.leader);
      cluster.advance(5_000);
    }
  });

  it("A view change while a block is being produced loses no transaction and executes none twice", () => {
    const cluster = openBftCluster(4);
    const old = cluster.leader;
    const ids = cluster.submit(old, 3_000);
    cluster.runUntil("the leader is at it", () => cluster.node(old).replica.ledger.isProducing, 1_000);
    cluster.isolate(old);
    const more = cluster.submit(cluster.listOtherNodes(old)[1] as number);
    cluster.runUntil(
      "another view is open",
      () => cluster.simulation.findLeader() !== old && cluster.findTransactionPosition(more[0] as string) !== undefined,
      15_000,
    );
    cluster.heal();
    cluster.awaitConvergence();
    for (const id of [...ids, ...more]) expect(cluster.findTransactionPosition(id)).toBeDefined();
  });

  it("When the next two leaders fail during a view change, the third one leads", () => {
    const cluster = openBftCluster(7);
    const old = cluster.leader;
    const before = view(cluster, old);
    cluster.crash(old);
    cluster.crash((before + 1) % 7);
    const [id] = cluster.submit((before + 3) % 7) as [string];
    cluster.runUntil("a view change is under way", () => view(cluster, (before + 3) % 7) > before, 5_000);
    cluster.runUntil("it is committed", () => cluster.findTransactionPosition(id) !== undefined, 20_000);
    expect(view(cluster, (before + 3) % 7)).toBe(before + 2);
    cluster.startAll();
    cluster.awaitConvergence();
  });

  it("A new view begins above all committed blocks, although a Byzantine producer reports too low a block", () => {
    // Node 2 is Byzantine, so that all three others are needed.
    const cluster = openBftCluster(4, { byzantine: 1 });
    const [byzantine] = cluster.simulation.byzantineNodes.map(({ index }) => index) as [number];
    startByzantineBehaviour(cluster, byzantine, "staleReports");
    const old = cluster.leader;
    expect(old).not.toBe(byzantine);
    for (let i = 0; i < 4; i++) cluster.commit(old);
    const committed = cluster.height(old);
    cluster.crash(old);
    const [witness] = cluster.listOtherNodes(old, byzantine) as [number];
    const [id] = cluster.submit(witness) as [string];
    cluster.runUntil("it is committed", () => cluster.findTransactionPosition(id) !== undefined, 20_000);
    expect(cluster.findTransactionPosition(id)?.height).toBeGreaterThan(committed);
    expect(cluster.status(witness).producers.find(({ key }) => key === cluster.node(byzantine).key)).toMatchObject({
      state: "faulty",
      because: "a view change that reports less than was committed",
    });
  });

  it("An idle network does not grow while one producer asks for other views all the time", () => {
    const cluster = openBftCluster(4, { byzantine: 1 });
    startByzantineBehaviour(cluster, cluster.simulation.byzantineNodes[0]?.index as number, "viewChanges");
    cluster.advance(1_000);
    const [first] = cluster.simulation.honest.map(({ index }) => index) as [number];
    const [before, height] = [view(cluster, first), cluster.head(first).height];
    cluster.advance(30_000);
    for (const { index } of cluster.simulation.honest)
      expect([view(cluster, index), cluster.head(index).height]).toEqual([before, height]);
  });
});

describe("a producer that makes two blocks", () => {
  it("All nodes detect a producer that makes two blocks, remember it after a restart, and tell new nodes", () => {
    const cluster = openBftCluster(4, { seed: 4, byzantine: 1, followers: 1 });
    const byzantine = cluster.leader;
    const [one, follower] = [cluster.listOtherNodes(byzantine)[0] as number, 4];
    cluster.crash(follower);
    startByzantineBehaviour(cluster, byzantine, "bothBlocks");
    cluster.commit(one, 3);
    const accused = (index: number): boolean =>
      cluster
        .status(index)
        .producers.some(
          ({ key, because }) => key === cluster.node(byzantine).key && (because ?? "silent") !== "silent",
        );
    const honest = cluster.listOtherNodes(byzantine, follower);
    cluster.runUntil("all know", () => honest.every(accused), 2_000);
    cluster.crash(one);
    cluster.start(one);
    expect(accused(one)).toBe(true);
    cluster.start(follower);
    cluster.runUntil("who was away knows", () => accused(follower), 2_000);
  });

  it("A producer with evidence against it gets no more turns, and the others lose no time for that", () => {
    const cluster = openBftCluster(4, { seed: 4, byzantine: 1, ...BUSY });
    const byzantine = cluster.leader;
    const [one] = cluster.listOtherNodes(byzantine) as [number];
    startByzantineBehaviour(cluster, byzantine, "bothBlocks");
    cluster.commit(one, 3);
    cluster.advance(500);
    cluster.node(byzantine).hostile = {
      index: byzantine,
      garbles: true,
      rewriteFrame: (_, parts) => [parts],
      onHeal: () => undefined,
    };
    const from = cluster.height(one);
    cluster.runUnderLoad(() => cluster.advance(8_000));
    const headers = cluster.simulation.oracles
      .listCommittedBlocks(cluster.height(one))
      .slice(from + 1)
      .map(({ header }) => header);
    expect(headers.at(-1).view).toBeGreaterThan(9);
    // An opening block that is certified before the closing block's commit is kept.
    expect(headers.filter(({ producer }) => producer === cluster.node(byzantine).key).length).toBeLessThanOrEqual(2);
    expect(Math.max(...headers.slice(1).map(({ time }, i) => time - headers[i].time))).toBeLessThan(100);
  });
});

describe("more Byzantine producers than BFT tolerates", () => {
  /**
   * Two of four producers are Byzantine. Each of the others sees its own chain, which the Byzantine producers help to
   * commit.
   */
  it("Two Byzantine producers of four make the others commit two chains. A node halts with both certificates as soon as they meet", () => {
    const cluster = Cluster.closed(4, { engine: "bft", seed: 4, byzantine: 2 });
    const byzantineNodes = cluster.simulation.byzantineNodes.map(({ index }) => index);
    const honest = cluster.listOtherNodes(...byzantineNodes) as [number, number];
    const [leader] = byzantineNodes as [number];
    expect(leader).toBe(1);
    const halts: Extract<Effect, { kind: "halt" }>[] = [];
    cluster.simulation.listeners.push({
      onStep: (_, __, effects) => {
        for (const effect of effects) if (effect.kind === "halt") halts.push(effect);
      },
    });
    cluster.part([honest[0]], [honest[1]]);
    for (const index of honest) cluster.start(index);
    const scriptedPeers = byzantineNodes.map((index) => cluster.replaceWithScriptedPeer(index));
    for (const [i, index] of honest.entries()) {
      const entry = encodeHandoffJustification(new Uint8Array(0));
      const zero = cluster.head(index);
      const block = createByzantineToolkit(cluster, leader).makeEmptyChild(
        zero,
        1,
        { time: zero.block.header.time + 1 + i },
        { entry },
      );
      const ref = { view: 1, height: 1, id: block.id };
      for (const [at, scripted] of scriptedPeers.entries()) {
        scripted.connect(index);
        scripted.answerVoteRecoveryRequest(index);
        if (at === 0) scripted.sendFrame(index, "chain", encodeBlockFrame(block));
        const toolkit = createByzantineToolkit(cluster, scripted.index);
        scripted.unicast(
          index,
          "urgent",
          toolkit.encodeVotes([toolkit.signVote(false, ref), toolkit.signVote(true, ref)]),
        );
      }
      cluster.runUntil(
        "the Byzantine producers and this one have committed it",
        () => cluster.height(index) === 1,
        1_000,
      );
    }
    const [a, b] = honest.map((index) => cluster.head(index).id);
    expect(a).not.toBe(b);
    cluster.heal();
    cluster.runUntil("it is found out", () => halts.length > 0, 10_000);
    assertCommitConflictDetected(cluster.simulation);
    const [halt] = halts as [(typeof halts)[0]];
    expect(halt.reason.code).toBe("FINALITY_CONFLICT");
    const { chainId, configuration } = cluster.simulation.genesis;
    const context = {
      chainId,
      ...createStaticProducerLookup(configuration),
      genesis: { view: 0, height: 0, id: cluster.simulation.genesisBlock.id },
    };
    const proven = halt.certificates.map((bytes) => {
      const certificate = decodeQuorumCertificate(bytes, context);
      if (!certificate.ok) throw new Error(certificate.error.detail);
      expect(certificate.value.claims.every((claim) => cluster.simulation.keys.verify(claim))).toBe(true);
      return certificate.value.ref.id;
    });
    expect(new Set(proven)).toEqual(new Set([a, b]));
  });

  it("Whatever two of four producers do, no node crashes, and the others notice conflicting commits", () => {
    const faults = { seed: 9, engine: "bft", producers: 4, byzantine: 2, faults: "lossy", durationMs: 4_000 } as const;
    expect(runSimulation(faults).violation).toBeUndefined();
  });
});

it("A follower that was away takes a block at once that its neighbours have only prepared", () => {
  const cluster = openBftCluster(4, { followers: 1 });
  cluster.commit(0, 3);
  cluster.awaitConvergence();
  cluster.crash(4);
  // Nobody hears a commit, so the next block stays prepared.
  for (const index of cluster.up)
    cluster.interceptFrames(index, (lane, parts) => (lane === "urgent" ? without("commits", cluster, parts) : [parts]));
  const committed = cluster.height(0);
  cluster.submit(0);
  cluster.advance(100);
  expect(cluster.up.map((index) => [cluster.height(index), cluster.head(index).height])).toEqual(
    Array(4).fill([committed, committed + 1]),
  );
  cluster.start(4);
  cluster.runUntil("the follower has it", () => cluster.head(4).height > committed, 1_000);
});

it("A follower beside producers that know of a commit from votes hears of it at once", () => {
  const cluster = Cluster.open(4, { engine: "bft", followers: 1, wired: (a, b) => Math.abs(a - b) === 1 });
  cluster.awaitConvergence();
  for (let i = 0; i < 10; i++) {
    const begun = cluster.simulation.nowMs;
    cluster.commit(4);
    expect(cluster.simulation.nowMs - begun).toBeLessThan(500);
  }
});

it("A producer that missed all commits and the certificate of the last block gets the certificate within seconds", () => {
  const cluster = openBftCluster(4);
  cluster.awaitConvergence();
  const late = cluster.listOtherNodes(cluster.leader)[0]!;
  for (const other of cluster.listOtherNodes(late)) {
    cluster.interceptFrames(other, (lane, parts, to) => {
      const { kind, votes } = decodeWireFrame(lane, parts);
      return to === late && (kind === "quorum" || (kind === "votes" && votes[0].commit)) ? [] : [parts];
    });
  }
  cluster.commit(cluster.leader);
  expect(cluster.height(late)).toBeLessThan(cluster.height(cluster.leader));
  for (const other of cluster.listOtherNodes(late)) cluster.node(other).hostile = undefined;
  // Their votes are not repeated, since they have committed the block.
  cluster.runUntil("it commits the block", () => cluster.height(late) === cluster.height(cluster.leader), 3_000);
});

// Turns: a leader closes its view itself, and one that does not is replaced.

const leadersView = (cluster: Cluster): number => cluster.status(cluster.leader).engine.view;
/** A commit takes longer than the mean pause between transactions, so some block is nearly always uncommitted. */
const BUSY = {
  faults: { ...NO_FAULTS, latency: { ...NO_FAULTS.latency, lowMs: 6, highMs: 10 } },
  workload: { ...NO_WORKLOAD, transactionsPerSecond: 50 },
};

/** Settings of a producer whose turn has no end. */
const ENDLESS = { viewTimeoutMs: 600_000 };

describe("a turn", () => {
  it("A view ends after its active time: the leader closes it and hands over, without a view change", () => {
    const cluster = openBftCluster(4, { ...BUSY, settings: { tenureMs: 500 } });
    const said: string[] = [];
    cluster.simulation.listeners.push({
      onStep: (_, __, effects) => {
        for (const effect of effects) if (effect.kind === "log") said.push(effect.message);
      },
    });
    cluster.runUnderLoad(() => cluster.advance(5_000));
    expect(leadersView(cluster)).toBeGreaterThan(3);
    expect(leadersView(cluster)).toBeLessThan(12);
    expect(said).not.toContain("asks for another view");
  });

  it("The next leader takes over when the closing block's certificate comes before the others' votes [B3]", () => {
    const [leader, next] = [1, 2];
    const cluster = openBftCluster(4, { settings: { tenureBlocks: 4 } });
    cluster.advance(500);
    const late: (() => void)[] = [];
    let isLate = true;
    for (const index of cluster.listOtherNodes(next))
      cluster.interceptFrames(index, (lane, parts, to) => {
        if (!isLate || to !== next) return [parts];
        if (lane !== "urgent") return index === leader ? [parts] : [];
        const frame = concatBytes(...parts);
        // Release 0.3.0 does not pass the prepare certificate on in a summary.
        if (decodeWireFrame(lane, parts).kind === "summary") return [];
        if (index === leader) return [parts];
        late.push(() => cluster.node(index).sendFrame(next, lane, [frame]));
        return [];
      });
    do {
      cluster.commit(leader);
      cluster.advance(20);
    } while (!cluster.node(next).replica.ledger.irreversible.block.header.closing);
    expect(view(cluster, next)).toBe(1);
    isLate = false;
    for (const send of late) send();
    cluster.runUntil("the next view is open", () => view(cluster, leader) === 2, 100);
  });

  it("A view does not end while there is nothing to commit", () => {
    const cluster = openBftCluster(4, { settings: { tenureMs: 500 } });
    cluster.advance(60_000);
    expect(leadersView(cluster)).toBe(1);
  });

  it(
    "With default settings each producer leads for a second of work, and nobody asks for another view",
    { tags: ["release"] },
    () => {
      const cluster = openBftCluster(4, BUSY);
      const viewChanges = countViewChanges(cluster);
      cluster.runUnderLoad(() => cluster.advance(8_500));
      expect([leadersView(cluster), viewChanges()]).toEqual([9, 0]);
    },
  );

  it("A leader that never closes its view is replaced after one and a half seconds", () => {
    const FIRST = 1;
    const cluster = openBftCluster(4, { ...BUSY, getNodeSettings: (index) => (index === FIRST ? ENDLESS : {}) });
    expect(cluster.leader).toBe(FIRST);
    cluster.runUnderLoad(() => {
      const tookMs = cluster.runUntil(
        "another leads",
        () => (cluster.simulation.findLeader() ?? FIRST) !== FIRST,
        1_600,
      );
      expect(tookMs).toBeGreaterThan(1_400);
    });
  });

  it("A producer that alone finds a turn too long goes on voting, as beside producers of 0.3.0", () => {
    const cluster = openBftCluster(4, { ...BUSY, getNodeSettings: (index) => (index === 0 ? {} : ENDLESS) });
    const viewChanges = countViewChanges(cluster);
    cluster.crash(2);
    cluster.runUnderLoad(() => cluster.advance(3_000));
    expect([leadersView(cluster), viewChanges()]).toEqual([1, 0]);
  });

  it("The next leader opens its view although the votes for the closing block reach only the others", () => {
    const [leader, next] = [1, 2];
    const cluster = openBftCluster(4, { settings: { tenureBlocks: 4 } });
    cluster.advance(500);
    const viewChanges = countViewChanges(cluster);
    for (const index of cluster.listOtherNodes(leader, next))
      cluster.interceptFrames(index, (lane, parts, to) =>
        to === next && decodeWireFrame(lane, parts).kind !== "summary" ? [] : [parts],
      );
    while (view(cluster, leader) === 1 && !cluster.head(leader).block.header.closing) {
      cluster.commit(leader);
      cluster.advance(20);
    }
    cluster.runUntil("the next view is open", () => cluster.head(leader).view === 2, 100);
    expect(viewChanges()).toBe(0);
  });

  it.each(["dead", "silent"])("With a %s producer, writes wait for a view timeout at most once", (how) => {
    const cluster = openBftCluster(4);
    if (how === "dead") cluster.crash(3);
    else
      cluster.interceptFrames(3, (lane, parts) =>
        lane === "urgent" && decodeWireFrame(lane, parts).kind !== "votes" ? [parts] : [],
      );
    const waits: number[] = [];
    while (cluster.head(0).view < 17) {
      const began = cluster.simulation.nowMs;
      cluster.commit(0);
      waits.push(cluster.simulation.nowMs - began);
      cluster.advance(100);
    }
    expect(waits.filter((ms) => ms > 250)).toHaveLength(how === "dead" ? 0 : 1);
  });
});

// Producers skip leaders that are known to be gone without waiting for a view timeout (docs/design/protocol.md, section 4).

const { viewTimeoutMs } = CONSENSUS_DEFAULTS;

it("When the next three leaders of ten crash together, the others commit within a view timeout", () => {
  const cluster = openBftCluster(10);
  const { view } = cluster.status(cluster.leader).engine;
  for (const turn of [0, 1, 2]) cluster.crash((view + turn) % 10);
  const began = cluster.simulation.nowMs;
  cluster.commit(cluster.up[0] as number);
  expect(cluster.simulation.nowMs - began).toBeLessThan(viewTimeoutMs);
});

it.each([1, 2, 3, 4])(
  "A new leader that restarts before it has opened its view asks for the next one (seed %i)",
  (seed) => {
    const cluster = openBftCluster(4, { seed });
    for (const index of [0, 1, 2, 3]) cluster.commit(index);
    cluster.awaitConvergence();
    const { view } = cluster.status(0).engine;
    const next = (view + 1) % 4;
    cluster.crash(cluster.leader);
    for (const index of cluster.up) cluster.submit(index);
    cluster.runUntil("the next leader asks for its view", () => cluster.engineStatus(next).view > view, 10_000);
    for (const index of cluster.up) cluster.crash(index);
    cluster.advance(100);
    cluster.startAll();
    const began = cluster.simulation.nowMs;
    cluster.commit(next);
    expect(cluster.simulation.nowMs - began).toBeLessThan(viewTimeoutMs);
  },
);

describe("a quiet network", () => {
  it("Each producer tells each other once a second that it is there, and does so sooner when something changes", () => {
    let frames = 0;
    const cluster = openBftCluster(4, {
      faults: EVEN,
      listener: {
        onSend: () => {
          frames++;
        },
      },
    });
    cluster.advance(5_000);
    const framesIn = (ms: number): number => {
      frames = 0;
      cluster.advance(ms);
      return frames;
    };
    // Notices and routes come on top of the summaries: 12 a second.
    const quiet = framesIn(10_000);
    expect(quiet).toBeGreaterThanOrEqual(10 * 12);
    expect(quiet).toBeLessThan(30 * 12);
    cluster.isolate(cluster.leader);
    cluster.submit(cluster.listOtherNodes(cluster.leader)[0]!);
    expect(framesIn(1_000)).toBeGreaterThan(1.5 * (quiet / 10));
  });
});

// Early votes: votes that overtake their block are kept, because no vote is repeated here (docs/design/protocol.md, section
// 4).

/** Three of four producers are a quorum. Summaries come only every 20 s, so that nothing repeats a vote. */
const QUIET = { engine: "bft", settings: { heartbeatMs: 10_000, viewTimeoutMs: 120_000 } } as const;
const VOTES = 39;

const early = (cluster: Cluster, index: number): number => cluster.status(index).sizes["earlyVotes"] as number;
/** The cluster has an open view. */
function open(): { cluster: Cluster; leader: number; others: number[] } {
  const cluster = Cluster.open(4, QUIET);
  cluster.advance(1_000);
  const { leader } = cluster;
  return { cluster, leader, others: cluster.listOtherNodes(leader) };
}

describe("votes that arrive before their block", () => {
  it("A node keeps these votes, and can go on as soon as the block arrives", () => {
    const { cluster, leader, others } = open();
    const [late, , gone] = others as [number, number, number];
    cluster.crash(gone);
    cluster.simulation.network.clog(late);
    cluster.submit(leader);
    cluster.advance(500);
    expect(early(cluster, late)).toBe(2);
    expect(cluster.head(leader).height).toBe(cluster.height(leader) + 1);
    const { counted } = cluster.status(late).earlyVotes;
    cluster.simulation.network.unclog(late);
    cluster.runUntil("the block is committed", () => cluster.height(leader) === cluster.head(leader).height, 100);
    expect(early(cluster, late)).toBe(0);
    expect(cluster.status(late).earlyVotes).toMatchObject({ counted: counted + 2, dropped: 0, expired: 0 });
    cluster.runUntil(
      "on all",
      () => cluster.up.every((index) => cluster.height(index) === cluster.head(leader).height),
      100,
    );
  });

  it("A node forgets these votes after a while", () => {
    const { cluster, leader, others } = open();
    const [late, , gone] = others as [number, number, number];
    cluster.crash(gone);
    cluster.simulation.network.clog(late);
    cluster.submit(leader);
    cluster.advance(500);
    cluster.isolate(leader);
    cluster.advance(EARLY_VOTE_TTL_MS + 2 * QUIET.settings.heartbeatMs);
    expect(early(cluster, late)).toBe(0);
    expect(cluster.status(late).earlyVotes.expired).toBeGreaterThan(0);
  });
});

describe("a peer that lacks a block", () => {
  it("A node that asks for a block gets the votes for it again, together with the block", () => {
    const { cluster, leader, others } = open();
    const [voter, gone, asks] = others as [number, number, number];
    cluster.crash(gone);
    const scripted = cluster.replaceWithScriptedPeer(asks);
    scripted.connect(voter);
    cluster.submit(leader);
    cluster.advance(500);
    const { id, height } = cluster.head(voter);
    expect(height).toBe(cluster.height(voter) + 1);
    scripted.heard.length = 0;
    scripted.sendFrame(voter, "chain", STREAM_MESSAGES.blockRequest.encode({ id }));
    cluster.advance(100);
    const kinds = scripted.heard.map(({ lane, frame }) =>
      lane === "urgent" ? frame[2 + 256 * (frame[0] as number) + (frame[1] as number)] : 0,
    );
    expect(kinds.filter((kind) => kind === VOTES)).toHaveLength(1);
    expect(scripted.heard.some(({ lane }) => lane === "chain")).toBe(true);
  });
});
