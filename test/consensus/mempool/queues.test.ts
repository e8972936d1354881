/** Under BFT each neighbour has a queue of its own in the mempool, so that a flood delays only its sender. */
import { expect, it } from "vitest";
import { Mempool } from "../../../consensus/mempool/mempool.ts";
import { queueOf } from "../../../consensus/mempool/pendingQueues.ts";

function open() {
  const pool = new Mempool({ maxBytes: 1_000_000, maxCount: 40 });
  const add = (via: string | undefined, n: number, size = 10): boolean => {
    if (via !== undefined && !pool.makeRoomFor(size, via)) return false;
    const bytes = new Uint8Array(size);
    pool.add({ id: `${via ?? "own"}${n}`, bytes, expiresAt: 9, source: via, via, state: "pending" }, 0);
    return true;
  };
  const take = (count: number): string[] => Array.from({ length: count }, () => pool.take().id);
  return { pool, add, take };
}

it("The queues take turns, and each keeps its order", () => {
  const { pool, add, take } = open();
  for (const n of [1, 2, 3]) add("a", n);
  for (const n of [1, 2]) add("b", n);
  add(undefined, 1);
  const order = ["a1", "b1", "own1", "a2", "b2", "a3"];
  expect([...pool.work(0, false)].map(({ id }) => id)).toEqual(order.filter((id) => id !== "own1"));
  expect(take(6)).toEqual(order);
  pool.putAllBack(0);
  expect(take(6)).toEqual(order);
});

it("All followers and relayed transactions share one turn, however many queues they have", () => {
  const { pool, add } = open();
  const shared = [queueOf("a", "follower"), queueOf("b", "follower"), queueOf("p", "relayed")];
  for (const n of [1, 2]) for (const via of [...shared, queueOf("p", "producer"), undefined]) add(via, n);
  const [a, b, relayed] = shared;
  const order = [a, "p", undefined, b, "p", undefined, relayed, a, b, relayed];
  expect(order.map(() => pool.take().via)).toEqual(order);
});

it.each([
  ["count", 10],
  ["size", 100_000],
])("A neighbour that has filled the pool by %s makes room for another one, and gets none itself", (_, size) => {
  const { pool, add, take } = open();
  let n = 0;
  while (add("flood", n, size)) n++;
  expect([add("honest", 1, size), add("flood", n, size), pool.count]).toEqual([true, false, n]);
  expect(take(2)).toContain("honest1");
});

it("Local transactions never make room for forwarded ones", () => {
  const { pool, add } = open();
  for (let n = 0; n < 35; n++) add(undefined, n);
  expect([add("a", 1), pool.count]).toEqual([false, 35]);
});

it.each(["honest", undefined])("A transaction behind a flood moves to the queue of %s when it comes again", (via) => {
  const { pool, add, take } = open();
  for (let n = 0; n < 20; n++) add("flood", n);
  pool.cameAgain(pool.get("flood19"), via);
  pool.cameAgain(pool.get("flood19"), "flood");
  expect(take(2)).toEqual(["flood0", "flood19"]);
});

it("A refused transaction is pending again when a block is undone, because that block's state may have refused it", () => {
  const { pool, add, take } = open();
  add(undefined, 1);
  pool.refuse(pool.get("own1"));
  pool.blockUndone({ block: { transactionIds: [] } }, 0);
  expect([take(1), [...pool.refused]]).toEqual([["own1"], []]);
});
