/**
 * Collection tables in PostgreSQL. `ALTER TABLE` blocks readers from the moment it requests its lock until the commit.
 * So field columns are altered only at the end of a transaction and filled from `value`, and lock waits are kept short.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import {
  type CollectionChange,
  type CollectionTable,
  type CollectionTables,
  type Column,
  type ColumnType,
  computeColumns,
  type StoredForms,
  defineTable,
  toColumnType,
} from "./collectionTables.ts";
import { type ColumnReview, type FoundType, listColumnReviews } from "./columnReview.ts";
import { encodeByteaArray, encodeTextArray } from "./postgresArrays.ts";
import { createWriteConflictError, TargetError } from "./tables.ts";

/** Runs a statement. Throws TargetError. */
export type Query = (text: string, values?: unknown[]) => Promise<readonly object[]>;

const CREATE_TABLES_SQL = `
CREATE TABLE IF NOT EXISTS cairn_collections (
  collection text PRIMARY KEY,
  table_name text NOT NULL,
  columns jsonb NOT NULL
);
ALTER TABLE cairn_position ADD COLUMN IF NOT EXISTS state_height bigint;`;

/** Timeout for acquiring table locks. It is short because new readers queue behind a waiting lock request. */
const LOCK_TIMEOUT_MS = 100;
const LOCK_PAUSE_MS = 400;
const LOCK_TRIES = 10;
const LOCK_NOT_AVAILABLE = "55P03";

export async function openCollectionTables(query: Query): Promise<CollectionTables> {
  const [made] = (await query("SELECT to_regclass('cairn_collections') IS NOT NULL AS made")) as { made: boolean }[];
  if (made?.made !== true) {
    await query("BEGIN");
    await lockTables(query, ["cairn_position"]);
    await query(`${CREATE_TABLES_SQL} COMMIT`);
  }
  const [position] = (await query("SELECT state_height AS height FROM cairn_position")) as Position[];
  const rows = (await query(
    "SELECT collection, table_name AS name, columns FROM cairn_collections",
  )) as CollectionTable[];
  return new PostgresCollections(query, parseHeight(position), rows);
}

/**
 * Locks all the tables or none, within a transaction. Throws a transient TargetError if readers block the lock for
 * seconds.
 */
async function lockTables(query: Query, tables: readonly string[]): Promise<void> {
  const names = tables.map((name) => `"${name}"`).join(", ");
  for (let tries = 0; tries < LOCK_TRIES; tries++) {
    try {
      await query(
        `SAVEPOINT locking; SET LOCAL lock_timeout = ${LOCK_TIMEOUT_MS}; LOCK TABLE ${names}; RELEASE locking`,
      );
      return;
    } catch (error) {
      if (!(error instanceof TargetError) || error.code !== LOCK_NOT_AVAILABLE) throw error;
    }
    await query("ROLLBACK TO locking");
    await sleep(LOCK_PAUSE_MS);
  }
  const remedy = "end its transaction, which pg_stat_activity lists";
  throw new TargetError(`columns of ${names} have to change, but another session keeps reading; ${remedy}`, true);
}

interface Position {
  readonly height: string | null;
}

function parseHeight(position: Position | undefined): number | undefined {
  return typeof position?.height === "string" ? Number(position.height) : undefined;
}

class PostgresCollections implements CollectionTables {
  readonly #query: Query;
  readonly #tables: Map<string, CollectionTable>;
  /** The new definitions of the tables that are altered at the next commit. */
  readonly #pendingDefinitions = new Map<string, CollectionTable>();
  /** Key columns whose type this database transaction has widened to `jsonb`, as "TABLE COLUMN". */
  readonly #widenedKeys = new Set<string>();
  height: number | undefined;

  constructor(query: Query, height: number | undefined, tables: readonly CollectionTable[]) {
    this.#query = query;
    this.height = height;
    this.#tables = new Map(tables.map((table) => [table.collection, table]));
  }

