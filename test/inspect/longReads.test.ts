/** A command that replays or searches blocks holds no read transaction meanwhile, so a node's log can begin anew. */
import { cpSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { beforeAll, expect, onTestFinished, test } from "vitest";
import { openNodeHistory } from "../../src/audit/collections/nodeHistory.ts";
import { openChainSource } from "../../src/cli/inspect/openChainSource.ts";
import { deleteBlocks } from "../fixtures/deleteBlocks.ts";
import { makeChain, SMALL_CHAIN } from "../fixtures/makeChain.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { verifyNode } from "./verifyNode.ts";

const root = scratchDirectory();

beforeAll(async () => {
  await makeChain(join(root, "chain"), SMALL_CHAIN);
  await makeChain(join(root, "short"), { ...SMALL_CHAIN, blocks: 12 });
});

function copy(name: string): string {
  cpSync(join(root, "chain"), join(root, name), { recursive: true });
  return join(root, name);
}

/** Opens the databases as their node does. The result writes to each, and lists those whose log a reader then holds. */
function openAsNode(dir: string): () => string[] {
  const open = ["chain.db", "state.db"].map((name) => ({
    name,
    database: new Database(join(dir, name), { timeout: 0 }),
  }));
  onTestFinished(() => open.forEach(({ database }) => database.close()));
  const isHeld = ({ database }): boolean => {
    database.pragma(`user_version = ${database.pragma("user_version", { simple: true })}`);
    return database.pragma("wal_checkpoint(TRUNCATE)")[0].busy === 1;
  };
  return () => open.filter(isHeld).map(({ name }) => name);
}

test("The verification of a pruned node holds no log while it replays blocks", async () => {
  const dir = copy("pruned");
  deleteBlocks(dir, 5);
  const listHeld = openAsNode(dir);
  const held = [];
  const report = await verifyNode(dir, undefined, (progress) => "target" in progress && held.push(listHeld()));
  expect([report.ok, report.stateHeight, held.length, held.flat()]).toEqual([true, 20, 16, []]);
});

test("A verification begins again if the node prunes blocks that it has yet to read", async () => {
  const dir = copy("pruning");
  deleteBlocks(dir, 5);
  const report = await verifyNode(dir, undefined, ({ blocks }) => blocks === 6 && deleteBlocks(dir, 10));
  expect(report).toMatchObject({ ok: true, firstHeight: 10 });
});

test("A search holds no log after it has recomputed the newest receipts", async () => {
  const dir = copy("lagging");
  cpSync(join(root, "short", "state.db"), join(dir, "state.db"));
  const [listHeld, source] = [openAsNode(dir), openChainSource(dir, {})];
  onTestFinished(() => source[Symbol.dispose]());
  const { transactions } = await source.searchTransactions({ limit: 1 });
  expect([transactions, listHeld()]).toMatchObject([[{ height: 20, receipt: { ok: true } }], []]);
});

test("The proof of a past state holds no log while it replays blocks", async () => {
  const dir = copy("proving");
  const [listHeld, source] = [openAsNode(dir), openChainSource(dir, {})];
  onTestFinished(() => source[Symbol.dispose]());
  let held;
  const history = await openNodeHistory(source, {}, async () => (held = listHeld()));
  expect(listHeld()).toEqual(["state.db"]);
  await history.withStateAfter({ height: 7 }, expect.unreachable);
  expect(held).toEqual([]);
});
