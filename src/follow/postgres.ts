/** The PostgreSQL target of `cairn follow`. */
import { type Client, Client as PostgresClient } from "pg";
import { NoPassword } from "./passwordFile.ts";
import { encodeByteaArray, encodeTextArray } from "./postgresArrays.ts";
import { openCollectionTables, type Query } from "./postgresCollections.ts";
import type { PostgresDatabase } from "./postgresUrl.ts";
import {
  type RowBatch,
  type TextOrBytes,
  type Position,
  TargetError,
  checkSchemaVersion,
  SCHEMA_VERSION,
  DROP_VIEW_HINT,
  NEW_DATABASE_HINT,
  createWriteConflictError,
  type TargetDatabase,
} from "./tables.ts";

/** Creates the tables. Text keys use COLLATE "C" (bytewise comparison), so that an index can serve `LIKE 'user/%'`. */
const CREATE_TABLES_SQL = `
BEGIN;
CREATE TABLE blocks (
  height bigint PRIMARY KEY,
  id text NOT NULL,
  parent text NOT NULL,
  time timestamptz NOT NULL,
  producer text NOT NULL,
  view bigint NOT NULL,
  transaction_count integer NOT NULL
);
CREATE TABLE transactions (
  height bigint NOT NULL,
  transaction_index integer NOT NULL,
  id text COLLATE "C" NOT NULL UNIQUE,
  ok boolean NOT NULL,
  receipt jsonb,
  operations jsonb,
  payload bytea,
  author text,
  PRIMARY KEY (height, transaction_index)
);
CREATE TABLE keys (
  key text COLLATE "C",
  value text,
  version bigint NOT NULL,
  key_bytes bytea PRIMARY KEY,
  value_bytes bytea NOT NULL
);
CREATE INDEX keys_key ON keys (key);
CREATE TABLE cairn_position (
  chain_id text PRIMARY KEY,
  format integer NOT NULL,
  height bigint NOT NULL,
  block_id text NOT NULL
);`;

/**
 * Creates the table of scheduled calls. A missing privilege is ignored: the copy then works until a block contains a
 * scheduled call.
 */
const CREATE_CALLS_SQL = `
DO $$ BEGIN IF to_regclass('cairn_calls') IS NULL THEN
  CREATE TABLE cairn_calls (id text COLLATE "C" PRIMARY KEY, scheduled_for timestamptz NOT NULL);
END IF;
EXCEPTION WHEN insufficient_privilege THEN NULL; END $$`;

/** Copies the endings of approval requests from receipts. Version 1 of accounts only has the last approval. */
const insertEndings = (transactions: string): string => `
INSERT INTO cairn_endings
SELECT ending ->> 'request', coalesce(ending ->> 'status', 'executed'), ending ->> 'reason', ending ->> 'operation', id
FROM ${transactions}, LATERAL (
  SELECT jsonb_path_query(receipt, '$.events[*].requestEnded ? (@.status.type() == "string")')
  UNION ALL
  SELECT jsonb_path_query(receipt, '$.events[*].approvalGiven ? (@.missing == 0)')
) AS event (ending)
WHERE receipt ? 'events' AND length(ending ->> 'request') = 64
ON CONFLICT DO NOTHING`;

/**
 * Creates the table `cairn_endings`, and fills it from the transactions that an older copy has. A trigger keeps it
 * complete, whichever release writes. docs/design/readers.md describes the rows of the view `cairn_outcomes`, and
 * `sqlite.ts` has the same.
 */
