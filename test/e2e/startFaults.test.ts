/** A wrong start of the built command gives one clear error that says what to do, and changes no data. */
import { spawnSync } from "node:child_process";
import { chmodSync, cpSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import Database from "better-sqlite3";
import { beforeAll, describe, expect, test, vi } from "vitest";
import { LoadClient, makeTransaction } from "../../tools/network/loadClient.ts";
import { CAIRN, NetworkProcesses, type NodeProcess, poll } from "../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";

const BASE_PORT = await reservePorts();
/** A flag of Node.js that leaves a timer in the process, as libp2p does for a second. */
const LEFT_TIMER = `--import=data:text/javascript,${encodeURIComponent(
  'import { isMainThread } from "node:worker_threads"; if (isMainThread) setInterval(() => {}, 1000);',
)}`;
let root: string;
/** A directory of a stopped one-producer node with some blocks in it; each test works on a copy. */
let made: string;

interface Start {
  readonly status: number | null;
  readonly stderr: string;
}

/** Starts a node that is expected to end by itself. */
function start(dir: string, flags: readonly string[] = []): Start {
  const { status, stderr } = spawnSync(process.execPath, [CAIRN, "start", dir, ...flags], {
    encoding: "utf8",
    timeout: 60_000,
  });
  return { status, stderr };
}

let copies = 0;
function copyOfMade(): string {
  const dir = join(root, `copy${copies++}`);
  cpSync(made, dir, { recursive: true });
  return dir;
}

beforeAll(async () => {
  root = scratchDirectory();
  const network = NetworkProcesses.create({ dir: join(root, "net"), producers: 1, followers: 0, basePort: BASE_PORT });
  await network.startAll();
  const node = network.nodes[0] as NodeProcess;
  await network.awaitLeader();
  const client = new LoadClient(node.url);
  for (let i = 0; i < 5; i++)
    await client.submitOne(makeTransaction({ bytes: 256, keys: "random" }, Date.now()), "irreversible", 60_000);
  client.close();
  await network.stopAll();
  made = node.node.dir;
}, 300_000);

describe("cairn start ends with status 3 or 2 and one error for", () => {
  test("a key that others can read", () => {
    const dir = copyOfMade();
    chmodSync(join(dir, "node.key"), 0o644);
    const { status, stderr } = start(dir);
    expect(status).toBe(3);
    expect(stderr).toMatch(/node\.key.*chmod 600/s);
  });

  test("a misspelt setting, with the nearest right one", () => {
    const dir = copyOfMade();
    const file = join(dir, "config.toml");
    writeFileSync(file, `${readFileSync(file, "utf8")}\n[mempol]\nbytes = 5\n`);
    const { status, stderr } = start(dir);
    expect([2, 3]).toContain(status);
    expect(stderr).toMatch(/mempol/);
    expect(stderr).toMatch(/mempool/);
  });

  test("a truncated database", () => {
    const dir = copyOfMade();
    const file = join(dir, "chain.db");
    truncateSync(file, Math.floor(statSync(file).size / 2));
    const { status, stderr } = start(dir);
    expect(status).toBe(3);
    expect(stderr).toMatch(/chain\.db.*(truncated|shorter|damaged)/is);
    expect(stderr).toMatch(/backup/);
  });

  test("a damaged irreversible block that is needed at start", () => {
    const dir = copyOfMade();
    rmSync(join(dir, "state.db"), { force: true });
    rmSync(join(dir, "state.db-wal"), { force: true });
    const database = new Database(join(dir, "chain.db"));
    const { number } = database.prepare("SELECT number FROM blocks WHERE height = 3").get() as { number: number };
    database.prepare("UPDATE blocks SET body = zeroblob(length(body)) WHERE number = ?").run(number);
    database.close();
    const { status, stderr } = start(dir);
    expect([1, 3]).toContain(status);
    expect(stderr).toMatch(/block 3 /);
    expect(stderr).toMatch(/Look, copy, repair/);
  });

  test.each([
    ["peers", BASE_PORT, "p2p.listen", "--listen"],
    ["HTTP", BASE_PORT + 1, "http.listen", "--http"],
  ])("a port in use: for %s", async (_, port, setting, flag) => {
    const dir = copyOfMade();
    const server = createServer();
    await new Promise<void>((resolve) => server.listen(port, "127.0.0.1", resolve));
    const { status, stderr } = start(dir);
    server.close();
    expect(status).toBe(3);
    const error = `^cairn: ${setting} \\S*${port}: the port is in use by another program; .* ${flag} or in config.toml$`;
    expect(stderr).toMatch(new RegExp(error, "m"));
    expect(stderr).not.toMatch(/ at /);
  });

  test("a directory without a node", () => {
    const { status, stderr } = start(join(root, "nothing"));
    expect([2, 3]).toContain(status);
    expect(stderr).toMatch(/cairn init/);
  });

  test("a file of tokens that is missing", () => {
    const { status, stderr } = start(copyOfMade(), ["--set", "http.tokensFile=missing"]);
    expect(status).toBe(3);
    expect(stderr).toMatch(/http.tokensFile: .*missing/);
  });
});

describe("a running node", () => {
  test("keeps its directory: a second process is refused, and the first one goes on", async () => {
    const network = NetworkProcesses.create({
      dir: join(root, "second"),
      producers: 1,
      followers: 0,
      basePort: BASE_PORT + 10,
    });
    const node = network.nodes[0] as NodeProcess;
    await node.start();
    const { status, stderr } = start(node.node.dir);
    expect(status).toBe(3);
    expect(stderr).toMatch(/in use by process \d+/);
    expect((await node.fetchStatus()).node.name).toBe("node0");
    expect(await node.stop("SIGTERM")).toBe(0);
  }, 300_000);

  test("A node that has stopped ends its process, whatever timers are left", async () => {
    const options = { dir: join(root, "timer"), producers: 1, followers: 0, basePort: BASE_PORT + 30 };
    const node = NetworkProcesses.create(options).nodes[0] as NodeProcess;
    vi.stubEnv("NODE_OPTIONS", LEFT_TIMER);
    await node.start().finally(() => vi.unstubAllEnvs());
    expect(await node.stop("SIGTERM")).toBe(0);
  });

  test("does not vote without its vote record, says why, and leads again when the record is back", async () => {
    const dir = copyOfMade();
    const database = new Database(join(dir, "chain.db"));
    const record = database.prepare("SELECT * FROM record").get() as Record<string, unknown>;
    database.prepare("DELETE FROM record").run();
    database.close();
    const network = NetworkProcesses.create({
      dir: join(root, "unused"),
      producers: 1,
      followers: 0,
      basePort: BASE_PORT,
    });
    const node = network.nodes[0] as NodeProcess;
    Object.assign(node.node, { dir });
    await node.start();
    await expect.poll(() => node.stderr).toMatch(/vote record.*missing.*new key/s);
    const recovering = await node.fetchStatus();
    expect(recovering.consensus.status).toBe("recovering");
    expect(recovering.head.height).toBeGreaterThanOrEqual(5);
    expect(await node.stop("SIGTERM")).toBe(0);
    const again = new Database(join(dir, "chain.db"));
    const columns = Object.keys(record);
    again
      .prepare(`INSERT INTO record (${columns.join()}) VALUES (${columns.map(() => "?").join()})`)
      .run(...Object.values(record));
    again.close();
    await node.start();
    await poll("a leader", 60_000, async () =>
      (await node.fetchStatus()).consensus.status === "leader" ? true : undefined,
    );
    expect(await node.stop("SIGTERM")).toBe(0);
  }, 300_000);

  test("goes on when a second node with a copy of its key starts, which stops and says why", async () => {
    const network = NetworkProcesses.create({
      dir: join(root, "copied"),
      producers: 2,
      followers: 0,
      basePort: BASE_PORT + 20,
    });
    await network.startAll();
    await network.awaitLeader();
    const original = network.nodes[1] as NodeProcess;
    const dir = join(root, "copiedKey");
    cpSync(original.node.dir, dir, { recursive: true, filter: (file) => !/\/lock|\.cairn-new$/.test(file) });
    const { status, stderr } = start(dir, [
      "--listen",
      `127.0.0.1:${BASE_PORT + 50}`,
      "--http",
      `127.0.0.1:${BASE_PORT + 51}`,
    ]);
    expect(status).not.toBe(0);
    expect(stderr).toMatch(/another node is running with the key/);
    await poll("its peer", 60_000, async () => ((await original.fetchStatus()).peers === 1 ? true : undefined));
    await network.stopAll();
  }, 300_000);

  test("refuses a node with another genesis, and both name the reason", async () => {
    const one = NetworkProcesses.create({
      dir: join(root, "one"),
      producers: 2,
      followers: 0,
      basePort: BASE_PORT + 60,
    });
    const other = NetworkProcesses.create({
      dir: join(root, "other"),
      producers: 1,
      followers: 0,
      basePort: BASE_PORT + 80,
    });
    await Promise.all([one.startAll(), other.startAll(["--peer", `127.0.0.1:${BASE_PORT + 60}`])]);
    const [stranger] = other.nodes as [NodeProcess];
    const [target] = one.nodes as [NodeProcess];
    await poll("the refusal", 60_000, async () =>
      /wrongChain/.test(stranger.stderr) && /wrongChain/.test(target.stderr) ? true : undefined,
    );
    expect((await stranger.fetchStatus()).peers).toBe(0);
    await poll("its own peer", 60_000, async () => ((await target.fetchStatus()).peers === 1 ? true : undefined));
    await Promise.all([one.stopAll(), other.stopAll()]);
  }, 300_000);
});
