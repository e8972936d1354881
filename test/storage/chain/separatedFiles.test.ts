/**
 * Starts after chain.db, or the files that a killed node has left beside it, were moved, deleted, restored or mixed up.
 * The vote record is the one that was confirmed last, or it counts as lost, and the start tells that.
 */
import {
  copyFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { beforeAll, beforeEach, expect, test } from "vitest";
import { NodeDatabases } from "../../../src/node/disk/nodeDatabases.ts";
import { SILENT } from "../../../src/system/logging.ts";
import { ChainReader } from "../../../src/storage/chain/chainReader.ts";
import { getJournalPath } from "../../../src/storage/chain/journal.ts";
import { CHAIN_ID, copyDirectory, crashedAfter, makeChain, openChain, openDerived } from "../fixtures.ts";
import { derivedWrite } from "../sequence.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

const record = (name: string) => ({ blocks: [], record: Buffer.from(name) });
const LATEST = "vote 3";

let killed: string;
/** Directory of another node, which was killed after four votes. */
let other: string;
/** Directory as `kill -9` leaves it, after three votes that chain.db does not have yet. */
let dir: string;

beforeAll(async () => {
  killed = await crashedAfter(makeChain(), ["vote 1", "vote 2", LATEST].map(record));
  other = await crashedAfter(makeChain(), ["other 1", "other 2", "other 3", "other 4"].map(record));
});
beforeEach(() => void (dir = copyDirectory(killed)));

interface Start {
  readonly record: string;
  readonly told: readonly string[];
}

/** Starts a node, takes these steps, and stops it in order. */
async function start(then: readonly string[] = []): Promise<Start> {
  const { store, told } = await openChain(dir, CHAIN_ID);
  const found = store.reader.readMeta().record;
  for (const [token, name] of then.entries()) store.persist({ token, ...record(name) });
  await store.close();
  return { record: found.verdict === "ok" ? Buffer.from(found.bytes).toString() : found.verdict, told: told.why };
}

/** Moves files to a directory on another disk, with links in their old places. */
function move(names: readonly string[]): void {
  const disk = scratchDirectory();
  for (const name of names) renameSync(join(dir, name), join(disk, name));
  symlinkSync(join(disk, "chain.db"), join(dir, "chain.db"));
}

test("a node that was stopped in order needs no journal, wherever its database is moved", async () => {
  expect(await start()).toEqual({ record: LATEST, told: [] });
  expect(readdirSync(dir)).toEqual(["chain.db"]);
  move(["chain.db"]);
  expect(await start()).toEqual({ record: LATEST, told: [] });
});

test("chain.db on another disk finds the journal that was left behind", async () => {
  move(["chain.db", "chain.db-wal", "chain.db-shm"]);
  expect(await start()).toEqual({ record: LATEST, told: [] });
  expect(readdirSync(dir)).toEqual(["chain.db"]);
});

test("chain.db without its log takes all writes from the journal", async () => {
  move(["chain.db"]);
  expect(await start()).toEqual({ record: LATEST, told: [] });
});

test("chain.db without its log knows that it needs a journal, also if another program read it at the start", async () => {
  const chain = makeChain();
  const reading = new Database(join(chain, "chain.db"), { readonly: true });
  reading.pragma("schema_version");
  dir = await crashedAfter(chain, [record(LATEST)]);
  reading.close();
  for (const name of ["chain.db-wal", "chain.db-shm", "chain.journal"]) rmSync(join(dir, name));
  expect(await start()).toEqual({ record: "missing", told: ["missing"] });
});

test("a missing journal makes the vote record count as lost, until the file is put back", async () => {
  const away = join(dir, "away");
  renameSync(getJournalPath(dir), away);
  const reader = ChainReader.open(dir);
  expect(reader.readMeta().record).toEqual({ verdict: "missing" });
  reader.close();
  expect(await start()).toEqual({ record: "missing", told: ["missing"] });
  expect(await start()).toEqual({ record: "missing", told: [] });
  renameSync(away, getJournalPath(dir));
  expect(await start()).toEqual({ record: LATEST, told: [] });
});

test("a journal that comes back late does not replace later promises", async () => {
  const away = join(dir, "away");
  renameSync(getJournalPath(dir), away);
  expect(await start(["confirmed by the operator"])).toEqual({ record: "missing", told: ["missing"] });
  renameSync(away, getJournalPath(dir));
  expect(await start()).toEqual({ record: "confirmed by the operator", told: [] });
});

test("a journal that is set aside does not replace an earlier one", async () => {
  writeFileSync(`${getJournalPath(dir)}.unused`, "earlier");
  writeFileSync(getJournalPath(dir), "");
  await start();
  expect(existsSync(`${getJournalPath(dir)}.unused.1`)).toBe(true);
});

test.each(["another node", "an empty file"])("the votes of %s in place of the journal are not taken", async (what) => {
  if (what === "an empty file") writeFileSync(getJournalPath(dir), "");
  else copyFileSync(getJournalPath(other), getJournalPath(dir));
  expect(await start()).toEqual({ record: "missing", told: ["foreign"] });
  expect(existsSync(`${getJournalPath(dir)}.unused`)).toBe(true);
  expect(await start()).toEqual({ record: "missing", told: [] });
});

test("another node's journal is not taken by a node that was stopped in order", async () => {
  await start();
  copyFileSync(getJournalPath(other), getJournalPath(dir));
  expect(await start()).toEqual({ record: "missing", told: ["foreign"] });
});

test("an older journal of the same run does not go with a later chain.db", async () => {
  const chain = makeChain();
  const { store, told } = await openChain(chain);
  const persist = async (token: number): Promise<void> => {
    store.persist({ token, ...record(`vote ${token}`) });
    await told.until(token);
  };
  await persist(1);
  const older = readFileSync(getJournalPath(chain));
  for (const token of [2, 3, 4]) await persist(token);
  dir = scratchDirectory();
  for (const name of readdirSync(chain)) writeFileSync(join(dir, name), readFileSync(join(chain, name)));
  await store.close();
  const current = readFileSync(getJournalPath(dir));
  writeFileSync(getJournalPath(dir), older);
  expect(await start()).toEqual({ record: "missing", told: ["foreign"] });
  writeFileSync(getJournalPath(dir), current);
  expect(await start()).toEqual({ record: "vote 4", told: [] });
});

test("an unneeded journal beside a link to chain.db is renamed once", async () => {
  move(["chain.db", "chain.db-wal", "chain.db-shm", "chain.journal"]);
  copyFileSync(getJournalPath(other), join(dir, "chain.journal"));
  expect(await start()).toEqual({ record: LATEST, told: [] });
  expect(await start()).toEqual({ record: LATEST, told: [] });
});

test("an older chain.db does not go with a later journal", async () => {
  const chain = makeChain();
  for (const name of ["chain.db-wal", "chain.db-shm"]) rmSync(join(dir, name));
  copyFileSync(join(chain, "chain.db"), join(dir, "chain.db"));
  expect(await start()).toEqual({ record: "missing", told: ["foreign"] });
});

test("a chain.db that ends below state.db is an older copy, also after state.db is deleted", async () => {
  await start();
  const derived = await openDerived(dir);
  for (const height of [1, 2]) derived.store.apply(derivedWrite(height));
  await derived.told.until(2);
  await derived.store.close();
  const failed = (error: Error): void => expect.unreachable(error.message);
  const disk = await NodeDatabases.open({ dir, chainId: CHAIN_ID, index: false }, { onFatalError: failed }, SILENT);
  await disk.close();
  for (const name of readdirSync(dir)) if (name.startsWith("state.db")) rmSync(join(dir, name));
  expect(await start()).toEqual({ record: "missing", told: [] });
});

test("an earlier release, which notes no journal, may run in between", async () => {
  const earlier = new Database(join(dir, "chain.db"));
  earlier.exec("INSERT OR REPLACE INTO meta (key, value) VALUES ('lastWrite', 5)");
  earlier.close();
  rmSync(getJournalPath(dir));
  expect(await start()).toEqual({ record: "record:0", told: [] });
});
