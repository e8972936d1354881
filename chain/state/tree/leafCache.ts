/**
 * Caches the leaves of the state tree (`stateTree.ts`), each a run of adjacent entries. The tree stores only their
 * hashes. An evicted leaf is read from the state again when needed, and checked against its hash, which detects damage
 * to the state database.
 */
import { NodeFault } from "../../nodeFault.ts";
import { type BinaryBuffer, EMPTY_BYTES, makeBinaryBuffer } from "../../../base/bytes.ts";
import { HASH_BYTES, sha256Binary } from "../../../base/hash.ts";
import type { StateView } from "../../execution/application.ts";
import { formatRebuildAdvice } from "../rebuildAdvice.ts";
import { HASH_PREFIX, TREE_WIDTH } from "./stateProofTree.ts";

/** Default memory limit of the leaf cache, which is enough for two million entries with short keys. */
const BYTES_MAX = 128 * 1024 * 1024;
/**
 * Cache memory allowed per state entry: three times what an entry with a short key needs, because a leaf that grows is
 * moved and leaves unused space. A small state always gets `SMALL_CACHE_BYTES`.
 */
const ENTRY_BYTES = 180;
const SMALL_CACHE_BYTES = 16 * 1024 * 1024;
const CHUNK_BYTES_MIN = 4 * 1024;
const CHUNK_BYTES_MAX = 1024 * 1024;
/**
 * Maximum number of leaves per chunk, and the range of chunk numbers. Together they keep a leaf's handle a small
 * integer for V8.
 */
const CHUNK_LEAVES = 1 << 14;
const CHUNK_NUMBERS = 1 << 16;

/** The state database could not be read. */
export class StateReadError extends NodeFault {
  override readonly name = "StateReadError";
}

export function makeDamageError(): StateReadError {
  return new StateReadError(`state.db is damaged, its entries are not those of the chain: ${formatRebuildAdvice()}`);
}

/** Reads the state that the tree covers. */
export type ReadRange = StateView["range"];

/**
 * Layout of a leaf in a chunk: entry count (1 byte), the count already included in its ancestors' sizes (1 byte), the
 * leaf's hash, the hash input (a prefix, then the entries' hashes), and the keys, each after a 4-byte length.
 */
const COUNTED_OFFSET = 1;
const LEAF_HASH_OFFSET = 2;
const HASH_INPUT_OFFSET = LEAF_HASH_OFFSET + HASH_BYTES;
const ENTRY_HASHES_OFFSET = HASH_INPUT_OFFSET + 1;
/** Size of a key's length field. Keys of applications can exceed 64 KiB. */
const LENGTH_BYTES = 4;

/** A buffer of leaves outside the JavaScript heap. */
interface Chunk {
  readonly bytes: BinaryBuffer;
  /** Offsets of the leaves in `bytes`. */
  readonly starts: number[];
  end: number;
}

/** Entries of a leaf, in the order of their keys. */
export interface LeafEntries {
  readonly keys: string[];
  readonly hashes: string[];
}

/** The handle of a leaf that is not in memory. */
export const UNLOADED_LEAF = -1;

/** A cache of the state tree's leaves. A leaf's handle (`place`) can be reused, so {@link find} compares the hash. */
export class LeafCache {
  readonly #bytesMax: number;
  readonly #measureRoom: () => number;
  /** Memory beyond `#bytesMax`, which misses have earned while the process had room. */
  #borrowedBytes = 0;
  /** Whether a leaf has been read from the state since `#borrowedBytes` was last adjusted. */
  #hasMissed = false;
  /** Memory limit of the cache for the present size of the state. */
  #limitBytes: number;
  /** The chunks of the cache, oldest first. */
  readonly #chunks: Chunk[] = [];
  /** Number of the first chunk. */
  #firstChunkNumber = 0;
  #bytes = 0;
  /** Number of buffers (chunks) evicted from the cache so far. */
  drops = 0;
  /** The highest branch id assigned so far in the trees that share this cache. */
  lastBranchId = 0;

  /** @param measureRoom returns the bytes by which the process may still grow, or a negative number if it should shrink */
  constructor(bytesMax = BYTES_MAX, measureRoom = (): number => 0) {
    this.#measureRoom = measureRoom;
    this.#bytesMax = bytesMax;
    this.#limitBytes = bytesMax;
  }

