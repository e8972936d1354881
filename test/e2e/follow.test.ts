/** `cairn follow` as its users run it: a node, a database, and processes that are killed. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { RULES_VERSION } from "../../chain/versions.ts";
import { type BlockAnswer, CairnClient, type TransactionInput } from "../../src/client/index.ts";
import { createNodeDirectory } from "../../src/directory/nodeDirectory.ts";
import { parseGenesis } from "../../src/directory/genesisFile.ts";
import { generateNodeKey } from "../../src/directory/keys.ts";
import { CAIRN, NodeProcess, poll } from "../../tools/network/processes.ts";
import { POSTGRES, PostgresServer, WITHOUT_POSTGRES } from "../fixtures/postgres.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

const PORT = await reservePorts();
const KILLS = 4;

let dir: string;
let client: CairnClient;
let postgres: PostgresServer | undefined;
const nodes: NodeProcess[] = [];
const children = new Set<ChildProcess>();

/** Starts a node that is the only producer of its chain. */
function makeNode(name: string, port: number): NodeProcess {
  const key = generateNodeKey();
  const address = `127.0.0.1:${port}`;
  const genesis = parseGenesis({
    name,
    time: Date.now() - 1_000,
    engine: "raft",
    rules: RULES_VERSION,
    producers: [{ name, key: key.publicKey, address }],
    application: {
      name: "kv",
      initialState: { "of the genesis": "kept", "genesis/0": "replaced", "genesis/1": "deleted" },
    },
  });
  if (!genesis.ok) throw new Error(genesis.error.message);
  const place = join(dir, name);
  const url = `127.0.0.1:${port + 1}`;
  const settings = { "node.name": name, "p2p.listen": address, "http.listen": url };
  const made = createNodeDirectory(place, { genesis: genesis.value, key, settings, isOpen: true });
  if (!made.ok) throw new Error(made.error.messages.join());
  const node = new NodeProcess({
    name,
    dir: place,
    role: "producer",
    key: key.publicKey,
    address,
    url: `http://${url}`,
  });
  nodes.push(node);
  return node;
}

beforeAll(async () => {
  dir = scratchDirectory();
  const node = makeNode("followed", PORT);
  await node.start(["--log-level", "warn"]);
  client = new CairnClient(node.url);
  await client.submitMany([
    { put: { key: "genesis/0", value: "new" } },
    { delete: { key: "genesis/1" } },
    // These bytes are not text, or text that PostgreSQL refuses.
    { put: { key: { base64url: "_w" }, value: { base64url: "AP__" } } },
    { put: { key: "nul\0key", value: "nul\0value" } },
    { put: { key: 'quo"te\\\\x,{}', value: "é\u{1f600}\ufeff'" } },
    { compareAndSet: { key: "never", expectedVersion: 7, value: "1" } },
    [
      { put: { key: "twice", value: "1" } },
      { put: { key: "twice", value: "2" } },
      { put: { key: "empty", value: "" } },
    ],
  ]);
});

afterAll(async () => {
  for (const child of children) child.kill("SIGKILL");
  await Promise.all(nodes.map((node) => node.stop("SIGKILL")));
  await postgres?.remove();
});

interface Running {
  readonly child: ChildProcess;
  /** Everything that the process has printed. */
  readonly text: () => string;
  readonly ended: Promise<number | string>;
}

function follow(to: string, ...flags: readonly string[]): Running {
  const [node] = nodes as [NodeProcess];
  const child = spawn(process.execPath, [CAIRN, "follow", "--url", node.url, "--to", to, ...flags], { cwd: dir });
  children.add(child);
  let text = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk: Buffer) => (text += chunk.toString()));
  const ended = once(child, "close").then(([code, signal]) => {
    children.delete(child);
    return (code ?? signal) as number | string;
  });
  return { child, text: () => text, ended };
}

/** Returns the rows of all tables in order, with their values as text. */
interface Tables {
  readonly blocks: readonly string[];
  readonly transactions: readonly string[];
  readonly keys: readonly string[];
}

