/** Collection tables in SQLite. SQLite columns accept values of any type, so only `cairn_collections` has their types. */
import { isDeepStrictEqual } from "node:util";
import type Database from "better-sqlite3";
import {
  type CollectionChange,
  type CollectionTable,
  type CollectionTables,
  type Column,
  type ColumnType,
  computeColumns,
  type StoredForms,
  defineTable,
} from "./collectionTables.ts";
import { type ColumnReview, type FoundType, listColumnReviews } from "./columnReview.ts";
import { createWriteConflictError, DROP_VIEW_HINT, TargetError } from "./tables.ts";

const CREATE_TABLES_SQL = `
CREATE TABLE cairn_collections (
  collection TEXT PRIMARY KEY NOT NULL,
  table_name TEXT NOT NULL,
  columns TEXT NOT NULL
) STRICT;
ALTER TABLE cairn_position ADD COLUMN state_height INTEGER;`;

/** Maps the types that `json_each` and `typeof` name to column types. */
const COLUMN_TYPE_BY_SQLITE_TYPE: Readonly<Record<string, ColumnType>> = {
  text: "text",
  integer: "numeric",
  real: "numeric",
  true: "boolean",
  false: "boolean",
};

/** Turns the asynchronous methods of an interface into synchronous ones. */
type Synchronous<T> = {
  readonly [N in keyof T]: T[N] extends (...args: infer A) => Promise<void> ? (...args: A) => void : T[N];
};

export function openCollectionTables(connection: Database.Database): Synchronous<CollectionTables> {
  const isMade = connection.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'cairn_collections'").get() !== undefined;
  if (!isMade) connection.transaction(() => connection.exec(CREATE_TABLES_SQL)).immediate();
  return new SqliteCollections(connection);
}

class SqliteCollections implements Synchronous<CollectionTables> {
  readonly #connection: Database.Database;
  readonly #tables = new Map<string, CollectionTable>();
  height: number | undefined;

  constructor(connection: Database.Database) {
    this.#connection = connection;
    this.height = this.#readHeight();
    const rows = connection.prepare<[], CollectionTable & { readonly columns: string }>(
      "SELECT collection, table_name AS name, columns FROM cairn_collections",
    );
    for (const row of rows.all()) {
      this.#tables.set(row.collection, { ...row, columns: JSON.parse(row.columns) as Column[] });
    }
  }

