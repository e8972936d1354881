/** A node that joins gives up nothing that it may have promised, and depends on no single neighbour. */
import { expect, it } from "vitest";
import { hashSnapshotPart, computeSnapshotRoot } from "../../../../chain/snapshot.ts";
import { decodePayload } from "../../../../consensus/replica/protocols.ts";
import { encodeRangeResponsePayload } from "../../../../consensus/sync/messages.ts";
import {
  ANCHOR_TIMEOUT_MS,
  BLOCKS_UNAVAILABLE_MS,
  SNAPSHOT_SYNC_STALL_MS,
  OFFER_WAIT_MS,
  SKIP_PER_PART_MIN_MS,
  PIECE_LOST_MS,
  SYNC_LIMITS,
} from "../../../../consensus/sync/constants.ts";
import { PIECE_INDEX } from "../../../../consensus/sync/snapshotMessages.ts";
import { SnapshotSync } from "../../../../consensus/sync/catchUp/snapshotSync.ts";
import { naiveChild, naiveGenesis, testGenesis } from "../../../fixtures/naiveChain.ts";

const genesis = testGenesis();
const chain = [naiveGenesis(genesis)];
for (let i = 1; i <= 20; i++) chain.push(naiveChild(genesis, chain[i - 1]));
/** There is a block each millisecond: block 15 is the newest whose transactions cannot come again after block 20. */
const EXPIRY_AHEAD_MS = 4;
const PEER = "aa".repeat(32);
const PART = Uint8Array.of(1, 2, 3);
const { id, block } = chain[20];
const { view } = block.header;
const root = computeSnapshotRoot(20, id, hashSnapshotPart(PART));
const PRODUCERS = { engine: "bft", producers: ["a", "b", "c", "d"] };
const offerOf = (firstHeight) => ({
  signed: { root, signatures: [] },
  producerSet: PRODUCERS,
  header: block.header,
  firstHeight,
  chain: { ends: [], newest: { height: 20, id } },
});

const blockAt = (height, time = 0) => ({ id: `own ${height}`, height, block: { header: { time } } });
const OWN = { committed: blockAt(3), greatest: { view, height: 3 } };

/** Makes a node that has got an offer, the hashes of all parts and the answer of its disk. */
function begin({
  firstHeight = 15,
  own = OWN,
  deniedMs,
  joinBlocks = 5,
  everyMs = 1,
  isProducer = true,
  chains = {},
  kept,
  isStarved = false,
  reports = [],
  conflicting,
  /** Takes the place of the offer and all that follows it. */
  instead,
} = {}) {
  const effects = [];
  const sent = [];
  const clock = { now: 0 };
  const core = {
    options: {
      genesis: { time: -5 * 365 * 86_400_000, limits: { expiryAheadMs: EXPIRY_AHEAD_MS } },
      snapshots: { joinBlocks, everyMs, kept },
      findConflictingBlock: () => conflicting,
    },
    syncLimits: SYNC_LIMITS,
    now: () => clock.now,
    getCommonTime: () => block.header.time,
    ledger: {
      isFormerProducerSet: () => false,
      producerSets: { findDedupExtensionMs: () => undefined },
      irreversible: { setsAfter: { current: {} } },
      get committed() {
        return own.committed;
      },
      listNodes: () => [own.greatest],
      isProducer: () => isProducer,
      isVoter: () => false,
    },
    finality: { newest: undefined },
    effects: { add: ({ kind }) => effects.push(kind), log: () => undefined, halt: ({ code }) => effects.push(code) },
  };
  const shown = {
    anchor: block.header,
    expectSnapshotOffer: () => 0,
    isCompatibleWithTarget: () => true,
    containsBlock: () => true,
    hasReplacedProducers: () => false,
    abandon: () => undefined,
    ...chains,
  };
  const joining = new SnapshotSync(
    core,
    { reportFault: (_, what) => effects.push(what) },
    { sendToNeighbour: (_, __, payload) => sent.push(decodePayload(genesis.chainId, payload).value.request) },
    { getConnections: () => new Map([[PEER, { peerHeight: 20 }]]) },
    shown,
    () => reports,
  );
  if (instead !== undefined) return instead({ joining, ledger: core.ledger, clock, sent });
  if (deniedMs !== undefined) joining.startIfFasterThanReplay(4, true);
  clock.now += deniedMs ?? 0;
  joining.startIfFasterThanReplay(20, deniedMs !== undefined, isStarved);
  joining.onOffer(PEER, { height: 0, piece: PIECE_INDEX.offer }, offerOf(firstHeight));
  joining.onSnapshotResponse(PEER, { height: 20, piece: PIECE_INDEX.hashes, content: hashSnapshotPart(PART) });
  if (effects.includes("join")) joining.onStoreReady(Uint8Array.of(0));
  joining.step();
  return { effects, chains: shown, joining, own, clock, asked: () => sent.at(-1) };
}

