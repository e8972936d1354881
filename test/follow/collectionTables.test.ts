/** Collections as tables, in a real SQLite and a real PostgreSQL. */
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import * as fc from "fast-check";
import { Client } from "pg";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { z } from "zod";
import { sha256Hex } from "../../base/hash.ts";
import { fromBinaryString, utf8 } from "../../base/bytes.ts";
import { encodeKey, type Key } from "../../src/application/key.ts";
import {
  addDeclaredFields,
  type Column,
  groupByCollection,
  computeColumns,
  defineTable,
  type StoredForms,
} from "../../src/follow/collectionTables.ts";
import { openPostgres } from "../../src/follow/postgres.ts";
import { readPostgresUrl } from "../../src/follow/postgresUrl.ts";
import { openSqlite } from "../../src/follow/sqlite.ts";
import { RowBatch, type TargetDatabase } from "../../src/follow/tables.ts";
import { describeStoredPart, type Schema, toJsonSchema } from "../../src/application/schema.ts";
import { listSchemaFields } from "../../src/http/json/schemaFields.ts";
import { POSTGRES, PostgresServer, WITHOUT_POSTGRES } from "../fixtures/postgres.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const CHAIN = sha256Hex(utf8("chain"));

interface Entry {
  readonly collection: string;
  readonly key: Key;
  readonly value?: unknown;
}

interface Databases {
  open(name: string): Promise<TargetDatabase>;
  query(name: string, text: string): Promise<readonly Record<string, unknown>[]>;
  url?(name: string): string;
  end(): Promise<void>;
}

function inSqlite(): Databases {
  const dir = scratchDirectory();
  return {
    open: (name) => openSqlite(join(dir, name), CHAIN),
    query: async (name, text) => {
      const connection = new Database(join(dir, name));
      try {
        const statement = connection.prepare<[], Record<string, unknown>>(text);
        if (statement.reader) return statement.all();
        statement.run();
        return [];
      } finally {
        connection.close();
      }
    },
    end: async () => rmSync(dir, { recursive: true }),
  };
}

async function inPostgres(): Promise<Databases> {
  const server = new PostgresServer();
  server.demandPasswords();
  await server.start();
  // A connection costs the server much more than a query does.
  const readers = new Map<string, Client>();
  return {
    open: async (name) => {
      if (!readers.has(name)) {
        await server.query("postgres", `CREATE DATABASE ${name}`);
        readers.set(name, new Client(server.url(name)));
        await readers.get(name).connect();
      }
      return openPostgres(readPostgresUrl(server.url(name)), CHAIN);
    },
    query: async (name, text) => (await readers.get(name)?.query(text))?.rows ?? server.query(name, text),
    url: (name) => server.url(name),
    end: async () => {
      for (const reader of readers.values()) await reader.end();
      await server.remove();
    },
  };
}

/** Turns back what `toDatabaseJson` does to characters that PostgreSQL refuses. */
const original = (text: string): string =>
  text.replace(/(\\+)u(0000|d[89a-f][\da-f]{2})/g, (_, slashes: string, digits: string) => {
    const half = slashes.slice(0, slashes.length / 2);
    return slashes.length % 2 === 0 ? `${half}u${digits}` : half + String.fromCharCode(Number.parseInt(digits, 16));
  });

/** JSON with the members of objects in order, and texts as they were. */
function canonical(value: unknown, textOf = (text: string): string => text): string {
  if (typeof value === "string") return JSON.stringify(textOf(value));
  if (typeof value !== "object" || value === null) return JSON.stringify(value);
  if (Array.isArray(value)) return `[${value.map((each) => canonical(each, textOf)).join()}]`;
  const members = Object.entries(value).map(
    ([name, each]) => `${JSON.stringify(textOf(name))}:${canonical(each, textOf)}`,
  );
  return `{${members.sort().join()}}`;
}

