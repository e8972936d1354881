import { expect, test } from "vitest";
import { FRAME } from "../../../net/link/frame.ts";
import { CHUNK_BYTES, Outbox } from "../../../net/link/outbox.ts";
import { collectGarbage } from "../../fixtures/garbage.ts";

test("A send queue that never runs empty holds no payload that it has sent", async () => {
  const outbox = new Outbox(2 ** 20, () => undefined);
  const payloads = Array.from({ length: 8 }, () => {
    const payload = new Uint8Array(100_000);
    outbox.add(FRAME.data, [payload], true);
    return new WeakRef(payload);
  });
  while (outbox.framesOut < 3) outbox.dequeueChunk(CHUNK_BYTES);
  await collectGarbage();
  expect(payloads.findIndex((payload) => payload.deref() !== undefined)).toBe(3);
  expect(outbox.queuedBytes).toBeGreaterThan(0);
});
