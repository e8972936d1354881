// Frames, the send queue and the scanner of yamux headers, tested without sockets.

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { FRAME, FrameReader, HEADER_BYTES, writeHeader } from "../../../net/link/frame.ts";
import type { FrameType } from "../../../net/link/frame.ts";
import { HeaderScanner } from "../../../net/link/muxer.ts";
import { CHUNK_BYTES, Outbox } from "../../../net/link/outbox.ts";

function frame(type: FrameType, payload: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(HEADER_BYTES + payload.length);
  writeHeader(bytes, type, payload.length);
  bytes.set(payload, HEADER_BYTES);
  return bytes;
}

function read(inputs: readonly Uint8Array[]): Uint8Array[] {
  const payloads: Uint8Array[] = [];
  const reader = new FrameReader(
    () => undefined,
    (_type, payload) => payloads.push(payload),
  );
  for (const input of inputs) expect(reader.push(input)).toBeUndefined();
  return payloads;
}

/** Splits `bytes` at relative positions, each in [0, 1). */
function split(bytes: Uint8Array, cuts: readonly number[]): Uint8Array[] {
  const at = [0, ...cuts.map((cut) => Math.floor(cut * bytes.length)).sort((a, b) => a - b), bytes.length];
  return at.slice(1).map((end, i) => bytes.subarray(at[i], end));
}

const sizes = fc.array(fc.oneof(fc.nat(40), fc.nat(3_000), fc.nat(150_000)), { minLength: 1, maxLength: 12 });
const cuts = fc.array(fc.double({ min: 0, max: 1, maxExcluded: true, noNaN: true }), { maxLength: 40 });

function payloadOf(size: number, salt: number): Uint8Array {
  const period = new Uint8Array(256).map((_, i) => (i * 31 + salt) & 0xff);
  return new Uint8Array(Buffer.alloc(size, period));
}

describe("reading frames", () => {
  test("The same frames result, however the bytes are split", async () => {
    await fc.assert(
      fc.property(sizes, cuts, (lengths, places) => {
        const payloads = lengths.map(payloadOf);
        const bytes = Buffer.concat(payloads.map((payload) => frame(FRAME.data, payload)));
        const got = read(split(bytes, places));
        expect(got.map((payload) => Buffer.from(payload))).toEqual(payloads.map((payload) => Buffer.from(payload)));
      }),
      { numRuns: 100 },
    );
  });

  test("Single bytes give the same frames, too", () => {
    const payload = payloadOf(40_000, 5);
    const bytes = frame(FRAME.data, payload);
    const got = read(Array.from(bytes, (_, i) => bytes.subarray(i, i + 1)));
    expect(Buffer.from(got[0]!).equals(payload)).toBe(true);
  });

  test("A large payload within one piece of input is a view, not a copy", () => {
    const bytes = frame(FRAME.data, payloadOf(60_000, 1));
    expect(read([bytes])[0]!.buffer).toBe(bytes.buffer);
  });

  test("A small payload does not keep a large read buffer in memory", () => {
    const slab = new Uint8Array(64 * 1024);
    slab.set(frame(FRAME.data, payloadOf(100, 1)), 500);
    const got = read([slab.subarray(500, 605)])[0]!;
    expect(got.buffer.byteLength).toBe(100);
  });

  test("A refused header ends the lane before any payload is read", () => {
    const delivered: number[] = [];
    const reader = new FrameReader(
      (_type, bytes) => (bytes > 10 ? { reason: "frameTooLarge", detail: String(bytes) } : undefined),
      (_type, payload) => delivered.push(payload.length),
    );
    const huge = new Uint8Array(HEADER_BYTES);
    writeHeader(huge, FRAME.data, 0xffff_ffff);
    expect(reader.push(Buffer.concat([frame(FRAME.data, payloadOf(10, 0)), huge]))?.detail).toBe("4294967295");
    expect(reader.push(frame(FRAME.data, payloadOf(3, 0)))).toBeUndefined();
    expect(delivered).toEqual([10]);
  });
});

