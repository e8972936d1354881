import { expect, test } from "vitest";
import { resolveTimeFlags } from "../../src/cli/inspect/timeFlags.ts";
import type { ChainSource } from "../../src/inspect/source/chainSource.ts";

/** A chain of one hour, with a block in the middle of each second. */
const readTime = (height: number): number => Date.UTC(2040, 0, 31) + height * 1_000 + 500;
const source = {
  getSummary: async () => ({ head: { height: 3_600, time: readTime(3_600) } }),
  listMissingRanges: async () => [],
  listBlocks: (height: number) => [{ header: { time: readTime(height) } }],
} as unknown as ChainSource;

test.each([
  ["00:01:17", "00:07:59", "00:07:59"],
  ["00:05:00", "00:09:59", "00:10:00"],
  ["00:01:17", "00:59:59", "01:00:00"],
])("The period from %s to %s adjoins the one from %s", async (...times) => {
  const [from, to, next] = times.map((time) => `2040-01-31T${time}Z`);
  const first = await resolveTimeFlags(source, { from, to }, "head");
  const second = await resolveTimeFlags(source, { from: next }, "head");
  expect(second.from).toBe((first.to as number) + 1);
});
