/** Collections with schemas, as tests see them. */
import { expect, test } from "vitest";
import { z } from "zod";
import { application, collection, type Schema } from "../../src/application/index.ts";
import { testChain } from "../../tools/sim/testChain.ts";

const TRUSTED = { trusted: true };

function defineNotes(schema: Schema) {
  return application("notes", { notes: collection(schema).index("all", () => 1) })
    .genesis(z.any(), (value, { notes }) => {
      if (value !== null) notes.set("first", value);
    })
    .operation("put", z.object({ key: z.any(), value: z.any() }), ({ key, value }, { notes }) => notes.set(key, value));
}

const line = z.object({ n: z.int() });

test.each<[string, Schema, unknown, string]>([
  ["a wrong type", line, { n: "1" }, "n: Invalid input"],
  ["a field that the schema drops", z.array(line), [{ n: 1, note: "x" }], "would drop the stored field 0.note"],
  ["a field that only a default fills", z.object({ n: z.int().default(0) }), {}, "n is missing, and reads do not"],
  [
    "a value that the schema converts",
    z.coerce.number(),
    "7",
    'would change the value, but reads return the stored "7"',
  ],
])("A write with %s throws, and leaves nothing behind", (_, schema, value, problem) => {
  const chain = testChain(defineNotes(schema), TRUSTED);
  const write = () => chain.as().put({ key: "a", value });
  expect(write).toThrow('entry "a" of notes does not fit its schema');
  expect(write).toThrow(problem);
  expect(chain.state.notes.count()).toBe(0);
});

test("A value fits whatever the order of its fields, and a loose schema keeps further ones", () => {
  const chain = testChain(defineNotes(z.looseObject({ a: z.int(), b: z.int().optional(), c: z.int() })), TRUSTED);
  chain.as().put({ key: "a", value: { more: [1], c: 1, a: 2 } });
  expect(chain.state.notes.get("a")).toEqual({ more: [1], c: 1, a: 2 });
});

test("Keys are strings, unless they have a schema of their own", () => {
  expect(() => testChain(defineNotes(z.int()), TRUSTED).as().put({ key: 1, value: 1 })).toThrow("has no keySchema");
  const lines = collection(line, { keySchema: z.tuple([z.string(), z.int()]) });
  const { state } = testChain(application("lines", { lines }), TRUSTED);
  state.lines.set(["a", 1], { n: 1 });
  expect(() => state.lines.set(["a", 1.5], { n: 1 })).toThrow("its key does not fit: 1:");
});

test("The initial state and the entries after an upgrade are checked, too", () => {
  const first = defineNotes(line);
  expect(() => testChain(first, { ...TRUSTED, initialState: {} })).toThrow('entry "first" of notes');
  const chain = testChain(first, { ...TRUSTED, initialState: { n: 1 } });
  const defineSecond = (n: number) =>
    defineNotes(z.object({ n: z.int().min(2) })).upgradeFrom(first, n === 1 ? {} : { notes: () => ({ n }) });
  expect(() => chain.upgrade(defineSecond(1))).toThrow('entry "first" of notes');
  expect(chain.upgrade(defineSecond(2)).state.notes.get("first")).toEqual({ n: 2 });
});

test("Under rules 8, an operation does not run the schema, so old blocks keep their results", () => {
  let runs = 0;
  const notes = defineNotes(z.int().refine(() => ++runs));
  const state = { get: () => undefined, range: () => [], put: () => undefined, delete: () => undefined };
  notes.execute(Buffer.from('{"put":{"key":"a","value":"no number"}}'), state, { version: 1, rules: 8 } as never);
  expect(runs).toBe(0);
});

test("The receipt of trusted code leaves out the words of the schema's library", () => {
  const state = { get: () => undefined, range: () => [], put: () => undefined, delete: () => undefined };
  const payload = Buffer.from('{"put":{"key":"a","value":"no number"}}');
  expect(() => defineNotes(z.int()).execute(payload, state, { version: 1, rules: 9 } as never)).toThrow(
    expect.objectContaining({ code: "INVALID_ENTRY", message: 'entry "a" of notes does not fit its schema' }),
  );
});