describe("the send queue", () => {
  const drain = (box: Outbox): Uint8Array[] => {
    const chunks: Uint8Array[] = [];
    for (let chunk = box.dequeueChunk(Infinity); chunk !== undefined; chunk = box.dequeueChunk(Infinity))
      chunks.push(chunk);
    return chunks;
  };

  test("Messages come out as frames in order, in chunks of bounded size", async () => {
    await fc.assert(
      fc.property(sizes, cuts, (lengths, places) => {
        const box = new Outbox(10_000_000, () => undefined);
        const payloads = lengths.map(payloadOf);
        for (const payload of payloads) expect(box.add(FRAME.data, split(payload, places), true)).toBe(true);
        const chunks = drain(box);
        expect(Math.max(...chunks.map((chunk) => chunk.length))).toBeLessThanOrEqual(CHUNK_BYTES);
        expect(read(chunks).map((p) => Buffer.from(p))).toEqual(payloads.map((p) => Buffer.from(p)));
        expect(box.queuedBytes).toBe(0);
        expect(box.readAndResetSentBytes()).toBe(payloads.reduce((sum, payload) => sum + payload.length, 0));
        expect(box.framesOut).toBe(payloads.length);
        expect(box.bytesOut).toBe(chunks.reduce((sum, chunk) => sum + chunk.length, 0));
      }),
      { numRuns: 100 },
    );
  });

  test("Small waiting frames leave in one chunk", () => {
    const box = new Outbox(1_000_000, () => undefined);
    for (let i = 0; i < 100; i++) box.add(FRAME.data, [payloadOf(200, i)], true);
    expect(drain(box)).toHaveLength(1);
  });

  test("Chunks of a large payload are views", () => {
    const box = new Outbox(1_000_000, () => undefined);
    const payload = payloadOf(500_000, 1);
    box.add(FRAME.data, [payload], true);
    const [, ...rest] = drain(box);
    expect(rest.length).toBeGreaterThan(0);
    expect(rest.every((chunk) => chunk.buffer === payload.buffer)).toBe(true);
  });

  test("A frame above the limit is refused, and fits again after bytes were sent", () => {
    const box = new Outbox(300, () => undefined);
    expect(box.add(FRAME.data, [payloadOf(200, 0)], true)).toBe(true);
    expect(box.add(FRAME.data, [payloadOf(91, 0)], true)).toBe(false);
    expect(box.queuedBytes).toBe(205);
    expect(box.add(FRAME.data, [payloadOf(90, 0)], true)).toBe(true);
    drain(box);
    expect(box.add(FRAME.data, [payloadOf(290, 0)], true)).toBe(true);
  });

  describe("messages that make older ones obsolete, in a full queue", () => {
    const kindOf = (payload: Uint8Array): string | undefined => (payload[0] === 0 ? undefined : `${payload[0]}`);
    /** Payload of 95 bytes, which results in a frame of 100 bytes. */
    const payload = (kind: number, number: number): Uint8Array => Uint8Array.of(kind, number, ...new Uint8Array(93));
    const told = (chunks: readonly Uint8Array[]): string[] => read(chunks).map(([kind, number]) => `${kind}.${number}`);

    test("Only the newest message stays, and the dropped ones are counted", () => {
      const box = new Outbox(500, kindOf);
      for (const [kind, number] of [
        [1, 1],
        [0, 1],
        [1, 2],
        [0, 2],
        [2, 1],
      ] as const) {
        expect(box.add(FRAME.data, [payload(kind, number)], true)).toBe(true);
      }
      expect(box.add(FRAME.data, [payload(2, 2)], true)).toBe(true);
      expect(box.drops).toBe(1);
      expect(box.readAndResetSentBytes()).toBe(95);
      expect(told(drain(box))).toEqual(["0.1", "1.2", "0.2", "2.1", "2.2"]);
    });

    test("An unread lane keeps one message per key", () => {
      const box = new Outbox(2_000, kindOf);
      for (let i = 0; i < 1_000; i++) expect(box.add(FRAME.data, [payload(1 + (i % 3), i % 256)], true)).toBe(true);
      expect(box.queuedBytes).toBeLessThanOrEqual(2_000);
      const last = told(drain(box)).slice(-3);
      expect(last).toEqual(
        [`1.${999 % 256}`, `2.${997 % 256}`, `3.${998 % 256}`].sort((a, b) => Number(a.slice(2)) - Number(b.slice(2))),
      );
    });

    test("Control frames and a frame that was sent in part are kept", () => {
      const box = new Outbox(10_000, kindOf);
      box.add(FRAME.data, [payload(1, 1), new Uint8Array(5_000)], true);
      const begun = box.dequeueChunk(1_000)!;
      box.add(FRAME.pong, [Uint8Array.of(1, 2, 3, 4)], false);
      for (let i = 0; i < 80; i++) expect(box.add(FRAME.data, [payload(1, i)], true)).toBe(true);
      const frames = read([begun, ...drain(box)]);
      expect(frames[0]).toHaveLength(5_095);
      expect(frames[1]).toHaveLength(4);
      expect(frames.at(-1)?.[1]).toBe(79);
    });

    test("Without such a key, the newest message is refused", () => {
      const box = new Outbox(500, kindOf);
      for (let i = 0; i < 9; i++) expect(box.add(FRAME.data, [payload(0, i)], true)).toBe(i < 5);
      expect(box.drops).toBe(4);
      expect(told(drain(box))).toEqual(["0.0", "0.1", "0.2", "0.3", "0.4"]);
    });
  });

  test("Clearing the queue keeps the rest of a frame that was sent in part", () => {
    const box = new Outbox(1_000_000, () => undefined);
    const payload = payloadOf(200_000, 3);
    box.add(FRAME.data, [payload], true);
    box.add(FRAME.data, [payloadOf(10, 0)], true);
    const begun = [box.dequeueChunk(Infinity)!];
    box.clear();
    box.add(FRAME.close, [payloadOf(7, 1)], false);
    const got = read([...begun, ...drain(box)]);
    expect(got.map((p) => p.length)).toEqual([200_000, 7]);
    expect(box.queuedBytes).toBe(0);
    box.add(FRAME.data, [payloadOf(10, 0)], true);
    box.clear();
    expect(drain(box)).toEqual([]);
  });
});

