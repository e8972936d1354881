/** Idempotency keys through a reset of the time. */
import { expect, test } from "vitest";
import { fromBinaryString, toBinaryString, utf8 } from "../../../base/bytes.ts";
import { WEEK_MS } from "../../../chain/legacy/libraryKeys.ts";
import { findUse, toWeekKey } from "../../../src/application/legacy/usedKeys.ts";
import { encodeKeyParts } from "../../../src/application/key.ts";
import { findEarlyLapse, moveFutureKeys } from "../../../src/recovery/legacy/futureKeys.ts";

type Entries = (readonly [string, Uint8Array])[];

const WEEK = 3_000;
const NOW = (WEEK + 0.9) * WEEK_MS;
const use = (week: number, key: string) =>
  [toWeekKey(week) + encodeKeyParts(["ann", key]), utf8(JSON.stringify({ height: week }))] as const;

function toView(entries: Entries) {
  const rows = entries.map(([key, value]) => ({ key, value })).sort((a, b) => (a.key < b.key ? -1 : 1));
  return {
    get: (key: string) => rows.find((row) => row.key === key)?.value,
    range: (start: string, end = "\xff", limit = Infinity) =>
      rows.filter(({ key }) => key >= start && key < end).slice(0, limit),
  };
}

test("After a reset, every key of a later week counts for a whole week, and nothing else changes", () => {
  const many = Array.from({ length: 600 }, (_, i) => `order ${i}`);
  const kept = [["a", utf8("1")], ["z", utf8("2")], use(WEEK - 1, "old"), use(WEEK, "present")] as Entries;
  const later = [use(WEEK + 1, "again"), use(WEEK + 500, "again"), ...many.map((key) => use(WEEK + 2, key))];
  const view = toView([...kept, use(WEEK, "again"), [toWeekKey(WEEK + 2), utf8("true")], ...later]);
  const entries = view.range("").map(({ key, value }) => ({ key: fromBinaryString(key), value }));
  const moved = Array.from(
    moveFutureKeys(entries, view, NOW),
    ({ key, value }) => [toBinaryString(key), value] as const,
  );
  const keys = moved.map(([key]) => key);
  expect(keys).toEqual([...new Set(keys)].sort());
  expect(moved).toHaveLength(kept.length + 1 + many.length);
  expect(moved).toEqual(expect.arrayContaining(kept));
  const find = (key: string, time: number) =>
    findUse({ author: "ann", key }, toView(moved), time, { accounts: undefined, state: undefined })?.height;
  for (const time of [NOW, NOW + WEEK_MS])
    expect(["again", "order 0", "order 599"].map((key) => find(key, time))).toEqual([WEEK + 500, WEEK + 2, WEEK + 2]);
  expect(find("order 0", NOW + 2 * WEEK_MS)).toBeUndefined();
});

test("A lead of the time ends keys early only if it reaches another week", () => {
  expect(findEarlyLapse(NOW + 0.05 * WEEK_MS, NOW)).toBeUndefined();
  expect(findEarlyLapse(NOW + 0.2 * WEEK_MS, NOW)).toBe(WEEK * WEEK_MS);
});
