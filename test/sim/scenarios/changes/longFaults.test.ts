/**
 * Nothing grows for as long as a fault lasts, and the chain goes on when it ends (docs/design/protocol.md, section 4).
 */
import { beforeEach, describe, expect, it, vi } from "vitest";
import { findCommitTarget } from "../../../../chain/blockNode.ts";
import { ENGINE_NAMES, type EngineName } from "../../../../chain/producers/engineName.ts";
import { ENGINE_RULES, RULES_VERSION } from "../../../../chain/versions.ts";
import { ANCESTOR_HEADERS_MAX } from "../../../../consensus/bft/certificates.ts";
import { BftLeadership } from "../../../../consensus/bft/leadership.ts";
import { AdaptiveTimeout } from "../../../../consensus/leading/adaptiveTimeout.ts";
import { Leadership } from "../../../../consensus/leading/leadership.ts";
import { IDLE_HELLO_MS } from "../../../../consensus/sync/constants.ts";
import { UNCOMMITTED_VIEWS_MAX } from "../../../../consensus/constants.ts";
import { SyncConnection } from "../../../../consensus/sync/stream/syncConnection.ts";
import { decodeWireFrame } from "../../../../tools/sim/oracles/wireDecoders.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";

/** Time in which more views pass than may have uncommitted blocks, ms. */
const LONG_MS = 180_000;
/** Short timeouts, with which many views pass soon. */
const HASTY = { viewTimeoutMs: 100, electionTimeoutMs: 50, heartbeatMs: 20 };
/** A BFT turn without a commit lasts many view timeouts, and each heartbeat in it repeats the votes. */
const SHORT_TURNS = { viewTimeoutMs: 20 };

// Under Raft and VSR, each term without a commit lasts twice as long as the last, so many views would take hours.
beforeEach(() => {
  const growth = vi.spyOn(AdaptiveTimeout.prototype, "onMessageGap").mockReturnValue();
  return () => growth.mockRestore();
});

const blocksHeld = (cluster: Cluster): number =>
  Math.max(...cluster.up.map((index) => cluster.node(index).replica.ledger.sizes.blocks));

const carriersAt = (cluster: Cluster, index: number): number =>
  cluster.head(index).height - findCommitTarget(cluster.head(index)).height;

function expectToGoOn(cluster: Cluster, engine: EngineName): void {
  const id = cluster.write(0, "afterwards");
  const isDone = (): boolean =>
    cluster.findTransactionPosition(id) !== undefined &&
    cluster.up.every((index) => cluster.node(index).engine === engine);
  cluster.runUntil(`the chain goes on under ${engine}`, isDone, 30_000);
  cluster.awaitConvergence();
}

/** Begins a change from two producers to four, of which the new ones get votes and no blocks. */
function withDeafNewcomers(from: EngineName, to: EngineName, settings = {}): Cluster {
  const cluster = Cluster.open(2, { engine: from, changes: "proposed", followers: 2, settings });
  cluster.commit(0, 3);
  cluster.beginProducerChange(0, [0, 1, 2, 3], to);
  for (const index of [2, 3]) cluster.simulation.network.clog(index);
  return cluster;
}

/** Begins to leave BFT, and loses all commits for the last block and its carriers until the returned function is called. */
function withoutLastCommits(rules: number): [Cluster, () => void] {
  const cluster = Cluster.open(4, { engine: "bft", rules, changes: "proposed", settings: SHORT_TURNS });
  let isLost = true;
  for (const index of cluster.up)
    cluster.interceptFrames(index, (lane, parts) => {
      const message = decodeWireFrame(lane, parts);
      const isLast = (id: string): boolean =>
        cluster.node(index).replica.ledger.get(id)?.setsAfter.successor !== undefined;
      return isLost && message.kind === "votes" && message.votes.some(({ commit, id }) => commit && isLast(id))
        ? []
        : [parts];
    });
  cluster.propose(0, [0, 1, 2, 3], "raft");
  return [cluster, () => (isLost = false)];
}

/** Lets leaders put each carrier on top of the one before, as releases with version 4 of the rules do. */
function stackCarriers(lead: typeof Leadership | typeof BftLeadership): () => void {
  const { value: nextBlock } = Object.getOwnPropertyDescriptor(lead.prototype, "planNextBlock") as PropertyDescriptor;
  const spies = [
    vi.spyOn(SyncConnection.prototype, "peerView", "get").mockReturnValue(Infinity),
    vi.spyOn(lead.prototype, "planNextBlock").mockImplementation(function (this: Leadership) {
      const next = (nextBlock as Leadership["planNextBlock"]).call(this);
      if (next === undefined) return undefined;
      const { parent: _, ...onHead } = next;
      return onHead;
    }),
  ];
  return () => spies.forEach((spy) => spy.mockRestore());
}

function restartAll(cluster: Cluster): void {
  for (const index of cluster.up) cluster.crash(index);
  cluster.startAll();
}

