/** The chain executes at most one call with each idempotency key of an account. */
import { expect, test } from "vitest";
import { z } from "zod";
import { utf8 } from "../../base/bytes.ts";
import * as v1 from "../../src/accounts/v1/index.ts";
import { appendKey } from "../../chain/outcomes/keyedCalls.ts";
import { application, collection } from "../../src/application/index.ts";
import { encodePayload } from "../../src/application/json.ts";
import { keyOf, testChain } from "../../tools/sim/testing.ts";
import { payments } from "./payments.ts";

const DAY_MS = 86_400_000;
const found = (name: string) => ({ title: name, admins: { one: keyOf(`${name}1`), two: keyOf(`${name}2`) } });
const initialState = { organisations: { north: found("north"), south: found("south") } };
const open = (trusted = true) => testChain(payments, { initialState, trusted });
const ORDER = { idempotencyKey: "order 7" };
const ANN = { to: "ann" };
const failsWith = (code: string) => expect.objectContaining({ code }) as Error;
/** Submits the key as a program in another language does, so that the chain alone has to stop a repetition. */
const submitRaw = (chain, operation: object, author?: string, key: unknown = ORDER.idempotencyKey) =>
  chain.submit([operation, { "cairn.idempotencyKey": key }], author);

test.each([true, false])("A repetition has the first outcome and changes nothing (trusted: %s)", (trusted) => {
  const chain = open(trusted);
  const first = chain.as("north1").pay({ to: "ann", note: "ü" }, ORDER);
  expect(first).toMatchObject({ result: 1, events: [{ sent: ANN }], changes: { paid: [["ann", 1]] } });
  expect(chain.as("north1").pay({ note: "ü", to: "ann" }, ORDER)).toEqual({ ...first, changes: {} });
  expect(() => submitRaw(chain, { pay: { note: "ü", to: "ann" } }, "north1")).toThrow(
    /^already done by transaction [0-9a-f]{64} at height 1$/,
  );
  expect(() => chain.as("north1").pay(ANN, ORDER)).toThrow(failsWith("IDEMPOTENCY_KEY_CONFLICT"));
  expect(() => chain.as("north1").tip({ to: "ann", note: "ü" }, ORDER)).toThrow(failsWith("IDEMPOTENCY_KEY_CONFLICT"));
  expect(chain.query.paid(ANN)).toBe(1);
});

test("A call that has failed has not used its key", () => {
  const chain = open();
  chain.state.paid.set("closed/ann", 1);
  expect(() => chain.as("north1").pay(ANN, ORDER)).toThrow(failsWith("CLOSED"));
  expect(chain.as("north1").pay({ to: "bob" }, ORDER).result).toBe(1);
});

test("A key leaves the results of one and of several operations as they are", () => {
  const [plain, keyed] = [open(), open()];
  const calls = [{ nothing: {} }, [{ nothing: {} }], [{ pay: ANN }], [{ pay: ANN }, { nothing: {} }]];
  for (const [index, call] of calls.entries()) {
    const { result } = plain.submit(call, "north1");
    for (const _ of ["first", "again"])
      expect(keyed.submit(call, "north1", { idempotencyKey: `${index}` }).result).toEqual(result);
  }
  expect(keyed.query.paid(ANN)).toBe(2);
});

test("All public keys of an account share its idempotency keys, and no other account does", () => {
  const chain = open();
  chain.as("north1").pay(ANN, ORDER);
  chain.as("north1").addKey({ key: keyOf("laptop") });
  chain.as("laptop").removeKey({ key: keyOf("north1") });
  expect(chain.as("laptop").pay(ANN, ORDER).result).toBe(1);
  expect(chain.as("north2").pay(ANN, ORDER).result).toBe(2);
  expect(chain.as("stranger").tip(ANN, ORDER).result).toBe(3);
});

test("A replaced public key cannot repeat a call of its account, nor take a key from it", () => {
  const chain = open();
  chain.as("north1").tip(ANN, ORDER);
  chain.as("north1").addKey({ key: keyOf("laptop") });
  chain.as("laptop").removeKey({ key: keyOf("north1") });
  expect(() => submitRaw(chain, { tip: ANN }, "north1")).toThrow(failsWith("IDEMPOTENCY_KEY_USED"));
  chain.as("north1").tip({ to: "thief" }, { idempotencyKey: "order 8" });
  expect(chain.as("laptop").pay(ANN, { idempotencyKey: "order 8" }).result).toBe(2);
});

test("A key that a signer has used before it got an account stays used", () => {
  const chain = open();
  chain.as("carl").tip(ANN, ORDER);
  chain.as("north1").addAccount({ name: "carl", roles: ["clerk"], key: keyOf("carl") });
  expect(() => submitRaw(chain, { tip: ANN }, "carl")).toThrow(failsWith("IDEMPOTENCY_KEY_USED"));
});

