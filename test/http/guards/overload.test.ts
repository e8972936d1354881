/** Answers to submissions that find no room, and the room that one author leaves to others. */
import { expect, test } from "vitest";
import { encodeTransaction } from "../../../chain/block/transaction.ts";
import { encodeBatch } from "../../../src/client/submit/transactionEncoding.ts";
import { makeHttpApp } from "../../../src/http/server.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { appOf, FakeNode, NOW } from "../fakeNode.ts";

function makeRequest(path: string, author = "a", bytes = 1) {
  const content = { payload: new Uint8Array(bytes), nonce: new Uint8Array(16), expiresAt: NOW };
  const signed = encodeTransaction({ ...content, author: author.repeat(64), signature: new Uint8Array(64) });
  return {
    method: "POST",
    url: `/v1/transactions${path}`,
    headers: { "content-type": "application/octet-stream" },
    payload: Buffer.from(path === "" ? signed : encodeBatch([{ bytes: signed }])),
    remoteAddress: "192.0.2.1",
  } as const;
}

test.each([
  ["", "3"],
  ["/batch", "3"],
  ["/stream", undefined],
])("/v1/transactions%s passes on the reason and the time to retry", async (path, header) => {
  const node = new FakeNode();
  node.answer = (id) => ({ status: "full", id, retryAfterMs: 2_345, detail: "the cap is used" });
  const { body, headers } = await (await appOf(node)).inject(makeRequest(path));
  expect(body).toContain('"retryAfterMs":2345');
  expect(body).toContain('"message":"the cap is used"');
  expect(headers["retry-after"]).toBe(header);
});

test.each([
  ["single requests", "", 1, 1],
  ["batches", "/batch", 1, 1],
  ["large bodies", "", 330_000, 20_000],
])("The waiting %s of one author leave room for another at the same address", async (_, path, bytes, otherBytes) => {
  const node = new FakeNode();
  const { promise, resolve } = Promise.withResolvers<void>();
  node.answer = (id) => promise.then(() => ({ status: "accepted", id }));
  const app = await makeHttpApp(node, { isOpen: true, log: SILENT, clientPercent: 1 });
  let refused = 0;
  for (let sent = 1; sent <= 45; sent++) {
    void app.inject(makeRequest(path, "a", bytes)).then(() => refused++);
    await expect.poll(() => node.submissions.length + refused, { interval: 1 }).toBe(sent);
  }
  expect(refused).toBeGreaterThan(0);
  node.answer = (id) => ({ status: "accepted", id });
  expect((await app.inject(makeRequest(path, "b", otherBytes))).statusCode).toBe(200);
  resolve();
});
