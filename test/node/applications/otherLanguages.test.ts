/** Transactions that are signed as text, and the Python program of the manual, on a running node. */
import { execFile } from "node:child_process";
import { createHash, generateKeyPairSync, randomBytes, sign } from "node:crypto";
import { copyFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { afterAll, expect, it, onTestFinished } from "vitest";
import { z } from "zod";
import { application, collection, event, fail } from "../../../src/application/index.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { type SoleNode, startSoleNode } from "../../fixtures/soleNode.ts";
import { fetchAsOwner, getOwnerHeaders } from "../../../tools/network/fetchAsOwner.ts";

const tickets = () =>
  application("tickets", { tickets: collection<string>(), opened: event<object>() })
    .strict()
    .idempotencyKeys()
    .operation("open", z.object({ id: z.string(), title: z.string() }), ({ id }, state, { author }) => {
      if (state.tickets.has(id)) fail("TICKET_EXISTS", `ticket ${id} exists`);
      state.tickets.set(id, author);
      state.opened({ id });
    });
const root = scratchDirectory();
const node = await startSoleNode(join(root, "new"), tickets());
const old = await startSoleNode(join(root, "old"), tickets(), undefined, 5);
afterAll(() => Promise.all([node.stop(), old.stop()]));

const newKey = () => {
  const { privateKey, publicKey } = generateKeyPairSync("ed25519");
  return { privateKey, author: publicKey.export({ type: "spki", format: "der" }).subarray(-32).toString("hex") };
};
const { privateKey, author } = newKey();

async function signedFor({ client }: SoleNode, operations = '{"open": {"id": "z", "title": "\\u00fc"}}') {
  const [nonce, expiresAt] = [randomBytes(16).toString("hex"), Date.now() + 50_000];
  const text = ["cairn/1/transactionText", (await client.status()).chainId, author, nonce, expiresAt, operations];
  const signature = sign(null, createHash("sha256").update(text.join("\n")).digest(), privateKey).toString("hex");
  return { operations, author, nonce, expiresAt, signature };
}

async function post({ url }: SoleNode, body: object, path = "", type = "application/json"): Promise<string> {
  const request = { method: "POST", headers: { "content-type": type }, body: JSON.stringify(body) };
  return (await fetchAsOwner(`${url}/v1/transactions${path}?wait=irreversible`, request)).text();
}

it("The Python program of the manual submits, checks a proof, and resumes from its cursor", async () => {
  // The program prints all events of its chain, so no other test may write to that.
  const node = await startSoleNode(join(root, "python"), tickets());
  onTestFinished(node.stop);
  copyFileSync(new URL("../../../tools/proofs/sign_and_prove.py", import.meta.url), join(root, "tickets.py"));
  writeFileSync(join(root, "ann.key"), privateKey.export({ type: "pkcs8", format: "pem" }));
  copyFileSync(node.genesisFile, join(root, "genesis.json"));
  copyFileSync(new URL("../../../tools/proofs/check_proof.py", import.meta.url), join(root, "check_proof.py"));
  const env = { ...process.env, CAIRN_TOKEN: getOwnerHeaders(node.url).authorization.split(" ")[1] };
  const run = async (...words: string[]) =>
    (await promisify(execFile)("/usr/bin/python3", ["tickets.py", node.url, ...words], { cwd: root, env })).stdout;
  const printed = (await run("a", "Müller")).trimEnd().split("\n");
  expect(printed).toEqual([expect.stringMatching(/^proven in block \d+$/), '{"opened": {"id": "a"}}']);
  await post(node, await signedFor(node, '{"open":{"id":"b","title":"between"}}'));
  expect((await run("c", "last")).match(/"id": "\w"/g)).toEqual(['"id": "b"', '"id": "c"']);
  await expect(run("b", "again")).rejects.toThrow("ticket b exists");
  await expect(run("c", "again")).rejects.toThrow("with another input");
  await post(node, await signedFor(node, '{"open":{"id":"d","title":"later"}}'));
  expect((await run("a", "Müller")).split("\n")[0]).toBe(printed[0]);
  expect(await node.client.get('/v1/collections/tickets?key="a"')).toMatchObject({ entries: [{ value: author }] });
});

it("A signature over text covers every field and the chain, and its transaction runs once", async () => {
  const signed = await signedFor(node);
  const changes = [
    { operations: `${signed.operations} ` },
    { author: newKey().author },
    { nonce: "0".repeat(32) },
    { expiresAt: signed.expiresAt + 1 },
    await signedFor(old),
  ];
  for (const change of changes) expect(await post(node, { ...signed, ...change })).toContain("SIGNATURE_INVALID");
  expect(await post(node, signed, "/batch", "application/x-ndjson")).toContain('"status":"irreversible"');
  expect(await post(node, signed)).toContain("ALREADY_IN_CHAIN");
});

it("A chain with earlier rules refuses a signature over text, and names the version", async () => {
  expect(await post(old, await signedFor(old))).toContain("needs version 6 of the rules");
});

it.each([
  [{ operations: { open: {} } }, "operations: must be a string"],
  [{ operations: "" }, "operations: must be the JSON text"],
  [{ nonce: undefined }, "nonce: a signed transaction has exactly"],
  [{ open: {} }, "open: a signed transaction has exactly"],
  [{ expiresAt: "1" }, "expiresAt: must be a time"],
  [{ author: "AB".repeat(32) }, "author: must be"],
  [{ signature: "00" }, "signature: must be"],
])("A malformed signed transaction is refused with the name of its field: %j", async (change, words) => {
  expect(await post(node, { ...(await signedFor(node)), ...change })).toContain(words);
});
