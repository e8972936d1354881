/** A cap binds a member whichever way it submits, also as a faulty leader, and takes nothing from the others. */
import { describe, expect, it } from "vitest";
import { concatBytes, toHex } from "../../../../base/bytes.ts";
import { billMessage, decodeUsageBill, hashPayerVoucher } from "../../../../chain/block/usageBill.ts";
import { encodeList } from "../../../../chain/block/byteList.ts";
import { decodeTransaction, computeTransactionId } from "../../../../chain/block/transaction.ts";
import { computeFee } from "../../../../chain/execution/cost.ts";
import { getUsageCaps } from "../../../../chain/producers/usageCaps.ts";
import { encodeBlockEvidence } from "../../../../consensus/bft/evidence.ts";
import { INCLUSION_MAX_MS } from "../../../../consensus/bft/guarantees.ts";
import { encodeTransactionForward } from "../../../../consensus/mempool/messages.ts";
import { PEER_MESSAGES } from "../../../../consensus/peers/messages.ts";
import { encodeEnvelope } from "../../../../net/transport/envelope.ts";
import { forgeBlock } from "../../../../tools/sim/byzantine/forgery.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { withFaultyLeader } from "./faultyLeader.ts";

const PRIVATE = { private: true, changes: "proposed" } as const;
const BYTES = 400;
const FEE = computeFee(new Uint8Array(BYTES));

/** @param caps `STEPS,BYTES` by the index of the producer */
function decide(cluster: Cluster, at: number, caps: Record<number, string>): void {
  const clauses = Object.entries(caps).map(([index, cap]) => [`cap/${cluster.node(+index).key}`, `${index},${cap}`]);
  cluster.simulation.proposeClauses(at, Object.fromEntries(clauses));
  const isDone = (index) => getUsageCaps(cluster.node(index).replica.ledger.irreversible.sets).size === clauses.length;
  cluster.runUntil("the caps are in force", () => cluster.up.every(isDone), 20_000);
}

/** Four producers, of which the first leader is going to have a cap. Node 4 is its follower, and node 5 another member's. */
function open(engine, options = {}) {
  const cluster = Cluster.open(4, { ...PRIVATE, engine, followers: 2, ...options });
  const { admission, workload, listeners } = cluster.simulation;
  const capped = cluster.leader;
  const [other] = cluster.listOtherNodes(capped);
  admission.setAdmission(capped, [4], true);
  admission.setAdmission(other, [5], true);
  cluster.awaitConvergence();
  const answers = [];
  listeners.push({
    onStep: (_node, _input, effects) => answers.push(...effects.flatMap((each) => each.answers ?? [])),
  });
  const submit = (at: number, count = 1) => {
    const node = cluster.node(at);
    workload.submit(
      node,
      Array.from({ length: count }, () => workload.makeSizedTransaction(node, BYTES)),
    );
    return answers.slice(-count);
  };
  const countCommitted = (some) => some.filter(({ id }) => cluster.findTransactionPosition(id) !== undefined).length;
  return { cluster, capped, other, submit, countCommitted };
}

