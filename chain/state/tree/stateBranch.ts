/** Branches of the tree over the state (`stateTree.ts`). */
import { HASH_BYTES } from "../../../base/hash.ts";
import { type Leaves, NOWHERE, type ReadRange } from "./stateLeaves.ts";

/** Depth of the branch above the whole tree, which has only one part. */
const ABOVE_ALL = -1;
export const ROOT_ID = 0;

/**
 * What a key has at a depth, which counts pairs of bits: 0 if the key ends there, otherwise 1 more than the two bits. Keys
 * are in the order of their digits.
 */
export function digitOf(key: string, depth: number): number {
  if (depth === ABOVE_ALL) return 0;
  const at = depth >> 2;
  return at === key.length ? 0 : 1 + ((key.charCodeAt(at) >> (6 - 2 * (depth & 3))) & 3);
}
export const DIGIT_MAX = 4;

/** Number of digits in a set, which has a bit for each. */
const COUNTS = Uint8Array.from({ length: 2 << DIGIT_MAX }, (_, set) => set.toString(2).replaceAll("0", "").length);

/** Depth at which two keys differ; Infinity if they are the same. @param from depth up to which they are known to be */
export function forkOf(a: string, b: string, from: number): number {
  const length = Math.min(a.length, b.length);
  let at = from >> 2;
  while (at < length && a.charCodeAt(at) === b.charCodeAt(at)) at++;
  if (at === length) return a.length === b.length ? Number.POSITIVE_INFINITY : 4 * at;
  return 4 * at + ((Math.clz32(a.charCodeAt(at) ^ b.charCodeAt(at)) - 24) >> 1);
}

/** The lowest key that is like another one up to a depth, and has this digit there. */
function lowestWith(key: string, depth: number, digit: number): string {
  const at = depth >> 2;
  if (digit === 0) return key.slice(0, at);
  const shift = 6 - 2 * (depth & 3);
  const before = shift === 6 ? 0 : key.charCodeAt(at) & (0xff << (shift + 2));
  return key.slice(0, at) + String.fromCharCode(before | ((digit - 1) << shift));
}

/** A branch, or the place of a leaf in memory. */
export type Part = Branch | number;

/** Stands for a branch in the state database. All copies of the branch above share it, so it is loaded once for all. */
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
 * Entries that are divided by the first digit in which their keys differ. A branch changes only until its tree is finished.
 * Afterwards, only the places of leaves do.
 */
export class Branch {
  /** Number of its row in the state database, which its copies take over. */
  readonly id: number;
  /** Whether this copy was given to the state database. */
  isSaved = false;
  /** A key that is in the branch, or was. */
  readonly key: string;
  /** Depth up to which all keys are the same. */
  readonly depth: number;
  /** Number of entries. */
  size: number;
  /** Digits of the parts: a bit for each. */
  digits = 0;
  /** Digits of the parts that are being changed. */
  changed = 0;
  /** Hashes of the parts, one after the other. */
  hashes = "";
  // The parts by their digits. An array would need more memory, and another read from it on each way to a leaf.
  #part0: Part | StoredBranch = NOWHERE;
  #part1: Part | StoredBranch = NOWHERE;
  #part2: Part | StoredBranch = NOWHERE;
  #part3: Part | StoredBranch = NOWHERE;
  #part4: Part | StoredBranch = NOWHERE;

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

  /** Number of parts. */
  get count(): number {
    return COUNTS[this.digits] as number;
  }

  /** Returns a part, and loads it if it is a stored branch. */
  part(digit: number): Part {
    const part = this.#slot(digit);
    if (!(part instanceof StoredBranch)) return part;
    part.loaded ??= part.load(part.id, this, digit);
    this.replace(digit, part.loaded);
    return part.loaded;
  }

  /** Returns a part without loading it. */
  peek(digit: number): Part | StoredBranch {
    const part = this.#slot(digit);
    return part instanceof StoredBranch ? (part.loaded ?? part) : part;
  }

  #slot(digit: number): Part | StoredBranch {
    if (digit === 1) return this.#part1;
    if (digit === 2) return this.#part2;
    if (digit === 3) return this.#part3;
    return digit === 4 ? this.#part4 : this.#part0;
  }

  /** Puts another part in the place of one. */
  replace(digit: number, part: Part | StoredBranch): void {
    if (digit === 1) this.#part1 = part;
    else if (digit === 2) this.#part2 = part;
    else if (digit === 3) this.#part3 = part;
    else if (digit === 4) this.#part4 = part;
    else this.#part0 = part;
  }

  add(digit: number, part: Part, hash: string): void {
    this.#putHash(digit, 0, hash);
    this.digits |= 1 << digit;
    this.replace(digit, part);
  }

  remove(digit: number): void {
    this.#putHash(digit, 1, "");
    this.digits ^= 1 << digit;
    this.replace(digit, NOWHERE);
  }

  #indexOf(digit: number): number {
    return COUNTS[this.digits & ((1 << digit) - 1)] as number;
  }

  hashOf(digit: number): string {
    const at = HASH_BYTES * this.#indexOf(digit);
    return this.hashes.slice(at, at + HASH_BYTES);
  }

  setHash(digit: number, hash: string): void {
    this.#putHash(digit, 1, hash);
  }

  #putHash(digit: number, replaced: number, hash: string): void {
    const at = HASH_BYTES * this.#indexOf(digit);
    this.hashes = this.hashes.slice(0, at) + hash + this.hashes.slice(at + HASH_BYTES * replaced);
  }

  /** Place of a leaf, which is read from the state if it is not in memory. */
  leaf(digit: number, leaves: Leaves, range: ReadRange): number {
    let place = leaves.find(this.part(digit) as number, this.hashes, HASH_BYTES * this.#indexOf(digit));
    if (place === NOWHERE) place = leaves.read(this.hashOf(digit), ...this.boundsOf(digit), range);
    this.replace(digit, place);
    return place;
  }

  /** Whether a leaf is in memory and lacks a key, or all keys of a range. They must belong to this leaf. */
  leafLacks(digit: number, leaves: Leaves, start: string, end: string | undefined): boolean {
    const place = this.part(digit) as number;
    if (!leaves.has(place, this.hashes, HASH_BYTES * this.#indexOf(digit))) return false;
    return leaves.lacks(place, start, end, Math.max(0, this.depth >> 2));
  }

  /** The lowest key that a part can have, and the lowest one above it; undefined: there is none. */
  boundsOf(digit: number): [start: string, end: string | undefined] {
    if (this.depth === ABOVE_ALL) return ["", undefined];
    let [depth, last] = [this.depth, digit];
    while (last === DIGIT_MAX && depth > 0) last = digitOf(this.key, --depth);
    const end = last === DIGIT_MAX ? undefined : lowestWith(this.key, depth, last + 1);
    return [lowestWith(this.key, this.depth, digit), end];
  }
}

/** The branch above a whole tree. @param hash of the tree */
export function rootOf(hash: string, size: number): Branch {
  const root = new Branch(ROOT_ID, "", ABOVE_ALL, size);
  root.add(0, NOWHERE, hash);
  return root;
}
