import { InvariantViolation } from "../../../base/invariant.ts";
import Database from "better-sqlite3";
import { execFileSync } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { createChainDatabase } from "../../../src/storage/chain/chainSchema.ts";
import { ChainReader } from "../../../src/storage/chain/chainReader.ts";
import type { ChainStore } from "../../../src/storage/chain/chainStore.ts";
import { decodeStoredProducerSets } from "../../../src/storage/chain/storedBlocks.ts";
import { encodeProducerSets, makeSingleSet } from "../../../chain/producers/producerSets.ts";
import { testGenesis } from "../../fixtures/naiveChain.ts";
import type { ChainWrite } from "../../../chain/storedRecords.ts";
import {
  block,
  blockId,
  CHAIN_ID,
  crashedAfter,
  FIRST_RECORD,
  irreversible,
  makeChain,
  openChain,
  removeDirectory,
} from "../fixtures.ts";
import type { Told } from "../fixtures.ts";

let dir: string;
let store: ChainStore;
let told: Told;
let token = 0;

beforeEach(async () => {
  dir = makeChain();
  token = 0;
  ({ store, told } = await openChain(dir, CHAIN_ID));
});
afterEach(async () => {
  await store.close();
  removeDirectory(dir);
});

function persist(write: Omit<ChainWrite, "token">): Promise<void> {
  store.persist({ token: ++token, ...write });
  return told.until(token);
}

const range = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, i) => from + i);
const blocks = (from: number, to: number) => range(from, to).map((height) => block(height));

/** Runs SQL on a closed database. */
function sql(text: string): void {
  const connection = new Database(join(dir, "chain.db"));
  connection.exec(text);
  connection.close();
}

async function reopen(): Promise<void> {
  await store.close();
  ({ store, told } = await openChain(dir, CHAIN_ID));
}

describe("writing and reading", () => {
  test("a block comes back byte for byte, by its id at once and by its height when it is irreversible", async () => {
    await persist({ blocks: [block(1)] });
    expect(store.reader.readBlockById(blockId(1))).toEqual(block(1));
    expect(store.reader.readBlockAt(1)).toBeUndefined();
    await persist({ blocks: [], irreversible: irreversible(1) });
    expect(store.reader.readBlockAt(1)).toEqual(block(1));
  });

  test("changes of the producer set are found by what their end proves", async () => {
    const change = { from: 9, provenHeight: 4, sets: Buffer.from("sets") };
    await persist({ blocks: blocks(1, 9), irreversible: { ...irreversible(9), producerSets: [change] } });
    expect(store.reader.readProducerSets()).toEqual([change]);
    expect([3, 4].map((height) => store.reader.findProducerChangeProofAbove(height)?.from)).toEqual([9, undefined]);
  });

  test("each change of the producer set is read and decoded once, however often the history is asked for", async () => {
    const { configuration } = testGenesis();
    const sets = encodeProducerSets(makeSingleSet(configuration));
    const decode = (rows = store.reader.readProducerSets()) =>
      decodeStoredProducerSets("chain.db", { configuration }, rows);
    const change = (from: number) =>
      persist({
        blocks: [block(from)],
        irreversible: { ...irreversible(from), producerSets: [{ from, provenHeight: 0, sets }] },
      });
    await change(1);
    const before = decode();
    expect(decode()).toBe(before);
    await change(2);
    expect(decode().map(({ from }) => from)).toEqual([0, 1, 2]);
    expect(decode()[1]).toBe(before[1]);
    expect(decode(store.reader.readProducerSets().slice(0, 1))).toEqual(before);
  });

  test("the caller's buffers are copied: changing them after persist changes nothing", async () => {
    const written = block(1);
    const given = { ...written, body: Uint8Array.from(written.body) };
    const done = persist({ blocks: [given] });
    given.body.fill(0);
    await done;
    expect(store.reader.readBlockById(blockId(1))?.body).toEqual(written.body);
  });

  test("empty headers, signatures and bodies are kept as such", async () => {
    const empty = { ...block(1), header: new Uint8Array(0), signature: new Uint8Array(0), body: new Uint8Array(0) };
    await persist({ blocks: [empty] });
    expect(store.reader.readBlockById(blockId(1))?.body).toHaveLength(0);
  });

  test("a range of blocks ends at the limit, the number of bytes or the last irreversible block", async () => {
    await persist({ blocks: blocks(1, 9), irreversible: irreversible(7) });
    expect(store.reader.readRange(3, 3).map((found) => found.height)).toEqual([3, 4, 5]);
    expect(store.reader.readRange(6, 10).map((found) => found.height)).toEqual([6, 7]);
    expect(store.reader.readRange(1, 10, 250).map((found) => found.height)).toEqual([1, 2, 3]);
  });

  test("chain, format, first height, irreversible block and vote record survive closing", async () => {
    await persist({ blocks: [block(1), block(2)], record: Buffer.from("record:7"), irreversible: irreversible(2) });
    await reopen();
    expect(store.reader.readMeta()).toEqual({
      formatVersion: 3,
      chainId: CHAIN_ID,
      firstHeight: 0,
      irreversible: irreversible(2),
      record: { verdict: "ok", bytes: Buffer.from("record:7") },
    });
  });

  test("the certificate for a height is that of the first advance at or above it", async () => {
    await persist({ blocks: blocks(1, 5), irreversible: irreversible(2) });
    await persist({ blocks: [], irreversible: irreversible(5) });
    expect(store.reader.findCertificate(1)).toEqual({
      height: 2,
      id: blockId(2),
      certificate: Buffer.from("certificate 2"),
    });
    expect(store.reader.findCertificate(3)?.height).toBe(5);
    expect(store.reader.findCertificate(6)).toBeUndefined();
    const below = { height: 7, id: blockId(7), certificate: Buffer.from("certificate 7") };
    const uncertified = { ...irreversible(8), certificate: Buffer.alloc(0), below };
    await persist({ blocks: blocks(6, 8), irreversible: uncertified });
    expect(store.reader.findCertificate(6)).toEqual(below);
    expect(store.reader.findCertificate(8)).toBeUndefined();
  });

  test("ids are found by their first digits, also by an odd number of them", async () => {
    await persist({ blocks: blocks(1, 50) });
    for (const digits of [1, 2, 9, 64]) {
      const prefix = blockId(7).slice(0, digits);
      const expected = range(0, 50).flatMap((height) => (blockId(height).startsWith(prefix) ? blockId(height) : []));
      expect(store.reader.findIdsByPrefix(prefix, 100)).toEqual(expected.sort());
    }
  });
});

