/** The command line: its output and exit status. Tests of signals, pipes and nodes start it as a process. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { createServer as createHttpServer } from "node:http";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from "vitest";
import { utf8 } from "../../base/bytes.ts";
import { encodeTransaction } from "../../chain/block/transaction.ts";
import { RULES_VERSION } from "../../chain/versions.ts";
import type { CairnClient } from "../../src/client/index.ts";
import { findFreeBasePort } from "../../src/devnet/ports.ts";
import { mergeNodeReports } from "../../src/diagnosis/mergeReports.ts";
import { type HttpServer, startHttp } from "../../src/http/server.ts";
import { encodeKvPayload } from "../../src/kv/kvPayload.ts";
import { SILENT } from "../../src/system/logging.ts";
import { type Answer, answerOf } from "../fixtures/commandLine.ts";
import { reservePorts, scratchDirectory } from "../fixtures/resources.ts";
import { FakeNode, NOW, PRODUCER } from "../http/fakeNode.ts";
import { fetchStallReason } from "../../src/cli/operate/stallWarning.ts";
import Database from "better-sqlite3";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

const CLI = fileURLToPath(new URL("../../src/cli/run.ts", import.meta.url));
const BASE_PORT = await reservePorts();
const root = scratchDirectory();
const running = new Set<ChildProcess>();

afterAll(() => {
  for (const child of running) child.kill("SIGKILL");
});

function launch(args: readonly string[], environment: Record<string, string> = {}): ChildProcess {
  const child = spawn(process.execPath, [CLI, ...args], { cwd: root, env: { ...process.env, ...environment } });
  running.add(child);
  child.once("exit", () => running.delete(child));
  return child;
}

const cairn = (args: readonly string[], environment?: Record<string, string>): Promise<Answer> =>
  answerOf(args, root, environment);

/** Runs a command as a process with this input. */
async function cairnProcess(args: readonly string[], input = "", environment: Record<string, string> = {}) {
  const child = launch(args, environment);
  child.stdin?.end(input);
  const [out, err, [status]] = await Promise.all([text(child.stdout!), text(child.stderr!), once(child, "exit")]);
  return { status: status as number | null, out, err };
}

/** Waits for a line of standard output that begins with `start`. */
async function lineOf(child: ChildProcess, start: string): Promise<string> {
  for await (const line of createInterface({ input: child.stdout! })) {
    if (line.startsWith(start)) {
      child.stdout!.resume();
      return line;
    }
  }
  throw new Error(`ended without a line ${start}`);
}

async function endOf(child: ChildProcess, signal: NodeJS.Signals): Promise<number | null> {
  const exit = once(child, "exit");
  child.kill(signal);
  return (await exit)[0] as number | null;
}

describe("Wrong usage gives status 2 and one message on standard error", () => {
  test.each([
    [["stat"], /unknown command 'stat'/],
    [["start"], /missing required argument 'dir'/],
    [["start", "x", "--prot", "1"], /unknown option '--prot'/],
    [["kv", "put", "k"], /missing required argument 'value'/],
    [
      ["status", "--token", "s3cret\n1"],
      /^cairn: --token has a character that is not valid in a token, such as a line break\n$/,
    ],
    [["kv", "put", "k", "v", "--wait", "never"], /Allowed choices are accepted, included, irreversible/],
    [["kv", "put", "k", "v", "--timeout", "soon"], /--timeout soon/],
    [["kv", "get", "k", "--at", "now"], /'--at <state>' argument 'now' is invalid/],
    [["tx", "show", "abc"], /64 hex digits/],
    [["status", "--url", "localhost"], /--url localhost/],
    [["devnet", "--engine", "pow"], /Allowed choices are raft, vsr, bft/],
    [["join", "i", "g", "--vote-record", "old"], /Allowed choices are first, lost/],
    [["devnet", "--load", "0"], /--load 0/],
    [["testnet", "t", "--producers", "0"], /--producers 0/],
    [["testnet", "t", "--base-port", "65530"], /do not fit/],
    [["testnet", "t", "--rules", "99"], /--rules 99: must be a whole number from 1 to/],
    [["testnet", "t", "--rules", "7"], /a new chain needs version 8 of the rules or a later one/],
    [["init", "i", "--rules", "1"], /a new chain needs version 8 of the rules or a later one/],
    [["init", "i", "--listen", "nowhere"], /--listen: .*nowhere/],
    [["init", "i", "--genesis", "g"], /unknown option '--genesis'[^]*CHANGELOG\.md/],
    [["inspect", ".", "everything"], /unknown command 'everything'/],
    [["inspect", ".", "forks", "--limit", "1"], /unknown option '--limit'/],
    [["inspect", ".", "block"], /missing required argument 'ref'/],
    [["inspect", ".", "block", "abc"], /abc is not a REF/],
    [["inspect", ".", "forks", "head"], /too many arguments for 'forks'/],
    [["config", "show", ".", "--set", "consensus.heartbeat=1"], /did you mean "consensus.heartbeatMs"/],
  ])("The arguments %j are wrong usage, and give status 2", async (args, message) => {
    const { status, out, err } = await cairn(args);
    expect([status, out]).toEqual([2, ""]);
    expect(err).toMatch(message);
    expect(existsSync(join(root, "t")) || existsSync(join(root, "i"))).toBe(false);
  });

  test("cairn without a command shows the help", async () => {
    const { status, err } = await cairn([]);
    expect(status).toBe(2);
    expect(err).toContain("Usage: cairn");
  });
});

