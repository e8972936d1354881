/** An exception while a leader builds its own block costs that block, and neither the node nor the chain. */
import { afterEach, describe, expect, it, vi } from "vitest";
import { utf8 } from "../../../base/bytes.ts";
import { encodeTransaction } from "../../../chain/block/transaction.ts";
import { BlockBuilder } from "../../../chain/blockBuilder.ts";
import { Ledger } from "../../../chain/ledger.ts";
import { NodeFault } from "../../../chain/nodeFault.ts";
import { withStepLimit } from "../../../src/runtime/trusted/sandbox.ts";
import { Cluster } from "../../../tools/sim/scenarios/cluster.ts";
import { alarms } from "../../application/alarms.ts";

afterEach(() => void vi.restoreAllMocks());

function fail(): never {
  throw new NodeFault("no stack");
}

/** Opens a cluster whose scheduled calls throw while `faults.inCalls` is set. */
function open(engine, producers) {
  const faults = { inCalls: false, count: 0 };
  const sound = withStepLimit(alarms);
  const execute = (payload, state, context) => {
    if (Buffer.from(payload).includes("background"))
      context.scheduler.schedule("a", 0, '{"ring":{"id":"a"}}', { kind: "background" });
    return context.isScheduled && faults.inCalls ? fail() : sound.execute(payload, state, context);
  };
  const tested = {
    application: () => ({ ...sound, execute, standsForIsolated: true }),
    initialState: null,
    next: () => ({ payload: utf8('{"count":{"n":1}}'), author: 0 }),
    invariant: () => undefined,
  };
  const cluster = Cluster.closed(producers, { engine, tested });
  for (const node of cluster.simulation.nodes) node.onException = () => faults.count++;
  cluster.startAll();
  cluster.awaitLeader();
  const node = cluster.node(0);
  const submit = (json) => {
    const content = { payload: utf8(JSON.stringify(json)), nonce: new Uint8Array(16), expiresAt: node.timeMs + 30_000 };
    return cluster.simulation.workload.submit(node, [encodeTransaction(content)])[0];
  };
  const isCommitted = (id) => cluster.findTransactionPosition(id) !== undefined;
  const awaitCommit = (...ids) => cluster.runUntil("transactions commit", () => ids.every(isCommitted), 10_000);
  const countRuns = () =>
    alarms.view({ get: (key) => node.replica.ledger.state.read(key, "irreversible") }).rung.get("a")?.length ?? 0;
  return { cluster, faults, submit, isCommitted, awaitCommit, countRuns };
}

describe.each(["raft", "vsr", "bft"])("%s", (engine) => {
  it.each([
    ["begins", Ledger, "startBlock"],
    ["migrates for", BlockBuilder, "runPreBlockStep"],
    ["runs the calls of", BlockBuilder, "pushScheduledCall"],
    ["ends", BlockBuilder, "finish"],
  ])("A leader that throws whenever it %s a block is replaced", (_, { prototype }, method) => {
    const { cluster, faults, submit, awaitCommit } = open(engine, 4);
    const [{ key }, original] = [cluster.node(cluster.leader), prototype[method]];
    vi.spyOn(prototype, method).mockImplementation(function (...given) {
      return (this.template ?? given[0]).producer === key ? fail() : original.apply(this, given);
    });
    awaitCommit(submit({ count: { n: 1 } }));
    expect(faults.count).toBeGreaterThan(0);
    expect(faults.count).toBeLessThan(15);
  });

  it("The only producer retries a deadline that throws with pauses, and runs it once it can", () => {
    const { cluster, faults, submit, countRuns } = open(engine, 1);
    faults.inCalls = true;
    submit({ set: { id: "a", at: cluster.node(0).timeMs + 500 } });
    cluster.advance(4_000);
    expect(faults.count).toBeLessThan(15);
    faults.inCalls = false;
    cluster.runUntil("the call runs", () => countRuns() === 1, 5_000);
  });

  it("Transactions commit while a call without priority throws on all producers", () => {
    const { cluster, faults, submit, awaitCommit, countRuns } = open(engine, 4);
    submit({ look: { id: "background" } });
    faults.inCalls = true;
    cluster.advance(2_000);
    awaitCommit(submit({ count: { n: 1 } }));
    expect([faults.count > 0, faults.count < 15, countRuns()]).toEqual([true, true, 0]);
    expect(cluster.height(0)).toBeLessThan(15);
  });

  it("A leader leaves out only the transaction with which a block cannot be finished", () => {
    const { submit, awaitCommit, isCommitted } = open(engine, 1);
    const finish = Reflect.get(BlockBuilder.prototype, "finish");
    vi.spyOn(BlockBuilder.prototype, "finish").mockImplementation(function (...given) {
      const finished = finish.apply(this, given);
      return Buffer.from(finished.block.body).includes("poison") ? fail() : finished;
    });
    const [first, second, poison, last] = ["a", "b", "poison", "c"].map((id) => submit({ look: { id } }));
    awaitCommit(first, second, last);
    expect(isCommitted(poison)).toBe(false);
  });
});
