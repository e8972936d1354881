import { expect, test } from "vitest";
import { decodeKvPayload } from "../../../src/kv/kvPayload.ts";
import { drawExtremeJson, drawExtremeKvPayload, drawExtremePayload } from "../../../tools/sim/extreme/payloads.ts";
import { SeededRandom } from "../../../tools/sim/world/seededRandom.ts";

const SEEDS = Array.from({ length: 100 }, (_, seed) => seed);

test.each([0, 1, 50, 5_000])("Extreme payloads reach a bound of %i bytes, and none exceeds it", (maxBytes) => {
  const sizes = SEEDS.map((seed) => drawExtremePayload(new SeededRandom(seed), maxBytes, ["pay"]).length);
  expect(Math.max(...sizes)).toBe(maxBytes);
});

test("Extreme JSON and key-value payloads are well-formed", () => {
  for (const seed of SEEDS) {
    expect(() => JSON.parse(drawExtremeJson(new SeededRandom(seed), 5_000))).not.toThrow();
    expect(decodeKvPayload(drawExtremeKvPayload(new SeededRandom(seed), 5_000).subarray(0, 5_000)).ok).toBe(true);
  }
});