/** Computes the right content of the tables from the whole chain and state of the node. */
async function expectedTables(height: number): Promise<Tables> {
  const blocks: BlockAnswer[] = [];
  while (blocks.length <= height) blocks.push(...(await client.blocks(blocks.length, 100)).blocks);
  const keys: string[] = [];
  for (let after: string | undefined, more = true; more;) {
    const page = await client.kvRange("", { limit: 1000, ...(after === undefined ? {} : { after }) });
    for (const { key, value, version } of page.entries) {
      const bytes = typeof key === "string" ? Buffer.from(key) : Buffer.from(key.base64url, "base64url");
      keys.push(`${bytes.toString("hex")} ${Buffer.from(value).toString("hex")} ${version}`);
    }
    more = page.more;
    after = page.entries.at(-1)?.key as string;
  }
  return {
    blocks: blocks.map(
      ({ height, id, header, transactionCount }) => `${height} ${id} ${header.time} ${transactionCount}`,
    ),
    transactions: blocks.flatMap((block) =>
      (block.transactions ?? []).map(({ id, index }, i) => {
        const receipt = block.receipts?.[i] as { readonly ok: boolean };
        return `${block.height} ${index} ${id} ${receipt.ok}`;
      }),
    ),
    keys: keys.toSorted(),
  };
}

/** A database of SQLite or PostgreSQL. */
interface Tabled {
  readonly to: string;
  /** Returns the height of the last block in the tables. Undefined means that there are no tables yet. */
  height(): Promise<number | undefined>;
  tables(): Promise<Tables>;
  /** Returns the `key` and `value` of the row whose key has these bytes. */
  texts(key: string): Promise<unknown>;
}

function inPostgres(server: PostgresServer, name: string): Tabled {
  const rows = async (text: string): Promise<string[]> =>
    (await server.query<{ row: string }>(name, text)).map(({ row }) => row);
  return {
    to: server.url(name),
    height: async () => {
      const [row] = await server.query<{ height: string }>(name, "SELECT height FROM cairn_position").catch(() => []);
      return row && Number(row.height);
    },
    tables: async () => ({
      blocks: await rows(
        `SELECT concat_ws(' ', height, id, (extract(epoch FROM time) * 1000)::bigint, transaction_count) AS row
         FROM blocks ORDER BY height`,
      ),
      transactions: await rows(
        `SELECT concat_ws(' ', height, transaction_index, id, ok::text) AS row FROM transactions
         ORDER BY height, transaction_index`,
      ),
      keys: (
        await rows(
          "SELECT concat(encode(key_bytes, 'hex'), ' ', encode(value_bytes, 'hex'), ' ', version) AS row FROM keys",
        )
      ).toSorted(),
    }),
    texts: async (key) => (await server.query(name, `SELECT key, value FROM keys WHERE key_bytes = '\\x${key}'`))[0],
  };
}

function inSqlite(file: string): Tabled {
  const rows = (text: string): string[] => {
    const connection = new Database(file, { readonly: true, timeout: 10_000 });
    try {
      return connection.prepare<[], string>(text).pluck().all();
    } finally {
      connection.close();
    }
  };
  return {
    to: `sqlite:${file}`,
    height: async () => {
      if (!existsSync(file)) return undefined;
      try {
        return Number(rows("SELECT height FROM cairn_position")[0]);
      } catch {
        return undefined;
      }
    },
    tables: async () => ({
      blocks: rows(
        `SELECT concat(height, ' ', id, ' ', CAST(round(unixepoch(time, 'subsec') * 1000) AS INTEGER), ' ', transaction_count)
         FROM blocks ORDER BY height`,
      ),
      transactions: rows(
        `SELECT concat(height, ' ', transaction_index, ' ', id, ' ', iif(ok, 'true', 'false')) FROM transactions
         ORDER BY height, transaction_index`,
      ),
      keys: rows("SELECT lower(concat(hex(key_bytes), ' ', hex(value_bytes), ' ', version)) FROM keys").toSorted(),
    }),
    texts: async (key) =>
      JSON.parse(
        rows(`SELECT json_object('key', key, 'value', value) FROM keys WHERE key_bytes = x'${key}'`)[0] as string,
      ),
  };
}

