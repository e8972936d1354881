/** Scheduled calls run on time under every engine, and neither a leader nor an application can stall them or the chain. */
import { beforeEach, describe, expect, it } from "vitest";
import { fromUtf8, utf8 } from "../../../../base/bytes.ts";
import { encodeScheduledNonce, getScheduledTime } from "../../../../chain/block/scheduledCall.ts";
import { getElement } from "../../../../chain/block/byteList.ts";
import { decodeTransaction, encodeTransaction } from "../../../../chain/block/transaction.ts";
import type { Application } from "../../../../chain/execution/application.ts";
import {
  addCall,
  SCHEDULE_PREFIX,
  encodeCallTransaction,
  type WaitingCall,
  listFirstWaitingCalls,
} from "../../../../chain/execution/schedule.ts";
import { INCLUSION_MAX_MS } from "../../../../consensus/bft/guarantees.ts";
import { withStepLimit } from "../../../../src/runtime/trusted/sandbox.ts";
import { forgeBlock } from "../../../../tools/sim/byzantine/forgery.ts";
import { assertStatesMatchModel } from "../../../../tools/sim/oracles/convergence.ts";
import { Cluster } from "../../../../tools/sim/scenarios/cluster.ts";
import { simulate } from "../../../../tools/sim/testing.ts";
import type { TestedApplication } from "../../../../tools/sim/world/application.ts";
import { alarms } from "../../../application/alarms.ts";
import { START_TIME_MS } from "../../../../tools/sim/world/clocks.ts";
import { withFaultyLeader } from "./faultyLeader.ts";

const asIsolated = { ...withStepLimit(alarms), standsForIsolated: true };
const tested: TestedApplication = {
  application: () => asIsolated,
  initialState: null,
  next: () => ({ payload: utf8('{"count":{"n":1}}'), author: 0 }),
  invariant: () => undefined,
};

let nonces = 0;
beforeEach(() => void (nonces = 0));

function encoded(cluster: Cluster, at: number, json: unknown): Uint8Array {
  const nonce = new Uint8Array(16);
  new DataView(nonce.buffer).setUint32(12, ++nonces);
  const expiresAt = Math.floor(cluster.node(at).timeMs) + 20_000;
  return encodeTransaction({ payload: utf8(JSON.stringify(json)), nonce, expiresAt });
}

/** Submits a transaction, and waits until it is irreversible. */
function commit(cluster: Cluster, at: number, json: unknown): void {
  const [id = ""] = cluster.simulation.workload.submit(cluster.node(at), [encoded(cluster, at, json)]);
  cluster.runUntil(
    "the transaction is irreversible",
    () => cluster.findTransactionPosition(id) !== undefined,
    INCLUSION_MAX_MS,
  );
  cluster.advance(50);
}

function stateOf(cluster: Cluster, at: number) {
  const { ledger } = cluster.node(at).replica;
  return {
    get: (key: string) => ledger.state.read(key, "irreversible"),
    range: (start: string, end: string | undefined, limit: number) =>
      ledger.state.readRange(start, end, limit, "irreversible"),
  };
}

const viewOf = (cluster: Cluster, at: number) => alarms.view(stateOf(cluster, at));
const timeOf = (cluster: Cluster, at: number): number => Math.floor(cluster.node(at).timeMs);

