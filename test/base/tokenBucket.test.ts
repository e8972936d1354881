import * as fc from "fast-check";
import { expect, it } from "vitest";
import { TokenBucket } from "../../base/tokenBucket.ts";

it("A token bucket agrees with a counter that gains tokens up to the capacity", async () => {
  const step = fc.tuple(fc.nat(20), fc.integer({ min: -4, max: 6 }));
  const property = fc.property(fc.integer({ min: 1, max: 8 }), fc.array(step), (capacity, steps) => {
    let [now, tokens] = [0, capacity];
    const bucket = new TokenBucket(capacity, () => now, 4);
    for (const [pause, charged] of steps) {
      now += pause;
      tokens = Math.min(capacity, tokens + pause / 4);
      expect(bucket.tryTake()).toBe(tokens >= 1);
      if (tokens >= 1) tokens--;
      else expect(bucket.tokenAt).toBe(now + 4 * (1 - tokens));
      bucket.charge(charged);
      tokens = Math.min(capacity, tokens - charged);
      expect(bucket.debt).toBe(capacity - tokens);
    }
  });
  await fc.assert(property, { seed: 1 });
});
