/** A node that lacks older blocks copies them from peers, its archive or page files, and then reads like a full node. */
import { cpSync, existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import Database from "better-sqlite3";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { type HistoryPage, makePageEntry } from "../../chain/history/historyPage.ts";
import { CairnClient } from "../../src/client/index.ts";
import { copyHistory } from "../../src/snapshot/copyHistory.ts";
import { ChainReader } from "../../src/storage/chain/chainReader.ts";
import { decodeStoredBlock, makeHistoryTree } from "../../src/storage/chain/storedBlocks.ts";
import { TransactionSearch } from "../../src/http/routes/transactionSearch.ts";
import { IndexReader } from "../../src/storage/derived/indexReader.ts";
import { StateReader } from "../../src/storage/derived/stateDatabase.ts";
import { packPage } from "../../src/storage/history/pageFile.ts";
import { PAGE_FORGERIES } from "../../tools/sim/byzantine/forgedHistoryPages.ts";
import { makeChain } from "../fixtures/makeChain.ts";
import { reserveAddress, reservePorts } from "../fixtures/resources.ts";
import { chainOf } from "../node/filledNode.ts";
import { at, cairn, followerOn, reached, running, signSnapshot, start, startJoining, stop } from "./nodes.ts";
import { fetchAsOwner } from "../../tools/network/fetchAsOwner.ts";

const BLOCKS = 40;
const get = async (name: string, path: string) => (await fetchAsOwner(`${running.get(name)!.url}/v1/${path}`)).json();
const copy = (name: string) => copyHistory(at(name), chainOf(at("chain")).chainId);
let address: string;

beforeAll(async () => {
  const shape = {
    engine: "bft",
    transactionsPerBlock: 2,
    blocksPerCertificate: 2,
    blockIntervalMs: 15_000,
    valueBytes: 4,
    signed: true,
    reversible: 0,
    firstPort: await reservePorts(),
  } as const;
  await makeChain(at("chain"), { ...shape, blocks: BLOCKS });
  await makeChain(at("early"), { ...shape, blocks: 6 });
  await makeChain(at("fork"), { ...shape, blocks: BLOCKS, valueBytes: 5 });
  await signSnapshot("chain", BLOCKS, [0, 1, 2]);
  address = await reserveAddress();
  await followerOn("chain", "full", `--listen ${address}`);
  await start("full");
  await cairn("snapshot create chain --out signed.snapshot --signed");
  await cairn("snapshot restore signed.snapshot bare --genesis chain/genesis.json --listen 127.0.0.1:0");
});
afterAll(() => stop(...running.keys()));

function readPage(from: number, to: number, name = "chain"): HistoryPage {
  const [chain, state] = [ChainReader.open(at(name)), StateReader.open(at(name))];
  const entries = chain
    .readRange(from, to - from + 1)
    .map((stored) => makePageEntry(decodeStoredBlock("", stored), state.readReceipts(stored.height)));
  const frontier = makeHistoryTree(chain, { id: chain.readBlockAt(1)!.parent }).computeFrontier(from)!;
  for (const reader of [chain, state]) reader.close();
  return { frontier, entries };
}

/** Gives pages to a node that has only the snapshot. */
function givePages(name: string, ...pages: HistoryPage[]): void {
  if (!existsSync(at(name))) cpSync(at("bare"), at(name), { recursive: true });
  mkdirSync(at(name, "history"), { recursive: true });
  for (const page of pages) writeFileSync(at(name, "history", `${page.frontier.size}.pages`), packPage(page));
}

async function expectWhole(name: string): Promise<void> {
  await vi.waitUntil(() => running.get(name)!.api.status().backfill === undefined, 60_000);
  for (let height = 1; height <= BLOCKS; height++) {
    const { transactions } = await get("full", `blocks/${height}`);
    const path = `transactions/${transactions[1].id}`;
    expect(await get(name, path)).toEqual(await get("full", path));
  }
  expect((await get(name, `transactions/${"0".repeat(64)}`)).error).toHaveProperty("details.absentThrough");
  await stop(name);
  // A start must not index the copied blocks again.
  await start(name);
  await stop(name);
  expect(JSON.parse(await cairn(`inspect ${name} verify --json`))).toMatchObject({ ok: true, blocks: BLOCKS });
}

test("A node that has skipped blocks fetches them from a peer, proves them, and deletes its archive", async () => {
  await followerOn("early", "away", `--listen 127.0.0.1:0 --peer ${address}`);
  await startJoining("away");
  await reached("away", BLOCKS);
  await vi.waitUntil(() => readdirSync(at("away", "archive")).length === 0, 60_000);
  const { transactions } = await get("full", "blocks/3");
  writeFileSync(at("proof.json"), JSON.stringify(await get("away", `transactions/${transactions[0].id}?proof=true`)));
  await cairn("tx verify proof.json --genesis chain/genesis.json");
  await expectWhole("away");
});

test("Readers hear that older blocks are not here yet, until page files and the archive bring them", async () => {
  givePages("filled", readPage(17, BLOCKS));
  cpSync(at("early"), at("filled", "archive", "1-6"), { recursive: true });
  const { api } = await start("filled");
  await vi.waitUntil(() => api.status().backfill?.height === 16, 60_000);
  const { next, looked } = await get("filled", "transactions?limit=100");
  expect(looked).toEqual({ from: 17, to: BLOCKS });
  const { transactions } = await get("full", "blocks/9");
  const paths = ["blocks/9", "blocks?from=9", "stream?from=9", `transactions?before=${next}`];
  for (const path of [...paths, `transactions/${transactions[0].id}`])
    expect((await get("filled", path)).error, path).toMatchObject({
      details: { backfilling: true },
      message: expect.stringContaining("not here yet"),
    });
  const streamed = new CairnClient(running.get("filled")!.url).stream({ from: 9 });
  const waiting = streamed.next();
  await get("filled", "status");
  givePages("filled", readPage(7, 20));
  expect((await waiting).value).toMatchObject({ height: 9, receipts: [{ ok: true }, { ok: true }] });
  await streamed.return();
  await vi.waitUntil(() => readdirSync(at("filled", "history")).length === 0, 60_000);
  await expectWhole("filled");
});

test("A stopped node takes no false page, and no page of a fork", async () => {
  const { "a wrong signature": _spoiled, "no receipts": _partial, ...forgeries } = PAGE_FORGERIES;
  givePages("false", readPage(21, BLOCKS), readPage(1, 20, "fork"));
  const forged = Object.values(forgeries).map((forge, index) => forge(readPage(2 + index, 21), 3));
  givePages("false", ...forged);
  const { faults, ...heights } = await copy("false");
  expect([heights, faults.length]).toEqual([{ firstHeight: 21, firstReceiptHeight: 21 }, forged.length + 1]);
});

test("Blocks are copied without missing receipts, which a later page adds", async () => {
  givePages("partial", PAGE_FORGERIES["no receipts"]!(readPage(11, BLOCKS), 9), readPage(1, 10));
  expect(await copy("partial")).toEqual({ firstHeight: 1, firstReceiptHeight: 21, faults: [] });
  givePages("partial", readPage(20, 20));
  expect(await copy("partial")).toEqual({ firstHeight: 1, firstReceiptHeight: 1, faults: [] });
  expect(readdirSync(at("partial", "history"))).toEqual([]);
});

test("Only a stopped node takes a spoiled copy, and it marks that copy for repair", async () => {
  givePages(
    "spoiled",
    readPage(21, BLOCKS),
    PAGE_FORGERIES["a wrong signature"]!(readPage(11, 20), 4),
    readPage(1, 10),
  );
  const { api } = await start("spoiled");
  await vi.waitUntil(() => !existsSync(at("spoiled", "history", "21.pages")), 60_000);
  expect(api.firstHeight()).toBe(21);
  await stop("spoiled");
  expect(await copy("spoiled")).toMatchObject({ firstHeight: 1, faults: [expect.stringContaining("block 15")] });
  const chain = ChainReader.open(at("spoiled"));
  expect(chain.readSignaturesVerifiedHeight()).toBe(14);
  chain.close();
});

test("After a power loss has taken the copied receipts and index entries, a node gets each of them once", async () => {
  givePages("lost");
  await start("lost");
  // The snapshot has brought this block without its receipts.
  const { transactions } = await get("full", `blocks/${BLOCKS}`);
  for (const path of [`blocks/${BLOCKS}`, `blocks?from=${BLOCKS}`, `transactions/${transactions[0].id}`])
    expect((await get("lost", path)).error?.details, path).toMatchObject({ backfilling: true });
  await stop("lost");
  cpSync(at("lost", "index.db"), at("index.db"));
  givePages("lost", readPage(1, BLOCKS));
  await copy("lost");
  cpSync(at("index.db"), at("lost", "index.db"));
  await cairn(`inspect lost tx ${(await get("full", "blocks/3")).transactions[0].id}`);
  new Database(at("lost", "state.db")).exec("DELETE FROM receipts WHERE height < 30").close();
  givePages("lost", readPage(1, BLOCKS));
  await start("lost");
  await expectWhole("lost");
});

test("The index has a copied block on disk as soon as the node serves it, so that a kill loses no entry", async () => {
  givePages("killed", readPage(1, BLOCKS));
  const { api } = await start("killed");
  await vi.waitUntil(() => api.firstHeight() <= 1, 60_000);
  const index = IndexReader.open(at("killed"));
  expect(index.readFirstHeight()).toBe(1);
  index.close();
  await stop("killed");
});

test("A search by receipt does not count blocks without receipts as searched", async () => {
  const { api } = running.get("full")!;
  const search = new TransactionSearch({
    ...api,
    receiptAt: (place) => (place.height > 30 ? api.receiptAt(place) : undefined),
  });
  const wanted = { has: new Uint8Array(0), matches: () => true, matchesReceipt: () => false };
  expect((await search.search(wanted, { height: BLOCKS + 1, index: 0 }, 10)).looked).toEqual({ from: 31, to: BLOCKS });
});

test("Archived blocks of another fork are set aside instead of being deleted", async () => {
  givePages("forked", readPage(1, BLOCKS));
  cpSync(at("fork"), at("forked", "archive", `1-${BLOCKS}`), { recursive: true });
  const { faults } = await copy("forked");
  expect(readdirSync(at("forked", "archive"))).toEqual([`1-${BLOCKS}.fork`]);
  expect(faults).toEqual([expect.stringContaining("another fork")]);
});
