/** Clients and commands repeat keyed calls at a running node. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { toHex } from "../../../base/bytes.ts";
import { computeTransactionId } from "../../../chain/block/transaction.ts";
import * as v1 from "../../../src/accounts/v1/index.ts";
import { application, fail } from "../../../src/application/index.ts";
import { CairnClient, newSigner } from "../../../src/client/index.ts";
import { parseBinaryBatch } from "../../../src/http/json/batchParser.ts";
import { readNodeKey } from "../../../src/keys.ts";
import { payments } from "../../application/payments.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { startSoleNode } from "../../fixtures/soleNode.ts";

const root = scratchDirectory();
await answerOf(["keys", "generate", "ann.key"], root);
const [ann, bob] = [readNodeKey(join(root, "ann.key")).value, await newSigner()];
const organisations = { north: { title: "North", admins: { ann: ann.publicKey, bob: bob.publicKey } } };
const node = await startSoleNode(join(root, "node"), payments, { organisations });
afterAll(() => node.stop());

type Fetch = (url: string, init: RequestInit) => Promise<Response>;
/** Makes a new client, as after a start of the program. */
const connect = (signer = ann, through?: Fetch) =>
  new CairnClient(node.url, { platform: { fetch: through } }).for(payments, { signer });
const countPaid = (to: string) => connect().query.paid({ to });
const answerError = (status: number, code: string) => Response.json({ error: { code, message: code } }, { status });

test("Programs that make the same keyed calls at once all get the outcomes of single executions", async () => {
  const payAll = (app) =>
    Promise.all(Array.from({ length: 50 }, (_, i) => app.submit.pay({ to: "all" }, { idempotencyKey: `all ${i}` })));
  const [first, second] = await Promise.all([payAll(connect()), payAll(connect())]);
  expect(second).toEqual(first);
  expect(new Set(first.map(({ result }) => result)).size).toBe(50);
  expect(await countPaid("all")).toBe(50);
});

test("The same key with another input is an error that names the first transaction", async () => {
  const { id, height } = await connect().submit.pay({ to: "one" }, { idempotencyKey: "conflict" });
  await expect(connect().submit.pay({ to: "two" }, { idempotencyKey: "conflict" })).rejects.toMatchObject({
    code: "NOT_DONE",
    message: expect.stringContaining(id),
    details: { applicationCode: "IDEMPOTENCY_KEY_CONFLICT", usedBy: { id, height } },
  });
});

test("Lists of operations, prepared transactions and batches are repeated with their own results", async () => {
  const pay = { pay: { to: "list" } };
  for (const _ of ["first", "again"]) {
    const app = connect();
    expect((await app.outcome([pay], { idempotencyKey: "one" })).receipt.result).toEqual([1]);
    expect((await app.outcome({ operations: [pay, pay] }, { idempotencyKey: "two" })).receipt.result).toEqual([2, 3]);
    const prepare = (idempotencyKey: string) => app.prepare(pay, { idempotencyKey });
    expect((await node.client.submit(await prepare("prepared"))).receipt.result).toBe(4);
    expect(await node.client.submitMany([await prepare("batch")])).toMatchObject([{ receipt: { result: 5 } }]);
  }
});

test("A repeated request still says that it waits", async () => {
  const refund = () => connect().submit.refund({ to: "refund" }, { idempotencyKey: "refund" });
  const first = await refund();
  expect(first.waiting).toHaveLength(1);
  expect(await refund()).toEqual(first);
});

test("A repeated request that has been approved since is done, with the operation's result", async () => {
  const refund = () => connect().submit.refund({ to: "approved" }, { idempotencyKey: "approved" });
  const { waiting, ...first } = await refund();
  const { result } = await connect(bob).submit.approve({ request: waiting[0].request });
  expect(result).toMatchObject({ status: "executed" });
  expect(await refund()).toEqual({ ...first, result });
  const words = ["call", "refund", '{"to":"approved"}', "--idempotency-key", "approved", "--key", "ann.key"];
  expect(JSON.stringify(await answerOf([...words, "--url", node.url], root))).toContain("refund was executed");
});

