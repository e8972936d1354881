/** A snapshot file reuses the frames in which a node has compressed its parts. */
import { randomBytes } from "node:crypto";
import { expect, test } from "vitest";
import { readSnapshot, writeSnapshot } from "../../src/snapshot/snapshotFile.ts";
import { compress } from "../../src/system/zstd.ts";

const OFFER = { kind: "offer", offer: { genesis: {}, offer: Uint8Array.of(1) } };

/** Writes a file that has the part once for each frame, and reads its parts. */
async function writeAndRead(part: Uint8Array, frames: readonly Uint8Array[]) {
  const records = frames.map((frame) => ({ kind: "part", part, frame }));
  const file = Buffer.concat(await Array.fromAsync(writeSnapshot([OFFER, ...records])));
  const [, ...read] = await Array.fromAsync(readSnapshot(ReadableStream.from([file])));
  return { file, areSame: read.map((each) => Buffer.from(each.part).equals(part)) };
}

test.each([40, 300, 70_000, 2 ** 20])("The frame of a part of %i bytes is reused", async (bytes) => {
  const part = Buffer.from(randomBytes(bytes / 2).toString("hex"));
  const frame = compress(part);
  const { file, areSame } = await writeAndRead(part, [frame]);
  expect({ areSame, isReused: file.includes(frame.subarray(-24, -4)) }).toEqual({ areSame: [true], isReused: true });
});

test("A frame that is damaged anywhere never reaches the file", async () => {
  const part = Buffer.from("a part ".repeat(20));
  const frame = compress(part);
  const damaged = Array.from({ length: 8 * frame.length }, (_, bit) =>
    frame.map((byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit % 8)) : byte)),
  );
  expect((await writeAndRead(part, damaged)).areSame).toEqual(damaged.map(() => true));
});