const text = fc.oneof(
  fc.string({ unit: "binary", maxLength: 12 }),
  fc
    .array(fc.constantFrom("\0", "\ud83d", "\ude00", "\\", "u0000", "ud83d", "a", "'", '"', "\n"), { maxLength: 6 })
    .map((each) => each.join("")),
  fc.constantFrom("", "x".repeat(300_000), "'; DROP TABLE blocks; --"),
);
const number = fc.oneof(
  fc.integer(),
  fc.double({ noNaN: true, noDefaultInfinity: true }),
  fc.constantFrom(Number.MAX_VALUE, 5e-324, 2 ** 53),
);
const name = fc.oneof(
  fc.constantFrom(
    "id",
    "ID",
    "key",
    "value",
    "key_bytes",
    "xmin",
    "ctid",
    "order",
    "__proto__",
    "größe",
    "a b",
    "n".repeat(70),
  ),
  text.filter((each) => each.length < 100),
);
const { value: anyValue } = fc.letrec((tie) => ({
  value: fc.oneof({ maxDepth: 3 }, text, number, fc.boolean(), fc.constant(null), tie("list"), tie("object")),
  list: fc.array(tie("value"), { maxLength: 3 }),
  object: fc.array(fc.tuple(name, tie("value")), { maxLength: 5 }).map((members) => Object.fromEntries(members)),
}));
const part = fc.oneof(
  text.filter((each) => each.length < 50).map((each) => each.toWellFormed()),
  number,
  fc.boolean(),
);
const entry: fc.Arbitrary<Entry> = fc
  .record({
    collection: fc.constantFrom(
      "items",
      "Items",
      "blocks",
      "keys",
      "keys_key",
      "items_pkey",
      "pg_class",
      "select",
      "c".repeat(64),
    ),
    key: fc.oneof(part, fc.constantFrom("a", "b"), fc.array(part, { minLength: 2, maxLength: 3 })),
    value: fc.option(anyValue, { nil: undefined }),
  })
  .map(({ value, ...rest }) => ({ ...rest, ...(value !== undefined && { value }) }));