describe("branches", () => {
  const fork = (height: number) => block(height, "fork", 100, 1);

  test("the blocks above a height are those of all branches, parents before children", async () => {
    const written = [...blocks(1, 30), ...range(2, 40).map(fork)];
    await persist({ blocks: written.toReversed() });
    const found = [...store.reader.readBlocksAbove(0)];
    expect(found.map((each) => each.id).sort()).toEqual(written.map((each) => each.id).sort());
    const seen = new Set([blockId(0)]);
    for (const each of found) {
      expect(seen).toContain(each.parent);
      seen.add(each.id);
    }
    expect([...store.reader.readBlocksAbove(35)].map((each) => each.id)).toEqual(
      range(36, 40).map((height) => fork(height).id),
    );
  });

  test("the blocks above a low height include irreversible ones", async () => {
    await persist({ blocks: blocks(1, 60), irreversible: irreversible(40) });
    expect([...store.reader.readBlocksAbove(20)].map((each) => each.height)).toEqual(range(21, 60));
  });

  test("an advance deletes the branches that it abandons, also above its height, and no other blocks", async () => {
    await persist({ blocks: [...blocks(1, 6), ...range(2, 6).map(fork)] });
    await persist({ blocks: [], irreversible: irreversible(4) });
    expect(range(1, 6).filter((height) => store.reader.readBlockById(blockId(height)) !== undefined)).toEqual(
      range(1, 6),
    );
    expect(range(2, 6).filter((height) => store.reader.readBlockById(fork(height).id) !== undefined)).toEqual([]);
    expect([...store.reader.readBlocksAbove(4)].map(({ height }) => height)).toEqual([5, 6]);
  });

  test("an advance to another branch, back, or to a missing block is REFUSED and stops the store", async () => {
    await persist({ blocks: [...blocks(1, 4), ...range(2, 4).map(fork)] });
    await persist({ blocks: [], irreversible: irreversible(3) });
    for (const wrong of [
      { ...irreversible(4), id: fork(4).id },
      { ...irreversible(3), id: fork(3).id },
      irreversible(2),
      irreversible(9),
    ]) {
      const failure = told.nextFailure();
      store.persist({ token: ++token, blocks: [], irreversible: wrong });
      expect(await failure).toMatchObject({ retrying: false, error: { code: "REFUSED" } });
      expect(() => store.persist({ token: ++token, blocks: [] })).toThrow(/takes no more writes/);
      await expect(store.close()).rejects.toThrow(/could not be written/);
      ({ store, told } = await openChain(dir));
      expect(store.reader.readMeta().irreversible).toEqual(irreversible(3));
      expect(store.reader.readBlockById(blockId(4))).toEqual(block(4));
    }
  });

  test("no chain is deleted as stale when a block in it is missing", async () => {
    await persist({ blocks: blocks(1, 9).filter(({ height }) => height !== 5) });
    const failure = told.nextFailure();
    store.persist({ token: ++token, blocks: [], irreversible: irreversible(9) });
    expect((await failure).error.message).toContain("ancestors end at height 6");
    await expect(store.close()).rejects.toThrow();
    ({ store, told } = await openChain(dir));
    expect([...store.reader.readBlocksAbove(0)]).toHaveLength(8);
  });

  test("a write that names the first height may jump there, as by a snapshot, and deletes the blocks below", async () => {
    await persist({ blocks: [block(1), block(2)], irreversible: irreversible(2) });
    await persist({ blocks: blocks(100, 105), irreversible: irreversible(103), firstHeight: 100 });
    expect(store.reader.readMeta()).toMatchObject({ firstHeight: 100, irreversible: { height: 103 } });
    expect(store.reader.readBlockAt(2)).toBeUndefined();
    expect(store.reader.findCertificate(1)?.height).toBe(103);
  });

  test("irreversible blocks and certificates below a height can be deleted", async () => {
    for (const height of range(1, 9)) await persist({ blocks: [block(height)], irreversible: irreversible(height) });
    await persist({ blocks: [], firstHeight: 6 });
    expect(store.reader.readMeta().firstHeight).toBe(6);
    expect(store.reader.readBlockById(blockId(5))).toBeUndefined();
    expect(store.reader.findCertificate(0)?.height).toBe(6);
    expect(store.reader.readRange(6, 10)).toHaveLength(4);
  });

  test("a block written again is kept once", async () => {
    await persist({ blocks: [block(1)] });
    await persist({ blocks: [block(1), block(1)] });
    expect([...store.reader.readBlocksAbove(0)]).toHaveLength(1);
  });
});

