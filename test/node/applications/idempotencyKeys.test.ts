/** Clients and commands repeat keyed calls at a running node. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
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
import { fetchAsOwner } from "../../../tools/network/fetchAsOwner.ts";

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

test.each([
  ["says that it waits", "its block was made during the call", {}],
  ["says that it waits", "its block was begun before the call", { leadMs: 0 }],
  ["says that it waits", "the client's clock is ahead", { leadMs: 0, shiftMs: 600_000 }],
  ["says that it waits", "the client's clock is behind", { leadMs: 0, shiftMs: -600_000 }],
  ["says that it waits", "its first answer is lost", { isLost: true }],
  ["is done", "the chain's time is ahead of the producers' clocks", { leadMs: 600_000 }],
  ["is done", "the node knew its bytes at once, whatever its clock says", { status: "inChain", leadMs: 0 }],
  ["is done", "a node of release 0.7.0 knew its bytes", { status: "inChain" }],
])("A request that is approved during its submission %s if %s", async (told, to, situation) => {
  const { shiftMs = 0, status = "irreversible", leadMs, isLost } = situation;
  const { bytes } = await connect().prepare({ refund: { to } });
  let isApproved = false;
  const approveFirst: Fetch = async (url, init) => {
    const receivedAt = leadMs === undefined ? undefined : Date.now() - leadMs;
    const answer = await fetch(url, init);
    if (isApproved || !url.includes("/transactions/batch")) return answer;
    const reply = await answer.json();
    await connect(bob).submit.approve({ request: reply.receipt.result.request });
    isApproved = true;
    return isLost ? Promise.reject(new TypeError("lost")) : Response.json({ receivedAt, ...reply, status });
  };
  const client = new CairnClient(node.url, { platform: { fetch: approveFirst, now: () => Date.now() + shiftMs } });
  const { waiting, receipt, warning } = await client.submit(bytes);
  expect(warning).toBeUndefined();
  expect([waiting?.length, receipt.result.status]).toEqual(
    told === "is done" ? [undefined, "executed"] : [1, "waiting"],
  );
  expect(await countPaid(to)).toBe(1);
});

test("A repetition of an approved request is done although its own first answer is lost", async () => {
  const { bytes } = await connect().prepare({ refund: { to: "lost again" } });
  const { waiting } = await node.client.submit(bytes);
  const { result } = await connect(bob).submit.approve({ request: waiting[0].request });
  let sent = 0;
  const lossy: Fetch = (url, init) => (sent++ === 0 ? Promise.reject(new TypeError("lost")) : fetch(url, init));
  const again = await new CairnClient(node.url, { platform: { fetch: lossy } }).submit(bytes);
  expect([again.waiting, again.receipt.result]).toEqual([undefined, result]);
});

test("The first submission of a stored request needs no read", async () => {
  const reads: string[] = [];
  const noting: Fetch = (url, init) => (url.includes("/batch") || reads.push(url), fetch(url, init));
  const client = new CairnClient(node.url, { platform: { fetch: noting } });
  for (let i = 0; i < 20; i++) {
    const { bytes } = await connect().prepare({ refund: { to: `stored ${i}` } });
    expect((await client.submit(bytes)).waiting).toHaveLength(1);
  }
  expect(reads).toEqual([]);
});

test.each([
  ["a node's error", () => answerError(403, "FORBIDDEN")],
  ["its own page", () => new Response("<h1>Forbidden</h1>", { status: 403 })],
])("A repeated request keeps its outcome, with a warning, if a proxy refuses queries with %s", async (to, refuse) => {
  const { bytes } = await connect().prepare({ refund: { to } });
  const client = new CairnClient(node.url, { platform: { fetch: changeReplies((reply) => reply, refuse) } });
  const first = await client.submit(bytes);
  expect(first).not.toHaveProperty("warning");
  expect(await client.submit(bytes)).toEqual({ ...first, warning: expect.stringContaining("may have ended") });
});

test("While no node can tell whether a request still waits, each submission keeps its outcome, with a warning", async () => {
  const prepare = () => connect().prepare({ refund: { to: "no quorum" } }, { idempotencyKey: "no quorum" });
  const [first, second] = [await prepare(), await prepare()];
  const cutOff = changeReplies(
    (reply) => ({ receivedAt: Date.now(), ...reply }),
    (url) => (url.includes("linearizable=true") ? answerError(503, "NO_QUORUM") : undefined),
  );
  for (const { bytes } of [first, first, second])
    expect(await new CairnClient(node.url, { platform: { fetch: cutOff } }).submit(bytes)).toMatchObject({
      status: "irreversible",
      id: first.id,
      waiting: [{ operation: "refund" }],
      warning: expect.stringContaining("may have ended"),
    });
});

test.each(["ending gone", undefined])(
  "The stored bytes of a request with the key %s are done without a receipt if no node has the block that has run it",
  async (idempotencyKey) => {
    const call = {
      refund: { to: `gone with ${idempotencyKey}` },
      nonce: "01".repeat(16),
      expiresAt: Date.now() + 25_000,
    };
    const { bytes } = await connect().prepare(call, { idempotencyKey });
    const { id, height, index, waiting } = await node.client.submit(bytes);
    await connect(bob).submit.approve({ request: waiting[0].request });
    const gone: Fetch = async (url, init) =>
      url.includes("/transactions?") ? answerError(410, "BLOCKS_GONE") : fetch(url, init);
    const client = new CairnClient(node.url, { platform: { fetch: gone } });
    const done = { status: "irreversible", id, height, index, warning: expect.stringMatching(/^already done/) };
    expect([await client.submit(bytes), ...(await client.submitMany([bytes]))]).toEqual([done, done]);
    expect(await connect(ann, gone).outcome(call, { idempotencyKey })).toEqual(done);
  },
);

/** Connects to the node under two names. `change` can answer in its place, and is told whether it is the first name. */
function connectTwice(change: (url: string, isFirst: boolean, init: RequestInit) => Promise<Response> | undefined) {
  const through: Fetch = (url, init) =>
    change(url, url.startsWith("http://first"), init) ?? fetchAsOwner(url.replace(/^http:..\w+/, node.url), init);
  return new CairnClient(["http://first", "http://second"], { platform: { fetch: through } });
}