test.each(["stored", undefined])(
  "The stored bytes of a request with the key %s are done once it is approved",
  async (key) => {
    const prepared = await connect().prepare({ refund: { to: `${key}` } }, { idempotencyKey: key });
    const first = await node.client.submit(prepared);
    expect(await node.client.submit(prepared)).toEqual(first);
    const { result } = await connect(bob).submit.approve({ request: first.waiting[0].request });
    for (const again of [await node.client.submit(prepared), ...(await node.client.submitMany([prepared]))]) {
      expect(again).toMatchObject({ id: first.id, receipt: { result } });
      expect(again).not.toHaveProperty("waiting");
    }
  },
);

test.each([
  [undefined, "irreversible", 0],
  ["behind", "irreversible", -90_000],
  [undefined, "included", 90_000],
])(
  "A request with the key %s is done also at a node that only later gets its block, and calls it %s (the client's clock: %i ms off)",
  async (idempotencyKey, wait, shiftMs) => {
    const prepared = await connect().prepare({ refund: { to: `${idempotencyKey} ${wait}` } }, { idempotencyKey });
    const { waiting } = await node.client.submit(JSON.parse(JSON.stringify(prepared)));
    const { result } = await connect(bob).submit.approve({ request: waiting[0].request });
    const behind = changeReplies((reply) => ({ ...reply, status: wait }));
    const client = new CairnClient(node.url, { platform: { fetch: behind, now: () => Date.now() + shiftMs } });
    const how = { wait, timeoutMs: 600_000 };
    // Only the stored copy was sent, so the prepared object looks like a first submission.
    for (const again of [await client.submit(prepared, how), ...(await client.submitMany([prepared], how))]) {
      expect(again).toMatchObject({ id: prepared.id, status: wait, receipt: { result } });
      expect(again).not.toHaveProperty("waiting");
    }
  },
);

test("A repetition of an approved request is done although its own first answer is lost", async () => {
  const { bytes } = await connect().prepare({ refund: { to: "lost again" } });
  const { waiting } = await node.client.submit(bytes);
  const { result } = await connect(bob).submit.approve({ request: waiting[0].request });
  let sent = 0;
  const lossy: Fetch = (url, init) => (sent++ === 0 ? Promise.reject(new TypeError("lost")) : fetch(url, init));
  const again = await new CairnClient(node.url, { platform: { fetch: lossy } }).submit(bytes);
  expect([again.waiting, again.receipt.result]).toEqual([undefined, result]);
});

test.each([
  ["a node's error", () => answerError(403, "FORBIDDEN")],
  ["its own page", () => new Response("<h1>Forbidden</h1>", { status: 403 })],
])("A repeated request is not said to wait if a proxy refuses queries with %s", async (to, refuse) => {
  const { bytes } = await connect().prepare({ refund: { to } });
  const client = new CairnClient(node.url, { platform: { fetch: changeReplies((reply) => reply, refuse) } });
  const { id } = await node.client.submit(bytes);
  await expect(client.submit(bytes)).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN", details: { id } });
});

test("A request of version 1 of accounts waits, whatever the application's own query requestStatus answers", async () => {
  let answer: (() => unknown) | undefined;
  const old = application("old", {})
    .use(v1.accounts())
    .operation("refund", z.object({}), v1.approvedBy(2, "admin"), () => undefined)
    .query("requestStatus", z.object({ request: z.string() }), () => answer?.());
  const other = await startSoleNode(join(root, "old"), old, { organisations });
  onTestFinished(other.stop);
  for (answer of [() => fail("NOT_FOUND", "no"), () => ({ status: "open" }), () => ({ status: "executed" })]) {
    const { bytes } = await other.client.for(old, { signer: ann }).prepare({ refund: {} });
    await other.client.submit(bytes);
    const outcome = await other.client.submit(bytes);
    expect(outcome).toMatchObject({ status: "irreversible", waiting: [{ operation: "refund" }] });
    expect(outcome).not.toHaveProperty("warning");
  }
});

test.each([
  ["withdrawn", ann, "withdrawApproval"],
  ["declined", bob, "decline"],
])("A repeated request that has been %s since is not done, and says why", async (status, signer, operation) => {
  const [input, key] = [{ to: status }, { idempotencyKey: status }];
  const [{ request }] = (await connect().submit.refund(input, key)).waiting;
  await connect(signer).submit[operation]({ request });
  await expect(connect().submit.refund(input, key)).rejects.toMatchObject({
    code: "NOT_DONE",
    details: { applicationCode: `REQUEST_${status.toUpperCase()}` },
  });
  expect(await connect().outcome({ refund: input }, key)).toMatchObject({
    waiting: [{ request }],
    ended: [{ status, request, operation: "refund" }],
  });
});

