/**
 * Entries of the transaction index: four 32-bit words each, in a Uint32Array, so that a hundred thousand of them are one
 * allocation and sorting makes no objects.
 *
 *     word 0, 1   the first eight bytes of the transaction id, as a big-endian number: high, low
 *     word 2, 3   position = height * 2^24 + index in the block: high, low
 *
 * Eight bytes of the id are enough, because the reader compares the whole id in the block. Among 10^9 ids, two share them
 * with a chance of some percent. On disk the words are little-endian, as on all CPUs that matter to Node.
 */
import { findPartitionPoint } from "../../../base/binarySearch.ts";
import type { TransactionPlace } from "../../../consensus/mempool/context.ts";

export const WORDS_PER_ENTRY = 4;
const INDEX_BITS = 24;
const ID_BYTES = 32;

if (new Uint8Array(new Uint32Array([1]).buffer)[0] !== 1) {
  throw new Error("the transaction index needs a little-endian CPU");
}

/** The first eight bytes of an id. */
export interface IdPrefix {
  readonly high: number;
  readonly low: number;
}

export function parseIdPrefix(id: string): IdPrefix {
  return { high: Number.parseInt(id.slice(0, 8), 16), low: Number.parseInt(id.slice(8, 16), 16) };
}

export function decodePosition(words: Uint32Array, entry: number): TransactionPlace {
  const high = words[entry * WORDS_PER_ENTRY + 2]!;
  const low = words[entry * WORDS_PER_ENTRY + 3]!;
  return { height: high * 256 + (low >>> INDEX_BITS), index: low & 0xff_ffff };
}

/** Transaction index entries buffered in memory, in block order, until they are written as a sorted segment. */
export class PendingEntries {
  #words = new Uint32Array(1_024 * WORDS_PER_ENTRY);
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** Adds the transactions of a block. @param ids 32 bytes each */
  addBlock(height: number, ids: Uint8Array): void {
    const added = Math.floor(ids.length / ID_BYTES);
    this.#reserve(this.#count + added);
    const view = new DataView(ids.buffer, ids.byteOffset, ids.byteLength);
    const positionHigh = Math.floor(height / 256);
    const positionLow = (height % 256) << INDEX_BITS;
    const words = this.#words;
    let at = this.#count * WORDS_PER_ENTRY;
    for (let index = 0; index < added; index++) {
      words[at++] = view.getUint32(index * ID_BYTES);
      words[at++] = view.getUint32(index * ID_BYTES + 4);
      words[at++] = positionHigh;
      words[at++] = (positionLow | index) >>> 0;
    }
    this.#count += added;
  }

  #reserve(count: number): void {
    if (count * WORDS_PER_ENTRY <= this.#words.length) return;
    const larger = new Uint32Array(Math.max(count * WORDS_PER_ENTRY, 2 * this.#words.length));
    larger.set(this.#words.subarray(0, this.#count * WORDS_PER_ENTRY));
    this.#words = larger;
  }

  find(prefix: IdPrefix, found: TransactionPlace[]): void {
    const words = this.#words;
    for (let entry = 0, at = 0; entry < this.#count; entry++, at += WORDS_PER_ENTRY) {
      if (words[at] === prefix.high && words[at + 1] === prefix.low) found.push(decodePosition(words, entry));
    }
  }

  toSorted(): Uint32Array {
    return sortEntries(this.#words.subarray(0, this.#count * WORDS_PER_ENTRY));
  }

  clear(): void {
    this.#count = 0;
  }
}

/** Returns a copy of the entries, stably sorted by id prefix. Uses a radix sort with eight passes. */
export function sortEntries(words: Uint32Array): Uint32Array {
  const count = words.length / WORDS_PER_ENTRY;
  let from = new Uint32Array(count);
  for (let entry = 0; entry < count; entry++) from[entry] = entry;
  let to = new Uint32Array(count);
  const starts = new Uint32Array(257);
  for (let pass = 0; pass < 8; pass++) {
    const word = pass < 4 ? 1 : 0;
    const shift = (pass % 4) * 8;
    starts.fill(0);
    for (let i = 0; i < count; i++) starts[((words[i * WORDS_PER_ENTRY + word]! >>> shift) & 0xff) + 1]!++;
    for (let digit = 0; digit < 256; digit++) starts[digit + 1]! += starts[digit]!;
    for (let i = 0; i < count; i++) {
      const entry = from[i]!;
      to[starts[(words[entry * WORDS_PER_ENTRY + word]! >>> shift) & 0xff]!++] = entry;
    }
    [from, to] = [to, from];
  }
  const sorted = new Uint32Array(words.length);
  for (let i = 0; i < count; i++) copyEntry(words, from[i]!, sorted, i);
  return sorted;
}

export function copyEntry(source: Uint32Array, from: number, target: Uint32Array, to: number): void {
  const a = from * WORDS_PER_ENTRY;
  const b = to * WORDS_PER_ENTRY;
  target[b] = source[a]!;
  target[b + 1] = source[a + 1]!;
  target[b + 2] = source[a + 2]!;
  target[b + 3] = source[a + 3]!;
}

/** Index of the first entry whose prefix is not below `prefix`, or the number of entries. */
export function findLowerBound(words: Uint32Array, prefix: IdPrefix): number {
  return findPartitionPoint(0, words.length / WORDS_PER_ENTRY, (entry) => {
    const at = entry * WORDS_PER_ENTRY;
    return words[at]! < prefix.high || (words[at]! === prefix.high && words[at + 1]! < prefix.low);
  });
}
