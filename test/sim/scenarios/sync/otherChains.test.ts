/**
 * The choice of a chain by a new node when an attacker with the keys of former producers shows it another one
 * (docs/design/protocol.md, section 3, "Which chain").
 */
import { describe, expect, it } from "vitest";
import { encodeQuorumCertificate } from "../../../../consensus/bft/certificates.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { encodeCertificatePayload, SYNC_MESSAGES } from "../../../../consensus/sync/messages.ts";
import type { TrustedRef } from "../../../../consensus/sync/context.ts";
import type { Input } from "../../../../consensus/replica/types.ts";
import { decodeEnvelope } from "../../../../net/transport/envelope.ts";
import { explainStall } from "../../../../src/node/health/reasonTexts.ts";
import { decodeFramePayload } from "../../../../tools/sim/byzantine/messageBehaviours.ts";
import { NO_FAULTS } from "../../../../tools/sim/faultProfiles.ts";
import { encodeBlockFrame } from "../../../../tools/sim/scenarios/blockMaker.ts";
import { Cluster, createByzantineToolkit, type ClusterOptions } from "../../../../tools/sim/scenarios/cluster.ts";
import { ConflictingChainAttack } from "../../../../tools/sim/scenarios/conflictingChainAttack.ts";

const LIMITS = { farBehindBlocks: 8, rangeBlocks: 16, rangeBytes: 16 * 1024, pullRanges: 8 };
const FORMER = 0;
const NEWCOMER = 4;
/** Another node of the Byzantine operator. */
const SECOND = 5;

interface TwoChainsOptions extends ClusterOptions {
  /** The producers of the false chain change, too. */
  readonly bothChange?: boolean;
  /** Height of the block that the operator of the new node trusts. */
  readonly trustsAt?: number;
}

/**
 * Makes two chains: the true one, which one producer began and which has four producers at the end, and the one that
 * the first producer has continued alone.
 */
function twoChains({ bothChange = false, trustsAt, ...more }: TwoChainsOptions = {}) {
  let trusted: TrustedRef | undefined;
  const options: ClusterOptions = {
    engine: "bft",
    followers: 5,
    changes: "proposed",
    syncLimits: LIMITS,
    getTrustedBlock: (index) => (index === NEWCOMER ? trusted : undefined),
    ...more,
  };
  const cluster = Cluster.open(1, options);
  cluster.crash(NEWCOMER);
  cluster.crash(SECOND);
  cluster.growChain(0, 5);
  cluster.changeProducers(0, [0, 1, 2, 3], 60_000);
  cluster.growChain(1, 60);
  cluster.advance(61_000);
  for (let i = 0; i < 4; i++) {
    cluster.growChain(1, 15);
    cluster.advance(2_500);
  }
  cluster.awaitConvergence();
  const home = Cluster.closed(1, options);
  home.start(FORMER);
  home.awaitLeader();
  home.growChain(FORMER, 15);
  if (bothChange) {
    home.start(SECOND);
    home.changeProducers(FORMER, [FORMER, SECOND], 60_000);
  }
  home.growChain(FORMER, 75);
  home.advance(61_000);
  for (let i = 0; i < 6; i++) {
    home.growChain(FORMER, 20);
    home.advance(2_500);
  }
  home.advance(Math.max(0, cluster.simulation.nowMs - home.simulation.nowMs));
  home.growChain(FORMER, 5);
  home.advance(3_000);
  const { oracles } = cluster.simulation;
  expect(home.simulation.oracles.finality.height).toBeGreaterThan(oracles.finality.height + LIMITS.farBehindBlocks);
  if (trustsAt !== undefined) trusted = { height: trustsAt, id: oracles.finality.getBlockId(trustsAt) as string };
  const other = new ConflictingChainAttack(cluster, home, FORMER, NEWCOMER);
  const caughtUp = () => cluster.height(NEWCOMER) >= oracles.finality.height;
  return { cluster, other, caughtUp, joined: () => oracles.snapshots.joined };
}

