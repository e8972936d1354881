/** Every reader reads chains that are full of extreme transactions. The variable PROPERTY_SEED draws other chains. */
// @module-tag release
import { execFile, spawnSync } from "node:child_process";
import { createReadStream, writeFileSync } from "node:fs";
import { promisify } from "node:util";
import Database from "better-sqlite3";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";
import { toBase64Url } from "../../base/base64url.ts";
import { utf8 } from "../../base/bytes.ts";
import { CairnClient } from "../../src/client/index.ts";
import { checkSaved, LightClient } from "../../src/client/light/index.ts";
import { filterByTopic } from "../../src/client/stream/kvWatch.ts";
import { buildEntryRoute } from "../../src/explorer/application/values.ts";
import { buildKeyRoute } from "../../src/explorer/operations.ts";
import { readExport } from "../../src/inspect/exportChain.ts";
import { SeededRandom } from "../../tools/sim/world/seededRandom.ts";
import { CHROMIUM, openBrowser, signIn } from "../explorer/browser.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { POSTGRES, PostgresServer } from "../fixtures/postgres.ts";
import { makeExtremeChain, readGenesis, type Sent } from "../readers/extremeChain.ts";
import { at, cairn, root, running, start, stop } from "../readers/nodes.ts";
import { TEST_SEED } from "../fixtures/seed.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

/** Both chains have less than 3 MB. Encodings and escapes may make that ten times as much, but no more. */
const OUTPUT_MAX = 30_000_000;
/** The deep array in the last block of the notes exceeds this if a reader indents it. */
const ARRAY_OUTPUT_MAX = 6_000_000;

/** Runs the checker in Python for many files in one process. It prints a line of JSON for each proof that holds. */
const CHECK_ALL = `
import sys, check_proof
genesis, *files = sys.argv[1:]
for file in files:
    sys.argv[1:] = [file, "--genesis", genesis]
    check_proof.main()
`;

/** Runs a command, whose output has to be harmless to a terminal. */
async function read(line: string, expectedStatus = 0, maxLength = OUTPUT_MAX): Promise<string> {
  const { status, out, err } = await answerOf(line.split(" "), root);
  expect(status, `${line}: ${err}`).toBe(expectedStatus);
  expect(/(?!\n)[\p{Cc}\p{Bidi_Control}]/u.exec(out)?.[0], line).toBeUndefined();
  expect(out.length, line).toBeLessThan(maxLength);
  return out;
}

async function take<T>(count: number, stream: AsyncIterable<T>): Promise<T[]> {
  const items: T[] = [];
  for await (const item of stream) if (items.push(item) === count) break;
  return items;
}

