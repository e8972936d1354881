import { describe, expect, it } from "vitest";
import { readMessages, withLengthPrefix } from "../../src/system/messageStream.ts";

async function* chunksOf(bytes: Uint8Array, size: number): AsyncGenerator<Uint8Array> {
  for (let at = 0; at < bytes.length; at += size) yield bytes.subarray(at, at + size);
}

async function read(bytes: Uint8Array, size = bytes.length, maxBytes = 1_000): Promise<number[]> {
  const lengths: number[] = [];
  for await (const message of readMessages(chunksOf(bytes, size), maxBytes)) {
    expect([...message]).toEqual(Array.from(message, () => message.length & 0xff));
    lengths.push(message.length);
  }
  return lengths;
}

const message = (length: number): Uint8Array => withLengthPrefix(new Uint8Array(length).fill(length));

describe("Stream of messages", () => {
  const lengths = [3, 0, 127, 128, 1, 300];
  const stream = Buffer.concat(lengths.map(message));

  it("Each message has its length before it, as a varint", () => {
    expect([...message(2)]).toEqual([2, 2, 2]);
    expect([...message(300).subarray(0, 3)]).toEqual([0xac, 0x02, 300 & 0xff]);
  });

  it.each([1, 2, 3, 50, 129, 1_000])("The messages are the same in chunks of %i bytes", async (size) => {
    expect(await read(stream, size)).toEqual(lengths);
  });

  it.each([
    ["ends within a message", stream.subarray(0, -1), "ends within a message"],
    ["ends within a length", Buffer.of(0x80), "ends within a message"],
    ["has a message that is too long", message(1_001), "a message of 1001 bytes, 1000 at most"],
    ["has a length that is not a varint", Buffer.alloc(9, 0xff), "no valid length"],
  ])("A stream that %s is refused", async (_, bytes, fault) => {
    await expect(read(bytes)).rejects.toThrow(fault);
    await expect(read(bytes, 1)).rejects.toThrow(fault);
  });
});
