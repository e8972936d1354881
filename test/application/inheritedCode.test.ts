/**
 * Code that `nextVersion` inherits runs as it is. Only in a trusted file of release 0.6.0 does it fail if it uses the
 * earlier form of an entry.
 */
import { describe, expect, test } from "vitest";
import { z } from "zod";
import type { Application } from "../../chain/execution/application.ts";
import { accounts, approvedBy } from "../../src/accounts/v2/index.ts";
import { anybody, application, type Collection, collection } from "../../src/application/index.ts";
import { loadIsolatedApplication } from "../../src/runtime/isolation/isolatedApplication.ts";
import { encodePayload } from "../../src/application/json.ts";
import { loadApplication } from "../../src/runtime/loading/loadApplication.ts";
import { keyOf, testChain } from "../../tools/sim/testChain.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { BLOCK, HEAD, newState, packSource } from "../runtime/isolation/guests.ts";
import { write } from "../runtime/sandbox/written.ts";

type Row = z.output<z.ZodAny>;
type Convert = (row: Row) => Row;
type Use = (row: Row, rows: Collection<Row>) => unknown;

const ROW = { cents: 5, status: "open", to: { zip: 1 }, lines: [{ kg: 1 }], byName: { ann: { kg: 1 } } };
const declare = () => ({
  rows: collection<Row>()
    .index("all", () => 1)
    .versioned(),
});
const begin = () => application("rows", declare()).genesis(z.any(), (_, { rows }) => rows.set("a", ROW));

const move: Convert = ({ cents, ...row }) => ({ ...row, amount: { cents } });
const moveBack: Convert = ({ amount, ...row }) => ({ ...row, cents: amount.cents });
const add: Convert = (row) => ({ ...row, currency: "EUR" });
const rename: Convert = ({ currency, ...row }) => ({ ...row, iso: currency });
const box: Convert = (row) => ({ ...row, cents: { value: row.cents } });
const weigh: Convert = ({ kg }) => ({ grams: 1000 * kg });
const weighLines: Convert = (row) => ({ ...row, lines: row.lines.map(weigh) });
const weighNames: Convert = (row) => ({
  ...row,
  byName: Object.fromEntries(Object.entries(row.byName).map(([name, each]) => [name, weigh(each)])),
});
const create: Use = (_, rows) => rows.set("b", ROW);
const update: Use = (row, rows) => rows.set("a", { ...row, status: row.note ?? "closed" });

/** Makes an application behave as a trusted file of release 0.6.0 does in the blocks that name it. */
function withChecks<A extends Application & { setOptionalFields(fields: []): void }>(code: A): A {
  const execute = code.execute.bind(code);
  code.setOptionalFields([]);
  code.execute = (payload, state, context) => execute(payload, state, { ...context, isCodeUnnamed: false });
  return code;
}

describe.each(["function", "generator"])("After a migration by a %s", (kind) => {
  function run(converters: readonly Convert[], use: Use, isChecked = true): unknown {
    let newest = begin().operation("use", z.null(), (_, { rows }) => use(rows.get("a"), rows));
    for (const convert of converters) {
      const generator = function* ({ rows }: Row) {
        for (const [key, row] of rows.entries()) yield rows.set(key, convert(row));
      };
      newest = newest.nextVersion(declare(), kind === "function" ? { rows: convert } : generator);
    }
    const code = newest.nextVersion();
    return testChain(isChecked ? withChecks(code) : code)
      .as("ann")
      .use(null).result;
  }

  test("Inherited code gets plain objects", () => {
    const isPlain: Use = (row) => row instanceof Object && Object.getPrototypeOf(row) === Object.prototype;
    expect(run([move], isPlain, false)).toBe(true);
    expect(run([move], isPlain)).toBe(false);
  });

  test.each<[string, Convert[], Use]>([
    ["reads rows.cents, which version 2 removes", [move, add], (row) => row.cents > 1],
    ["reads rows.cents, which version 3 removes", [add, move], (row) => row.cents > 1],
    ["reads rows.status", [(row) => (delete row.status, row)], (row) => row.status],
    ["reads rows.to,", [({ status, ...details }) => ({ status, details })], (row) => row.to],
    ["reads rows.to.zip", [(row) => ({ ...row, to: { code: row.to.zip } })], (row) => row.to.zip],
    ["reads rows.lines.*.kg", [weighLines], (row) => row.lines[0].kg],
    ["reads rows.byName.*.kg", [weighNames], (row) => row.byName.ann.kg],
    ["computes with rows.cents", [box], (row) => row.cents > 1],
    ["writes rows.cents", [move], (row, rows) => rows.set("a", { ...row, cents: 1 })],
    ["writes rows.lines.*.kg", [weighLines], (row, rows) => (row.lines.push({ kg: 2 }), rows.set("a", row))],
    ["writes an entry without rows.currency", [add], create],
    ["writes an entry without rows.iso", [add, rename], create],
    ["writes an entry without rows.cents.value", [box], create],
  ])("Only with the checks does an inherited operation fail if it %s", (message, converters, use) => {
    expect(() => run(converters, use)).toThrow(`the inherited operation use ${message}`);
    expect(() => run(converters, use, false)).not.toThrow();
  });

  test.each<[string, Convert[], Use]>([
    ["spread an entry and read an optional field", [move, add, rename, weighLines], update],
    ["store, clone and return an entry", [move], (row, rows) => (rows.set("b", row), [structuredClone(row), row])],
    ["ask for the form", [move], (row) => ("cents" in row ? row.cents : row.amount.cents)],
    ["read a missing key of a record", [weighNames], (row) => row.byName.bob],
    ["read a record that was emptied", [(row) => ({ ...row, byName: {} })], (row) => row.byName.ann],
    ["read an optional field that was cleared", [(row) => ({ ...row, note: undefined })], update],
    ["write values that were only corrected", [(row) => ({ ...row, cents: 2 * row.cents, status: "" })], create],
    ["leave out a field that was given a default", [(row) => ({ ...row, note: row.note ?? "" })], create],
    ["leave out a renamed optional field", [rename], create],
    ["leave out a field that only other entries got", [(row) => (row.status === "open" ? row : add(row))], create],
    ["write a field that only other entries lost", [(row) => (row.status === "open" ? row : move(row))], create],
    ["write a field that has come back", [move, moveBack], create],
  ])("An inherited operation may %s", (_, converters, use) => {
    expect(() => run(converters, use)).not.toThrow();
  });
});

