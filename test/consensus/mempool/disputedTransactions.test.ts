import { expect, it } from "vitest";
import { DisputedTransactions } from "../../../consensus/mempool/disputedTransactions.ts";
import { makeTransaction, naiveChild, naiveGenesis, START_TIME, testGenesis } from "../../fixtures/naiveChain.ts";

it("Two leaders that alternate their invalid blocks get no more transactions disputed than those of one block each", () => {
  const genesis = testGenesis();
  const disputes = new DisputedTransactions();
  for (const [n, view] of [1, 2, 1, 2, 1].entries()) {
    const transactions = [makeTransaction("put k v", n, START_TIME + 5)];
    disputes.onResultMismatch(naiveChild(genesis, naiveGenesis(genesis), { view, transactions }).block);
  }
  expect(disputes.size).toBe(2);
});
