import * as fc from "fast-check";
import { expect, it } from "vitest";
import { PART_COST_MS } from "../../../../consensus/sync/catchUp/catchUpCosts.ts";
import { SnapshotSchedule } from "../../../../consensus/sync/catchUp/snapshotSchedule.ts";

/** Lists the periods from 129 to 384 with a snapshot, on a chain with one block in each. */
function listDue({ parts = 100, workMs = (_: number): number => 1, start = 0, everyMs = 600_000, signedFrom = 0 }) {
  const schedule = new SnapshotSchedule(everyMs, start * everyMs);
  const periods: number[] = [];
  for (let period = start + 1; period <= 384; period++) {
    const due = schedule.advance(period * everyMs, workMs(period), () => parts);
    if (due === "no") continue;
    if (due === "yes") schedule.onDue(period);
    if (period >= signedFrom) schedule.onQuorumSigned(period);
    if (period > 128) periods.push(period);
  }
  return periods;
}

it("A small state has a snapshot in each period, and a large one as often as replay costs as much", () => {
  expect(listDue({ parts: 16 })).toHaveLength(256);
  const counts = [100, 25, 2].map((parts) => listDue({ workMs: () => parts * PART_COST_MS }).length);
  expect(counts).toEqual([256, 64, 4]);
});

it("A state that hardly changes has a snapshot after 128 periods, and at least daily", () => {
  expect(listDue({})).toEqual([256, 384]);
  expect(listDue({ everyMs: 6 * 3_600_000 })).toHaveLength(64);
});

it("A snapshot that no quorum has signed is repeated after growing pauses", () => {
  expect(listDue({ signedFrom: 135 })).toEqual([129, 130, 132, 136, 256, 384]);
});

it("A node that starts at any time makes all snapshots of the others, and at most seven more", async () => {
  const work = fc.array(fc.nat(500), { minLength: 1, maxLength: 50 });
  const property = fc.property(work, fc.integer({ min: 128, max: 383 }), (loads, start) => {
    const workMs = (period: number): number => loads[period % loads.length]!;
    const others = listDue({ workMs }).filter((period) => period > start);
    const own = listDue({ workMs, start });
    expect(own).toEqual(expect.arrayContaining(others));
    expect(own.length).toBeLessThanOrEqual(others.length + 7);
    // A node whose last snapshot was smaller misses none either.
    expect(listDue({ workMs, parts: 70 })).toEqual(expect.arrayContaining(others));
  });
  await fc.assert(property);
});
