import { once } from "node:events";
import { readdirSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import Database from "better-sqlite3";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { ClientError } from "../../src/client/index.ts";
import { sha256Hex } from "../../base/hash.ts";
import { utf8 } from "../../base/bytes.ts";
import { groupByCollection } from "../../src/follow/collectionTables.ts";
import { toDatabaseJson } from "../../src/follow/databaseJson.ts";
import { openPostgres } from "../../src/follow/postgres.ts";
import { readPostgresUrl } from "../../src/follow/postgresUrl.ts";
import { RowBatch, TargetError, type TargetDatabase } from "../../src/follow/tables.ts";
import { followChain, type FollowEvent } from "../../src/follow/follow.ts";
import { openSqlite } from "../../src/follow/sqlite.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { POSTGRES, PostgresServer } from "../fixtures/postgres.ts";
import { scratchDirectory } from "../fixtures/resources.ts";

const CHAIN = sha256Hex(utf8("chain"));
const idOf = (name: string): string => sha256Hex(utf8(name));
const base64url = (text: string): string => Buffer.from(text).toString("base64url");

/** A transaction as a node gives it. */
const transaction = (index: number, content: object) => ({ id: idOf(`${index}`), index, bytes: "AAAA", ...content });

/** Linked blocks as a node gives them. */
function chainOf(name: string, length: number) {
  let parent = CHAIN;
  return Array.from({ length }, (_, height) => {
    const id = idOf(`${name} ${height}`);
    const put = {
      id: idOf(`${name} tx ${height}`),
      index: 0,
      bytes: "AAAA",
      operations: [{ put: { key: "k", value: `${height}` } }],
    };
    const header = { height, parent, view: 1, producer: idOf("p"), time: 1_767_225_600_000 + height };
    parent = id;
    const transactions = height === 0 ? [] : [put];
    const receipts = transactions.map(() => ({ ok: true, version: height }));
    return {
      height,
      id,
      status: "irreversible",
      header,
      transactionCount: transactions.length,
      transactions,
      receipts,
    };
  });
}

/** A node whose chain does not grow, while its stream stays open. */
function nodeOf(chain: ReturnType<typeof chainOf>, chainId = CHAIN) {
  return {
    status: async () => ({ chainId, name: "test", firstHeight: 0, irreversible: { height: chain.length - 1 } }),
    genesis: async () => ({ application: { name: "kv", initialState: { "of the genesis": "1" } } }),
    async *stream({ from, signal }) {
      yield* chain.slice(from);
      await new Promise((resolve) => (signal.aborted ? resolve(0) : signal.addEventListener("abort", resolve)));
      throw new ClientError("ABORTED", "the stream was aborted");
    },
  };
}

let dir: string;
beforeEach(() => void (dir = scratchDirectory()));

const rows = (file: string, text: string): unknown[] => {
  const connection = new Database(file, { readonly: true });
  try {
    return connection.prepare(text).raw().all();
  } finally {
    connection.close();
  }
};

async function run(client: unknown, open: (chainId: string) => Promise<TargetDatabase>, options = {}) {
  const events: FollowEvent[] = [];
  const signal = new AbortController().signal;
  await followChain({ client, open, signal, once: true, onEvent: (event) => events.push(event), ...options } as never);
  return events;
}

describe("Rows of the tables", () => {
  const blockWith = (transactions: readonly object[], receipts: readonly unknown[] | null) => ({
    ...chainOf("a", 1)[0],
    transactions,
    receipts,
    transactionCount: transactions.length,
  });
  const batchOf = (block: unknown, isKv = true): RowBatch => {
    const batch = new RowBatch({ height: -1, id: CHAIN }, isKv);
    batch.add(block as never);
    return batch;
  };

  test("A transaction that the node cannot decode keeps its payload as bytes and its receipt as JSON", () => {
    const { transactions, keys } = batchOf(blockWith([transaction(0, { payload: base64url("\0any") })], ["AQID"]));
    expect(transactions).toMatchObject([
      { ok: true, receipt: '"AQID"', operations: null, payload: Buffer.from("\0any") },
    ]);
    expect(keys).toEqual([]);
  });

  test("Operations of another application are JSON and change no key, whatever they look like", () => {
    const operations = [{ add: { id: "a" } }, { put: { key: "a", value: "b" } }];
    const receipt = { ok: true, result: [null, null] };
    const receipts = [receipt, { ok: true }];
    const block = blockWith([transaction(0, { operations }), transaction(1, { operations: [] })], receipts);
    const { transactions, keys } = batchOf(block, false);
    const written = { operations: JSON.stringify(operations), payload: null, receipt: JSON.stringify(receipt) };
    expect(transactions).toMatchObject([written, { receipt: null }]);
    expect(keys).toEqual([]);
  });

  test("In JSON of kv, a text with a NUL is written as bytes are", () => {
    const operations = [{ put: { key: "a\0", value: "\\u0000" } }];
    const block = blockWith([transaction(0, { operations })], [{ ok: true, version: 1 }]);
    const written = [{ put: { key: { base64url: base64url("a\0") }, value: "\\u0000" } }];
    expect(JSON.parse(batchOf(block).transactions[0]?.operations ?? "")).toEqual(written);
  });

  test.each([
    ["a\0b", "a\\u0000b"],
    ["a\\u0000b", "a\\\\u0000b"],
    ["a\\\0b", "a\\\\\\u0000b"],
    ["cut \ud83d", "cut \\ud83d"],
    ["\u{1f600}\\n\\\\", "\u{1f600}\\n\\\\"],
  ])("JSON has %j as %j, which PostgreSQL takes and which nothing else becomes", (text, written) => {
    expect(JSON.parse(toDatabaseJson({ [text]: text }))).toEqual({ [written]: written });
  });

  test("A failed transaction has a row, and changes no key", () => {
    const operations = [{ compareAndSet: { key: "a", expectedVersion: 3, value: "b" } }];
    const receipt = { ok: false, version: 0, failedOperation: 0 };
    const { transactions, keys } = batchOf(blockWith([transaction(0, { operations })], [receipt]));
    expect(transactions).toMatchObject([{ ok: false, receipt: JSON.stringify(receipt), payload: null }]);
    expect(keys).toEqual([]);
  });

  test("The last change of a key counts, however its bytes are written", () => {
    const put = (key: unknown, value: string) => ({ put: { key, value } });
    const operations = [put("a", "1"), put({ base64url: base64url("a") }, "2"), { delete: { key: "b" } }];
    const { keys } = batchOf(blockWith([transaction(0, { operations })], [{ ok: true, version: 0 }]));
    expect(keys).toEqual([
      { key: "a", value: "2", version: 0 },
      { key: "b", value: undefined, version: 0 },
    ]);
  });

  test.each([
    ["without receipts", [transaction(0, { operations: [] })], null],
    [
      "with an operation that is none",
      [transaction(0, { operations: [] }), transaction(1, { operations: [{}] })],
      [{ ok: true }, { ok: true }],
    ],
    [
      "with bytes that are none",
      [transaction(0, { operations: [{ put: { key: { base64url: "!" }, value: "" } }] })],
      [{ ok: true }],
    ],
  ])("A block %s does not change the batch", (_, transactions, receipts) => {
    const batch = new RowBatch({ height: -1, id: CHAIN }, true);
    expect(() => batch.add(blockWith(transactions, receipts) as never)).toThrow(ClientError);
    expect(batch).toEqual(new RowBatch({ height: -1, id: CHAIN }, true));
  });
});

describe("Following a chain", () => {
  const file = (): string => join(dir, "a.sqlite");
  const open = (chainId: string): Promise<TargetDatabase> => openSqlite(file(), chainId);

  test("A run continues where the tables end, and writes the keys of the genesis", async () => {
    const chain = chainOf("a", 40);
    await run(nodeOf(chain.slice(0, 10)), open);
    const events = await run(nodeOf(chain), open);
    expect(events[0]).toEqual({ event: "follows", name: "test", chainId: CHAIN, height: 9, target: 39 });
    expect(events.at(-1)).toMatchObject({ event: "stopped", height: 39, blocks: 30, transactions: 30 });
    expect(rows(file(), "SELECT height, id FROM blocks")).toEqual(chain.map(({ height, id }) => [height, id]));
    expect(rows(file(), "SELECT key, value, version FROM keys ORDER BY key")).toEqual([
      ["k", "39", 39],
      ["of the genesis", "1", 0],
    ]);
    expect(rows(file(), "SELECT time FROM blocks WHERE height = 5")).toEqual([["2026-01-01T00:00:00.005Z"]]);
  });

  test("The tables get the keys of the chain that this one continues", async () => {
    const node = {
      ...nodeOf(chainOf("a", 10)),
      genesis: async () => ({ application: { name: "kv" }, continues: { applicationHeight: 100 } }),
      kvRange: async (_: string, { after }: { after?: string }) => {
        const entry = (key: string, version: number) => ({ key, value: utf8(key), version });
        if (after === undefined) return { height: 9, more: true, entries: [entry("earlier", 100), entry("k", 109)] };
        return after === "k" ? { height: 9, more: false, entries: [entry("since", 101), entry("zero", 0)] } : undefined;
      },
    };
    await run(node, open);
    expect(rows(file(), "SELECT key, value, version FROM keys ORDER BY key")).toEqual([
      ["earlier", "earlier", 100],
      ["k", "9", 9],
      ["zero", "zero", 0],
    ]);
  });

  test("Blocks come in one transaction with the state after them", async () => {
    const chain = chainOf("a", 40);
    let height = 7;
    const node = {
      ...nodeOf(chain),
      status: async () => ({ chainId: CHAIN, name: "test", firstHeight: 0, irreversible: { height: 9 } }),
      genesis: async () => ({ application: { name: "tickets" } }),
      get: async (path: string) => {
        if (path === "/v1/collections") return { collections: ["totals"], keyNames: {} };
        height = Math.min(39, height + 5);
        return { entries: [{ collection: "totals", key: "all", value: height }], height, next: null };
      },
    };
    const stop = new AbortController();
    const seen: unknown[] = [];
    const watched = async (chainId: string): Promise<TargetDatabase> => {
      const target = await open(chainId);
      const tables = await target.openCollections();
      const commit = async (at: number): Promise<void> => {
        await tables.commit(at);
        seen.push(
          ...rows(
            file(),
            "SELECT height, state_height, (SELECT CAST(value AS INTEGER) FROM totals) FROM cairn_position",
          ),
        );
        if (at === 39) stop.abort();
      };
      return {
        ...target,
        openCollections: async () => ({
          begin: (...given) => tables.begin(...given),
          clear: (...given) => tables.clear(...given),
          put: (...given) => tables.put(...given),
          commit,
          get height() {
            return tables.height;
          },
        }),
      };
    };
    await run(node, watched, { once: false, signal: stop.signal });
    expect(seen).toEqual([12, 17, 22, 27, 32, 37, 39].map((at) => [at, at, at]));
  });

  test("Where all nodes have deleted the first blocks, the tables begin with the oldest one", async () => {
    const chain = chainOf("a", 20);
    const node = {
      ...nodeOf(chain),
      status: async () => ({ chainId: CHAIN, name: "test", irreversible: { height: 19 }, firstHeight: 8 }),
      genesis: async () => ({ application: { name: "tickets" } }),
      blocks: async () => {
        throw new ClientError("REFUSED", "gone", { nodeCode: "BLOCKS_GONE" });
      },
      get: async (path: string) =>
        path === "/v1/collections" ? { collections: ["a"], keyNames: {} } : { entries: [], height: 19, next: null },
    };
    const [follows] = await run(node, open);
    expect(follows).toMatchObject({ event: "follows", height: 7 });
    expect(rows(file(), "SELECT min(height), max(height) FROM blocks")).toEqual([[8, 19]]);
    expect(await run(node, open)).toMatchObject([{ height: 19 }, { event: "caughtUp" }, { event: "stopped" }]);
  });

  describe("From a node that has joined by the snapshot of block 12", () => {
    const joined = (length: number) => ({
      ...nodeOf(
        chainOf("a", length).map((block) => {
          // Block 5 is empty, so the node has all its receipts.
          if (block.height === 5) return { ...block, transactionCount: 0, transactions: [], receipts: [] };
          return block.height > 0 && block.height <= 12 ? { ...block, receipts: null } : block;
        }),
      ),
      kvRange: async () => ({
        height: length - 1,
        more: false,
        entries: [
          { key: "k", value: utf8(`${length - 1}`), version: length - 1 },
          { key: "old", value: utf8("kept"), version: 3 },
        ],
      }),
    });

    test.each([20, 13])(
      "new tables begin behind it, say so, and have all keys of a chain of %i blocks",
      async (length) => {
        const target = await open(CHAIN);
        const leftOver = new RowBatch(target.position, true);
        leftOver.putKey({ key: "deleted since an interrupted run", value: "", version: 1 });
        await target.write(leftOver);
        await target.close();
        expect(await run(joined(length), open)).toContainEqual({ event: "beginsLate", height: 13 });
        expect(rows(file(), "SELECT count(*), (SELECT height FROM cairn_position) FROM blocks")).toEqual([
          [length - 13, length - 1],
        ]);
        expect(rows(file(), "SELECT key, value FROM keys ORDER BY key")).toEqual([
          ["k", `${length - 1}`],
          ["old", "kept"],
        ]);
      },
    );

    /** The node gives its keys in two pages. @param between runs before the second page is given */
    const inPages = (between: () => Promise<unknown>) => ({
      ...joined(20),
      kvRange: async (_: string, { after }: { after?: string }) => {
        if (after !== undefined) await between();
        const key = after === undefined ? "first" : "second";
        return { height: 19, more: after === undefined, entries: [{ key, value: utf8(key), version: 1e11 + 3 }] };
      },
    });
    const interrupt = () => Promise.reject(new Error("interrupted"));

    test("a run fails if a second run has deleted the keys that it had copied, and the next run copies all", async () => {
      const second = () => run({ ...joined(20), kvRange: interrupt }, open).catch(() => undefined);
      await expect(run(inPages(second), open)).rejects.toThrow("another cairn follow");
      await run(
        inPages(async () => undefined),
        open,
      );
      expect(rows(file(), "SELECT key FROM keys ORDER BY key").flat()).toEqual(["first", "k", "second"]);
    });

    test("an interrupted copy of the keys can be followed by a copy from a node with all blocks", async () => {
      await expect(run(inPages(interrupt), open)).rejects.toThrow("interrupted");
      await run(nodeOf(chainOf("a", 20)), open);
      expect(rows(file(), "SELECT key FROM keys ORDER BY key").flat()).toEqual(["k", "of the genesis"]);
      expect(rows(file(), "SELECT count(*) FROM blocks")).toEqual([[20]]);
    });

    test("tables that end before it are refused with a remedy", async () => {
      await run(nodeOf(chainOf("a", 4)), open);
      await expect(run(joined(20), open)).rejects.toThrow(/receipts of block 4.*follow a node that has all blocks/);
    });
  });

  test("A failure that does not pass ends the work when the time to give up is over", async () => {
    const failing = async (chainId: string): Promise<TargetDatabase> => ({
      ...(await open(chainId)),
      write: () => Promise.reject(new TargetError("the disk is full", true)),
    });
    await expect(run(nodeOf(chainOf("a", 5)), failing, { once: false, giveUpMs: 0 })).rejects.toThrow("disk is full");
  });

  /** Follows with a time limit of a minute, and is stopped after two minutes of virtual time. */
  async function followForTwoMinutes(node: unknown, opening: typeof open): Promise<unknown> {
    vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
    onTestFinished(() => void vi.useRealTimers());
    const stop = new AbortController();
    const ended = run(node, opening, { once: false, giveUpMs: 60_000, signal: stop.signal }).then(
      () => "stopped",
      String,
    );
    await vi.advanceTimersByTimeAsync(120_000);
    stop.abort();
    return ended;
  }

  test("The work gives up on a stream that stays open without the node's blocks, but not on an idle chain", async () => {
    const idle = nodeOf(chainOf("a", 5));
    await run(idle, open);
    expect(await followForTwoMinutes(idle, open)).toBe("stopped");
    const heldBack = { ...idle, status: nodeOf(chainOf("a", 6)).status };
    expect(await followForTwoMinutes(heldBack, open)).toContain("makes no progress");
  });

  test.skipIf(POSTGRES === undefined)(
    "PostgreSQL takes any time and key, and a lock there does not outlast the time limit",
    async () => {
      const server = new PostgresServer();
      onTestFinished(() => server.remove());
      await server.start();
      const database = readPostgresUrl(server.url("postgres"));
      const chain = chainOf("a", 3);
      chain[1]!.header.time = Number.MAX_SAFE_INTEGER;
      await run(nodeOf(chain.slice(0, 2)), (chainId) => openPostgres(database, chainId));
      const other = await openPostgres(database, CHAIN);
      onTestFinished(() => other.close());
      const tables = await other.openCollections();
      const long = Array.from({ length: 60 }, (_, at) => idOf(`${at}`)).join();
      await tables.put(
        groupByCollection(
          ["a", "b"].map((end) => ({ collection: "notes", key: long + end, value: 1 })),
          {},
        ),
      );
      expect(await server.query("postgres", "SELECT key FROM notes ORDER BY key")).toEqual([
        { key: `${long}a` },
        { key: `${long}b` },
      ]);

      await tables.begin();
      vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
      onTestFinished(() => void vi.useRealTimers());
      const ended = run(nodeOf(chain), (...given) => openPostgres(database, ...given), { giveUpMs: 600_000 }).catch(
        String,
      );
      await vi.waitUntil(
        async () => (await server.query("postgres", "SELECT FROM pg_locks WHERE NOT granted")).length > 0,
        60_000,
      );
      await vi.advanceTimersByTimeAsync(700_000);
      expect(await ended).toContain("makes no progress");
    },
  );

  test("SQLite takes times beyond its calendar, and gets bytes in place of JSON that is too deep for it", async () => {
    const chain = chainOf("a", 3);
    chain[1]!.header.time = 2 ** 48;
    chain[2]!.header.time = Number.MAX_SAFE_INTEGER;
    const [deep] = chain[2]!.transactions;
    Object.assign(deep!.operations[0]!, { deep: JSON.parse("[".repeat(1_500) + "]".repeat(1_500)) });
    Object.assign(deep!, { scheduledFor: 2 ** 48 - 1 });
    await run(nodeOf(chain), open);
    expect(rows(file(), "SELECT time FROM blocks").flat()).toEqual([
      "2026-01-01T00:00:00.000Z",
      "+010889-08-02T05:31:50.656Z",
      "9007199254740991 ms",
    ]);
    expect(rows(file(), "SELECT operations ->> '$[0].put.key', length(payload) FROM transactions")).toEqual([
      ["k", null],
      [null, 3],
    ]);
  });

  test("For an application without collections, the tables get the blocks", async () => {
    const node = {
      ...nodeOf(chainOf("a", 10)),
      genesis: async () => ({ application: { name: "tickets" } }),
      get: async () => ({ application: "tickets", collections: [], indexes: {}, keyNames: {} }),
    };
    await run(node, open);
    expect(rows(file(), "SELECT max(height), (SELECT count(*) FROM keys) FROM blocks")).toEqual([[9, 0]]);
  });

  test("If a node comes back with a recovered chain, the error names both chains", async () => {
    const open = (chainId: string) => openSqlite(join(dir, "db"), chainId);
    const old = nodeOf(chainOf("a", 4));
    const recovered = idOf("recovered");
    let isNew = false;
    const genesis = { application: { name: "kv" }, continues: { chainId: CHAIN, height: 3, applicationHeight: 3 } };
    const node = {
      status: async () => (isNew ? { chainId: recovered, name: "new", irreversible: { height: 2 } } : old.status()),
      genesis: async () => (isNew ? genesis : old.genesis()),
      async *stream({ from }: { from: number }) {
        yield* chainOf("a", 4).slice(from);
        isNew = true;
        yield* chainOf("b", 3).slice(1); // as the client goes on behind block 3
      },
    };
    await expect(run(node, open, { once: false })).rejects.toThrow(
      /\(.*\), which continues it from block 3; it has block 3\. Each chain/,
    );
    expect(rows(join(dir, "db"), "SELECT max(height) FROM blocks")).toEqual([[3]]);
  });

  test("A node of another chain or with another history is refused", async () => {
    await run(nodeOf(chainOf("a", 5)), open);
    const other = idOf("other");
    await expect(run(nodeOf(chainOf("a", 9), other), open)).rejects.toThrow(`another chain (${CHAIN})`);
    await expect(run(nodeOf(chainOf("b", 9)), open)).rejects.toThrow("it ends with block 4");
    expect(rows(file(), "SELECT count(*) FROM blocks")).toEqual([[5]]);
  });

  test("Tables of another program or of a later format are refused and not changed", async () => {
    const connection = new Database(file());
    connection.exec("CREATE TABLE mine (a)");
    await expect(run(nodeOf(chainOf("a", 5)), open)).rejects.toThrow("did not make");
    connection.exec("DROP TABLE mine");
    await run(nodeOf(chainOf("a", 5)), open);
    connection.exec("UPDATE cairn_position SET format = 2");
    await expect(run(nodeOf(chainOf("a", 9)), open)).rejects.toThrow("format 2");
    connection.close();
  });

  test("After a failure that may pass, the tables say where to continue, also if the answer to a commit was lost", async () => {
    const chain = chainOf("a", 60);
    const stop = new AbortController();
    let writes = 0;
    const failing = async (chainId: string): Promise<TargetDatabase> => {
      const target = await open(chainId);
      const write = async (batch: RowBatch): Promise<void> => {
        writes++;
        if (writes === 1) throw new TargetError("the connection broke before", true);
        await target.write(batch);
        if (writes === 2) throw new TargetError("the connection broke behind", true);
      };
      return { ...target, write };
    };
    const events: FollowEvent[] = [];
    const onEvent = (event: FollowEvent): void => {
      events.push(event);
      if (event.event === "caughtUp") stop.abort();
    };
    await run(nodeOf(chain), failing, { once: false, signal: stop.signal, onEvent });
    expect(events.map(({ event }) => event)).toEqual([
      "follows",
      "waits",
      "goesOn",
      "waits",
      "goesOn",
      "caughtUp",
      "stopped",
    ]);
    expect(rows(file(), "SELECT height FROM transactions")).toEqual(chain.slice(1).map(({ height }) => [height]));
  });

  test("Two runs into one database write each block once", async () => {
    const chain = chainOf("a", 5_000);
    const stop = new AbortController();
    const onEvent = ({ event }: FollowEvent): void => {
      if (event === "caughtUp") stop.abort();
    };
    const one = (): Promise<unknown> => run(nodeOf(chain), open, { once: false, signal: stop.signal, onEvent });
    await Promise.all([one(), one()]);
    expect(rows(file(), "SELECT count(*), max(height) FROM blocks")).toEqual([[5_000, 4_999]]);
  });
});

describe("cairn follow", () => {
  /** A server that closes each connection. */
  const nobody = createServer((socket) => socket.destroy());
  let at: string;

  beforeAll(async () => {
    nobody.listen(0, "127.0.0.1");
    await once(nobody, "listening");
    at = `127.0.0.1:${(nobody.address() as AddressInfo).port}`;
  });
  afterAll(() => void nobody.close());

  const run = (to: string): ReturnType<typeof answerOf> =>
    answerOf(["follow", "--to", to.replaceAll("HOST", at), "--url", `http://${at}`], dir);

  test.each([
    ["mysql://me:secret@HOST/x", "this kind of database is not supported"],
    ["postgress://me:secret@HOST/x", "this kind of database is not supported"],
    ["postgres://HOST/secret@HOST/x", "%2F"],
    ["postgres://HOST:secret@HOST:secret/x", "%2F"],
    ['"postgres://me:secret@HOST/x"', "a space or a quote"],
    [" postgres://me:secret@HOST/x", "a space or a quote"],
    ["sqlite:///x", "sqlite:FILE"],
    ["sqlite:", "no name"],
  ])("--to %s is refused, and no password is printed", async (to, why) => {
    const { status, err, out } = await run(to);
    expect(status).toBe(2);
    expect(err).toContain(why);
    expect(err + out).not.toContain("secret");
  });

  test("Without a node the command fails at once, and makes no file", async () => {
    const { status, err } = await run("a.sqlite");
    expect(status).toBe(3);
    expect(err).toContain(`cannot reach http://${at}`);
    expect(readdirSync(dir)).toEqual([]);
  });
});