describe.each(["raft", "bft"] as const)("Under %s", (engine) => {
  it("a member and its follower together get the capped rate, and the others are not slowed", () => {
    const { cluster, capped, other, submit, countCommitted } = open(engine);
    decide(cluster, other, { [capped]: `${10 * FEE},` });
    const flood = [];
    for (let round = 0; round < 24; round++) {
      flood.push(...submit(capped, 10), ...submit(4, 10));
      const others = [...submit(other, 4), ...submit(5, 4)];
      cluster.advance(250);
      expect(countCommitted(others)).toBe(8);
    }
    // Six seconds have passed, and the cap held the steps of one at first.
    expect(countCommitted(flood)).toBeGreaterThan(55);
    expect(countCommitted(flood)).toBeLessThanOrEqual(71);
    expect(flood.at(-1)).toMatchObject({ status: "full", retryAfterMs: expect.any(Number) });
    cluster.awaitConvergence();
    expect(countCommitted(flood)).toBe(flood.filter(({ status }) => status === "accepted").length);
  });

  it("a retry loop that uses the whole cap shuts out no other author of its member", () => {
    const { cluster, capped, other, countCommitted } = open(engine, { costs: true });
    decide(cluster, other, { [capped]: "500000," });
    const { workload } = cluster.simulation;
    const { payload } = decodeTransaction(workload.makeSizedTransaction(cluster.node(capped), BYTES)).value;
    const submitAs = (at, author) =>
      workload.submit(cluster.node(at), [workload.makeSignedTransaction(cluster.node(at), payload, author)]);
    const ids = [];
    for (let round = 0; round < 250; round++) {
      submitAs(capped, 0);
      if (round === 50 || round === 100) ids.push(...submitAs(round === 50 ? capped : 4, round));
      cluster.advance(15);
    }
    expect(countCommitted(ids.map((id) => ({ id })))).toBe(2);
  });

  it("a burst far beyond the cap waits at its node, commits at the capped rate, and lets no view fail", () => {
    const { cluster, capped, other, submit, countCommitted } = open(engine);
    decide(cluster, other, { [capped]: `${20 * FEE},` });
    const { oracles } = cluster.simulation;
    const { height } = oracles.finality;
    const burst = submit(capped, 100);
    cluster.advance(2_000);
    expect(countCommitted(burst)).toBeLessThanOrEqual(61);
    expect(submit(capped)).toMatchObject([{ status: "full" }]);
    const others = submit(other, 4);
    cluster.advance(250);
    expect(countCommitted(others)).toBe(4);
    cluster.advance(2_500);
    expect(countCommitted(burst)).toBe(100);
    for (const { header } of oracles.listCommittedBlocks(oracles.finality.height).slice(height)) {
      const parent = oracles.getBlock(header.parent).header;
      expect(header.view).toBe(parent.view + Number(parent.closing));
    }
  });

  it("a member with a cap of zero is refused at once, and can submit the approved proposal that frees it", () => {
    const { cluster, capped, other, submit } = open(engine);
    decide(cluster, other, { [capped]: "0," });
    for (const at of [capped, 4]) expect(submit(at)).toMatchObject([{ status: "invalid", code: "CAP_REACHED" }]);
    cluster.commit(5);
    decide(cluster, 4, {});
    cluster.commit(4);
    expect(cluster.head(4).block.bill).toBeUndefined();
  });

  it("transactions beyond the day's bytes wait without blocks or view changes, and then expire", () => {
    const { cluster, capped, other, submit, countCommitted } = open(engine, { limits: { expiryAheadMs: 10_000 } });
    decide(cluster, other, { [capped]: ",100", [other]: ",100" });
    const accepted = [capped, 4, other, 5].flatMap((at) => submit(at));
    expect(accepted.map(({ status }) => status)).toEqual(Array(4).fill("accepted"));
    cluster.advance(1_000);
    const observe = () => [cluster.head(0).height, cluster.status(0).engine.view];
    const before = observe();
    cluster.advance(3_000);
    expect(observe()).toEqual(before);
    cluster.awaitConvergence(15_000);
    expect([countCommitted(accepted), cluster.simulation.workload.counts.expired]).toEqual([2, 2]);
  });
});

it("A member that submits one by one signs a voucher for several transactions", () => {
  const { cluster, capped, other, submit, countCommitted } = open("raft");
  decide(cluster, other, { [capped]: "0," });
  const sent = Array.from({ length: 100 }, () => (cluster.advance(0.5), submit(other)[0]));
  cluster.advance(50);
  const blocks = cluster.simulation.oracles.listCommittedBlocks(cluster.height(other));
  expect(countCommitted(sent)).toBe(100);
  expect(blocks.flatMap(({ bill }) => decodeUsageBill(bill).vouchers).length).toBeLessThan(20);
});

it.each([
  ["before", 100],
  ["after", 100],
  ["before", 1],
  ["after", 1],
])(
  "A member that vouches %s another and runs out does not hold it up, with blocks of %i",
  (when, blockTransactions) => {
    const { cluster, capped: leader, countCommitted } = open("raft", { settings: { blockTransactions } });
    const [poor, rich] = cluster.listOtherNodes(leader);
    decide(cluster, leader, { [poor]: ",100", [rich]: ",1000000" });
    const { workload, oracles, keys, genesis } = cluster.simulation;
    const transactions = Array.from({ length: 8 }, () => workload.makeSizedTransaction(cluster.node(rich), BYTES));
    const ids = transactions.map((bytes) => toHex(computeTransactionId(bytes)));
    for (const id of ids) oracles.transactions.onSubmit(id);
    // A block in flight lets both frames arrive before the next one.
    cluster.write(leader, "first");
    const node = cluster.node(cluster.leader);
    for (const index of when === "before" ? [poor, rich] : [rich, poor]) {
      const from = cluster.node(index).key;
      const voucher = { signer: from, ids, signature: keys.sign(from, hashPayerVoucher(genesis.chainId, ids)) };
      const envelope = { source: from, destinations: [node.key], ttl: 1, broadcast: false };
      const parts = encodeEnvelope(envelope, encodeTransactionForward(encodeList(transactions), [voucher]));
      node.step({ kind: "received", from, lane: "bulk", frame: concatBytes(...parts) });
    }
    cluster.advance(500);
    expect(countCommitted(ids.map((id) => ({ id })))).toBe(8);
  },
);

it("The use of a cap outlasts a restart of all nodes, and reaches a node that joins by a snapshot", () => {
  const syncLimits = { farBehindBlocks: 8, rangeBlocks: 16, rangeBytes: 16 * 1024, pullRanges: 8 };
  const options = { syncLimits, snapshots: true, prunes: () => 1, limits: { expiryAheadMs: 5_000 } };
  const { cluster, capped, other, submit } = open("raft", options);
  cluster.crash(4);
  decide(cluster, other, { [capped]: ",100" });
  submit(capped);
  for (let round = 0; round < 4; round++) {
    cluster.advance(5_000);
    cluster.growChain(other, 20);
  }
  for (const index of cluster.up) cluster.crash(index);
  cluster.startAll();
  cluster.awaitLeader();
  cluster.awaitConvergence();
  expect(cluster.simulation.oracles.snapshots.joined).toBeGreaterThan(0);
  for (const at of [capped, 4]) expect(submit(at)).toMatchObject([{ code: "CAP_REACHED" }]);
});

