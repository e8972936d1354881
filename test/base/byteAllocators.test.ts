import { describe, expect, it } from "vitest";
import { ScratchBuffer, SlabAllocator } from "../../base/byteAllocators.ts";

describe("slabs", () => {
  it("Pieces of a slab share no byte, and all are zeroed", () => {
    const slabs = new SlabAllocator();
    const pieces = Array.from({ length: 2_000 }, (_, i) => slabs.allocate((i * 37) % 5_000));
    expect(pieces.every((piece) => piece.every((byte) => byte === 0))).toBe(true);
    for (const [i, piece] of pieces.entries()) piece.fill(i % 251);
    expect(
      pieces.every((piece, i) => piece.length === (i * 37) % 5_000 && piece.every((byte) => byte === i % 251)),
    ).toBe(true);
  });
});

describe("a scratch", () => {
  it("A scratch has the requested length each time", () => {
    const scratch = new ScratchBuffer();
    for (const bytes of [0, 100, 10, 3_000_000, 1_000_000, 1]) {
      expect(scratch.borrow(bytes)).toHaveLength(bytes);
      expect(scratch.borrow(bytes).byteOffset).toBe(0);
    }
  });
});
