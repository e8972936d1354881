import * as fc from "fast-check";
import { expect, test } from "vitest";
import {
  BOUNDS,
  decodeFeatureFrame,
  FEATURES,
  findFrameFeature,
  MESSAGES,
  PROTOCOLS,
} from "../../../consensus/replica/protocols.ts";
import { valuesOf } from "../../proto/schema.ts";

test.each([
  ["kind of message", PROTOCOLS.flatMap(({ messages }) => Object.keys(messages))],
  ["number of a message", Object.values(MESSAGES).flatMap(({ number }) => number ?? [])],
  ["name of a bound", BOUNDS.map(([name]) => name)],
])("No %s is declared twice", (_, names) => {
  expect(names.filter((name, index) => names.indexOf(name) !== index)).toEqual([]);
});

test("The bytes of a feature's message are taken for no other feature or kind", async () => {
  for (const [kind, { feature, codec, encode }] of Object.entries(MESSAGES)) {
    if (feature === undefined) continue;
    expect(FEATURES.get(feature.firstByte), kind).toBe(feature);
    expect(feature.firstByte, kind).toBeGreaterThanOrEqual(0xf0);
    if (codec === undefined) continue;
    const frames = (await fc.sample(valuesOf(codec), { numRuns: 40, seed: 1 })).map((value) => encode(value));
    const kinds = frames.flatMap(
      (frame) => decodeFeatureFrame(findFrameFeature(feature.lane, frame), frame)?.kind ?? [],
    );
    expect([...new Set(kinds)]).toEqual([kind]);
  }
});