describe("durability and order", () => {
  test("the time of the disk is that of the writing thread, even if the event loop hears of it late", async () => {
    const clock = new Int32Array(new SharedArrayBuffer(4));
    const busy = setInterval(() => Atomics.wait(clock, 0, 0, 300), 1);
    await persist({ blocks: [block(1)] });
    clearInterval(busy);
    expect(told.diskMs).toHaveLength(1);
    expect(told.diskMs[0]).toBeLessThanOrEqual(Math.ceil(told.commits[0]!.syncMs));
  });

  test("the writer's connection is in WAL mode with synchronous=FULL", () => {
    expect(store.settings).toMatchObject({ journalMode: "wal", synchronous: 2 });
  });

  test("a thousand writes that are queued together share few transactions, and are confirmed in order", async () => {
    for (const height of range(1, 1000)) store.persist({ token: ++token, blocks: [block(height)] });
    expect(store.queuedBytes).toBeGreaterThan(100_000);
    await told.until(1000);
    expect(told.commits.reduce((sum, commit) => sum + commit.writes, 0)).toBe(1000);
    expect(told.commits.length).toBeLessThan(100);
    expect(told.tokens).toEqual(told.tokens.toSorted((a, b) => a - b));
    expect(store.queuedBytes).toBe(0);
  });

  test("another reader sees a write that can be read here", async () => {
    await persist({ blocks: [block(1)] });
    const reader = ChainReader.open(dir);
    expect(reader.readBlockById(blockId(1))).toEqual(block(1));
    reader.close();
  });

  test("a write transaction of another process delays the store, which reports that and loses nothing", async () => {
    const operator = new Database(join(dir, "chain.db"));
    operator.exec("BEGIN IMMEDIATE");
    const failure = told.nextFailure();
    const done = persist({ blocks: [block(1)] });
    expect(await failure).toMatchObject({ retrying: true, error: { code: "LOCKED" } });
    operator.exec("ROLLBACK");
    operator.close();
    await done;
    expect(store.reader.readBlockById(blockId(1))).toEqual(block(1));
  });

  test("closing a store writes everything that is queued, and leaves a single file", async () => {
    for (const height of range(1, 300)) store.persist({ token: ++token, blocks: [block(height, "main", 10_000)] });
    await store.close();
    expect(readdirSync(dir)).toEqual(["chain.db"]);
    ({ store, told } = await openChain(dir));
    expect([...store.reader.readBlocksAbove(0)]).toHaveLength(300);
  });

  test("a store refuses tokens that do not increase, wrong ids, and writes after its end", async () => {
    await persist({ blocks: [] });
    expect(() => store.persist({ token, blocks: [] })).toThrow(InvariantViolation);
    expect(() => store.persist({ token: token + 1, blocks: [{ ...block(1), id: "zz" }] })).toThrow(RangeError);
    const closed = store.close();
    expect(() => store.persist({ token: token + 1, blocks: [] })).toThrow(/takes no more writes/);
    await closed;
  });
});

