/** The order in which a leader takes transactions, and the room that each member has in the mempool. */
import { describe, expect, it } from "vitest";
import { STEPS_PER_MS } from "../../../chain/execution/isolationLimits.ts";
import { Mempool } from "../../../consensus/mempool/mempool.ts";
import { BURST_STEPS, SLOW_COOLDOWN_MS, QUANTUM_STEPS } from "../../../consensus/mempool/fairScheduler.ts";
import { ANONYMOUS_PAYER } from "../../../consensus/constants.ts";

/** Reads `MEMBER` or `MEMBER/FLOW`. The member `own` submits locally. */
function readOrigin(sender: string) {
  const [payer, flow = ""] = sender.split("/");
  return { source: payer === "own" ? undefined : payer, payer, flow };
}

function open(maxCount = 40) {
  const pool = new Mempool({ maxBytes: 1_000_000, maxCount });
  const add = (sender: string, n: number, { size = 10, ms = 1, ...more } = {}): boolean => {
    const origin = readOrigin(sender);
    if (!(origin.source ? pool.evictToFit(size, origin) : pool.hasAuthorCapacity(size, origin))) return false;
    const bytes = new Uint8Array(size);
    pool.add({ id: sender + n, sender, bytes, ms, expiresAt: 9, ...origin, state: "pending", ...more }, 0);
    return true;
  };
  const take = (count: number): string[] =>
    Array.from({ length: count }, () => {
      const entry = pool.reserveForBlock();
      pool.scheduler.charge(entry, { steps: entry.ms * STEPS_PER_MS, kind: "quick" }, 1);
      return entry.id;
    });
  return { pool, add, take };
}

describe("Order", () => {
  it("Members take turns by the cost of their transactions, not by their number", () => {
    const { add, take } = open();
    for (const n of [1, 2]) add("heavy", n, { ms: 3.5 });
    for (const n of [1, 2, 3, 4, 5]) add("light", n);
    expect(take(7)).toEqual(["heavy1", "light1", "light2", "light3", "light4", "heavy2", "light5"]);
  });

  it("The authors of a member keep their order of arrival, also after an abandoned block", () => {
    const { pool, add, take } = open();
    const order = ["a/x", "a/x", "a/y", "a/x", "a/z", "a/y"].map((sender, n) => (add(sender, n), sender + n));
    expect(take(4)).toEqual(order.slice(0, 4));
    pool.requeueAll(0);
    expect(take(6)).toEqual(order);
  });

  it("An administrator waits only a quantum behind a retry loop", () => {
    const { add, take } = open(10_000);
    for (let n = 0; n < 1_000; n++) add("a/loop", n);
    add("a/admin", 0);
    expect(take(100).indexOf("a/admin0")).toBe(QUANTUM_STEPS / STEPS_PER_MS);
  });

  it("An approved proposal goes first, even from a member in debt, but a member's copies of it do not", () => {
    const { add, take } = open();
    add("a", 0, { ms: 10_000 });
    take(1);
    add("a", 1);
    add("b", 1);
    for (const n of [2, 3]) add("a", n, { isApproved: true });
    expect(take(2)).toEqual(["a2", "b1"]);
  });

  it("A refused transaction is pending again when a block is undone, because that block's state may have refused it", () => {
    const { pool, add, take } = open();
    add("own", 1);
    pool.markRefused(pool.get("own1"));
    pool.onBlockUndone({ block: { transactionIds: [] } }, 0);
    expect([take(1), [...pool.refused]]).toEqual([["own1"], []]);
  });
});