describe.each(["raft", "vsr", "bft"] as const)("%s", (engine) => {
  it("An idle leader makes the block for a call, and its successor does so when it is dead", () => {
    const cluster = Cluster.open(4, { engine, followers: 1, tested });
    const [first, second] = [timeOf(cluster, 4) + 3_000, timeOf(cluster, 4) + 6_000];
    commit(cluster, 4, [{ set: { id: "a", at: first } }, { set: { id: "b", at: second } }]);
    cluster.advance(4_000);
    const [rungAt = 0, ...again] = viewOf(cluster, 4).rung.get("a") ?? [];
    expect([rungAt >= first, rungAt < first + 50, again]).toEqual([true, true, []]);
    cluster.crash(cluster.leader, true);
    cluster.runUntil("the second call runs", () => viewOf(cluster, 4).rung.has("b"), 2_000 + INCLUSION_MAX_MS);
    assertStatesMatchModel(cluster.simulation);
  });

  it.each([1, 4])("An idle chain of %i runs a call as soon as the cap that holds it back is removed", (producers) => {
    const cluster = Cluster.open(producers, { engine, tested, changes: "proposed" });
    const countRuns = () => viewOf(cluster, 0).rung.get("a")?.length;
    cluster.simulation.proposeTerms(0, { private: true, clauses: `cap/${cluster.node(0).key}=0,,1\n` });
    cluster.advance(3_000);
    commit(cluster, 0, { set: { id: "a", at: 0, call: "repeat" } });
    cluster.advance(5_000);
    expect(countRuns()).toBe(1);
    cluster.simulation.proposeClauses(0, { revision: "2" });
    cluster.runUntil("the call runs again", () => countRuns() > 1, INCLUSION_MAX_MS);
    assertStatesMatchModel(cluster.simulation);
  });

  it("Trusted code schedules nothing, and a waiting call fails without it, so differing results stall nothing", () => {
    let runs = 0;
    const nonce = encodeScheduledNonce(START_TIME_MS + 3_000, { height: 0, index: 0, ordinal: 0 });
    const trusted: Application = {
      ...withStepLimit(alarms),
      initialize: (_, state) =>
        addCall(state, { key: "a", payload: "{}", credit: 8, nonce, steps: 1, booked: 1, party: "" }),
      execute: (payload, state, context) =>
        context.isScheduled === true ? utf8(`${++runs}`) : alarms.execute(payload, state, context),
    };
    const cluster = Cluster.open(4, { engine, tested: { ...tested, application: () => trusted } });
    cluster.advance(4_000);
    commit(cluster, 0, { set: { id: "b", at: timeOf(cluster, 0) + 60_000 } });
    const { failed } = cluster.simulation.workload.counts;
    expect([runs, failed, listFirstWaitingCalls(stateOf(cluster, 0), 1)]).toEqual([0, 1, []]);
  });

  it("Calls that multiply for ever keep out neither transactions nor other calls", () => {
    const cluster = Cluster.open(4, { engine, tested });
    commit(cluster, 0, { set: { id: "s", at: 0, call: "split" } });
    // A block has room for 32 of them.
    cluster.advance(100);
    expect(listFirstWaitingCalls(stateOf(cluster, 0), 1_000).length).toBeGreaterThan(64);
    commit(cluster, 1, { set: { id: "a", at: 0 } });
    commit(cluster, 1, { look: { id: "a" } });
    expect(viewOf(cluster, 1).looked.get("a")).toBe(true);
    assertStatesMatchModel(cluster.simulation);
  });
});

it("All due calls run before a waiting transaction, even if they need several blocks", () => {
  const cluster = Cluster.open(3, { tested, settings: { blockBytes: 500 } });
  const { leader } = cluster;
  const at = timeOf(cluster, leader) + 1_000;
  const ids = Array.from({ length: 100 }, (_, index) => `a${index}`);
  commit(
    cluster,
    leader,
    ids.map((id) => ({ set: { id, at, steps: 100_000 } })),
  );
  cluster.advance(at - timeOf(cluster, leader));
  commit(cluster, leader, { look: { id: "a99" } });
  expect(viewOf(cluster, leader).looked.get("a99")).toBe(true);
  const blocks = cluster.simulation.oracles.listCommittedBlocks(cluster.height(leader)).filter(({ transactions }) => {
    const first = transactions.count > 0 ? decodeTransaction(getElement(transactions, 0)) : undefined;
    return first?.ok === true && getScheduledTime(first.value) === at;
  });
  expect(blocks.length).toBeGreaterThan(5);
  assertStatesMatchModel(cluster.simulation);
});

it("Calls that were booked under rules 6 run after the upgrade, and free the room that they have taken", () => {
  const cluster = Cluster.open(1, { changes: "proposed", tested: { ...tested, rules: 6 } });
  const [at, steps] = [START_TIME_MS + 10_000, 10_000_000];
  const calls = Array.from({ length: 10 }, (_, n) => ({ set: { id: `${n}`, at: at + 200 * n, steps } }));
  commit(cluster, 0, [...calls, { set: { id: "late", at: at + 60_000 } }]);
  cluster.upgrade(0, { rules: 7 });
  commit(cluster, 0, { unset: { id: "late" } });
  cluster.runUntil("all calls have run", () => [...viewOf(cluster, 0).rung.keys()].length === 10, 15_000);
  const records = stateOf(cluster, 0).range(`${SCHEDULE_PREFIX}r`, `${SCHEDULE_PREFIX}s`, 9);
  // Only the second of the last calls is left, with its one party.
  expect(records).toHaveLength(2);
});

