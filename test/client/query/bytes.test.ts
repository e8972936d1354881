/** The client takes keys and values of the key-value store as Uint8Array. */
import { expect, test } from "vitest";
import { json, VirtualNodes } from "../virtual.ts";

const ONCE = { nonce: "00".repeat(16), expiresAt: 1 };
const bytes = Uint8Array.of(9, 0, 255, 9).subarray(1, 3);
const same = { base64url: "AP8" };

test("A Uint8Array in an operation makes the same transaction as its base64url, also in the key-value client", async () => {
  const genesis = { name: "a", producers: [], application: { name: "kv" } };
  const nodes = new VirtualNodes({ a: () => json(genesis, 200, { "cairn-chain": "0a".repeat(32) }) });
  const client = nodes.client();
  const { id } = client.prepare({ put: { key: same, value: same }, ...ONCE });
  const input = { put: { key: bytes, value: Buffer.from(bytes) }, ...ONCE };
  expect([client.prepare(input).id, (await nodes.run(client.for("kv").prepare(input))).id]).toEqual([id, id]);
  expect(() => client.prepare({ delete: { key: new Uint8Array() } })).toThrow("has 0 bytes");
  expect(() => client.prepare({ delete: { key: Uint16Array.of(1) as never } })).toThrow("delete.key");
});

test("Key-value reads accept bytes as key, prefix and bound", async () => {
  const answer = { key: same, value: "AP8", version: 1, height: 1, entries: [], more: false };
  const nodes = new VirtualNodes({ a: () => json(answer) });
  await nodes.run(nodes.client().kvGet(bytes));
  await nodes.run(nodes.client().kvRange(bytes, { after: bytes }));
  expect(nodes.asked.map(({ url }) => url).join(" ")).toMatch(/\/v1\/kv\/AP8\?.*prefix=AP8&after=AP8/);
  await expect(nodes.client().kvGet(5 as never)).rejects.toThrow("a key is a string, a Uint8Array or");
});