  /** Memory of all leaves. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The factor by which borrowed memory has enlarged the cache. */
  get growthFactor(): number {
    return this.#borrowedBytes === 0 ? 1 : 1 + this.#borrowedBytes / this.#bytesMax;
  }

  /** Whether a handle still refers to the leaf whose hash is at offset `from` of `hashes`. */
  has(place: number, hashes: string, from: number): boolean {
    if (place === UNLOADED_LEAF) return false;
    const chunk = this.#chunks[this.#getChunkIndex(place)];
    const start = chunk?.starts[place & (CHUNK_LEAVES - 1)];
    if (chunk === undefined || start === undefined) return false;
    const { bytes } = chunk;
    for (let i = 0, at = start + LEAF_HASH_OFFSET; i < HASH_BYTES; i++)
      if (bytes[at + i] !== hashes.charCodeAt(from + i)) return false;
    return true;
  }

  /** Finds a leaf as {@link has} does, and moves an old one to the newest chunk. @returns its current handle */
  find(place: number, hashes: string, from: number): number {
    if (!this.has(place, hashes, from)) return UNLOADED_LEAF;
    const isOld = 2 * this.#bytes > this.#limitBytes && 2 * this.#getChunkIndex(place) < this.#chunks.length - 1;
    return isOld ? this.#copyLeafToNewestChunk(place, 0) : place;
  }

  /**
   * Whether a leaf has no key equal to `start` and, if `end` is given, none in `[start, end)`.
   * @param shared length of the prefix that both bounds share with all keys of the leaf
   */
  isKeyOrRangeAbsent(place: number, start: string, end: string | undefined, shared: number): boolean {
    const { bytes, start: leaf } = this.#locateLeaf(place);
    let at = findKeyOffset(bytes, leaf, 0);
    for (let left = bytes[leaf] as number; left > 0; left--, at += LENGTH_BYTES + readKeyLength(bytes, at)) {
      const order = compareKeyAt(bytes, at, start, shared);
      if (order >= 0) return order > 0 && (end === undefined || compareKeyAt(bytes, at, end, shared) >= 0);
    }
    return true;
  }

