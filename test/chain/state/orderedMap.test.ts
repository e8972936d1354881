import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { OrderedMap } from "../../../chain/state/orderedMap.ts";
import { cases } from "../../fixtures/cases.ts";

/** Changes of many keys at once. Changes of single keys would never fill a run. */
const change = fc.record({
  kind: fc.constantFrom("set", "set", "delete"),
  first: fc.nat(4_000),
  step: fc.constantFrom(-3, -1, 1, 2, 7),
  count: fc.nat(1_500),
  /** Groups that are not read lose their order, and are sorted again later. */
  isRead: fc.boolean(),
  end: fc.option(fc.nat(4_000), { nil: undefined }),
});

const FIRST = ["k", "k", "k", "k", "\0", "l", "\xff"];
const keyOf = (n: number): string => (n === 0 ? "" : `${FIRST[n % FIRST.length]}${n}`);

describe("an ordered map", () => {
  it("The map has the same content as a plain Map, and gives its keys in order between any bounds, up or down", async () => {
    await fc.assert(
      fc.property(fc.array(change, { minLength: 1, maxLength: 12 }), (changes) => {
        const map = new OrderedMap<number>();
        const model = new Map<string, number>();
        for (const { kind, first, step, count, isRead, end: last } of changes) {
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
          const [start, end] = [keyOf(first), last === undefined ? undefined : keyOf(last)];
          if (isRead) {
            const all = [...model.keys()].sort();
            const within = all.filter((key) => key >= start && (end === undefined || key < end));
            expect([...map.keys(start, end, false)]).toEqual(within);
            expect([...map.keys(start, end, true)]).toEqual(within.toReversed());
            if (end === undefined) expect([...map.keys("", undefined, false)]).toEqual(all);
          }
          expect([map.size, map.get(start)]).toEqual([model.size, model.get(start)]);
        }
      }),
      { numRuns: cases(60) },
    );
  });

  it("A group whose keys were all deleted takes new keys", () => {
    const map = new OrderedMap<number>();
    map.set("a", 1);
    expect([...map.keys("", undefined, false)]).toEqual(["a"]);
    map.delete("a");
    expect([...map.keys("", undefined, true)]).toEqual([]);
    for (const key of ["ac", "ab"]) map.set(key, 2);
    expect([...map.keys("", undefined, false)]).toEqual(["ab", "ac"]);
  });
});