const OUTCOMES_VIEW_SQL = `
DO $$ BEGIN
IF to_regclass('cairn_endings') IS NULL THEN
  CREATE TABLE cairn_endings (
    request text PRIMARY KEY,
    status text NOT NULL,
    reason text,
    operation text,
    id text COLLATE "C" NOT NULL
  );
  CREATE INDEX cairn_endings_id ON cairn_endings (id);
  CREATE OR REPLACE FUNCTION cairn_add_endings() RETURNS trigger LANGUAGE plpgsql
    AS $add$ BEGIN ${insertEndings("added")}; RETURN NULL; END $add$;
  DROP TRIGGER IF EXISTS cairn_add_endings ON transactions;
  CREATE TRIGGER cairn_add_endings AFTER INSERT ON transactions REFERENCING NEW TABLE AS added
    FOR EACH STATEMENT EXECUTE FUNCTION cairn_add_endings();
  ${insertEndings("transactions")};
END IF;
IF coalesce(pg_get_viewdef(to_regclass('cairn_outcomes')), '') NOT LIKE '%cairn_endings%' THEN
  CREATE OR REPLACE VIEW cairn_outcomes AS
  SELECT height, transaction_index, transactions.id,
    CASE WHEN outcome <> 'waiting' OR status IS NULL THEN outcome
      WHEN status = 'executed' THEN 'executed later' ELSE status END AS outcome,
    step.request, step.operation, status AS ending, reason
  FROM transactions CROSS JOIN LATERAL (
    SELECT 'failed', NULL, coalesce(
      operations #>> '{0,approve,request}', operations #>> '{0,decline,request}', operations #>> '{0,withdrawApproval,request}'
    ) WHERE NOT ok
    UNION ALL
    SELECT 'done', NULL, NULL WHERE ok AND (receipt IS NULL OR NOT (
      operations #> '{0,approveEach,requests}' IS NOT NULL
      OR receipt @? '$.events[*].approvalGiven ? (@.missing.type() == "number")'
      OR EXISTS (
        SELECT FROM cairn_endings AS own
        WHERE own.id = transactions.id AND (status = 'executed' OR request = operations #>> '{0,approve,request}')
      )
    ))
    UNION ALL
    SELECT 'waiting', given ->> 'operation', given ->> 'request'
    FROM jsonb_path_query(receipt, '$.events[*].approvalGiven ? (@.missing > 0)') AS given
    UNION ALL
    SELECT status, operation, request FROM cairn_endings AS own WHERE own.id = transactions.id
    UNION ALL
    SELECT 'waiting', NULL, named
    FROM coalesce(operations #>> '{0,decline,request}', operations #>> '{0,withdrawApproval,request}') AS named
    WHERE ok AND length(named) = 64
      AND NOT EXISTS (SELECT FROM cairn_endings AS own WHERE request = named AND own.id = transactions.id)
    UNION ALL
    SELECT part ->> 'status', NULL, part ->> 'request' FROM jsonb_path_query(receipt, '$.result[*][*]') AS part
    WHERE operations #> '{0,approveEach,requests}' IS NOT NULL AND part ->> 'status' IN ('failed', 'skipped')
  ) AS step (outcome, operation, request)
  LEFT JOIN cairn_endings USING (request);
END IF;
-- A role that may only write rows goes on without the view.
EXCEPTION WHEN insufficient_privilege THEN NULL; END $$`;

/**
 * Writes a batch in one statement: one transaction and one round trip. It writes nothing unless the stored position is
 * the batch's starting position.
 */
const WRITE_BATCH_SQL = `
WITH moved AS (
  UPDATE cairn_position SET height = $1, block_id = $2 WHERE height = $3 AND block_id = $4 RETURNING height
), new_blocks AS (
  INSERT INTO blocks (height, id, parent, time, producer, view, transaction_count)
  SELECT height, id, parent, to_timestamp(time / 1000.0), producer, view, transaction_count
  FROM unnest($5::bigint[], $6::text[], $7::text[], $8::bigint[], $9::text[], $10::bigint[], $11::integer[])
    AS row (height, id, parent, time, producer, view, transaction_count)
  WHERE EXISTS (SELECT FROM moved)
), new_transactions AS (
  INSERT INTO transactions (height, transaction_index, id, ok, receipt, operations, payload, author)
  SELECT height, transaction_index, id, ok, receipt::jsonb, operations::jsonb, payload, author
  FROM unnest($12::bigint[], $13::integer[], $14::text[], $15::boolean[], $16::text[], $17::text[], $18::bytea[], $19::text[])
    AS row (height, transaction_index, id, ok, receipt, operations, payload, author)
  WHERE EXISTS (SELECT FROM moved)
), deleted_keys AS (
  DELETE FROM keys WHERE EXISTS (SELECT FROM moved) AND key_bytes IN (
    SELECT coalesce(convert_to(text, 'UTF8'), bytes) FROM unnest($20::text[], $21::bytea[]) AS row (text, bytes)
  )
), new_keys AS (
  INSERT INTO keys (key, value, version, key_bytes, value_bytes)
  SELECT key, value, version, coalesce(convert_to(key, 'UTF8'), key_bytes), coalesce(convert_to(value, 'UTF8'), value_bytes)
  FROM unnest($22::text[], $23::bytea[], $24::text[], $25::bytea[], $26::bigint[])
    AS row (key, key_bytes, value, value_bytes, version)
  WHERE EXISTS (SELECT FROM moved)
  ON CONFLICT (key_bytes)
  DO UPDATE SET value = excluded.value, value_bytes = excluded.value_bytes, version = excluded.version
)`;
const WRITE_CALLS_SQL = `, new_calls AS (
  INSERT INTO cairn_calls (id, scheduled_for)
  SELECT id, to_timestamp(time / 1000.0) FROM unnest($27::text[], $28::bigint[]) AS row (id, time)
  WHERE EXISTS (SELECT FROM moved)
)`;