describe.each(["notes", "kv"] as const)("On an extreme chain of the application %s", (name) => {
  const isKv = name === "kv";
  let sent: Sent[];
  let heights: number[];
  let url: string;
  let client: CairnClient;

  // oxlint-disable-next-line no-explicit-any
  const get = async (path: string): Promise<any> => {
    const response = await fetchAsOwner(url + path);
    expect(response.status, path).toBe(200);
    return response.json();
  };
  const getMaxLength = (height: number) => (!isKv && height === heights.at(-1) ? ARRAY_OUTPUT_MAX : OUTPUT_MAX);
  const getBlocks = () => Promise.all(heights.map((height) => get(`/v1/blocks/${height}`)));
  const statePath = `${isKv ? "/v1/kv" : "/v1/collections/notes"}?limit=1000`;
  const getEntries = async () => {
    const entries = [];
    for (let cursor = ""; cursor !== null;) {
      const page = await get(`${statePath}${cursor && `&cursor=${cursor}`}`);
      entries.push(...page.entries);
      cursor = page.next;
    }
    return entries;
  };

  beforeAll(async () => {
    sent = await makeExtremeChain(name, new SeededRandom(TEST_SEED));
    heights = [...new Set(sent.map(({ height }) => height))];
  });
  // One test stops the node.
  beforeEach(async () => {
    if (running.has(name)) return;
    ({ url } = await start(name));
    await cairn(`wait --url ${url}`);
    client = new CairnClient(url);
  });
  afterAll(() => stop(name));

  test("routes give each payload as bytes, with its content or the reason why there is none", async () => {
    await getBlocks();
    for (const path of ["blocks?from=0", "transactions?limit=100", "transactions?words=a", "producers/history"])
      await get(`/v1/${path}`);
    const outcomes = new Set();
    for (const { id, payload } of sent) {
      const { transaction, receipt } = await get(`/v1/transactions/${id}`);
      const { operations, producerChange, undecoded } = transaction;
      expect(transaction.payload).toBe(toBase64Url(payload));
      expect([operations, producerChange, undecoded].filter(Boolean)).toHaveLength(1);
      outcomes.add(receipt.ok);
      await get(`/v1/transactions/${id}/changes`);
    }
    expect(outcomes).toEqual(new Set([true, false]));
  });

  if (!isKv)
    test("routes give indexes, versions and scheduled calls", async () => {
      const entries = await getEntries();
      expect(entries.length).toBeGreaterThan(5);
      expect((await get(`${statePath}&index=kind`)).entries).toHaveLength(entries.length);
      for (const { key, value } of entries) {
        const { versions } = await get(`/v1/collections/notes/history?key=${encodeURIComponent(JSON.stringify(key))}`);
        expect(JSON.stringify(versions[0].value)).toBe(JSON.stringify(value));
      }
      for (const collection of (await get("/v1/collections")).collections) await get(`/v1/collections/${collection}`);
      expect((await get("/v1/scheduled")).calls).not.toEqual([]);
      expect((await getBlocks()).some(({ transactions }) => "scheduledFor" in transactions[0])).toBe(true);
    });

  test("streams pass all blocks, also where the client selects a topic", async () => {
    const options = { from: 1, giveUpMs: 10_000, signal: AbortSignal.timeout(60_000) };
    const blocks = await take(heights.length, client.stream(options));
    const submitted = blocks.flatMap((each) => each.transactions!).filter((each) => each.scheduledFor === undefined);
    expect(submitted.map(({ id }) => id)).toEqual(sent.map(({ id }) => id));
    const topic = isKv ? ".." : "noted";
    const selected = blocks.flatMap((block) => filterByTopic(block, utf8(topic))?.transactions ?? []);
    const items = isKv ? client.watch(topic, options) : client.for(name).events({ ...options, name: topic });
    for await (const { transactionId } of items) if (transactionId === selected.at(-1)!.id) break;
  });

  test("each transaction and the state have proofs that cover all their fields", async () => {
    const genesis = readGenesis(name);
    const light = await LightClient.open(genesis, [url]);
    await light.sync();
    for (const height of heights) await light.block(height);
    await light.transaction(sent.at(-1)!.id);
    const files: string[] = [];
    for (const path of [`${statePath}&proof=true`, ...sent.map(({ id }) => `/v1/transactions/${id}?proof=true`)]) {
      const answer = await get(path);
      files.push(at(`${name}${files.length}.json`));
      writeFileSync(files.at(-1)!, JSON.stringify(answer));
      const { proven: _, ...verdict } = await checkSaved(answer, genesis, [], {});
      expect(verdict, path).toMatchObject({ unproven: [] });
    }
    writeFileSync(at("state.json"), JSON.stringify(await get("/v1/proofs/state?limit=1000&producers=true")));
    await read(`tx verify state.json --genesis ${name}.json`);
    if (spawnSync("python3", ["--version"]).status !== 0) return;
    const checked = await promisify(execFile)("python3", ["-Bc", CHECK_ALL, at(`${name}.json`), ...files], {
      cwd: new URL("../../tools/proofs", import.meta.url),
      maxBuffer: OUTPUT_MAX,
    });
    expect(checked.stdout.match(/^not proven.*/gm)).toBeNull();
    expect(
      checked.stdout
        .trimEnd()
        .split("\n")
        .map((line) => JSON.parse(line).height),
    ).toHaveLength(files.length);
  });

  /** Copies the chain, and compares the tables with it. */
  async function expectCopy(to: string, query: (text: string) => Promise<readonly unknown[]>): Promise<void> {
    await read(`follow --url ${url} --once --give-up 30 --to ${to}`);
    const hasContent = "operations -> 0 IS NOT NULL OR payload IS NOT NULL";
    const rows = `SELECT id FROM transactions WHERE author IS NOT NULL AND (${hasContent})`;
    expect(await query(`${rows} ORDER BY height, transaction_index`)).toEqual(sent.map(({ id }) => ({ id })));
    expect((await query("SELECT * FROM cairn_outcomes")).length).toBeGreaterThanOrEqual(sent.length);
    expect((await query(`SELECT * FROM ${isKv ? "keys" : name}`)).length).toBe((await getEntries()).length);
  }

  test("follow copies everything into SQLite", () =>
    expectCopy(`${name}.sqlite`, async (text) => {
      const database = new Database(at(`${name}.sqlite`), { readonly: true });
      onTestFinished(() => void database.close());
      return database.prepare(text).all();
    }));

  test.skipIf(POSTGRES === undefined)("follow copies everything into PostgreSQL", async () => {
    const server = new PostgresServer();
    onTestFinished(() => server.remove());
    await server.start();
    await expectCopy(server.url("postgres"), (text) => server.query("postgres", text));
  });

  test("commands show transactions and their proofs", async () => {
    for (const { id, height } of sent.filter((each) => each.height >= heights.length - 1)) {
      const maxLength = getMaxLength(height);
      const saved = await read(`tx show ${id} --proof --url ${url}`, 0, maxLength);
      writeFileSync(at("proof.json"), saved);
      await read(`tx verify proof.json --genesis ${name}.json`, 0, maxLength);
      const { receipt, transaction } = JSON.parse(saved);
      const texts = [
        await read(`tx show ${id} --url ${url}`, receipt.ok ? 0 : 1, maxLength),
        await read(`inspect ${url} tx ${id}`, 0, maxLength),
      ];
      for (const text of texts) expect(text).toContain(transaction.undecoded ?? id);
    }
    if (isKv) await read(`kv list --url ${url}`);
  });

  test.skipIf(CHROMIUM === undefined)("the explorer shows blocks, transactions and entries", async () => {
    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await signIn(page, url);
    const show = async (address: string, maxLength = OUTPUT_MAX): Promise<string> => {
      await page.evaluate(
        `document.getElementById("shown").replaceChildren(); location.hash = ${JSON.stringify(address)}`,
      );
      await page.waitForSelector("#shown > *", { state: "attached" });
      const text = (await page.textContent("#shown"))!;
      expect(/the explorer failed.{0,200}/.exec(text)?.[0], address).toBeUndefined();
      expect(text.length, address).toBeLessThan(maxLength);
      return text;
    };
    await page.goto(url);
    await page.waitForSelector("#chain:not(:empty)", { state: "attached" });
    for (const { height, transactions } of await getBlocks()) {
      expect(await show(`#/block/${height}`, getMaxLength(height))).toContain(`Block ${height}`);
      for (const { id, undecoded = id } of transactions.slice(0, 2))
        expect(await show(`#/tx/${id}`, getMaxLength(height))).toContain(undecoded);
    }
    for (const view of isKv ? ["keys"] : ["collections/notes", "requests"]) await show(`#/${view}`);
    await show("#/transactions");
    for (const { key } of (await getEntries()).slice(-3))
      await show(isKv ? buildKeyRoute(key) : buildEntryRoute(name, key));
    if (isKv) expect((await show(buildKeyRoute(".."))).includes("U+0000")).toBe(true);
  });

  test("inspect shows, verifies and exports the directory of the stopped node", async () => {
    await stop(name);
    for (const height of heights) await read(`inspect ${name} block ${height}`, 0, getMaxLength(height));
    await read(`inspect ${name} transactions --limit 1000`);
    const { transactions } = JSON.parse(await read(`inspect ${name} transactions --limit 1000 --json`));
    expect(transactions.length).toBeGreaterThanOrEqual(sent.length);
    await read(`inspect ${name} verify`);
    await read(`inspect ${name} export --from 1 --to ${heights.length} --out ${name}.jsonl`);
    const exported = await Array.fromAsync(readExport(createReadStream(at(`${name}.jsonl`))));
    expect(exported.map(({ block }) => block.header.height)).toEqual(heights);
  });
});
