import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { decodeList, getElement, encodeList, scanList } from "../../../chain/block/byteList.ts";
import { concatBytes } from "../../../base/bytes.ts";
import { bytes, message, repeated } from "../../../base/codec.ts";
import { cases } from "../../fixtures/cases.ts";

const BOUNDS = { maxCount: 300, maxElementBytes: 200 };
const elements = fc.array(fc.uint8Array({ maxLength: 200 }), { maxLength: 300, size: "max" });
/** The same message, defined with the general codec. */
const reference = message("List", { elements: repeated(bytes(1, 200), 300) });

describe("lists of byte strings (docs/design/protocol.md, section 1)", () => {
  it("A list is encoded as `repeated bytes` number 1 of a protobuf message, and decodes to the same elements", async () => {
    await fc.assert(
      fc.property(elements, (list) => {
        const encoded = encodeList(list);
        expect(encoded.buffer).toEqual(reference.encode({ elements: list }));
        const decoded = decodeList(encoded.buffer, BOUNDS);
        if (!decoded.ok) throw new Error(decoded.error.detail);
        expect(decoded.value.count).toBe(list.length);
        expect(decoded.value.offsets).toEqual(encoded.offsets);
        expect(list.map((_, i) => getElement(decoded.value, i))).toEqual(list);
      }),
      { numRuns: cases(50) },
    );
  });

  it("The list decoder accepts the same bytes as the strict codec", async () => {
    const near = fc
      .array(fc.constantFrom(0x0a, 0x00, 0x01, 0x02, 0x80, 0x81, 0x12), { maxLength: 12 })
      .map((each) => Uint8Array.from(each));
    await fc.assert(
      fc.property(near, (input) => {
        expect(decodeList(input, BOUNDS).ok).toBe(reference.decode(input).ok);
      }),
      { numRuns: cases(2_000) },
    );
  });

  it("The decoder applies the limits for the number of elements and the length of each", () => {
    const three = encodeList([1, 2, 3].map((n) => Uint8Array.of(n))).buffer;
    expect(decodeList(three, { maxCount: 3, maxElementBytes: 1 }).ok).toBe(true);
    expect(decodeList(three, { maxCount: 2, maxElementBytes: 1 }).ok).toBe(false);
    expect(decodeList(three, { maxCount: 3, maxElementBytes: 0 }).ok).toBe(false);
  });

  it("A scan starts at the given offset and stops at another field", () => {
    const { buffer } = encodeList([Uint8Array.of(7), Uint8Array.of(8, 9)]);
    const scanned = scanList(concatBytes(Uint8Array.of(1, 2), buffer, Uint8Array.of(0x12, 0)), 2, BOUNDS);
    if (!scanned.ok) throw new Error(scanned.error.detail);
    expect(scanned.value.end).toBe(2 + buffer.length);
    expect(getElement(scanned.value.list, 1)).toEqual(Uint8Array.of(8, 9));
    expect(decodeList(concatBytes(buffer, Uint8Array.of(0x12, 0)), BOUNDS).ok).toBe(false);
  });
});
