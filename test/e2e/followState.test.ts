/** Collections as tables while `cairn follow`, the node and the load go on, and while the first two are killed. */
// @module-tag release
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { utf8 } from "../../base/bytes.ts";
import { CairnClient, newSigner } from "../../src/client/index.ts";
import { CAIRN, NetworkProcesses, type NodeProcess, poll } from "../../tools/network/processes.ts";
import { POSTGRES, PostgresServer, WITHOUT_POSTGRES } from "../fixtures/postgres.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

const BASE_PORT = await reservePorts();
const REPOSITORY = fileURLToPath(new URL("../..", import.meta.url));
const KILLS = 2;
/** Each query starts a process of PostgreSQL, so waits ask seldom. */
const LONGEST_PAUSE_MS = 250;

/** Each operation changes two collections, so a half-written state shows. */
const STOCK = `import { application, collection } from "cairn-ledger/application";
import { z } from "zod";

export default application("stock", { items: collection<object, [string, number]>(), totals: collection<number>() })
  .operation("add", z.object({ shelf: z.string(), count: z.number() }), ({ shelf, count }, { items, totals }, { time }) => {
    const number = totals.get(shelf) ?? 0;
    items.set([shelf, number], { count, time, note: "\\0" });
    if (number > 3) items.delete([shelf, number - 3]);
    totals.set(shelf, number + 1);
  });
`;

const root = scratchDirectory();
const children = new Set<ChildProcess>();
const nodes: NodeProcess[] = [];
let postgres: PostgresServer;

beforeAll(async () => {
  if (POSTGRES === undefined) return;
  postgres = new PostgresServer();
  await postgres.start();
});

const cairn = (cwd: string, url: string, ...args: readonly string[]): void => {
  const env = { ...process.env, CAIRN_URL: url };
  const { status, stdout, stderr } = spawnSync(process.execPath, [CAIRN, ...args], { cwd, encoding: "utf8", env });
  expect(status, stdout + stderr).toBe(0);
};

/** Starts a node that is the only producer of a chain with the application in `src/application.ts`. */
async function startNode(project: string, port: number, application = "./src/application.ts"): Promise<NodeProcess> {
  mkdirSync(join(project, "node_modules"), { recursive: true });
  symlinkSync(REPOSITORY, join(project, "node_modules", "cairn-ledger"));
  symlinkSync(join(REPOSITORY, "node_modules", "zod"), join(project, "node_modules", "zod"));
  writeFileSync(join(project, "package.json"), JSON.stringify({ type: "module", cairn: { application } }));
  cairn(project, "", "testnet", "net", "--trusted", "--producers", "1", "--base-port", `${port}`);
  const [node] = NetworkProcesses.openDirectory(join(project, "net"), port).nodes as [NodeProcess];
  nodes.push(node);
  await node.start();
  return node;
}

afterAll(async () => {
  for (const child of children) child.kill("SIGKILL");
  await Promise.all(nodes.map((node) => node.stop("SIGKILL")));
  await postgres?.remove();
});

function follow(node: NodeProcess, database: string, ...flags: readonly string[]) {
  const to = postgres.url(database);
  const child = spawn(process.execPath, [CAIRN, "follow", "--url", node.url, "--to", to, ...flags], { cwd: root });
  children.add(child);
  let text = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk: Buffer) => (text += chunk.toString()));
  const ended = once(child, "close").then(([code, signal]) => {
    children.delete(child);
    return (code ?? signal) as number | string;
  });
  return { child, ended, text: () => text };
}

/** One query sees one state. Successful operations before it are as many as the totals say. */
const BALANCE = `SELECT height, (SELECT count(*) FROM transactions WHERE ok) AS done,
  (SELECT sum(value::numeric) FROM totals) AS total,
  (SELECT sum(least(value::numeric, 4)) FROM totals) AS left, (SELECT count(*) FROM items) AS items
  FROM cairn_position WHERE state_height = height`;

