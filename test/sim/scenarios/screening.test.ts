/** Transactions that the application refuses reach no block, and cost nobody a view or a link. */
import { describe, expect, it } from "vitest";
import { z } from "zod";
import { toHex } from "../../../base/bytes.ts";
import { computeTransactionId, decodeTransaction } from "../../../chain/block/transaction.ts";
import { application, collection, fail } from "../../../src/application/index.ts";
import { encodePayload } from "../../../src/application/json.ts";
import { Cluster } from "../../../tools/sim/scenarios/cluster.ts";

const door = (entering: z.ZodType = z.object({})) =>
  application("door", { flags: collection<true>() })
    .operation("lock", z.object({}), (_, { flags }) => flags.set("locked", true))
    .operation("enter", entering, () => undefined);
const guarded = door()
  .admit(() => {
    checks++;
  })
  .admit((_, { flags }) => {
    if (flags.has("locked")) fail("LOCKED", "the door is locked");
  })
  .admit((_, __, { time }) => {
    if (time > closesAt) fail("CLOSED", "it is too late");
  });
let checks = 0;
let closesAt = Number.POSITIVE_INFINITY;

const FOLLOWER = 4;
/** Time after which every transaction of these tests has expired, ms. */
const EXPIRED_MS = 65_000;

describe.each(["raft", "vsr", "bft"] as const)("%s", (engine) => {
  /** @param laxNode the node that checks nothing */
  function open(laxNode?: number) {
    let next: object = {};
    let starting = 0;
    closesAt = Number.POSITIVE_INFINITY;
    const tested = {
      application: () => (starting === laxNode ? door(z.any()) : guarded),
      initialState: null,
      next: () => ({ payload: encodePayload(next), author: 0 }),
      invariant: () => undefined,
    };
    const cluster = Cluster.closed(4, { engine, followers: 1, tested });
    for (; starting <= FOLLOWER; starting++) cluster.start(starting);
    cluster.awaitLeader();
    cluster.advance(500);
    const send = (at: number, operation: object): string => {
      next = operation;
      return cluster.write(at, "");
    };
    const { workload, oracles, listeners } = cluster.simulation;
    const view = oracles.views.highestView;
    const disconnected: unknown[] = [];
    listeners.push({
      onStep: (_, __, effects) => void disconnected.push(...effects.filter(({ kind }) => kind === "disconnect")),
    });
    const expectExpired = (count: number): void => {
      cluster.runUntil("they expire", () => workload.counts.expired === count, EXPIRED_MS);
      expect(cluster.up.map((index) => cluster.status(index).engine.view)).toEqual(cluster.up.map(() => view));
      expect(cluster.up.flatMap((index) => cluster.status(index).peers).filter(({ score }) => score > 0)).toEqual([]);
      expect(disconnected).toEqual([]);
    };
    return { cluster, send, expectExpired };
  }

  it("A transaction is checked once where it is submitted, and once by another node that leads", () => {
    const { cluster, send } = open();
    const countChecks = (at: number): number => {
      checks = 0;
      const id = send(at, { enter: {} });
      cluster.runUntil("it is in a block", () => cluster.findTransactionPosition(id) !== undefined, 2_000);
      return checks;
    };
    expect([cluster.leader, cluster.listOtherNodes(cluster.leader)[0], FOLLOWER].map(countChecks)).toEqual([1, 2, 2]);
  });

  it("The leader drops what a node without the checks forwards, and proves that it has expired", () => {
    const { cluster, send, expectExpired } = open(FOLLOWER);
    const dirty = send(FOLLOWER, { enter: { born: "secret" } });
    const lock = send(FOLLOWER, { lock: {} });
    cluster.runUntil("the door is locked", () => cluster.findTransactionPosition(lock) !== undefined, 2_000);
    const late = send(FOLLOWER, { enter: {} });
    expectExpired(2);
    expect([cluster.findTransactionPosition(dirty), cluster.findTransactionPosition(late)]).toEqual([
      undefined,
      undefined,
    ]);
  });

  it("A node reports at once that the application refuses a transaction that it has accepted", () => {
    const { cluster, send } = open();
    const reported: unknown[] = [];
    cluster.simulation.listeners.push({
      onStep: (_, __, effects) => void reported.push(...effects.filter(({ kind }) => kind === "refusedLate")),
    });
    send(cluster.leader, { lock: {} });
    const id = send(FOLLOWER, { enter: {} });
    cluster.runUntil("the refusal is reported", () => reported.length > 0, 1_000);
    const refusal = { code: "NOT_ADMITTED", message: "LOCKED: the door is locked" };
    expect(reported).toEqual([{ kind: "refusedLate", id, refusal }]);
  });

  it("An irreversible block proves the expiry of a refused transaction within 3 s, before its caller gives up", () => {
    const { cluster, send } = open();
    const { workload, listeners } = cluster.simulation;
    const expiries = new Map<string, number>();
    const delays: number[] = [];
    const onStep = (_, input, effects): void => {
      for (const bytes of input.kind === "submit" ? input.transactions : [])
        expiries.set(toHex(computeTransactionId(bytes)), decodeTransaction(bytes).value.expiresAt);
      const outcomes = effects.flatMap((effect) => effect.outcomes ?? []).filter(({ status }) => status === "expired");
      const { time } = cluster.node(FOLLOWER).replica.ledger.head.block.header;
      for (const { id } of outcomes) delays.push(time - expiries.get(id));
    };
    listeners.push({ onStep });
    send(cluster.leader, { lock: {} });
    send(FOLLOWER, { enter: {} });
    cluster.runUntil("it expires", () => workload.counts.expired === 1, EXPIRED_MS);
    expect(delays).toEqual([expect.toSatisfy((ms) => ms > 0 && ms < 3_000)]);
  });

  it("A producer does not suspect the leader for a transaction that was admitted when it was submitted", () => {
    const { cluster, send, expectExpired } = open();
    send(cluster.leader, { lock: {} });
    send(cluster.listOtherNodes(cluster.leader)[0] as number, { enter: {} });
    expectExpired(1);
    expect(cluster.simulation.workload.counts).toMatchObject({ irreversible: 1, refused: 0 });
  });

  // Only BFT producers watch the leader.
  if (engine !== "bft") return;

  it("A producer does not suspect the leader for a transaction whose deadline passes on an idle chain", () => {
    const { cluster, send, expectExpired } = open();
    send(cluster.listOtherNodes(cluster.leader)[0] as number, { enter: {} });
    closesAt = 0;
    expectExpired(1);
  });
});
