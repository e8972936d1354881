import { describe, expect, it, vi } from "vitest";
import { encodeList } from "../../../chain/block/byteList.ts";
import type { BlockNode } from "../../../chain/blockNode.ts";
import { decodeFailure } from "../../../chain/execution/failureReceipt.ts";
import type { ChainLimits } from "../../../chain/genesis.ts";
import { encodeProducerChange } from "../../../chain/producers/producerChange.ts";
import { encodeTransaction, computeTransactionId } from "../../../chain/block/transaction.ts";
import { CONSENSUS_DEFAULTS, FORWARD_RETRY_MS, FORWARD_MAX_BYTES } from "../../../consensus/constants.ts";
import { Mempool, type PoolEntry } from "../../../consensus/mempool/mempool.ts";
import { decodePayload, type Payload } from "../../../consensus/replica/protocols.ts";
import { BlockProducer } from "../../../consensus/production/blockProducer.ts";
import { LINK_WINDOW } from "../../../consensus/linkCapacity.ts";
import { BATCH_STEPS_MAX, TransactionIntake } from "../../../consensus/mempool/transactionIntake.ts";
import { pushNextTransaction } from "../../../consensus/mempool/nextTransaction.ts";
import { StepTimer, EXECUTION_SLICE_TRANSACTIONS, STEP_BUDGET_MS } from "../../../consensus/protocol/stepTimer.ts";
import type { TransactionOutcome } from "../../../consensus/mempool/context.ts";
import { getElement } from "../../../chain/block/byteList.ts";
import { makeLedger, settle } from "../../fixtures/memoryLedger.ts";
import {
  CHAIN_ID,
  fakeSignature,
  idOf,
  KEYS,
  makeTransaction,
  type NaiveBlock,
  naiveChild,
  naiveGenesis,
  START_TIME,
  testGenesis,
} from "../../fixtures/naiveChain.ts";
import { metered, toyApplication } from "../../fixtures/toyApplication.ts";

const SELF = KEYS[0] as string;
const LEADER = KEYS[1] as string;
const OTHER = KEYS[2] as string;

/**
 * Submissions of a node around a real ledger and mempool.
 * @param isBft whether the engine is BFT
 */
function makeNode(
  limits: Partial<ChainLimits> = {},
  pool = { maxBytes: 1e6, maxCount: 10_000 },
  isBft = false,
  application = toyApplication,
) {
  const genesis = testGenesis({ blockTransactions: 5_000, ...limits });
  const { ledger } = makeLedger(genesis);
  const mempool = new Mempool(pool);
  const told: TransactionOutcome[] = [];
  const sent: { to: string; payload: Payload }[] = [];
  const world = { now: START_TIME, reachable: true };
  const engine = { state: { view: 1, leader: LEADER }, bft: isBft ? { nextProducer: LEADER } : undefined };
  const core = {
    options: { self: SELF, genesis, application, settings: CONSENSUS_DEFAULTS },
    stepTime: new StepTimer(() => world.now),
    getEngineAdapter: () => ({ trustsProducers: !isBft }),
    ledger,
    mempool,
    now: () => world.now,
    getCommonTime: () => world.now,
    commonTime: {
      get now() {
        return world.now;
      },
    },
    effects: { diskMs: 0, add: ({ outcomes = [] }) => void told.push(...outcomes) },
  };
  const transport = {
    getMetric: () => undefined,
    canReach: () => world.reachable,
    unicast: (to, _, payload) => {
      const decoded = decodePayload(CHAIN_ID, payload);
      if (decoded.ok && world.reachable) sent.push({ to, payload: decoded.value });
      return world.reachable;
    },
  };
  const submissions = new TransactionIntake(core, transport, () => engine);
  const naive: NaiveBlock[] = [naiveGenesis(genesis)];
  const apply = (
    transactions: readonly Uint8Array[],
    view = 1,
    parent = naive.at(-1) as NaiveBlock,
    time = parent.block.header.time + 1,
  ): NaiveBlock => {
    const block = naiveChild(genesis, parent, { view, transactions, time });
    naive.push(block);
    ledger.add(block.block);
    for (const event of settle(ledger)) {
      if (event.kind !== "head") continue;
      for (const node of event.undone) submissions.onBlockUndone(node);
      for (const node of event.applied) submissions.onBlockApplied(node);
    }
    return block;
  };
  const commit = (block: { readonly id: string }): void => {
    const node = ledger.get(block.id) as BlockNode;
    ledger.commit(node);
    ledger.executeBlocks(1);
    const line: BlockNode[] = [];
    for (let each: BlockNode = node; each !== ledger.oldest; each = each.parent as BlockNode) line.unshift(each);
    for (const each of line) submissions.onIrreversible(each);
    ledger.pruneBelow(node);
  };
  /** Ids of the forwarded transactions, by frame. */
  const forwarded = (): string[][] => {
    const frames = sent.splice(0);
    return frames.flatMap(({ payload }) =>
      payload.kind === "transactionForward"
        ? [Array.from({ length: payload.transactions.count }, (_, i) => idOf(getElement(payload.transactions, i)))]
        : [],
    );
  };
  return { core, genesis, ledger, mempool, told, sent, world, engine, submissions, naive, apply, commit, forwarded };
}
const put = (n: number, expiresAt = START_TIME + 30_000): Uint8Array => makeTransaction(`put k ${n}`, n, expiresAt);

