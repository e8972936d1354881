/** The journal after a crash: torn at any byte, damaged, or in reused room. */
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as fc from "fast-check";
import { beforeEach, describe, expect, test } from "vitest";
import { replayJournalIfPossible } from "../../../src/storage/chain/journalReplay.ts";
import {
  Journal,
  getJournalPath,
  type RecoveredWrites,
  readJournal,
  type JournalRef,
} from "../../../src/storage/chain/journal.ts";
import { block, CHAIN_ID, crashedAfter, makeChain, openChain, removeDirectory } from "../fixtures.ts";
import { scratchDirectory } from "../../fixtures/resources.ts";

let dir: string;
let file: string;
beforeEach(() => {
  dir = scratchDirectory();
  file = getJournalPath(dir);
});

const writeOf = (number: number, bytes = 40 + 7 * (number % 5)): Buffer => Buffer.alloc(bytes, `write ${number};`);

/** A journal whose events can be awaited. */
class Opened {
  durable = 0;
  fulls = 0;
  readonly journal: Journal;
  readonly #from: number;
  #waiting: (() => void)[] = [];

  constructor(settled = 0) {
    this.#from = settled;
    const happened = (): void => this.#waiting.splice(0).forEach((go) => go());
    this.journal = new Journal(file, CHAIN_ID, settled, {
      onDurable: (number) => {
        this.durable = number;
        happened();
      },
      onFull: () => {
        this.fulls++;
        happened();
      },
      onError: (error) => expect.unreachable(error.message),
    });
  }

