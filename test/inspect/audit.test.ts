/** Replays that do not begin with the genesis: from the checkpoint of an audit, from a snapshot, and after a gap. */
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import Database from "better-sqlite3";
import { afterEach, beforeAll, describe, expect, test, vi } from "vitest";
import type { Application } from "../../chain/execution/application.ts";
import { type ReplayableLog, replayLog } from "../../src/backup/replayLog.ts";
import { ChainDirectory } from "../../src/inspect/chainDirectory.ts";
import type { LoadedBlock } from "../../src/inspect/exportChain.ts";
import { withReplayStartState } from "../../src/inspect/replay/replayStartState.ts";
import { BlockReexecutor } from "../../src/inspect/replay/blockReexecutor.ts";
import { replay } from "../../src/inspect/replay/replay.ts";
import { verifyDirectory } from "../../src/inspect/verifyDirectory.ts";
import { createKvApplication } from "../../src/kv/kv.ts";
import { writeSnapshot } from "../../src/snapshot/snapshotFile.ts";
import { readSignedOrCurrentSnapshot } from "../../src/snapshot/takeSnapshot.ts";
import { acquireLock } from "../../src/storage/lock.ts";
import { getProofPath, getSnapshotDir, getSnapshotPath } from "../../src/storage/storedSnapshot.ts";
import { answerOf } from "../fixtures/commandLine.ts";
import { deleteBlocks } from "../fixtures/deleteBlocks.ts";
import { flipBit } from "../fixtures/flip.ts";
import { ALL_KEYS, chainGenesis, type ChainShape, makeChain, SMALL_CHAIN } from "../fixtures/makeChain.ts";
import { scratchDirectory } from "../fixtures/resources.ts";
import { chainOf, proofOf, snapshotOf } from "../node/filledNode.ts";
import { verifyNode } from "./verifyNode.ts";
import { DerivedStore } from "../../src/storage/derived/derivedStore.ts";

const root = scratchDirectory();
const at = (...names: string[]): string => join(root, ...names);
const cairn = (line: string) => answerOf(line.split(" "), root);
const check = (kind: string, from: number, to = from) => ({ kind, from, to });
/** Transactions can come again for three blocks. */
const SHAPE: ChainShape = { ...SMALL_CHAIN, reversible: 0, blockIntervalMs: 20_000 };
const ALONE = { ...SHAPE, firstProducers: 1 };
const genesis = chainGenesis("raft", 1);
const application = createKvApplication();

let copies = 0;
function copy(name: string): string {
  const dir = at(`copy${copies++}`);
  cpSync(at(name), dir, { recursive: true });
  return dir;
}

function change(dir: string, file: string, how: string | ((database: Database.Database) => unknown)): string {
  const database = new Database(join(dir, file));
  if (typeof how === "string") database.exec(how);
  else how(database);
  database.close();
  return dir;
}

const CHANGE_VALUE = "UPDATE state SET value = CAST(value || 'x' AS BLOB) WHERE key = (SELECT max(key) FROM state)";
const spoil = (height: number) => (database: Database.Database) =>
  flipBit(database, { table: "blocks", where: `height = ${height}`, column: "signature" }, true);

let blocks: LoadedBlock[];
function replayBlocks(log: Partial<ReplayableLog>) {
  const chain = { name: "", genesis, application, firstState: "", evidence: [], trusted: undefined };
  return replayLog({ ...chain, blocks: () => blocks, ...log }, undefined, () => undefined);
}

beforeAll(async () => {
  await makeChain(at("young"), { ...ALONE, blocks: 12 });
  await makeChain(at("node"), ALONE);
  const chain = ChainDirectory.open(at("node"));
  blocks = [...chain.listBlocks(1, 20)].map(({ block, certificate }) => ({ block, certificate }));
  chain.close();
  cpSync(at("node"), at("pruned"), { recursive: true });
  mkdirSync(getSnapshotDir(at("pruned")));
  const snapshot = snapshotOf(at("young"), 12, getSnapshotPath(at("pruned"), 12));
  writeFileSync(getProofPath(at("pruned"), 12), proofOf(snapshot.root, genesis.chainId, ALL_KEYS[0]!));
  deleteBlocks(at("pruned"), 5);
  expect(await verifyNode(at("young"), at("audit"))).toMatchObject({ ok: true, checks: [check("executed", 1, 12)] });
});
afterEach(() => vi.restoreAllMocks());