describe("Submitted transactions", () => {
  it.each([
    ["TRANSACTION_TOO_LARGE", makeTransaction(`put k ${"x".repeat(200)}`, 1)],
    ["TRANSACTION_UNDECODABLE", Uint8Array.of(1, 2, 3)],
    ["TRANSACTION_EXPIRED", put(1, START_TIME - 1)],
    ["EXPIRES_TOO_LATE", put(1, START_TIME + 60_000 + 1_001)],
    ["REFUSED", makeTransaction("refuse it", 1)],
  ])("A transaction with the fault %s is refused at once", (code, bytes) => {
    const { submissions, mempool } = makeNode({ transactionBytes: 150 });
    expect(submissions.submit([bytes])).toMatchObject([{ status: "invalid", code, id: idOf(bytes) }]);
    expect(mempool.count).toBe(0);
  });

  it("A chain that is ahead of the clocks refuses an expiry that its time would never allow", () => {
    const { core, submissions } = makeNode();
    const time = START_TIME + 86_400_000;
    core.getCommonTime = () => time;
    const [last, late] = submissions.submit([put(1, time + 60_000), put(2, time + 60_001)]);
    expect([last.status, late.code]).toEqual(["accepted", "EXPIRES_TOO_LATE"]);
  });

  it("A refused expiry is explained by the chain's time and limit, and says how to raise that limit", () => {
    const answers = makeNode().submissions.submit([put(1, START_TIME - 2_000), put(1, START_TIME + 90_000)]);
    expect(answers.map(({ detail }) => detail.replaceAll(/\d{6,}/g, "T"))).toEqual([
      "expiresAt T is 2 s before the chain's time, T",
      "expiresAt T is 90 s after the chain's time, T, and at most 60 s are allowed; " +
        "the producers can raise that by `cairn producers propose DIR --limit expiryAheadMs=MS`",
    ]);
  });

  it("An unsigned transaction is refused where the genesis requires signatures", () => {
    const { submissions } = makeNode({ signaturesRequired: true });
    expect(submissions.submit([put(1)])).toMatchObject([{ status: "invalid", code: "AUTHOR_MISSING" }]);
  });

  it("A change of the producer set that the next block would not make is refused", () => {
    const { submissions, genesis, mempool } = makeNode();
    const [first, second] = genesis.configuration.producers as [string, string];
    const changeOf = (approvers: readonly string[]): Uint8Array => {
      const producers = [{ key: first, name: "", address: "" }];
      const payload = encodeProducerChange({
        proposal: { base: genesis.configuration.hash, changesBefore: 0, producers },
        approvals: approvers.map((producer) => ({ producer, signature: new Uint8Array(64) })),
      });
      return encodeTransaction({ payload, nonce: new Uint8Array(16), expiresAt: START_TIME + 1_000 });
    };
    expect(submissions.submit([changeOf([first])])).toMatchObject([{ status: "invalid", code: "TOO_FEW_APPROVALS" }]);
    expect(mempool.count).toBe(0);
    expect(submissions.submit([changeOf([first, second])])).toMatchObject([{ status: "accepted" }]);
  });

  it("Answers come in the order of the transactions, and a known one is accepted again", () => {
    const { submissions, mempool } = makeNode();
    expect(submissions.submit([put(1), put(1, 1), put(2), put(1)]).map(({ status }) => status)).toEqual([
      "accepted",
      "invalid",
      "accepted",
      "accepted",
    ]);
    expect(mempool.count).toBe(2);
  });

  it("A submission that finds the mempool full is told so", () => {
    const { submissions } = makeNode({}, { maxBytes: 1e6, maxCount: 1 });
    expect(submissions.submit([put(1), put(2)]).map(({ status }) => status)).toEqual(["accepted", "full"]);
  });

  it("Submitting a transaction that is in the chain returns its position", () => {
    const { submissions, apply, commit, told } = makeNode();
    const block = apply([put(1), put(2)]);
    const id = idOf(put(2));
    expect(submissions.submit([put(2)])).toEqual([{ status: "included", id, place: { height: 1, index: 1 } }]);
    expect(submissions.submit([put(2)])).toEqual([{ status: "included", id, place: { height: 1, index: 1 } }]);
    commit(block);
    expect(told).toMatchObject([{ status: "irreversible", id, place: { height: 1, index: 1 } }]);
    expect(submissions.submit([put(2)])).toEqual([{ status: "inChain", id, place: { height: 1, index: 1 } }]);
  });

  it("A transaction that is expired by the clock alone is refused only if nobody waits for it", () => {
    const { submissions, world, apply, commit, told, forwarded } = makeNode();
    world.now = START_TIME + 1_000;
    const late = put(1, START_TIME + 500);
    expect(submissions.submit([late], false)).toMatchObject([{ status: "invalid", code: "TRANSACTION_EXPIRED" }]);
    expect(submissions.submit([late])).toEqual([{ status: "accepted", id: idOf(late) }]);
    submissions.forward();
    expect(forwarded()).toEqual([[idOf(late)]]);
    commit(apply([], 1, undefined, START_TIME + 501));
    expect(told).toEqual([{ status: "expired", id: idOf(late) }]);
    expect(submissions.submit([late])).toMatchObject([{ status: "invalid", code: "TRANSACTION_EXPIRED" }]);
  });

  it("A transaction that is expired by the chain's time is refused although this node's clock is behind", () => {
    const { submissions, apply, commit, naive } = makeNode({ expiryAheadMs: 50 });
    const first = apply([put(1, START_TIME + 40)]);
    const late = apply([], 1, first, START_TIME + 200);
    commit(late);
    expect(naive.at(-1)).toBe(late);
    expect(submissions.submit([put(1, START_TIME + 40)])).toMatchObject([
      { status: "invalid", code: "TRANSACTION_EXPIRED" },
    ]);
  });
});