test("A repetition needs neither a new block nor an old one, also after its approval", async () => {
  const asked: string[] = [];
  const noting: Fetch = (url, init) => (asked.push(new URL(url).pathname), fetch(url, init));
  const refund = (through?: Fetch) =>
    connect(ann, through).submit.refund({ to: "blockless" }, { idempotencyKey: "blockless" });
  const { waiting, ...first } = await refund();
  const { result, height } = await connect(bob).submit.approve({ request: waiting[0].request });
  expect(await refund(noting)).toEqual({ ...first, result });
  expect(asked.filter((path) => /transactions|blocks/.test(path))).toEqual(["/v1/transactions/batch"]);
  expect((await node.client.blocks(height + 1, 100)).blocks.flatMap(({ transactions }) => transactions)).toEqual([]);
});

test("An attempt from before a reported failure never runs, and a later one does, also from an idle client", async () => {
  const [input, key] = [{ to: "reopened" }, { idempotencyKey: "reopened" }];
  let skippedMs = 0;
  const idle = new CairnClient(node.url, { platform: { now: () => Date.now() + skippedMs } }).for(payments, {
    signer: ann,
  });
  const held = await idle.prepare({ pay: input }, key);
  await connect().submit.close({ to: "reopened", isClosed: true });
  await expect(connect().submit.pay(input, key)).rejects.toMatchObject({ details: { applicationCode: "CLOSED" } });
  await connect().submit.close({ to: "reopened", isClosed: false });
  expect(await node.client.submit(held)).toMatchObject({ status: "rejected", applicationCode: "CLOSED" });
  expect(await countPaid("reopened")).toBe(0);
  skippedMs = 1_000;
  expect((await idle.submit.pay(input, key)).result).toBe(1);
});

test("A call whose receipt its node lacks gets its result or its failure from the state", async () => {
  const withoutReceipt = () => changeReplies(({ id, height, index }) => ({ id, status: "inChain", height, index }));
  const pay = (to: string) => connect(ann, withoutReceipt()).submit.pay({ to }, { idempotencyKey: `bare ${to}` });
  await connect().submit.close({ to: "closed", isClosed: true });
  expect(await pay("open")).toMatchObject({ result: 1 });
  await expect(pay("closed")).rejects.toMatchObject({ code: "NOT_DONE", details: { applicationCode: "CLOSED" } });
});

test("A repetition gets the first outcome although the node refuses its account by now", async () => {
  const [admin, clerk] = [connect(), await newSigner()];
  await admin.submit.addAccount({ name: "carl", roles: ["clerk"], key: clerk.publicKey });
  const pay = (to: string, idempotencyKey: string) => connect(clerk).submit.pay({ to }, { idempotencyKey });
  const first = await pay("role", "role");
  await admin.submit.setRoles({ account: "north/carl", roles: [] });
  expect(await pay("role", "role")).toEqual(first);
  await expect(pay("other", "role")).rejects.toMatchObject({ details: { usedBy: { id: first.id } } });
  await expect(pay("role", "other")).rejects.toMatchObject({ details: { applicationCode: "NO_RIGHT" } });
});

test("A repetition is not reported as failed when no node tells of the first transaction", async () => {
  const pay = (through?: Fetch) => connect(ann, through).submit.pay({ to: "mute" }, { idempotencyKey: "mute" });
  await pay();
  let hasSubmitted = false;
  const mute: Fetch = async (url, init) => {
    hasSubmitted ||= url.includes("/transactions/batch");
    return hasSubmitted && url.includes("/query") ? answerError(403, "FORBIDDEN") : fetch(url, init);
  };
  await expect(pay(mute)).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
});

/** Changes what the node says of each submitted transaction. `query` may answer the queries that follow. */
function changeReplies(change: (reply) => object, query?: (url: string) => Response | undefined): Fetch {
  let hasSubmitted = false;
  return async (url, init) => {
    if (hasSubmitted && url.includes("/query")) return query?.(url) ?? fetch(url, init);
    if (!url.includes("/transactions/batch")) return fetch(url, init);
    hasSubmitted = true;
    return Response.json(change(await (await fetch(url, init)).json()));
  };
}
const refuseAccount = ({ id }) => ({ id, status: "invalid", error: { code: "NOT_ADMITTED", message: "NO_RIGHT: no" } });