describe("a Byzantine leader", () => {
  /** Two calls have just become due, and the leader has made no block for them. */
  function withDueCalls() {
    let at = 0;
    const faulty = withFaultyLeader({ tested }, (cluster) => {
      at = timeOf(cluster, 0) + 10_000;
      commit(cluster, 0, [{ set: { id: "a", at } }, { set: { id: "b", at } }, { set: { id: "c", at: at + 60_000 } }]);
    });
    const { cluster, honest, timeMs } = faulty;
    cluster.advance(at - timeMs() + 10);
    const calls = listFirstWaitingCalls(stateOf(cluster, honest[0]), 3) as [WaitingCall, WaitingCall, WaitingCall];
    const [a, b, c] = calls.map(encodeCallTransaction) as [Uint8Array, Uint8Array, Uint8Array];
    const changed = encodeCallTransaction({ ...calls[0], payload: '{"ring":{"id":"c"}}' });
    return { ...faulty, parts: { a, b, c, changed, look: encoded(cluster, honest[0], { look: { id: "b" } }) } };
  }

  it.each([
    [[], "CALL_LEFT_OUT"],
    [["look"], "CALL_LEFT_OUT"],
    [["a", "look"], "CALL_LEFT_OUT"],
    [["b", "a"], "CALL_NOT_DUE"],
    [["a", "a"], "CALL_NOT_DUE"],
    [["a", "b", "c"], "CALL_NOT_DUE"],
    [["changed"], "CALL_NOT_DUE"],
  ] as const)(
    "A block with %j in place of the due calls a and b is refused, and the next leader runs them",
    (names, code) => {
      const { cluster, honest, toolkit, timeMs, show, parts } = withDueCalls();
      const [witness] = honest;
      const transactions = names.map((name) => parts[name]);
      const { block } = forgeBlock(toolkit, cluster.head(witness), { time: timeMs() }, { transactions });
      show(block);
      cluster.advance(100);
      expect(cluster.node(witness).replica.ledger.get(block.id)?.invalid?.code).toBe(code);
      cluster.runUntil("the calls run", () => viewOf(cluster, witness).rung.has("b"), INCLUSION_MAX_MS);
      expect([...viewOf(cluster, witness).rung.keys()]).toEqual(["a", "b"]);
    },
  );

  it("A leader that stays connected and makes no block is replaced", () => {
    const { cluster, honest } = withDueCalls();
    cluster.runUntil("the calls run", () => viewOf(cluster, honest[0]).rung.has("b"), INCLUSION_MAX_MS);
  });
});

it("A copy of a waiting call cannot be submitted", () => {
  const cluster = Cluster.open(1, { tested });
  commit(cluster, 0, { set: { id: "a", at: timeOf(cluster, 0) + 60_000 } });
  const copy = encodeCallTransaction(listFirstWaitingCalls(stateOf(cluster, 0), 1)[0] as WaitingCall);
  expect(fromUtf8(copy.subarray(2, 9))).toBe('{"ring"');
  cluster.simulation.workload.submit(cluster.node(0), [copy]);
  cluster.advance(1_000);
  expect([cluster.simulation.workload.counts.refused, viewOf(cluster, 0).rung.has("a")]).toEqual([1, false]);
});

it("Under version 5 of the rules a transaction that schedules a call fails", () => {
  const cluster = Cluster.open(1, { tested: { ...tested, rules: 5 } });
  commit(cluster, 0, { set: { id: "a", at: 0 } });
  expect(cluster.simulation.workload.counts.failed).toBe(1);
});

it.each(["raft", "bft"] as const)(
  "simulate runs scheduled calls among the faults of %s",
  { tags: ["release"] },
  (engine) => {
    const report = simulate(alarms.nextVersion(), {
      engine,
      seeds: 1,
      durationMs: 4_000,
      diagram: null,
      next: (random, _authors, _state, time) => {
        const id = random.text(1);
        const call = random.pick(["ring", "ring", "jam", "repeat"]);
        return random.pick([
          { set: { id, at: time + random.below(300), call, deadline: random.below(2) === 0 } },
          { unset: { id } },
          { look: { id } },
        ]);
      },
    });
    expect(report.scheduled).toBeGreaterThan(10);
  },
);
