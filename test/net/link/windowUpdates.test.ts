/** Window updates of a real muxer. A stream sends none before half of its window is used. */
import { multiaddrConnectionPair } from "@libp2p/utils";
import { expect, test } from "vitest";
import { createBoundedYamux, batchWindowUpdates } from "../../../net/link/muxer.ts";
import { getLaneProtocol } from "../../../net/link/types.ts";

const WINDOW_UPDATE = 1;
const WINDOW_BYTES = 256 * 1024;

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

test("A muxer with other windows causes an error", () => {
  expect(() => batchWindowUpdates({} as never)).toThrow("in another way");
});