async function copiesOnce(database: Tabled): Promise<void> {
  let isLoading = true;
  let isStarting = (): boolean => false;
  const load = async (): Promise<void> => {
    for (let round = 0; isLoading; round++) {
      const write = (i: number): TransactionInput =>
        i % 7 === 0 ? { delete: { key: `key ${i + 1}` } } : { put: { key: `key ${i}`, value: `${round} ${i}` } };
      await client.submitMany(Array.from({ length: 200 }, (_, i) => write((i * 13 + round) % 500)));
      // Writes during the start of a process would only make the chain longer.
      await poll("the start of the copy", 60_000, async () => !isLoading || !isStarting() || undefined);
    }
  };
  const loaded = load();
  try {
    for (let kill = 0, before = 0; kill < KILLS; kill++) {
      const running = follow(database.to);
      isStarting = () => running.text() === "";
      before = await poll("further blocks", 60_000, async () => {
        if (running.child.exitCode !== null) throw new Error(running.text());
        const height = (await database.height()) ?? 0;
        return height > before ? height : undefined;
      });
      running.child.kill("SIGKILL");
      expect(await running.ended).toBe("SIGKILL");
    }
  } finally {
    isLoading = false;
    await loaded;
  }
  const last = follow(database.to, "--once", "--json");
  expect(await last.ended, last.text()).toBe(0);
  const { height } = (await client.status()).irreversible;
  expect(JSON.parse(last.text().trim().split("\n").at(-1) as string)).toMatchObject({ event: "stopped", height });
  expect(await database.tables()).toEqual(await expectedTables(height));
  expect(await database.texts("ff")).toEqual({ key: null, value: null });
  expect(await database.texts(Buffer.from("nul\0key").toString("hex"))).toEqual({ key: null, value: null });
  expect(await database.texts(Buffer.from("twice").toString("hex"))).toEqual({ key: "twice", value: "2" });
  expect(await database.texts(Buffer.from("empty").toString("hex"))).toEqual({ key: "empty", value: "" });
}

test("the tables of SQLite equal the chain after `cairn follow` was killed again and again", async () => {
  await copiesOnce(inSqlite(join(dir, "tables.sqlite")));
}, 300_000);

describe.skipIf(POSTGRES === undefined)(`PostgreSQL${POSTGRES === undefined ? ` (${WITHOUT_POSTGRES})` : ""}`, () => {
  let server: PostgresServer;

  beforeAll(async () => {
    server = postgres = new PostgresServer();
    await server.start();
  });

  test("the tables equal the chain after `cairn follow` was killed again and again", async () => {
    await server.query("postgres", "CREATE DATABASE killed");
    await copiesOnce(inPostgres(server, "killed"));
  }, 300_000);

  test("tables of other programs are not touched, and a schema of its own avoids them", async () => {
    await server.query("postgres", "CREATE DATABASE shared");
    await server.query("shared", "CREATE TABLE transactions (mine text)");
    const refused = follow(server.url("shared"), "--once");
    expect(await refused.ended).toBe(1);
    expect(refused.text()).toContain("search_path");
    expect(await server.query("shared", "SELECT to_regclass('blocks') AS made")).toEqual([{ made: null }]);
    await server.query("shared", "CREATE SCHEMA cairn");
    const taken = follow(`${server.url("shared")}&options=-csearch_path%3Dcairn`, "--once");
    expect(await taken.ended, taken.text()).toBe(0);
    expect(await server.query("shared", "SELECT height FROM cairn.blocks WHERE height = 1")).toEqual([{ height: "1" }]);
  });

  test("`cairn follow` waits while the database or the node is away, says so without the password, and ends at SIGTERM", async () => {
    await server.query("postgres", "CREATE DATABASE away");
    const database = inPostgres(server, "away");
    const [node] = nodes as [NodeProcess];
    const running = follow(database.to);
    const isSaid = (text: string): Promise<true> =>
      poll(`"${text}" in ${running.text()}`, 60_000, async () => running.text().includes(text) || undefined);
    const isWritten = async (key: string): Promise<void> => {
      const { height } = (await client.submit({ put: { key, value: "1" } })) as { readonly height: number };
      await poll(`block ${height}`, 60_000, async () => ((await database.height()) ?? -1) >= height || undefined);
    };
    await isSaid("caught up");
    await server.stop();
    await client.submit({ put: { key: "while the database is away", value: "1" } });
    await isSaid("waiting for postgres://tester@");
    await server.start();
    await isSaid("resuming from block");
    await isWritten("after the database");
    await node.stop("SIGKILL");
    await isSaid(`waiting for the node: cannot reach ${node.url}`);
    await node.start(["--log-level", "warn"]);
    await isWritten("after the node");
    running.child.kill("SIGTERM");
    expect(await running.ended).toBe(0);
    expect(running.text()).toContain("stopped at block");
    expect(running.text()).not.toContain("secret");
    const { height } = (await client.status()).irreversible;
    expect(await database.tables()).toEqual(await expectedTables(height));
  }, 300_000);
});
