/** Data that no operation sees is refused. Under rules 8 it is left out, or named in a warning. */
import { createHash, createHmac } from "node:crypto";
import { describe, expect, it, vi } from "vitest";
import { z } from "zod";
import { fromUtf8, utf8 } from "../../base/bytes.ts";
import { checkPayload } from "../../chain/outcomes/admission.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import { application, collection, fail, saltedHash, type Schema, sha256 } from "../../src/application/index.ts";
import { newSalt } from "../../src/client/index.ts";
import { keyOf, simulate, testChain } from "../../tools/sim/testing.ts";

const NO_STATE = { get: () => undefined, range: () => [] };
const taking = (schema: Schema) => application("notes", {}).operation("add", schema, () => undefined);
const payloadOf = (input: unknown) => utf8(JSON.stringify({ add: input }));

const a = z.object({ a: z.number() });
const renamed = a.transform((given) => ({ b: given.a }));
const pair = z.array(z.unknown()).transform((all) => all.slice(0, 2));
const many = <T>(each: T): T[] => Array.from({ length: 300 }, () => each);

describe.each([
  ["an object", a, { a: 1 }, { a: 1, x: 2 }, "x"],
  ["a nested object", z.object({ in: a.optional() }), { in: { a: 1 } }, { in: { a: 1, x: null } }, "in.x"],
  ["an array", z.array(a), [{ a: 1 }, { a: 2 }], [{ a: 1 }, { a: 2, x: 3 }], "1.x"],
  ["a record", z.record(z.string(), a), { k: { a: 1 } }, { k: { a: 1, x: 2 } }, "k.x"],
  ["a union, as a field of another variant", z.union([a, z.object({ x: z.number() })]), { a: 1 }, { a: 1, x: 2 }, "x"],
  [
    "a union, as a wrong field of another variant",
    z.union([z.object({ x: z.int() }), a]),
    { a: 1 },
    { a: 1, x: "" },
    "x",
  ],
  ["an intersection", a.and(z.object({ b: z.int() })), { a: 1, b: 2 }, { a: 1, b: 2, x: 3 }, "x"],
  ["an object that is transformed", renamed, { a: 1 }, { a: 1, x: 2 }, "x"],
  [
    "a long array of transformed objects",
    z.array(renamed),
    many({ a: 1 }),
    [...many({ a: 1 }), { a: 1, x: 2 }],
    "300.x",
  ],
  [
    "a field that is renamed",
    z.object({ in: a }).transform((all) => all.in.a),
    { in: { a: 1 } },
    { in: { a: 1, x: 2 } },
    "in.x",
  ],
  ["an object that drops a known field", a.partial().transform(() => 1), { a: 1 }, { a: 1, x: 2 }, "x"],
  [
    "an object with any value",
    z.object({ v: z.unknown() }).transform(({ v }) => [v]),
    { v: { y: 1 } },
    { v: { y: 1 }, x: 2 },
    "x",
  ],
  ["a tuple that ignores further elements", pair, [1, 2], [1, 2, "secret"], "2"],
  ["a name of Object.prototype", a, { a: 1 }, JSON.parse('{"a":1,"__proto__":"secret"}'), "__proto__"],
])("An unknown field in %s", (_, schema, clean, dirty, path) => {
  const message = `add: its schema does not have the field "${path}"`;

  it("An application names the field, and takes the input without it", () => {
    const strict = taking(schema);
    expect(strict.check(payloadOf(clean), NO_STATE, 1)).toEqual({ ok: true, value: undefined });
    const error = { code: "UNKNOWN_FIELD", message };
    expect(strict.check(payloadOf(dirty), NO_STATE, 1)).toEqual({ ok: false, error });
    expect(strict.strict().check(payloadOf(dirty), NO_STATE, 1, 8)).toEqual({ ok: false, error });
  });

  it("A transaction that is in a block fails, except under rules 8", () => {
    const execute = (input: unknown, rules: number) =>
      fromUtf8(taking(schema).execute(payloadOf(input), NO_STATE as never, { version: 1, rules } as never));
    expect([execute(clean, 9), execute(dirty, 8)]).toEqual(['{"ok":true}', '{"ok":true}']);
    expect(() => execute(dirty, 9)).toThrow(expect.objectContaining({ code: "UNKNOWN_FIELD", message }));
  });

  it("A query is refused, except under rules 8", () => {
    const asking = application("notes", {}).query("add", schema, () => 1);
    const ask = (input: unknown, rules: number) =>
      asking.ask("add", JSON.parse(JSON.stringify(input)), NO_STATE, { version: 1, rules } as never);
    expect([ask(clean, 9), ask(dirty, 8)]).toMatchObject([{ value: 1 }, { value: 1 }]);
    expect(ask(dirty, 9)).toEqual({ ok: false, error: { code: "UNKNOWN_FIELD", message } });
  });

  it("An initial state is refused, except under rules 8", () => {
    const founding = application("notes", {}).genesis(schema, () => undefined);
    founding.initialize(clean, NO_STATE as never, 1);
    founding.initialize(dirty, NO_STATE as never, 1, 8);
    expect(() => founding.initialize(dirty, NO_STATE as never, 1)).toThrow(`does not have the field "${path}"`);
  });

  it("Under rules 8, an application warns of the field, and can leave it out", () => {
    const lax = taking(schema);
    expect(lax.check(payloadOf(dirty), NO_STATE, 1, 8)).toEqual({
      ok: true,
      value: expect.stringContaining(`"${path}"`),
    });
    expect(lax.trim(payloadOf(clean), 1)).toBeUndefined();
    const trimmed = lax.trim(payloadOf(dirty), 1)!.payload;
    expect(fromUtf8(trimmed)).not.toMatch(/"x"|secret/);
    expect(lax.check(trimmed, NO_STATE, 1)).toEqual({ ok: true, value: undefined });
  });
});