test("A repetition is not reported as failed by a node that lacks the first transaction", async () => {
  const pay = (app) => app.submit.pay({ to: "lag" }, { idempotencyKey: "lag", timeoutMs: 60_000 });
  await pay(connect());
  let skippedMs = 0;
  const cutOff = (url: string) => {
    if (!url.includes("linearizable=true")) return Response.json({ result: null, height: 0 });
    // The client asks again until its deadline.
    skippedMs += 30_000;
    return answerError(503, "NO_QUORUM");
  };
  const platform = { fetch: changeReplies(refuseAccount, cutOff), now: () => Date.now() + skippedMs };
  const lagging = new CairnClient(node.url, { platform }).for(payments, { signer: ann });
  await expect(pay(lagging)).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
});

test("A refused repetition is not reported as failed when the query of its key is refused, too", async () => {
  const pay = (through?: Fetch) => connect(ann, through).submit.pay({ to: "shut" }, { idempotencyKey: "shut" });
  await pay();
  const shut = changeReplies(refuseAccount, () => answerError(401, "UNAUTHORIZED"));
  await expect(pay(shut)).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
});

test("The keyed calls of a batch keep their outcomes when another one waits until the caller gives up", async () => {
  const prepare = (to: string) => connect().prepare({ pay: { to } }, { idempotencyKey: "early" });
  const { id } = await node.client.submit(await prepare("early"));
  const giveUp = new AbortController();
  const batch = [await prepare("early"), await prepare("other"), await connect().prepare({ pay: { to: "slow" } })];
  let rounds = 0;
  const holdLast: Fetch = async (url, init) => {
    const answer = await fetch(url, init);
    if (!url.includes("/transactions/batch")) return answer;
    if (++rounds === 6) giveUp.abort();
    const lines = (await answer.text()).trim().split("\n");
    return new Response(`${lines.with(-1, JSON.stringify({ id: batch[2].id, status: "pending" })).join("\n")}\n`);
  };
  const client = new CairnClient(node.url, { platform: { fetch: holdLast } });
  expect(await client.submitMany(batch, { signal: giveUp.signal })).toMatchObject([
    { status: "irreversible", id },
    { status: "invalid", usedBy: { id } },
    { status: "unknown" },
  ]);
});

test("A call without a key whose receipt no node has is not reported as done", async () => {
  const withoutReceipt = changeReplies(({ id, height, index }) => ({ id, status: "inChain", height, index }));
  await expect(connect(ann, withoutReceipt).submit.pay({ to: "bare" })).rejects.toMatchObject({
    code: "OUTCOME_UNKNOWN",
  });
});

test.each([
  ["after a lost answer", refuseAccount],
  ["after a node has accepted it", ({ id }) => ({ id, status: "pending", refusal: refuseAccount({ id }).error })],
])("A repetition that is refused %s gets the first outcome without waiting for its expiry", async (_, refuse) => {
  const options = { idempotencyKey: "lost", timeoutMs: 20_000, onRefusal: () => undefined };
  const first = await connect().submit.pay({ to: "lost" }, options);
  let submissions = 0;
  const breaking: Fetch = async (url, init) => {
    if (!url.includes("/transactions/batch")) return fetch(url, init);
    if (submissions++ === 0) throw new TypeError("fetch failed");
    const [bytes] = parseBinaryBatch(Buffer.from(init.body as Uint8Array));
    return Response.json(refuse({ id: toHex(computeTransactionId(bytes as Uint8Array)) }));
  };
  expect(await connect(ann, breaking).submit.pay({ to: "lost" }, options)).toEqual(first);
  expect(submissions).toBe(2);
});

test("A repetition that a node has accepted, and then refuses for its key, is not reported as refused", async () => {
  const onRefusal = vi.fn();
  const pay = (through?: Fetch) =>
    connect(ann, through).submit.pay({ to: "raced" }, { idempotencyKey: "raced", onRefusal });
  const first = await pay();
  expect(await pay(changeReplies(({ id, error }) => ({ id, status: "pending", refusal: error })))).toEqual(first);
  expect(onRefusal).not.toHaveBeenCalled();
});

