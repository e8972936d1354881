import { expect, it } from "vitest";
import { encodeTimeoutJustification } from "../../../consensus/bft/certificates.ts";
import { EMPTY_BLOCKS_MAX } from "../../../consensus/bft/guarantees.ts";
import type { MisbehaviourDetector } from "../../../consensus/bft/misbehaviour.ts";
import type { BftHost } from "../../../consensus/bft/host.ts";
import { type BftRecord, createBftRecord } from "../../../consensus/bft/bftVoteRecord.ts";
import { Voting } from "../../../consensus/bft/voting.ts";
import type { VoteRecord } from "../../../consensus/record/voteRecord.ts";
import { CONSENSUS_DEFAULTS } from "../../../consensus/constants.ts";
import { makeLedger, settle } from "../../fixtures/memoryLedger.ts";
import { KEYS, type NaiveBlock, naiveChild, naiveGenesis, START_TIME, testGenesis } from "../../fixtures/naiveChain.ts";

const HOUR_MS = 3_600_000;
const TIMEOUT_MS = 1_000;
const genesis = testGenesis();
const root = naiveGenesis(genesis);
const refOf = ({ view, height, id }: NaiveBlock) => ({ view, height, id });

/** Voting part of a producer in a view. `prepared` collects the heights for which it signs a prepare vote. */
function makeVoter(view: number, certified = root) {
  const { ledger } = makeLedger(genesis);
  const world = {
    now: START_TIME,
    toldMs: 0,
    content: { ...createBftRecord(refOf(root)), view, highQc: refOf(certified) },
  };
  const note = (changed: Partial<BftRecord>): void => void (world.content = { ...world.content, ...changed });
  const record = {
    get view() {
      return world.content.view;
    },
    get content() {
      return world.content;
    },
    updateInMemory: note,
    updateAndPersist: note,
  } as unknown as VoteRecord<BftRecord>;
  const prepared: number[] = [];
  const engine = {
    self: KEYS[0],
    ledger,
    now: () => world.now,
    computeBlockTimeAheadMs: ({ block }) => Math.max(0, block.header.time - world.now - world.toldMs),
    computeBlockTimeBehindMs: ({ block }) => Math.max(0, world.now + world.toldMs - block.header.time),
    settings: CONSENSUS_DEFAULTS,
    getIrreversibleId: () => undefined,
    signVote: (_, { height }) => {
      prepared.push(height);
      return new Uint8Array(64);
    },
  } as Partial<BftHost> as BftHost;
  const voting = new Voting(
    engine,
    record,
    { mayVote: true },
    { onViewEntered: () => undefined, isLeading: false, blockAgeMaxMs: TIMEOUT_MS, setBlockTimeError: () => undefined },
    {} as MisbehaviourDetector,
    refOf(root),
    () => undefined,
  );
  /** Adds and executes blocks, the last of which becomes the head. @returns the heights that were prepared */
  const take = (...blocks: NaiveBlock[]): number[] => {
    for (const { block } of blocks) ledger.add(block);
    settle(ledger);
    voting.prepareUpTo(ledger.head);
    return prepared.splice(0);
  };
  return { take, voting, world, prepared, ledger };
}

it("A block is prepared when its time has come, and later ones after it", () => {
  const { take, voting, world, prepared } = makeVoter(1);
  const first = naiveChild(genesis, root, { time: START_TIME + 30 });
  const second = naiveChild(genesis, first, { time: START_TIME + 50 });
  expect([take(first, second), voting.deadline]).toEqual([[], START_TIME + 30]);
  for (const at of [30, 50]) {
    world.now = START_TIME + at;
    voting.tick();
  }
  expect([prepared, voting.deadline]).toEqual([[1, 2], Number.POSITIVE_INFINITY]);
});

it("A block that waited is prepared earlier if new clock readings show that its time has come", () => {
  const { take, voting, world, prepared } = makeVoter(1);
  take(naiveChild(genesis, root, { time: START_TIME + HOUR_MS }));
  world.toldMs = HOUR_MS;
  world.now = START_TIME + CONSENSUS_DEFAULTS.heartbeatMs;
  if (voting.deadline <= world.now) voting.tick();
  expect(prepared).toEqual([1]);
});