it.each([
  ['{"add":{"a":"secret","a":1}}', 'the name "a" twice'],
  ['{"add":{"a":"secret","\\u0061" :1}}', 'the name "a" twice'],
  ['{"add":{"file":{}},"add":{"a":1}}', 'the name "add" twice'],
])("An application refuses a value that parsing drops: %s", (text, words) => {
  const error = { code: "NOT_AN_OPERATION", message: expect.stringContaining(words) };
  expect(taking(a).check(utf8(text), NO_STATE, 1)).toEqual({ ok: false, error });
  const warning = expect.stringContaining(words);
  expect(taking(a).check(utf8(text), NO_STATE, 1, 8)).toEqual({ ok: true, value: warning });
});

it.each(['{"add": {"a": 1}}\n', '\ufeff{"add":{"a":1}}', '{"add":{"a":1.0}}', '{"add":{"\\u0061":1e0}}'])(
  "An application takes every spelling of JSON: %s",
  (text) => expect(taking(a).check(utf8(text), NO_STATE, 1)).toEqual({ ok: true, value: undefined }),
);

it("An application takes keys in any order, and equal keys in different objects", () => {
  const strict = taking(z.record(z.string(), a));
  expect(strict.check(utf8('{"add":{"2":{"a":1},"1":{"a":-1.5},"a":{"a":0}}}'), NO_STATE, 1).ok).toBe(true);
});

it("Fields, operations and queries of a version that is not in force are refused with that reason, and not described", () => {
  const second = taking(a)
    .nextVersion()
    .operation("add", a.extend({ kind: z.string() }), () => undefined)
    .operation("suspend", a, () => undefined)
    .query("count", a, () => 0);
  const refusal = (text: RegExp) => ({ error: { message: expect.stringMatching(text) } });
  const withKind = payloadOf({ a: 1, kind: "k" });
  expect(second.check(withKind, NO_STATE, 1)).toMatchObject(refusal(/"kind".*version 1 is in force/));
  expect(second.check(withKind, NO_STATE, 2).ok).toBe(true);
  const notYet = refusal(/Version 2 has it, but version 1 is in force.*--upgrade/);
  expect(second.check(utf8('{"suspend":{"a":1}}'), NO_STATE, 1)).toMatchObject(notYet);
  expect(
    second.ask("count", {}, NO_STATE, { height: 1, time: 1, now: 1, version: 1, rules: RULES_VERSION }),
  ).toMatchObject(notYet);
  expect([1, 2].map((version) => Object.keys(second.describe(version).operations))).toEqual([
    ["add"],
    ["add", "suspend"],
  ]);
});

it("A schema that asks to keep unknown fields gets them", () => {
  const keeping = application("notes", {}).operation("add", a.loose(), (input) => input);
  expect(testChain(keeping, { trusted: true }).as().add({ a: 1, x: 2 }).result).toEqual({ a: 1, x: 2 });
});

it("An operation can pass further fields to the operations that it calls and schedules", () => {
  const passing = taking(a).operation("pass", a.extend({ x: z.int() }), (input, _, { call, schedule }) => {
    call("add", input);
    schedule("later", 0, "add", input);
  });
  const chain = testChain(passing);
  chain.as().pass({ a: 1, x: 2 });
  chain.time += 1;
  expect(chain.ran).toMatchObject([{ ok: true }]);
});