test("prepare and cairn call end at their deadlines while the signer does not answer", async () => {
  const app = connect({ publicKey: ann.publicKey, sign: () => new Promise(() => undefined) } as never);
  const pay = { pay: { to: "silent" } };
  await expect(app.prepare(pay, { timeoutMs: 500 })).rejects.toMatchObject({ code: "TIMEOUT" });
  await expect(app.prepare(pay, { signal: AbortSignal.timeout(50) })).rejects.toMatchObject({ code: "ABORTED" });
  const flags = ["--url", node.url, "--key", ann.publicKey, "--signer", "exec sleep 600", "--timeout", "0"];
  expect(await answerOf(["call", "pay", '{"to":"silent"}', ...flags], root)).toMatchObject({
    status: 3,
    err: expect.stringContaining("waited for its signer"),
  });
});

test("A key that cannot protect a call is refused before anything is sent", async () => {
  const plain = application("plain", {}).operation("work", z.object({}), () => undefined);
  const other = await startSoleNode(join(root, "plain"), plain);
  onTestFinished(other.stop);
  const sent: string[] = [];
  const noting: Fetch = (url, init) => (url.includes("/transactions") && sent.push(url), fetch(url, init));
  const client = new CairnClient(other.url, { platform: { fetch: noting } });
  const [app, key, put] = [
    client.for(plain, { signer: ann }),
    { idempotencyKey: "a" },
    { put: { key: "a", value: "" } },
  ];
  const refusals = [
    [() => app.submit.work({}, "order 7"), /must be an object/],
    [() => app.submit.work({}, 7), /must be an object/],
    [() => app.submit.work({}, { headers: { "Idempotency-Key": "a" } }), /^headers: a call has no such option/],
    [() => app.prepare({ work: {} }, { key: "a" }), /^key: a call has no such option/],
    [() => app.outcome({ work: {} }, { signer: bob }), /^signer: a call has no such option/],
    [() => client.for(plain, { signer: ann, ...key }).submit.work({}), /no effect here/],
    [async () => new CairnClient(other.url, key), /no effect here/],
    [() => app.query.any({}, key), /no effect here/],
    [() => client.for(plain).submit.work({}, key), /has to be signed/],
    [() => client.for("kv", { signer: ann }).outcome(put, key), /built-in application has none/],
    [() => client.submit(put, key), /client\.for/],
    [() => client.submitMany([put], key), /client\.for/],
    [async () => client.prepare(put, key), /client\.for/],
    [() => app.submit.work({}, { idempotency_key: "a" }), /spelled idempotencyKey/],
    ...["", 7, null].map((idempotencyKey) => [() => app.submit.work({}, { idempotencyKey }), /a string of 1 to 255/]),
  ];
  for (const [call, message] of refusals)
    await expect(call()).rejects.toMatchObject({ code: "INVALID_ARGUMENT", message: expect.stringMatching(message) });
  expect(sent).toEqual([]);
  const [first, again] = [await app.submit.work({}, key), await app.submit.work({}, key)];
  expect(again).toEqual(first);
  expect(await Promise.all([{}, {}].map(app.submit.work))).toHaveLength(2);
});

test("cairn call prints the first outcome again, and fails for another input", async () => {
  const flags = ["--url", node.url, "--key", "ann.key"];
  const call = (to: string, ...more: string[]) =>
    answerOf(["call", "pay", JSON.stringify({ to }), ...flags, "--idempotency-key", "command", ...more], root);
  expect((await call("command", "--dry-run")).out).toContain("it would succeed with 1");
  const first = await call("command");
  expect(first).toMatchObject({ status: 0, out: expect.stringMatching(/irreversible at height/) });
  expect(await call("command")).toEqual(first);
  expect((await call("command", "--dry-run")).out).toContain("already done by transaction");
  expect(await call("other")).toMatchObject({ status: 1, out: expect.stringContaining("IDEMPOTENCY_KEY_CONFLICT") });
  writeFileSync(join(root, "lines.jsonl"), '[{"pay":{"to":"command"}},{"cairn.idempotencyKey":"line"}]\n'.repeat(2));
  expect((await answerOf(["tx", "submit", "lines.jsonl", ...flags], root)).status).toBe(0);
  expect(await countPaid("command")).toBe(2);
});

test("The OpenAPI document has the key as an element of a list", async () => {
  expect(JSON.stringify(await node.client.get("/openapi.json"))).toContain('"required":["cairn.idempotencyKey"]');
});
