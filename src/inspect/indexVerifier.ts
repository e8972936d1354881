/**
 * Compares index.db with the chain. The index is sorted by id and the chain by height, and neither fits in memory, so
 * their order-independent 64-bit checksums are compared. Entries are checked one by one only if the checksums differ.
 */
import { toHex } from "../../base/bytes.ts";
import { decodePosition, WORDS_PER_ENTRY } from "../storage/derived/indexEntries.ts";
import type { IndexPage, IndexReader } from "../storage/derived/indexReader.ts";
import { FaultFound, type FaultKind, type FaultLocation } from "./verificationReport.ts";

/** Finds the ids of the transactions of the irreversible block at a height, 32 bytes each. */
export type TransactionIdLookup = (height: number) => Uint8Array | undefined;

/** Number of blocks whose transaction ids are cached while locating a mismatch. */
const ID_CACHE_BLOCKS = 4_096;

/** An order-independent checksum of index entries. */
class EntryChecksum {
  count = 0;
  #low = 0;
  #high = 0;

  add(idHigh: number, idLow: number, positionHigh: number, positionLow: number): void {
    this.count++;
    const first = mixHash(mixHash(mixHash(mixHash(0x2545f491, idHigh), idLow), positionHigh), positionLow);
    this.#low = (this.#low + first) >>> 0;
    this.#high = (this.#high + mixHash(mixHash(first ^ 0x5bd1e995, idLow), positionLow ^ idHigh)) >>> 0;
  }

  equals(other: EntryChecksum): boolean {
    return this.count === other.count && this.#low === other.#low && this.#high === other.#high;
  }
}

function mixHash(hash: number, word: number): number {
  let h = Math.imul(hash ^ word, 0x85ebca6b);
  h = Math.imul(h ^ (h >>> 15), 0xc2b2ae35);
  return h ^ (h >>> 13);
}

export class IndexVerifier {
  readonly #reader: IndexReader;
  readonly #stored = new EntryChecksum();
  readonly #chain = new EntryChecksum();
  /** Height up to which the index claims to contain every transaction. */
  readonly height: number;
  /** Height of the first indexed block. During the backfill, the index can lag behind the blocks. */
  readonly from: number;

  /** Reads all entries. Throws StorageError and FaultFound. */
  constructor(reader: IndexReader) {
    this.#reader = reader;
    const segments = new Map<number, { found: number; entries: number }>();
    const range = reader.scan((page) => {
      checkIndexPage(page, reader.file);
      const { words } = page;
      for (let at = 0; at < words.length; at += WORDS_PER_ENTRY) {
        this.#stored.add(words[at]!, words[at + 1]!, words[at + 2]!, words[at + 3]!);
      }
      const segment = segments.getOrInsert(page.segment, { found: 0, entries: page.entries });
      segment.found += words.length / WORDS_PER_ENTRY;
    });
    this.height = range.to;
    this.from = range.from;
    for (const [segment, { found, entries }] of segments) {
      if (found === entries) continue;
      const detail = `segment ${segment} has another number of entries than its row says`;
      throw new FaultFound("index", detail, { file: reader.file, expected: `${entries}`, found: `${found}` });
    }
  }

  get entries(): number {
    return this.#stored.count;
  }

  /** Adds the transactions of a block. All blocks up to {@link height} have to be added. */
  addBlock(height: number, ids: Uint8Array): void {
    if (height < this.from || height > this.height) return;
    const view = new DataView(ids.buffer, ids.byteOffset, ids.byteLength);
    const high = Math.floor(height / 256);
    const low = (height % 256) << 24;
    for (let index = 0; index < ids.length / 32; index++) {
      this.#chain.add(view.getUint32(32 * index), view.getUint32(32 * index + 4), high, (low | index) >>> 0);
    }
  }

  /** Compares the index with the blocks that were added. Throws FaultFound and StorageError. */
  compare(idsAt: TransactionIdLookup): void {
    if (this.#stored.equals(this.#chain)) return;
    const recent = new Map<number, Uint8Array | undefined>();
    const cached = (height: number): Uint8Array | undefined => {
      if (recent.has(height)) return recent.get(height);
      if (recent.size >= ID_CACHE_BLOCKS) recent.clear();
      const ids = height <= this.height ? idsAt(height) : undefined;
      recent.set(height, ids);
      return ids;
    };
    this.#reader.scan((page) => this.#checkEntries(page, cached));
    this.#checkNoMissingTransactions(idsAt);
    throw this.#createFault("index", "its entries are not those of the chain", {
      expected: `${this.#chain.count} entries`,
      found: `${this.#stored.count} entries, some of them more than once`,
    });
  }

  #checkEntries({ segment, page, words }: IndexPage, idsAt: TransactionIdLookup): void {
    for (let entry = 0; entry * WORDS_PER_ENTRY < words.length; entry++) {
      const { height, index } = decodePosition(words, entry);
      const ids = idsAt(height);
      const found = formatIdPrefix(words[entry * WORDS_PER_ENTRY]!, words[entry * WORDS_PER_ENTRY + 1]!);
      const expected = ids && toHex(ids.subarray(32 * index, 32 * index + 8));
      if (expected === found) continue;
      const where = `segment ${segment}, page ${page}, entry ${entry}`;
      const none = expected === undefined || expected === "";
      const detail = none ? `${where} names a place that has no transaction` : `${where} is for another transaction`;
      throw this.#createFault("index entry", detail, {
        height,
        index,
        ...(none ? {} : { expected: `id ${expected}...` }),
        found: `id ${found}...`,
      });
    }
  }

  #checkNoMissingTransactions(idsAt: TransactionIdLookup): void {
    for (let height = this.from; height <= this.height; height++) {
      const ids = idsAt(height) ?? new Uint8Array(0);
      for (let index = 0; index < ids.length / 32; index++) {
        const id = toHex(ids.subarray(32 * index, 32 * index + 32));
        const places = this.#reader.lookup(id);
        if (places.some((place) => place.height === height && place.index === index)) continue;
        throw this.#createFault("index entry", `transaction ${id} is not in the index`, { height, index });
      }
    }
  }

  #createFault(kind: FaultKind, detail: string, place: FaultLocation): FaultFound {
    return new FaultFound(kind, detail, { file: this.#reader.file, ...place });
  }
}

/** Checks that an index page is sorted, and that its first word equals its fence (the page's lookup key). */
function checkIndexPage({ segment, page, fence, words }: IndexPage, file: string): void {
  const where = `segment ${segment}, page ${page}`;
  const fail = (detail: string, values: FaultLocation = {}): never => {
    throw new FaultFound("index", detail, { file, ...values });
  };
  if (words.length === 0 || words.length % WORDS_PER_ENTRY !== 0) fail(`${where} has no whole number of entries`);
  if (words[0] !== fence) {
    const [expected, found] = [words[0]!, fence].map((word) => word.toString(16).padStart(8, "0")) as [string, string];
    fail(`${where}: the fence is not the page's first word`, { expected, found });
  }
  for (let at = WORDS_PER_ENTRY; at < words.length; at += WORDS_PER_ENTRY) {
    const isSorted =
      words[at - WORDS_PER_ENTRY]! < words[at]! ||
      (words[at - WORDS_PER_ENTRY] === words[at] && words[at - WORDS_PER_ENTRY + 1]! <= words[at + 1]!);
    if (!isSorted) fail(`${where}: entry ${at / WORDS_PER_ENTRY} is not in order`);
  }
}

function formatIdPrefix(high: number, low: number): string {
  return [high, low].map((word) => word.toString(16).padStart(8, "0")).join("");
}