/** The neighbour gives the blocks that it was asked for. */
function giveBlocks({ joining, asked }) {
  const { from, to, anchorId } = asked();
  expect([to, anchorId]).toEqual([20, id]);
  const blocks = chain.slice(from).map((each) => each.block);
  const payload = encodeRangeResponsePayload(blocks, { from, anchorHeight: 20, path: [] });
  joining.onRangeResponse(PEER, decodePayload(genesis.chainId, payload).value.response);
  joining.step();
  // The parts come when the disk has the blocks.
  expect(asked().piece ?? 0).toBeLessThan(PIECE_INDEX.parts);
  joining.onBlocksStored();
  joining.step();
}

function givePart({ joining }) {
  joining.onSnapshotResponse(PEER, { height: 20, piece: PIECE_INDEX.parts, content: PART });
  joining.onPartStored(0);
  joining.step();
}

it("A snapshot replaces the blocks below it, and no more blocks are taken meanwhile", () => {
  const node = begin({ own: { ...OWN, greatest: { view, height: 19 } } });
  giveBlocks(node);
  expect(node.joining.isInstalling).toBe(false);
  givePart(node);
  expect(node.effects).toEqual(["join", "keepBlocks", "keepPart", "install"]);
  expect(node.joining.isInstalling).toBe(true);
});

it.each([
  ["has another block at its height", { ...chain[16].block, id: "other" }, true],
  ["goes on from another block", { ...chain[14].block, id: "other" }, true],
  [
    "has higher blocks that are older",
    { id: "other", header: { ...chain[3].block.header, time: block.header.time } },
    true,
  ],
  ["has its block", chain[16].block, false],
  ["goes on from its block", chain[14].block, false],
])("A node halts instead of taking a snapshot only if its history differs: the snapshot's %s", (_, own, halts) => {
  const node = begin({
    own: { ...OWN, committed: { id: own.id, height: own.header.height, block: own } },
    deniedMs: BLOCKS_UNAVAILABLE_MS,
  });
  giveBlocks(node);
  expect(node.effects.includes("FINALITY_CONFLICT")).toBe(halts);
  expect(node.effects.includes("keepBlocks")).toBe(!halts);
});

const FORGETTING = { ...chain[4].block.header, height: 3 };
const LATER_THAN_SNAPSHOT = { ...FORGETTING, time: block.header.time + 1 };
const UNDER_RAFT = { ...PRODUCERS, engine: "raft" };
const WITH_OLD_KEY = { ...PRODUCERS, producers: ["a", "b", "c", "stolen"] };
it.each([
  ["two of four producers contradict its block", ["a", "b"], FORGETTING, PRODUCERS, true],
  ["one producer and a follower contradict its block", ["a", "follower"], FORGETTING, PRODUCERS, false],
  ["two producers agree with its block", ["a", "b"], chain[2].block.header, PRODUCERS, false],
  ["two producers contradict the snapshot, too", ["a", "b"], LATER_THAN_SNAPSHOT, PRODUCERS, false],
  ["one producer contradicts its block, which is from before BFT", ["a"], FORGETTING, UNDER_RAFT, false],
  ["one producer and a replaced key contradict its block", ["a", "stolen"], FORGETTING, WITH_OLD_KEY, false],
])(
  "A node halts for reported restarts only if an honest one separates it from the snapshot: %s",
  (_, keys, first, current, halts) => {
    const setsAfter = { current };
    const node = begin({
      own: { ...OWN, committed: { id: chain[3].id, height: 3, block: chain[3].block, setsAfter } },
      deniedMs: BLOCKS_UNAVAILABLE_MS,
      reports: keys.map((key) => [key, { restarts: { blocks: [chain[1].block.header, first] } }]),
    });
    giveBlocks(node);
    givePart(node);
    expect(node.effects.at(-1)).toBe(halts ? "FINALITY_CONFLICT" : "install");
  },
);

it.each([
  ["it is still at that block", 3, 3, true],
  ["it has gone on since", 2, 3, false],
  ["the snapshot's blocks go on from that block", 14, 14, false],
])("A node that has halted for a conflict takes no snapshot across a gap: %s", (_, then, height, halts) => {
  const node = begin({
    own: { ...OWN, committed: { id: chain[height].id, height, block: chain[height].block } },
    deniedMs: BLOCKS_UNAVAILABLE_MS,
    conflicting: chain[then].id,
  });
  giveBlocks(node);
  givePart(node);
  expect(node.effects.at(-1)).toBe(halts ? "FINALITY_CONFLICT" : "install");
});