test("A collection that is not declared again keeps its type, so nothing is checked", () => {
  const first = begin().operation("use", z.null(), (_, { rows }) => create(null, rows));
  expect(() =>
    testChain(withChecks(first.nextVersion({}, { rows: add })))
      .as("ann")
      .use(null),
  ).not.toThrow();
});

test("Policies, admit, queries and jobs are checked in each way of reading, unless they are defined again", () => {
  const first = begin()
    .use(accounts())
    .operation(
      "accept",
      z.null(),
      approvedBy((_, { rows }) => ({ count: rows.get("a").cents > 1 ? 2 : 1 })),
      () => 0,
    )
    .operation("screened", z.null(), anybody, () => 0)
    .admit((names, { rows }) => names.includes("screened") && rows.get("a").cents)
    .query("read", z.int(), (way, { rows }) => {
      const [[entry], [version]] = [rows.by("all").entries(), rows.history("a")];
      return [...rows.values(), entry?.[1], version?.value, rows.asOf("a", { height: 0 })][way].cents;
    })
    .job("sum", z.null(), { over: (_, { rows }) => rows.by("all"), each: ([, row]) => void Number(row.cents) })
    .operation("start", z.null(), anybody, (_, { sum }) => sum.start("all", null));
  const organisations = { north: { title: "North", admins: { ann: keyOf("ann"), bob: keyOf("bob") } } };
  const upgrade = () => first.nextVersion(declare(), { rows: move });
  const chain = testChain(first, { initialState: { organisations } }).upgrade(withChecks(upgrade()));
  expect(() => chain.as("ann").accept(null)).toThrow("operation accept reads rows.cents");
  expect(() => chain.as("ann").screened(null)).toThrow("admit reads rows.cents");
  for (const way of [0, 1, 2, 3]) expect(() => chain.query.read(way)).toThrow("query read reads rows.cents");
  chain.as("ann").start(null);
  chain.runPieces();
  expect(chain.failed[0]?.message).toContain("job sum reads rows.cents");
  const repaired = upgrade()
    .job("sum", z.null(), { over: (_, { rows }) => rows, each: () => undefined })
    .query("read", z.int(), (_, { rows }) => rows.get("a").cents ?? 0);
  expect(testChain(withChecks(repaired), { initialState: { organisations } }).query.read(0)).toBe(0);
});

/** The sandbox refuses the converter of `dates` on a stub, which is no time zone. */
const SOURCE = `export default application("odd", { rows: collection(), dates: collection() })
  .genesis(any, (_, { rows }) => rows.set("a", { cents: 5 }))
  .operation("read", any, (field, { rows }) => rows.get("a")[field] ?? null)
  .operation("date", any, (_, { dates }) => dates.set("a", {}))
  .nextVersion({ rows: collection(), dates: collection() }, {
    rows: ({ cents }) => ({ amount: { cents } }),
    dates: ({ timeZone }) => new Date(0).toLocaleString("en-US", { timeZone }),
  });`;

function loadTrusted(): Application {
  const head = HEAD.replace(
    "cairn-ledger/application",
    new URL("../../src/application/index.ts", import.meta.url).href,
  );
  // A packed file would need the built library, so this source turns the checks on.
  const main = 'import app from "./app.js"; app.setOptionalFields([]); export default app;';
  const loaded = loadApplication("./main.js", write(scratchDirectory(), { "main.js": main, "app.js": head + SOURCE }));
  return loaded.ok ? loaded.value : expect.fail(loaded.error);
}

test("The checks begin with version 8 of the rules", () => {
  const code = loadTrusted();
  const state = newState();
  code.initialize(null, state, 2);
  const run = (json: object, rules: number): string =>
    new TextDecoder().decode(code.execute(encodePayload(json), state, { ...BLOCK, version: 2, rules }));
  expect(run({ read: "cents" }, 7)).toBe('{"ok":true,"result":null}');
  expect(() => run({ read: "cents" }, 8)).toThrow(expect.objectContaining({ code: "OLD_FORM" }) as Error);
  expect(run({ read: "note" }, 8)).toBe('{"ok":true,"result":null}');
  expect(run({ date: null }, 8)).toBe('{"ok":true}');
});

test("Isolated code has no checks", async () => {
  const [packed, state] = [await packSource(SOURCE, 2), newState()];
  const code = loadIsolatedApplication(packed);
  code.initialize(null, state, 2);
  const receipt = code.execute(encodePayload({ read: "cents" }), state, { ...BLOCK, version: 2, rules: 8 });
  expect(new TextDecoder().decode(receipt)).toBe('{"ok":true,"result":null}');
  expect(packed.modules.some(({ text }) => text.includes("the inherited"))).toBe(false);
});