  /** Copies a leaf into the newest chunk, with `more` spare bytes. */
  #copyLeafToNewestChunk(place: number, more: number): number {
    const { bytes, start } = this.#locateLeaf(place);
    const end = findKeyOffset(bytes, start, bytes[start] as number);
    const chunk = this.#reserveChunk(end - start + more);
    chunk.bytes.set(bytes.subarray(start, end), chunk.end);
    return this.#registerLeaf(chunk, end - start + more);
  }

  /** Returns a chunk with `length` free bytes, and allocates one if the newest is full. */
  #reserveChunk(length: number): Chunk {
    const newest = this.#chunks.at(-1);
    if (newest !== undefined && newest.end + length <= newest.bytes.length && newest.starts.length < CHUNK_LEAVES)
      return newest;
    const size = Math.max(length, Math.min(CHUNK_BYTES_MAX, Math.max(CHUNK_BYTES_MIN, Math.floor(this.#bytes / 8))));
    const chunk = { bytes: makeBinaryBuffer(size), starts: [], end: 0 };
    this.#chunks.push(chunk);
    this.#bytes += size;
    return chunk;
  }

  /** Registers a leaf that was written at the end of the newest chunk. @returns its handle */
  #registerLeaf(chunk: Chunk, length: number): number {
    const number = (this.#firstChunkNumber + this.#chunks.length - 1) & (CHUNK_NUMBERS - 1);
    const place = (number << 14) | chunk.starts.length;
    chunk.starts.push(chunk.end);
    chunk.end += length;
    return place;
  }

  /**
   * Adds a leaf. The caller must then call {@link hash}. @param counted number of its entries already included in its
   * ancestors' sizes
   */
  add(keys: readonly string[], hashes: readonly string[], counted: number): number {
    let length = ENTRY_HASHES_OFFSET + HASH_BYTES * keys.length;
    for (const key of keys) length += LENGTH_BYTES + key.length;
    const chunk = this.#reserveChunk(length);
    const { bytes, end: start } = chunk;
    bytes[start] = keys.length;
    bytes[start + COUNTED_OFFSET] = counted;
    clearLeafHash(bytes, start);
    bytes[start + HASH_INPUT_OFFSET] = HASH_PREFIX.node;
    let at = start + ENTRY_HASHES_OFFSET;
    for (const hash of hashes) at = writeHash(bytes, at, hash);
    for (const key of keys) at += writeKey(bytes, at, key);
    return this.#registerLeaf(chunk, length);
  }

  /** Returns the index of the chunk that a leaf's handle refers to. */
  #getChunkIndex(place: number): number {
    return ((place >>> 14) - this.#firstChunkNumber) & (CHUNK_NUMBERS - 1);
  }

  #getChunk(place: number): Chunk {
    return this.#chunks[this.#getChunkIndex(place)] as Chunk;
  }

  /** Returns the buffer and offset of a leaf. */
  #locateLeaf(place: number): { readonly bytes: BinaryBuffer; readonly start: number } {
    const { bytes, starts } = this.#getChunk(place);
    return { bytes, start: starts[place & (CHUNK_LEAVES - 1)] as number };
  }

  /**
   * Puts or deletes an entry of a leaf. {@link hash} has to follow.
   * @param hash the entry's hash, or null to delete the entry
   * @param shared length of the prefix that the key shares with all keys of the leaf
   * @returns the leaf's current handle
   */
  set(place: number, key: string, hash: string | null, shared: number): number {
    let { bytes, start } = this.#locateLeaf(place);
    const count = bytes[start] as number;
    // Finds the entry, or its insertion point.
    let at = findKeyOffset(bytes, start, 0);
    let index = 0;
    let order = 1;
    for (; index < count; index++) {
      order = compareKeyAt(bytes, at, key, shared);
      if (order >= 0) break;
      at += LENGTH_BYTES + readKeyLength(bytes, at);
    }
    if (order !== 0 || index === count) {
      if (hash === null) return place;
      const keyIn = at - start;
      const length = skipKeys(bytes, at, count - index) - start;
      place = this.#growLeaf(place, length, HASH_BYTES + LENGTH_BYTES + key.length);
      ({ bytes, start } = this.#locateLeaf(place));
      at = start + keyIn;
      const hashAt = start + ENTRY_HASHES_OFFSET + HASH_BYTES * index;
      if (index < count) bytes.copyWithin(at + HASH_BYTES + LENGTH_BYTES + key.length, at, start + length);
      bytes.copyWithin(hashAt + HASH_BYTES, hashAt, at);
      writeKey(bytes, at + HASH_BYTES, key);
      bytes[start] = count + 1;
    }
    const hashAt = start + ENTRY_HASHES_OFFSET + HASH_BYTES * index;
    if (hash !== null) writeHash(bytes, hashAt, hash);
    else {
      const end = findKeyOffset(bytes, start, count);
      bytes.copyWithin(hashAt, hashAt + HASH_BYTES, at);
      bytes.copyWithin(at - HASH_BYTES, at + LENGTH_BYTES + key.length, end);
      bytes[start] = count - 1;
    }
    return place;
  }

  /** Grows a leaf by `more` bytes, and moves it if necessary. @returns its current handle */
  #growLeaf(place: number, length: number, more: number): number {
    const chunk = this.#getChunk(place);
    const index = place & (CHUNK_LEAVES - 1);
    const start = chunk.starts[index] as number;
    const end = start + length + more;
    if (end <= (index + 1 < chunk.starts.length ? (chunk.starts[index + 1] as number) : chunk.end)) return place;
    if (this.#isNewestLeaf(chunk, index) && end <= chunk.bytes.length) {
      chunk.end = end;
      return place;
    }
    // Reserve spare capacity, because adjacent keys often follow and each would otherwise copy the leaf again.
    const copy = this.#copyLeafToNewestChunk(place, more + (length >> 1));
    clearLeafHash(chunk.bytes, start);
    return copy;
  }

  /** Hashes a leaf after changes. @returns "" if it has no entries any more */
  hash(place: number): string {
    const { bytes, start } = this.#locateLeaf(place);
    const count = bytes[start] as number;
    const from = start + HASH_INPUT_OFFSET;
    const to = start + ENTRY_HASHES_OFFSET + HASH_BYTES * count;
    const hash = count <= 1 ? bytes.toString("latin1", from + 1, to) : sha256Binary(bytes.subarray(from, to));
    if (hash === "") clearLeafHash(bytes, start);
    else writeHash(bytes, start + LEAF_HASH_OFFSET, hash);
    return hash;
  }

  /** Returns and resets the number of entries that a leaf has gained since its ancestors' sizes were updated. */
  drainSizeDelta(place: number): number {
    const { bytes, start } = this.#locateLeaf(place);
    const growth = (bytes[start] as number) - (bytes[start + COUNTED_OFFSET] as number);
    bytes[start + COUNTED_OFFSET] = bytes[start] as number;
    return growth;
  }

  /** Number of entries in a leaf. */
  countEntries(place: number): number {
    const { bytes, start } = this.#locateLeaf(place);
    return bytes[start] as number;
  }

  readEntries(place: number): LeafEntries {
    const { bytes, start } = this.#locateLeaf(place);
    const count = bytes[start] as number;
    const keys: string[] = [];
    const hashes: string[] = [];
    let hashAt = start + ENTRY_HASHES_OFFSET;
    for (let at = hashAt + HASH_BYTES * count; keys.length < count; hashAt += HASH_BYTES) {
      const end = at + LENGTH_BYTES + readKeyLength(bytes, at);
      keys.push(bytes.toString("latin1", at + LENGTH_BYTES, end));
      hashes.push(bytes.toString("latin1", hashAt, hashAt + HASH_BYTES));
      at = end;
    }
    return { keys, hashes };
  }

  /** Removes a leaf from the cache. */
  remove(place: number): void {
    const chunk = this.#getChunk(place);
    const index = place & (CHUNK_LEAVES - 1);
    const start = chunk.starts[index] as number;
    clearLeafHash(chunk.bytes, start);
    if (!this.#isNewestLeaf(chunk, index)) return;
    chunk.end = start;
    chunk.starts.pop();
  }

  #isNewestLeaf(chunk: Chunk, index: number): boolean {
    return chunk === this.#chunks.at(-1) && index === chunk.starts.length - 1;
  }

  /** Rebuilds a leaf from the entries with `start <= key < end`. Throws if it lacks the expected hash. */
  loadLeafFromState(hash: string, start: string, end: string | undefined, range: ReadRange): number {
    this.#hasMissed = true;
    const found = range(start, end, TREE_WIDTH + 1);
    if (start === "" && found[0]?.key !== "") found.unshift({ key: "", value: EMPTY_BYTES });
    if (found.length <= TREE_WIDTH) {
      const hashes = found.map(({ key, value }) => hashEntry(key, value));
      const keys = found.map(({ key }) => key);
      const place = this.add(keys, hashes, keys.length);
      this.hash(place);
      if (this.find(place, hash, 0) !== UNLOADED_LEAF) return place;
    }
    throw makeDamageError();
  }

  /**
   * Evicts the oldest leaves beyond the memory limit. Handles stay valid between calls, because adding a leaf never
   * evicts.
   * @param entries number of entries in the state
   */
  trim(entries: number): void {
    if (this.#bytes > this.#bytesMax) {
      const wanted = this.#hasMissed ? this.#bytes - this.#bytesMax : this.#borrowedBytes;
      this.#borrowedBytes = Math.max(0, Math.min(wanted, this.#borrowedBytes + this.#measureRoom()));
      this.#hasMissed = false;
    }
    const usefulBytes = Math.max(SMALL_CACHE_BYTES, ENTRY_BYTES * entries);
    this.#limitBytes = Math.min(this.#bytesMax + this.#borrowedBytes, usefulBytes);
    this.#evictDownTo(this.#limitBytes);
  }

  /** Drops all leaves. */
  clear(): void {
    this.#evictDownTo(0);
  }

  #evictDownTo(bytesMax: number): void {
    while (this.#bytes > bytesMax) {
      const { bytes } = this.#chunks.shift() as Chunk;
      this.#bytes -= bytes.length;
      // As garbage, the chunk would count as used memory until a full collection, and the cache would go on shrinking.
      (bytes.buffer as ArrayBuffer).transfer(0);
      this.drops++;
      this.#firstChunkNumber = this.drops & (CHUNK_NUMBERS - 1);
    }
  }
}