test("--help prints examples, and --version the release, with status 0", async () => {
  for (const args of [["--help"], ["kv", "put", "--help"], ["inspect", "--help"]]) {
    const { status, out } = await cairn(args);
    expect(status).toBe(0);
    expect(out).toMatch(/Examples?:/);
  }
  expect((await cairn(["--version"])).out).toMatch(/^\d+\.\d+\.\d+\+\w+\n$/);
});

describe("A node or file that cannot be reached or read gives status 3", () => {
  test.each([
    [["status", "--url", "http://127.0.0.1:9"], /cannot reach http:\/\/127\.0\.0\.1:9/],
    [["inspect", "http://127.0.0.1:9", "summary"], /cannot reach/],
    [["inspect", "nowhere", "summary"], /genesis\.json does not exist/],
    [["start", "nowhere"], /nowhere does not exist; create it with: cairn init nowhere.*"A lost disk"/],
    [["config", "show", "nowhere"], /config\.toml does not exist/],
    [["keys", "show", "nowhere"], /nowhere does not exist/],
    [["tx", "submit", "nowhere"], /nowhere does not exist/],
    [["join", "i", "nowhere"], /nowhere does not exist/],
  ])("The arguments %j name an unavailable node or file, and give status 3", async (args, message) => {
    const { status, out, err } = await cairn(args);
    expect([status, out]).toEqual([3, ""]);
    expect(err).toMatch(message);
    expect(err.split("\n")).toHaveLength(2);
  });
});

test("--timeout ends the wait for a node that never answers, and the error names the node", async () => {
  const silent = createServer().listen(0, "127.0.0.1");
  await once(silent, "listening");
  const url = `http://127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const { status, err } = await cairnProcess(["kv", "put", "x", "y", "--timeout", "100", "--url", url]);
  expect([status, err]).toEqual([3, `cairn: ${url}: no answer within 2100 ms\n`]);
  silent.close();
});

describe("A server that is not a Cairn node", () => {
  const foreign = createHttpServer((_, response) => response.setHeader("content-type", "application/json").end("{}"));
  let url: string;

  beforeAll(async () => {
    await once(foreign.listen(0, "127.0.0.1"), "listening");
    url = `http://127.0.0.1:${(foreign.address() as AddressInfo).port}`;
  });
  afterAll(() => foreign.close());

  const ID = "ab".repeat(32);
  test.each([
    ["inspect", "URL", "summary"],
    ["inspect", "URL", "blocks"],
    ["inspect", "URL", "blocks", "--from", "0"],
    ["inspect", "URL", "block", "1"],
    ["inspect", "URL", "forks"],
    ["inspect", "URL", "certificates"],
    ["inspect", "URL", "export"],
    ["inspect", "URL", "export", "--to", "3"],
    ["inspect", "URL", "evidence"],
    ["inspect", "URL", "verify"],
    ["inspect", "URL", "tx", ID],
    ["blocks", "rejected", "--url", "URL"],
    ["producers", "prove", "--url", "URL"],
    ["tx", "show", ID, "--proof", "--url", "URL"],
    ["tx", "show", ID, "--url", "URL"],
    ["status", "--url", "URL"],
  ])("The error says that the server is not a Cairn node: cairn %s %s %s %s", async (...args) => {
    const { status, out, err } = await cairn(args.map((arg) => (arg === "URL" ? url : arg)));
    expect([status, out]).toEqual([3, ""]);
    expect(err).toMatch(/^cairn: http:.* does not answer as a Cairn node/);
    expect(err.split("\n")).toHaveLength(2);
  });
});

