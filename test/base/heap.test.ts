import * as fc from "fast-check";
import { expect, it } from "vitest";
import { Heap } from "../../base/heap.ts";

it("A heap gives its items by rank, whichever were deleted", async () => {
  const property = fc.property(fc.array(fc.tuple(fc.nat(50), fc.boolean()), { size: "medium" }), (drawn) => {
    const heap = new Heap();
    const items = drawn.map(([rank, isDeleted]) => ({ rank, isDeleted, index: 0 }));
    for (const item of items) heap.add(item);
    for (const item of [...items, ...items]) if (item.isDeleted) heap.delete(item);
    const ranks = [];
    for (; heap.first !== undefined; heap.delete(heap.first)) ranks.push(heap.first.rank);
    expect(ranks).toEqual(items.flatMap(({ rank, isDeleted }) => (isDeleted ? [] : rank)).sort((a, b) => a - b));
  });
  await fc.assert(property);
});