describe("a new node that is shown two chains", () => {
  it.each([
    ["starts from a snapshot of", true],
    ["replays", false],
  ])("It %s the chain in which the first producers handed over", (_, snapshots) => {
    const { cluster, other, caughtUp, joined } = twoChains({ snapshots });
    cluster.start(NEWCOMER);
    other.advance(20_000, caughtUp);
    expect(caughtUp()).toBe(true);
    expect(joined()).toBe(snapshots ? 1 : 0);
  });

  it("It chooses no chain during the first two seconds of a link, even if the false chain comes first", () => {
    const { cluster, other, caughtUp } = twoChains();
    cluster.part([NEWCOMER], [1, 2, 3]);
    cluster.start(NEWCOMER);
    other.advance(1_000);
    expect(cluster.height(NEWCOMER)).toBe(0);
    cluster.heal();
    other.advance(20_000, caughtUp);
    expect(caughtUp()).toBe(true);
  });

  it("It chooses the right chain under BFT when both are short", () => {
    const options = { engine: "bft", followers: 5, changes: "proposed" };
    const cluster = Cluster.open(1, options);
    cluster.crash(NEWCOMER);
    cluster.crash(SECOND);
    cluster.growChain(0, 5);
    cluster.changeProducers(0, [0, 1, 2, 3], 60_000);
    cluster.growChain(1, 20);
    const home = Cluster.closed(1, options);
    home.start(FORMER);
    home.awaitLeader();
    home.growChain(FORMER, 60);
    home.advance(Math.max(0, cluster.simulation.nowMs - home.simulation.nowMs));
    const other = new ConflictingChainAttack(cluster, home, FORMER, NEWCOMER);
    const { finality } = cluster.simulation.oracles;
    const caughtUp = () => cluster.height(NEWCOMER) >= finality.height;
    cluster.start(NEWCOMER);
    other.advance(10_000, caughtUp);
    expect(caughtUp()).toBe(true);
  });

  it("It waits and reports both changes when the first producers have signed a change in each chain", () => {
    const { cluster, other } = twoChains({ bothChange: true });
    cluster.start(NEWCOMER);
    const key = (index) => cluster.node(index).key.slice(0, 16);
    const four = [0, 1, 2, 3].map(key).join(", ");
    const two = [FORMER, SECOND].map(key).join(", ");
    other.advance(8_000);
    const { message: why, action } = explainStall(cluster.status(NEWCOMER).sync.stall);
    expect(why).toMatch(new RegExp(`block \\d+ [0-9a-f]{64}, signed by ${key(FORMER)}, makes ${four} the producers`));
    expect(why).toMatch(new RegExp(`block \\d+ [0-9a-f]{64}, signed by ${key(FORMER)}, makes ${two} the producers`));
    expect(action).toContain("--trust HEIGHT:ID");
    expect(cluster.height(NEWCOMER)).toBe(0);
  });

  it.each([
    ["snapshots", true],
    ["blocks alone", false],
  ])("It chooses the chain with the trusted block by %s, whatever else was signed", (_, snapshots) => {
    const { cluster, other, caughtUp } = twoChains({ bothChange: true, snapshots, trustsAt: 120 });
    cluster.start(NEWCOMER);
    other.advance(20_000, caughtUp);
    expect(caughtUp()).toBe(true);
  });
});

it.each(["raft", "bft"])(
  "%s: A neighbour that omits a set's return holds a new node only until an honest one comes",
  (engine) => {
    const [lagging, omitting] = [2, 3];
    const cluster = Cluster.open(1, { engine, followers: 4, changes: "proposed", syncLimits: LIMITS });
    cluster.crash(NEWCOMER);
    cluster.changeProducers(0, [1]);
    cluster.growChain(1, 10);
    cluster.awaitConvergence();
    cluster.crash(lagging);
    cluster.changeProducers(1, [0]);
    cluster.changeProducers(0, [0, 1]);
    cluster.growChain(0, 10);
    const toolkit = createByzantineToolkit(cluster, omitting);
    cluster.interceptFrames(omitting, (lane, parts) => {
      const payload = lane === "bulk" ? decodeFramePayload(toolkit, parts) : undefined;
      return [
        payload?.kind === "proofResponse"
          ? [parts[0], SYNC_MESSAGES.proofResponse.encode({ steps: payload.steps.slice(-2) })]
          : parts,
      ];
    });
    cluster.part([lagging], [0, 1, omitting]);
    cluster.part([NEWCOMER], [0, 1]);
    cluster.startAll();
    cluster.advance(10_000);
    expect(cluster.status(NEWCOMER)).toMatchObject({ head: { height: 0 }, sync: { stall: { code: "TWO_CHAINS" } } });
    cluster.join([NEWCOMER], [0]);
    cluster.runUntil("it has caught up", () => cluster.height(NEWCOMER) === cluster.height(0), 30_000);
  },
);