function readKeyLength(bytes: BinaryBuffer, at: number): number {
  const high = ((bytes[at] as number) << 24) | ((bytes[at + 1] as number) << 16);
  return high | ((bytes[at + 2] as number) << 8) | (bytes[at + 3] as number);
}

/** Returns the offset of a key's length field in a leaf. The index after the last key gives the leaf's end. */
function findKeyOffset(bytes: BinaryBuffer, start: number, index: number): number {
  return skipKeys(bytes, start + ENTRY_HASHES_OFFSET + HASH_BYTES * (bytes[start] as number), index);
}

function skipKeys(bytes: BinaryBuffer, from: number, count: number): number {
  let at = from;
  for (let i = 0; i < count; i++) at += LENGTH_BYTES + readKeyLength(bytes, at);
  return at;
}

/** Writes a hash. For so few bytes, a loop is faster than a call of Node.js. @returns the offset behind the hash */
function writeHash(bytes: BinaryBuffer, at: number, hash: string): number {
  for (let i = 0; i < HASH_BYTES; i++) bytes[at + i] = hash.charCodeAt(i);
  return at + HASH_BYTES;
}

function writeKey(bytes: BinaryBuffer, at: number, key: string): number {
  for (let i = 0; i < LENGTH_BYTES; i++) bytes[at + i] = key.length >> (24 - 8 * i);
  writeText(bytes, at + LENGTH_BYTES, key);
  return LENGTH_BYTES + key.length;
}

