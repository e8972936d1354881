/**
 * Answers of running nodes, saved after an upgrade. `cairn` and the verifier in Python check them with the genesis alone,
 * say what they prove, and refuse a file that says something else or answers another question.
 */
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished, vi } from "vitest";
import { encodeProducerChange } from "../../../chain/producers/producerChange.ts";
import { TREE_RULES } from "../../../chain/state/stateRoot.ts";
import { newSigner } from "../../../src/client/index.ts";
import { checkSaved, LightClient } from "../../../src/client/light/index.ts";
import { verifyEntries, verifyTransaction } from "../../../src/explorer/verify.ts";
import { answerOf } from "../../fixtures/commandLine.ts";
import { listen } from "../../fixtures/byzantineServer.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";
import { SHOP } from "../../fixtures/shop.ts";
import { type SoleNode, startSoleNode } from "../../fixtures/soleNode.ts";
import { usePythonVerifier, type Verdict } from "./pythonVerifier.ts";
import { fetchAsOwner, getOwnerHeaders } from "../../../tools/network/fetchAsOwner.ts";

const runPython = usePythonVerifier();

type Json = Record<string, unknown>;
let root = "";
let kv: SoleNode;
let shop: SoleNode;
const ids = { put: "", upgrade: "", forced: "", confirmation: "", set: "", failed: "" };
let author = "";
const saved = new Map<string, { readonly node: SoleNode; readonly file: Json }>();

const cairn = (...args: readonly string[]) => answerOf(args, root);
const fileOf = (name: string): Json => saved.get(name)?.file as Json;

beforeAll(async () => {
  root = scratchDirectory();
  kv = await startSoleNode(join(root, "kv"), undefined, undefined, TREE_RULES);
  shop = await startSoleNode(join(root, "shop"), SHOP, undefined, TREE_RULES);
  const signer = await newSigner();
  author = signer.publicKey;
  const puts = ["debt/ann", "debt/bob"].map((key) => ({ put: { key, value: "5000" } }));
  const others = [
    { delete: { key: { base64url: "_w" } } },
    { compareAndSet: { key: "x", expectedVersion: 0, value: "\x1b[8m" } },
  ];
  ids.put = (await kv.client.submit(await kv.client.for("kv", { signer }).prepare([...puts, ...others]))).id;
  const set = async (entries: readonly [unknown, unknown][]): Promise<string> =>
    (await shop.client.submit(await shop.client.for(SHOP).prepare({ set: { to: "debts", entries: [...entries] } }))).id;
  ids.set = await set([
    ["ann", { sum: 1.5 }],
    ["bob", null],
    [["eve", -2, true], 3],
  ]);
  ids.failed = await set([[{}, 1]]);
  ids.upgrade = await kv.upgrade();
  await shop.upgrade();
  // One confirmation is too few for a quorum of four, so the change goes on waiting.
  ids.forced = await kv.force([author, (await newSigner()).publicKey, (await newSigner()).publicKey]);
  const { config: base, changes: changesBefore } = await kv.client.producers();
  const proposal = { base, changesBefore, producers: [] };
  const confirmation = encodeProducerChange({ proposal, approvals: [], confirms: true });
  ids.confirmation = (await kv.client.submit(await kv.client.preparePayload(confirmation, { signer }))).id;
  await kv.client.submit({ put: { key: "later", value: "" } });
  await set([["zoe", 4]]);

  const curl = async (node: SoleNode, path: string) =>
    [node, await (await fetchAsOwner(node.url + path)).text()] as const;
  const light = async (node: SoleNode, ask: (client: LightClient) => Promise<unknown>) =>
    [node, JSON.stringify(await ask(await LightClient.open(node.genesis, [node.url])))] as const;
  const printed = async (...args: readonly string[]) => [kv, (await cairn(...args, "--url", kv.url)).out] as const;
  for (const [name, [node, text]] of Object.entries({
    value: await curl(kv, "/v1/kv/debt/ann?proof=true"),
    "no value": await curl(kv, "/v1/kv/debt/eve?proof=true"),
    keys: await curl(kv, "/v1/kv?prefix=debt/&proof=true"),
    "page of keys": await curl(kv, "/v1/kv?prefix=debt/&limit=1&proof=true"),
    transaction: await curl(kv, `/v1/transactions/${ids.put}?proof=true`),
    upgrade: await curl(kv, `/v1/transactions/${ids.upgrade}?proof=true`),
    "forced change": await curl(kv, `/v1/transactions/${ids.forced}?proof=true`),
    confirmation: await curl(kv, `/v1/transactions/${ids.confirmation}?proof=true`),
    state: await curl(kv, "/v1/proofs/state?producers=true"),
    block: await curl(kv, "/v1/blocks/1/proof?producers=true"),
    head: await curl(kv, "/v1/proofs/head?producers=true"),
    entry: await curl(shop, '/v1/collections/debts?key=["eve",-2,true]&proof=true'),
    "no entry": await curl(shop, '/v1/collections/gifts?key="ann"&proof=true'),
    collection: await curl(shop, "/v1/collections/debts?proof=true"),
    operation: await curl(shop, `/v1/transactions/${ids.set}?proof=true`),
    failure: await curl(shop, `/v1/transactions/${ids.failed}?proof=true`),
    "value, cairn": await printed("kv", "get", "debt/ann", "--verify", "--trust-source", "--json"),
    "no value, cairn": await printed("kv", "get", "debt/eve", "--verify", "--trust-source", "--json"),
    "value, light": await light(kv, (client) => client.get("debt/ann")),
    "entry, light": await light(shop, (client) => client.entry("debts", "bob")),
    "page, light": await light(shop, (client) => client.entries("debts", { limit: 2 })),
    "failure, light": await light(shop, (client) => client.transaction(ids.failed)),
    "block, light": await light(kv, async (client) => client.block((await client.transaction(ids.put)).height)),
  }))
    saved.set(name, { node, file: JSON.parse(text) as Json });
});
afterAll(async () => {
  for (const node of [kv, shop]) await node.stop();
});