test("Keys belong to the accounts of version 1, too", () => {
  const old = application("old", {})
    .use(v1.accounts())
    .operation("work", z.object({}), v1.allow(), () => undefined)
    .operation("agree", z.object({}), v1.approvedBy(2, "admin"), () => "agreed");
  const chain = testChain(old, { initialState, trusted: true });
  chain.as("north1").work({}, ORDER);
  chain.as("north1").addKey({ key: keyOf("laptop") });
  expect(() => submitRaw(chain, { work: {} }, "laptop")).toThrow(failsWith("IDEMPOTENCY_KEY_USED"));
  const agree = () => chain.as("laptop").agree({}, { idempotencyKey: "agreement" }).result;
  const { result } = chain.as("north2").approve({ request: agree().request });
  expect(agree()).toMatchObject({ ...result, status: "executed" });
});

test("A repeated request opens no second one after the first has run, and a repeated approval does not fail", () => {
  const chain = open();
  const { request } = chain.as("north1").refund(ANN, ORDER).result;
  const approve = () => chain.as("north2").approve({ request }, ORDER).result;
  expect([approve(), approve()]).toMatchObject([{ status: "executed" }, { status: "executed" }]);
  expect(chain.as("north1").refund(ANN, ORDER).result).toEqual(approve());
  expect(chain.query.pendingApprovals({}).requests).toEqual([]);
  expect(chain.query.paid(ANN)).toBe(1);
});

test("A repeated request that has been declined fails", () => {
  const chain = open();
  chain.as("north2").decline({ request: chain.as("north1").refund(ANN, ORDER).result.request });
  expect(() => chain.as("north1").refund(ANN, ORDER)).toThrow(failsWith("REQUEST_DECLINED"));
});

test("Keys stay used during and after a migration, and later versions take keys of accounts", () => {
  const chain = open();
  for (let i = 0; i < 600; i++) chain.state.paid.set(`${i}`, 1);
  chain.as("north1").pay(ANN, ORDER);
  chain.as("north1").addKey({ key: keyOf("laptop") });
  const next = payments.nextVersion({ paid: collection<number>() }, { paid: (count) => count });
  const upgraded = chain.upgrade(next, { finish: false });
  let pieces = 0;
  do {
    expect(() => submitRaw(upgraded, { pay: ANN }, "laptop")).toThrow(failsWith("IDEMPOTENCY_KEY_USED"));
    submitRaw(upgraded, { pay: { to: "bob" } }, "north1", `piece ${pieces++}`);
  } while (upgraded.runPieces(1));
  expect(pieces).toBeGreaterThan(1);
  for (let i = 0; i < pieces; i++)
    expect(() => submitRaw(upgraded, { pay: { to: "bob" } }, "laptop", `piece ${i}`)).toThrow(/already done/);
});

test("Under rules 8, where nothing can be scheduled, later calls remove the lapsed keys", () => {
  const plain = application("plain", {})
    .idempotencyKeys()
    .operation("work", z.object({}), () => undefined);
  const stored = new Map<string, Uint8Array>();
  const access = {
    get: (key) => stored.get(key),
    put: (key, value) => void stored.set(key, value),
    delete: (key) => void stored.delete(key),
    range: (start, end, limit) =>
      [...stored.keys()]
        .filter((key) => start <= key && key < end)
        .sort()
        .slice(0, limit)
        .map((key) => ({ key, value: stored.get(key) })),
  };
  const work = (key: string, day: number) => {
    const context = { version: 1, rules: 8, height: 1, time: day * DAY_MS, author: keyOf("ann") };
    plain.execute(encodePayload(appendKey([{ work: {} }], key)), access, context);
  };
  for (const key of "abcd") work(key, 0);
  work("e", 13);
  expect(stored.size).toBe(5);
  for (const key of "fg") work(key, 14);
  expect([...stored.keys()].map((key) => /([a-g])\W*$/.exec(key)?.[1])).toEqual(["e", "f", "g"]);
  expect(() => plain.execute(utf8('{"cairn.removeKeys":{"week":9}}'), access, { version: 1, rules: 8 })).toThrow(
    failsWith("INVALID_INPUT"),
  );
});

test("A key that cannot be used is refused with the reason", () => {
  const chain = open();
  for (const key of ["", "k".repeat(256), 7, null])
    expect(() => submitRaw(chain, { tip: ANN }, "north1", key)).toThrow(/a string of 1 to 255 characters/);
  expect(submitRaw(chain, { tip: ANN }, "north1", "\0€".repeat(127)).result).toBe(1);
  expect(() => chain.as().tip(ANN, ORDER)).toThrow(failsWith("NOT_SIGNED"));
  const key = { "cairn.idempotencyKey": "a" };
  for (const misplaced of [key, [key], [key, { tip: ANN }], [{ tip: ANN }, key, key]])
    expect(() => chain.submit(misplaced, "north1")).toThrow(/ last element after /);
});