  get note(): JournalRef {
    return { salt: this.journal.salt, from: this.#from };
  }

  async until(holds: () => boolean): Promise<void> {
    while (!holds()) await new Promise<void>((resolve) => this.#waiting.push(resolve));
  }
  async append(number: number, write = writeOf(number)): Promise<void> {
    this.journal.append(number, write);
    await this.until(() => this.durable >= number);
  }
}

/** Reads the journal without most of its preallocated zeros, for tests that write hundreds of copies. */
function readUsedPart(): Buffer {
  const bytes = readFileSync(file);
  const kept = 32 * 1024;
  expect(bytes.subarray(kept).some((byte) => byte !== 0)).toBe(false);
  return bytes.subarray(0, kept);
}

/** Reads a journal with these bytes, when chain.db notes a journal with this salt. */
function found(bytes: Buffer, salt: Buffer, settled = 0): Pick<RecoveredWrites, "writes" | "lost"> {
  const at = join(dir, "found");
  writeFileSync(at, bytes);
  const { writes, lost } = readJournal(at, CHAIN_ID, settled, { salt, from: 0 });
  return { writes, lost };
}

describe("a journal after a crash", () => {
  const LAST = 6;
  let whole: Buffer;
  /** Positions of the last byte of each write, by number. */
  let ends: number[];
  const salt = (): Buffer => whole.subarray(0, 16);

  beforeEach(async () => {
    const opened = new Opened();
    for (let number = 1; number <= LAST; number++) await opened.append(number);
    whole = readUsedPart();
    ends = Array.from({ length: LAST + 1 }, (_, number) =>
      number === 0 ? 0 : whole.indexOf(writeOf(number)) + writeOf(number).length,
    );
  });

  test("all writes that chain.db lacks are read in order", () => {
    for (let settled = 0; settled <= LAST; settled++) {
      const { writes, lost } = found(whole, salt(), settled);
      expect(writes).toEqual(Array.from({ length: LAST - settled }, (_, i) => writeOf(settled + i + 1)));
      expect(lost).toBeUndefined();
    }
  });

  test("a torn last write is dropped without an alarm, whatever is in its place", () => {
    const before = ends[LAST - 1] as number;
    const end = ends[LAST] as number;
    for (let cut = before; cut <= end; cut++) {
      for (const torn of [
        whole.subarray(0, cut),
        Buffer.from(whole).fill(0, cut),
        Buffer.from(whole).fill(0xa5, cut),
      ]) {
        const { writes, lost } = found(torn, salt());
        expect([writes.length, lost]).toEqual([cut === end ? LAST : LAST - 1, undefined]);
      }
    }
  });

  test("a damaged record in the middle is reported as lost, and no later one is taken", () => {
    for (let number = 1; number < LAST; number++) {
      const rotten = Buffer.from(whole);
      const at = (ends[number] as number) - 3;
      rotten[at] = (rotten[at] as number) ^ 1;
      const { writes, lost } = found(rotten, salt());
      expect([writes.length, lost]).toEqual([number - 1, number]);
    }
  });

  test("a flipped bit before the last write never loses a write silently", () => {
    for (let at = 0; at < (ends[LAST - 1] as number); at++) {
      const rotten = Buffer.from(whole);
      rotten[at] = (rotten[at] as number) ^ 1;
      const { writes, lost } = found(rotten, salt());
      expect(lost ?? writes.length, `byte ${at}`).toBe(lost === undefined ? LAST : writes.length + 1);
    }
  });

  test("a journal of another chain has no writes for this one", () => {
    writeFileSync(file, whole);
    expect(readJournal(file, "cd".repeat(32), 0)).toMatchObject({ writes: [], lost: undefined });
  });

  test("a chain.db that is older than the journal is not taken for a complete one", () => {
    const later = Buffer.from(whole).fill(0, 16, ends[2]);
    expect(found(later, salt(), 0)).toEqual({ writes: [], lost: 1 });
    expect(found(later, salt(), 2).writes).toHaveLength(LAST - 2);
  });
});

test("bytes in a write that look like a journal are not read as one", async () => {
  const foreign = new Opened();
  await foreign.append(1, Buffer.from("foreign"));
  await foreign.append(2, Buffer.from("foreign"));
  const bytes = readFileSync(file).subarray(0, 400);
  const opened = new Opened();
  await opened.append(1, bytes);
  const torn = readFileSync(file);
  torn[40] = (torn[40] as number) ^ 1;
  expect(found(torn, opened.journal.salt)).toEqual({ writes: [], lost: undefined });
});

test("the room of a journal is used again, also under constant load, and its size is bounded", async () => {
  const opened = new Opened();
  const mib = Buffer.alloc(1024 * 1024, 1);
  let number = 0;
  for (let i = 0; i < 40; i++) {
    opened.journal.append(++number, mib);
    await opened.until(() => opened.durable === number || opened.fulls > 0);
    if (opened.fulls === 0) continue;
    expect(opened.durable).toBe(number - 1);
    opened.fulls = 0;
    opened.journal.releaseUpTo(opened.durable);
    await opened.until(() => opened.durable === number);
  }
  expect(statSync(file).size).toBeLessThanOrEqual(17 * 1024 * 1024);
  expect(readJournal(file, CHAIN_ID, number - 1, opened.note).writes).toHaveLength(1);
});

test("whenever the process dies, the journal has exactly the durable writes that chain.db lacks", async () => {
  const step = fc.record({ appends: fc.integer({ min: 0, max: 4 }), bytes: fc.nat(300), settles: fc.boolean() });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 12 }), async (steps) => {
      const opened = new Opened();
      let number = 0;
      let settled = 0;
      for (const { appends, bytes, settles } of steps) {
        for (let i = 0; i < appends; i++) opened.journal.append(++number, writeOf(number, bytes));
        await opened.until(() => opened.durable === number);
        if (settles) opened.journal.releaseUpTo((settled = number - (number > settled ? bytes % 2 : 0)));
        const { writes, lost } = readJournal(file, CHAIN_ID, settled, opened.note);
        expect([writes.length, lost]).toEqual([number - settled, undefined]);
      }
      opened.journal.close(true);
    }),
    { numRuns: 40 },
  );
});

test("a power loss that keeps only some sectors of a write loses no confirmed write", async () => {
  const SECTOR = 512;
  const opened = new Opened();
  let number = 0;
  for (const settled of [0, 7]) {
    if (settled > 0) opened.journal.releaseUpTo(settled); // its room is used again
    while (number < settled + 3) await opened.append(++number, writeOf(number, 700));
    const before = readUsedPart();
    // The first leaves at once, the others together when it is on the disk: they are what is being written.
    const durable = number + 1;
    for (let i = 0; i < 4; i++) opened.journal.append(++number, writeOf(number, 900));
    await opened.until(() => opened.durable === number);
    const after = readUsedPart();
    after.copy(before, 0, 0, after.indexOf(writeOf(durable, 900)) + 900);
    const sectors = Math.ceil(8_000 / SECTOR);
    await fc.assert(
      fc.property(fc.array(fc.boolean(), { minLength: sectors, maxLength: sectors }), (kept) => {
        const torn = Buffer.from(before);
        for (const [sector, isKept] of kept.entries()) {
          if (isKept) after.copy(torn, sector * SECTOR, sector * SECTOR, (sector + 1) * SECTOR);
        }
        const { writes, lost } = found(torn, opened.journal.salt, settled);
        expect(lost).toBeUndefined();
        expect(writes.length).toBeGreaterThanOrEqual(durable - settled);
        for (const [i, write] of writes.entries()) {
          const at = settled + i + 1;
          expect(write).toEqual(writeOf(at, at < durable ? 700 : 900));
        }
      }),
      { numRuns: 200 },
    );
  }
});

