/** The SQLite target of `cairn follow`. */
import { setImmediate as eventLoop } from "node:timers/promises";
import Database from "better-sqlite3";
import { formatUtcTime } from "../system/displayText.ts";
import { openCollectionTables } from "./sqliteCollections.ts";
import {
  type RowBatch,
  type TextOrBytes,
  TargetError,
  checkSchemaVersion,
  SCHEMA_VERSION,
  NEW_DATABASE_HINT,
  createWriteConflictError,
  type TargetDatabase,
} from "./tables.ts";

const CREATE_TABLES_SQL = `
CREATE TABLE blocks (
  height INTEGER PRIMARY KEY,
  id TEXT NOT NULL,
  parent TEXT NOT NULL,
  time TEXT NOT NULL,
  producer TEXT NOT NULL,
  view INTEGER NOT NULL,
  transaction_count INTEGER NOT NULL
) STRICT;
CREATE TABLE transactions (
  height INTEGER NOT NULL,
  transaction_index INTEGER NOT NULL,
  id TEXT NOT NULL UNIQUE,
  ok INTEGER NOT NULL,
  receipt TEXT,
  operations TEXT,
  payload BLOB,
  author TEXT,
  PRIMARY KEY (height, transaction_index)
) STRICT;
CREATE TABLE keys (
  key TEXT,
  value TEXT,
  version INTEGER NOT NULL,
  key_bytes BLOB PRIMARY KEY NOT NULL,
  value_bytes BLOB NOT NULL
) STRICT;
CREATE INDEX keys_key ON keys (key);
CREATE TABLE cairn_position (
  chain_id TEXT PRIMARY KEY NOT NULL,
  format INTEGER NOT NULL,
  height INTEGER NOT NULL,
  block_id TEXT NOT NULL
) STRICT;`;

/** Scheduled calls have their own table, which is added to a copy that lacks it. */
const CREATE_CALLS_SQL = `
CREATE TABLE IF NOT EXISTS cairn_calls (
  id TEXT PRIMARY KEY NOT NULL,
  scheduled_for TEXT NOT NULL
) STRICT`;

/** Selects the events of a transaction. An application with raw receipts may have events that are no objects. */
const selectEvents = (receipt: string): string =>
  `json_each(${receipt}, '$.events') AS event WHERE CASE event.type WHEN 'object' THEN`;

/** Copies the endings of approval requests from a receipt. Version 1 of accounts only has the last approval. */
const insertEndings = (row: string, from = ""): string => `
INSERT OR IGNORE INTO cairn_endings
SELECT ending ->> 'request', coalesce(ending ->> 'status', 'executed'), ending ->> 'reason', ending ->> 'operation', id
FROM (
  SELECT ${row}.id AS id, coalesce(event.value -> 'requestEnded', event.value -> 'approvalGiven') AS ending
  FROM ${from}${selectEvents(`${row}.receipt`)}
    json_type(event.value, '$.requestEnded.status') = 'text' OR event.value ->> '$.approvalGiven.missing' = 0 END
) WHERE length(ending ->> 'request') = 64`;

/**
 * Creates the table `cairn_endings`, and fills it from the transactions that an older copy has. A trigger keeps it
 * complete, whichever release writes.
 */
const CREATE_ENDINGS_SQL = `
CREATE TABLE cairn_endings (
  request TEXT PRIMARY KEY NOT NULL,
  status TEXT NOT NULL,
  reason TEXT,
  operation TEXT,
  id TEXT NOT NULL
) STRICT;
CREATE INDEX cairn_endings_id ON cairn_endings (id);
CREATE TRIGGER cairn_add_endings AFTER INSERT ON transactions
WHEN instr(new.receipt, '"requestEnded"') OR instr(new.receipt, '"approvalGiven"')
BEGIN ${insertEndings("new")}; END;
${insertEndings("transactions", "transactions, ")}`;

/** Selects the request that a transaction's first operation names, if it is one of these. */
const selectNamedRequest = (...operations: readonly string[]): string =>
  `coalesce(${operations.map((name) => `operations ->> '$[0].${name}.request'`).join(", ")})`;

