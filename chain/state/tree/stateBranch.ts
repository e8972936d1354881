/** Branches of the tree over the state (`stateTree.ts`). */
import { HASH_BYTES } from "../../../base/hash.ts";
import { type LeafCache, UNLOADED_LEAF, type ReadRange } from "./leafCache.ts";

/** Depth of the root branch, whose only child is the whole tree. */
const ROOT_DEPTH = -1;
export const ROOT_ID = 0;

/**
 * Returns a key's radix digit at a depth, counted in pairs of bits: 0 if the key ends there, otherwise the two bits
 * plus 1. Keys sort like their digits.
 */
export function getRadixDigit(key: string, depth: number): number {
  if (depth === ROOT_DEPTH) return 0;
  const at = depth >> 2;
  return at === key.length ? 0 : 1 + ((key.charCodeAt(at) >> (6 - 2 * (depth & 3))) & 3);
}
export const DIGIT_MAX = 4;

/** Population count of each bit mask of digits. */
const POPCOUNTS = Uint8Array.from({ length: 2 << DIGIT_MAX }, (_, set) => set.toString(2).replaceAll("0", "").length);

/**
 * Finds the first depth at which two keys differ; Infinity if they are equal.
 * @param from length of a known common prefix, in digits
 */
export function findDivergenceDepth(a: string, b: string, from: number): number {
  const length = Math.min(a.length, b.length);
  let at = from >> 2;
  while (at < length && a.charCodeAt(at) === b.charCodeAt(at)) at++;
  if (at === length) return a.length === b.length ? Number.POSITIVE_INFINITY : 4 * at;
  return 4 * at + ((Math.clz32(a.charCodeAt(at) ^ b.charCodeAt(at)) - 24) >> 1);
}

/** Returns the lowest key that shares the prefix of `key` up to a depth, and has `digit` there. */
function computeLowestKey(key: string, depth: number, digit: number): string {
  const at = depth >> 2;
  if (digit === 0) return key.slice(0, at);
  const shift = 6 - 2 * (depth & 3);
  const before = shift === 6 ? 0 : key.charCodeAt(at) & (0xff << (shift + 2));
  return key.slice(0, at) + String.fromCharCode(before | ((digit - 1) << shift));
}

/** A child in the state tree: a branch, or the handle of a leaf in memory. */
export type BranchChild = Branch | number;

/** A lazy reference to a branch in the state database. All copies of its parent share it, so it is loaded once. */
export class StoredBranch {
  readonly id: number;
  readonly load: (id: number, above: Branch, digit: number) => Branch;
  loaded: Branch | undefined;

  constructor(id: number, load: StoredBranch["load"]) {
    this.id = id;
    this.load = load;
  }
}

/**
 * An inner node of the state tree, which splits entries at the first digit in which their keys differ. Once its tree is
 * finished, only the handles of its leaves change.
 */
export class Branch {
  /** Id of the branch's row in the state database. Copies inherit it. */
  readonly id: number;
  /** Whether this copy has been passed to the state database for writing. */
  isSaved = false;
  /**
   * A key that is or was in this branch. Only its first `depth` digits matter: they are the prefix that all keys of the
   * branch share.
   */
  readonly key: string;
  /** Length of the prefix that all keys of the branch share, in radix digits. */
  readonly depth: number;
  /** Number of entries. */
  size: number;
  /** Bit mask of the digits that have a child. */
  digits = 0;
  /** Bit mask of the children that are being changed. */
  changed = 0;
  /** Concatenated hashes of the children. */
  hashes = "";
  // Each child has its own field. An array would need more memory, and one more memory access per level.
  #part0: BranchChild | StoredBranch = UNLOADED_LEAF;
  #part1: BranchChild | StoredBranch = UNLOADED_LEAF;
  #part2: BranchChild | StoredBranch = UNLOADED_LEAF;
  #part3: BranchChild | StoredBranch = UNLOADED_LEAF;
  #part4: BranchChild | StoredBranch = UNLOADED_LEAF;

  constructor(id: number, key: string, depth: number, size: number) {
    this.id = id;
    this.key = key;
    this.depth = depth;
    this.size = size;
  }

  copy(id = this.id): Branch {
    const copy = new Branch(id, this.key, this.depth, this.size);
    copy.digits = this.digits;
    copy.hashes = this.hashes;
    copy.#part0 = this.#part0;
    copy.#part1 = this.#part1;
    copy.#part2 = this.#part2;
    copy.#part3 = this.#part3;
    copy.#part4 = this.#part4;
    return copy;
  }