it("A chain that is ahead of the clocks grows by one block per millisecond", () => {
  const ahead = naiveChild(genesis, root, { time: START_TIME + HOUR_MS });
  const { take, voting, world, prepared } = makeVoter(2, ahead);
  const next = naiveChild(genesis, ahead, { view: 2 });
  const last = naiveChild(genesis, next);
  expect([take(ahead, next, last), voting.deadline]).toEqual([[2], START_TIME + 1]);
  world.now++;
  voting.tick();
  expect(prepared).toEqual([3]);
});

it("The time of a chain that is ahead of the clocks goes on as fast as time passes", () => {
  const ahead = naiveChild(genesis, root, { time: START_TIME + HOUR_MS });
  const { take, voting, world, prepared } = makeVoter(2, ahead);
  const at = (ms: number): { time: number } => ({ time: START_TIME + HOUR_MS + ms });
  const first = naiveChild(genesis, ahead, { ...at(100), view: 2 });
  const second = naiveChild(genesis, first, at(200));
  expect([take(ahead, first, second), voting.deadline]).toEqual([[2], START_TIME + 100]);
  world.now += 99;
  voting.tick();
  expect(prepared).toEqual([]);
  world.now++;
  voting.tick();
  expect(prepared.splice(0)).toEqual([3]);
  // A producer that was away for an hour still votes for no step of an hour.
  world.now += HOUR_MS / 2;
  expect(take(naiveChild(genesis, second, at(HOUR_MS / 2)))).toEqual([]);
});

it("A block above one that only a Byzantine producer has dated ahead must wait", () => {
  const ahead = naiveChild(genesis, root, { time: START_TIME + HOUR_MS });
  const { take, voting } = makeVoter(2);
  expect([take(ahead, naiveChild(genesis, ahead, { view: 2 })), voting.deadline]).toEqual([
    [],
    START_TIME + CONSENSUS_DEFAULTS.heartbeatMs,
  ]);
});

it.each([
  [TIMEOUT_MS, [1, 2]],
  [TIMEOUT_MS + 1, []],
])("A block that is %i ms old, and its timely child, get the votes %j", (lateMs, expected) => {
  const { take, world } = makeVoter(1);
  const first = naiveChild(genesis, root, { time: START_TIME + 1 });
  world.now = START_TIME + 1 + lateMs;
  expect(take(first, naiveChild(genesis, first, { time: world.now }))).toEqual(expected);
});

it("After more failed views than there can be Byzantine leaders, each further one doubles the age that a block may have", () => {
  const faults = Math.floor((genesis.configuration.producers.length - 1) / 3);
  const isPrepared = (view: number, lateMs: number): boolean => {
    const { take, world } = makeVoter(view);
    world.now = START_TIME + 1 + lateMs;
    return take(naiveChild(genesis, root, { view, time: START_TIME + 1, producer: KEYS[1] })).length > 0;
  };
  expect([isPrepared(faults + 1, 2 * TIMEOUT_MS), isPrepared(faults + 2, 2 * TIMEOUT_MS)]).toEqual([false, true]);
});

it.each([
  ["is the greatest report", true],
  ["nobody has voted for", false],
])("A view that opens above an old block which %s gets votes: %s", (_, isReported) => {
  const { take, voting, world, prepared, ledger } = makeVoter(2);
  const old = naiveChild(genesis, root, { time: START_TIME + 1 });
  const opener = naiveChild(genesis, old, { view: 2, time: START_TIME + HOUR_MS });
  take(old, opener);
  const report = { signer: 0, highQc: refOf(isReported ? old : root), signature: new Uint8Array(64) };
  Object.assign(ledger.head.block, { entry: encodeTimeoutJustification(2, [report], new Uint8Array(0)) });
  world.now = START_TIME + HOUR_MS;
  voting.tick();
  expect(prepared).toEqual(isReported ? [2] : []);
});

it("A view gets votes for a limited number of empty blocks", () => {
  const { take, world } = makeVoter(1);
  const blocks = [naiveChild(genesis, root)];
  while (blocks.length < 2 * EMPTY_BLOCKS_MAX) blocks.push(naiveChild(genesis, blocks.at(-1) as NaiveBlock));
  world.now += blocks.length;
  expect(take(...blocks)).toHaveLength(EMPTY_BLOCKS_MAX);
});