describe("The backlog of a node", () => {
  const CHECK_MS = 100;
  /** Opens a node whose admission checks take time, and submits more transactions than one author has room for. */
  function openFull(expiresAt?: number) {
    const checks = { count: 0, refuses: false };
    const screen = (payload: Uint8Array) => {
      checks.count++;
      return checks.refuses ? { ok: false, error: { code: "SOLD", message: "" } } : toyApplication.check(payload);
    };
    const node = makeNode({}, undefined, true, { ...toyApplication, screen });
    node.core.stepTime = new StepTimer(node.core.now, () => node.world.now + CHECK_MS * checks.count);
    const transactions = Array.from({ length: 20 }, (_, n) => put(n, expiresAt));
    const answers = node.submissions.submit(transactions);
    const accepted = transactions.filter((_, index) => answers[index].status === "accepted");
    return { ...node, checks, answers, accepted };
  }
  type FullNode = ReturnType<typeof openFull>;

  it("An author gets a second of admission checks, and is then told at once when to come back", () => {
    const { submissions, checks, answers, accepted } = openFull();
    expect([accepted.length, checks.count]).toEqual([1_000 / CHECK_MS, 1_000 / CHECK_MS]);
    expect(answers.at(-1)).toMatchObject({ status: "full", retryAfterMs: 1_000 });
    expect([put(99), accepted[0]].map((bytes) => submissions.estimateRetryAfterMs(bytes))).toEqual([1_000, 0]);
  });

  it("Large transactions fill the backlog although their checks take no time", () => {
    const { submissions } = makeNode({ transactionBytes: 1_000_000 }, { maxBytes: 1e8, maxCount: 100 });
    const large = Array.from({ length: 22 }, (_, n) => makeTransaction(`put k ${"x".repeat(999_000)}`, n));
    expect(submissions.submit(large).findIndex(({ status }) => status === "full")).toBe(21);
  });

  it("Another author and a change of the producers pass a full backlog", () => {
    const { submissions, genesis } = openFull();
    const content = { nonce: new Uint8Array(16), expiresAt: START_TIME + 1_000 };
    const signed = { ...content, payload: Buffer.from("put k 1"), author: OTHER, signature: new Uint8Array(64) };
    const proposal = { base: genesis.configuration.hash, changesBefore: 0, producers: [] };
    const change = { ...content, payload: encodeProducerChange({ proposal, approvals: [] }) };
    const answers = submissions.submit([signed, change].map((each) => encodeTransaction(each)));
    expect(answers.map(({ status }) => status)).toEqual(["accepted", "invalid"]);
  });

  it("Copies of an approved change of the producers do not fill the backlog that they pass", () => {
    const { submissions, genesis, mempool } = makeNode();
    const { hash, producers } = genesis.configuration;
    const payload = encodeProducerChange({
      proposal: { base: hash, changesBefore: 0, producers: [{ key: producers[0], name: "", address: "" }] },
      approvals: producers.map((producer) => ({ producer, signature: new Uint8Array(64) })),
    });
    const copy = (n) =>
      encodeTransaction({ payload, nonce: new Uint8Array(16).fill(n), expiresAt: START_TIME + 1_000 });
    expect(submissions.submit([copy(1), copy(2)]).map(({ status }) => status)).toEqual(["accepted", "accepted"]);
    expect(mempool.backlog.steps).toBe(0);
  });

  it("Forwarded transactions do not count in the backlog", () => {
    const { submissions, mempool } = makeNode();
    submissions.onForwardedTransactions(OTHER, encodeList([put(1)]));
    expect([mempool.count, mempool.backlog.steps]).toEqual([1, 0]);
  });

  it("An expired transaction does not pass a full backlog, but is refused as expired once a block proves that", () => {
    const { submissions, world, checks, accepted, apply, commit } = openFull();
    const late = put(99, START_TIME + 500);
    world.now += 1_000;
    expect(submissions.submit([late])).toMatchObject([{ status: "full" }]);
    commit(apply([], 1, undefined, START_TIME + 501));
    expect(submissions.submit([late])).toMatchObject([{ status: "invalid", code: "TRANSACTION_EXPIRED" }]);
    expect(checks.count).toBe(accepted.length);
  });

  it("A transaction stays in the backlog while its block can be undone", () => {
    const { submissions, apply, accepted } = openFull();
    apply(accepted);
    submissions.forward();
    expect(submissions.submit([put(99)])).toMatchObject([{ status: "full" }]);
  });

  it("Transactions that are a little too early stay in the backlog, unless the clock goes back", () => {
    const { submissions, mempool, world } = openFull(START_TIME + 60_500);
    submissions.tick();
    submissions.forward();
    expect([mempool.pendingCount, submissions.submit([put(99)])[0].status]).toEqual([0, "full"]);
    world.now -= 10_000;
    submissions.tick();
    submissions.forward();
    expect(mempool.backlog.steps).toBe(0);
  });

  it.each<[string, (node: FullNode) => void]>([
    ["are irreversible", ({ apply, commit, accepted }) => commit(apply(accepted))],
    ["have expired", ({ apply, commit }) => commit(apply([], 1, undefined, START_TIME + 30_001))],
    [
      "a step of the clock postpones",
      ({ submissions, world }) => {
        submissions.tick();
        world.now -= 40_000;
        submissions.tick();
      },
    ],
    [
      "a dispute excludes",
      ({ mempool, genesis, naive, accepted }) => {
        for (const bytes of accepted)
          mempool.onResultDispute("refused", naiveChild(genesis, naive[0], { view: 1, transactions: [bytes] }));
      },
    ],
    [
      "the application has come to refuse",
      ({ submissions, world, checks, accepted }) => {
        checks.refuses = true;
        for (let step = 0; step <= accepted.length; step++, world.now += 100) submissions.forward();
        checks.refuses = false;
      },
    ],
  ])("Transactions that %s leave the backlog", (_, end) => {
    const node = openFull();
    end(node);
    node.submissions.forward();
    expect(node.mempool.backlog.steps).toBe(0);
    expect(node.submissions.submit([put(99, node.world.now + 60_000)])).toMatchObject([{ status: "accepted" }]);
  });
});

