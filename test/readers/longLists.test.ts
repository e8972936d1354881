/** One member can fill a chain with transactions whose JSON exceeds the longest string together. */
import { expect, test } from "vitest";
import { formatJson } from "../../src/cli/terminal.ts";
import { searchBlockRange } from "../../src/inspect/source/search.ts";
import type { ChainSource } from "../../src/inspect/source/chainSource.ts";

/** The JSON of the largest transaction is about this long. */
const payload = "a".repeat(7_000_000);

test("A list of very large transactions ends after a whole block, and says where it goes on", async () => {
  const search = async ({ before }: { before: string }) => {
    const height = Number(before) - 1;
    const transactions = [2, 1, 0].map((index) => ({ height, index, receipt: {}, transaction: { payload } }));
    return { transactions, looked: { from: height, to: height }, next: String(height) };
  };
  const source = { searchTransactions: search, getFirstHeight: async () => 0 } as unknown as ChainSource;
  const { transactions, ...coverage } = await searchBlockRange(source, {}, { from: undefined, to: 100, limit: 100 });
  expect(transactions.length).toBe(21);
  expect(coverage).toEqual({ complete: false, more: true, next: { to: "93" }, searched: { from: 94, to: 100 } });
});

test("Commands leave very long JSON on one line, because indentation would multiply its length", () => {
  const nested: unknown = JSON.parse(`${"[".repeat(90)}${"0,".repeat(600_000)}0${"]".repeat(90)}`);
  expect(formatJson([nested, payload.repeat(6)]).includes("\n")).toBe(false);
});