describe("A leader's time", () => {
  const SLOW_MS = 125;
  /**
   * Leads for a minute. A flood always has transactions of its duration waiting. A trickle always has one in flight.
   * @returns each sender's percentage of the time
   */
  function lead(floods: Record<string, number>, trickles: readonly string[] = [], forMs = 60_000, prepare?) {
    const { pool, add } = open();
    const { scheduler } = pool;
    const used = Object.fromEntries(Object.keys(floods).map((sender) => [sender, 0]));
    for (const payer of trickles) scheduler.charge({ payer, flow: "" }, { steps: 0, kind: "quick" }, 1);
    for (const [sender, ms] of Object.entries(floods)) add(sender, 0, { ms });
    prepare?.(scheduler);
    for (let now = 0; now < forMs;) {
      scheduler.refillTimeBudgets(now, true);
      const { entry, mayBeSlow } = pool.selectNext() ?? {};
      const kind = entry?.ms < SLOW_MS ? "quick" : mayBeSlow ? "slow" : "stopped";
      const ms = entry === undefined ? 1 : kind === "stopped" ? SLOW_MS : entry.ms;
      now += ms;
      if (entry === undefined) continue;
      scheduler.charge(entry, { steps: ms * STEPS_PER_MS, kind }, 1);
      if (kind !== "stopped") used[entry.sender] += ms;
    }
    return Object.values(used).map((ms) => Math.round((100 * ms) / forMs));
  }
  const near = (...percentages) =>
    percentages.map((each) => expect.toSatisfy((found) => Math.abs(found - each) <= 3, `near ${each}`));

  describe.each([2, 100, 1_000])("with transactions of %i ms", (ms) => {
    it("A member that is alone gets all of it", () => expect(lead({ a: ms })).toEqual([100]));

    it("A flood gets a sixth while three others have transactions in flight, and half beside one", () => {
      expect([...lead({ a: ms }, ["b", "c", "d"]), ...lead({ a: ms }, ["b"])]).toEqual(near(17, 50));
    });

    it("Beside three busy members, a flood gets at most a quarter", () => {
      expect(lead({ a: ms, b: 2, c: 2, d: 2 })).toEqual(near(22, 27, 27, 27));
    });

    it("A member cannot free its flood by a second one that it does not answer for", () => {
      expect(lead({ a: ms, [ANONYMOUS_PAYER]: ms }, ["b", "c", "d"]).every((each) => each <= 19)).toBe(true);
    });
  });

  it("One member's trickle does not hold back three busy ones", () => {
    expect(lead({ a: 2, b: 2, c: 2 }, ["d"])).toEqual(near(33, 33, 33));
  });

  it("A flood gets no more than the others from a leader that loses most of its time between steps", () => {
    const { pool, add } = open();
    const used = { a: 0, b: 0, c: 0, d: 0 };
    for (const sender of Object.keys(used)) add(sender, 0, { ms: sender === "a" ? 100 : 2 });
    for (let now = 0; now < 100_000; now += 30) {
      pool.scheduler.refillTimeBudgets(now, true);
      const { entry } = pool.selectNext();
      pool.scheduler.charge(entry, { steps: entry.ms * STEPS_PER_MS, kind: "quick" }, 1);
      used[entry.sender] += entry.ms;
      now += entry.ms;
    }
    expect(used.a / used.d).toBeLessThan(1.1);
  });

  it("Members whose blocks are irreversible hold back nobody", () => {
    expect(lead({ a: 2 }, ["b", "c"], 5_000, (shares) => shares.onIrreversible(1, ["b", "c"]))).toEqual([100]);
  });

  it("The debt for one author's slow transactions does not stop the member's other authors", () => {
    const owe = (shares) => shares.chargeSlowTransaction(readOrigin("a/import"), 100_000 * STEPS_PER_MS, 4);
    expect(lead({ "a/import": 1_000, "a/clerk": 2 }, ["b"], 10_000, owe)).toEqual([0, ...near(27)]);
  });

  it("In a member's own turn, its slow transaction follows the cooldown, although all members are busy", () => {
    const ownTurn = (shares) => (shares.ownsTurn = (payer) => payer === "a");
    expect(lead({ "a/import": 1_000, "a/clerk": 50, b: 50, c: 50 }, [], 376, ownTurn)[0]).toBeGreaterThan(0);
  });

  it("No slow transaction begins at the start of a turn", () => {
    expect(lead({ a: 1_000 }, ["b"], SLOW_COOLDOWN_MS)).toEqual([0]);
    expect(lead({ a: 1_000 }, ["b"], 1_250)).toEqual([80]);
  });
});