test("a torn write in reused room raises no alarm, because the newest record before it stays", async () => {
  const opened = new Opened();
  for (let number = 1; number <= 4; number++) await opened.append(number, writeOf(number, 3_000));
  for (let number = 5; number <= 9; number++) {
    opened.journal.releaseUpTo(number - 1);
    const before = readUsedPart();
    await opened.append(number);
    const after = readUsedPart();
    const begin = after.findIndex((byte, at) => byte !== before[at]);
    for (let cut = begin + 1; cut < after.indexOf(writeOf(number)) + 20; cut++) {
      const torn = Buffer.concat([after.subarray(0, cut), before.subarray(cut)]);
      expect(found(torn, opened.journal.salt, number - 1)).toEqual({ writes: [], lost: undefined });
    }
  }
});

test("a write that is longer than the journal's room is whole after a crash", async () => {
  const opened = new Opened();
  const large = writeOf(1, 17 * 1024 * 1024);
  await opened.append(1, large);
  expect(readJournal(file, CHAIN_ID, 0, opened.note).writes[0]?.equals(large)).toBe(true);
  opened.journal.append(2, writeOf(2));
  await opened.until(() => opened.fulls === 1);
  opened.journal.releaseUpTo(1);
  await opened.until(() => opened.durable === 2);
  expect(readJournal(file, CHAIN_ID, 1, opened.note)).toMatchObject({ writes: [writeOf(2)], lost: undefined });
});

test("a deleted journal that a power loss brings back changes nothing", async () => {
  const chain = makeChain();
  const copy = await crashedAfter(chain, [{ blocks: [block(1)], record: Buffer.from("record:1") }]);
  const journal = readFileSync(getJournalPath(copy));
  const { store } = await openChain(copy);
  store.persist({ token: 1, blocks: [], record: Buffer.from("record:2") });
  await store.close();
  writeFileSync(getJournalPath(copy), journal);
  const next = await openChain(copy);
  expect(next.store.reader.readMeta().record).toEqual({ verdict: "ok", bytes: Buffer.from("record:2") });
  expect(next.told.lost).toEqual([]);
  await next.store.close();
  for (const made of [chain, copy]) removeDirectory(made);
});

test("a node that has lost a confirmed write has no vote record, and reports that", async () => {
  const chain = makeChain();
  const writes = [1, 2, 3].map((height) => ({ blocks: [block(height)], record: Buffer.from(`record:${height}`) }));
  const copy = await crashedAfter(chain, writes);
  const journal = readFileSync(getJournalPath(copy));
  const at = journal.indexOf("record:2");
  journal[at] = 0;
  writeFileSync(getJournalPath(copy), journal);
  // Who only looks leaves it as it is.
  replayJournalIfPossible(copy);
  expect(existsSync(getJournalPath(copy))).toBe(true);
  const reopened = await openChain(copy);
  expect(reopened.told.lost).toEqual([getJournalPath(copy)]);
  expect(reopened.store.reader.readMeta().record.verdict).toBe("missing");
  expect([...reopened.store.reader.readBlocksAbove(0)]).toHaveLength(1);
  await reopened.store.close();
  removeDirectory(copy);
  removeDirectory(chain);
});

test("a gap in the numbers, or a chain.db that is ahead or goes back, violates an invariant", async () => {
  const opened = new Opened(4);
  await opened.append(5);
  expect(() => opened.journal.append(7, writeOf(7))).toThrow("consecutive numbers");
  expect(() => opened.journal.releaseUpTo(6)).toThrow("the journal before chain.db");
  expect(() => opened.journal.releaseUpTo(3)).toThrow("never goes back");
  opened.journal.close(true);
});
