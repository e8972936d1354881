import * as fc from "fast-check";
import { expect, it } from "vitest";
import { FairQueue } from "../../base/fairQueue.ts";

const SEEDED = { seed: 1 };
const COSTS = fc.array(fc.integer({ min: 1, max: 100 }), { minLength: 2, maxLength: 6 });
const QUANTA = fc.constantFrom(0, 25);

function serve(queue) {
  const entry = queue.findNext();
  queue.delete(entry);
  queue.charge(entry.flow, entry.cost);
  return entry;
}

function openBusy(costs: readonly number[], quantum: number) {
  const queue = new FairQueue({ quantum });
  for (const [flow, cost] of costs.entries()) for (let n = 0; n < 200; n++) queue.add({ flow, cost });
  return queue;
}

it("Busy flows get the same work, to within a quantum and one entry", async () => {
  const property = fc.property(COSTS, QUANTA, (costs, quantum) => {
    const queue = openBusy(costs, quantum);
    const used = costs.map(() => 0);
    for (let n = 0; n < 200; n++) {
      const { flow, cost } = serve(queue);
      used[flow] += cost;
    }
    expect(Math.max(...used) - Math.min(...used)).toBeLessThanOrEqual(quantum + Math.max(...costs));
  });
  await fc.assert(property, SEEDED);
});

it("A flow earns no credit while it is idle, and ever new flows starve no other", async () => {
  const property = fc.property(fc.nat(150), QUANTA, fc.boolean(), (before, quantum, isEverNew) => {
    const queue = openBusy([50], quantum);
    for (let n = 0; n < before; n++) serve(queue);
    let served = 0;
    for (let n = 0; n < 20; n++) {
      if (queue.count === queue.getFlowSize(0).count) queue.add({ flow: isEverNew ? n + 1 : 1, cost: 50 });
      if (serve(queue).flow === 0) served++;
    }
    expect(served).toBeGreaterThanOrEqual(4);
    expect(served).toBeLessThanOrEqual(11);
  });
  await fc.assert(property, SEEDED);
});

it("Within the quantum, entries leave in order of arrival, whichever were deleted, returned or passed over", async () => {
  const action = fc.constantFrom("add", "add", "delete", "return", "slow", "quick");
  const property = fc.property(fc.array(fc.tuple(action, fc.nat(3), fc.nat(9)), { size: "medium" }), (steps) => {
    const queue = new FairQueue({ quantum: 1_000, countBytes: ({ bytes }) => bytes });
    const [all, slow] = [[], new Set()];
    for (const [what, flow, n] of steps) {
      if (what === "add") queue.add((all[all.length] = { flow, bytes: n, isQueued: true }));
      else if (what === "delete") queue.deleteWhere((entry) => !(entry.isQueued = entry.bytes !== n));
      else if (what !== "return") {
        queue.charge(flow, n, what === "slow");
        slow[what === "slow" ? "add" : "delete"](flow);
      } else if (all[n]?.isQueued === false) queue.add(Object.assign(all[n], { isQueued: true }));
      const queued = all.filter(({ isQueued }) => isQueued);
      for (const each of slow) if (!queued.some((entry) => entry.flow === each)) slow.delete(each);
      const quick = queued.find((entry) => !slow.has(entry.flow));
      const bytes = queued.reduce((sum, entry) => sum + entry.bytes, 0);
      expect([queue.findNext(), queue.findNext(false), queue.hasQuick]).toEqual([
        queued[0],
        quick,
        quick !== undefined,
      ]);
      expect([queue.count, queue.bytes]).toEqual([queued.length, bytes]);
    }
  });
  await fc.assert(property, SEEDED);
});

it("A flow falls behind by no more than the greatest debt", () => {
  const queue = new FairQueue({ debtMax: 3 });
  for (const cost of [0, 1_000]) queue.charge("a", cost);
  for (const flow of "abbbbb") queue.add({ flow, cost: 1 });
  expect(Array.from({ length: 6 }, () => serve(queue).flow).join("")).toBe("bbbabb");
});