/** Deletes all keys. `FOR UPDATE` stops a concurrent run from changing the position in the meantime. */
const CLEAR_KEYS_SQL = "DELETE FROM keys WHERE EXISTS (SELECT FROM cairn_position WHERE block_id = $1 FOR UPDATE)";

/** Matches the driver's error message for a server without TLS, because that error has no code. */
const NO_TLS_PATTERN = /does not support SSL/;

const CONNECT_TIMEOUT_MS = 10_000;
/** Idle time before TCP keep-alive probes begin. */
const KEEP_ALIVE_DELAY_MS = 30_000;

/** Tries each combination of host and TLS mode in order. If all fail, throws their errors as one. */
export async function openPostgres(
  { ways }: PostgresDatabase,
  chainId: string,
  cutOff?: AbortSignal,
): Promise<TargetDatabase> {
  const errors: unknown[] = [];
  for (const [index, way] of ways.entries()) {
    const client = new PostgresClient({
      application_name: "cairn follow",
      connectionTimeoutMillis: CONNECT_TIMEOUT_MS,
      keepAlive: true,
      keepAliveInitialDelayMillis: KEEP_ALIVE_DELAY_MS,
      ...way,
    });
    // Ignore a connection loss between statements: the next statement fails and reports it.
    client.on("error", () => undefined);
    const onCutOff = (): void => void close();
    const close = (): Promise<void> => {
      cutOff?.removeEventListener("abort", onCutOff);
      return client.end().catch(() => undefined);
    };
    try {
      await client.connect();
      cutOff?.throwIfAborted();
      cutOff?.addEventListener("abort", onCutOff);
      if (index < ways.length - 1 && (await isStandby(client))) {
        await close();
        continue;
      }
    } catch (error) {
      await close();
      errors.push(error);
      continue;
    }
    try {
      const stored = await readCopyPosition(client, chainId);
      await client.query(CREATE_CALLS_SQL);
      await client.query(OUTCOMES_VIEW_SQL);
      const query: Query = (text, values) => client.query(text, values).then(({ rows }) => rows, throwTargetError);
      return {
        ...stored,
        write: (batch) => writeBatch(client, batch).catch(throwTargetError),
        clearKeys: async ({ id }) => {
          await query(CLEAR_KEYS_SQL, [id]);
        },
        openCollections: () => openCollectionTables(query),
        close,
      };
    } catch (error) {
      await close();
      return throwTargetError(error);
    }
  }
  // Omit "no TLS" errors if another connection attempt failed with a more useful error.
  const telling = errors.filter((error) => !NO_TLS_PATTERN.test(String(error)));
  const refusals = (telling.length > 0 ? telling : errors).map(toTargetError);
  const messages = new Set(refusals.map(({ message }) => message));
  throw new TargetError(
    [...messages].join("; "),
    refusals.some(({ mayPass }) => mayPass),
  );
}

/** Whether the server is a read-only standby, which is skipped if further hosts are given. */
async function isStandby(client: Client): Promise<boolean> {
  const { rows } = await client.query<{ standby: boolean }>("SELECT pg_is_in_recovery() AS standby");
  return rows[0]?.standby === true;
}

interface StoredPosition {
  readonly chainId: string;
  readonly position: Position;
}

async function readCopyPosition(client: Client, chainId: string): Promise<StoredPosition> {
  const [found] = (
    await client.query<{ encoding: string; made: boolean }>(
      "SELECT current_setting('server_encoding') AS encoding, to_regclass('cairn_position') IS NOT NULL AS made",
    )
  ).rows;
  if (found?.made !== true) return createTables(client, chainId, found?.encoding);
  const [row] = (
    await client.query<{ chain_id: string; format: number; height: string; block_id: string }>(
      "SELECT chain_id, format, height, block_id FROM cairn_position",
    )
  ).rows;
  if (row === undefined) throw new TargetError(`its table cairn_position is empty; ${NEW_DATABASE_HINT}`, false);
  checkSchemaVersion(row.format);
  return { chainId: row.chain_id, position: { height: Number(row.height), id: row.block_id } };
}

async function createTables(client: Client, chainId: string, encoding: string | undefined): Promise<StoredPosition> {
  if (encoding !== "UTF8") {
    throw new TargetError(
      `its encoding is ${encoding}, not UTF8; make another: createdb -E UTF8 -T template0 NAME`,
      false,
    );
  }
  const position = { height: -1, id: chainId };
  await client.query(CREATE_TABLES_SQL);
  await client.query("INSERT INTO cairn_position VALUES ($1, $2, $3, $1)", [chainId, SCHEMA_VERSION, position.height]);
  await client.query("COMMIT");
  return { chainId, position };
}