/** Writes a binary string, by a loop if it is no longer than a hash. */
function writeText(bytes: BinaryBuffer, at: number, text: string): void {
  if (text.length > HASH_BYTES) bytes.write(text, at, "latin1");
  else for (let i = 0; i < text.length; i++) bytes[at + i] = text.charCodeAt(i);
}

/** Compares the length-prefixed key at an offset with `key`. @param shared length of their known common prefix */
function compareKeyAt(bytes: BinaryBuffer, at: number, key: string, shared: number): number {
  const length = readKeyLength(bytes, at);
  for (let i = shared; i < length && i < key.length; i++) {
    const order = (bytes[at + LENGTH_BYTES + i] as number) - key.charCodeAt(i);
    if (order !== 0) return order;
  }
  return length - key.length;
}

/** Clears a leaf's stored hash, so that an older version of the tree does not mistake the changed leaf for its own. */
function clearLeafHash(bytes: BinaryBuffer, start: number): void {
  for (let at = start + LEAF_HASH_OFFSET; at < start + HASH_INPUT_OFFSET; at++) bytes[at] = 0;
}

/**
 * Reused hash input, with the prefix as its first byte. Its views are preallocated, because creating one costs a third
 * of a hash.
 */
const nodeInput = makeBinaryBuffer(1 + TREE_WIDTH * HASH_BYTES);
const nodeInputs = Array.from({ length: TREE_WIDTH + 1 }, (_, count) => nodeInput.subarray(0, 1 + count * HASH_BYTES));
nodeInput[0] = HASH_PREFIX.node;

/** Computes the hash of a branch. @param children the concatenated hashes of its children */
export function hashBranch(children: string): string {
  nodeInput.write(children, 1, "latin1");
  return sha256Binary(nodeInputs[children.length / HASH_BYTES] as Uint8Array);
}

/** Bytes of an entry in front of its key. */
const ENTRY_HEADER_BYTES = 1 + HASH_BYTES;
/** Longest key for which the hash input buffer is reused. Keys of applications are rarely longer. */
const KEY_INPUT_BYTES = 1_024;
const entryInput = makeBinaryBuffer(ENTRY_HEADER_BYTES + KEY_INPUT_BYTES);
const entryInputs: BinaryBuffer[] = [];

/**
 * Maximum length of a value whose hash is cached. Entries of lists and indexes repeat a few short values, such as
 * `true`.
 */
const SHORT_VALUE_BYTES = 4;
/**
 * Cache of the last short value's hash. The value is stored as a number, with a leading 1 that preserves its length.
 */
let shortValueHashCache = { number: -1, hash: "" };

function hashValue(value: Uint8Array): string {
  if (value.length > SHORT_VALUE_BYTES) return sha256Binary(value);
  let number = 1;
  for (let i = 0; i < value.length; i++) number = 256 * number + (value[i] as number);
  if (number !== shortValueHashCache.number) shortValueHashCache = { number, hash: sha256Binary(value) };
  return shortValueHashCache.hash;
}

export function hashEntry(key: string, value: Uint8Array): string {
  const isLong = key.length > KEY_INPUT_BYTES;
  const bytes = isLong
    ? makeBinaryBuffer(ENTRY_HEADER_BYTES + key.length)
    : (entryInputs[key.length] ??= entryInput.subarray(0, ENTRY_HEADER_BYTES + key.length));
  bytes[0] = HASH_PREFIX.entry;
  writeHash(bytes, 1, hashValue(value));
  writeText(bytes, ENTRY_HEADER_BYTES, key);
  return sha256Binary(bytes);
}
