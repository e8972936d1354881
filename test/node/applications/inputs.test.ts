/** Unknown fields, refusals and the present time on a running node, by each way of HTTP. */
import { join } from "node:path";
import { afterAll, expect, it } from "vitest";
import { z } from "zod";
import { application, fail } from "../../../src/application/index.ts";
import { newSigner } from "../../../src/client/index.ts";
import { encodeBatch } from "../../../src/client/submit/transactionEncoding.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { type SoleNode, startSoleNode } from "../../fixtures/soleNode.ts";
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

const notes = () =>
  application("notes", {})
    .admit((names) => {
      if (names.includes("closed")) fail("CLOSED", "not today");
    })
    .operation("add", z.object({ id: z.string() }), () => undefined)
    .operation("closed", z.object({}), () => undefined)
    .query("times", z.object({}), (_, __, { time, now }) => ({ time, now }));
const root = scratchDirectory();
const lax = await startSoleNode(join(root, "lax"), notes(), undefined, 8);
const strict = await startSoleNode(join(root, "strict"), notes());
afterAll(() => Promise.all([lax.stop(), strict.stop()]));

const DIRTY = { add: { id: "a", born: "SECRET" } };
const BYTES = "application/octet-stream";

async function post({ url }: SoleNode, path: string, type: string, body: string | Uint8Array): Promise<string> {
  const request = { method: "POST", headers: { "content-type": type }, body };
  return (await fetchAsOwner(`${url}/v1/transactions${path}?wait=irreversible`, request)).text();
}

/** Answers to a transaction: as JSON and as a line of JSON, and then signed, alone, in a batch and in a stream. */
async function byEachWay(node: SoleNode, operation: object): Promise<string[]> {
  const app = node.client.for("notes", { signer: await newSigner() });
  const signed = () => app.prepare(operation);
  return [
    await post(node, "", "application/json", JSON.stringify(operation)),
    await post(node, "/batch", "application/x-ndjson", JSON.stringify(operation)),
    await post(node, "", BYTES, (await signed()).bytes),
    await post(node, "/batch", BYTES, encodeBatch([await signed()])),
    await post(node, "/stream", BYTES, encodeBatch([await signed()])),
  ];
}

it("An application refuses an unknown field and a transaction that it does not admit, by each way", async () => {
  await post(strict, "", "application/json", '{"add":{"id":"first"}}');
  const { head } = await strict.client.status();
  for (const answer of await byEachWay(strict, DIRTY)) expect(answer).toMatch(/UNKNOWN_FIELD.*born/);
  for (const answer of await byEachWay(strict, { closed: {} })) expect(answer).toMatch(/NOT_ADMITTED.*CLOSED/);
  const app = strict.client.for<ReturnType<typeof notes>>("notes");
  expect(await app.submit.closed().catch((error: unknown) => app.codeOf(error))).toBe("CLOSED");
  expect((await strict.client.status()).head).toEqual(head);
});

it("A query with an unknown field is refused", async () => {
  const asked = strict.client.for("notes").query.times({ zone: "UTC" });
  await expect(asked).rejects.toMatchObject({ details: { httpStatus: 400, nodeCode: "UNKNOWN_FIELD" } });
});

it("Under rules 8, an application has the field left out of JSON, and warns of it in every answer", async () => {
  const kept: boolean[] = [];
  const repeatable = JSON.stringify({ ...DIRTY, nonce: "0".repeat(32), expiresAt: Date.now() + 50_000 });
  for (const answer of [...(await byEachWay(lax, DIRTY)), await post(lax, "", "application/json", repeatable)]) {
    const { id, warning } = JSON.parse(answer);
    const isKept = JSON.stringify(await lax.client.transaction(id)).includes("SECRET");
    expect(warning).toMatch(isKept ? /"born".*keeps it for ever/ : /"born".*left it out/);
    kept.push(isKept);
  }
  expect(kept).toEqual([false, false, true, true, true, true]);
  const warnings: string[] = [];
  const app = lax.client.for<ReturnType<typeof notes>>("notes", { onWarning: (warning) => warnings.push(warning) });
  expect([(await app.submit.add(DIRTY.add)).warning]).toEqual(warnings);
  expect(warnings).toEqual([expect.stringContaining("born")]);
});

it("The refusal of a large transaction names the limit, the setting and the remedy", async () => {
  for (const size of [70_000, 2_000_000]) {
    const body = JSON.stringify({ add: { id: "a".repeat(size) } });
    const answer = await post(lax, "", "application/json", body);
    for (const words of ["65536", "production.transactionBytes", "hashes"]) expect(answer).toContain(words);
  }
});

it("The present time of queries goes on while the chain makes no block", async () => {
  const { query } = lax.client.for<ReturnType<typeof notes>>("notes");
  const first = await query.times();
  await expect.poll(async () => (await query.times()).now).toBeGreaterThan(first.now);
  expect((await query.times()).time).toBe(first.time);
});
