/** A gateway tells its callers each outcome, and signs only the calls that they may make. */
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { Agent, request as post } from "node:http";
import { connect } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { CairnClient, ClientError } from "../../src/client/index.ts";
import { reserveAddress } from "../fixtures/resources.ts";
import { openBank, toToken } from "./fixture.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

const { dir, node, keys, app, head, callers, start } = await openBank();
const balanceOf = (of: string) => app.query.balance({ of }, { linearizable: true });

test("A call is done once, at whichever gateway and in whichever spelling it is repeated", async () => {
  const [one, other] = [await start(), await start()];
  const first = await one.ask("ann", "/calls/pay", { to: "a", cents: 5 }, "order 1");
  expect(first).toMatchObject({ http: 200, status: "done", result: 5 });
  expect(await other.ask("ann", "/calls/pay", '{ "cents": 5.0, "to": "\\u0061" }', '"order 1"')).toEqual(first);
  expect(await other.ask("ann", "/calls/pay", { to: "a", cents: 6 }, "order 1")).toMatchObject({
    http: 422,
    code: "IDEMPOTENCY_KEY_CONFLICT",
    usedBy: { id: first.id },
  });
  expect(await one.ask("bob", "/queries/balance", { of: "a" })).toEqual({ http: 200, result: 5 });
});

test("A request whose key is under way is told to come again", async () => {
  const { ask } = await start();
  const answers = await Promise.all([1, 2, 3].map(() => ask("ann", "/calls/pay", { to: "b", cents: 1 }, "order 2")));
  expect(answers.map(({ http }) => http)).toContain(409);
  expect(await balanceOf("b")).toBeLessThanOrEqual(1);
});

test("After a final refusal, the copy that an earlier request has left behind cannot run", async () => {
  const { ask } = await start();
  const pay = (input) => ask("ann", "/calls/pay", input, "order 3");
  // The node keeps the first copy to itself, as one that is cut off would.
  const copies: Uint8Array[] = [];
  const cut = vi.spyOn(CairnClient.prototype, "submit").mockImplementationOnce(async ({ bytes }) => {
    copies.push(bytes);
    throw new ClientError("OUTCOME_UNKNOWN", "the node does not answer");
  });
  onTestFinished(() => cut.mockRestore());
  expect(await pay({ to: "c", cents: 7 })).toMatchObject({ http: 503 });
  await app.submit.freeze({ to: "c", on: true });
  // The maps of many languages list their fields in another order after a restart.
  expect(await pay({ cents: 7, to: "c" })).toMatchObject({ http: 400, code: "FROZEN", detail: "c takes no payments" });
  await app.submit.freeze({ to: "c", on: false });
  await node.client.submit(copies[0]);
  expect(await balanceOf("c")).toBe(0);
});

test("A call from before the vote for rules 9 whose block no node has is not to be repeated", async () => {
  const { ask } = await start();
  const place = { id: "a".repeat(64), height: 7 };
  const submit = vi.spyOn(CairnClient.prototype, "submit");
  submit.mockRejectedValueOnce(new ClientError("ALREADY_DONE", "already done", place));
  onTestFinished(() => submit.mockRestore());
  const answer = await ask("ann", "/calls/pay", { to: "gone", cents: 1 }, "gone");
  expect(answer).toEqual({ http: 208, status: "pruned", ...place });
});

test("A request that cannot be read is not called refused, since it may repeat a call that has run", async () => {
  const line = connect(Number(new URL((await start()).url).port), "127.0.0.1");
  line.write("POST /calls/pay HTTP/1.1\r\nidempotency-key\0");
  const answer = (await line.toArray()).join("");
  expect(answer).toMatch(/^HTTP.1.1 503 /);
  expect(JSON.parse(answer.split("\r\n\r\n")[1])).toMatchObject({ code: "REQUEST_UNREAD" });
});

test("A call that is under way during a recovery is told so before its time is over", async () => {
  const { ask } = await start();
  // The client waits for the expiry of a transaction that the old chain may have accepted.
  const submit = vi.spyOn(CairnClient.prototype, "submit").mockImplementationOnce(function (this: CairnClient) {
    vi.spyOn(this.caller, "chainId", "get").mockReturnValue("0".repeat(64));
    return new Promise(() => undefined);
  });
  onTestFinished(() => submit.mockRestore());
  const answer = await ask("ann", "/calls/pay", { to: "lost", cents: 1 }, "lost order");
  expect(answer).toMatchObject({ http: 503, code: "OTHER_CHAIN" });
}, 15_000);