it("An initial state can have fields for setUp at its top level, but no unknown ones below", () => {
  const shared = taking(a)
    .setUp(() => undefined)
    .genesis(z.object({ rows: z.array(a) }), () => undefined);
  const initialState = { forSetUp: 1, rows: [{ a: 1 }] };
  testChain(shared, { initialState, trusted: true });
  expect(initialState.forSetUp).toBe(1);
  expect(() => testChain(shared, { initialState: { rows: [{ a: 1, x: 2 }] }, trusted: true })).toThrow('"rows.0.x"');
});

it("Under rules 9, a node refuses the field of which the code of an earlier release only warns", () => {
  const earlier = { name: "notes", check: (payload, state) => taking(a).check(payload, state, 1, 8) };
  const check = (rules: number) =>
    checkPayload(earlier as never, payloadOf({ a: 1, x: 2 }), NO_STATE, { version: 1, rules } as never);
  expect(check(8)).toEqual({ ok: true, value: expect.stringContaining('"x"') });
  const error = { code: "UNKNOWN_FIELD", message: 'add: its schema does not have the field "x"' };
  expect(check(9)).toEqual({ ok: false, error });
});

describe("testChain behaves as a node does", () => {
  const permits = application("permits", { permits: collection<number>() })
    .admit((_, __, { author }) => {
      if (author !== keyOf("ann")) fail("STRANGER", "only ann");
    })
    .operation("add", z.object({ id: z.string() }), ({ id }, state, { time }) => state.permits.set(id, time))
    .query("times", z.object({}), (_, __, { time, now }) => [time, now]);

  it("A refused transaction makes no block", () => {
    const chain = testChain(permits);
    expect(() => chain.as("bob").add({ id: "a" })).toThrow(
      expect.objectContaining({ code: "STRANGER", message: "only ann" }),
    );
    expect(() => chain.as().add({ id: "a" })).toThrow(expect.objectContaining({ code: "NOT_SIGNED" }));
    expect(() => chain.as("ann").add({ id: "a".repeat(70_000) })).toThrow(
      /65536.*production\.transactionBytes.*1048576.*hashes/,
    );
    expect(() => chain.as("ann").add({ id: "a", x: 1 } as never)).toThrow('"x"');
    expect(chain.height).toBe(0);
  });

  it("The time of a query is that of the newest block, and now goes on", () => {
    const chain = testChain(permits, { time: 5 });
    chain.time = 10;
    chain.as("ann").add({ id: "a" });
    chain.time = 99;
    expect(chain.query.times()).toEqual([10, 99]);
    chain.idleBlock();
    expect(chain.query.times()).toEqual([99, 99]);
  });

  it("A test is warned once of a query that reads the time of an old block, and not the present time", () => {
    const warn = vi.spyOn(process, "emitWarning").mockReturnValue();
    const chain = testChain(
      application("clock", {})
        .query("stale", z.object({}), (_, __, { time }) => time)
        .query("both", z.object({}), (_, __, { time, now }) => now - time),
      { trusted: true },
    );
    chain.query.stale();
    expect(warn).not.toHaveBeenCalled();
    chain.time += 1;
    for (const query of [chain.query.both, chain.query.stale, chain.query.stale]) query();
    expect(warn.mock.calls).toEqual([[expect.stringMatching(/query stale.*context\.now.*idleBlock/)]]);
    warn.mockRestore();
  });
});

it("An operation whose guard is missing or is a function cannot be defined", () => {
  for (const guard of [undefined, () => undefined])
    expect(() => application("notes", {}).operation("add", a, guard as never, () => 1)).toThrow("its guard");
});

it("The hashes are SHA-256 and HMAC-SHA256, and a weak salt is refused", () => {
  const salt = newSalt();
  expect(salt).not.toBe(newSalt());
  expect(saltedHash(salt, "Zoë")).toBe(createHmac("sha256", Buffer.from(salt, "hex")).update("Zoë").digest("hex"));
  expect(sha256(utf8("Zoë"))).toBe(createHash("sha256").update("Zoë").digest("hex"));
  for (const weak of ["", "abcd", "Zoë"]) expect(() => saltedHash(weak, salt)).toThrow("newSalt()");
});

it("A simulation fails if the application admits none of its transactions", { tags: ["slow"] }, () => {
  const closed = taking(a).admit(() => fail("CLOSED", "not today"));
  const options = { seeds: 1, durationMs: 1_000, next: () => ({ add: { a: 1 } }), invariant: () => undefined };
  expect(() => simulate(closed, options)).toThrow("nothing was tested");
});