describe("creation", () => {
  test("a database is never made over another", () => {
    const again = () => createChainDatabase(dir, { chainId: CHAIN_ID, record: FIRST_RECORD });
    expect(again).toThrow(expect.objectContaining({ code: "CANNOT_OPEN" }));
  });

  test("opening a directory without chain.db is CANNOT_OPEN and makes none", async () => {
    const other = join(dir, "..", "cairn-storage-missing");
    await expect(openChain(other)).rejects.toMatchObject({ code: "CANNOT_OPEN" });
    expect(existsSync(other)).toBe(false);
  });

  test("another chain's database is WRONG_FORMAT and names both chains", async () => {
    const opening = openChain(dir, "cd".repeat(32));
    await expect(opening).rejects.toMatchObject({
      code: "WRONG_FORMAT",
      message: expect.stringContaining(CHAIN_ID) as string,
    });
  });

  test("format 2, which has no journal, is read as it is and is format 3 before there is one", async () => {
    await persist({ blocks: [block(1)] });
    await store.close();
    sql("UPDATE meta SET value = 2 WHERE key = 'format'; DELETE FROM meta WHERE key = 'lastWrite'");
    const reader = ChainReader.open(dir);
    expect(reader.readMeta().formatVersion).toBe(2);
    reader.close();
    const crashed = await crashedAfter(dir, [{ blocks: [block(2)] }, { blocks: [block(3)] }]);
    const next = await openChain(crashed);
    expect(next.store.reader.readMeta().formatVersion).toBe(3);
    expect([[...next.store.reader.readBlocksAbove(0)].length, next.told.lost]).toEqual([3, []]);
    await next.store.close();
    removeDirectory(crashed);
    ({ store, told } = await openChain(dir));
  });

  test("the sqlite3 command reads it", async (context) => {
    await persist({ blocks: [block(1)] });
    await store.close();
    try {
      execFileSync("sqlite3", ["--version"]);
    } catch {
      context.skip("no sqlite3 command on this machine");
    }
    const query = "PRAGMA integrity_check; SELECT count(*) FROM blocks;";
    expect(execFileSync("sqlite3", [join(dir, "chain.db"), query], { encoding: "utf8" })).toBe("ok\n2\n");
  });
});

describe("evidence against producers", () => {
  const [byzantine, other] = ["cd".repeat(32), "ef".repeat(32)];
  const piece = (producer: string, kind: string, text: string) => ({ producer, kind, bytes: Buffer.from(text) });

  test("one piece of each producer and kind is kept, the newest, and is there after closing", async () => {
    await persist({ blocks: [], evidence: [piece(other, "twoVotes", "a"), piece(byzantine, "twoBlocks", "b")] });
    await persist({
      blocks: [block(1)],
      evidence: [piece(byzantine, "twoVotes", "c"), piece(byzantine, "twoBlocks", "d")],
    });
    await reopen();
    expect(store.reader.readEvidence()).toEqual([
      piece(byzantine, "twoBlocks", "d"),
      piece(byzantine, "twoVotes", "c"),
      piece(other, "twoVotes", "a"),
    ]);
  });

  test("a damaged piece is reported and left out", async () => {
    await persist({ blocks: [], evidence: [piece(byzantine, "twoBlocks", "a"), piece(byzantine, "twoVotes", "b")] });
    await store.close();
    sql("UPDATE evidence SET bytes = CAST('x' AS BLOB) WHERE kind = 'twoVotes'");
    ({ store, told } = await openChain(dir, CHAIN_ID));
    const damaged: string[] = [];
    expect(store.reader.readEvidence(({ message }) => damaged.push(message))).toEqual([
      piece(byzantine, "twoBlocks", "a"),
    ]);
    expect(damaged).toEqual([expect.stringContaining(`evidence (twoVotes) against producer ${byzantine}`)]);
    expect(() => store.reader.readEvidence()).toThrow(/checksum/);
  });

  test("a database without a table of evidence is read, and has one once a node has started on it", async () => {
    await store.close();
    sql("DROP TABLE evidence");
    const reader = ChainReader.open(dir);
    expect(reader.readEvidence()).toEqual([]);
    reader.close();
    ({ store, told } = await openChain(dir, CHAIN_ID));
    await persist({ blocks: [], evidence: [piece(byzantine, "twoBlocks", "a")] });
    expect(store.reader.readEvidence()).toEqual([piece(byzantine, "twoBlocks", "a")]);
  });
});
