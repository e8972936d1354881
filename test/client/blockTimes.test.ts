/** The binary search for a block by its time. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { listGaps } from "../../chain/history/heightRanges.ts";
import { findFirstBlockSince } from "../../src/client/blockTimes.ts";

test("The search reads few blocks, none that is missing, and is exact unless the block borders on a gap", async () => {
  const height = fc.nat(200);
  await fc.assert(
    fc.property(height, height, height, height, fc.nat(2_100), async (newestHeight, kept, a, b, time) => {
      const gaps = listGaps(Math.min(kept, newestHeight), [{ from: Math.min(a, b), to: Math.max(a, b) }]);
      const isMissing = (at: number) => gaps.some(({ from, to }) => from <= Math.max(1, at) && at <= to);
      const read: number[] = [];
      const readTime = async (at: number) => (read.push(at), 10 * at);
      const { from, to } = await findFirstBlockSince(time, { newestHeight, gaps, readTime });
      const right = Math.min(Math.ceil(time / 10), newestHeight + 1);
      expect([from <= right, right <= to, read.filter(isMissing), read.length <= 12]).toEqual([true, true, [], true]);
      for (let at = from; at < to; at++) expect(isMissing(at)).toBe(true);
    }),
  );
});