describe("Outcomes that submitters get", () => {
  it("A submitter hears of each inclusion, and that the block is irreversible, with the receipt", () => {
    const { submissions, apply, commit, told, mempool } = makeNode();
    submissions.submit([put(1)]);
    const first = apply([put(1)], 1);
    expect(told.splice(0)).toMatchObject([
      { status: "included", place: { height: 1, index: 0 }, receipt: new TextEncoder().encode("put k 1 at 1") },
    ]);
    const root = first.parent as NaiveBlock;
    const other = apply([], 2, root);
    expect(mempool.get(idOf(put(1)))).toMatchObject({ state: "pending", place: undefined });
    const second = apply([put(2), put(1)], 2, other);
    expect(told.splice(0)).toMatchObject([{ status: "included", place: { height: 2, index: 1 } }]);
    commit(second);
    expect(told).toMatchObject([
      {
        status: "irreversible",
        id: idOf(put(1)),
        place: { height: 2, index: 1 },
        receipt: new TextEncoder().encode("put k 1 at 2"),
      },
    ]);
    expect(mempool.count).toBe(0);
  });

  it("A transaction is reported as expired only by an irreversible block", () => {
    const { submissions, apply, commit, told } = makeNode();
    submissions.submit([put(1, START_TIME + 5)]);
    const block = apply([], 1, undefined, START_TIME + 6);
    expect(told).toEqual([]);
    commit(block);
    expect(told).toEqual([{ status: "expired", id: idOf(put(1, START_TIME + 5)) }]);
  });

  it("Outcomes of forwarded transactions are reported only if they were submitted here, too", () => {
    const { submissions, apply, told, mempool } = makeNode();
    submissions.onForwardedTransactions(OTHER, encodeList([put(1), put(2)]));
    expect(submissions.submit([put(2)])).toEqual([{ status: "accepted", id: idOf(put(2)) }]);
    expect(mempool.count).toBe(2);
    apply([put(1), put(2)]);
    expect(told).toMatchObject([{ status: "included", id: idOf(put(2)) }]);
  });
});