test("A repeated request gets its result from another node if the first one has pruned the block that has run it", async () => {
  const { bytes } = await connect().prepare({ refund: { to: "empty page" } });
  const { waiting } = await node.client.submit(bytes);
  const { result } = await connect(bob).submit.approve({ request: waiting[0].request });
  const empty = async () => Response.json({ transactions: [], looked: null, next: null });
  const client = connectTwice((url, isFirst) => (isFirst && url.includes("/transactions?") ? empty() : undefined));
  expect(await client.submit(bytes)).toMatchObject({ receipt: { result } });
  const refusing = connectTwice((url, isFirst) => {
    if (!url.includes("/transactions?")) return undefined;
    return isFirst ? empty() : Promise.resolve(answerError(403, "FORBIDDEN"));
  });
  expect(await refusing.submit(bytes)).toMatchObject({ warning: expect.stringContaining("no node has told") });
});

test("A repeated request waits although one node has pruned its block, and the lookup at the other hangs", async () => {
  const refund = (app) => app.submit.refund({ to: "hangs" }, { idempotencyKey: "hangs", timeoutMs: 6_000 });
  const { id, waiting } = await refund(connect());
  const client = connectTwice((url, isFirst, { signal }) => {
    if (!url.endsWith(id)) return undefined;
    if (isFirst) return Promise.resolve(answerError(410, "BLOCKS_GONE"));
    return once(signal, "abort").then(() => Promise.reject(new Error("aborted")));
  });
  expect(await refund(client.for(payments, { signer: ann }))).toMatchObject({ id, waiting });
});

test("A repetition gets its result from a node that answers only after half of the time limit", async () => {
  const pay = (app) => app.submit.pay({ to: "returns" }, { idempotencyKey: "returns", timeoutMs: 600_000 });
  const first = await pay(connect());
  const [halfTime, question] = [Promise.withResolvers(), Promise.withResolvers()];
  const slow: Fetch = async (url, init) => {
    if (url.includes("accountOfKey")) question.resolve();
    if (url.endsWith(first.id)) await (halfTime.resolve(), question.promise);
    return fetch(url, init);
  };
  const sleep = (ms: number, signal?: AbortSignal) =>
    Math.round(ms / 100_000) === 3 ? halfTime.promise : delay(ms, undefined, { signal }).catch(() => undefined);
  const client = new CairnClient(node.url, { platform: { fetch: slow, sleep } });
  expect(await pay(client.for(payments, { signer: ann }))).toEqual(first);
});

