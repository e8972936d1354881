/** `cairn audit` over real sockets, with nodes that agree, a Byzantine node, and nodes with two histories. */
import { spawn, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { appendFileSync, mkdirSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { once as onceEmitted } from "node:events";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { fileURLToPath } from "node:url";
import { afterAll, beforeAll, expect, it } from "vitest";
import { STATE_PROOF_BYTES } from "../../../src/client/request/responseLimits.ts";
import type { ProofBuilder } from "../../../src/node/reads/proofBuilder.ts";
import { chainGenesis, makeChain, SMALL_CHAIN } from "../../fixtures/makeChain.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { type Forgery, refused, ServedChain } from "../../fixtures/byzantineServer.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const RUN = fileURLToPath(new URL("../../../src/cli/run.ts", import.meta.url));
const PYTHON = fileURLToPath(new URL("../../../tools/proofs/check_proof.py", import.meta.url));
const root = scratchDirectory();
const genesisFile = join(root, "genesis.json");
const servers: Server[] = [];
const chains: ServedChain[] = [];
const urls: Record<string, string> = {};
/** Blocks that the growing node shows. */
let shown: ProofBuilder | undefined;

beforeAll(async () => {
  for (const [name, transactionsPerBlock] of [
    ["honest", 5],
    ["fork", 4],
  ] as const) {
    await makeChain(join(root, name), { ...SMALL_CHAIN, transactionsPerBlock });
    const chain = new ServedChain(join(root, name), chainGenesis());
    chains.push(chain);
    urls[name] = await listen(chain);
  }
  for (const [name, producers] of [
    ["oneWay", [0, 1, 2, 3]],
    ["otherWay", [0, 1, 2, 5]],
  ] as const) {
    const changes = [{ height: 3, producers }];
    await makeChain(join(root, name), { ...SMALL_CHAIN, blocks: 6, blocksPerCertificate: 2, reversible: 0, changes });
    const chain = new ServedChain(join(root, name), chainGenesis());
    chains.push(chain);
    urls[name] = await listen(chain);
  }
  urls["grows"] = await listen(chains[0] as ServedChain, undefined, () => shown);
  writeFileSync(genesisFile, JSON.stringify(chainGenesis().value));
});
afterAll(() => {
  for (const server of servers) server.close();
  for (const chain of chains) chain.close();
});

async function listen(
  chain: ServedChain,
  forgery?: Forgery,
  proofs?: () => ProofBuilder | undefined,
  token = "",
): Promise<string> {
  const server = createServer((request, response) => {
    if (token !== "" && request.headers.authorization !== `Bearer ${token}`) return response.writeHead(401).end("{}");
    void chain
      .fetch(
        forgery,
        proofs?.(),
      )(`http://node${request.url ?? ""}`)
      .then(async (answered) => {
        response.writeHead(answered.status, { "content-type": "application/json" });
        response.end(await answered.text());
      });
  });
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

interface Ended {
  readonly status: number;
  readonly text: string;
}

async function audit(...args: readonly string[]): Promise<Ended> {
  const { status, out, err } = await answerOf(["audit", ...args], root);
  return { status, text: out + err };
}

const once = (dir: string, ...nodes: readonly string[]): Promise<Ended> => onceFrom(undefined, dir, ...nodes);
const onceFrom = (from: string | undefined, dir: string, ...nodes: readonly string[]): Promise<Ended> =>
  audit(
    ...nodes.map((name) => urls[name] as string),
    "--genesis",
    genesisFile,
    "--dir",
    join(root, dir),
    "--once",
    ...(from === undefined ? [] : ["--from", join(root, from, "head.json")]),
  );

it("An audit of nodes that agree exits with 0 and keeps a proof and a log, from which the next audit continues", async () => {
  const first = await once("quiet", "honest", "honest");
  expect([first.status, first.text]).toEqual([0, expect.stringContaining("current at 20")]);
  expect(first.text).toContain("trusting that no producer is Byzantine");
  expect(readFileSync(join(root, "quiet", "heads.jsonl"), "utf8")).toContain('"height":20');
  expect((await once("quiet", "honest")).status).toBe(0);
});

it("An audit continues with a recovered chain, unless that chain leaves out a proven block", async () => {
  await once("before", "honest");
  const head = join(root, "before", "head.json");
  const kept = JSON.parse(readFileSync(head, "utf8")) as { chainId: string; height: number; header: string };
  const id = createHash("sha256").update(Buffer.from(kept.header, "base64url")).digest("hex");
  const { application, rules, ...rest } = chainGenesis().value as { application: { name: string }; rules: number };
  const look = (height: number, last: string): Promise<Ended> => {
    const state = { parts: 1, root: "ab".repeat(32) };
    const continues = { chainId: kept.chainId, height, id: last, applicationHeight: height, rules, state };
    const file = join(root, "continued.json");
    writeFileSync(file, JSON.stringify({ ...rest, application: { name: application.name }, continues }));
    return audit(urls["honest"] as string, "--once", "--genesis", file, "--dir", join(root, "before"));
  };
  expect(await look(19, id)).toMatchObject({ status: 1, text: expect.stringContaining("though block 20 was proven") });
  expect(await look(20, "cd".repeat(32))).toMatchObject({
    status: 1,
    text: expect.stringContaining(`proven at that height: ${id}`),
  });
  expect(JSON.parse(readFileSync(head, "utf8"))).toEqual(kept);
  expect((await look(20, id)).text).toContain("from block 20, which was audited up to block 20");
  expect(JSON.parse(readFileSync(join(root, "before", `head-${kept.chainId}.json`), "utf8"))).toEqual(kept);
});

it("An audit sends its token to nodes that need one", async () => {
  const closed = await listen(chains[0] as ServedChain, undefined, undefined, "t0ken");
  const look = (dir: string, ...flags: string[]) =>
    audit(closed, "--once", "--genesis", genesisFile, "--dir", join(root, dir), ...flags);
  expect((await look("refused")).status).not.toBe(0);
  expect((await look("told", "--token", "t0ken")).status).toBe(0);
});

it("An audit names every forged head, and follows the honest node", async () => {
  const [honest, , other] = chains as [ServedChain, ServedChain, ServedChain];
  const below = (await honest.answer("/v1/blocks/4/proof")).body as { readonly certificate: string };
  const changed =
    (change: object): Forgery =>
    (path, served) =>
      path.startsWith("/v1/proofs/head") ? { ...served, body: { ...(served.body as object), ...change } } : served;
  const path = ["00".repeat(32)];
  const forgeries: Readonly<Record<string, Forgery>> = {
    "a forged proof": changed({ consistencyPath: path }),
    "a truncated tree": changed({ historyPath: [] }),
    "a valid certificate of another height": changed({ certificate: below.certificate }),
    "another chain": changed({ chainId: "00".repeat(32) }),
    "producers that never came to be": (asked, served) =>
      asked.startsWith("/v1/proofs/head") ? other.answer(asked) : served,
    "a proof from another block": () => honest.answer("/v1/proofs/head?from=5"),
    "no proof at all": () => ({ status: 200, body: [] }),
  };
  for (const [name, forgery] of Object.entries(forgeries)) urls[name] = await listen(honest, forgery);
  shown = honest.proofsUpTo(8);
  const { status, text } = await once("forgeries", ...Object.keys(forgeries), "grows", "honest");
  expect(status).toBe(1);
  for (const name of Object.keys(forgeries)) expect(text, name).toContain(`${urls[name]} lying`);
  // A node that is behind is not Byzantine, and its head is not the newest.
  expect(text).toContain(`${urls["grows"]} behind at 8`);
  expect(text).toContain(`${urls["honest"]} current at 20`);
});

it("A running audit logs nodes that withhold blocks, go down and return, and SIGTERM ends it with status 0", async () => {
  const honest = chains[0] as ServedChain;
  shown = undefined;
  let isDown = false;
  urls["flaky"] = await listen(honest, (_, served) => (isDown ? { status: 503, body: {} } : served));
  const nodes = ["honest", "grows", "flaky"].map((name) => urls[name] as string);
  const args = [...nodes, "--genesis", genesisFile, "--dir", join(root, "long"), "--interval", "50"];
  const child = spawn(process.execPath, [RUN, "audit", ...args], { env: { ...process.env, NO_COLOR: "1" } });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const until = async (...words: readonly string[]): Promise<void> => {
    for (;;) {
      const { value, done } = await lines.next();
      if (done === true) throw new Error(`it ended before ${words.join()}`);
      if (words.every((word) => value.includes(word))) return;
    }
  };
  await until(`${nodes[1]} current`, `${nodes[2]} current`);
  shown = honest.proofsUpTo(12);
  await until(`${nodes[0]} current at 20`, `${nodes[1]} wentBack`);
  shown = undefined;
  isDown = true;
  await until(`${nodes[1]} current`, `${nodes[2]} unreachable`);
  isDown = false;
  await until(`${nodes[1]} current`, `${nodes[2]} current`);
  child.kill("SIGTERM");
  const [status] = (await onceEmitted(child, "close")) as [number | null];
  expect(status).toBe(0);
});

it("An audit that finds two histories saves evidence that verifies, and that fails after a change of one byte", async () => {
  const { status, text } = await once("alarm", "honest", "fork");
  expect([status, text]).toEqual([1, expect.stringContaining("ALARM")]);
  const file = join(root, "alarm", "fork-20.json");
  const verified = await audit("verify", file, "--genesis", genesisFile);
  expect([verified.status, verified.text]).toEqual([0, expect.stringContaining("two histories: height 20")]);
  writeFileSync(file, readFileSync(file, "utf8").replace('"height": 20', '"height": 19'));
  const refused = await audit("verify", file, "--genesis", genesisFile);
  expect([refused.status, refused.text]).toEqual([1, expect.stringContaining("no evidence")]);
  writeFileSync(file, '{"evidence":[]}');
  const empty = await audit("verify", file, "--genesis", genesisFile);
  expect([empty.status, empty.text]).toEqual([
    1,
    expect.stringContaining("no evidence: the list of evidence is empty"),
  ]);
});

it("Evidence of two conflicting producer changes is accepted by cairn audit verify and by the Python verifier", async () => {
  const { status, text } = await once("ways", "oneWay", "otherWay");
  expect([status, text]).toEqual([1, expect.stringContaining("ALARM")]);
  const file = join(root, "ways", "fork-6.json");
  expect(readFileSync(file, "utf8")).toContain('"secondProducers"');
  expect((await audit("verify", file, "--genesis", genesisFile)).status).toBe(0);
  const python = spawnSync("python3", [PYTHON, "--genesis", genesisFile, file], { encoding: "utf8" });
  if (python.error === undefined) expect([python.status, python.stdout]).toEqual([0, expect.stringContaining("ids")]);
});

it("`cairn audit verify` does not read a file that is larger than any evidence", async () => {
  const file = join(root, "huge.json");
  writeFileSync(file, "");
  truncateSync(file, STATE_PROOF_BYTES + 1);
  const { status, text } = await audit("verify", file, "--genesis", genesisFile);
  expect([status, text]).toEqual([3, expect.stringContaining("it is larger than")]);
});

it("A restarted audit continues an incomplete log, and names a damaged proof", async () => {
  const heads = (): string[] =>
    readFileSync(join(root, "restart", "heads.jsonl"), "utf8")
      .trimEnd()
      .split("\n");
  shown = chains[0]?.proofsUpTo(8);
  expect((await once("restart", "grows")).status).toBe(0);
  appendFileSync(join(root, "restart", "heads.jsonl"), '{"height":9,"id":"ab');
  shown = undefined;
  expect((await once("restart", "grows")).status).toBe(0);
  expect(heads().map((line) => line.slice(0, 13))).toEqual(['{"height":8,"', '{"height":9,"', '{"height":20,']);
  expect(JSON.parse(heads()[2] as string)).toMatchObject({ height: 20 });
  const file = join(root, "restart", "head.json");
  writeFileSync(file, readFileSync(file, "utf8").replace('"height": 20', '"height": 19'));
  const { status, text } = await once("restart", "grows");
  expect([status, text]).toEqual([1, expect.stringContaining(`${file}: the saved state is invalid`)]);
});

it("An audit that cannot write its files says so, continues, and prints evidence", async () => {
  for (const name of ["head.json.cairn-new", "fork-20.json.cairn-new"])
    mkdirSync(join(root, "full", name), { recursive: true });
  const quiet = await once("full", "honest");
  expect([quiet.status, quiet.text]).toEqual([3, expect.stringContaining("not kept")]);
  const { status, text } = await once("full", "honest", "fork");
  expect([status, text]).toEqual([1, expect.stringContaining("ALARM")]);
  const file = join(root, "printed.json");
  writeFileSync(file, text.slice(text.indexOf("{\n"), text.lastIndexOf("}\n") + 1));
  expect((await audit("verify", file, "--genesis", genesisFile)).status).toBe(0);
});

it("An audit with --from continues from the newer head, and reports two histories if the heads contradict each other", async () => {
  expect((await once("foreign", "fork")).status).toBe(0);
  shown = chains[0]?.proofsUpTo(8);
  expect((await once("young", "grows")).status).toBe(0);
  shown = undefined;
  const [older, alarm] = [await onceFrom("young", "old", "honest"), await onceFrom("foreign", "old", "honest")];
  expect([older.status, older.text]).toEqual([0, expect.stringContaining("current at 20")]);
  expect([alarm.status, alarm.text]).toEqual([1, expect.stringContaining("ALARM")]);
  shown = chains[0]?.proofsUpTo(12);
  // The audit keeps its own head at height 20, although a node still shows an older one.
  expect((await onceFrom("young", "old", "grows")).text).toContain("nothing proven");
});

it("An audit names a missing node, a missing file and an invalid number", async () => {
  expect((await audit()).status).toBe(2);
  expect(
    (await audit(urls["honest"] as string, "--genesis", join(root, "none"), "--dir", join(root, "x"))).status,
  ).toBe(3);
  expect((await audit(urls["honest"] as string, "--interval", "soon", "--dir", join(root, "x"))).status).toBe(2);
});

it("An audit exits with 3 if no node is reachable or the genesis is invalid, and with 2 for an invalid URL", async () => {
  const down = ["http://127.0.0.1:1", "http://127.0.0.1:2"];
  const dir = ["--dir", join(root, "statuses"), "--once"];
  const nobody = await audit(...down, "--genesis", genesisFile, ...dir);
  expect([nobody.status, nobody.text]).toEqual([3, expect.stringContaining("nothing proven")]);
  const unserved = await audit(...down, "--trust-source", ...dir);
  expect([unserved.status, unserved.text]).toEqual([3, expect.stringContaining("cannot reach http://127.0.0.1:1")]);
  expect((await audit(down[0]!, urls["honest"]!, "--genesis", genesisFile, ...dir)).status).toBe(0);

  for (const genesis of [[], ["--genesis", genesisFile]]) {
    const no = await audit("notaurl", ...genesis, ...dir);
    expect([no.status, no.text]).toEqual([2, expect.stringMatching(/notaurl.*URL/)]);
  }
  const wrong = join(root, "wrong.json");
  writeFileSync(wrong, "{}");
  expect(await audit(urls["honest"]!, ...dir)).toMatchObject({ status: 2, text: expect.stringContaining("--genesis") });
  const bad = await audit(urls["honest"]!, "--genesis", wrong, ...dir);
  expect([bad.status, bad.text]).toEqual([3, expect.stringMatching(`^cairn: ${wrong}: `)]);
});

it("An audit exits with 1 if the only reachable node proves nothing", async () => {
  const withholds = await listen(chains[0] as ServedChain, () => ({
    status: 404,
    body: { error: { code: "NO_PROOF", message: "there is none" } },
  }));
  const found = await audit(
    withholds,
    "http://127.0.0.1:1",
    "--genesis",
    genesisFile,
    "--dir",
    join(root, "w"),
    "--once",
  );
  expect([found.status, found.text]).toEqual([1, expect.stringContaining("nothing proven")]);
});

it("An audit stays at its block if the only node has pruned it", async () => {
  const chain = chains[0] as ServedChain;
  urls["early"] = await listen(chain, undefined, () => chain.proofsUpTo(10));
  urls["pruned"] = await listen(chain, (path, served) =>
    /head\?from=[1-9]/.test(path) ? refused(410, "BLOCKS_GONE") : served,
  );
  expect((await once("pruned", "early")).status).toBe(0);
  expect(await once("pruned", "pruned")).toEqual({ status: 1, text: expect.stringContaining("nothing proven") });
});
