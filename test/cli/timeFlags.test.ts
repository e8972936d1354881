import { expect, test } from "vitest";
import { resolveTimeFlags } from "../../src/cli/inspect/timeFlags.ts";
import type { ChainSource } from "../../src/inspect/source/chainSource.ts";

/** A chain of two days, with a block in the middle of each second. */
const readTime = (height: number): number => Date.UTC(2040, 0, 31) + height * 1_000 + 500;
const source = {
  getSummary: async () => ({ head: { height: 172_800, time: readTime(172_800) } }),
  listMissingRanges: async () => [],
  listBlocks: (height: number) => [{ header: { time: readTime(height) } }],
} as unknown as ChainSource;

test.each([
  ["00:01:17", "00:07:59", "00:07:59"],
  ["00:01:17", "00:59:59", "00:59:59"],
  ["00:59:59", "01:59:59", "01:59:59"],
  ["00:59", "01:59", "01:59"],
  ["00:49", "00:59", "00:59"],
  [undefined, "00:14:59", "00:14:59"],
  [undefined, "00:59", "00:59"],
  ["01:00", "01:59", "01:59"],
  ["22", "23", "23"],
  ["23:49", "23:59", "23:59"],
  ["22:59:59", "23:59:59", "23:59:59"],
  ["00:00", "23:59", "24:00"],
  ["10:17:23", "23:59:59", "24:00"],
  ["00:00:00", "23:59:59", "24:00"],
  [undefined, "23:59:59", "24:00"],
])("The period from %s to %s adjoins the one from %s", async (...times) => {
  const [from, to, next] = times.map((time) => time && `2040-01-31T${time}Z`);
  const first = await resolveTimeFlags(source, { from, to }, "head");
  const second = await resolveTimeFlags(source, { from: next }, "head");
  expect(second.from).toBe((first.to as number) + 1);
});