describe("Forwarding to the leader", () => {
  it("Transactions are forwarded once, and again after a while, to a new leader, and after a fork switch", () => {
    const { submissions, world, forwarded, apply, naive, engine } = makeNode();
    submissions.submit([put(1), put(2)]);
    submissions.forward();
    expect(forwarded()).toEqual([[idOf(put(1)), idOf(put(2))]]);
    submissions.forward();
    expect(forwarded()).toEqual([]);
    expect(submissions.deadline).toBe(START_TIME + FORWARD_RETRY_MS);

    world.now += FORWARD_RETRY_MS;
    submissions.tick();
    submissions.forward();
    expect(forwarded()).toEqual([[idOf(put(1)), idOf(put(2))]]);

    engine.state.leader = OTHER;
    submissions.forward();
    expect(forwarded()).toHaveLength(1);

    engine.state.view++; // the same leader, elected again, may have forgotten what it was given
    submissions.forward();
    expect(forwarded()).toHaveLength(1);

    const root = naive[0] as NaiveBlock;
    apply([put(1)], 1);
    apply([], 2, root);
    submissions.forward();
    expect(forwarded()).toEqual([[idOf(put(1)), idOf(put(2))]]);
  });

  it("Forwarding waits for a leader and a route to it", () => {
    const { submissions, world, forwarded, engine } = makeNode();
    engine.state.leader = undefined;
    submissions.submit([put(1)]);
    submissions.forward();
    engine.state.leader = LEADER;
    world.reachable = false;
    submissions.forward();
    expect(forwarded()).toEqual([]);
    world.reachable = true;
    submissions.forward();
    expect(forwarded()).toEqual([[idOf(put(1))]]);
  });

  it.each([false, true])("Transactions are forwarded as soon as there is a route again (under BFT: %j)", (isBft) => {
    const { submissions, world, forwarded } = makeNode({}, undefined, isBft);
    world.reachable = false;
    submissions.submit([put(1)]);
    submissions.forward();
    submissions.submit([put(2)]);
    submissions.forward();
    expect(forwarded()).toEqual([]);
    world.reachable = true;
    submissions.forward();
    expect(forwarded()).toEqual([[idOf(put(1)), idOf(put(2))]]);
    submissions.forward();
    expect(forwarded()).toEqual([]);
  });

  it("A transaction that was on its way when the route broke is forwarded again as soon as there is a route", () => {
    const { submissions, world, forwarded } = makeNode();
    submissions.submit([put(1)]);
    submissions.forward();
    expect(forwarded()).toEqual([[idOf(put(1))]]);
    for (const reachable of [false, true]) {
      world.reachable = reachable;
      submissions.forward();
    }
    expect(forwarded()).toEqual([[idOf(put(1))]]);
  });

  it("Under BFT a transaction that expires too far ahead is dropped if forwarded, and causes no block if local", () => {
    const { submissions, mempool, genesis } = makeNode({}, undefined, true);
    const early = START_TIME + genesis.limits.expiryAheadMs + 900;
    submissions.onForwardedTransactions(LEADER, encodeList([put(1, early)]));
    submissions.submit([put(2, early)]);
    expect([mempool.count, mempool.hasWork(START_TIME)]).toEqual([1, false]);
  });

  it("Under BFT a leader owes a block to a producer that sends a transaction, even one that it drops", () => {
    const { submissions, mempool, engine, apply } = makeNode({}, undefined, true);
    Object.assign(engine.state, { status: "leader" });
    const dropped = encodeList([put(1, START_TIME + 3_600_000)]);
    submissions.onForwardedTransactions("a follower", dropped);
    expect(mempool.hasWork(START_TIME)).toBe(false);
    submissions.onForwardedTransactions(LEADER, dropped);
    expect([mempool.count, mempool.hasWork(START_TIME)]).toEqual([0, true]);
    apply([]);
    expect(mempool.hasWork(START_TIME)).toBe(false);
  });

  it("A lost transaction is forwarded again while later ones keep coming", () => {
    const { submissions, world, forwarded } = makeNode();
    for (let n = 1; n <= 5; n++, world.now += FORWARD_RETRY_MS / 4) {
      submissions.tick();
      submissions.submit([put(n)]);
      submissions.forward();
    }
    expect(forwarded().flat()).toEqual([1, 2, 3, 4, 1, 5].map((n) => idOf(put(n))));
  });

  it("A leader forwards nothing to itself", () => {
    const { submissions, forwarded, engine } = makeNode();
    engine.state.leader = SELF;
    submissions.submit([put(1)]);
    submissions.forward();
    expect(forwarded()).toEqual([]);
  });

  it("No more is forwarded than the window holds, and after a prompt block the rest follows in bounded frames", () => {
    const { submissions, forwarded, apply } = makeNode({ transactionBytes: 100_000 });
    const large = [1, 2, 3, 4, 5, 6, 7].map((n) =>
      makeTransaction(`fail LARGE;put k ${"x".repeat(FORWARD_MAX_BYTES / 3)}`, n),
    );
    const forward = (): number[] => (submissions.forward(), forwarded().map((frame) => frame.length));
    submissions.submit(large);
    expect([forward(), forward()]).toEqual([[2], []]);
    apply(large.slice(0, 1));
    expect(forward()).toEqual([2, 2, 1]);
  });

  it("An author's transaction is forwarded although another has filled the window", () => {
    const { submissions, forwarded } = makeNode({ transactionBytes: 100_000 });
    const content = { payload: Buffer.from("put k 1"), nonce: new Uint8Array(16), expiresAt: START_TIME + 9_000 };
    const signed = encodeTransaction({ ...content, author: OTHER, signature: new Uint8Array(64) });
    submissions.submit([1, 2, 3, 4].map((n) => makeTransaction(`put k ${"x".repeat(LINK_WINDOW.min)}`, n)));
    submissions.forward();
    submissions.submit([signed]);
    submissions.forward();
    expect(forwarded().flat()).toContain(idOf(signed));
  });

  it("Transactions that an unresponsive leader has not read are forwarded to the next leader", () => {
    const { submissions, forwarded, engine } = makeNode(
      { transactionBytes: 70_000 },
      { maxBytes: 64e6, maxCount: 1e3 },
    );
    submissions.submit(Array.from({ length: 150 }, (_, n) => makeTransaction(`put k ${"x".repeat(60_000)}`, n)));
    submissions.forward();
    forwarded();
    engine.state.leader = OTHER;
    submissions.forward();
    expect(forwarded()).not.toEqual([]);
  });

  it("A transaction that others forwarded is forwarded on when it is submitted here, too", () => {
    const { submissions, forwarded } = makeNode();
    submissions.onForwardedTransactions(OTHER, encodeList([put(1)]));
    submissions.forward();
    expect(forwarded()).toEqual([]);
    submissions.submit([put(1)]);
    submissions.forward();
    expect(forwarded()).toEqual([[idOf(put(1))]]);
  });

  it("A forwarded transaction is taken once, if it is valid, in time and not in the chain", () => {
    const { submissions, mempool, apply } = makeNode({ transactionBytes: 150 }, { maxBytes: 1e6, maxCount: 2 });
    apply([put(9)]);
    const large = makeTransaction(`put k ${"x".repeat(200)}`, 1);
    const never = put(8, Number.MAX_SAFE_INTEGER);
    submissions.onForwardedTransactions(
      OTHER,
      encodeList([Uint8Array.of(1), large, never, put(7, START_TIME - 1), put(9), put(1), put(1), put(2), put(3)]),
    );
    expect([mempool.count, mempool.get(idOf(put(1)))?.source, mempool.get(idOf(put(2)))?.source]).toEqual([
      2,
      OTHER,
      OTHER,
    ]);
  });
});

