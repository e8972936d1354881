/**
 * BFT producers, one Byzantine, over the product's own rules of voting and of changing the producers
 * (docs/design/protocol.md, sections 4 and 7; more: `npm run model bft`).
 */
import { describe, expect, it } from "vitest";
import { MODEL_MUTATIONS } from "./mutations.ts";
import { searchAll } from "../worlds.ts";
import { searchRuns } from "./search.ts";
import { FAST, FAST_RUNS, LARGE, MAX_WORLDS, MUTATION_RUNS, PAIR } from "./searches.ts";
import { Model } from "./world.ts";

describe("no two conflicting blocks are committed", () => {
  it.each(FAST)(
    "in any world of $views views and $blocks blocks, producer sets $sets, Byzantine: $byzantine",
    (bounds) => {
      const { isWhole, counterexample } = searchAll(new Model(bounds), MAX_WORLDS);
      expect(counterexample).toBeUndefined();
      expect(isWhole).toBe(true);
    },
  );

  it.each(FAST_RUNS)(
    "in drawn runs of $views views and $blocks blocks, producer sets $sets, Byzantine: $byzantine",
    (bounds) => {
      expect(searchRuns(new Model(bounds), 1_000, 1).counterexample).toBeUndefined();
    },
  );
});

describe("a broken rule is found", () => {
  it.each(MODEL_MUTATIONS)("[$tag] $name", ({ changed, wiring, bounds }) => {
    const model = new Model({ ...LARGE, ...bounds }, changed, wiring);
    expect(searchRuns(model, MUTATION_RUNS, 1).counterexample).toBeDefined();
  });
});

it("A Byzantine one of two producers can undo a commit only once the other has lost its record [S18]", () => {
  const begin = ["block 0.1a", "0 prepares 0.1a", "0 commits 0.1a"];
  const search = (losses: number) =>
    searchAll(new Model({ ...PAIR, views: 2, blocks: 2, byzantine: 1, losses, begin }), MAX_WORLDS);
  expect(search(0)).toMatchObject({ isWhole: true, counterexample: undefined });
  expect(search(1).counterexample).toContain("0 loses its record");
});
