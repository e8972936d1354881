/** The exit status of `cairn call` and `cairn tx submit` tells a script whether its operation has run, or still can. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { z } from "zod";
import { accounts, allow, approvedBy } from "../../src/accounts/v2/index.ts";
import { application, collection, fail } from "../../src/application/index.ts";
import { computeExitStatus } from "../../src/cli/transactions/submit.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { startSoleNode } from "../fixtures/soleNode.ts";

const order = z.object({ id: z.string() });
const shop = application("shop", { closed: collection<true>() })
  .use(accounts({ inbox: true }))
  .operation("close", order, allow(), ({ id }, { closed }) => closed.set(id, true))
  .operation(
    "pay",
    order,
    approvedBy(({ id }, { closed }) => (closed.has(id) ? fail("CLOSED", "too late") : { role: "admin", count: 2 })),
    ({ id }) => (id === "broke" ? fail("NO_FUNDS", "none") : "paid"),
  );

const root = scratchDirectory();
const generateKey = async (name: string) => (await answerOf(["keys", "generate", `${name}.key`], root)).out.trim();
const admins = { ann: await generateKey("ann"), bob: await generateKey("bob") };
await generateKey("stranger");
const node = await startSoleNode(join(root, "node"), shop, { organisations: { north: { title: "North", admins } } });
afterAll(() => node.stop());

const cairn = (...words: string[]) => answerOf([...words, "--url", node.url], root);
const call = (signer: string, name: string, input: object, ...flags: string[]) =>
  cairn("call", name, JSON.stringify(input), "--key", `${signer}.key`, ...flags);
const pay = (id: string, ...flags: string[]) => call("ann", "pay", { id }, "--idempotency-key", id, ...flags);

async function openRequest(id: string): Promise<string> {
  const { status, out } = await pay(id, "--json");
  expect(status).toBe(4);
  return JSON.parse(out).waiting[0].request;
}

test("A call exits with 4 while it waits for approvals, and with 0 once it has run", async () => {
  expect(await pay("approved", "--dry-run")).toMatchObject({ status: 4 });
  const request = await openRequest("approved");
  expect(await pay("approved")).toMatchObject({ status: 4, out: expect.stringContaining("waiting: pay has not run") });
  expect(await call("bob", "approve", { request })).toMatchObject({ status: 0 });
  expect(await pay("approved")).toMatchObject({ status: 0, out: expect.stringContaining("pay was executed") });
});

test("The repetition of a declined call exits with 1, and says that it will not run", async () => {
  expect(await call("bob", "decline", { request: await openRequest("declined") })).toMatchObject({ status: 0 });
  expect(await pay("declined")).toMatchObject({ status: 1, out: expect.stringContaining("pay will not run") });
});

test("An approval exits with 1 if it fails in a list, or finds its request void", async () => {
  const requests = [await openRequest("fine"), await openRequest("broke")];
  expect(await call("bob", "approveEach", { requests })).toMatchObject({
    status: 1,
    out: expect.stringContaining("NO_FUNDS"),
  });
  const request = await openRequest("late");
  await call("ann", "close", { id: "late" });
  expect(await call("bob", "approve", { request }, "--dry-run")).toMatchObject({ status: 1 });
  expect(await call("bob", "approve", { request })).toMatchObject({
    status: 1,
    out: expect.stringMatching(/rejected at .*: CLOSED: /),
  });
});

test("A file exits with 4 if one of its lines waits", async () => {
  writeFileSync(join(root, "lines"), '{"pay": {"id": "line"}}\n{"close": {"id": "other"}}\n');
  expect(await cairn("tx", "submit", "lines", "--key", "ann.key")).toMatchObject({ status: 4 });
});

test("A transaction that is still pending at the timeout does not exit as a refusal does", () => {
  expect(computeExitStatus([{ status: "pending" }, { status: "irreversible" }])).toBe(3);
  expect(computeExitStatus([{ status: "pending" }], 1)).toBe(1);
});

test("A refusal by `admit` is final only for a call that nobody can have sent before", async () => {
  const refuse = async (...flags: string[]) =>
    JSON.parse((await call("stranger", "close", { id: "a" }, "--json", ...flags)).out);
  expect(await refuse()).toEqual({ id: expect.any(String), status: "invalid", error: expect.any(Object) });
  expect(await refuse("--idempotency-key", "a")).toMatchObject({
    warning: expect.stringContaining("can run until it expires"),
  });
});

test.each([
  ["without a signer", ["call", "close", '{"id": "a"}', "--idempotency-key", "a"]],
  ["in a scheduled dry run", ["call", "close", '{"id": "a"}', "--idempotency-key", "a", "--dry-run", "--scheduled"]],
  ["beside the operations of a file", ["tx", "submit", "beside", "--key", "ann.key"]],
  ["before the operations of a file", ["tx", "submit", "before", "--key", "ann.key"]],
])("A key %s has no effect, and is refused", async (_, words) => {
  const close = { close: { id: "a" } };
  writeFileSync(join(root, "beside"), JSON.stringify({ operations: [close], idempotencyKey: "a" }));
  writeFileSync(join(root, "before"), JSON.stringify([{ "cairn.idempotencyKey": "a" }, close]));
  const answer = await cairn(...words);
  expect(answer).toMatchObject({ out: "", err: expect.stringMatching(/key/i) });
  expect(answer.status).not.toBe(0);
});
