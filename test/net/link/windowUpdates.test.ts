/** Window updates of a real muxer. A stream sends none before half of its window is used. */
import { once } from "node:events";
import { AbstractStream, multiaddrConnectionPair } from "@libp2p/utils";
import { afterEach, expect, test, vi } from "vitest";
import { createBoundedYamux, interceptWindowUpdates } from "../../../net/link/muxer.ts";
import { getLaneProtocol } from "../../../net/link/types.ts";
import { linkedPair, stopAll } from "./nodes.ts";

const WINDOW_UPDATE = 1;
const WINDOW_BYTES = 256 * 1024;
const MiB = 1024 * 1024;

afterEach(async () => {
  vi.useRealTimers();
  vi.restoreAllMocks();
  await stopAll();
});

test("Small messages cause no window updates, and a stream continues beyond its window", async () => {
  const [dialer, listener] = multiaddrConnectionPair();
  let updates = 0;
  dialer.addEventListener("message", ({ data }) => {
    const bytes = data instanceof Uint8Array ? data : data.subarray();
    if (bytes.length === 12 && bytes[1] === WINDOW_UPDATE) updates++;
  });
  const create = createBoundedYamux()();
  const [ours, theirs] = [create.createStreamMuxer(dialer), create.createStreamMuxer(listener)];
  let received = 0;
  const arrived = new Promise<void>((resolve) => {
    theirs.addEventListener("stream", ({ detail: stream }) => {
      stream.addEventListener("message", ({ data }) => {
        received += data.byteLength;
        if (received >= 3 * WINDOW_BYTES) resolve();
      });
    });
  });
  const stream = await ours.createStream();
  const settle = async (): Promise<void> => {
    for (let i = 0; i < 50; i++) await new Promise((resolve) => setImmediate(resolve));
  };
  // A stream must begin with the name of its protocol, or the muxer closes it.
  const name = new TextEncoder().encode(`${getLaneProtocol("urgent")}\n`);
  stream.send(Uint8Array.of(name.length, ...name));
  await settle();
  const opened = updates;
  for (let i = 0; i < 100; i++) {
    stream.send(new Uint8Array(100));
    await settle();
  }
  expect(received).toBe(10_000 + 1 + name.length);
  expect(updates).toBe(opened);
  for (let left = 3 * WINDOW_BYTES; left > 0; left -= 32 * 1024) {
    if (!stream.send(new Uint8Array(32 * 1024)))
      await new Promise((resolve) => stream.addEventListener("drain", resolve, { once: true }));
  }
  await arrived;
  expect(updates).toBeGreaterThan(opened);
});

test("The window of a busy lane grows to 16 MiB, so that a long path can be filled", async () => {
  // yamux doubles a window that is used up within a few round trips. While the clock stands, each one is.
  vi.useFakeTimers({ toFake: ["Date"] });
  const onData = vi.spyOn(AbstractStream.prototype, "onData");
  const [sender, receiver] = await linkedPair({ seed: 1 }, { seed: 2 });
  const { peer } = await sender.seen.first("up");
  for (let sent = 0; sent < 24; sent++) {
    sender.links.send(peer, "bulk", [new Uint8Array(MiB)]);
    await receiver.seen.first("message", undefined, sent);
  }
  expect(Math.max(...onData.mock.contexts.map(({ recvWindow }) => recvWindow))).toBe(16 * MiB);
});

test("A stream that nobody reads is aborted before it holds a megabyte", async () => {
  const create = createBoundedYamux()();
  const [ours, theirs] = multiaddrConnectionPair().map((connection) => create.createStreamMuxer(connection));
  const accepted = once(theirs, "stream");
  const stream = await ours.createStream();
  const closed = once(stream, "close");
  for (let sent = 0; sent < 2 * MiB && stream.status === "open"; sent += 32 * 1024)
    if (!stream.send(new Uint8Array(32 * 1024))) await Promise.race([once(stream, "drain"), closed]);
  const [{ detail: unread }] = await accepted;
  expect(unread.status).toBe("aborted");
  expect(unread.readBufferLength).toBeLessThan(MiB);
});

test("A muxer with other windows causes an error", () => {
  expect(() => interceptWindowUpdates({} as never)).toThrow("in another way");
});