describe("Commands that make nodes", () => {
  test("keys generate makes a key, and keys show prints it", async () => {
    const made = await cairn(["keys", "generate", "a.key", "--json"]);
    expect(made.status).toBe(0);
    const { key } = JSON.parse(made.out);
    expect(key).toMatch(/^[0-9a-f]{64}$/);
    expect((await cairn(["keys", "show", "a.key"])).out).toBe(`${key}\n`);
    const again = await cairn(["keys", "generate", "a.key"]);
    expect([again.status, again.err]).toEqual([2, expect.stringContaining("never overwritten")]);
  });

  test("testnet makes a network, and init makes a follower of it", async () => {
    const made = await cairn([
      "testnet",
      "net",
      "--producers",
      "2",
      "--followers",
      "1",
      "--base-port",
      "27000",
      "--json",
    ]);
    expect(made.status).toBe(0);
    expect(JSON.parse(made.out).nodes.map(({ dir }: { dir: string }) => dir)).toEqual([
      "net/node0",
      "net/node1",
      "net/node2",
    ]);
    const start = async (...args: string[]) => /cairn start .*/.exec((await cairn(["testnet", ...args])).out)?.[0];
    expect(await start("here")).toBe("cairn start here/node0");
    expect(await start("there", "--host", "10.0.0.1")).toBe("cairn start node0");
    for (const [command, genesis] of [
      ["testnet", "node0/genesis.json"],
      ["init", "genesis.json"],
    ] as const) {
      for (const [flags, rules] of [
        [[], RULES_VERSION],
        [["--rules", "8"], 8],
      ] as const) {
        const dir = `${command}-rules${flags.join("")}`;
        expect((await cairn([command, dir, ...flags])).status).toBe(0);
        expect(JSON.parse(readFileSync(join(root, dir, genesis), "utf8")).rules).toBe(rules);
      }
    }
    const again = await cairn(["testnet", "net"]);
    expect([again.status, again.err]).toEqual([2, expect.stringContaining("not empty")]);
    const follower = await cairn([
      "join",
      "f",
      "net/node0/genesis.json",
      "--yes",
      "--peer",
      "/ip4/127.0.0.1/tcp/27000",
      "--json",
    ]);
    expect(JSON.parse(follower.out)).toMatchObject({ role: "follower", name: "f" });
    const shown = await cairn(["config", "show", "f", "--json"], { CAIRN_LOG_LEVEL: "warn" });
    const settings = Object.fromEntries(
      JSON.parse(shown.out).settings.map(({ name, value, source }: Record<string, unknown>) => [name, [value, source]]),
    );
    expect(settings["p2p.peers"]).toEqual([["/ip4/127.0.0.1/tcp/27000"], "file"]);
    expect(settings["log.level"]).toEqual(["warn", "environment"]);
    expect(settings["p2p.maxPeers"]).toEqual([64, "default"]);
    expect((await cairn(["init", "f"])).status).toBe(2);
  });

  test("config show hides tokens, and names a misspelt setting", async () => {
    await cairn(["init", "c"]);
    const file = join(root, "c", "config.toml");
    const template = readFileSync(file, "utf8");
    writeFileSync(file, template.replace('# token = ""', 'token = "s3cret"'));
    const shown = await cairn(["config", "show", "c", "--set", "http.tokens=grafana read s3cret"]);
    expect(shown.out).toMatch(/http\.token +"\(hidden\)"/);
    expect(shown.out).toContain('["grafana read (hidden)"]');
    expect(shown.out).not.toContain("s3cret");
    writeFileSync(file, template.replace('# token = ""', 'tokken = "s3cret"'));
    const { status, err } = await cairn(["config", "show", "c"]);
    expect([status, err]).toEqual([2, expect.stringMatching(/c\/config\.toml.*"http\.tokken".*"http\.token"/)]);
  });
});