describe.skipIf(POSTGRES === undefined)(`Tables${POSTGRES === undefined ? ` (${WITHOUT_POSTGRES})` : ""}`, () => {
  let node: NodeProcess;
  let client: CairnClient;

  beforeAll(async () => {
    mkdirSync(join(root, "stock", "src"), { recursive: true });
    writeFileSync(join(root, "stock", "src", "application.ts"), STOCK);
    node = await startNode(join(root, "stock"), BASE_PORT);
    client = new CairnClient(node.url);
  });

  /** Adds items. Resolves when that is irreversible. */
  async function add(shelves: readonly string[]): Promise<void> {
    const prepared = shelves.map((shelf, count) =>
      client.preparePayload(utf8(JSON.stringify({ add: { shelf, count } }))),
    );
    await client.submitMany(await Promise.all(prepared));
  }

  test("They equal the state of the node, whatever is killed", async () => {
    await postgres.query("postgres", "CREATE DATABASE stock");
    let isLoading = true;
    const load = (async () => {
      while (isLoading) await Promise.all([add(Array.from({ length: 5 }, (_, i) => `shelf ${i}`)), sleep(50)]);
    })();
    let seen = 0;
    const expectBalanced = async (): Promise<void> => {
      const [row] = await postgres.query<Record<string, string>>("stock", BALANCE).catch(() => []);
      if (row === undefined) return;
      expect([row["total"], row["items"]]).toEqual([row["done"], row["left"]]);
      seen = Math.max(seen, Number(row["height"]));
    };
    try {
      for (let kill = 0; kill < KILLS; kill++) {
        const running = follow(node, "stock");
        const before = seen;
        await poll(
          `further blocks: ${running.text()}`,
          60_000,
          async () => {
            await expectBalanced();
            // One that has not begun yet ends when its node does.
            return (running.text().includes("copying chain") && seen > before + 5) || undefined;
          },
          LONGEST_PAUSE_MS,
        );
        if (kill % 2 === 1) {
          await node.stop("SIGKILL");
          await node.start();
          const { height } = (await client.status()).irreversible;
          await poll(
            `blocks after the restart: ${running.text()}`,
            60_000,
            async () => {
              await expectBalanced();
              return seen > height || undefined;
            },
            LONGEST_PAUSE_MS,
          );
        }
        running.child.kill("SIGKILL");
        await running.ended;
      }
    } finally {
      isLoading = false;
      await load;
    }
    const last = follow(node, "stock", "--once");
    expect(await last.ended, last.text()).toBe(0);
    await expectBalanced();
    expect(seen).toBe((await client.status()).irreversible.height);
    const { entries } = (await client.get("/v1/collections/items?limit=1000")) as {
      entries: { key: [string, number] }[];
    };
    const rows = await postgres.query<Record<string, unknown>>("stock", "SELECT * FROM items ORDER BY key_bytes");
    expect(rows.map(({ key1, key2, value }) => ({ key: [key1, Number(key2)], value }))).toEqual(
      entries.map((entry) => JSON.parse(JSON.stringify(entry).replaceAll("\\u0000", "\\\\u0000"))),
    );
  }, 600_000);

  test("After a restart of the node, only what has changed is copied", async () => {
    await postgres.query("postgres", "CREATE DATABASE again");
    await add(["untouched"]);
    const running = follow(node, "again");
    /** PostgreSQL numbers the transaction that wrote a row. */
    const written = async (shelf: string): Promise<string> =>
      poll(
        `${shelf} in ${running.text()}`,
        60_000,
        async () => {
          const rows = await postgres
            .query<{ xmin: string }>("again", `SELECT xmin FROM totals WHERE key = '${shelf}'`)
            .catch(() => []);
          return rows[0]?.xmin;
        },
        LONGEST_PAUSE_MS,
      );
    const before = await written("untouched");
    await node.stop("SIGKILL");
    await node.start();
    await add(["new"]);
    await written("new");
    expect(await written("untouched")).toBe(before);
    running.child.kill("SIGTERM");
    expect(await running.ended).toBe(0);
  }, 300_000);
});

/** A supply chain, whose operations anybody can try by name. */
interface Company {
  readonly submit: Readonly<Record<string, (input: object) => Promise<unknown>>>;
}

test.skipIf(POSTGRES === undefined)(
  "The supply chain has a monthly report, also after its second version",
  async () => {
    const project = join(root, "supply");
    cpSync(join(REPOSITORY, "examples", "supply"), project, { recursive: true });
    const application = join(project, "src", "deployed.ts");
    writeFileSync(application, 'export { default } from "../frozen/1/src/application.ts";');
    const node = await startNode(project, BASE_PORT + 10, "./src/deployed.ts");
    const client = new CairnClient(node.url);
    const [maker, shop] = [await newSigner(), await newSigner()];
    const [ofMaker, ofShop] = [maker, shop].map((signer) => client.for("supply", { signer }) as unknown as Company) as [
      Company,
      Company,
    ];
    await postgres.query("postgres", "CREATE DATABASE supply");
    const running = follow(node, "supply");
    const create = async (id: string, quantity: number, more = {}): Promise<unknown> =>
      ofMaker.submit["create"]?.({
        id,
        goods: "cheese",
        quantity,
        to: shop.publicKey,
        carrier: maker.publicKey,
        ...more,
      });
    await ofMaker.submit["admit"]?.({ company: maker.publicKey, name: "maker" });
    await ofMaker.submit["admit"]?.({ company: shop.publicKey, name: "shop" });
    await expect(create("early", 1, { urgent: true })).rejects.toThrow('"urgent"');
    await create("a", 2);
    await create("b", 3);
    await ofShop.submit["accept"]?.({ id: "b" });

    await poll(`caught up: ${running.text()}`, 60_000, async () => running.text().includes("caught up") || undefined);

    writeFileSync(application, 'export { default } from "./upgrade.ts";');
    await node.stop("SIGTERM");
    await node.start();
    cairn(project, node.url, "producers", "propose", "net/node0", "--upgrade");
    await create("c", 5, { urgent: true });
    await ofMaker.submit["cancel"]?.({ id: "a" });

    const report = `SELECT to_char(to_timestamp(createdAt / 1000), 'YYYY') > '2000' AS dated, state, count(*)::int, sum(quantity)::int
    FROM shipments JOIN companies ON companies.key = "from" WHERE name = 'maker' GROUP BY dated, state ORDER BY state`;
    await expect
      .poll(() => postgres.query("supply", report).catch(() => running.text()))
      .toEqual([
        { dated: true, state: "accepted", count: 1, sum: 3 },
        { dated: true, state: "cancelled", count: 1, sum: 2 },
        { dated: true, state: "created", count: 1, sum: 5 },
      ]);
    expect(await postgres.query("supply", "SELECT key, urgent FROM shipments ORDER BY key")).toEqual([
      { key: "a", urgent: false },
      { key: "b", urgent: false },
      { key: "c", urgent: true },
    ]);
  },
  300_000,
);