test.each([
  { status: "expired", id: "" },
  { status: "invalid", code: "TRANSACTION_EXPIRED", message: "it is too late" },
])("A call that its period's end makes $status is done in the next period", async (outcome) => {
  const { ask } = await start();
  const submit = vi.spyOn(CairnClient.prototype, "submit").mockResolvedValueOnce(outcome);
  onTestFinished(() => submit.mockRestore());
  const input = { to: outcome.status, cents: 3 };
  expect(await ask("ann", "/calls/pay", input, outcome.status)).toMatchObject({ http: 200, result: 3 });
  expect(submit.mock.calls[1][0].expiresAt).toBeGreaterThan(submit.mock.calls[0][0].expiresAt);
});

test("A refusal by admit is final only if every node has run for the whole period, and lacks the call", async () => {
  const status = await node.client.status();
  expect(status.node.startedAt).toBe(Math.floor(performance.timeOrigin));
  const started = vi.spyOn(CairnClient.prototype, "status");
  onTestFinished(() => started.mockRestore());
  const audit = async (startedAt: number, more = "") => {
    started.mockResolvedValue({ ...status, node: { ...status.node, startedAt } });
    return (await start(head + more + callers)).ask("ann", "/calls/audit", {}, "audit");
  };
  expect(await audit(0)).toMatchObject({ http: 400, code: "NO_RIGHT" });
  expect(await audit(Date.now() + 60_000)).toMatchObject({ http: 503, code: "NOT_ADMITTED" });
  expect(await audit(0, `[[nodes]]\nurl = "http://${await reserveAddress()}"\n`)).toMatchObject({ http: 503 });
});

test("A call that needs approvals waits, and its repetition tells what has become of it", async () => {
  const { ask } = await start();
  const input = { to: "d", cents: 9 };
  const grant = (key: string, to = "d") => ask("ann", "/calls/grant", { ...input, to }, key);
  const { request, ...waiting } = await grant("grant 1");
  expect(waiting).toMatchObject({ http: 202, status: "waiting", missing: 1 });
  await ask("ann", "/calls/bonus", input, "a request that bob may not approve");
  expect(await ask("bob", "/requests")).toMatchObject({ requests: [{ request, operation: "grant", input }] });

  const approve = () => ask("bob", `/requests/${request}/approve`, { operation: "grant", input }, "approval 1");
  expect(await approve()).toMatchObject({ http: 200, status: "done", request, result: 9 });
  expect(await approve()).toMatchObject({ http: 200, result: 9 });
  const other = { operation: "grant", input: { ...input, cents: 900 } };
  const approveOther = (key: string) => ask("bob", `/requests/${request}/approve`, other, key);
  expect(await approveOther("approval 1")).toMatchObject({ http: 422, code: "IDEMPOTENCY_KEY_CONFLICT" });
  expect(await approveOther("approval 2")).toMatchObject({ http: 400, code: "OTHER_REQUEST" });
  expect(await grant("grant 1")).toMatchObject({ http: 200, status: "done", request, result: 9 });
  expect(await ask("ann", `/requests/${request}`)).toMatchObject({ http: 200, status: "executed" });
  expect(await balanceOf("d")).toBe(9);

  await ask("bob", "/calls/decline", { request: (await grant("grant 2", "e")).request }, "no");
  expect(await grant("grant 2", "e")).toMatchObject({ http: 400, code: "REQUEST_DECLINED" });
});

test("A call that completes its approvals has the operation's own result, as an approval has", async () => {
  const { ask } = await start();
  const grant = (caller: string) => ask(caller, "/calls/grant", { to: "both", cents: 4 }, "both");
  const { request } = await grant("ann");
  const done = { http: 200, status: "done", request, result: 4 };
  expect([await grant("bob"), await grant("bob")]).toMatchObject([done, done]);
});

test("A result that only resembles an approval stays whole", async () => {
  const { ask } = await start(head + callers.replace('"audit"', '"count"'));
  const approval = { request: "a".repeat(64), approvedBy: ["ann"], missing: 0 };
  for (const [index, own] of [{ request: "7" }, { cents: 9 }, { status: "paid" }].entries()) {
    const result = { ...approval, ...own };
    expect((await ask("ann", "/calls/count", result, `count ${index}`)).result).toEqual(result);
  }
});