test("Many repetitions at once all get their results, although the node serves few searches at a time", async () => {
  const refundAll = (app) =>
    Promise.all(
      Array.from({ length: 20 }, (_, i) => app.submit.refund({ to: `${i}` }, { idempotencyKey: `many ${i}` })),
    );
  const approver = connect(bob);
  await Promise.all(
    (await refundAll(connect())).map(({ waiting }) => approver.submit.approve({ request: waiting[0].request })),
  );
  const attempts = new Map<string, number>();
  let [searches, mostSearches] = [0, 0];
  const busy: Fetch = async (url, init) => {
    if (!url.includes("/transactions?")) return fetch(url, init);
    attempts.set(url, (attempts.get(url) ?? 0) + 1);
    mostSearches = Math.max(mostSearches, ++searches);
    await delay(50);
    searches--;
    return attempts.get(url) < 3 ? answerError(503, "BUSY") : fetch(url, init);
  };
  const outcomes = await refundAll(connect(ann, busy));
  expect(outcomes.map(({ result }) => result.status)).toEqual(Array(20).fill("executed"));
  expect(mostSearches).toBeLessThanOrEqual(8);
});

test("A transaction with two requests names the one that waits if no node has the block that has run the other", async () => {
  const { bytes } = await connect().prepare([{ refund: { to: "one of two" } }, { refund: { to: "two of two" } }]);
  const { receipt: _, waiting, ...place } = await node.client.submit(bytes);
  await connect(bob).submit.approve({ request: waiting[0].request });
  const gone: Fetch = async (url, init) =>
    url.includes("/transactions?") ? answerError(410, "BLOCKS_GONE") : fetch(url, init);
  const again = await new CairnClient(node.url, { platform: { fetch: gone } }).submit(bytes);
  expect(again).toEqual({ ...place, waiting: [waiting[1]] });
});

test("A first submission of a request does not wait for its deadline if its node is gone afterwards", async () => {
  let queries = 0;
  const gone = changeReplies(
    (reply) => ({ receivedAt: Date.now(), ...reply }),
    () => (queries++, new Response("Bad Gateway", { status: 502 })),
  );
  const prepared = await connect().prepare({ refund: { to: "last answer" } });
  const outcome = await new CairnClient(node.url, { platform: { fetch: gone } }).submit(prepared, { timeoutMs: 9_000 });
  expect([outcome.waiting.length, outcome.warning, queries]).toEqual([1, expect.stringContaining("may have ended"), 2]);
});

test("A first submission of a request does not wait for its deadline if its node freezes afterwards", async () => {
  let [isFrozen, skippedMs] = [false, 0];
  const freezing: Fetch = async (url, init) => {
    if (isFrozen) return once(init.signal, "abort").then(() => Promise.reject(new Error("aborted")));
    const reply = await (await fetch(url, init)).json();
    isFrozen = true;
    return Response.json({ receivedAt: Date.now(), ...reply });
  };
  const sleep = async (ms: number, signal?: AbortSignal) => {
    if (isFrozen) skippedMs += ms;
    else await delay(ms, undefined, { signal }).catch(() => undefined);
  };
  const platform = { fetch: freezing, now: () => Date.now() + skippedMs, sleep };
  const prepared = await connect().prepare({ refund: { to: "frozen" } });
  const { waiting, warning } = await new CairnClient(node.url, { platform }).submit(prepared);
  expect([waiting.length, warning]).toEqual([1, expect.stringContaining("may have ended")]);
  expect(skippedMs).toBeLessThanOrEqual(10_000);
});

test.each([
  ["this release", {}],
  ["release 0.7.0", { receivedAt: undefined }],
])("A first submission that was pending keeps its outcome if a node of %s answers no query", async (to, told) => {
  const slow = changeReplies(
    (reply) => (reply.status === "inChain" ? { ...reply, ...told } : { id: reply.id, status: "pending" }),
    () => new Response("Bad Gateway", { status: 502 }),
  );
  const client = new CairnClient(node.url, { platform: { fetch: slow } });
  const { waiting, warning } = await client.submit(await connect().prepare({ refund: { to } }), { timeoutMs: 10_000 });
  expect([waiting.length, warning]).toEqual([1, expect.stringContaining("may have ended")]);
});