describe.each(ENGINE_NAMES)("Under %s, while votes arrive and blocks do not,", (engine) => {
  it("leaders stop adding blocks", () => {
    const cluster = Cluster.open(4, { engine });
    for (const index of cluster.listOtherNodes(cluster.leader).slice(1)) cluster.simulation.network.clog(index);
    cluster.write(cluster.leader, "meanwhile");
    cluster.advance(LONG_MS);
    expect(blocksHeld(cluster)).toBeLessThanOrEqual(UNCOMMITTED_VIEWS_MAX + 2);
    cluster.heal();
    expectToGoOn(cluster, engine);
  });

  // Raft and VSR lead by the same code, so these pairs stand for all nine.
  const targets = ({ raft: ["raft", "bft"], vsr: ["raft"], bft: ["vsr", "bft"] } as const)[engine];

  it.each(targets)("a change to other producers under %s waits with few blocks, and ends afterwards", (to) => {
    const cluster = withDeafNewcomers(engine, to);
    cluster.advance(LONG_MS);
    expect(blocksHeld(cluster)).toBeLessThanOrEqual(UNCOMMITTED_VIEWS_MAX + 3);
    expect(carriersAt(cluster, 0)).toBeLessThanOrEqual(1);
    expect(cluster.node(0).replica.ledger.irreversible.setsAfter.next).toBeDefined();
    cluster.heal();
    expectToGoOn(cluster, to);
  });
});

it.each([
  [2, [0, 1]],
  [3, [0, 1, 2]],
  [3, [1, 2]],
])(
  "%i BFT producers go on after blocks for %j were held up until every leader had stopped",
  { tags: ["release"] },
  (producers, deaf) => {
    const cluster = Cluster.open(producers, { engine: "bft", settings: HASTY });
    for (const index of deaf) cluster.simulation.network.clog(index);
    for (const index of cluster.up) cluster.write(index, "meanwhile");
    cluster.runUntil("45 views pass", () => cluster.status(0).engine.view >= 45, LONG_MS);
    cluster.heal();
    expectToGoOn(cluster, "bft");
  },
);

it("Producers that catch up with many uncommitted views say so, and the leader waits for no idle hello", () => {
  const cluster = withDeafNewcomers("raft", "bft");
  cluster.advance(LONG_MS / 2);
  cluster.heal();
  const hasChanged = (): boolean => cluster.up.every((index) => cluster.node(index).engine === "bft");
  cluster.runUntil("the change ends", hasChanged, IDLE_HELLO_MS / 2);
  expectToGoOn(cluster, "bft");
});

it("Under BFT a carrier replaces one that a quorum has prepared [E1]", () => {
  const [cluster, heal] = withoutLastCommits(RULES_VERSION);
  cluster.runUntil("there are carriers", () => cluster.simulation.oracles.producerSets.carriers >= 5, 60_000);
  expect(cluster.up.map((index) => carriersAt(cluster, index))).toEqual([1, 1, 1, 1]);
  heal();
  expectToGoOn(cluster, "raft");
});

it(
  "With earlier rules BFT stacks its carriers, but no higher than a certificate reaches [E1]",
  { tags: ["release"] },
  () => {
    const [cluster, heal] = withoutLastCommits(ENGINE_RULES);
    let highest = 0;
    const hasMany = (): boolean => {
      highest = Math.max(highest, carriersAt(cluster, 0));
      return highest > 1 && carriersAt(cluster, 0) === 1;
    };
    cluster.runUntil("a carrier replaces the others", hasMany, 300_000);
    expect(highest).toBe(ANCESTOR_HEADERS_MAX);
    heal();
    expectToGoOn(cluster, "raft");
  },
);

describe("A chain with more carriers than a certificate has room for goes on [E1]", () => {
  it("under raft", () => {
    const upgrade = stackCarriers(Leadership);
    const cluster = withDeafNewcomers("raft", "bft", HASTY);
    cluster.runUntil("carriers are stacked", () => carriersAt(cluster, 0) > ANCESTOR_HEADERS_MAX + 2, 300_000);
    upgrade();
    restartAll(cluster);
    cluster.heal();
    expectToGoOn(cluster, "bft");
  });

  it("under bft", () => {
    const upgrade = stackCarriers(BftLeadership);
    const [cluster, heal] = withoutLastCommits(ENGINE_RULES);
    cluster.runUntil("carriers are stacked", () => carriersAt(cluster, 0) > ANCESTOR_HEADERS_MAX + 2, 300_000);
    upgrade();
    heal();
    restartAll(cluster);
    expectToGoOn(cluster, "raft");
  });
});

it("BFT producers that stood still for an hour replace dead leaders as fast as before", () => {
  const cluster = Cluster.open(7, { engine: "bft" });
  cluster.commit(0);
  const dead = [cluster.leader, (cluster.leader + 1) % 7];
  const others = cluster.listOtherNodes(...dead);
  // Their links stay, so only timeouts replace them.
  for (const index of dead) cluster.interceptFrames(index, () => []);
  const id = cluster.write(others[0] as number, "before");
  cluster.advance(500);
  for (const index of cluster.up) cluster.node(index).pause(3_600_000);
  cluster.advance(3_600_000);
  const later = cluster.write(others[0] as number, "afterwards");
  cluster.runUntil(
    "a write is committed",
    () => (cluster.findTransactionPosition(id) ?? cluster.findTransactionPosition(later)) !== undefined,
    8_000,
  );
});
