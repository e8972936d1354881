/** Data that no operation sees is refused, left out or named before it reaches a block. */
import { createHash, createHmac } from "node:crypto";
import { describe, expect, it, vi } from "vitest";
import { z } from "zod";
import { fromUtf8, utf8 } from "../../base/bytes.ts";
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
  it("A strict application names the field, and takes the input without it", () => {
    const strict = taking(schema).strict();
    expect(strict.check(payloadOf(clean), NO_STATE, 1)).toEqual({ ok: true, value: undefined });
    const error = { code: "UNKNOWN_FIELD", message: `add: its schema does not have the field "${path}"` };
    expect(strict.check(payloadOf(dirty), NO_STATE, 1)).toEqual({ ok: false, error });
  });

  it("Another application warns of the field, and can leave it out", () => {
    const lax = taking(schema);
    expect(lax.check(payloadOf(dirty), NO_STATE, 1)).toEqual({ ok: true, value: expect.stringContaining(`"${path}"`) });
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
])("A strict application refuses a value that parsing drops: %s", (text, words) => {
  const error = { code: "NOT_AN_OPERATION", message: expect.stringContaining(words) };
  expect(taking(a).strict().check(utf8(text), NO_STATE, 1)).toEqual({ ok: false, error });
  const warning = expect.stringContaining(words);
  expect(taking(a).check(utf8(text), NO_STATE, 1)).toEqual({ ok: true, value: warning });
});

it.each(['{"add": {"a": 1}}\n', '\ufeff{"add":{"a":1}}', '{"add":{"a":1.0}}', '{"add":{"\\u0061":1e0}}'])(
  "A strict application takes every spelling of JSON: %s",
  (text) => expect(taking(a).strict().check(utf8(text), NO_STATE, 1)).toEqual({ ok: true, value: undefined }),
);

it("A strict application takes keys in any order, and equal keys in different objects", () => {
  const strict = taking(z.record(z.string(), a)).strict();
  expect(strict.check(utf8('{"add":{"2":{"a":1},"1":{"a":-1.5},"a":{"a":0}}}'), NO_STATE, 1).ok).toBe(true);
});

it("Fields, operations and queries of a version that is not in force are refused with that reason, and not described", () => {
  const second = taking(a)
    .nextVersion()
    .strict()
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

it("A strict application executes a block with an unknown field as before", () => {
  const context = { height: 1, time: 1, version: 1, rules: RULES_VERSION } as never;
  const receipt = taking(a)
    .strict()
    .execute(payloadOf({ a: 1, x: 2 }), NO_STATE as never, context);
  expect(fromUtf8(receipt)).toBe('{"ok":true}');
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
    expect(chain.height).toBe(0);
    expect(chain.as("ann").add({ id: "a", x: 1 } as never).warning).toContain('"x"');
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
