/**
 * Replay protection: the ids of all transactions in the recent blocks of the current branch. A transaction with a known
 * id may not be included again.
 *
 * There may be millions of ids, so they are stored outside the JavaScript heap, at about 40 bytes each: a ring buffer
 * of 32-byte ids in chain order, and a hash table into it (open addressing, linear probing, at most half full).
 *
 * Senders can choose transactions whose ids collide in some leading bits. So the table slot depends on 64 bits of the
 * id, mixed with a secret seed. The seed never affects the result of a lookup.
 */
import { invariant } from "../../base/invariant.ts";
import { findPartitionPoint } from "../../base/binarySearch.ts";

const ID_BYTES = 32;
const NO_IDS = new Uint8Array(0);
const MIN_CAPACITY = 1024;
/** Maximum number of ids (2 GiB). A larger ring index would leave no bits for the hash in a table entry. */
const MAX_CAPACITY = 2 ** 26;
/** The ring shrinks to a quarter when less than this share of it is used. So growing and shrinking cannot alternate. */
const SHRINK_THRESHOLD = 1 / 8;

export interface WindowBlock {
  readonly height: number;
  /**
   * Time from which the block's ids age, ms: the header time plus the window extension (`keptLongerMs`) of its
   * configuration.
   */
  readonly time: number;
  /** Transaction ids in the order of the block, 32 bytes each. */
  readonly ids: Uint8Array;
}

/** Place of a transaction in the chain: height of its block, and index in the block. */
export interface WindowPosition {
  readonly height: number;
  readonly index: number;
}

interface BlockEntry {
  readonly height: number;
  readonly time: number;
  /** Number of ids in all blocks before this one: the sequence number of its first id. */
  readonly start: number;
}

/** Thrown by {@link DuplicateWindow.push} for a block with a duplicate. The window is unchanged then. */
export class DuplicateIdError extends Error {
  override readonly name = "DuplicateIdError";
  readonly code = "DUPLICATE_ID";
  /** Index in the pushed block of the first transaction that is a duplicate. */
  readonly index: number;
  constructor(index: number) {
    super(`transaction ${index} of the block is in the window or earlier in the block`);
    this.index = index;
  }
}

export class DuplicateWindow {
  readonly #seedLow: number;
  readonly #seedHigh: number;
  /** Blocks, oldest first. Those before `#firstBlock` have expired and are removed from time to time. */
  #blocks: BlockEntry[] = [];
  #firstBlock = 0;
  /** Sequence numbers of the oldest id in the window, and of the next id to come. */
  #firstSequence = 0;
  #next = 0;
  /** Ring index of the oldest id. Newer ids follow it and wrap around. */
  #firstRingIndex = 0;

  #ring = new Uint8Array(MIN_CAPACITY * ID_BYTES);
  /**
   * The hash table. 0 is an empty slot. Otherwise the bits of `#mask` hold a ring index plus 1, and the higher bits
   * come from the id's hash.
   */
  #slots = new Uint32Array(2 * MIN_CAPACITY);
  /** Number of slots - 1, which also masks the ring index in an entry. The ring holds (mask + 1) / 2 ids. */
  #mask = 2 * MIN_CAPACITY - 1;

  /** @param seed a random safe integer that stays secret */
  constructor(seed: number) {
    this.#seedLow = seed | 0;
    this.#seedHigh = Math.floor(seed / 2 ** 32) | 0;
  }

  /** Number of ids in the window. */
  get size(): number {
    return this.#next - this.#firstSequence;
  }

  /** Number of blocks in the window, including empty ones. */
  get blockCount(): number {
    return this.#blocks.length - this.#firstBlock;
  }

  /** Height of the oldest block; undefined for an empty window. */
  get firstHeight(): number | undefined {
    return this.#blocks[this.#firstBlock]?.height;
  }

  /** Memory outside the heap, in bytes. */
  get bytes(): number {
    return this.#ring.byteLength + this.#slots.byteLength;
  }