test("A client's repetition has a whole approval as its result, also if a list of approvals has run it", async () => {
  const { ask } = await start();
  const input = { to: "listed", cents: 6 };
  const { request } = await ask("ann", "/calls/grant", input, "listed");
  await node.client.for("bank", { signer: keys.bob }).submit.approveEach({ requests: [request] });
  const { result } = await app.submit.grant(input, { idempotencyKey: "listed" });
  expect(result).toEqual({
    status: "executed",
    request,
    approvedBy: ["north/ann", "north/bob"],
    missing: 0,
    result: 6,
  });
});

test("A second key for an input that waits already is refused, since only one payment follows", async () => {
  const { ask } = await start();
  const grant = (key: string) => ask("ann", "/calls/grant", { to: "twin", cents: 2 }, key);
  const { request } = await grant("twin 1");
  const refusal = { http: 400, code: "REQUEST_EXISTS", detail: expect.stringContaining(request) };
  expect(await grant("twin 2")).toMatchObject(refusal);
  await node.client.for("bank", { signer: keys.bob }).submit.approve({ request });
  expect([await grant("twin 1"), await balanceOf("twin")]).toMatchObject([{ http: 200 }, 2]);
});

test("A call that the file of an earlier release has joined to a waiting request is refused as well", async () => {
  const request = "a".repeat(64);
  const receipt = { ok: true, events: [{ approvalGiven: { request, operation: "grant", account: "", missing: 1 } }] };
  const submit = vi.spyOn(CairnClient.prototype, "submit").mockResolvedValueOnce({ status: "irreversible", receipt });
  onTestFinished(() => submit.mockRestore());
  const answer = await (await start()).ask("ann", "/calls/grant", { to: "joined", cents: 1 }, "joined");
  expect(answer).toMatchObject({ http: 400, code: "REQUEST_EXISTS", request });
});

test("A query that throws is refused, so that its caller does not repeat it for ever", async () => {
  expect(await (await start()).ask("ann", "/queries/broken", {})).toMatchObject({ http: 400, code: "QUERY_FAILED" });
});

test("The node's own answer says that a request waits, also to a repetition", async () => {
  const { bytes } = await app.prepare({ bonus: { to: "f", cents: 1 } });
  const request = { method: "POST", headers: { "content-type": "application/octet-stream" }, body: bytes };
  const post = async () => (await fetchAsOwner(`${node.url}/v1/transactions?wait=irreversible`, request)).json();
  const waiting = [{ status: "waiting", operation: "bonus", missing: 1 }];
  expect(await post()).toMatchObject({ receipt: { ok: true }, waiting });
  expect(await post()).toMatchObject({ error: { code: "ALREADY_IN_CHAIN", details: { waiting } } });
});

test("Nothing is signed for a request that is wrong, or that its caller may not make", async () => {
  const { ask } = await start();
  const input = { to: "g", cents: 3 };
  const open = async (operation: string) => (await app.submit[operation](input)).result.request;
  const [grant, bonus] = [`/requests/${await open("grant")}/approve`, `/requests/${await open("bonus")}/approve`];
  const prepare = vi.spyOn(Object.getPrototypeOf(app), "prepare");
  onTestFinished(() => prepare.mockRestore());
  const cases = [
    ["nobody", "/calls/pay", input, "k", 401, "UNAUTHORIZED"],
    ["bob", "/calls/pay", input, "k", 403, "FORBIDDEN"],
    ["bob", "/calls/approve", { request: grant.slice(10, 74) }, "k", 403, "FORBIDDEN"],
    ["ann", "/calls/pay", input, undefined, 400, "KEY_MISSING"],
    ["ann", "/calls/pay", input, "Müller", 400, "KEY_INVALID"],
    ["ann", "/calls/pay", input, "k".repeat(256), 400, "KEY_INVALID"],
    ["ann", "/calls/pay", '{"to": "g", "cents": 9007199254740993}', "k", 400, "INVALID_JSON"],
    ["ann", "/calls/pay", '{"to": "g", "cents": 1, "cents": 100}', "k", 400, "INVALID_JSON"],
    ["ann", "/calls/pay", Buffer.from('{"to": "ü", "cents": 1}', "latin1"), "k", 400, "INVALID_JSON"],
    ["ann", "/calls/pay", { ...input, note: "x".repeat(70_000) }, "k", 413, "BODY_TOO_LARGE"],
    ["bob", grant, {}, "k", 400, "INVALID_INPUT"],
    ["bob", grant, { operation: "grant", input: { ...input, cents: 4 } }, "k", 400, "OTHER_REQUEST"],
    ["bob", bonus, { operation: "grant", input }, "k", 400, "OTHER_REQUEST"],
    ["bob", bonus, { operation: "bonus", input }, "k", 403, "FORBIDDEN"],
    ["bob", `/requests/${"0".repeat(64)}/approve`, { operation: "grant", input }, "k", 404, "NO_REQUEST"],
    ["bob", "/queries/..%2Ftransactions", {}, undefined, 400, "UNKNOWN_QUERY"],
  ] as const;
  for (const [caller, path, body, key, http, code] of cases)
    expect(await ask(caller, path, body, key), `${path} by ${caller}`).toMatchObject({ http, code });
  expect(prepare).not.toHaveBeenCalled();
});

