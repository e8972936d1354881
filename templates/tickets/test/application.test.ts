import { test } from "node:test";
import { simulate } from "cairn-ledger/testing";
import tickets from "../src/application.ts";

test("every ticket has an owner, even after crashes and partitions", () => {
  simulate(tickets, {
    // One short run is quick, and this seed mixes many kinds of faults.
    // Before a release, remove these three options to get 20 longer runs.
    seed: 6,
    seeds: 1,
    durationMs: 3_000,
    next: (random) => {
      const id = random.text(1);
      return random.chance(0.7) ? { open: { id, title: "It leaks" } } : { close: { id } };
    },
    invariant: ({ tickets }) => {
      for (const [id, { owner }] of tickets.entries()) {
        if (owner === "") throw new Error(`${id} has no owner`);
      }
    },
  });
});