/** Lists the words in the SQL that `follow` runs. A name can change a statement's meaning only if it is one of them. */
function listStatementWords(): string[] {
  const statements = ["sqlite", "sqliteCollections", "postgres", "postgresCollections"]
    .flatMap((file) => readFileSync(new URL(`../../src/follow/${file}.ts`, import.meta.url), "utf8").match(/`[^`]*`/g)!)
    .filter((each) => /SELECT|INSERT|CREATE/.test(each));
  return [
    ...new Set(
      statements
        .join()
        .toLowerCase()
        .match(/[a-z]\w*/g),
    ),
  ];
}

const FIELDS = ["a", "b", "c"];
/** The kinds of fields, each with a stored value and the type of its column. */
const KINDS = {
  text: { schema: z.string(), value: "x", type: "text" },
  number: { schema: z.int(), value: 5, type: "numeric" },
  flag: { schema: z.boolean(), value: true, type: "boolean" },
  list: { schema: z.array(z.int()), value: [1], type: "jsonb" },
  converted: { schema: z.coerce.date().transform((date) => date.getTime()), value: 9, type: "numeric" },
  either: { schema: z.union([z.int(), z.string()]).transform(String).pipe(z.string()), value: "7", type: "text" },
} as const;

/** A version of a collection. Each of its `rows` lists the fields that the entry has, if the version has them. */
const form = fc.record({
  schema: fc.constantFrom("closed", "closed", "open", "undescribed", "none"),
  kinds: fc.dictionary(fc.constantFrom(...FIELDS), fc.constantFrom(...(Object.keys(KINDS) as (keyof typeof KINDS)[])), {
    minKeys: 1,
  }),
  rows: fc.array(fc.subarray(FIELDS), { minLength: 1, maxLength: 3 }),
  keyNames: fc.constantFrom<string[]>([], ["month"], ["month", "payer"], ["payer", "month"]),
});
type Form = typeof form extends fc.Arbitrary<infer T> ? T : never;

function toSchema({ schema, kinds }: Form): Schema {
  const shape = Object.fromEntries(Object.entries(kinds).map(([name, kind]) => [name, KINDS[kind].schema.optional()]));
  if (schema === "undescribed")
    return { "~standard": { version: 1, vendor: "test", validate: (value) => ({ value }) } };
  return schema === "open" ? z.looseObject(shape) : z.object(shape);
}

function listEntries({ kinds = {}, rows = [], keyNames = [] }: Partial<Form> = {}): Entry[] {
  return rows.map((row, at) => ({
    collection: "lots",
    key: keyNames.length === 0 ? `key ${at}` : keyNames.map((name) => (name === "month" ? at : "north")),
    value: Object.fromEntries(
      Object.entries(kinds).flatMap(([name, kind]) => (row.includes(name) ? [[name, KINDS[kind].value]] : [])),
    ),
  }));
}

describe.each<readonly [string, boolean, () => Promise<Databases>]>([
  ["SQLite", true, async () => inSqlite()],
  [`PostgreSQL${POSTGRES === undefined ? ` (${WITHOUT_POSTGRES})` : ""}`, POSTGRES !== undefined, inPostgres],
])("%s", (where, isThere, make) => {
  let databases: Databases;
  beforeAll(async () => {
    if (isThere) databases = await make();
  });
  afterAll(() => databases?.end());

  /** Writes the next block of a copy. */
  async function writeBlock(name: string, given: readonly { readonly receipt?: object }[]): Promise<void> {
    const target = await databases.open(name);
    const height = target.position.height + 1;
    const transactions = given.map(({ receipt: _, ...each }, index) => ({ ...each, index, bytes: "AAAA" }));
    const header = { parent: target.position.id, view: 1, producer: "p", time: 1 };
    const receipts = given.map(({ receipt }) => ({ ok: true, ...receipt }));
    const batch = new RowBatch(target.position, false);
    batch.add({
      height,
      id: `block ${height}`,
      header,
      transactionCount: given.length,
      transactions,
      receipts,
    } as never);
    await target.write(batch);
    await target.close();
  }

  test.skipIf(!isThere)("Scheduled calls differ from other transactions", async () => {
    await writeBlock("calls", [
      { id: "call", operations: [{ close: {} }], scheduledFor: 1_767_225_600_123 },
      { id: "submitted", operations: [{ close: {} }] },
    ]);
    const calls = await databases.query(
      "calls",
      "SELECT id, scheduled_for FROM transactions JOIN cairn_calls USING (id)",
    );
    expect(JSON.stringify(calls)).toBe('[{"id":"call","scheduled_for":"2026-01-01T00:00:00.123Z"}]');
  });

  test.skipIf(!isThere)(
    "Each transaction of a request shows its ending, also in a copy from before the table of endings",
    async () => {
      const [a, b, c, d] = ["a", "b", "c", "d"].map((letter) => letter.repeat(64));
      const given = (request: string, missing: number) => ({ approvalGiven: { request, operation: "sell", missing } });
      const ended = (request: string, status: string, reason?: string) => ({
        requestEnded: { request, status, reason, operation: "sell" },
      });
      const send = (id: string, operation: object, ...events: unknown[]) => ({
        id,
        operations: [operation],
        receipt: { events },
      });
      const readOutcomes = async () =>
        (await databases.query("ends", "SELECT * FROM cairn_outcomes ORDER BY height, transaction_index, outcome")).map(
          ({ id, outcome, request, ending, reason }) =>
            [id, outcome, request?.[0], ending, reason].filter(Boolean).join(" "),
        );
      await writeBlock("ends", [
        ...[a, b, c, d].map((request) => send(`open-${request[0]}`, { sell: {} }, given(request, 1))),
        send("partial", { decline: { request: a } }),
        send("void", { approve: { request: b } }, ended(b, "void")),
        send("last", { approve: { request: c } }, given(c, 0)),
        send("odd", { raw: {} }, "text", 7, null, { requestEnded: "x" }, ended("7", "void")),
      ]);
      const first = ["open-b void b void", "open-c executed later c executed", "open-d waiting d"];
      const second = ["void void b void", "last executed c executed", "odd done"];
      const before = ["open-a waiting a", ...first, "partial done", "partial waiting a", ...second];
      expect(await readOutcomes()).toEqual(before);

      const onTable = where === "SQLite" ? "" : " ON transactions";
      for (const dropped of ["VIEW cairn_outcomes", "TABLE cairn_endings", `TRIGGER cairn_add_endings${onTable}`])
        await databases.query("ends", `DROP ${dropped}`);
      await writeBlock("ends", [
        { id: "late", operations: [{ approve: { request: a } }], receipt: { ok: false, code: "TRANSACTION_FAILED" } },
        send("sweep", { "cairn.requests": {} }, ended(a, "void", "CUT_OFF")),
      ]);
      const ending = "a void CUT_OFF";
      expect(await readOutcomes()).toEqual([
        `open-a void ${ending}`,
        ...first,
        "partial done",
        `partial void ${ending}`,
        ...second,
        `late failed ${ending}`,
        "sweep done",
        `sweep void ${ending}`,
      ]);
    },
  );

  /** Writes entries as the state of the next block. */
  const write = (name: string, ...entries: readonly Entry[]) => writeConverted(name, {}, ...entries);

  async function writeConverted(
    name: string,
    convertedBy: Record<string, number>,
    ...entries: readonly Entry[]
  ): Promise<void> {
    const target = await databases.open(name);
    try {
      const tables = await target.openCollections();
      await tables.begin();
      await tables.put(groupByCollection(entries, { months: ["month", "party"], clashes: ["id", "n".repeat(64)] }));
      await tables.commit((tables.height ?? -1) + 1, { convertedBy, optionalFields: { items: ["tag"] } });
    } finally {
      await target.close();
    }
  }

  test.skipIf(!isThere)(
    "The fields of a schema have their columns before an entry has them, and keep them",
    async () => {
      const target = await databases.open("declared");
      const tables = await target.openCollections();
      const copy = async (lots: Record<string, string>, ...entries: readonly Entry[]) => {
        await tables.begin();
        await tables.put(addDeclaredFields(groupByCollection(entries, {}), { fields: { lots } }, true));
        await tables.commit((tables.height ?? -1) + 1, { convertedBy: { lots: 2 }, fields: { lots } });
      };
      await copy({ note: "string", size: "number" }, { collection: "lots", key: "a", value: { size: 1 } });
      await copy({ note: "string", size: "number", soldAt: "number" });
      await target.close();
      const [row] = await databases.query("declared", "SELECT key, note, soldat + 1 AS later FROM lots");
      expect(row).toEqual({ key: "a", note: null, later: null });
    },
  );

  /** Copies the state of a version, and returns each column of the table with its type and values. */
  async function copyVersion(file: string, form: Form, version: number, earlier?: Form) {
    const target = await databases.open(file);
    const tables = await target.openCollections();
    const keyNames = { lots: form.keyNames };
    const entries = [...listEntries(earlier).map(({ value: _, ...entry }) => entry), ...listEntries(form)];
    const schemas =
      form.schema === "none" ? undefined : { lots: toJsonSchema(toSchema(form), describeStoredPart) ?? {} };
    const described = listSchemaFields(schemas);
    await tables.begin();
    await tables.put(addDeclaredFields(groupByCollection(entries, keyNames), described, true));
    await tables.commit(version, { convertedBy: { lots: version }, ...described, keyNames });
    await target.close();
    const [{ columns } = {}] = await databases.query(file, "SELECT columns FROM cairn_collections");
    const rows = await databases.query(file, "SELECT * FROM lots ORDER BY key_bytes");
    const real =
      "SELECT column_name AS name, data_type AS type FROM information_schema.columns WHERE table_name = 'lots'";
    const types = (where === "SQLite" ? JSON.parse(columns as string) : await databases.query(file, real)) as Column[];
    return new Map(types.map(({ name, type }) => [name, { type, values: rows.map((row) => row[name]) }]));
  }

  test.skipIf(!isThere)(
    "A copy that has followed upgrades equals a new one, but for fields of unknown fate",
    { tags: ["slow"] },
    async () => {
      const [followed, fresh] = ["followed", "fresh"];
      const empty = async (file: string) => {
        const target = await databases.open(file);
        await target.openCollections();
        await target.close();
        for (const sql of ["DROP TABLE IF EXISTS lots", "DELETE FROM cairn_collections"])
          await databases.query(file, sql);
      };
      const property = fc.property(fc.array(form, { minLength: 2, maxLength: 3 }), async (forms) => {
        for (const file of [followed, fresh]) await empty(file);
        let [before, after] = [new Map(), new Map()] as Awaited<ReturnType<typeof copyVersion>>[];
        for (const [at, each] of forms.entries())
          [before, after] = [after, await copyVersion(followed, each, at + 1, forms[at - 1])];
        const last = forms.at(-1) as Form;
        const expected = await copyVersion(fresh, last, forms.length);
        const unknown =
          last.schema === "closed" ? [] : FIELDS.filter((name) => before?.has(name) && !expected.has(name));
        const values = last.rows.map(() => null);
        for (const name of unknown) expected.set(name, { type: expect.any(String), values });
        // Reports rely on the type of a column without values, which the type `json` of its field does not contradict.
        for (const [name, column] of expected)
          if (column.type === "jsonb" && column.values.every((value) => value === null))
            column.type = expect.toBeOneOf(["jsonb", before?.get(name)?.type]);
        expect(after).toEqual(expected);
        for (const [name, kind] of Object.entries(last.kinds))
          if (last.rows.some((row) => row.includes(name))) expect(after?.get(name)?.type).toBe(KINDS[kind].type);
      });
      await fc.assert(property, { numRuns: 25, seed: 7 });
    },
  );

  test.skipIf(!isThere)("Tables hold every entry that an application can have", async () => {
    let run = 0;
    const property = fc.property(fc.array(fc.array(entry, { maxLength: 12 }), { maxLength: 4 }), async (rounds) => {
      const file = `any${run++}`;
      const model = new Map<string, string>();
      for (const entries of rounds) {
        await write(file, ...entries);
        for (const { collection, key, value } of entries) {
          const place = `${collection} ${Buffer.from(fromBinaryString(encodeKey(key))).toString("hex")}`;
          if (value === undefined) model.delete(place);
          else model.set(place, canonical(value));
        }
      }
      if (rounds.length === 0) return;
      const found = new Map<string, string>();
      for (const { collection, table_name: table } of await databases.query(file, "SELECT * FROM cairn_collections")) {
        for (const row of await databases.query(file, `SELECT value, key_bytes FROM "${table as string}"`)) {
          const value: unknown =
            typeof row["value"] === "string" && where === "SQLite" ? JSON.parse(row["value"]) : row["value"];
          found.set(
            `${collection as string} ${(row["key_bytes"] as Buffer).toString("hex")}`,
            canonical(value, original),
          );
        }
      }
      expect(found).toEqual(model);
    });
    await fc.assert(property, { numRuns: 5, seed: 29 });
  });

  test.skipIf(!isThere)("Every word of the statements can name a collection and a field", async () => {
    const words = listStatementWords();
    expect(words).toEqual(expect.arrayContaining(["excluded", "json_each"]));
    const names = [...words, "sqlite", "Sqlite", "constructor", "rowid", "oid", "old", "new", "main", "temp", "public"];
    const entries = (value: unknown) => names.map((each) => ({ collection: each, key: "a", value: { [each]: value } }));
    await write("words", ...entries(1));
    await write("words", ...entries("second"));
    const selects = (await databases.query("words", "SELECT * FROM cairn_collections")).map((row) => {
      const [, field] = typeof row["columns"] === "string" ? JSON.parse(row["columns"]) : row["columns"];
      return `SELECT '${row["collection"] as string}' AS name, "${field.name}" AS found FROM "${row["table_name"] as string}"`;
    });
    const rows = await databases.query("words", selects.join(" UNION ALL "));
    expect(rows.filter(({ found }) => found !== "second")).toEqual([]);
    expect(rows).toHaveLength(new Set(names).size);
    expect(await databases.query("words", "SELECT * FROM cairn_outcomes")).toEqual([]);
  });

  test.skipIf(!isThere)("Names that are too long, or differ only in case, each get a column", async () => {
    const fields = ["id", "ID", "Id", "id_", "राशि", "n".repeat(63), "n".repeat(70), "語".repeat(30), "語".repeat(31)];
    const value = Object.fromEntries(fields.map((each) => [each, each]));
    await write("clashes", { collection: "clashes", key: ["first", "second"], value });
    const [row = {}] = await databases.query("clashes", "SELECT * FROM clashes");
    expect(Object.values(row)).toEqual(expect.arrayContaining(["first", "second", ...fields]));
  });

  test.skipIf(!isThere)("Transactions hold all JSON that an application accepts", async () => {
    let run = 0;
    const property = fc.property(fc.array(anyValue, { minLength: 1, maxLength: 20 }), async (values) => {
      const target = await databases.open(`blocks${run}`);
      const batch = new RowBatch(target.position, false);
      const transactions = values.map((input, index) => ({
        id: sha256Hex(utf8(`${index}`)),
        index,
        bytes: "AAAA",
        operations: [{ open: input }],
      }));
      const receipts = values.map((result) => ({ ok: true, result }));
      const header = { height: 0, parent: CHAIN, view: 1, producer: CHAIN, time: 0 };
      const id = sha256Hex(utf8("block"));
      batch.add({ height: 0, id, header, transactionCount: values.length, transactions, receipts } as never);
      await target.write(batch);
      await target.close();
      const written = "SELECT operations, receipt FROM transactions ORDER BY transaction_index";
      const rows = await databases.query(`blocks${run++}`, written);
      const found = rows.map(({ operations, receipt }) =>
        [operations, receipt].map((json) => canonical(typeof json === "string" ? JSON.parse(json) : json, original)),
      );
      expect(found).toEqual(transactions.map(({ operations }, i) => [canonical(operations), canonical(receipts[i])]));
    });
    await fc.assert(property, { numRuns: 10, seed: 29 });
  });

  test.skipIf(!isThere)("Parts of the key and members of the value are columns", async () => {
    const shipment = (state: string, quantity: number) => ({ state, quantity, sentBy: null, tags: ["a"] });
    await write("columns", { collection: "shipments", key: ["2026-11", 1] });
    await write(
      "columns",
      { collection: "shipments", key: ["2026-12", 1], value: shipment("sent", 2) },
      { collection: "shipments", key: ["2026-12", 2], value: { ...shipment("sent", 0.5), late: true } },
      { collection: "shipments", key: ["2027-01", 1], value: shipment("lost", 7) },
      { collection: "balances", key: "ann", value: 7 },
      { collection: "months", key: ["2026-12", "ann"], value: { month: "of the value", done: 3 } },
    );
    const report = "SELECT state, sum(quantity) AS sum FROM shipments WHERE key1 < '2027' GROUP BY state";
    expect((await databases.query("columns", report)).map(({ state, sum }) => [state, Number(sum)])).toEqual([
      ["sent", 2.5],
    ]);
    expect(await databases.query("columns", "SELECT key2 FROM shipments WHERE late")).toHaveLength(1);
    const [first = {}] = await databases.query("columns", "SELECT * FROM shipments");
    expect(Object.keys(first).slice(0, 3)).toEqual(["key1", "key2", "state"]);
    expect(await databases.query("columns", "SELECT month, party, month_ FROM months")).toEqual([
      { month: "2026-12", party: "ann", month_: "of the value" },
    ]);
    expect(await databases.query("columns", "SELECT key FROM balances")).toEqual([{ key: "ann" }]);
  });

  test.skipIf(!isThere)("Columns follow an application that changes its members and their types", async () => {
    const all = (value: (i: number) => object) =>
      Array.from({ length: 3 }, (_, i) => ({ collection: "items", key: `${i}`, value: value(i) }));
    await write("types", ...all((i) => ({ size: i, note: null })));
    await write("types", ...all((i) => ({ size: `${i} m`, note: i, isNew: i > 1 })));
    const rows = await databases.query(
      "types",
      "SELECT size, note + 1 AS next FROM items WHERE isNew AND size LIKE '2%'",
    );
    expect(rows.map(({ size, next }) => [size, Number(next)])).toEqual([["2 m", 3]]);
    await write("types", { collection: "items", key: "3", value: { size: 4 } }, { collection: "items", key: "0" });
    expect(await databases.query("types", "SELECT size FROM items ORDER BY key")).toEqual(
      ["1 m", "2 m", 4].map((size) => ({ size })),
    );
  });

  test.skipIf(!isThere)("An upgrade may change the type of a key while its table is empty", async () => {
    await write("rekeyed", { collection: "items", key: 1, value: 1 });
    await writeConverted("rekeyed", { items: 2 }, { collection: "items", key: 1 });
    await writeConverted("rekeyed", { items: 2 }, { collection: "items", key: "D-2", value: 2 });
    expect(await databases.query("rekeyed", "SELECT key FROM items WHERE key LIKE 'D%'")).toEqual([{ key: "D-2" }]);
  });

  test.skipIf(!isThere)("A column is dropped when an upgrade removes its field, and at no other time", async () => {
    const query = (text: string) => databases.query("removed", text);
    const put = (version: number, value?: object) =>
      writeConverted(
        "removed",
        { items: version, untyped: version },
        ...["items", "others", "untyped"].map((collection) => ({ collection, key: "a", value })),
      );
    await put(1, { cents: 1, note: "a", tag: "b" });
    await query("CREATE INDEX cheap ON items (cents)");
    await query("CREATE VIEW total AS SELECT sum(cents) FROM items");
    await expect(put(2, { amount: 1, note: null })).rejects.toThrow(/view total.* drop the view/);
    await query("DROP VIEW total");
    await put(2, { amount: 1, note: null });
    await expect(query("SELECT sum(cents) FROM items")).rejects.toThrow("cents");
    expect(await query("SELECT cents FROM others")).toEqual([{ cents: null }]);
    expect(await query("SELECT cents FROM untyped")).toEqual([{ cents: null }]);
    await put(2, { amount: 2 });
    expect(await query("SELECT note, tag FROM items")).toEqual([{ note: null, tag: null }]);
    await put(3);
    expect(await query("SELECT amount FROM items")).toEqual([]);
    await put(3, { cents: "again" });
    await expect(query("SELECT amount FROM items")).rejects.toThrow("amount");
    expect(await query("SELECT cents FROM items")).toEqual([{ cents: "again" }]);
  });

  test.skipIf(!isThere)("Keys are deleted only for the run that the position names", async () => {
    const target = await databases.open("claims");
    try {
      const batch = new RowBatch(target.position, true, { height: -1, id: "a run" });
      batch.putKey({ key: "a", value: "b", version: 1 });
      await target.write(batch);
      await target.clearKeys({ height: -1, id: "another run" });
      expect(await databases.query("claims", "SELECT key FROM keys")).toHaveLength(1);
      await target.clearKeys(batch.last);
      expect(await databases.query("claims", "SELECT key FROM keys")).toEqual([]);
    } finally {
      await target.close();
    }
  });

  test.skipIf(!isThere)("A collection may have the name of an index or of a system table", async () => {
    const names = ["items", "items_pkey", "keys_key", "transactions_id_key", "pg_class"];
    await write("names", ...names.map((collection) => ({ collection, key: "a", value: 1 })));
    for (const { table_name: table } of await databases.query("names", "SELECT * FROM cairn_collections"))
      expect(await databases.query("names", `SELECT key FROM ${table as string}`)).toEqual([{ key: "a" }]);
  });

  if (where === "SQLite") return;

  describe.skipIf(!isThere)("With passwords, views and readers", () => {
    const item = (value: object) => ({ collection: "items", key: "a", value });

    test("A password comes from the file, and a wrong or missing one is a failure that does not pass", async () => {
      await databases.query("postgres", "CREATE USER copier PASSWORD 'right' SUPERUSER");
      const file = join(scratchDirectory(), "passwords");
      const url = `${databases.url("postgres").replace("tester:secret", "copier")}&passfile=${file}`;
      const open = () => openPostgres(readPostgresUrl(url, {}), CHAIN);
      const refusal = (words: string) => ({ mayPass: false, message: expect.stringContaining(words) });
      await expect(open()).rejects.toMatchObject(refusal("set PGPASSWORD"));
      writeFileSync(file, "localhost:*:*:copier:wrong", { mode: 0o600 });
      await expect(open()).rejects.toMatchObject(refusal("check the password"));
      writeFileSync(file, "localhost:*:*:copier:right");
      await (await open()).close();
    });

    test("A field that was null gets the type of its first value", async () => {
      await write("nulls", item({ title: "a", closedAt: null }));
      await databases.query("nulls", "CREATE VIEW report AS SELECT * FROM items");
      await write("nulls", item({ title: "a", closedAt: 7 }));
      expect(await databases.query("nulls", "SELECT closedAt + 1 AS next FROM items")).toEqual([{ next: "8" }]);
    });

    test("A column of text that a view uses takes other types as text", async () => {
      await write("texts", item({ size: "1 m" }));
      await databases.query("texts", "CREATE VIEW sizes AS SELECT size FROM items");
      await write("texts", item({ size: 2 }));
      expect(await databases.query("texts", "SELECT size FROM sizes")).toEqual([{ size: "2" }]);
    });

    async function copyDescribed(name: string, forms: StoredForms, value: object): Promise<void> {
      const target = await databases.open(name);
      const tables = await target.openCollections();
      await tables.begin();
      await tables.put(addDeclaredFields(groupByCollection([item(value)], {}), forms, true));
      await tables.commit((tables.height ?? -1) + 1, forms);
      await target.close();
    }

    test("A field that the schema gives several types is jsonb, whichever values come first", async () => {
      const schema = z.object({ ref: z.union([z.int(), z.string()]), note: z.string().transform(String) });
      const forms = listSchemaFields({ items: toJsonSchema(schema, describeStoredPart) });
      await copyDescribed("unions", forms, { ref: 1, note: "a" });
      await databases.query("unions", "CREATE VIEW report AS SELECT ref #>> '{}' AS ref, upper(note) FROM items");
      await copyDescribed("unions", { ...forms, convertedBy: { items: 2 } }, { ref: 2, note: "a" });
      await copyDescribed("unions", forms, { ref: "A-1", note: "a" });
      expect(await databases.query("unions", "SELECT * FROM report")).toEqual([{ ref: "A-1", upper: "A" }]);
    });

    test.each([
      ["unknown", z.unknown()],
      ["anything", z.any().optional()],
      ["dated", z.union([z.literal("a"), z.coerce.date().transform((date) => date.getTime())])],
      ["annotated", z.unknown().describe("as sent").nullable()],
    ])("A field that takes several types is jsonb in a new copy, and after a conversion: %s", async (name, extra) => {
      const schema = z.object({ extra, note: z.unknown().transform(String).pipe(z.string()).nullable() });
      const forms = listSchemaFields({ items: toJsonSchema(schema, describeStoredPart) });
      for (const items of [1, 2]) {
        await copyDescribed(name, { ...forms, convertedBy: { items } }, { extra: "a", note: "b" });
        const rows = await databases.query(name, "SELECT extra #>> '{}' AS extra, upper(note) FROM items");
        expect(rows).toEqual([{ extra: "a", upper: "B" }]);
      }
    });

    test("A schema that normalises its values gives the columns of its input", async () => {
      const fields = { ref: z.union([z.int(), z.string()]).transform((ref) => ref), note: z.string().optional() };
      const schema = z.object({ ...fields, refund: z.number().transform(Math.round).optional() });
      const copied = schema.transform((each) => ({ ...each }));
      const forms = listSchemaFields({ items: toJsonSchema(copied, describeStoredPart) });
      await copyDescribed("normalised", forms, { ref: 1 });
      const report = "SELECT ref #>> '{}' AS ref, refund + 1 AS next, upper(note) FROM items";
      await databases.query("normalised", `CREATE VIEW report AS ${report}`);
      await copyDescribed("normalised", forms, { ref: "A-1", refund: 2, note: "a" });
      const rows = await databases.query("normalised", "SELECT * FROM report");
      expect(rows).toEqual([{ ref: "A-1", next: "3", upper: "A" }]);
    });

    test("A column stays if the producers take back the file that has added its field", async () => {
      await copyDescribed("returned", { fields: { items: { n: "number", fax: "string" } } }, { n: 1 });
      await databases.query("returned", "CREATE VIEW report AS SELECT * FROM items");
      await copyDescribed("returned", { fields: { items: { n: "number" } } }, { n: 2 });
      expect(await databases.query("returned", "SELECT n, fax FROM report")).toEqual([{ n: "2", fax: null }]);
    });

    test("A field with several types is jsonb also if an upgrade adds it", async () => {
      await write("added", item({ size: 1 }));
      await copyDescribed("added", { fields: { items: { ref: "json" } }, mixedFields: { items: ["ref"] } }, { ref: 1 });
      expect(await databases.query("added", "SELECT ref #>> '{}' AS ref FROM items")).toEqual([{ ref: "1" }]);
    });

    test.each([
      ["no conversion has happened", "unused", {}, "SELECT"],
      ["its collection has been converted", "emptied", { convertedBy: { items: 2 } }, "SELECT"],
      ["a policy uses it", "owned", { convertedBy: { items: 2 } }, "CREATE POLICY own ON items USING (ref = 'A-1')"],
    ])("A text column without values keeps its type under a union if %s", async (_, name, forms, statement) => {
      await write(name, item({ ref: "A-1" }));
      await databases.query(name, statement);
      await copyDescribed(name, { ...forms, fields: { items: { ref: "json" } }, mixedFields: { items: ["ref"] } }, {});
      expect(await databases.query(name, "SELECT FROM items WHERE ref LIKE 'A%'")).toEqual([]);
    });

    test.each([
      ["no conversion has happened", "unconverted", {}, "SELECT"],
      ["its field has several types", "mixed", { convertedBy: { items: 2 }, mixedFields: { items: ["to"] } }, "SELECT"],
      ["an index uses it", "indexed", { convertedBy: { items: 2 } }, 'CREATE INDEX ON items USING gin ("to")'],
      ["a policy uses it", "guarded", { convertedBy: { items: 2 } }, `CREATE POLICY own ON items USING ("to" ? 'a')`],
    ])("A jsonb column whose values are all text keeps its type if %s", async (_, name, forms, statement) => {
      await write(name, item({ to: { iban: "1" } }));
      await databases.query(name, statement);
      for (const to of ["ann", "ben"])
        await copyDescribed(name, { ...forms, fields: { items: { to: "json" } } }, { to });
      expect(await databases.query(name, `SELECT "to" ->> 'iban' AS iban FROM items`)).toEqual([{ iban: null }]);
    });

    test("If a view keeps another column from changing its type, the error says what to do", async () => {
      await write("views", item({ size: 1 }));
      await databases.query("views", "CREATE VIEW sizes AS SELECT size FROM items");
      await expect(write("views", item({ size: "2 m" }))).rejects.toThrow(/view sizes.* drop the view/);
    });

    test("New readers do not queue behind a new column that waits for a long query", async () => {
      await write("locks", item({ size: 1 }));
      const reader = new Client(readPostgresUrl(databases.url("locks")).ways[0]);
      await reader.connect();
      await reader.query("BEGIN; SELECT * FROM items");
      const writing = write("locks", item({ size: 2, colour: "red" }));
      const waiting = () => databases.query("locks", "SELECT FROM pg_locks WHERE NOT granted");
      await expect.poll(waiting, { interval: 10 }).toHaveLength(1);
      expect(await databases.query("locks", "SELECT size FROM items")).toEqual([{ size: "1" }]);
      await reader.end();
      await writing;
      expect(await databases.query("locks", "SELECT colour FROM items")).toEqual([{ colour: "red" }]);
    });
  });
});

test("Tables have the names of their collections, unless others have these", () => {
  const tables = ["shipmentsSent", "Blocks", "x".repeat(64), `${"x".repeat(63)}Y`].reduce<
    ReturnType<typeof defineTable>[]
  >((before, collection) => [...before, defineTable(collection, before)], []);
  expect(tables.map(({ name }) => name)).toEqual([
    "shipmentssent",
    "state_blocks",
    "x".repeat(63),
    `${"x".repeat(60)}_2`,
  ]);
});

test("A part of the key whose name is taken gets an underscore, as in the history of entries that have numbers", () => {
  const entries = [{ collection: "invoices_history", key: [117, 1], value: 0 }];
  const [change] = groupByCollection(entries, { invoices_history: ["number", "number"] });
  expect(computeColumns(defineTable("invoices_history", []), change!).map(({ name }) => name)).toEqual([
    "number",
    "number_",
  ]);
});