test("An input that the application refuses is refused for good", async () => {
  const { ask } = await start();
  expect(await ask("ann", "/calls/pay", { to: "h" }, "order 4")).toMatchObject({ http: 400, code: "INVALID_INPUT" });
  expect(await ask("ann", "/queries/balance", { of: 1 })).toMatchObject({ http: 400, code: "INVALID_INPUT" });
});

test("A signer that fails makes its caller repeat the request, and holds up no other caller", async () => {
  writeFileSync(join(dir, "bob.pub"), keys.bob.publicKey);
  const { ask } = await start(head + callers.replace('key = "bob.key"', 'key = "bob.pub"\nsigner = "exit 1"'));
  expect(await ask("bob", "/calls/grant", { to: "i", cents: 1 }, "k")).toMatchObject({
    http: 503,
    code: "SIGNER_FAILED",
  });
  expect(await ask("ann", "/calls/pay", { to: "i", cents: 1 }, "order 5")).toMatchObject({ http: 200 });
});

test("A gateway that stops answers what is under way, and waits for no connection that a caller keeps", async () => {
  const { url, stop } = await start();
  const unused = connect(Number(new URL(url).port), "127.0.0.1");
  const headers = { authorization: `Bearer ${toToken("ann")}`, expect: "100-continue" };
  const asking = post(`${url}/queries/balance`, { method: "POST", headers, agent: new Agent({ keepAlive: true }) });
  await once(asking, "continue");
  const ends = [stop(), once(unused, "close")];
  const [answer] = await once(asking.end('{"of": "nobody"}'), "response");
  expect(answer.resume().statusCode).toBe(200);
  await Promise.all(ends);
}, 15_000);

test("A start without a running node says that it needs one", async () => {
  const settings = head.replace(node.url, `http://${await reserveAddress()}`);
  await expect(start(settings)).rejects.toMatchObject({
    kind: "unavailable",
    message: expect.stringContaining("one of its nodes"),
  });
});

test.each([
  ['listen = "127.0.0.1:0"', 'listen = "0.0.0.0:0"', "line 2: listen: tokens would cross the network unencrypted"],
  ['listen = "', 'lisen = "', 'line 2: lisen: unknown name; did you mean "listen"?'],
  [/chain = "\w+"/, `chain = "${"0".repeat(64)}"`, "line 1: chain: the nodes run the chain"],
  ['url = "http', 'url = "ftp', "line 4: nodes[0].url: must be a node's address"],
  ['"bonus"', '"bonis"', "line 8: callers.ann.operations: bank has no operation bonis; did you mean bonus?"],
  ['"decline"', '"approveEach"', "line 12: callers.bob.operations[1]: list the operations that the caller may approve"],
  [toToken("bob"), toToken("ann"), "line 10: callers.bob.token: the caller ann has the same token"],
  [toToken("bob"), "short", "line 10: callers.bob.token: must have at least 16 characters"],
  [/key = "bob.key"\s/, "", "line 9: callers.bob.key: is missing"],
  ["bob.key", "nobody.key", "line 11: callers.bob.key: "],
  ["bob.key", "chain/draft/node.key", "line 11: callers.bob.key: this key governs the chain"],
  ["[callers.bob]", "[callers.bob", "line 9, column"],
])("With %s changed to %j, the start names the line", async (from, to, message) => {
  await expect(start((head + callers).replace(from, to))).rejects.toThrow(`gateway.toml, ${message}`);
});