describe("An audit", () => {
  test("An audit reads and executes only new blocks, and compares the state every time", async () => {
    const dir = change(copy("node"), "chain.db", "UPDATE blocks SET body = x'00' WHERE height < 12");
    const audit = copy("audit");
    const checks = [check("audited", 1, 12), check("executed", 13, 20)];
    expect(await verifyNode(dir, audit)).toMatchObject({ ok: true, checks, transactions: 40, stateCheck: "executed" });
    change(audit, "audit.db", (database) =>
      expect(database.prepare("SELECT height FROM blocks").pluck().all()).toEqual([17, 18, 19, 20]),
    );
    const { status, out } = await cairn(`inspect ${change(dir, "state.db", CHANGE_VALUE)} verify --audit ${audit}`);
    expect([status, out]).toEqual([1, expect.stringMatching(/blocks 1 to 20: executed by earlier.*wrong: state row/s)]);
  });

  test("An audit that continues knows the transactions that must not come again", async () => {
    let first: number | undefined;
    await withReplayStartState({ genesis: chainOf(at("node")).genesis, application, audit: copy("audit") }, (base) =>
      replay(base, () => blocks, { onStart: ({ reexecutor }) => void (first = reexecutor?.trimDuplicateWindow()) }),
    );
    expect(first).toBe(9);
  });

  test("An audit continues at each step of a change of producers and engine", async () => {
    await makeChain(at("changed"), { ...SHAPE, changes: [{ height: 5, producers: [0, 1, 2, 3], engine: "bft" }] });
    for (const to of [5, 8, 9, 10])
      expect(await cairn(`inspect changed verify --audit steps --to ${to}`)).toMatchObject({ status: 0 });
    const checks = [check("audited", 1, 10), check("executed", 11, 20)];
    expect(await verifyNode(at("changed"), at("steps"))).toMatchObject({ ok: true, checks });
    change(at("changed"), "chain.db", "DELETE FROM producers WHERE proven > 0");
    expect(await verifyNode(at("changed"), at("steps"))).toMatchObject({ fault: { kind: "chain row" } });
  });

  test("An interrupted audit keeps its progress, but none beyond a wrong signature", async () => {
    let now = 0;
    vi.spyOn(performance, "now").mockImplementation(() => (now += 10_000));
    const audit = copy("audit");
    const spoiled = await verifyNode(change(copy("node"), "chain.db", spoil(16)), audit);
    expect(spoiled).toMatchObject({ fault: { kind: "signature", height: 16 } });
    expect((await verifyNode(at("node"), audit)).checks).toEqual([check("audited", 1, 15), check("executed", 16, 20)]);
  });

  test("After a crash between a checkpoint and its state, an audit continues from the checkpoint before", async () => {
    const audit = copy("audit");
    vi.spyOn(BlockReexecutor.prototype, "makeDurable").mockRejectedValueOnce(new Error("crash"));
    await expect(verifyNode(at("node"), audit)).rejects.toThrow(audit);
    expect((await verifyNode(at("node"), audit)).checks).toEqual([check("audited", 1, 12), check("executed", 13, 20)]);
  });

  test.each([
    ["state/state.db", CHANGE_VALUE, "its state is not"],
    ["state/state.db", "UPDATE applied SET height = 11", "another height"],
    ["audit.db", "UPDATE checkpoints SET root = ''", "does not match the header"],
    ["audit.db", "REPLACE INTO blocks SELECT 10, header, signature, body FROM blocks WHERE height = 9", "block 10"],
    ["audit.db", "UPDATE audit SET chainId = 'ab'", "an audit of chain ab"],
  ])("An audit is refused after this change of %s: %s", async (file, sql, words) => {
    await expect(verifyNode(at("node"), change(copy("audit"), file, sql))).rejects.toThrow(words);
  });

  test("The state of an audit is checked also under rules without a state root", async () => {
    await makeChain(at("old"), { ...SHAPE, blocks: 4, rules: 1 });
    await verifyNode(at("old"), at("oldAudit"));
    expect(await verifyNode(at("old"), at("oldAudit"))).toMatchObject({ ok: true, checks: [check("audited", 1, 4)] });
    change(at("oldAudit"), "state/state.db", CHANGE_VALUE);
    await expect(verifyNode(at("old"), at("oldAudit"))).rejects.toThrow("its state is not");
  });

  test("An audit refuses a fork, and blocks that end before its checkpoint or begin after it", async () => {
    await makeChain(at("fork"), { ...ALONE, blocks: 12, valueBytes: 21 });
    expect(await verifyNode(at("fork"), at("audit"))).toMatchObject({ fault: { kind: "block id", height: 12 } });
    const early = await cairn("inspect node verify --audit audit --to 11");
    expect(early).toMatchObject({ status: 1, err: expect.stringContaining("end before it") });
    const late = copy("node");
    deleteBlocks(late, 14);
    await expect(verifyNode(late, at("audit"))).rejects.toThrow("begin with 14");
  });

  test("An audit writes to no folder that has other files or is in use", async () => {
    const before = readdirSync(at("young"));
    await expect(verifyNode(at("node"), at("young"))).rejects.toThrow("name a new or empty folder");
    expect(readdirSync(at("young"))).toEqual(before);
    const lock = acquireLock(at("audit"));
    await expect(verifyNode(at("node"), at("audit"))).rejects.toThrow("another command");
    lock.release();
  });

  test("A checkpoint does not take the place of a missing certificate", async () => {
    const audit = copy("audit");
    await cairn(`inspect node verify --audit ${audit} --to 14`);
    await expect(replayBlocks({ audit, blocks: () => blocks.slice(0, 15) })).rejects.toThrow("no certificate covers");
  });

  test("After a gap in a backup, an audit begins at the snapshot, and keeps its old checkpoint", async () => {
    await cairn("inspect node verify --audit gap --to 4");
    const after = (to: number) => {
      const base = { height: 12, bytes: writeSnapshot(readSignedOrCurrentSnapshot(at("pruned"))) };
      return replayBlocks({ audit: at("gap"), base, blocks: () => blocks.slice(12, to) });
    };
    for (let night = 0; night < 2; night++) expect((await after(12)).checks).toEqual([check("snapshot", 12)]);
    expect((await verifyNode(at("node"), at("gap"))).checks).toEqual([
      check("snapshot", 12),
      check("executed", 13, 20),
    ]);
    expect((await verifyNode(at("node"), at("gap", "until-4"))).checks[0]).toEqual(check("audited", 1, 4));
  });
});