// A BFT producer that lost its disk. Producers 0 to 3 were replaced by 2, 4, 5 and 6, and producer 2 starts from
// nothing. An attacker with the keys of 0, 1 and 3 shows it the chain that these have continued. No present producer
// is Byzantine.

const RETURNS = 2;

it.each([
  ["lower", 20],
  ["higher", 60],
])("A producer that lost its disk chooses the chain of the present producers when the false one is %s", (_, blocks) => {
  const options = { engine: "bft", followers: 3, changes: "proposed" } as const;
  const cluster = Cluster.open(4, options);
  cluster.growChain(0, 5);
  cluster.changeProducers(0, [2, 4, 5, 6], 60_000);
  cluster.growChain(4, 30);
  cluster.awaitConvergence();
  const home = Cluster.closed(4, options);
  for (const index of [0, 1, 3]) home.start(index);
  home.submit(0);
  home.runUntil("three of four commit", () => home.height(0) > 0, 20_000);
  home.growChain(0, blocks);
  home.advance(Math.max(0, cluster.simulation.nowMs - home.simulation.nowMs));
  cluster.crash(RETURNS);
  for (const index of [1, 3]) cluster.crash(index);
  cluster.loseDisk(RETURNS);
  // The oracles would report the first false block that the node has. The test only cares which blocks it calls
  // irreversible.
  const { views } = cluster.simulation.oracles;
  Object.assign(views, {
    onBlockSeen: (_node: number, block: Parameters<typeof views.addUncheckedBlock>[0]) =>
      views.addUncheckedBlock(block),
  });
  const other = new ConflictingChainAttack(cluster, home, 0, RETURNS);
  const { finality } = cluster.simulation.oracles;
  const caughtUp = (): boolean => cluster.height(RETURNS) >= finality.height;
  cluster.start(RETURNS);
  other.advance(20_000, caughtUp);
  const { irreversible } = cluster.node(RETURNS).replica.ledger;
  expect(irreversible.id).toBe(finality.getBlockId(irreversible.height));
  expect(cluster.status(RETURNS).halted).toBeUndefined();
  expect(caughtUp()).toBe(true);
});

// A new node has chosen the right chain and fetches its blocks. Before it reaches the change of the producers, the
// first producer, which was a quorum then, sends it another block.

it("A new node accepts no block of former producers while it fetches the chosen chain", () => {
  const LIMITS = { farBehindBlocks: 8, rangeBlocks: 4, rangeBytes: 16 * 1024, pullRanges: 2 };
  const cluster = Cluster.open(1, { engine: "bft", followers: 4, changes: "proposed", syncLimits: LIMITS });
  const { oracles } = cluster.simulation;
  cluster.crash(NEWCOMER);
  cluster.growChain(0, 60);
  cluster.awaitConvergence();
  const fork = cluster.head(0);
  const toolkit = createByzantineToolkit(cluster, 0);
  const forgery = toolkit.makeEmptyChild(fork, fork.view, { time: fork.block.header.time + 1 });
  const { signature } = toolkit.signVote(true, { view: fork.view, height: fork.height + 1, id: forgery.id });
  const certificate = encodeQuorumCertificate(true, forgery.headerBytes, [{ signer: 0, signature }]);
  cluster.changeProducers(0, [0, 1, 2, 3], 60_000);
  cluster.growChain(1, 60);
  cluster.awaitConvergence();

  const byzantine = cluster.replaceWithScriptedPeer(0);
  cluster.start(NEWCOMER);
  byzantine.connect(NEWCOMER);
  cluster.runUntil("it fetches blocks", () => cluster.height(NEWCOMER) > 0, 20_000);
  const from = cluster.height(NEWCOMER);
  expect(from).toBeLessThan(fork.height);
  for (let height = from + 1; height <= fork.height; height++)
    byzantine.sendFrame(
      NEWCOMER,
      "chain",
      encodeBlockFrame(oracles.getBlock(oracles.finality.getBlockId(height) as string)),
    );
  byzantine.sendFrame(NEWCOMER, "chain", encodeBlockFrame(forgery));
  let hasTakenForgery = false;
  cluster.simulation.listeners.push({
    onStep: ({ index, replica }) => {
      hasTakenForgery ||= index === NEWCOMER && replica.ledger.get(forgery.id) !== undefined;
    },
  });
  byzantine.unicast(NEWCOMER, "urgent", encodeCertificatePayload(certificate));
  cluster.advance(5_000);
  expect(hasTakenForgery).toBe(false);
  cluster.runUntil("it has caught up", () => cluster.height(NEWCOMER) >= oracles.finality.height, 30_000);
});