  /** Length of the longest run of used slots in the table, which is the most probes that a search takes. */
  get longestRun(): number {
    let longest = 0;
    let run = 0;
    for (const entry of this.#slots) longest = Math.max(longest, (run = entry === 0 ? 0 : run + 1));
    return longest;
  }

  /**
   * Adds a block at the head.
   *
   * @throws DuplicateIdError when an id is in the window already or twice in the block. The window is unchanged then.
   * @throws RangeError when height or time do not follow the newest block, or `ids` is not n x 32 bytes: a bug.
   */
  push(block: WindowBlock): void {
    const duplicate = this.tryPush(block);
    if (duplicate !== undefined) throw new DuplicateIdError(duplicate);
  }

  /** Adds a block like {@link push}, but returns the index of the first duplicate. The window is unchanged then. */
  tryPush({ height, time, ids }: WindowBlock): number | undefined {
    this.#assertNextBlock(height, time, ids);
    const count = ids.length / ID_BYTES;
    const start = this.#next;
    this.#reserve(this.size + count);
    this.#copyIdsIntoRing(ids);
    for (let i = 0; i < count; i++) {
      if (!this.#addToTable(this.#toRingIndex(this.#next))) {
        this.#removeIdsFrom(start);
        return i;
      }
      this.#next++;
    }
    this.#blocks.push({ height, time, start });
    return undefined;
  }

  /** Starts a block at the head; {@link add} adds its ids. Throws a RangeError like {@link push}. */
  beginBlock(height: number, time: number): void {
    this.#assertNextBlock(height, time, NO_IDS);
    this.#blocks.push({ height, time, start: this.#next });
  }

  /** Adds the id `ids[offset, offset + 32)` to the newest block. Returns false if the window contains it already. */
  add(ids: Uint8Array, offset: number): boolean {
    if (this.blockCount === 0) throw new RangeError("the duplicate window has no block");
    if (offset < 0 || offset + ID_BYTES > ids.length) throw new RangeError(`no id at ${offset} of ${ids.length} bytes`);
    this.#reserve(this.size + 1);
    const place = this.#toRingIndex(this.#next);
    const at = place * ID_BYTES;
    for (let i = 0; i < ID_BYTES; i++) this.#ring[at + i] = ids[offset + i] as number;
    if (!this.#addToTable(place)) return false;
    this.#next++;
    return true;
  }

  /** Removes the newest block and returns its ids in order. Throws for an empty window. */
  pop(): { readonly height: number; readonly ids: Uint8Array } {
    if (this.blockCount === 0) throw new RangeError("the duplicate window is empty");
    const { height, start } = this.#blocks.pop() as BlockEntry;
    const ids = new Uint8Array((this.#next - start) * ID_BYTES);
    this.#copyIdsFromRing(start, ids);
    this.#removeIdsFrom(start);
    return { height, ids };
  }

  /**
   * Block and index of the transaction with the id `ids[offset, offset + 32)`; undefined if it is not in the window.
   */
  find(ids: Uint8Array, offset: number): WindowPosition | undefined {
    const place = this.#findRingIndex(ids, offset, this.#hash(ids, offset));
    if (place < 0) return undefined;
    const sequence = this.#firstSequence + ((place - this.#firstRingIndex) & (this.#capacity - 1));
    const { height, start } = this.#findBlock(sequence);
    return { height, index: sequence - start };
  }

  has(ids: Uint8Array, offset: number): boolean {
    return this.#findRingIndex(ids, offset, this.#hash(ids, offset)) >= 0;
  }

  /** Number of transactions in blocks whose time is `time` or later. */
  countSince(time: number): number {
    const blocks = this.#blocks;
    const first = findPartitionPoint(this.#firstBlock, blocks.length, (i) => blocks[i]!.time < time);
    return this.#next - (blocks[first]?.start ?? this.#next);
  }

  /**
   * Drops the oldest blocks, as long as their time is below `time` and their height at most `maxHeight`. Higher
   * blocks may still be undone.
   */
  expireBelow(time: number, maxHeight: number): void {
    let first = this.#firstBlock;
    while (first < this.#blocks.length) {
      const block = this.#blocks[first] as BlockEntry;
      if (block.time >= time || block.height > maxHeight) break;
      first++;
    }
    if (first === this.#firstBlock) return;
    this.#firstBlock = first;
    this.#removeIdsBelow(this.#blocks[first]?.start ?? this.#next);
    if (this.#firstBlock > 1024 && 2 * this.#firstBlock > this.#blocks.length) {
      this.#blocks = this.#blocks.slice(this.#firstBlock);
      this.#firstBlock = 0;
    }
    if (this.#capacity > MIN_CAPACITY && this.size < this.#capacity * SHRINK_THRESHOLD) {
      this.#resize(Math.max(MIN_CAPACITY, this.#capacity / 4));
    }
  }

  get #capacity(): number {
    return (this.#mask + 1) / 2;
  }

  #assertNextBlock(height: number, time: number, ids: Uint8Array): void {
    if (ids.length % ID_BYTES !== 0) throw new RangeError(`${ids.length} bytes are not a list of ids`);
    if (this.blockCount === 0) return;
    const newest = this.#blocks.at(-1) as BlockEntry;
    if (height !== newest.height + 1 || !(time > newest.time)) {
      throw new RangeError(`block ${height} at ${time} does not follow block ${newest.height} at ${newest.time}`);
    }
  }

  /**
   * Block that contains the id with this sequence number. An empty block has the same `start` as the next one, so the
   * last match counts.
   */
  #findBlock(sequence: number): BlockEntry {
    const blocks = this.#blocks;
    const after = findPartitionPoint(this.#firstBlock + 1, blocks.length, (i) => blocks[i]!.start <= sequence);
    return blocks[after - 1] as BlockEntry;
  }

  #toRingIndex(sequence: number): number {
    return (this.#firstRingIndex + (sequence - this.#firstSequence)) & (this.#capacity - 1);
  }

  /** Hash of 32 bits over the first 8 bytes of the id and the seed. */
  #hash(bytes: Uint8Array, at: number): number {
    const low =
      (bytes[at] as number) |
      ((bytes[at + 1] as number) << 8) |
      ((bytes[at + 2] as number) << 16) |
      ((bytes[at + 3] as number) << 24);
    const high =
      (bytes[at + 4] as number) |
      ((bytes[at + 5] as number) << 8) |
      ((bytes[at + 6] as number) << 16) |
      ((bytes[at + 7] as number) << 24);
    // Two rounds and the finalizer of MurmurHash3. The seed is mixed into each round, because a single XOR would not
    // change which ids collide.
    let hash = Math.imul(low ^ this.#seedLow, 0x85ebca6b);
    hash = Math.imul(hash ^ (hash >>> 15) ^ high ^ this.#seedHigh, 0xc2b2ae35);
    hash = Math.imul(hash ^ (hash >>> 13) ^ this.#seedLow, 0x27d4eb2f);
    return hash ^ (hash >>> 16);
  }

  /** Finds the ring index of an id; -1 if it is absent. */
  #findRingIndex(ids: Uint8Array, offset: number, hash: number): number {
    const slots = this.#slots;
    const mask = this.#mask;
    for (let slot = hash & mask; ; slot = (slot + 1) & mask) {
      const entry = slots[slot] as number;
      if (entry === 0) return -1;
      // The hash bits in the entry rule out most other ids without reading the ring, which would be a cache miss.
      if (((entry ^ hash) & ~mask) === 0 && this.#isIdAt((entry & mask) - 1, ids, offset)) return (entry & mask) - 1;
    }
  }

  #isIdAt(place: number, ids: Uint8Array, offset: number): boolean {
    const ring = this.#ring;
    const at = place * ID_BYTES;
    for (let i = 0; i < ID_BYTES; i++) if (ring[at + i] !== ids[offset + i]) return false;
    return true;
  }

  /** Adds the id at this ring index to the hash table. Returns false if an equal id is in the table. */
  #addToTable(place: number): boolean {
    const slots = this.#slots;
    const mask = this.#mask;
    const ring = this.#ring;
    const hash = this.#hash(ring, place * ID_BYTES);
    let slot = hash & mask;
    for (let entry; (entry = slots[slot] as number) !== 0; slot = (slot + 1) & mask) {
      if (((entry ^ hash) & ~mask) === 0 && this.#isIdAt((entry & mask) - 1, ring, place * ID_BYTES)) return false;
    }
    slots[slot] = (hash & ~mask) | (place + 1);
    return true;
  }

  #removeIdsFrom(start: number): void {
    while (this.#next > start) {
      this.#removeFromTable(this.#toRingIndex(this.#next - 1));
      this.#next--;
    }
  }

  #removeIdsBelow(end: number): void {
    while (this.#firstSequence < end) {
      this.#removeFromTable(this.#firstRingIndex);
      this.#firstSequence++;
      this.#firstRingIndex = (this.#firstRingIndex + 1) & (this.#capacity - 1);
    }
  }

  /**
   * Removes the id at this ring index from the hash table. Later entries shift back, so that no tombstones are needed.
   */
  #removeFromTable(place: number): void {
    const slots = this.#slots;
    const mask = this.#mask;
    let gap = this.#hash(this.#ring, place * ID_BYTES) & mask;
    while (((slots[gap] as number) & mask) !== place + 1) gap = (gap + 1) & mask;
    for (let slot = (gap + 1) & mask; slots[slot] !== 0; slot = (slot + 1) & mask) {
      const entry = slots[slot] as number;
      const home = this.#hash(this.#ring, ((entry & mask) - 1) * ID_BYTES) & mask;
      // An entry may move to the gap only if the gap is not before its home slot. The table is circular.
      if (((slot - home) & mask) >= ((slot - gap) & mask)) {
        slots[gap] = entry;
        gap = slot;
      }
    }
    slots[gap] = 0;
  }

  /** Copies ids into the ring after the newest id. */
  #copyIdsIntoRing(ids: Uint8Array): void {
    invariant(this.size + ids.length / ID_BYTES <= this.#capacity, "new ids overwrite none in the ring");
    const at = this.#toRingIndex(this.#next) * ID_BYTES;
    const untilWrap = Math.min(ids.length, this.#ring.length - at);
    this.#ring.set(ids.subarray(0, untilWrap), at);
    this.#ring.set(ids.subarray(untilWrap), 0);
  }

  /** Copies the ids from sequence number `start` to the newest one into `out`. */
  #copyIdsFromRing(start: number, out: Uint8Array): void {
    const at = this.#toRingIndex(start) * ID_BYTES;
    const length = (this.#next - start) * ID_BYTES;
    const untilWrap = Math.min(length, this.#ring.length - at);
    out.set(this.#ring.subarray(at, at + untilWrap), 0);
    out.set(this.#ring.subarray(0, length - untilWrap), untilWrap);
  }

  #reserve(count: number): void {
    let capacity = this.#capacity;
    while (capacity < count) capacity *= 2;
    if (capacity > MAX_CAPACITY) throw new RangeError(`${count} ids are more than a duplicate window holds`);
    if (capacity > this.#capacity) this.#resize(capacity);
  }

  /** Moves all ids to a ring and a hash table of another size. Takes about 30 ns per id. */
  #resize(capacity: number): void {
    const ring = new Uint8Array(capacity * ID_BYTES);
    this.#copyIdsFromRing(this.#firstSequence, ring);
    this.#ring = ring;
    this.#firstRingIndex = 0;
    this.#mask = 2 * capacity - 1;
    this.#slots = new Uint32Array(2 * capacity);
    for (let place = 0; place < this.size; place++) this.#addToTable(place);
  }
}
