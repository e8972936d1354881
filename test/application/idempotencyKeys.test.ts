/** The chain executes at most one call with each idempotency key of an account. */
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { utf8 } from "../../base/bytes.ts";
import * as v1 from "../../src/accounts/v1/index.ts";
import { appendKey } from "../../src/application/idempotency/keyedCalls.ts";
import { application, collection } from "../../src/application/index.ts";
import { encodePayload } from "../../src/application/json.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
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
    .idempotencyKeys()
    .operation("work", z.object({}), v1.allow(), () => undefined);
  const chain = testChain(old, { initialState, trusted: true });
  chain.as("north1").work({}, ORDER);
  chain.as("north1").addKey({ key: keyOf("laptop") });
  expect(() => submitRaw(chain, { work: {} }, "laptop")).toThrow(failsWith("IDEMPOTENCY_KEY_USED"));
});

test("A repeated request opens no second one after the first has run, and a repeated approval does not fail", () => {
  const chain = open();
  const { request } = chain.as("north1").refund(ANN, ORDER).result;
  const approve = () => chain.as("north2").approve({ request }, ORDER).result;
  expect([approve(), approve()]).toMatchObject([{ status: "executed" }, { status: "executed" }]);
  expect(chain.as("north1").refund(ANN, ORDER).result).toMatchObject({ status: "waiting", request });
  expect(chain.query.pendingApprovals({}).requests).toEqual([]);
  expect(chain.query.paid(ANN)).toBe(1);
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

test.each([0, 1, 7 * DAY_MS - 1])(
  "A key that is used %i ms into a week lasts at least 7 days, and at most 14",
  (ms) => {
    const chain = open();
    const usedAt = (chain.time = Math.ceil(chain.time / (7 * DAY_MS)) * 7 * DAY_MS + ms);
    chain.as("north1").pay(ANN, ORDER);
    chain.time = usedAt + 7 * DAY_MS;
    expect(() => submitRaw(chain, { pay: ANN }, "north1")).toThrow(failsWith("IDEMPOTENCY_KEY_USED"));
    chain.time = usedAt + 14 * DAY_MS;
    expect(chain.as("north1").pay(ANN, ORDER).result).toBe(2);
  },
);

test("The removal of keys shows in none of a test's lists, and runPieces does not wait for it", () => {
  const chain = open();
  const { time } = chain;
  chain.as("north1").pay(ANN, ORDER);
  expect([chain.scheduled, chain.runPieces(), chain.time]).toEqual([[], false, time]);
  chain.time += 14 * DAY_MS;
  expect([chain.ran, chain.failed]).toEqual([[], []]);
});

test.each([true, false])("Lapsed keys leave the state without a further call (trusted: %s)", (trusted) => {
  const opened = vi.spyOn(payments, "view");
  const chain = open(trusted);
  const [[state]] = opened.mock.calls;
  opened.mockRestore();
  const count = trusted ? 900 : 3;
  // Each week with keys has one further entry.
  const countKeys = () => state.range("cairnIdempotency", "cairnIdempotencz", Infinity).length;
  for (let i = 0; i < count; i++) submitRaw(chain, { nothing: {} }, "north1", `old ${i}`);
  chain.time += 8 * DAY_MS;
  submitRaw(chain, { nothing: {} }, "north1", "new");
  expect(countKeys()).toBe(count + 3);
  chain.time += 7 * DAY_MS;
  expect(countKeys()).toBe(2);
  chain.time += 7 * DAY_MS;
  expect([countKeys(), chain.failed]).toEqual([0, []]);
});

test("Where nothing can be scheduled, later calls remove the lapsed keys", () => {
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
    const context = { version: 1, rules: RULES_VERSION, height: 1, time: day * DAY_MS, author: keyOf("ann") };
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
  for (const misplaced of [{ "cairn.idempotencyKey": "a" }, [{ "cairn.idempotencyKey": "a" }, { tip: ANN }]])
    expect(() => chain.submit(misplaced, "north1")).toThrow(/as the last element/);
  const without = application("plain", {}).operation("work", z.object({}), () => undefined);
  expect(() => testChain(without, { trusted: true }).as("ann").work({}, ORDER)).toThrow(/add \.idempotencyKeys\(\)/);
});