// A new node has a block that its operator trusts. At first its only link is to an attacker with the key of the first
// producer, who shows a short false chain without that block.

it.each([
  ["lower than the trusted block", 15],
  ["higher", 60],
])("A node with a trusted block accepts no block of a short chain without it: the chain is %s", (_, blocks) => {
  const trusted: { block?: { readonly height: number; readonly id: string } } = {};
  const options = {
    engine: "bft",
    followers: 4,
    changes: "proposed",
    getTrustedBlock: (index: number) => (index === NEWCOMER ? trusted.block : undefined),
  } as const;
  const cluster = Cluster.open(1, options);
  const { finality } = cluster.simulation.oracles;
  cluster.crash(NEWCOMER);
  cluster.growChain(0, 5);
  cluster.changeProducers(0, [0, 1, 2, 3], 60_000);
  cluster.growChain(1, 30);
  trusted.block = { height: 30, id: finality.getBlockId(30) as string };
  const home = Cluster.closed(1, options);
  home.start(FORMER);
  home.awaitLeader();
  home.growChain(FORMER, blocks);
  home.advance(Math.max(0, cluster.simulation.nowMs - home.simulation.nowMs));
  const other = new ConflictingChainAttack(cluster, home, FORMER, NEWCOMER);
  cluster.part([NEWCOMER], [1, 2, 3]);
  cluster.start(NEWCOMER);
  other.advance(10_000);
  expect(cluster.height(NEWCOMER)).toBe(0);
  cluster.heal();
  const caughtUp = (): boolean => cluster.height(NEWCOMER) >= finality.height;
  other.advance(20_000, caughtUp);
  expect(caughtUp()).toBe(true);
});

// No node is Byzantine. A new node checks the signatures of a neighbour's proof while the blocks that others send take
// it past a change of the producers.

const SMALL_LIMITS = { farBehindBlocks: 8, rangeBlocks: 4, rangeBytes: 16 * 1024, pullRanges: 2 };
const LATE_NODE = 5;

it("A node blames nobody for a proof that it read before a change of the producers and checked after it", () => {
  const cluster = Cluster.open(1, {
    engine: "bft",
    followers: 5,
    changes: "proposed",
    syncLimits: SMALL_LIMITS,
    faults: { ...NO_FAULTS, checkedOnTheSpot: 0 },
  });
  const { finality } = cluster.simulation.oracles;
  cluster.crash(LATE_NODE);
  cluster.growChain(0, 20);
  cluster.changeProducers(0, [0, 1, 2, 3], 60_000);
  const passed = finality.height;
  cluster.growChain(1, 60);
  cluster.changeProducers(1, [1, 2, 3, 4], 60_000);
  cluster.growChain(1, 60);
  cluster.awaitConvergence();

  const node = cluster.node(LATE_NODE);
  const batches = new Set<number>();
  const held: Input[] = [];
  let holds = true;
  cluster.simulation.listeners.push({
    onStep: (at, input, effects) => {
      // Only the first proof is sure to need checks, since valid signatures are remembered.
      if (at.index !== LATE_NODE || input.kind !== "received" || batches.size > 0) return;
      const payload = input.lane === "bulk" ? decodeEnvelope(input.frame)?.payload : undefined;
      const decoded = payload && decodePayload(cluster.simulation.genesis.chainId, payload);
      if (decoded?.ok !== true || decoded.value.kind !== "proofResponse") return;
      for (const effect of effects) if (effect.kind === "checkSignatures") batches.add(effect.batch);
    },
  });
  node.hostile = {
    index: LATE_NODE,
    garbles: false,
    onHeal: () => undefined,
    rewriteFrame: (_lane: unknown, parts: readonly Uint8Array[]) => [parts],
    acceptsInput: (input: Input) => {
      if (!holds || input.kind !== "signaturesChecked" || !batches.has(input.batch)) return true;
      held.push(input);
      return false;
    },
  } as unknown as typeof node.hostile;
  cluster.start(LATE_NODE);
  cluster.runUntil("it has passed the first change", () => cluster.height(LATE_NODE) > passed, 20_000);
  expect(held).not.toEqual([]);
  holds = false;
  for (const input of held) node.step(input);
  cluster.advance(2_000);
  expect(cluster.status(LATE_NODE).halted).toBeUndefined();
  cluster.awaitConvergence();
});
