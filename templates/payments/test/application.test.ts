import { test } from "node:test";
import { simulate } from "cairn-ledger/testing";
import accounts from "../src/application.ts";

test("money is neither lost nor made, even after crashes and partitions", () => {
  simulate(accounts, {
    // One short run is quick, and this seed mixes many kinds of faults.
    // Before a release, remove these three options to get 20 longer runs.
    seed: 6,
    seeds: 1,
    durationMs: 5_000,
    initialState: ([issuer]) => ({ issuer }),
    next: (random, authors) =>
      random.chance(0.3)
        ? { issue: { amount: 100 } }
        : { send: { to: random.pick(authors), amount: 1 + random.below(50), sequence: random.below(4) } },
    invariant: ({ accounts, issuers }) => {
      const issued = [...issuers.values()].reduce((sum, each) => sum + each.issued, 0);
      const held = [...accounts.values()].reduce((sum, each) => sum + each.balance, 0);
      if (held !== issued) throw new Error(`the accounts hold ${held}, issued were ${issued}`);
    },
  });
});
