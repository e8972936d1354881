/** The client asks its nodes for the uploads that a call names, and sends nothing if one is gone. */
import { expect, test } from "vitest";
import { fromUtf8 } from "../../base/bytes.ts";
import { UPLOAD_CHECK_FILES_MAX } from "../../chain/documents/records.ts";
import type { NamedFile } from "../../src/client/submit/uploadCheck.ts";
import { testDocument, testGrant } from "../../tools/sim/testDocument.ts";
import { type Handler, json, type Reply, START, VirtualNodes } from "./virtual.ts";

const HEX = "1".repeat(64);
const toFile = (root: string) => ({ root, bytes: 1 });
const toReference = (id: string) => ({ id, by: "north", body: toFile(`${id} body`), key: toFile(`${id} key`) });
const GONE = { code: "INVALID_ARGUMENT", details: { nodeCode: "DOCUMENT_MISSING" } };

/** A node's answer to the check: the roots that it lacks, or a reply that says nothing. */
type Check = RegExp | Exclude<Reply, Response> | "release 0.6.0";

function makeNodes(checks: Record<string, Check>, holders: readonly string[], keyUse?: object): VirtualNodes {
  const handle: Handler = ({ node, path, body }) => {
    const check = checks[node];
    if (path === "/v1/genesis")
      return json({ name: "chain", application: { name: "papers" }, producers: [] }, 200, { "cairn-chain": HEX });
    if (path === "/v1/query/cairn.idempotencyKey") return json({ result: keyUse ?? null, height: 1 });
    if (path !== "/v1/documents/check") return json({ error: { code: "FORBIDDEN", message: "it was sent" } }, 403);
    if (check === "release 0.6.0") return json({ error: { code: "NOT_FOUND", message: "" } }, 404);
    if (!(check instanceof RegExp)) return check;
    const { files } = JSON.parse(fromUtf8(body)!) as { files: NamedFile[] };
    expect(files.length).toBeLessThanOrEqual(UPLOAD_CHECK_FILES_MAX);
    const missing = files.filter(({ root }) => check.test(root)).map((file) => ({ ...file, holders }));
    return json({ node, missing });
  };
  return new VirtualNodes(Object.fromEntries(Object.keys(checks).map((name) => [name, handle])));
}

const findSubmission = ({ asked }: VirtualNodes) => asked.find(({ path }) => path.startsWith("/v1/transactions"));
const submit = (nodes: VirtualNodes, input: object, options = {}) =>
  nodes.run(nodes.client().for("papers").outcome({ send: input }, options));

test.each<[string, Record<string, Check>, string[]]>([
  ["its only holder lacks it", { a: /a/ }, ["a"]],
  ["its holder lacks only the body", { a: /body/ }, ["a"]],
  ["the transaction would go to a node that is no holder", { other: "release 0.6.0", a: /a/ }, ["a"]],
  ["both holders lack it, and another node is silent", { other: "hang", a: /a/, b: /a/ }, ["a", "b"]],
])("A reference is not submitted if %s", async (_, checks, holders) => {
  const nodes = makeNodes(checks, holders);
  await expect(submit(nodes, { files: [toReference("a")] })).rejects.toMatchObject(GONE);
  expect(findSubmission(nodes)).toBeUndefined();
});

test("The references and grants of tests are submitted to any chain, without a check", async () => {
  const nodes = makeNodes({ a: /./ }, ["a"]);
  const file = testDocument({ by: "north", about: "paper", to: ["south"] });
  const grant = testGrant({ document: file.id, by: "north", to: ["east"] });
  await expect(submit(nodes, { file, grant })).rejects.toThrow("it was sent");
  await expect(submit(nodes, { file: { ...file, body: toFile("real") } })).rejects.toMatchObject(GONE);
});

test.each<[string, Record<string, Check>, string[]]>([
  ["the second holder has it", { a: /a/, b: /none/ }, ["a", "b"]],
  ["a former holder has it", { a: /a/, former: /none/ }, ["a"]],
  ["the second holder is down", { a: /a/, b: "down" }, ["a", "b"]],
  ["the second holder is silent", { a: /a/, b: "hang" }, ["a", "b"]],
  ["the client does not know the second holder", { a: /a/ }, ["a", "b"]],
  ["its holder cannot be asked", { a: "release 0.6.0" }, ["a"]],
  ["its sender has no holder", { a: /a/ }, []],
])("A reference is submitted in time if %s", async (_, checks, holders) => {
  const nodes = makeNodes(checks, holders);
  await expect(submit(nodes, toReference("a"), { timeoutMs: 1_000 })).rejects.toThrow("it was sent");
});

test("A silent node does not delay a call whose upload another node has", async () => {
  const nodes = makeNodes({ a: /none/, b: "hang" }, ["a", "b"]);
  await expect(submit(nodes, toReference("a"))).rejects.toThrow("it was sent");
  expect(findSubmission(nodes)?.at).toBe(START);
});

test("The check covers grants, prepared calls, and the last of many references", async () => {
  const nodes = makeNodes({ a: /gone/ }, ["a"]);
  const grant = { document: "a", by: "north", key: toFile("gone") };
  await expect(submit(nodes, grant)).rejects.toMatchObject(GONE);
  await expect(nodes.run(nodes.client().for("papers").prepare({ send: grant }))).rejects.toMatchObject(GONE);
  const many = Array.from({ length: UPLOAD_CHECK_FILES_MAX }, (_, at) => toReference(`${at}`));
  await expect(submit(nodes, [...many, toReference("gone")])).rejects.toMatchObject(GONE);
});

test("A call whose upload is gone is submitted only if its idempotency key is used, so that it gets the first outcome", async () => {
  const signer = { publicKey: HEX, sign: () => Promise.resolve(new Uint8Array(64)) };
  const call = (method: "outcome" | "prepare", keyUse?: object) => {
    const nodes = makeNodes({ a: /a/ }, ["a"], keyUse);
    const app = nodes.client().for("papers", { signer });
    return nodes.run<unknown>(app[method]({ send: toReference("a") }, { idempotencyKey: "order 7" }));
  };
  await expect(call("outcome")).rejects.toMatchObject(GONE);
  await expect(call("prepare")).rejects.toMatchObject(GONE);
  const use = { id: HEX, height: 1, hash: HEX };
  await expect(call("outcome", use)).rejects.toThrow("it was sent");
  await expect(call("prepare", use)).resolves.toHaveProperty("bytes");
});

test("A call without a reference costs no further request", async () => {
  const nodes = makeNodes({ a: /a/ }, ["a"]);
  await expect(submit(nodes, { id: "a", root: "a" })).rejects.toThrow("it was sent");
  expect(nodes.paths()).not.toContain("POST /v1/documents/check");
});