/** Creates the view `cairn_outcomes`. docs/design/readers.md describes its rows, and `postgres.ts` has the same. */
const OUTCOMES_VIEW_SQL = `CREATE VIEW cairn_outcomes AS
SELECT height, transaction_index, step.id,
  CASE WHEN outcome <> 'waiting' OR status IS NULL THEN outcome WHEN status = 'executed' THEN 'executed later' ELSE status END AS outcome,
  step.request, step.operation, status AS ending, reason
FROM (
  SELECT height, transaction_index, id, iif(ok, 'done', 'failed') AS outcome, NULL AS operation,
    iif(ok, NULL, ${selectNamedRequest("approve", "decline", "withdrawApproval")}) AS request
  FROM transactions
  WHERE NOT ok OR NOT (
    receipt IS NOT NULL AND operations -> '$[0].approveEach.requests' IS NOT NULL
    OR EXISTS (SELECT 1 FROM ${selectEvents("receipt")} json_type(event.value, '$.approvalGiven.missing') = 'integer' END)
    OR EXISTS (
      SELECT 1 FROM cairn_endings AS own
      WHERE own.id = transactions.id AND (status = 'executed' OR request = operations ->> '$[0].approve.request')
    )
  )
  UNION ALL
  SELECT height, transaction_index, transactions.id, 'waiting',
    event.value ->> '$.approvalGiven.operation', event.value ->> '$.approvalGiven.request'
  FROM transactions, ${selectEvents("receipt")}
    json_type(event.value, '$.approvalGiven.missing') = 'integer' AND event.value ->> '$.approvalGiven.missing' > 0 END
  UNION ALL
  SELECT height, transaction_index, id, status, operation, request FROM transactions JOIN cairn_endings USING (id)
  UNION ALL
  SELECT height, transaction_index, id, 'waiting', NULL, named
  FROM (SELECT *, ${selectNamedRequest("decline", "withdrawApproval")} AS named FROM transactions WHERE ok) AS call
  WHERE length(named) = 64 AND NOT EXISTS (SELECT 1 FROM cairn_endings WHERE request = named AND id = call.id)
  UNION ALL
  SELECT height, transaction_index, transactions.id, part.value ->> 'status', NULL, part.value ->> 'request'
  FROM transactions, json_each(receipt, iif(json_type(receipt, '$.result[0]') = 'array', '$.result[0]', '$.result')) AS part
  WHERE operations -> '$[0].approveEach.requests' IS NOT NULL
    AND CASE part.type WHEN 'object' THEN part.value ->> 'status' IN ('failed', 'skipped') END
) AS step LEFT JOIN cairn_endings USING (request)`;

/** Creates `cairn_endings` if it is missing, and `cairn_outcomes` unless it has this release's definition. */
function createOutcomesView(connection: Database.Database): void {
  const readSql = (name: string) =>
    connection.prepare("SELECT sql FROM sqlite_schema WHERE name = ?").pluck().get(name);
  if (readSql("cairn_outcomes") === OUTCOMES_VIEW_SQL) return;
  connection
    .transaction(() => {
      if (readSql("cairn_endings") === undefined) connection.exec(CREATE_ENDINGS_SQL);
      connection.exec("DROP VIEW IF EXISTS cairn_outcomes").exec(OUTCOMES_VIEW_SQL);
    })
    .immediate();
}

const CLEAR_KEYS_SQL = "DELETE FROM keys WHERE EXISTS (SELECT 1 FROM cairn_position WHERE block_id = ?)";

/** Longest wait for other programs that write into the file. */
const BUSY_TIMEOUT_MS = 5_000;
/** Size of the page cache. It is large, because ids and keys come in any order and touch all pages of their indexes. */
const CACHE_KIB = 128 * 1024;

export async function openSqlite(file: string, chainId: string): Promise<TargetDatabase> {
  try {
    const connection = new Database(file, { timeout: BUSY_TIMEOUT_MS });
    try {
      assertNotForeignDatabase(connection);
      // WAL lets readers run during writes. A power loss may lose the last batches, but the position rolls back with
      // them.
      connection.pragma("journal_mode = WAL");
      connection.pragma("synchronous = NORMAL");
      connection.pragma(`cache_size = -${CACHE_KIB}`);
      const stored = connection.transaction(() => readCopyPosition(connection, chainId)).immediate();
      createOutcomesView(connection.exec(CREATE_CALLS_SQL));
      const write = createBatchWriter(connection);
      return {
        ...stored,
        write: async (batch) => {
          // Yield to the event loop so that more blocks arrive for the next batch, because the write blocks this
          // thread.
          await eventLoop();
          withTargetErrors(() => write.immediate(batch));
        },
        clearKeys: async ({ id }) => void withTargetErrors(() => connection.prepare(CLEAR_KEYS_SQL).run(id)),
        openCollections: async () => {
          const tables = withTargetErrors(() => openCollectionTables(connection));
          return {
            get height() {
              return tables.height;
            },
            begin: async () => withTargetErrors(() => tables.begin()),
            clear: async () => withTargetErrors(() => tables.clear()),
            put: async (changes) => {
              await eventLoop();
              withTargetErrors(() => tables.put(changes));
            },
            commit: async (height, forms) => withTargetErrors(() => tables.commit(height, forms)),
          };
        },
        close: async () => void connection.close(),
      };
    } catch (error) {
      connection.close();
      throw error;
    }
  } catch (error) {
    return throwTargetError(error);
  }
}