/** Verdicts of `cairn` and of the verifier in Python. @param name of a saved file, or of the one that `file` replaces */
async function verdicts(name: string, flags: readonly string[] = [], file = fileOf(name)): Promise<Verdict[]> {
  const path = join(root, "file.json");
  writeFileSync(path, JSON.stringify(file));
  const args = [path, "--genesis", saved.get(name)?.node.genesisFile as string, ...flags];
  const ours = await cairn("tx", "verify", ...args, "--json");
  return runPython === undefined ? [ours] : [ours, await runPython(args)];
}

async function expectAll(status: number, ...given: Parameters<typeof verdicts>): Promise<Verdict[]> {
  const all = await verdicts(...given);
  for (const verdict of all) expect(verdict.status, `${given[0]} ${given[1]?.join(" ")}: ${verdict.out}`).toBe(status);
  return all;
}

/** All copies of a value in which one string, number, boolean or null is another one, with the path to it. */
function edited(value: unknown, path = ""): [string, unknown][] {
  if (typeof value !== "object" || value === null)
    return [[path, typeof value === "number" ? value ^ 1 : typeof value === "boolean" ? !value : "AAAA"]];
  return Object.entries(value).flatMap(([name, part]) => {
    if (["proof", "producers"].includes(name) && ["", ".error.details"].includes(path)) return [];
    // A few of many bytes are enough, and the mark of a Buffer says nothing.
    if (Number(name) > 2 || part === "Buffer") return [];
    return edited(part, `${path}.${name}`).map(([at, other]): [string, unknown] => [
      at,
      Object.assign(Array.isArray(value) ? [...(value as unknown[])] : { ...value }, { [name]: other }),
    ]);
  });
}