  has(digit: number): boolean {
    return (this.digits & (1 << digit)) !== 0;
  }

  /** Number of children. */
  get count(): number {
    return POPCOUNTS[this.digits] as number;
  }

  /** Returns a child, and loads it if it is a stored branch. */
  loadChild(digit: number): BranchChild {
    const part = this.#getSlot(digit);
    if (!(part instanceof StoredBranch)) return part;
    part.loaded ??= part.load(part.id, this, digit);
    this.replace(digit, part.loaded);
    return part.loaded;
  }

  /** Returns a child without loading it from the database. */
  peekChild(digit: number): BranchChild | StoredBranch {
    const part = this.#getSlot(digit);
    return part instanceof StoredBranch ? (part.loaded ?? part) : part;
  }

  #getSlot(digit: number): BranchChild | StoredBranch {
    if (digit === 1) return this.#part1;
    if (digit === 2) return this.#part2;
    if (digit === 3) return this.#part3;
    return digit === 4 ? this.#part4 : this.#part0;
  }

  /** Replaces the child at a digit, without updating its hash. */
  replace(digit: number, part: BranchChild | StoredBranch): void {
    if (digit === 1) this.#part1 = part;
    else if (digit === 2) this.#part2 = part;
    else if (digit === 3) this.#part3 = part;
    else if (digit === 4) this.#part4 = part;
    else this.#part0 = part;
  }

  add(digit: number, part: BranchChild, hash: string): void {
    this.#putHash(digit, 0, hash);
    this.digits |= 1 << digit;
    this.replace(digit, part);
  }

  remove(digit: number): void {
    this.#putHash(digit, 1, "");
    this.digits ^= 1 << digit;
    this.replace(digit, UNLOADED_LEAF);
  }

  #indexOf(digit: number): number {
    return POPCOUNTS[this.digits & ((1 << digit) - 1)] as number;
  }

  getChildHash(digit: number): string {
    const at = HASH_BYTES * this.#indexOf(digit);
    return this.hashes.slice(at, at + HASH_BYTES);
  }

  setChildHash(digit: number, hash: string): void {
    this.#putHash(digit, 1, hash);
  }

  #putHash(digit: number, replaced: number, hash: string): void {
    const at = HASH_BYTES * this.#indexOf(digit);
    this.hashes = this.hashes.slice(0, at) + hash + this.hashes.slice(at + HASH_BYTES * replaced);
  }

  /** Returns the handle of a leaf, which is read from the state if it is not in memory. */
  loadLeaf(digit: number, leaves: LeafCache, range: ReadRange): number {
    let place = leaves.find(this.loadChild(digit) as number, this.hashes, HASH_BYTES * this.#indexOf(digit));
    if (place === UNLOADED_LEAF)
      place = leaves.loadLeafFromState(this.getChildHash(digit), ...this.getChildKeyRange(digit), range);
    this.replace(digit, place);
    return place;
  }

  /**
   * Whether a leaf is in memory and lacks a key, or all keys of a range. The key or range must lie within the leaf's
   * range.
   */
  isAbsentFromLeaf(digit: number, leaves: LeafCache, start: string, end: string | undefined): boolean {
    const place = this.loadChild(digit) as number;
    if (!leaves.has(place, this.hashes, HASH_BYTES * this.#indexOf(digit))) return false;
    return leaves.isKeyOrRangeAbsent(place, start, end, Math.max(0, this.depth >> 2));
  }

  /** Returns the key range of a child. The end is exclusive, and undefined if the range has no upper bound. */
  getChildKeyRange(digit: number): [start: string, end: string | undefined] {
    if (this.depth === ROOT_DEPTH) return ["", undefined];
    let [depth, last] = [this.depth, digit];
    while (last === DIGIT_MAX && depth > 0) last = getRadixDigit(this.key, --depth);
    const end = last === DIGIT_MAX ? undefined : computeLowestKey(this.key, depth, last + 1);
    return [computeLowestKey(this.key, this.depth, digit), end];
  }
}

/** Creates the root branch for a tree with this hash and number of entries. */
export function createRootBranch(hash: string, size: number): Branch {
  const root = new Branch(ROOT_ID, "", ROOT_DEPTH, size);
  root.add(0, UNLOADED_LEAF, hash);
  return root;
}