describe("Transactions that others forwarded", () => {
  it("An unsigned forwarded transaction is dropped where the genesis requires signatures", () => {
    const { submissions, mempool } = makeNode({ signaturesRequired: true });
    submissions.onForwardedTransactions(OTHER, encodeList([put(1)]));
    expect(mempool.count).toBe(0);
  });

  it("A former leader drops forwarded transactions that are in no block", () => {
    for (const next of [LEADER, undefined]) {
      const { submissions, mempool, apply, engine } = makeNode();
      engine.state.leader = SELF;
      submissions.onForwardedTransactions(OTHER, encodeList([put(1), put(2), put(3)]));
      submissions.submit([put(3), put(4)]);
      submissions.forward();
      apply([put(1)]);
      submissions.forward();
      expect(mempool.count).toBe(4);
      engine.state.leader = next;
      submissions.forward();
      expect([1, 2, 3, 4].map((n) => mempool.get(idOf(put(n)))?.state)).toEqual([
        "included",
        undefined,
        "pending",
        "pending",
      ]);
    }
  });

  it("A former leader drops forwarded transactions whose block is undone", () => {
    const { submissions, mempool, apply, naive, engine } = makeNode();
    engine.state.leader = SELF;
    submissions.onForwardedTransactions(OTHER, encodeList([put(1)]));
    submissions.forward();
    apply([put(1)]);
    engine.state.leader = LEADER;
    submissions.forward();
    expect(mempool.count).toBe(1);
    apply([], 2, naive[0]);
    expect(mempool.count).toBe(0);
  });

  it("Forwarded transactions leave a quarter of the mempool to local submitters", () => {
    const size = put(1).length;
    for (const pool of [
      { maxCount: 8, maxBytes: 1e6 },
      { maxCount: 1_000, maxBytes: 8 * size },
    ]) {
      const { submissions, mempool } = makeNode({}, pool);
      submissions.onForwardedTransactions(OTHER, encodeList([1, 2, 3, 4, 5, 6, 7, 8].map((n) => put(n))));
      expect(mempool.count).toBe(6);
      const answers = submissions.submit([put(7), put(8), put(9)]);
      expect(answers.map(({ status }) => status)).toEqual(["accepted", "accepted", "full"]);
    }
  });
});

describe("Expiry of forwarded transactions", () => {
  it("A transaction that is too old for this leader's blocks is forwarded to the next leader", () => {
    const { submissions, mempool, forwarded, engine } = makeNode();
    engine.state.leader = SELF;
    submissions.submit([put(1)]);
    submissions.forward();
    mempool.markExpiring(mempool.reserveForBlock() as PoolEntry);
    submissions.forward();
    expect(forwarded()).toEqual([]);
    engine.state.view = 2;
    engine.state.leader = LEADER;
    submissions.forward();
    expect(forwarded()).toEqual([[idOf(put(1))]]);
  });

  it("A forwarded transaction expires by the chain's time, not by the clock", () => {
    const { submissions, mempool, world, apply, commit, told } = makeNode();
    world.now = START_TIME + 1_000;
    submissions.onForwardedTransactions(OTHER, encodeList([put(1, START_TIME + 500)]));
    expect(mempool.count).toBe(1);
    commit(apply([], 1, undefined, START_TIME + 501));
    expect([mempool.count, told]).toEqual([0, []]);
    submissions.onForwardedTransactions(OTHER, encodeList([put(1, START_TIME + 500)]));
    expect(mempool.count).toBe(0);
  });
});