describe("Blocks that are not executed", () => {
  test("A pruned node is executed from its signed snapshot", async () => {
    const checks = [check("signatures", 5, 12), check("snapshot", 12), check("executed", 13, 20)];
    expect(await verifyNode(at("pruned"))).toMatchObject({ ok: true, checks, blocks: 16, stateCheck: "executed" });
    const other: Application = {
      ...application,
      execute(payload, state, context) {
        application.execute(payload, state, context);
        return application.execute(new Uint8Array(0), state, context);
      },
    };
    expect(await verifyDirectory(at("pruned"), genesis, other, () => undefined)).toMatchObject({
      fault: { height: 13 },
    });
  });

  test.each([
    ["signature", "chain.db", spoil(5)],
    ["receipts", "state.db", "REPLACE INTO receipts SELECT 5, receipts FROM receipts WHERE height = 9"],
  ])("A fault of the kind '%s' is found in the first block of a pruned node", async (kind, file, how) => {
    expect(await verifyNode(change(copy("pruned"), file, how))).toMatchObject({ fault: { kind, height: 5 } });
  });

  test("A damaged snapshot of a pruned node is a fault", async () => {
    const dir = copy("pruned");
    writeFileSync(getSnapshotPath(dir, 12), readFileSync(getSnapshotPath(dir, 12)).fill(7, 100, 110));
    expect(await verifyNode(dir)).toMatchObject({ fault: { kind: "snapshot" } });
  });

  test.each(["block 2", "blocks", "export", "transactions --limit 999", "verify"])(
    "inspect %s says that blocks in page files are not here yet",
    async (question) => {
      const dir = copy("pruned");
      mkdirSync(join(dir, "history"));
      writeFileSync(join(dir, "history", "1.pages"), "");
      const { out, err } = await cairn(`inspect ${dir} ${question}`);
      expect(out + err).toMatch(/not here yet: .* start it/);
    },
  );

  test("An index that the backfill has not completed is compared as far as it goes", async () => {
    const dir = copy("node");
    rmSync(join(dir, "index.db"));
    const options = { chainId: genesis.chainId, index: true, indexFrom: { height: 9, time: undefined } };
    const derived = await DerivedStore.open(
      dir,
      { onStateApplied: () => undefined, onError: () => undefined },
      options,
    );
    derived.queueBlocksForIndex(blocks.map(({ block }) => ({ ...block, height: block.header.height })));
    await derived.close();
    expect(await verifyNode(dir)).toMatchObject({ ok: true, firstIndexHeight: 9, indexEntries: 60 });
  });

  test("A replay without execution says so, and compares given receipts", async () => {
    expect((await replayBlocks({ executes: false })).checks).toEqual([check("signatures", 1, 20)]);
    const wrong = blocks.with(2, { ...blocks[2]!, receipts: new Uint8Array(0) });
    const refused = replayBlocks({ executes: false, blocks: () => wrong });
    await expect(refused).rejects.toMatchObject({ fault: { kind: "receipts", height: 3 }, lastGood: 2 });
  });
});