async function writeBatch(client: Client, { after, last, blocks, transactions, keys }: RowBatch): Promise<void> {
  const deleted = keys.filter(({ value }) => value === undefined);
  const put = keys.filter(({ value }) => value !== undefined);
  const calls = transactions.filter(({ scheduledFor }) => scheduledFor !== undefined);
  const statement = `${WRITE_BATCH_SQL}${calls.length > 0 ? WRITE_CALLS_SQL : ""} SELECT height FROM moved`;
  const { rows } = await client.query(statement, [
    last.height,
    last.id,
    after.height,
    after.id,
    blocks.map(({ height }) => height),
    encodeTextArray(blocks.map(({ id }) => id)),
    encodeTextArray(blocks.map(({ parent }) => parent)),
    blocks.map(({ time }) => time),
    encodeTextArray(blocks.map(({ producer }) => producer)),
    blocks.map(({ view }) => view),
    blocks.map(({ transactionCount }) => transactionCount),
    transactions.map(({ height }) => height),
    transactions.map(({ index }) => index),
    encodeTextArray(transactions.map(({ id }) => id)),
    transactions.map(({ ok }) => ok),
    encodeTextArray(transactions.map(({ receipt }) => receipt)),
    encodeTextArray(transactions.map(({ operations }) => operations)),
    encodeByteaArray(transactions.map(({ payload }) => payload)),
    encodeTextArray(transactions.map(({ author }) => author)),
    encodeTextArray(deleted.map(({ key }) => toTextColumn(key))),
    encodeByteaArray(deleted.map(({ key }) => toBytesColumn(key))),
    encodeTextArray(put.map(({ key }) => toTextColumn(key))),
    encodeByteaArray(put.map(({ key }) => toBytesColumn(key))),
    encodeTextArray(put.map(({ value }) => toTextColumn(value))),
    encodeByteaArray(put.map(({ value }) => toBytesColumn(value))),
    put.map(({ version }) => version),
    ...(calls.length > 0
      ? [encodeTextArray(calls.map(({ id }) => id)), calls.map(({ scheduledFor }) => scheduledFor)]
      : []),
  ]);
  if (rows.length !== 1) throw createWriteConflictError();
}

/**
 * Returns text content, or null for binary content. The server derives the bytes column from the text, so text is sent
 * only once.
 */
const toTextColumn = (content: TextOrBytes | undefined): string | null =>
  typeof content === "string" ? content : null;
const toBytesColumn = (content: TextOrBytes | undefined): Uint8Array | null =>
  typeof content === "object" ? content : null;

/**
 * SQLSTATEs of transient failures: connection loss, read-only after a failover, rollback, lack of resources, lock
 * timeout, operator intervention and system errors.
 */
const TRANSIENT_SQLSTATES = /^(?:08|25006|40|53|55P03|57|58)/;

const SCHEMA_HINT = "a schema of its own: postgres://...?options=-csearch_path%3DSCHEMA";
/** Advice by SQLSTATE. */
const HINTS: Readonly<Record<string, string>> = {
  "0A000": DROP_VIEW_HINT,
  "23505": `rows were added by hand; ${NEW_DATABASE_HINT}`,
  "28000": "check the user's name, and pg_hba.conf of the server",
  "28P01": "check the password in PGPASSWORD or ~/.pgpass",
  "2BP01": `an upgrade has removed the field; ${DROP_VIEW_HINT}`,
  "3D000": "make it: createdb -O USER NAME",
  "42501": `the user must own the database, or ${SCHEMA_HINT}`,
  "42703": `a column was dropped or renamed; undo that, or ${NEW_DATABASE_HINT}`,
  "42P01": `a table was dropped or renamed, or this user may not create it; undo that, run the command once as the database's owner, or ${NEW_DATABASE_HINT}`,
  "42P07": `cairn did not make it; use another database, or ${SCHEMA_HINT}`,
};

function throwTargetError(error: unknown): never {
  throw toTargetError(error);
}

/** Converts an error of the driver into a TargetError with advice. */
function toTargetError(error: unknown): TargetError {
  if (error instanceof TargetError) return error;
  if (!(error instanceof Error)) throw error;
  if (error instanceof NoPassword) return new TargetError(error.message, false);
  if (NO_TLS_PATTERN.test(error.message))
    return new TargetError("the server has no TLS; switch it on there, or connect with sslmode=prefer", false);
  const { code = "", severity, detail } = error as Partial<Record<"code" | "severity" | "detail", string>>;
  // Connecting to a host name with several addresses fails with an AggregateError. Show its first error.
  const message = error.message || (error instanceof AggregateError ? String(error.errors[0]?.message) : code);
  // An error without a severity is a connection error, so a retry may help.
  if (severity === undefined) return new TargetError(message, true);
  const hint = HINTS[code];
  const words = [detail === undefined ? message : `${message} (${detail})`, ...(hint === undefined ? [] : [hint])];
  return new TargetError(words.join("; "), TRANSIENT_SQLSTATES.test(code), code);
}
