import { expect, test } from "vitest";
import { findPartitionPoint } from "../../base/binarySearch.ts";

test.each([0, 3, 2 ** 40])("A search from %d finds every partition point, and stays within its range", (low) => {
  for (let high = low; high < low + 9; high++)
    for (let point = low; point <= high; point++) {
      const found = findPartitionPoint(low, high, (index) => {
        expect(index >= low && index < high).toBe(true);
        return index < point;
      });
      expect(found).toBe(point);
    }
});
