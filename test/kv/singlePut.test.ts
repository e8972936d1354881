import * as fc from "fast-check";
import { expect, test } from "vitest";
import { utf8 } from "../../base/bytes.ts";
import { KV_FORM } from "../../src/kv/kvJson.ts";
import { encodeKvPayload } from "../../src/kv/kvPayload.ts";

test("The JSON of a single put gives the payload of the general codec, whatever its lengths and characters", async () => {
  const text = (minLength: number, maxLength: number) =>
    fc
      .tuple(fc.integer({ min: minLength, max: maxLength }), fc.constantFrom("", "ä", "€", "😀"), fc.boolean())
      .map(([length, other, isFirst]) => (isFirst ? other + "a".repeat(length) : "a".repeat(length) + other));
  const value = fc.oneof(text(0, 2), text(0, 200), text(4_000, 20_000));
  const property = fc.property(text(1, 200), value, (key, value) => {
    const expected = encodeKvPayload([{ kind: "put", key: utf8(key), value: utf8(value) }]);
    const encoded = KV_FORM.encode({ put: { key, value } });
    expect(encoded.ok && Buffer.from(encoded.value).equals(expected)).toBe(true);
  });
  await fc.assert(property, { seed: 1, numRuns: 300 });
});