describe("the scanner of yamux headers", () => {
  const header = (type: number, flags: number, stream: number, length: number): Uint8Array => {
    const bytes = Buffer.alloc(12);
    bytes.writeUInt8(type, 1);
    bytes.writeUInt16BE(flags, 2);
    bytes.writeUInt32BE(stream, 4);
    bytes.writeUInt32BE(length, 8);
    return bytes;
  };

  test("The scanner follows honest traffic, and stops at a data frame above the window", async () => {
    await fc.assert(
      fc.property(cuts, fc.boolean(), (places, hostile) => {
        const honest = [0, 1, 255, 1000].flatMap((size) => [header(0, 0, 1, size), new Uint8Array(size).fill(255)]);
        const bytes = Buffer.concat([header(1, 1, 1, 4_000_000), ...honest, header(0, 0, 1, hostile ? 1001 : 1000)]);
        const scanner = new HeaderScanner(1000);
        for (const piece of split(bytes, places)) scanner.push(piece);
        expect(scanner.fault).toBe(hostile ? "data frame of 1001 bytes" : undefined);
      }),
    );
  });

  test("The scanner counts the streams that a connection opens, but not its pings", () => {
    const scanner = new HeaderScanner(1000);
    for (let i = 0; i < 100; i++) scanner.push(header(2, 1, 0, i));
    for (let i = 0; i < 16; i++) scanner.push(header(i % 2, 1, 2 * i + 1, 0));
    expect(scanner.fault).toBeUndefined();
    scanner.push(header(1, 1, 99, 0));
    expect(scanner.fault).toBe("too many streams opened");
  });
});

test("Background frames take no room from other frames, and only one is ahead of them", () => {
  const outbox = new Outbox(30_000, () => undefined);
  const accepted = [1, 2, 3, 4, 5].map((salt) => outbox.addLowPriority([payloadOf(10_000, salt)]));
  expect(accepted).toEqual([true, true, true, true, false]);
  const chunks = [outbox.dequeueChunk(100)!];
  expect(outbox.add(FRAME.data, [payloadOf(15_000, 6)], true)).toBe(true);
  chunks.push(outbox.dequeueChunk(12_000)!);
  outbox.add(FRAME.data, [payloadOf(10, 7)], true);
  while (outbox.queuedBytes > 0) chunks.push(outbox.dequeueChunk(7_000)!);
  expect(read(chunks).map(([salt]) => salt)).toEqual([1, 6, 2, 7, 3, 4]);
  expect([outbox.readAndResetSentBytes(), outbox.drops]).toEqual([55_010, 1]);
});