describe("Commands that ask a node", () => {
  const node = new FakeNode();
  let server: HttpServer;
  let url: string[];

  beforeAll(async () => {
    server = await startHttp(node, { host: "127.0.0.1", port: 0, token: "s3cret", log: SILENT });
    url = ["--url", server.url];
    node.put(utf8("greeting"), utf8("hello"));
    node.put(utf8(".."), new Uint8Array([0xff, 0x0a]));
  });
  afterAll(() => server.close());

  test.each([
    [["status"]],
    [["peers"]],
    [["kv", "get", "greeting"]],
    [["kv", "put", "a", "b", "--token", "s3cret"]],
    [["inspect", "URL", "summary"]],
    [["inspect", "URL", "export"]],
  ])("The process of cairn %j ends when it has its answer", { tags: ["release"] }, async (args) => {
    const command = args.map((arg) => (arg === "URL" ? server.url : arg));
    const { status, out, err } = await cairnProcess(command, "", { CAIRN_URL: server.url });
    expect([status, err]).toEqual([0, ""]);
    expect(out).not.toBe("");
  });

  test("missingProducers says why nothing is committed, and nothing about other problems", async () => {
    const problem = (code: string, message: string) => ({ code, severity: "critical", message, action: "", facts: {} });
    const client = (...problems: readonly object[]) =>
      ({ status: async () => ({ problems }) }) as unknown as CairnClient;
    const uncommitted = problem("QUORUM_UNREACHABLE", "2 of 3 producers are needed, 1 is up");
    expect(await fetchStallReason(client(problem("DISK_FAULT", "the disk is full"), uncommitted))).toBe(uncommitted);
    expect(await fetchStallReason(client(problem("DISK_FAULT", "the disk is full")))).toBeUndefined();
  });

  test("status --all has a row for each node, and gives status 1 if one more failure stops the chain", async () => {
    const { out, status } = await cairn(["status", "--all", ...url]);
    expect(out).toMatch(
      /^NAME +ROLE +STATE +RELEASE +RULES +VOTES +HEIGHT .*\nnode0 +producer +active +- +- +yes +2 +0 /,
    );
    expect([status, out.trimEnd().split("\n").at(-1)]).toEqual([
      1,
      "one more failure stops the chain: 1 of 1 producers is needed, and 1 votes",
    ]);
    const json = await cairn(["status", "--all", "--json", ...url]);
    expect(JSON.parse(json.out)).toEqual(node.nodes());
  });

  test("Merging the answers of nodes takes each node's own report, and the quorum of the side with more producers", () => {
    const [a, b] = ["a", "b"].map((name) => ({ key: name.repeat(64), name, role: "producer" as const }));
    const quorum = { producers: 3, needed: 2, up: 1, voting: 1, spare: -1 };
    const both = mergeNodeReports([
      {
        nodes: [
          { ...a!, state: "self", height: 5, heardAt: 1 },
          { ...b!, state: "faulty" },
        ],
        quorum,
      },
      {
        nodes: [
          { ...a!, state: "faulty", height: 3, heardAt: 9 },
          { ...b!, state: "self", height: 9 },
        ],
        quorum: { ...quorum, up: 2, voting: 2, spare: 0 },
      },
    ]);
    expect(both.nodes.map(({ state, height }) => [state, height])).toEqual([
      ["self", 5],
      ["self", 9],
    ]);
    expect(both.quorum.spare).toBe(0);
  });

  test("status and peers print text or JSON", async () => {
    expect((await cairn(["status", ...url])).out).toMatch(/consensus +raft, view 1, leader/);
    expect(JSON.parse((await cairn(["status", ...url, "--json"])).out)).toEqual(node.status());
    expect(JSON.parse((await cairn(["peers", ...url, "--json"])).out)).toEqual({ peers: [], off: [] });
  });

  test.each([
    ["unknown", false],
    ["node0", true],
  ])("status lists the use by members only if it knows one: %s", async (name, isListed) => {
    const members = [{ name, steps: 9, outsideSteps: 0 }];
    const status = { ...node.status(), usage: { windowMs: 60_000, steps: 9, members, authors: [], operations: [] } };
    const spy = vi.spyOn(node, "status").mockReturnValue(status);
    onTestFinished(() => spy.mockRestore());
    expect((await cairn(["status", ...url])).out.includes(`${name} 100 %`)).toBe(isListed);
  });

  test("routes prints text or JSON", async () => {
    expect((await cairn(["routes", ...url])).out).toMatch(/node1 +abababababab +cdcdcdcdcdcd +103 +1 +1/);
    expect(JSON.parse((await cairn(["routes", ...url, "--json"])).out)).toEqual({ routes: node.routes() });
  });

  test("peers off and on take a key, or the first digits of a known one", async () => {
    const key = "ab".repeat(32);
    const switched = (...args: string[]) => cairn(["peers", ...args, ...url, "--token", "s3cret"]);
    expect(await switched("off", key)).toMatchObject({ status: 0, out: expect.stringContaining(`${key} is banned`) });
    expect((await cairn(["peers", ...url])).out).toMatch(/abababababab .* banned/);
    expect((await cairn(["peers", ...url, "--token", "s3cret", "on", "abababab", "--json"])).out).toContain(
      '"off": false',
    );
    const unknown = await switched("on", "abababab");
    expect([unknown.status, unknown.err]).toEqual([1, expect.stringContaining("give the whole key")]);
    expect(await switched("off", "node1")).toMatchObject({
      status: 2,
      err: expect.stringContaining("64 hex"),
    });
    expect(await switched("off", PRODUCER)).toMatchObject({ status: 1, err: expect.stringContaining("PEER_IS_SELF") });
  });

  test("kv get prints a value as it is, and gives status 1 for an absent key", async () => {
    expect(await cairn(["kv", "get", "greeting", ...url])).toEqual({ status: 0, out: "hello\n", err: "" });
    expect((await cairn(["kv", "get", "..", ...url, "--json"])).out).toContain('"value": "_wo"');
    const absent = await cairn(["kv", "get", "nothing", ...url]);
    expect([absent.status, absent.out, absent.err]).toEqual([1, "", 'cairn: there is no key "nothing"\n']);
  });

  test("kv list prints all pages as text or JSON lines, and kv ls suggests kv list", async () => {
    const listed = await cairn(["kv", "list", ...url, "--limit", "3"]);
    expect([listed.status, listed.err]).toEqual([0, ""]);
    const lines = listed.out.trimEnd().split("\n");
    const json = (await cairn(["kv", "list", ...url, "--limit", "3", "--json"])).out.trimEnd().split("\n");
    expect(json.map((line) => JSON.parse(line).version)).toEqual(lines.map((line) => Number(line.split("  ")[1])));
    expect(await cairn(["kv", "set", "a", "b", ...url])).toMatchObject({
      status: 2,
      err: expect.stringContaining("did you mean cairn kv put?"),
    });
  });

  test("kv put prints the outcome, and gives status 1 for a refusal", async () => {
    const put = await cairn(["kv", "put", "a", "b", ...url, "--token", "s3cret", "--json"]);
    expect([put.status, JSON.parse(put.out)]).toEqual([
      0,
      expect.objectContaining({ status: "irreversible", height: 5 }),
    ]);
    const refused = await cairn(["kv", "put", "a", "b", ...url, "--token", "wrong"]);
    expect([refused.status, refused.err]).toEqual([1, expect.stringMatching(/401 UNAUTHORIZED.*--token-file/)]);
  });

  test("tx submit takes one transaction or many lines, and submits nothing if a line is wrong", async () => {
    const environment = { CAIRN_URL: server.url, CAIRN_TOKEN: "s3cret" };
    const put = '{"put":{"key":"a","value":"b"}}';
    const one = await cairnProcess(["tx", "submit", "-", "--wait", "included"], put, environment);
    expect([one.status, one.out]).toEqual([
      0,
      expect.stringMatching(/^[0-9a-f]{64} {2}irreversible at height 5, index 0\n$/),
    ]);
    expect(node.submissions.at(-1)?.wait).toBe("included");
    const refusal = (source: string) => ({ status: 1, out: "", err: expect.stringMatching(`^cairn: ${source}`) });
    expect(await cairnProcess(["tx", "submit", "-"], "", environment)).toEqual(refusal("standard input"));
    for (const none of ["[]", "5", "\n\n"]) {
      writeFileSync(join(root, "none"), none);
      expect(await cairn(["tx", "submit", "none"], environment)).toEqual(refusal("none"));
    }
    writeFileSync(join(root, "lines"), `\ufeff\n${put}\r\n\n${put}`, "utf16le");
    const lines = await cairn(["tx", "submit", "lines", "--json"], environment);
    const said = lines.out.trimEnd().split("\n");
    expect([lines.status, ...said.map((line) => JSON.parse(line).status)]).toEqual([0, "irreversible", "irreversible"]);
    const submitted = node.submissions.length;
    writeFileSync(join(root, "wrong"), `${put}\n\n{"put":{}}\n${put},\n// the end\n[9007199254740993]\n`);
    expect(await cairn(["tx", "submit", "wrong", "--json"], environment)).toEqual({
      status: 1,
      out: "",
      err: `cairn: wrong line 3: put.key: missing
cairn: wrong line 4: not JSON: "{\\"put\\":{\\"key\\":\\"a\\",\\"value\\":\\"b\\"}},"
cairn: wrong line 5: not JSON: "// the end"
cairn: wrong line 6: "[9007199254740993]" has the number 9007199254740993, which cannot be kept exactly: write it as text
cairn: nothing was submitted; a file has one transaction, or one per line
`,
    });
    writeFileSync(join(root, "list"), `[\n  ${put},\n  ${put},\n]\n`);
    const { err } = await cairn(["tx", "submit", "list"], environment);
    expect(err).toBe("cairn: list is not JSON: line 3 has a comma before a closing bracket\n");
    expect(node.submissions.length).toBe(submitted);
  });

  test("If a node does not answer, the next URL of --url is asked", async () => {
    const dead = "http://127.0.0.1:1";
    const repeated = await cairn(["kv", "get", "greeting", "--url", dead, ...url]);
    expect([repeated.status, repeated.out]).toEqual([0, "hello\n"]);
    const listed = await cairn(["kv", "put", "a", "b", "--token", "s3cret"], {
      CAIRN_URL: `${dead}, ${server.url}`,
    });
    expect([listed.status, listed.out]).toEqual([0, expect.stringContaining("irreversible at height 5")]);
    const none = await cairn(["kv", "put", "a", "b", "--url", `${dead},http://127.0.0.1:2`]);
    expect([none.status, none.err]).toEqual([3, expect.stringContaining("cannot reach http://127.0.0.1:")]);
  });

  test("kv watch prints changes until Ctrl-C", async () => {
    const followed = new FakeNode();
    const operations = [
      { kind: "put", key: utf8("w/a"), value: utf8("1") },
      { kind: "delete", key: utf8("w/b") },
    ] as const;
    const transaction = (nonce: number) =>
      encodeTransaction({
        payload: encodeKvPayload(operations),
        nonce: new Uint8Array(16).fill(nonce),
        expiresAt: NOW,
      });
    followed.add(transaction(1));
    followed.finalize();
    const open = await startHttp(followed, { host: "127.0.0.1", port: 0, token: undefined, log: SILENT });
    const watching = launch(["kv", "watch", "w/", "--from", "1", "--url", open.url, "--json"]);
    const lines = createInterface({ input: watching.stdout! })[Symbol.asyncIterator]();
    const next = async () => JSON.parse((await lines.next()).value as string) as unknown;
    expect(await next()).toMatchObject({ height: 1, index: 0, put: { key: "w/a", value: "1" } });
    expect(await next()).toMatchObject({ height: 1, delete: { key: "w/b" } });
    followed.add(transaction(2));
    followed.finalize();
    expect(await next()).toMatchObject({ height: 2, put: { key: "w/a" } });
    expect(await endOf(watching, "SIGINT")).toBe(0);
    await open.close();
    expect((await cairn(["kv", "watch", "w/", "--from", "soon", ...url])).status).toBe(2);
  });

  test("inspect reads a node over HTTP", async () => {
    const summary = JSON.parse((await cairn(["inspect", server.url, "summary", "--json"])).out);
    expect(summary).toMatchObject({
      chainId: node.chainId,
      engine: "raft",
      application: "kv",
      branches: 1,
      record: null,
    });
    expect((await cairn(["inspect", server.url, "block", "99"])).status).toBe(1);
    const exported = (...flags: string[]) => cairn(["inspect", server.url, "export", ...flags]);
    expect((await exported()).out.trimEnd().split("\n")).toHaveLength(1);
    expect(await exported("--from", "1")).toEqual({ status: 0, out: "", err: "" });
    expect(await exported("--from", "1", "--to", "5")).toMatchObject({ status: 1, out: "" });
    expect(await exported("--from", "99")).toEqual({
      status: 2,
      out: "",
      err: "cairn: --from 99: the head is at height 0; the next block will be --from 1\n",
    });
    expect((await exported("--from", "1", "--to", "0")).err).toMatch(/^cairn: --to 0: /);
    expect(JSON.parse((await cairn(["inspect", server.url, "block", "0", "--json"])).out)).toMatchObject({ height: 0 });
  });
});