/** Refuses a database of another program, such as that of a node. */
function assertNotForeignDatabase(connection: Database.Database): void {
  const names = connection.prepare<[], string>("SELECT name FROM sqlite_schema").pluck().all();
  if (names.length === 0 || names.includes("cairn_position")) return;
  throw new TargetError("it holds tables that cairn follow did not make; give it a file of its own", false);
}

function readCopyPosition(
  connection: Database.Database,
  chainId: string,
): Pick<TargetDatabase, "chainId" | "position"> {
  const isMade = connection.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'cairn_position'").get() !== undefined;
  if (!isMade) {
    const position = { height: -1, id: chainId };
    connection.exec(CREATE_TABLES_SQL);
    connection
      .prepare("INSERT INTO cairn_position VALUES (?, ?, ?, ?)")
      .run(chainId, SCHEMA_VERSION, position.height, chainId);
    return { chainId, position };
  }
  const row = connection.prepare("SELECT chain_id, format, height, block_id FROM cairn_position").get();
  if (row === undefined) throw new TargetError(`its table cairn_position is empty; ${NEW_DATABASE_HINT}`, false);
  const stored = row as { chain_id: string; format: number; height: number; block_id: string };
  checkSchemaVersion(stored.format);
  return { chainId: stored.chain_id, position: { height: stored.height, id: stored.block_id } };
}

function createBatchWriter(connection: Database.Database): Database.Transaction<(batch: RowBatch) => void> {
  const move = connection.prepare(
    "UPDATE cairn_position SET height = ?, block_id = ? WHERE height = ? AND block_id = ?",
  );
  const addBlock = connection.prepare("INSERT INTO blocks VALUES (?, ?, ?, ?, ?, ?, ?)");
  const addTransaction = connection.prepare("INSERT INTO transactions VALUES (?, ?, ?, ?, ?, ?, ?, ?)");
  const addCall = connection.prepare("INSERT INTO cairn_calls VALUES (?, ?)");
  const putKey = connection.prepare(
    `INSERT INTO keys (key, value, version, key_bytes, value_bytes) VALUES (?, ?, ?, ?, ?) ON CONFLICT (key_bytes)
     DO UPDATE SET value = excluded.value, value_bytes = excluded.value_bytes, version = excluded.version`,
  );
  const deleteKey = connection.prepare("DELETE FROM keys WHERE key_bytes = ?");
  return connection.transaction(({ after, last, blocks, transactions, keys }: RowBatch) => {
    if (move.run(last.height, last.id, after.height, after.id).changes !== 1) throw createWriteConflictError();
    for (const { height, id, parent, time, producer, view, transactionCount } of blocks) {
      addBlock.run(height, id, parent, formatUtcTime(time), producer, view, transactionCount);
    }
    for (const { height, index, id, ok, receipt, operations, payload, author, scheduledFor } of transactions) {
      addTransaction.run(height, index, id, ok ? 1 : 0, receipt, operations, payload, author);
      if (scheduledFor !== undefined) addCall.run(id, formatUtcTime(scheduledFor));
    }
    for (const { key, value, version } of keys) {
      if (value === undefined) deleteKey.run(toBytesColumn(key));
      else putKey.run(toTextColumn(key), toTextColumn(value), version, toBytesColumn(key), toBytesColumn(value));
    }
  });
}

const toTextColumn = (content: TextOrBytes): string | null => (typeof content === "string" ? content : null);
const toBytesColumn = (content: TextOrBytes): Uint8Array =>
  typeof content === "string" ? Buffer.from(content) : content;

function withTargetErrors<T>(work: () => T): T {
  try {
    return work();
  } catch (error) {
    return throwTargetError(error);
  }
}

/** Codes of transient failures: another writer, a full disk, a failing disk. */
const TRANSIENT_CODES = /^SQLITE_(?:BUSY|LOCKED|FULL|IOERR)/;

/** Advice for the user, by SQLite's error code. */
const HINTS: readonly (readonly [RegExp, string])[] = [
  [/^SQLITE_(?:BUSY|LOCKED)/, "another program writes into the file, which has to end its transaction"],
  [/^SQLITE_FULL/, "free some space on its disk"],
  [/^SQLITE_(?:READONLY|CANTOPEN|PERM)/, "this user must be able to write the file and its folder"],
  [/^SQLITE_NOTADB/, "give a file that does not exist yet"],
  [/^SQLITE_(?:ERROR|CORRUPT|CONSTRAINT)/, `if its tables were changed or damaged, ${NEW_DATABASE_HINT}`],
];

function throwTargetError(error: unknown): never {
  if (error instanceof TargetError || !(error instanceof Error)) throw error;
  const { code = "" } = error as { readonly code?: string };
  const [, hint] = HINTS.find(([codes]) => codes.test(code)) ?? [];
  throw new TargetError(hint === undefined ? error.message : `${error.message}; ${hint}`, TRANSIENT_CODES.test(code));
}
