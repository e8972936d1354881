/** The example of claims: on the nodes of three insurers, of which two have a chain of their own, and in `cairn dev`. */
// @module-tag release
import { spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { DocumentClient } from "../../../src/client/documents/index.ts";
import { CairnClient } from "../../../src/client/index.ts";
import { LightClient, Relay } from "../../../src/client/light/index.ts";
import { newEncryptionKey } from "../../../src/client/sealed/index.ts";
import { compress } from "../../../src/system/zstd.ts";
import { PACKAGE } from "../../../tools/bench/project.ts";
import { Consortium, readKey } from "../../../tools/consortium/consortium.ts";
import { CAIRN, killProcessGroup, runProgram } from "../../../tools/network/processes.ts";
import { reservePorts, scratchDirectory } from "../../fixtures/resources.ts";
import { holdsValue } from "../../fixtures/storedValues.ts";
import { story } from "../../fixtures/story.ts";
import { runQueued as cairn } from "../queuedCommands.ts";

const PORT = await reservePorts();
const TEST_MS = 600_000;
const PATIENTLY = { timeout: 200_000, interval: 250 };
const NET_CENTS = 6_913_578;
/** This flag kills a program after a node has taken its transaction, and before it learns the outcome. */
const KILL_AT_SUBMISSION = `--import=data:text/javascript,const send = fetch; globalThis.fetch = async (url, init) => {
  const response = await send(url, init);
  if (init.method === "POST" && url.includes("/v1/transactions")) process.kill(process.pid, "SIGKILL");
  return response; };`;

/** Copies the example. Links stand in for `npm install`. */
function copyProject(): string {
  const copy = join(scratchDirectory(), "claims");
  cpSync(join(PACKAGE, "examples", "claims"), copy, { recursive: true });
  mkdirSync(join(copy, "node_modules"));
  symlinkSync(PACKAGE, join(copy, "node_modules", "cairn-ledger"));
  for (const name of ["@types", "openid-client", "zod"])
    symlinkSync(join(PACKAGE, "node_modules", name), join(copy, "node_modules", name));
  return copy;
}

const project = copyProject();

const runNode = (args: readonly string[], env = {}, cwd = project) =>
  runProgram(process.execPath, args, { cwd, env, withinMs: TEST_MS });

test("The example compiles, and passes its tests", { timeout: TEST_MS }, async () => {
  await runProgram(join(PACKAGE, "node_modules", ".bin", "tsc"), ["-p", project], { withinMs: TEST_MS });
  const printed = await runNode(["--test"]);
  expect(printed).toMatch(/pass 3\n.*fail 0\n/);
  expect(printed).not.toContain("is not isolated");
});

test(
  "cairn dev runs both chains with one clock, and a pair's proofs count after an edit",
  { timeout: TEST_MS },
  async () => {
    const [cwd, port] = [copyProject(), await reservePorts()];
    const [url, pairUrl] = [1, 11].map((offset) => `http://127.0.0.1:${port + offset}`);
    const child = spawn(process.execPath, [CAIRN, "dev", "--base-port", `${port}`], { cwd, detached: true });
    onTestFinished(() => killProcessGroup(child));
    let output = "";
    for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
    await expect.poll(() => output, PATIENTLY).toMatch(/^done +south\/bob.*approve/m);
    await cairn(cwd, "clock", "40d");
    output = "";
    appendFileSync(join(cwd, "src", "pair.ts"), "export const edited = true;\n");
    await expect.poll(() => output, PATIENTLY).toContain(`north-south: listening ${pairUrl}`);
    await cairn(cwd, "console", "month.ts", "--url", pairUrl);
    const { header } = await new CairnClient(pairUrl).block("irreversible");
    expect(header.time).toBeGreaterThan(Date.now() + 39 * 86_400_000);
    const args = ["relay.ts", "north-ann.key", "north-south", ".cairn/chains/north-south/node0/genesis.json", pairUrl];
    expect(await runNode(args, { CAIRN_URL: url }, cwd)).toBe("settled: 2026-01\n");
    expect(await cairn(cwd, "query", "netting", '{"month": "2026-01"}', "--url", url)).toContain(`-${NET_CENTS}`);
    child.kill("SIGTERM");
    expect((await once(child, "close"))[0]).toBe(0);
  },
);

test.each(["utf8", "hex", "base64", "base64url"] as const)("The search finds a value in compressed %s", (encoding) => {
  for (const before of ["", "a", "ab"]) {
    const frame = compress(Buffer.from(Buffer.from(`${before}${NET_CENTS} ${"filler".repeat(99)}`).toString(encoding)));
    const file = Buffer.concat([Buffer.from("head"), frame, Buffer.from("tail")]);
    expect([holdsValue(file, NET_CENTS), holdsValue(file, NET_CENTS + 100)]).toEqual([true, false]);
  }
});

const step = story("Two insurers settle their claims, and the third sees only net amounts");
let common: Consortium;
let pair: Consortium;
let evidenceId: string;
afterAll(() => Promise.all([common?.stopAll("SIGKILL"), pair?.stopAll("SIGKILL")]));

const locate = ({ nodes }: Consortium, index: number, file = ""): string => join(nodes[index].node.dir, "..", file);
const connect = (chain: Consortium, index: number, person = "ann") =>
  new CairnClient(chain.nodes[index].url).for(chain === pair ? "claims" : "netting", {
    signer: readKey(locate(chain, index, `${person}.key`)),
  });
const readGenesis = (): unknown => JSON.parse(readFileSync(locate(pair, 0, "node/genesis.json"), "utf8"));
const readNetting = (month: string) => connect(common, 2).query.netting({ month }, { linearizable: true });

async function openRelay(index: number) {
  const from = await LightClient.open(readGenesis(), [pair.nodes[index].url], { timeoutMs: PATIENTLY.timeout });
  return new Relay({ from, to: connect(common, index), chain: "pair", operation: "settle" });
}

function runRelay(...flags: string[]): Promise<string> {
  const args = [locate(common, 0, "ann.key"), "pair", locate(pair, 0, "node/genesis.json"), pair.nodes[0].url];
  return runNode([...flags, "relay.ts", ...args], { CAIRN_URL: common.nodes[0].url });
}

/** Waits until all nodes have a transaction, since the next one goes to another node. */
async function spread({ nodes }: Consortium, submitted: Promise<{ height: number; result: { request: string } }>) {
  const { height, result } = await submitted;
  for (const node of nodes) await node.awaitHeight(height, PATIENTLY.timeout);
  return { request: result.request };
}

async function closeMonth(month: string): Promise<void> {
  const request = await spread(pair, connect(pair, 0, "bob").submit.closeMonth({ month }));
  await spread(pair, connect(pair, 1, "bob").submit.approve(request));
}

step("They found both chains, and register that of the pair", async () => {
  const found = (file: string, producers: number, basePort: number) =>
    Consortium.bootstrap({
      dir: scratchDirectory(),
      module: join(project, "src", file),
      producers,
      followers: 0,
      basePort,
      run: cairn,
    });
  common = await found("common.ts", 3, PORT);
  pair = await found("pair.ts", 2, PORT + 30);
  await common.startAll();
  await Promise.all(pair.nodes.map((each) => each.start(["--set", `documents.organisations=${each.node.name}`])));
  const registration = { chain: "pair", genesis: readGenesis(), members: ["node0", "node1"] };
  const request = await spread(common, connect(common, 0).submit.registerChain(registration));
  for (const admin of [connect(common, 0, "bob"), connect(common, 1), connect(common, 1, "bob")])
    await spread(common, admin.submit.approve(request));
});

step("The pair files claims, one of them with a document, and closes a month", async () => {
  for (const [index, { node }] of pair.nodes.entries()) {
    const { encryptionKey } = await newEncryptionKey();
    for (const person of ["ann", "bob"]) {
      cpSync(locate(pair, index, `${person}.key`), join(project, `${node.name}-${person}.key`));
      await connect(pair, index, person).submit.setEncryptionKey({ encryptionKey });
      await connect(pair, index, person).submit.setDocumentNodes({ nodes: [node.key] });
    }
  }
  for (const file of ["seeds/pair.ts", "month.ts"]) await cairn(project, "console", file, "--url", pair.nodes[0].url);
  const documents = new DocumentClient(new CairnClient(pair.nodes[0].url), {
    signer: readKey(locate(pair, 0, "ann.key")),
  });
  const evidence = await documents.attach(Buffer.from("a photo"), { about: "node0/STORM-2026-0008", to: ["node1"] });
  await connect(pair, 0).submit.file({ number: "STORM-2026-0008", cents: 1, salt: crypto.randomUUID(), evidence });
  await documents.waitForCopy(evidence, { timeoutMs: PATIENTLY.timeout });
  evidenceId = evidence.id;
});

step("A relay that is killed and started again settles the month once", async () => {
  await expect(runRelay(KILL_AT_SUBMISSION)).rejects.toThrow("ended with SIGKILL");
  await (await openRelay(0)).carryEntries("statements");
  expect((await readNetting("2026-01")).positions).toEqual({ node0: NET_CENTS, node1: -NET_CENTS });
});

step("After a change of the producers, both insurers relay at once, and one of them settles the month", async () => {
  const proposed = await cairn(locate(pair, 1), "keys", "rotate", "node", "--key", "governance", "--yes");
  const [, id] = /producers approve (\w+)/.exec(proposed);
  await expect
    .poll(() => cairn(locate(pair, 0), "producers", "show", "--url", pair.nodes[0].url), PATIENTLY)
    .toContain(id);
  await cairn(locate(pair, 0), "producers", "approve", id, "node", "--key", "governance", "--yes");
  await closeMonth("2026-02");
  const relays = await Promise.all([0, 1].map(openRelay));
  expect((await Promise.all(relays.map((each) => each.carryEntries("statements")))).flat()).toEqual(["2026-02"]);
  expect((await connect(common, 0).query.findChain({ chain: "pair" })).changedAt).toBeGreaterThan(0);
});

step("A relay that is told to carry the claims themselves names each refusal", async () => {
  await expect((await openRelay(0)).carryEntries("claims")).rejects.toThrow(/refused: 3\n.*HAIL.*\n.*STORM.*\n.*FIRE/);
});

step("When the partner stops signing, the pair's chain halts, and its last statement still settles", async () => {
  await closeMonth("2026-03");
  await pair.nodes[1].stop("SIGKILL");
  await expect(
    connect(pair, 0).submit.file({ number: "late", cents: 1, salt: crypto.randomUUID() }, { timeoutMs: 2_000 }),
  ).rejects.toThrow();
  expect(await runRelay()).toBe("settled: 2026-03\n");
  expect((await readNetting("2026-03")).pairs).toEqual(["node0/node1"]);
  expect(await connect(pair, 0).query.claim({ id: "node0/late" })).toBeNull();
});

step("No file of the third insurer has a claim's number, amount or document, while a party's files do", async () => {
  // A kill leaves the journals and write-ahead logs in place.
  await Promise.all([common.stopAll("SIGKILL"), pair.stopAll("SIGKILL")]);
  const values = ["HAIL-2026-0417", 84_731_259, "FIRE-2026-0093", 77_817_681, "STORM-2026-0008", evidenceId, NET_CENTS];
  const search = (home: string) => {
    const files = readdirSync(home, { recursive: true, withFileTypes: true }).filter((each) => each.isFile());
    const contents = files.map(({ parentPath, name }) => readFileSync(join(parentPath, name)));
    return values.filter((value) => contents.some((bytes) => holdsValue(bytes, value)));
  };
  expect(search(locate(common, 2))).toEqual([NET_CENTS]);
  expect(search(locate(pair, 1))).toEqual(values);
});