describe("A saved answer", () => {
  it("A saved answer verifies with the genesis alone, and its proof covers every field", async () => {
    for (const name of saved.keys())
      for (const { out } of await expectAll(0, name)) expect(JSON.parse(out), name).toMatchObject({ unproven: [] });
  });

  it("Verifying a saved answer prints what it proves: key or range, value or absence, author, signers, block and time", async () => {
    const block = { blockId: expect.any(String), time: expect.any(Number), signers: [expect.any(String)] };
    for (const [name, told] of Object.entries({
      value: { key: "debt/ann", absent: false },
      "no value": { key: "debt/eve", absent: true },
      entry: { collection: "debts", key: ["eve", -2, true], absent: false },
      "no entry": { collection: "gifts", key: "ann", absent: true },
      keys: { range: { start: "ZGVidC8", end: "ZGVidDA" } },
      transaction: {
        id: ids.put,
        author,
        operations: [{ put: { key: "debt/ann" } }, {}, {}, {}],
        receipt: { ok: true },
      },
    }))
      for (const { out } of await expectAll(0, name)) expect(JSON.parse(out)).toMatchObject({ ...told, ...block });
  });

  it("A saved answer fails verification if any field beside the proof is edited", async () => {
    let count = 0;
    for (const [name, { node, file }] of saved)
      for (const [path, other] of "format" in file ? [] : edited(file)) {
        expect(await checkSaved(other, node.genesis), `${name}${path}`).toMatchObject({ code: "PROOF_INVALID" });
        count++;
      }
    expect(count).toBeGreaterThan(200);
  });

  it.each([
    ["value", () => ({ text: "1" })],
    ["value", () => ({ key: "debt/bob" })],
    ["value, light", () => ({ value: undefined, text: undefined, version: undefined })],
    ["no value, cairn", () => ({ error: { code: "KEY_NOT_FOUND", message: 'there is no key "debt/ann"' } })],
    ["no value, cairn", () => ({ proof: fileOf("keys")["proof"] })],
    ["value", () => ({ proof: fileOf("transaction")["proof"], height: undefined })],
    ["page of keys", () => ({ more: false, next: null })],
    ["collection", () => ({ entries: (fileOf("collection")["entries"] as unknown[]).slice(1) })],
    ["entry, light", () => ({ value: 0 })],
    ["transaction", () => ({ transaction: { operations: [{ put: { key: "debt/ann", value: "1" } }] } })],
    ["transaction", () => ({ transaction: { author: "0".repeat(64) } })],
    ["failure", () => ({ receipt: { ok: true } })],
    ["failure, light", () => ({ failure: undefined })],
    ["block, light", () => ({ transactions: [] })],
    ["block, light", () => ({ header: { time: 1 } })],
  ])(
    "A saved answer of the kind '%s' fails in both verifiers if it contradicts its proof (%#)",
    async (name, other) => {
      for (const { out } of await expectAll(1, name, [], { ...fileOf(name), ...other() }))
        expect(out).toContain("the file");
    },
  );

  it("Additional fields of a saved answer are allowed, and are reported as unproven", async () => {
    for (const { out } of await expectAll(0, "value", [], { ...fileOf("value"), note: "paid" }))
      expect(JSON.parse(out)).toMatchObject({ unproven: ["note"] });
  });

  it.each([
    [
      "value",
      "--key debt/ann --min-height 2 --max-age 3600",
      ["--key debt/bob", "--min-height 999", "--max-age 0", "--height 1"],
    ],
    ["no value", "--key debt/eve", ["--key debt/ann", "--prefix debt/eve"]],
    ["keys", "--prefix debt/", ["--prefix debt", "--key debt/"]],
    ["page of keys", "--min-height 1", ["--prefix debt/"]],
    [
      "entry",
      '--collection debts --key ["eve",-2,true]',
      ['--collection gifts --key ["eve",-2,true]', "--collection debts"],
    ],
    ["collection", "--collection debts", ["--collection debts --prefix a", "--prefix debts"]],
    ["block", "--height 1", ["--key debt/ann"]],
  ])(
    "A saved answer of the kind '%s' verifies as the answer to %s, and to no other question",
    async (name, right, wrong) => {
      await expectAll(0, name, right.split(" "));
      for (const flags of wrong) await expectAll(1, name, flags.split(" "));
    },
  );

  it("The saved answer about one transaction does not prove another transaction", async () => {
    await expectAll(0, "transaction", ["--id", ids.put]);
    await expectAll(1, "transaction", ["--id", ids.upgrade]);
  });
});

