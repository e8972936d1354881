/** A snapshot file reuses the frames in which a node has compressed its parts. */
import { randomBytes } from "node:crypto";
import { expect, test } from "vitest";
import { readSnapshot, writeSnapshot } from "../../src/snapshot/snapshotFile.ts";
import { compress } from "../../src/system/zstd.ts";

const OFFER = { kind: "offer", offer: { genesis: {}, offer: Uint8Array.of(1) } };

async function writeAndRead(part: Uint8Array, frame: Uint8Array) {
  const file = Buffer.concat(await Array.fromAsync(writeSnapshot([OFFER, { kind: "part", part, frame }])));
  const [, read] = await Array.fromAsync(readSnapshot(ReadableStream.from([file])));
  return { isSame: Buffer.from(read.part).equals(part), isReused: file.includes(frame.subarray(-24, -4)) };
}

test.each([40, 300, 70_000, 2 ** 20])("The frame of a part of %i bytes is reused", async (bytes) => {
  const part = Buffer.from(randomBytes(bytes / 2).toString("hex"));
  expect(await writeAndRead(part, compress(part))).toEqual({ isSame: true, isReused: true });
});

test("A frame that is damaged anywhere never reaches the file", async () => {
  const part = Buffer.from("a part ".repeat(20));
  const frame = compress(part);
  for (let bit = 0; bit < 8 * frame.length; bit++) {
    const damaged = Buffer.from(frame);
    damaged[bit >> 3] ^= 1 << (bit % 8);
    expect((await writeAndRead(part, damaged)).isSame, `bit ${bit}`).toBe(true);
  }
});