describe("a faulty leader whose cap is used up", () => {
  function withCaps() {
    const faulty = withFaultyLeader(PRIVATE, (cluster) => {
      decide(cluster, 0, { 0: ",10000", 1: ",10000", 2: ",10000", 3: ",10000" });
      const { workload } = cluster.simulation;
      const leader = cluster.node(cluster.leader);
      workload.submit(leader, [workload.makeSizedTransaction(leader, 11_000)]);
    });
    const { cluster, honest, toolkit, byzantine } = faulty;
    const { workload, oracles } = cluster.simulation;
    expect(decodeUsageBill(cluster.head(honest[0]).block.bill).uses).toMatchObject([{ account: byzantine }]);
    const bytes = workload.makeSizedTransaction(cluster.node(honest[0]), BYTES);
    const id = toHex(computeTransactionId(bytes));
    oracles.transactions.onSubmit(id);
    const digest = hashPayerVoucher(toolkit.chainId, [id]);
    const stranger = cluster.simulation.keys.makeKey("stranger");
    const vouchers = {
      "no voucher": [],
      "its own voucher": [{ signer: toolkit.key, ids: [id], signature: toolkit.sign(digest) }],
      "a stranger's voucher": [
        { signer: stranger, ids: [id], signature: cluster.simulation.keys.sign(stranger, digest) },
      ],
      "a forged voucher": [{ signer: cluster.node(honest[0]).key, ids: [id], signature: toolkit.sign(digest) }],
    };
    /** @returns why an honest producer refuses a block with this content */
    const judge = (content): string | undefined => {
      const { block } = forgeBlock(toolkit, cluster.head(honest[0]), { time: faulty.timeMs() }, content);
      faulty.show(block);
      cluster.advance(5);
      const known = cluster.node(honest[0]).replica.ledger.get(block.id);
      return known === undefined ? "its signature" : known.invalid?.code;
    };
    return { ...faulty, bytes, id, vouchers, judge };
  }

  it.each([
    ["no voucher", "CAP_REACHED"],
    ["its own voucher", "CAP_REACHED"],
    ["a stranger's voucher", "NOT_VOUCHED"],
    ["a forged voucher", "its signature"],
  ])("Its transaction with %s is refused in its block for %s, and no other leader takes it", (kind, code) => {
    const { cluster, honest, peer, bytes, id, vouchers, judge } = withCaps();
    const bill = billMessage.encode({ vouchers: vouchers[kind].map((voucher) => ({ voucher, paid: 1 })), uses: [] });
    expect(judge({ transactions: [bytes], bill })).toBe(code);
    for (const to of honest) {
      peer.unicast(to, "bulk", encodeTransactionForward(encodeList([bytes]), vouchers[kind]));
      expect(cluster.node(to).replica.mempool.get(id)).toBeUndefined();
    }
    cluster.commit(honest[0]);
    expect(cluster.findTransactionPosition(id)).toBeUndefined();
    cluster.simulation.workload.submit(cluster.node(honest[1]), [bytes]);
    cluster.runUntil(
      "another member can pay for it",
      () => cluster.findTransactionPosition(id) !== undefined,
      INCLUSION_MAX_MS,
    );
  });

  it("It cannot forget its use", () => {
    expect(withCaps().judge({})).toBe("EXECUTION_DIFFERS");
  });

  it("It cannot charge another member for nothing", () => {
    const { cluster, honest, judge } = withCaps();
    const { uses } = decodeUsageBill(cluster.head(honest[0]).block.bill);
    const bill = billMessage.encode({ vouchers: [], uses: [...uses, { account: honest[0], steps: 0, bytes: 10_000 }] });
    expect(judge({ bill })).toBe("EXECUTION_DIFFERS");
  });
});

it.each([
  [6, false],
  [7, true],
])("Under rules %i, a node keeps evidence of blocks with bills, and keeps vouchers: %s", (rules, isKept) => {
  const { cluster, honest, toolkit, tell, peer, show, timeMs } = withFaultyLeader({ rules });
  const { replica } = cluster.node(honest[0]);
  const [one, other] = [1, 2].map(
    (n) => forgeBlock(toolkit, replica.ledger.head, { time: timeMs() }, { bill: Uint8Array.of(n) }).block,
  );
  const bytes = cluster.simulation.workload.makeSizedTransaction(cluster.node(honest[0]), BYTES);
  const ids = [toHex(computeTransactionId(bytes))];
  const voucher = { signer: toolkit.key, ids, signature: toolkit.sign(hashPayerVoucher(toolkit.chainId, ids)) };
  peer.unicast(honest[0], "bulk", encodeTransactionForward(encodeList([bytes]), [voucher]));
  tell(PEER_MESSAGES.evidence.encode(encodeBlockEvidence(one, other)));
  expect([replica.mempool.count > 0, replica.sizes.evidence > 0]).toEqual([isKept, true]);
  show(one);
  expect(replica.ledger.get(one.id)).toBeUndefined();
});