it.each([
  ["of its view and not below it", { view, height: 20 }, undefined, false],
  ["of a later view, however low", { view: view + 1, height: 4 }, undefined, false],
  ["of an earlier view, however high", { view: view - 1, height: 99 }, undefined, true],
  ["above it, and a later one is committed", { view, height: 30 }, { view, height: 31 }, true],
  ["above it and above what is committed", { view, height: 32 }, { view, height: 31 }, false],
])(
  "A node with a block %s installs a snapshot only if that block cannot become irreversible",
  (_, greatest, committed, begins) => {
    const node = begin({ own: { ...OWN } });
    giveBlocks(node);
    node.own.greatest = greatest;
    node.chains.anchor = committed ?? node.chains.anchor;
    givePart(node);
    expect(node.effects).toEqual(["join", "keepBlocks", "keepPart", ...(begins ? ["install"] : [])]);
    expect(node.joining.isActive).toBe(begins);
  },
);

it("A node skips a signed snapshot that has proven invalid, and fetches the next one", () => {
  const node = begin();
  giveBlocks(node);
  givePart(node);
  node.joining.onInvalidSnapshot("a false state");
  expect(node.effects.slice(-2)).toEqual(["install", "invalidSnapshot"]);
  expect([node.joining.isInstalling, node.joining.isActive]).toEqual([false, true]);
  expect(node.asked()).toMatchObject({ height: 0, piece: PIECE_INDEX.offer });
  const offered = (offer) => {
    node.joining.onOffer(PEER, { height: 0, piece: PIECE_INDEX.offer }, offer);
    node.clock.now = node.joining.deadline;
    node.joining.tick();
    return node.asked();
  };
  const other = {
    ...offerOf(15),
    signed: { root: computeSnapshotRoot(20, id, hashSnapshotPart(PART.with(0, 9))), signatures: [] },
  };
  expect(offered(other)).toMatchObject({ height: 20, piece: PIECE_INDEX.hashes });
  node.joining.onInvalidSnapshot("late"); // is of no snapshot that is here
  expect(node.joining.isActive).toBe(true);

  const again = begin();
  giveBlocks(again);
  givePart(again);
  again.joining.onInvalidSnapshot("a false state");
  again.joining.onOffer(PEER, { height: 0, piece: PIECE_INDEX.offer }, offerOf(15));
  again.clock.now = again.joining.deadline;
  again.joining.tick();
  again.joining.step();
  expect(again.joining.isActive).toBe(false);
});

it("A node whose operator wants no snapshots takes one only as a producer, when nobody has the next blocks", () => {
  const joins = (isProducer, deniedMs) =>
    begin({ isProducer, deniedMs, joinBlocks: Infinity, everyMs: Infinity }).effects.includes("join");
  expect([joins(true), joins(true, BLOCKS_UNAVAILABLE_MS), joins(false, BLOCKS_UNAVAILABLE_MS)]).toEqual([
    false,
    true,
    false,
  ]);
});

it.each([1, 14, 16, 20])("A neighbour that names a wrong first block for its snapshot is blamed: %d", (firstHeight) => {
  const node = begin({ firstHeight });
  giveBlocks(node);
  expect(node.effects).toEqual(["join", "invalidSnapshot"]);
  expect(node.asked()).toMatchObject({ height: 0, piece: PIECE_INDEX.offer });
});

it("A node looks for another snapshot when nobody has the blocks that go with the first one", () => {
  const node = begin();
  const payload = encodeRangeResponsePayload([], { from: 15, anchorHeight: 20, path: [] });
  node.joining.onRangeResponse(PEER, decodePayload(genesis.chainId, payload).value.response);
  expect(node.joining.isStuck).toBe(false);
  for (let ticks = 0; node.clock.now < SNAPSHOT_SYNC_STALL_MS; ticks++) {
    expect(ticks).toBeLessThan(100);
    expect(node.joining.deadline).toBeGreaterThan(node.clock.now);
    node.clock.now = node.joining.deadline;
    expect(node.joining.isStuck).toBe(node.clock.now >= PIECE_LOST_MS);
    node.joining.tick();
    node.joining.step();
  }
  expect(node.joining.isStuck).toBe(false);
  expect(node.asked()).toMatchObject({ height: 0, piece: PIECE_INDEX.offer });
});