describe("Room", () => {
  it.each([
    ["count", 10, "flood", "honest"],
    ["size", 100_000, "flood", "honest"],
    ["count", 10, "a/flood", "a/honest"],
  ])(
    "A flood that fills the pool by %s (%i bytes, %s) makes room for others, and gets none",
    (_, size, flood, honest) => {
      const { pool, add } = open();
      let n = 0;
      while (add(flood, n, { size })) n++;
      expect([add(honest, 1, { size }), add(flood, n, { size }), pool.count]).toEqual([true, false, n]);
    },
  );

  it("Many followers get no more room than their member", () => {
    const { add } = open();
    for (let n = 0; add(`flood/${n}`, n);) n++;
    expect([1, 2, 3, 4, 5, 6, 7, 8].every((n) => add("honest", n))).toBe(true);
  });

  it("Local transactions are never evicted, and leave another member only a little room", () => {
    const { pool, add } = open();
    for (let n = 0; n < 35; n++) add("own", n);
    expect([add("a", 1), add("a", 2), add("a", 3), pool.listLocalTransactions().length]).toEqual([
      true,
      true,
      false,
      35,
    ]);
  });

  it("A leader's submitters cannot keep its pool full while another member needs room", () => {
    const { pool, add } = open();
    for (let n = 0; n < 40; n++) add("own", n);
    expect(add("a", 1)).toBe(false);
    pool.remove(pool.get("own0"));
    expect([add("own", 40), add("a", 1)]).toEqual([false, true]);
  });

  it("One local author cannot take the last quarter of the pool", () => {
    const { pool, add } = open();
    for (let n = 0; add("own/loop", n);) n++;
    expect([pool.count, add("own/admin", 0)]).toEqual([30, true]);
  });
});

describe("A transaction that comes again", () => {
  it.each(["honest", "own"])("passes a flood in the queue of %s", (sender) => {
    const { pool, add, take } = open();
    for (let n = 0; n < 20; n++) add("flood", n);
    pool.onDuplicate(pool.get("flood19"), readOrigin(sender));
    pool.onDuplicate(pool.get("flood19"), readOrigin("flood"));
    expect(take(2)).toEqual(["flood0", "flood19"]);
  });

  it("leaves a member in debt, but not as a relayed copy of that member's own", () => {
    const { pool, add, take } = open();
    add("flood", 0, { ms: BURST_STEPS / STEPS_PER_MS });
    take(1);
    add("flood", 1);
    const entry = pool.get("flood1");
    pool.onDuplicate(entry, { source: "flood", payer: ANONYMOUS_PAYER, flow: "relay" });
    expect(pool.selectNext().entry.payer).toBe("flood");
    pool.onDuplicate(entry, { source: "flood", payer: "second admitter", flow: "" });
    expect(pool.selectNext().entry.payer).toBe("second admitter");
  });

  it("keeps its place when another member sends it too, and then runs into debt", () => {
    const { pool, add, take } = open();
    for (let n = 0; n < 9; n++) add("honest", n);
    add("thief", 0, { ms: 10_000 });
    pool.onDuplicate(pool.get("honest1"), readOrigin("thief"));
    expect(take(4)).toEqual(["honest0", "thief0", "honest1", "honest2"]);
    expect(pool.scheduler.findQueue("thief").count).toBe(0);
  });

  it.each([
    ["flood", "honest"],
    ["honest", "flood"],
  ])("is not evicted with a flood if it came from %s and then from %s", (first, second) => {
    const { pool, add } = open();
    add(first, 0);
    pool.onDuplicate(pool.get(`${first}0`), readOrigin(second));
    for (let n = 1; add("flood", n);) n++;
    expect([add("third", 0), pool.get(`${first}0`)?.payer]).toEqual([true, "honest"]);
  });
});