describe("The block producer and the mempool", () => {
  interface Made {
    readonly producer: BlockProducer;
    permit: { view: number; opening: boolean } | undefined;
  }
  function makeProducer({ core }: ReturnType<typeof makeNode>, given = {}): Made {
    const settings = { ...CONSENSUS_DEFAULTS, blockTransactions: 5_000, ...given };
    const options = { ...core.options, settings, sign: fakeSignature };
    const nothing = (): void => undefined;
    const made: Made = {
      permit: { view: 1, opening: false },
      producer: new BlockProducer(
        {
          ...core,
          options,
          commonTime: { agreed: START_TIME, computeBlockTimeAheadMs: () => 0 },
          stepTime: new StepTimer(core.now),
        },
        { getMetric: () => undefined, links: { onOwnMessage: nothing, activateAll: nothing } },
        { onBlockAdded: nothing },
        { markForImmediateBroadcast: nothing, onProduced: nothing },
        { getConnections: () => new Map() },
        () => ({ lead: { planNextBlock: () => made.permit, onBlockProduced: nothing } }),
      ),
    };
    return made;
  }
  const many = (count: number): Uint8Array[] =>
    Array.from({ length: count }, (_, n) => makeTransaction(`put k ${n}`, n));

  it("A block that is given up while it is being filled loses none of its transactions", () => {
    const node = makeNode();
    const { submissions, mempool, ledger, naive, apply } = node;
    const made = makeProducer(node);
    submissions.submit(many(EXECUTION_SLICE_TRANSACTIONS + 50));
    expect(made.producer.step()).toBe(true);
    expect([ledger.isProducing, mempool.pendingCount]).toEqual([true, 50]);
    made.permit = undefined;
    apply([], 7, naive[0]);
    expect(ledger.isProducing).toBe(false);
    made.producer.step();
    expect(mempool.pendingCount).toBe(EXECUTION_SLICE_TRANSACTIONS + 50);
    expect([...mempool.listWaiting(Infinity, true)].map((each) => each.id)).toEqual(
      many(EXECUTION_SLICE_TRANSACTIONS + 50).map(idOf),
    );
  });

  it("A transaction that is submitted here while it is in an unfinished block is not lost with that block", () => {
    const node = makeNode();
    const { submissions, mempool, ledger } = node;
    const made = makeProducer(node);
    submissions.onForwardedTransactions(OTHER, encodeList(many(EXECUTION_SLICE_TRANSACTIONS + 1)));
    made.producer.step();
    expect(ledger.isProducing).toBe(true);
    submissions.submit(many(1));
    made.permit = undefined;
    made.producer.step();
    expect([...mempool.listWaiting(Infinity, true)].map((each) => each.id)).toEqual(many(1).map(idOf));
  });

  it("A leader without a batching delay pauses if the duplicate window has no room for a waiting transaction", () => {
    const node = makeNode({ duplicateWindowCount: 8 });
    const { producer } = makeProducer(node, { batchDelayMs: 0 });
    node.submissions.submit(many(8));
    for (let attempts = 0; attempts < 3; attempts++) {
      node.world.now += 1;
      producer.step();
      settle(node.ledger);
    }
    expect(node.mempool.pendingCount).toBeGreaterThan(0);
    expect(producer.deadline).toBe(node.world.now + 1);
  });

  it("Transactions that do not fit into a block are the first of the next one, and full blocks wait for no commit", () => {
    const node = makeNode({ blockTransactions: 3 });
    const { submissions, ledger } = node;
    const { producer } = makeProducer(node);
    submissions.submit(many(9));
    const order: string[] = [];
    for (let blocks = 0; blocks < 3; blocks++) {
      producer.step();
      node.world.now += 100;
      for (const event of settle(ledger))
        if (event.kind === "head") for (const block of event.applied) submissions.onBlockApplied(block);
      const { transactions } = ledger.head.block;
      for (let i = 0; i < transactions.count; i++) order.push(idOf(getElement(transactions, i)));
    }
    expect(order).toEqual(many(9).map(idOf));
    expect(ledger.head.height).toBe(3);
  });

  /** Executes the new block. @returns the head */
  function work({ ledger, submissions }: ReturnType<typeof makeNode>): BlockNode {
    for (const event of settle(ledger))
      if (event.kind === "head") for (const block of event.applied) submissions.onBlockApplied(block);
    return ledger.head;
  }
  const countOf = ({ block }: BlockNode): number => block.transactions.count;

  it("A full window holds back transactions, but no closing block", () => {
    const node = makeNode({ transactionBytes: 100_000 });
    const made = makeProducer(node);
    node.submissions.submit([1, 2, 3].map((n) => makeTransaction(`put k ${"x".repeat(LINK_WINDOW.min)}`, n)));
    const step = (): number => ((node.world.now += 10), made.producer.step(), work(node).height);
    expect([step(), step(), step()]).toEqual([1, 2, 2]);
    made.permit = { view: 1, opening: true, closing: true };
    expect([step(), node.mempool.pendingCount]).toEqual([3, 1]);
  });

  it("A leader makes at most one block in a millisecond", () => {
    const node = makeNode();
    const { producer } = makeProducer(node);
    const heightAfter = (transaction: Uint8Array): number => {
      node.submissions.submit([transaction]);
      producer.step();
      const head = work(node);
      node.commit(head);
      return head.height;
    };
    expect([heightAfter(put(1)), heightAfter(put(2)), producer.deadline]).toEqual([1, 1, node.world.now + 1]);
    node.world.now++;
    expect(heightAfter(put(3))).toBe(2);
  });

  it("A transaction that fails is in the block, and its submitter gets the receipt that says so", () => {
    const node = makeNode();
    const failing = makeTransaction("put k lost;fail ODD", 99);
    node.submissions.submit([put(1), failing, put(2)]);
    makeProducer(node).producer.step();
    const made = work(node);
    expect(countOf(made)).toBe(3);
    node.commit(made);
    const outcome = node.told.find(({ status, id }) => status === "irreversible" && id === idOf(failing));
    expect(outcome).toMatchObject({ place: { height: 1, index: 1 } });
    expect(decodeFailure((outcome as { receipt: Uint8Array }).receipt)).toEqual({
      code: "TRANSACTION_FAILED",
      message: "ODD: the transaction asked for it",
    });
    expect(node.mempool.count).toBe(0);
  });

  it("A transaction whose block was not executed for a moment is not put into another block", () => {
    const node = makeNode();
    const { ledger, submissions, mempool, naive } = node;
    submissions.submit([put(1), put(2)]);
    const block = naiveChild(node.genesis, naive[0] as NaiveBlock, { transactions: [put(1)] });
    ledger.add(block.block);
    settle(ledger);
    node.world.now += 100;
    makeProducer(node).producer.step();
    expect(mempool.get(idOf(put(1)))).toMatchObject({ state: "included", place: { height: 1, index: 0 } });
    expect(countOf(work(node))).toBe(1);
    node.commit(block);
    expect(node.told.filter(({ id }) => id === idOf(put(1)))).toMatchObject([{ status: "irreversible" }]);
  });

  it("An idle leader makes only blocks that open its view or prove an expiry", () => {
    const node = makeNode();
    const { ledger, submissions, world } = node;
    const made = makeProducer(node);
    made.producer.step();
    expect([ledger.head.height, ledger.isProducing]).toEqual([0, false]);
    made.permit = { view: 1, opening: true };
    made.producer.step();
    settle(ledger);
    expect(ledger.head).toMatchObject({ height: 1, view: 1 });
    made.permit = { view: 1, opening: false };
    submissions.submit([put(1, START_TIME + 5)]);
    world.now = START_TIME + 10;
    made.producer.step();
    // Anybody can ask for such a block, so it comes a heartbeat after the last one.
    const dueAt = START_TIME + CONSENSUS_DEFAULTS.heartbeatMs;
    expect([ledger.best.height, made.producer.deadline]).toEqual([1, dueAt]);
    world.now = dueAt;
    made.producer.step();
    settle(ledger);
    const { height, block } = ledger.head;
    expect([height, block.transactions.count, block.header.time]).toEqual([2, 0, dueAt]);
    made.producer.step();
    expect(ledger.isProducing).toBe(false);
    expect(computeTransactionId(put(1))).toHaveLength(32);
  });
});