describe("cairn start as a process", () => {
  test(
    "A node serves, is inspected while it runs and afterwards, and stops with status 0",
    { tags: ["release"] },
    async () => {
      const http = `127.0.0.1:${BASE_PORT + 1}`;
      await cairn(["init", "n", "--listen", `127.0.0.1:${BASE_PORT}`, "--http", http]);
      const node = launch(["start", "n"]);
      expect(await lineOf(node, "listening ")).toBe(`listening http://${http}`);
      const url = ["--url", `http://${http}`];
      expect((await cairn(["kv", "put", "a", "b", ...url])).status).toBe(0);
      expect((await cairn(["kv", "get", "a", ...url])).out).toBe("b\n");
      expect((await cairn(["kv", "put", "a", "c", "--if-version", "0", ...url])).status).toBe(1);
      const second = await cairnProcess(["start", "n", "--listen", "127.0.0.1:0", "--http", "127.0.0.1:0"]);
      expect([second.status, second.err]).toEqual([3, expect.stringContaining("in use by process")]);
      const readHead = async () => JSON.parse((await cairn(["inspect", "n", "block", "head", "--json"])).out);
      await expect.poll(async () => (await readHead()).height, { timeout: 60_000 }).toBeGreaterThan(0);
      expect((await cairn(["inspect", "n", "forks"])).out).toMatch(/irreversible/);
      expect(await endOf(node, "SIGTERM")).toBe(0);

      const stopped = await cairn(["inspect", "n", "summary", "--json"]);
      expect([stopped.status, JSON.parse(stopped.out).record.verdict]).toEqual([0, "ok"]);
      const file = join(root, "n", "chain.db");
      const database = new Database(file);
      database.prepare("UPDATE blocks SET body = x'00' WHERE height = 1").run();
      database.close();
      const { height } = JSON.parse(stopped.out).head;
      expect((await cairn(["inspect", "n", "export", "--from", String(height)])).out.split("\n")).toHaveLength(2);
      const none = ["inspect", "n", "export", "--from", String(height + 1)];
      expect(await cairn(none)).toEqual({ status: 0, out: "", err: "" });
      expect(await cairn([...none, "--format", "protobuf"])).toEqual({ status: 0, out: "", err: "" });
      const damaged = await cairn(["inspect", "n", "block", "1"]);
      expect([damaged.status, damaged.err]).toEqual([1, expect.stringContaining("checksum")]);
      truncateSync(file, Math.floor(statSync(file).size / 2));
      expect((await cairn(["inspect", "n", "summary"])).status).toBe(1);
      writeFileSync(file, "no database at all, but long enough to be read as one: ".repeat(100));
      expect((await cairn(["inspect", "n", "summary"])).status).toBe(3);
    },
  );

  test("A used HTTP port gives one error and status 3", { tags: ["release"] }, async () => {
    const server = await startHttp(new FakeNode(), { host: "127.0.0.1", port: 0, token: undefined, log: SILENT });
    await cairn(["init", "p"]);
    const { status, out, err } = await cairnProcess([
      "start",
      "p",
      "--listen",
      "127.0.0.1:0",
      "--http",
      new URL(server.url).host,
    ]);
    await server.close();
    expect([status, out]).toEqual([3, ""]);
    expect(err).toMatch(/cairn: http\.listen 127\.0\.0\.1:\d+: the port is in use by another program/);
  });
});

