import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { OrderedMap } from "../../../chain/state/orderedMap.ts";
import { cases } from "../../fixtures/cases.ts";

/** Changes of many keys at once. Changes of single keys would never fill a run. */
const change = fc.record({
  kind: fc.constantFrom("set", "set", "delete"),
  first: fc.nat(4_000),
  step: fc.constantFrom(-3, -1, 1, 2, 7),
  count: fc.nat(1_500),
});

const keyOf = (n: number): string => `k${n}`;

describe("an ordered map", () => {
  it("The map has the same content as a plain Map, and gives its keys in order from any key on, up or down", () => {
    fc.assert(
      fc.property(fc.array(change, { minLength: 1, maxLength: 12 }), (changes) => {
        const map = new OrderedMap<number>();
        const model = new Map<string, number>();
        for (const { kind, first, step, count } of changes) {
          for (let i = 0; i < count; i++) {
            const key = keyOf(Math.abs(first + i * step));
            if (kind === "set") {
              map.set(key, i);
              model.set(key, i);
            } else {
              map.delete(key);
              model.delete(key);
            }
          }
          const start = keyOf(first);
          expect([...map.keysFrom("")]).toEqual([...model.keys()].sort());
          expect([...map.keysFrom(start)]).toEqual([...model.keys()].filter((key) => key >= start).sort());
          expect([...map.keysBelow(undefined)]).toEqual([...model.keys()].sort().toReversed());
          expect([...map.keysBelow(start)]).toEqual(
            [...model.keys()]
              .filter((key) => key < start)
              .sort()
              .toReversed(),
          );
          expect([map.size, map.get(start)]).toEqual([model.size, model.get(start)]);
        }
      }),
      { numRuns: cases(60) },
    );
  });
});
