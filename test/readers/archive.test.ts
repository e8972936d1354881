/** A node that has caught up by a snapshot keeps and serves its older blocks, and no reader passes the gap in silence. */
import { cpSync, existsSync, truncateSync, writeFileSync } from "node:fs";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { CairnClient } from "../../src/client/index.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { makeChain } from "../fixtures/makeChain.ts";
import { reserveAddress, reservePorts } from "../fixtures/resources.ts";
import {
  at,
  cairn,
  followerOn,
  reached,
  running,
  signSnapshot,
  start,
  startJoining,
  stop,
  withholdHistory,
} from "./nodes.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

const GAP = /blocks 7 to 21/i;
const url = (name = "node"): string => running.get(name)!.url;
const run = (line: string) => answerOf(line.split(" "), at());
const json = async (line: string) => JSON.parse((await run(`${line} --json`)).out);

beforeAll(async () => {
  withholdHistory();
  const firstPort = await reservePorts();
  const shape = {
    transactionsPerBlock: 2,
    blocksPerCertificate: 2,
    blockIntervalMs: 15_000,
    valueBytes: 4,
    signed: false,
    reversible: 0,
    firstPort,
  };
  for (const blocks of [2, 6, 27]) await makeChain(at(`chain${blocks}`), { ...shape, blocks });
  await signSnapshot("chain27", 27, [0, 1, 2]);
  const address = await reserveAddress();
  await followerOn("chain27", "full", `--listen ${address}`);
  await followerOn("chain6", "node", `--listen 127.0.0.1:0 --peer ${address} --http ${await reserveAddress()}`);
  await start("full");
  await startJoining("node");
  await reached("node", 27);
  await stop("node");
  cpSync(at("node"), at("stopped"), { recursive: true });
  await start("node");
});
afterAll(() => stop(...running.keys()));

test("Status, metrics and doctor name the gap", async () => {
  const status = await json(`status --url ${url()}`);
  expect(status).toMatchObject({ firstHeight: 22, archived: [{ from: 1, to: 6 }] });
  expect(status.problems).toContainEqual(expect.objectContaining({ code: "HISTORY_GAP", facts: { from: 7, to: 21 } }));
  expect(await (await fetchAsOwner(`${url()}/metrics`)).text()).toMatch(/code="HISTORY_GAP".* 1$/m);
  expect((await run("doctor stopped")).out).toMatch(GAP);
});

test("Archived blocks, transactions and receipts read as on a node with all blocks", async () => {
  const { id, transactions } = await json("inspect chain6 block 3");
  const ranges = ["blocks", "certificates", "transactions"].map((what) => `${what} --from 1 --to 6 --json`);
  const single = ["block 3", `block ${id.slice(0, 12)}`, `tx ${transactions[0].id}`].map((what) => `${what} --json`);
  for (const question of [...ranges, ...single, "export --from 1 --to 6"]) {
    const expected = await cairn(`inspect chain27 ${question}`);
    for (const where of [url(), "stopped"])
      expect((await run(`inspect ${where} ${question}`)).out, question).toBe(expected);
  }
});

test.for([
  "blocks --from 5",
  "certificates --from 5",
  "export",
  "block 7",
  "verify --to 8",
  "transactions --from 1 --limit 99",
  "proof block 3",
])("inspect %s fails, because it needs the gap", async (question) => {
  for (const where of [url(), "stopped"]) {
    const { status, out, err } = await run(`inspect ${where} ${question}`);
    expect(out + err).toMatch(/not kept here|not here yet|does not hold all/);
    expect(status).toBe(1);
  }
});

test("A stream gives the archived blocks, and then fails with the gap", async () => {
  const heights: number[] = [];
  const read = async (): Promise<void> => {
    for await (const { height } of new CairnClient(url()).stream({ from: 0 })) heights.push(height);
  };
  await expect(read()).rejects.toThrow(GAP);
  expect(heights).toEqual([0, 1, 2, 3, 4, 5, 6]);
});

test("A backup takes the archived blocks, and names the gap after them", async () => {
  await cairn("backup create chain2 whole");
  expect(await run("backup create stopped whole")).toMatchObject({
    status: 1,
    out: expect.stringContaining("has blocks 1 to 6, "),
    err: expect.stringMatching(GAP),
  });
  await cairn("backup create chain27 whole");
  await cairn("backup verify whole");
});

test("The folder of archived blocks proves them", async () => {
  await cairn("inspect stopped/archive/1-6 proof block 3");
});

test("Verification finds a damaged archive, with which the node still starts", async () => {
  expect(await cairn("inspect stopped verify")).toMatch(GAP);
  cpSync(at("stopped"), at("damaged"), { recursive: true });
  const file = at("damaged", "archive", "1-6", "chain.db");
  truncateSync(file, 8_192);
  expect(await json("inspect damaged verify")).toMatchObject({
    ok: false,
    fault: { file: expect.stringContaining("1-6") },
  });
  const { api } = await start("damaged");
  expect(() => api.block("3")).toThrow("truncated");
  expect(api.block("f".repeat(64))).toBeUndefined();
  expect(existsSync(file)).toBe(true);
});

test("Pruning deletes archived blocks only when the settings keep none of them", async () => {
  const settings = {
    noSnapshots: "keepBlocks = 1\nsnapshotSeconds = 0",
    covers: "keepBlocks = 22",
    prunes: "keepBlocks = 21",
  };
  for (const [name, text] of Object.entries(settings)) {
    cpSync(at("stopped"), at(name), { recursive: true });
    writeFileSync(at(name, "config.toml"), `[p2p]\nlisten = "127.0.0.1:0"\n[storage]\n${text}\n`);
    await start(name);
  }
  // The nodes prune in the order of their starts.
  await vi.waitUntil(() => !existsSync(at("prunes", "archive", "1-6")), 60_000);
  for (const name of Object.keys(settings)) {
    const { api } = running.get(name)!;
    expect(api.block("6") !== undefined, name).toBe(name !== "prunes");
  }
});