  async begin(): Promise<void> {
    await this.#query("BEGIN");
    const [position] = (await this.#query(
      "SELECT state_height AS height FROM cairn_position FOR UPDATE",
    )) as Position[];
    if (parseHeight(position) !== this.height) throw createWriteConflictError();
  }

  async clear(): Promise<void> {
    for (const { name } of this.#tables.values()) await this.#query(`DELETE FROM "${name}"`);
  }

  async put(changes: readonly CollectionChange[]): Promise<void> {
    for (const change of changes) {
      // A collection with only deletions needs no new table.
      if (change.put.length === 0 && !this.#tables.has(change.collection)) continue;
      const { name, columns } = await this.#ensureTable(change);
      if (change.deleted.length > 0) {
        await this.#query(`DELETE FROM "${name}" WHERE key_bytes = ANY($1::bytea[])`, [
          encodeByteaArray(change.deleted),
        ]);
      }
      if (change.put.length === 0) continue;
      await this.#query(buildUpsertSql(name, columns), [
        encodeByteaArray(change.put.map(({ keyBytes }) => keyBytes)),
        encodeTextArray(change.put.map(({ key }) => key)),
        encodeTextArray(change.put.map(({ value }) => value)),
      ]);
    }
  }

  async commit(height: number, forms?: StoredForms): Promise<void> {
    const plans: AlterationPlan[] = [];
    for (const table of this.#pendingDefinitions.values()) plans.push(await this.#planAlterTable(table));
    const changing = plans.filter(({ statements }) => statements.length > 0);
    if (changing.length > 0)
      await lockTables(
        this.#query,
        changing.map(({ table }) => table.name),
      );
    for (const { table, statements } of plans) {
      for (const statement of statements) await this.#query(statement);
      await this.#saveTableDefinition(table);
    }
    for (const review of listColumnReviews(this.#tables.values(), forms)) await this.#reviewColumns(review);
    this.#pendingDefinitions.clear();
    this.#widenedKeys.clear();
    await this.#query("UPDATE cairn_position SET state_height = $1", [height]);
    await this.#query("COMMIT");
    this.height = height;
  }

  async #reviewColumns(review: ColumnReview): Promise<void> {
    const { dropped, renamed, table } = review.plan(await this.#findTypes(review.table));
    const alter = `ALTER TABLE "${table.name}"`;
    const statements = [
      ...dropped.map(({ name }) => `${alter} DROP COLUMN "${name}"`),
      ...renamed.map(([from, to]) => `${alter} RENAME "${from}" TO "${to}"`),
    ];
    const columns: Column[] = [];
    for (const column of table.columns) {
      const before = review.table.columns.find(({ of }) => of === column.of) as Column;
      // A column that is in use keeps its type, which holds all its values.
      const stays = before.type === column.type || (await this.#isColumnInUse(table.name, before.name, true));
      columns.push(stays ? { ...column, type: before.type } : column);
      if (!stays)
        statements.push(
          `${alter} ALTER "${column.name}" TYPE ${column.type} USING ${castJson(toJson(column), column.type)}`,
        );
    }
    if (statements.length > 0) await lockTables(this.#query, [table.name]);
    for (const statement of statements) await this.#query(statement);
    await this.#saveTableDefinition({ ...table, columns });
  }

  async #findTypes({ name, columns }: CollectionTable): Promise<FoundType[]> {
    const types = columns.map((column) => {
      const json = typeof column.of === "number" ? toJson(column) : `value -> '${column.of}'`;
      return `jsonb_agg(DISTINCT jsonb_typeof(${json}))`;
    });
    const [row] = (await this.#query(`SELECT to_jsonb(ARRAY[${types.join(", ")}]) AS types FROM "${name}"`)) as {
      readonly types: readonly (readonly (string | null)[] | null)[];
    }[];
    return columns.flatMap(({ of }, at) =>
      (row?.types[at] ?? []).flatMap((type): FoundType[] =>
        type === null ? [] : [[of, type === "null" ? undefined : toColumnType(type)]],
      ),
    );
  }

  /**
   * Creates a collection's table, or records the column changes to apply at commit.
   * @returns the table with only the columns that can be written before the commit
   */
  async #ensureTable(change: CollectionChange): Promise<CollectionTable> {
    const { collection } = change;
    const known = this.#tables.get(collection);
    if (known === undefined) {
      const table = defineTable(collection, this.#tables.values());
      const columns = computeColumns(table, change);
      const definitions = columns.map(({ name, type }) => `"${name}" ${type}, `);
      await this.#query(
        `CREATE TABLE "${table.name}" (${definitions.join("")}value jsonb NOT NULL, key_bytes bytea PRIMARY KEY)`,
      );
      return this.#saveTableDefinition({ ...table, columns });
    }
    const columns = computeColumns(this.#pendingDefinitions.get(collection) ?? known, change);
    if (isDeepStrictEqual(columns, known.columns) && !this.#pendingDefinitions.has(collection)) return known;
    this.#pendingDefinitions.set(collection, { ...known, columns });
    const table = await this.#alterKeyColumns(known, columns);
    // Skip columns with a pending type change, except those of text and JSON, which accept any value.
    const isWritten = (column: Column): boolean =>
      column.type === "text" || column.type === "jsonb" || hasColumn({ columns }, column);
    return { ...table, columns: table.columns.filter(isWritten) };
  }

  /** Alters key columns immediately instead of at commit, because they cannot be backfilled from the column `value`. */
  async #alterKeyColumns(table: CollectionTable, wanted: readonly Column[]): Promise<CollectionTable> {
    const unfit = wanted.filter((column) => typeof column.of === "number" && !hasColumn(table, column));
    if (unfit.length === 0) return table;
    const changes = unfit.map(({ name, type }) => {
      if (!table.columns.some((column) => column.name === name)) return `ADD COLUMN "${name}" ${type}`;
      this.#widenedKeys.add(`${table.name} ${name}`);
      return `ALTER COLUMN "${name}" TYPE jsonb USING to_jsonb("${name}")`;
    });
    await lockTables(this.#query, [table.name]);
    await this.#query(`ALTER TABLE "${table.name}" ${changes.join(", ")}`);
    const others = table.columns.filter(({ of }) => !unfit.some((column) => column.of === of));
    return this.#saveTableDefinition({ ...table, columns: [...others, ...unfit] });
  }

  /**
   * Plans the statements that alter a table's columns. Each changed column gets the narrowest type that fits all its
   * values, so an application upgrade can change a field's type by migrating all entries.
   */
  async #planAlterTable(wanted: CollectionTable): Promise<AlterationPlan> {
    const table = this.#tables.get(wanted.collection) as CollectionTable;
    const alter = `ALTER TABLE "${table.name}"`;
    const columns: Column[] = [];
    const statements: string[] = [];
    for (const column of wanted.columns) {
      const { name } = column;
      const before = table.columns.find((each) => each.name === name);
      const json = toJson(column);
      const isSame = before?.type === column.type && !this.#widenedKeys.has(`${table.name} ${name}`);
      // Leave a column that holds any value as it is if it is in use, because PostgreSQL cannot change its type.
      const holdsAll =
        before?.type === "text" || (before?.type === "jsonb" && !this.#widenedKeys.has(`${table.name} ${name}`));
      if (before !== undefined && (isSame || (holdsAll && (await this.#isColumnInUse(table.name, name))))) {
        columns.push({ ...column, type: before.type });
        continue;
      }
      // The values so far may show only one of the types that the schema gives a new field.
      const isNewJson = before === undefined && column.type === "jsonb";
      const type = isNewJson
        ? "jsonb"
        : ((await this.#queryColumnType(table.name, json)) ?? before?.type ?? column.type);
      const value = castJson(json, type);
      columns.push({ ...column, type });
      if (before === undefined) statements.push(`${alter} ADD COLUMN "${name}" ${type}`);
      if (before === undefined || before.type === type)
        statements.push(`UPDATE "${table.name}" SET "${name}" = ${value} WHERE "${name}" IS DISTINCT FROM ${value}`);
      else statements.push(`${alter} ALTER COLUMN "${name}" TYPE ${type} USING ${value}`);
    }
    return { table: { ...table, columns }, statements };
  }

  /**
   * Whether a view uses a column, or anything, such as an index or a policy, uses it as `jsonb`.
   * @param anyUse whether every use counts, whatever the column's type
   */
  async #isColumnInUse(table: string, column: string, anyUse = false): Promise<boolean> {
    const users = await this.#query(
      `SELECT FROM pg_depend JOIN pg_attribute ON attrelid = refobjid AND attnum = refobjsubid
       WHERE ($3 OR classid = 'pg_rewrite'::regclass OR atttypid = 'jsonb'::regtype)
       AND refobjid = $1::regclass AND attname = $2`,
      [`"${table}"`, column, anyUse],
    );
    return users.length > 0;
  }

  /** Returns the column type that fits all values of a JSON expression; undefined if all are null. */
  async #queryColumnType(table: string, json: string): Promise<ColumnType | undefined> {
    const types = (await this.#query(
      `SELECT DISTINCT jsonb_typeof(${json}) AS type FROM "${table}" WHERE ${json} IS NOT NULL`,
    )) as { readonly type: string }[];
    if (types.length === 0) return undefined;
    return types.length === 1 ? toColumnType(types[0]?.type as string) : "jsonb";
  }

  async #saveTableDefinition(table: CollectionTable): Promise<CollectionTable> {
    await this.#query(
      `INSERT INTO cairn_collections VALUES ($1, $2, $3) ON CONFLICT (collection) DO UPDATE SET columns = excluded.columns`,
      [table.collection, table.name, JSON.stringify(table.columns)],
    );
    this.#tables.set(table.collection, table);
    return table;
  }
}

/** A table's new definition, and the statements that migrate the table to it. */
interface AlterationPlan {
  readonly table: CollectionTable;
  readonly statements: readonly string[];
}

/** Whether a table has a column with this name and type. */
function hasColumn({ columns }: Pick<CollectionTable, "columns">, { name, type }: Column): boolean {
  return columns.some((column) => column.name === name && column.type === type);
}

/** Returns the expression for a column's value as `jsonb`. That of a field comes from the column `value`. */
function toJson({ name, of }: Column): string {
  return typeof of === "number" ? `to_jsonb("${name}")` : `nullif(value -> '${of}', 'null')`;
}

function castJson(json: string, type: ColumnType): string {
  return type === "jsonb" ? json : `(${json} #>> '{}')::${type}`;
}

/** The table has an alias, because one named `excluded` would be taken for the new row. */
function buildUpsertSql(table: string, columns: readonly Column[]): string {
  const names = [...columns.map(({ name }) => `"${name}"`), "value"];
  const changes = names.map((name) => `${name} = excluded.${name}`);
  return `
INSERT INTO "${table}" AS target (key_bytes, ${names.join(", ")})
SELECT key_bytes, ${[...columns.map(buildColumnExpression), "v"].join(", ")}
FROM (SELECT key_bytes, key::jsonb AS k, value::jsonb AS v
      FROM unnest($1::bytea[], $2::text[], $3::text[]) AS row (key_bytes, key, value)) AS entries
ON CONFLICT (key_bytes) DO UPDATE SET ${changes.join(", ")}`;
}

/** The expression for a column, from the key `k` and the value `v`. */
function buildColumnExpression({ of, type }: Column): string {
  const [json, place] = typeof of === "number" ? ["k", `${of}`] : ["v", `'${of}'`];
  return type === "jsonb" ? `nullif(${json} -> ${place}, 'null')` : `(${json} ->> ${place})::${type}`;
}