describe("`cairn kv get`", () => {
  const get = (key: string, ...flags: readonly string[]) => cairn("kv", "get", key, "--url", kv.url, ...flags);

  it("kv get has one exit status for a proven absence, and another for a missing proof", async () => {
    expect(await get("debt/eve", "--verify")).toMatchObject({ status: 2, err: expect.stringContaining("--genesis") });
    const absent = await get("debt/eve", "--verify", "--trust-source", "--json");
    expect([absent.status, JSON.parse(absent.out)]).toMatchObject([
      1,
      { error: { code: "KEY_NOT_FOUND" }, key: "debt/eve" },
    ]);
    for (const flags of [
      ["--min-height", "999"],
      ["--max-age", "0"],
      ["--genesis", shop.genesisFile],
    ]) {
      const { status, out } = await get("debt/eve", "--verify", "--trust-source", "--json", ...flags);
      expect([status, JSON.parse(out)]).toMatchObject([3, { error: { code: "NOT_PROVEN" } }]);
    }
  });

  it("kv get does not report a proven absence if the node refuses or the key is empty", async () => {
    const server = createServer();
    onTestFinished(() => void server.close());
    const refusal = { error: { code: "UNAUTHORIZED", message: "a token is needed" } };
    const url = await listen(server, async () => Response.json(refusal, { status: 401 }));
    const { status, out } = await cairn("kv", "get", "debt/ann", "--verify", "--trust-source", "--json", "--url", url);
    expect([status, out]).toEqual([3, expect.stringContaining("NOT_PROVEN")]);
    expect((await get("", "--verify", "--trust-source")).status).toBe(2);
  });

  it("kv get escapes the control characters of a value on a terminal", async () => {
    await kv.client.submit({ put: { key: "colour", value: "\x1b[31mred\x1b[8m\nline" } });
    const { isTTY } = process.stdout;
    process.stdout.isTTY = true;
    try {
      expect((await get("colour")).out).toBe("\\u001b[31mred\\u001b[8m\nline\n");
    } finally {
      process.stdout.isTTY = isTTY;
    }
  });
});

describe("The node's page", () => {
  beforeEach(() => {
    const plain = fetch;
    vi.stubGlobal("fetch", (url: string, init?: RequestInit) => plain(url, { ...init, headers: getOwnerHeaders(url) }));
    return () => void vi.unstubAllGlobals();
  });

  it("The explorer verifies a transaction only if what it shows matches the proof", async () => {
    const shown = (await (await fetchAsOwner(`${kv.url}/v1/transactions/${ids.put}`)).json()) as {
      readonly id: string;
    };
    const holds = async (other: object) =>
      (await verifyTransaction(kv.url, { ...shown, ...other }, "", vi.fn<() => void>())).holds;
    expect(await holds({})).toBe(true);
    for (const other of [{ time: 1 }, { receipt: { ok: false } }, { transaction: { operations: [] } }, { height: 99 }])
      expect(await holds(other)).toBe(false);
  });

  it("The explorer does not verify a list that it shows as complete if more entries follow", async () => {
    const entries = fileOf("collection")["entries"] as { key: unknown; value: unknown }[];
    const holds = async (count: number, isAll: boolean) =>
      (await verifyEntries(shop.url, "debts", "", entries.slice(0, count), isAll)).holds;
    expect([await holds(4, true), await holds(2, false), await holds(2, true)]).toEqual([true, true, false]);
  });
});