  begin(): void {
    this.#connection.exec("BEGIN IMMEDIATE");
    if (this.#readHeight() !== this.height) throw createWriteConflictError();
  }

  clear(): void {
    for (const { name } of this.#tables.values()) this.#connection.exec(`DELETE FROM "${name}"`);
  }

  put(changes: readonly CollectionChange[]): void {
    for (const change of changes) {
      // A collection with only deletions needs no new table.
      if (change.put.length === 0 && !this.#tables.has(change.collection)) continue;
      const { name, columns } = this.#ensureTable(change);
      const remove = this.#connection.prepare(`DELETE FROM "${name}" WHERE key_bytes = ?`);
      for (const key of change.deleted) remove.run(key);
      const put = this.#connection.prepare(buildUpsertSql(name, columns));
      for (const { keyBytes, key, value } of change.put) put.run({ keyBytes, key, value });
    }
  }

  commit(height: number, forms?: StoredForms): void {
    for (const review of listColumnReviews(this.#tables.values(), forms)) this.#reviewColumns(review);
    this.#connection.prepare("UPDATE cairn_position SET state_height = ?").run(height);
    this.#connection.exec("COMMIT");
    this.height = height;
  }

  #reviewColumns(review: ColumnReview): void {
    const { dropped, renamed, table } = review.plan(this.#findTypes(review.table), "jsonb");
    for (const column of dropped) this.#dropColumn(table.name, column.name);
    for (const [from, to] of renamed) this.#connection.exec(`ALTER TABLE "${table.name}" RENAME "${from}" TO "${to}"`);
    this.#saveTableDefinition(table);
  }

  #findTypes({ name, columns }: CollectionTable): FoundType[] {
    const ofKeys = columns
      .filter(({ of }) => typeof of === "number")
      .map(
        (each) => ` UNION SELECT ${each.of}, typeof("${each.name}") FROM "${name}" WHERE "${each.name}" IS NOT NULL`,
      );
    const ofFields = `SELECT DISTINCT field.key, field.type FROM "${name}" AS entry, json_each(entry.value) AS field
      WHERE field.key IN (SELECT value FROM json_each(?))`;
    return this.#connection
      .prepare<[string], [Column["of"], string]>(ofFields + ofKeys.join(""))
      .raw()
      .all(JSON.stringify(columns.map(({ of }) => of).filter((of) => typeof of === "string")))
      .map(([of, type]) => [of, type === "null" ? undefined : (COLUMN_TYPE_BY_SQLITE_TYPE[type] ?? "jsonb")]);
  }

  /** Drops a column with its indexes, as PostgreSQL does. */
  #dropColumn(table: string, column: string): void {
    const connection = this.#connection;
    for (const { name } of connection.pragma(`index_list("${table}")`) as Pick<Column, "name">[]) {
      const index = `"${name.replaceAll('"', '""')}"`;
      const indexed = connection.pragma(`index_info(${index})`) as Pick<Column, "name">[];
      if (indexed.some((each) => each.name === column)) connection.exec(`DROP INDEX ${index}`);
    }
    try {
      connection.exec(`ALTER TABLE "${table}" DROP COLUMN "${column}"`);
    } catch (error) {
      const { message } = error as Error;
      const kind = /^error in (view|index|trigger) /.exec(message)?.[1];
      if (kind === undefined) throw error;
      throw new TargetError(
        `${message}; an upgrade has removed the field; ${DROP_VIEW_HINT.replaceAll("view", kind)}`,
        false,
      );
    }
  }

  #readHeight(): number | undefined {
    const height = this.#connection.prepare<[], number | null>("SELECT state_height FROM cairn_position").pluck().get();
    return height ?? undefined;
  }

  #ensureTable(change: CollectionChange): CollectionTable {
    const known = this.#tables.get(change.collection);
    const table = known ?? defineTable(change.collection, this.#tables.values());
    const columns = computeColumns(table, change, "jsonb");
    if (known === undefined) {
      const definitions = columns.map((column) => `${buildColumnDefinition(column)}, `);
      this.#connection.exec(
        `CREATE TABLE "${table.name}" (${definitions.join("")}value TEXT NOT NULL, key_bytes BLOB PRIMARY KEY NOT NULL)`,
      );
    } else {
      const added = columns.slice(table.columns.length);
      if (isDeepStrictEqual(columns, table.columns)) return table;
      for (const column of added) {
        this.#connection.exec(`ALTER TABLE "${table.name}" ADD COLUMN ${buildColumnDefinition(column)}`);
      }
    }
    return this.#saveTableDefinition({ ...table, columns });
  }

  #saveTableDefinition(table: CollectionTable): CollectionTable {
    this.#connection
      .prepare("INSERT OR REPLACE INTO cairn_collections VALUES (?, ?, ?)")
      .run(table.collection, table.name, JSON.stringify(table.columns));
    this.#tables.set(table.collection, table);
    return table;
  }
}

/** Returns a column's SQL definition. Fields of the value become virtual generated columns. */
function buildColumnDefinition({ name, of }: Column): string {
  return typeof of === "number" ? `"${name}"` : `"${name}" GENERATED ALWAYS AS (value ->> '$."${of}"') VIRTUAL`;
}

/** The table has an alias, because one named `excluded` would be taken for the new row. */
function buildUpsertSql(table: string, columns: readonly Column[]): string {
  const parts = columns.filter(({ of }) => typeof of === "number");
  const names = [...parts.map(({ name }) => `"${name}"`), "value", "key_bytes"];
  const values = [...parts.map(({ of }) => `@key ->> ${of}`), "@value", "@keyBytes"];
  return `INSERT INTO "${table}" AS target (${names.join(", ")}) VALUES (${values.join(", ")})
    ON CONFLICT (key_bytes) DO UPDATE SET value = excluded.value`;
}