test("A pause that a proxy asks of the question about a request holds up no later submission", async () => {
  const limited = changeReplies(
    (reply) => ({ receivedAt: Date.now(), ...reply }),
    () => new Response("Too many reads", { status: 429, headers: { "retry-after": "3600" } }),
  );
  const client = new CairnClient(node.url, { platform: { fetch: limited } });
  const request = await connect().prepare({ refund: { to: "limited" } });
  expect((await client.submit(request, { timeoutMs: 3_000 })).warning).toContain("may have ended");
  const later = await client.submit(await connect().prepare({ pay: { to: "limited" } }), { timeoutMs: 10_000 });
  expect(later.status).toBe("irreversible");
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

test("A repeated request gets its result on a recovered chain, whose application counts other heights", async () => {
  const recovered: Fetch = async (url, init) => {
    const answer = await fetch(url, init);
    if (!/genesis|requestStatus/.test(url)) return answer;
    const json = await answer.json();
    if (url.includes("genesis")) json.continues = { chainId: "a".repeat(64), applicationHeight: 1_000 };
    else json.result.endHeight += 1_000;
    return Response.json(json, { headers: { "cairn-chain": answer.headers.get("cairn-chain") } });
  };
  const refund = () => connect(ann, recovered).submit.refund({ to: "later" }, { idempotencyKey: "later" });
  const { result } = await connect(bob).submit.approve({ request: (await refund()).waiting[0].request });
  expect(await refund()).toMatchObject({ result });
});

test("A repeated request that has been withdrawn since is not done, and says why", async () => {
  const app = node.client.for(payments, { signer: ann, onWarning: () => undefined });
  const refund = () => app.submit.refund({ to: "withdrawn" }, { idempotencyKey: "withdrawn" });
  const first = await refund();
  await app.submit.withdrawApproval({ request: first.waiting[0].request });
  expect(await refund()).toEqual({ ...first, warning: expect.stringContaining("its request was withdrawn") });
});

test("A repeated request whose receipt no node has is done only when it has stopped waiting", async () => {
  const bare: Fetch = async (url, init) =>
    /transactions\/\w{64}$/.test(url) ? answerError(404, "TRANSACTION_NOT_FOUND") : fetch(url, init);
  const refund = (through?: Fetch, idempotencyKey = "gone") =>
    connect(ann, through).submit.refund({ to: "gone" }, { idempotencyKey });
  const { id, waiting } = await refund();
  expect(await refund(bare)).toMatchObject({ id, waiting, result: { status: "waiting" } });
  const joined = await refund(undefined, "joined");
  expect(await refund(bare, "joined")).toMatchObject({ id: joined.id, waiting });
  await connect(bob).submit.approve({ request: waiting[0].request });
  await expect(refund(bare)).rejects.toMatchObject({ code: "ALREADY_DONE" });
});

test("A repetition gets the first outcome although the node refuses its account by now", async () => {
  const [admin, clerk] = [connect(), await newSigner()];
  await admin.submit.addAccount({ name: "carl", roles: ["clerk"], key: clerk.publicKey });
  const pay = (to: string, idempotencyKey: string) => connect(clerk).submit.pay({ to }, { idempotencyKey });
  const first = await pay("role", "role");
  await admin.submit.setRoles({ account: "north/carl", roles: [] });
  expect(await pay("role", "role")).toEqual(first);
  for (const refused of [() => pay("other", "role"), () => pay("role", "other")])
    await expect(refused()).rejects.toMatchObject({ details: { applicationCode: "NO_RIGHT" } });
});

test("A repetition whose first block is pruned says that it is done, and where", async () => {
  const pay = (through?: Fetch) => connect(ann, through).submit.pay({ to: "pruned" }, { idempotencyKey: "pruned" });
  const { id, height } = await pay();
  const pruned: Fetch = async (url, init) =>
    url.endsWith(id) ? answerError(404, "TRANSACTION_NOT_FOUND") : fetch(url, init);
  await expect(pay(pruned)).rejects.toMatchObject({ code: "ALREADY_DONE", details: { id, height } });
  const prepared = await connect().prepare({ pay: { to: "pruned" } }, { idempotencyKey: "pruned" });
  const outcomes = await new CairnClient(node.url, { platform: { fetch: pruned } }).submitMany([prepared]);
  expect(outcomes).toMatchObject([{ status: "irreversible", id, height }]);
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

test.each([
  ["is refused", () => answerError(403, "FORBIDDEN")],
  ["reaches no node", () => answerError(502, "BAD_GATEWAY")],
])(
  "A call that has failed in a block keeps its failure, with a warning, if the query of its key %s",
  async (to, query) => {
    const error = { code: "TRANSACTION_FAILED", message: "FULL: no" };
    let skippedMs = 0;
    const failing = changeReplies(
      ({ id }) => ({ id, status: "rejected", height: 1, index: 0, error }),
      () => ((skippedMs += 4_000), query()),
    );
    const client = new CairnClient(node.url, { platform: { fetch: failing, now: () => Date.now() + skippedMs } });
    expect(await client.for(payments, { signer: ann }).outcome({ pay: { to } }, { idempotencyKey: to })).toMatchObject({
      status: "rejected",
      applicationCode: "FULL",
      warning: expect.stringContaining("it may have run"),
    });
    expect(skippedMs).toBeLessThanOrEqual(12_000);
  },
);

test("A call whose receipt no node has counts as done only if its key says so", async () => {
  const withoutReceipt = () => changeReplies(({ id, height, index }) => ({ id, status: "inChain", height, index }));
  const pay = (to: string) => connect(ann, withoutReceipt()).submit.pay({ to }, { idempotencyKey: "bare" });
  const first = await pay("bare");
  expect(await pay("bare")).toMatchObject({ id: first.id, result: 1 });
  await expect(pay("never")).rejects.toMatchObject({ code: "OUTCOME_UNKNOWN" });
});

test.each([
  ["answers", undefined],
  ["is missing", (url: string) => (url.includes("linearizable=true") ? answerError(503, "NO_QUORUM") : undefined)],
])(
  "A transaction that has used its key keeps its outcome when no node has its receipt, and a quorum %s",
  async (to, query) => {
    const prepared = await connect().prepare({ pay: { to } }, { idempotencyKey: to });
    const { id, height, index } = await node.client.submit(prepared);
    const dropReceipt = changeReplies(({ receipt: _, ...reply }) => ({ ...reply, status: "inChain" }), query);
    const bare: Fetch = async (url, init) =>
      /transactions\/\w{64}$/.test(url) ? answerError(404, "TRANSACTION_NOT_FOUND") : dropReceipt(url, init);
    const client = new CairnClient(node.url, { platform: { fetch: bare } });
    const outcomes = [await client.submit(prepared), ...(await client.submitMany([prepared]))];
    for (const outcome of outcomes) expect(outcome).toMatchObject({ status: "irreversible", id, height, index });
    const app = client.for(payments, { signer: ann, onWarning: () => undefined });
    await expect(app.submit.pay({ to }, { idempotencyKey: `new ${to}` })).rejects.toMatchObject({
      code: "ALREADY_DONE",
      message: expect.stringMatching(query ? /no node has told$/ : /may not have run$/),
    });
  },
);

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
    { status: "rejected", usedBy: { id } },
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
  ["refuses", { status: "invalid", error: { code: "UNKNOWN_OPERATION", message: "no keys" } }],
  ["fails", { status: "rejected", height: 1, index: 0, error: { code: "TRANSACTION_FAILED", message: "FULL: no" } }],
])("A repetition that code without keys %s is not reported as failed", async (_, reply) => {
  const keyless = changeReplies(
    ({ id }) => ({ id, ...reply }),
    () => answerError(404, "UNKNOWN_QUERY"),
  );
  const app = connect(ann, keyless);
  const pay = () => app.submit.pay({ to: "back" }, { idempotencyKey: "back" });
  await expect(pay()).rejects.toMatchObject({
    code: "OUTCOME_UNKNOWN",
    message: expect.stringContaining("no idempotency keys"),
  });
  await expect(pay()).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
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

test("A key among the options of a read gets a warning, and one of a call gets none", async () => {
  const warn = vi.spyOn(console, "warn").mockReturnValue();
  onTestFinished(() => warn.mockRestore());
  const [app, pay, key] = [connect(), { pay: { to: "warn" } }, { idempotencyKey: "warn" }];
  await Promise.all([app.dryRun(pay, key), app.prepare(pay, key), app.outcome(pay, key)]);
  expect(warn).not.toHaveBeenCalled();
  await app.query.paid({ to: "warn" }, key as never);
  expect(warn.mock.calls).toEqual([[expect.stringContaining("idempotencyKey has no effect here")]]);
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
    [() => app.submit.work({}, key), /add \.idempotencyKeys\(\)/],
    [() => app.prepare({ work: {} }, key), /add \.idempotencyKeys\(\)/],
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