describe("cairn devnet", () => {
  const base = ["devnet", "--dir", "dev"];
  const made = ["--producers", "1", "--followers", "1", "--base-port", String(BASE_PORT + 20)];

  test(
    "devnet makes a network, reports a node that dies, stops with status 0 by Ctrl-C or without a reader, and continues",
    { tags: ["release"] },
    async () => {
      const first = launch([...base, ...made, "--load", "50"]);
      let told = "";
      first.stderr!.on("data", (chunk: Buffer) => (told += chunk.toString()));
      expect(await lineOf(first, "ready ")).toBe(`ready http://127.0.0.1:${BASE_PORT + 21}`);
      const follower = `http://127.0.0.1:${BASE_PORT + 31}`;
      await expect
        .poll(async () => (await status(follower)).irreversible.height, { timeout: 60_000 })
        .toBeGreaterThan(2);
      const { irreversible } = await status(follower);
      const [pid] = holderOf(join(root, "dev", "node1"));
      process.kill(pid, "SIGKILL");
      await expect.poll(() => status(follower).catch(() => "down")).toBe("down");
      expect((await status(`http://127.0.0.1:${BASE_PORT + 21}`)).head.height).toBeGreaterThan(0);
      // The message has to come before the devnet stops, since it does not report nodes that end with it.
      await expect
        .poll(() => told, { timeout: 60_000 })
        .toContain("node1 ended (SIGKILL); start it again with: cairn start dev/node1");
      expect(await endOf(first, "SIGINT")).toBe(0);

      for (const flags of [
        ["--producers", "2"],
        ["--followers", "0"],
        ["--base-port", "1"],
      ]) {
        const refused = await cairn([...base, ...flags]);
        expect([refused.status, refused.err]).toEqual([
          2,
          expect.stringContaining(`${flags[0]} ${flags[1]}: dev was made with`),
        ]);
      }

      const again = launch(base);
      await lineOf(again, "ready ");
      // In a second terminal, the same command leaves the nodes and their logs alone.
      const second = await cairnProcess(base);
      expect([second.status, second.out, second.err]).toEqual([
        3,
        "",
        expect.stringContaining("dev/node0 is in use by"),
      ]);
      // The chain begins with the newest rules, so values can be proven as soon as the follower has chosen its chain.
      await expect
        .poll(() => cairn(["kv", "get", "nothing", "--verify", "--trust-source", "--url", follower]), { interval: 500 })
        .toMatchObject({ status: 1, err: expect.stringContaining('proven that there is no key "nothing"') });
      const network = await cairn(["inspect", "dev"]);
      expect([network.status, network.err]).toEqual([3, expect.stringContaining("name one, such as dev/node0")]);
      await expect
        .poll(async () => (await status(follower)).irreversible.height, { timeout: 60_000 })
        .toBeGreaterThanOrEqual(irreversible.height);
      for (const stream of [again.stdout, again.stderr]) stream!.destroy();
      expect(await once(again, "exit")).toEqual([0, null]);
    },
  );

  test("devnet refuses a used --base-port and makes nothing; without the flag it finds free ports", async () => {
    const base = await reservePorts(190);
    const server = createServer().listen(base + 11, "127.0.0.1");
    await once(server, "listening");
    const size = ["--producers", "1", "--followers", "1"];
    const given = await cairn(["devnet", "--dir", "taken", ...size, "--base-port", String(base)]);
    expect([given.status, given.err, existsSync(join(root, "taken"))]).toEqual([
      3,
      `cairn: port ${base + 11} is in use by another program; choose others with --base-port\n`,
      false,
    ]);
    expect(await findFreeBasePort(2, base, false)).toBe(base + 100);
    server.close();
  });

  test("devnet refuses a directory with other files", async () => {
    writeFileSync(join(root, "file"), "");
    expect((await cairn(["devnet", "--dir", "."])).status).toBe(2);
  });
});

async function status(url: string): Promise<{ irreversible: { height: number }; head: { height: number } }> {
  return (await fetchAsOwner(`${url}/v1/status`)).json() as Promise<never>;
}

/** Process id of the node that runs in a directory, from its lock file. */
function holderOf(dir: string): [number] {
  const database = new Database(join(dir, "lock"), { readonly: true });
  const pid = database.prepare("SELECT pid FROM holder").pluck().get();
  database.close();
  return [Number(pid)];
}
