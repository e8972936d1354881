import { expect, test } from "vitest";
import { BoundedMap } from "../../base/boundedMap.ts";

test("A full map evicts the key that was added first, even if its value has changed since", () => {
  const evicted: number[] = [];
  const map = new BoundedMap<string, number>(2, (value) => evicted.push(value));
  map.set("a", 1).set("b", 2).set("a", 3).set("c", 4);
  expect([[...map.keys()], evicted]).toEqual([["b", "c"], [3]]);
});

test("A key that is set as the newest is evicted last", () => {
  const map = new BoundedMap<string, number>(2).set("a", 1).set("b", 2).setNewest("a", 3).set("c", 4);
  expect([...map.values()]).toEqual([3, 4]);
});