describe("Transactions of an isolated application", () => {
  /** A node whose application takes as many steps as a payload's last word says. */
  function meteredNode() {
    const screen = (payload: Uint8Array) => toyApplication.check(payload);
    const stepsOf = (payload: Uint8Array) => Number(Buffer.from(payload).toString().split(" ").at(-1));
    return makeNode({}, undefined, true, metered({ ...toyApplication, screen }, stepsOf));
  }
  const costing = (steps: number, count: number, from = 0, what = "put k"): Uint8Array[] =>
    Array.from({ length: count }, (_, n) => makeTransaction(`${what} ${steps}`, from + n));
  const accepted = (answers: readonly { status: string }[]): number =>
    answers.filter(({ status }) => status === "accepted").length;

  it("A step checks waiting transactions again only until its time is used", () => {
    const { submissions, core, world, mempool } = meteredNode();
    let usedMs = 0;
    core.stepTime = new StepTimer(core.now, () => world.now + usedMs);
    submissions.submit(costing(1, 200));
    submissions.forward();
    core.options.application.screen = () => (usedMs++, { ok: false, error: { code: "SOLD", message: "" } });
    world.now += 100;
    submissions.forward();
    expect(200 - mempool.pendingCount).toBe(STEP_BUDGET_MS);
  });

  it("Transactions that are refused after their acceptance leave half of the mempool to others", () => {
    const screen = (payload: Uint8Array) => toyApplication.check(payload);
    const node = makeNode({}, { maxBytes: 1e6, maxCount: 40 }, false, { ...toyApplication, screen });
    const { submissions, core, world, mempool } = node;
    const refused = costing(1, 40);
    expect(accepted(submissions.submit(refused))).toBe(40);
    submissions.forward();
    core.options.application.screen = () => ({ ok: false, error: { code: "KEY_REPLACED", message: "" } });
    world.now += 100;
    submissions.forward();
    const newest = refused.slice(20).map(idOf);
    expect([...mempool.refused].map(({ id }) => id)).toEqual(newest);

    node.forwarded();
    world.now += 10 * FORWARD_RETRY_MS;
    submissions.tick();
    submissions.forward();
    expect(node.forwarded().flat()).toEqual(newest);

    core.options.application.screen = screen;
    node.engine.state.leader = SELF;
    submissions.onForwardedTransactions(OTHER, encodeList(costing(1, 10, 100)));
    expect([mempool.pendingCount, accepted(submissions.submit(costing(1, 10, 200)))]).toEqual([10, 10]);
  });

  it("The checks of a submitted batch end after a limit of steps", () => {
    expect(accepted(meteredNode().submissions.submit(costing(BATCH_STEPS_MAX / 2, 10)))).toBe(2);
  });

  it("That limit also holds for a batch whose transactions wait here unchecked", () => {
    const { submissions, core } = meteredNode();
    const transactions = costing(BATCH_STEPS_MAX / 2, 10);
    submissions.onForwardedTransactions(OTHER, encodeList(transactions));
    const answers = submissions.submit(transactions);
    expect([accepted(answers), core.options.application.usedSteps()]).toEqual([2, BATCH_STEPS_MAX]);
    expect(answers.at(-1)).toMatchObject({ status: "full", retryAfterMs: 1_000 });
  });

  it("Forwarded transactions are checked in their turn, expired ones never, and refused ones cost their payer", () => {
    const { submissions, core, mempool, ledger } = meteredNode();
    const charge = vi.spyOn(mempool.scheduler, "charge");
    const expired = makeTransaction("put k 100", 7, START_TIME);
    submissions.onForwardedTransactions(OTHER, encodeList([expired, ...costing(1, 1)]));
    submissions.onForwardedTransactions(LEADER, encodeList(costing(10, 1, 0, "refuse")));
    expect([mempool.count, core.options.application.usedSteps()]).toEqual([3, 0]);
    ledger.startBlock({ view: 1, time: START_TIME + 1, producer: SELF, irreversibleHeight: 0, closing: false });
    while (pushNextTransaction(core, ledger.blockBuilder) !== "full");
    expect([ledger.blockBuilder.count, core.options.application.usedSteps()]).toEqual([1, 11]);
    expect(charge.mock.calls.find(([{ payer }]) => payer === LEADER)?.[1].steps).toBeGreaterThan(0);
  });

  it("A submitter learns that the application refuses a transaction which waits here unchecked", () => {
    const { submissions } = meteredNode();
    const refused = costing(1, 1, 0, "refuse");
    submissions.onForwardedTransactions(OTHER, encodeList(refused));
    expect(submissions.submit(refused)).toMatchObject([{ status: "invalid" }]);
  });

  it("A waiting transaction with a slow check is checked again only after a long time", () => {
    const { submissions, core, world } = meteredNode();
    submissions.submit(costing(20_000_000, 1));
    const checksAfter = (ms) => {
      world.now += ms;
      submissions.forward();
      return core.options.application.usedSteps() / 20_000_000;
    };
    expect([0, 100, 500, 10_500, 600].map(checksAfter)).toEqual([1, 2, 2, 2, 3]);
  });

  it("A BFT leader owes a producer a block for a refused transaction only while it leads", () => {
    const { submissions, mempool, engine } = meteredNode();
    engine.state.status = "leader";
    submissions.onForwardedTransactions(OTHER, encodeList(costing(1, 1, 0, "refuse")));
    submissions.forward();
    expect([mempool.count, mempool.hasWork(START_TIME)]).toEqual([0, true]);
    engine.state.status = "candidate";
    submissions.forward();
    expect(mempool.hasWork(START_TIME)).toBe(false);
  });
});