it("A snapshot that is only a few blocks ahead is not fetched", () => {
  const joins = (behindMs, deniedMs) =>
    begin({ own: { ...OWN, committed: blockAt(3, block.header.time - behindMs) }, deniedMs }).effects.includes("join");
  expect(joins(SKIP_PER_PART_MIN_MS)).toBe(true);
  expect(joins(SKIP_PER_PART_MIN_MS - 1)).toBe(false);
  expect(joins(SKIP_PER_PART_MIN_MS - 1, BLOCKS_UNAVAILABLE_MS - 1)).toBe(false);
  expect(joins(SKIP_PER_PART_MIN_MS - 1, BLOCKS_UNAVAILABLE_MS)).toBe(true);
});

it("A node abandons a snapshot when its own chain reaches that height", () => {
  const node = begin({ own: { ...OWN } });
  node.own.committed = blockAt(20);
  node.joining.step();
  expect(node.joining.isActive).toBe(false);
});

it("A snapshot is given up when its block is not proven to be on the chosen chain", () => {
  const other = begin({ chains: { containsBlock: () => false } });
  expect(other.effects).toEqual(["join", "invalidSnapshot"]);
  let left = 0;
  const unknown = begin({ chains: { containsBlock: () => undefined, abandon: () => left++ } });
  expect(unknown.effects).toEqual(["join"]);
  unknown.clock.now = unknown.joining.deadline;
  unknown.joining.tick();
  expect([unknown.clock.now, left]).toEqual([ANCHOR_TIMEOUT_MS, 1]);
  expect(unknown.asked()).toMatchObject({ height: 0, piece: PIECE_INDEX.offer });
});

it.each([
  ["a new node, light blocks, a small state", true, { held: 0, lacks: 5_000, parts: 5 }],
  ["a new node, many light blocks, a huge state", false, { held: 0, lacks: 100_000, parts: 5_000 }],
  ["few heavy blocks, a small state", true, { held: 100, lacks: 1_000, parts: 5, blockMs: 100 }],
  ["few heavy blocks, a huge state", false, { held: 100, lacks: 1_000, parts: 5_000, blockMs: 100 }],
  ["a gain of seconds", false, { held: 100, lacks: 200, parts: 5, blockMs: 100 }],
  ["a slow peer", false, { held: 100, lacks: 1_000, parts: 5, blockMs: 100, isIdle: true }],
  ["an archive of years", false, { held: 5e7, lacks: 27_000, parts: 5, blockMs: 100 }],
  ["a node that keeps few blocks", true, { held: 5e7, lacks: 27_000, parts: 5, blockMs: 100, keepBlocks: 1e5 }],
  ["a node that keeps few days", true, { held: 5e7, lacks: 27_000, parts: 5, blockMs: 100, keepDays: 30 }],
])("With %s, the costs favour the snapshot: %s", (_, takes, { held, lacks, parts, blockMs, isIdle, ...retention }) => {
  const height = held + lacks;
  const instead = ({ joining, ledger, clock, sent }) => {
    if (blockMs === undefined) joining.startIfFasterThanReplay(height, false);
    else
      for (let at = held - 30; at <= held && !joining.isActive; at++, clock.now += blockMs) {
        Object.assign(ledger, { head: { height: at }, isCommittedExecuted: isIdle });
        joining.onReplayProgress(height);
      }
    const offer = { ...offerOf(1), signed: { root: { ...root, height, parts } }, header: { ...block.header, height } };
    joining.onOffer(PEER, { height: 0, piece: PIECE_INDEX.offer }, offer);
    return sent.at(-1)?.piece === PIECE_INDEX.hashes;
  };
  const kept = { firstHeight: 1, ...retention };
  expect(begin({ own: { committed: blockAt(held) }, joinBlocks: 4_096, kept, instead })).toBe(takes);
});

it("A new node soon takes a snapshot of the present producers if no neighbour has block 1", () => {
  const denied = { own: { committed: blockAt(0) }, joinBlocks: 4_096, kept: { firstHeight: 1 }, isStarved: true };
  const joins = (other) => begin({ ...denied, deniedMs: OFFER_WAIT_MS, ...other }).effects.includes("join");
  expect(joins({})).toBe(true);
  for (const other of [
    { deniedMs: 1 },
    { isStarved: false },
    { own: OWN },
    { chains: { hasReplacedProducers: () => true } },
  ])
    expect(joins(other)).toBe(false);
});

it("A snapshot is not installed if the replay has passed it during the download", () => {
  const node = begin({ own: { ...OWN } });
  giveBlocks(node);
  Object.assign(node.own, { committed: blockAt(25), greatest: { view, height: 25 } });
  node.chains.anchor = { view, height: 31 };
  givePart(node);
  expect(node.effects).not.toContain("install");
});
