import { afterEach, expect, test, vi } from "vitest";
import { Thread } from "../../src/system/thread.ts";

afterEach(() => vi.restoreAllMocks());

test("A few small blocks start no thread for their signatures, but a steady load does", async () => {
  // Other test files share the usual instance of the module, and may have started its thread.
  const { verifySignatures } = await import(`${import.meta.resolve("../../src/system/signatureThreadPool.ts")}?own`);
  const now = vi.spyOn(performance, "now");
  const post = vi.spyOn(Thread.prototype, "postMessage");
  const claims = Array(40).fill({ key: "", digest: new Uint8Array(32), signature: new Uint8Array(64) });
  for (let second = 0; second < 50; second++) {
    now.mockReturnValue(1_000 * second);
    expect(await verifySignatures(claims)).toEqual(Array(40).fill(false));
  }
  expect(post.mock.calls.length).toBe(0);
  for (let block = 0; block < 50; block++) await verifySignatures(claims);
  expect(post.mock.calls.length).toBeGreaterThan(0);
});
