/**
 * Updates the state tree (`stateTree.ts`): copies the branches on the path to each changed entry, and finally hashes
 * them from the leaves up.
 *
 * Uses no recursion: the tree has up to four levels per key byte, so maliciously long keys could overflow the stack.
 */
import { HASH_BYTES } from "../../../base/hash.ts";
import { TREE_WIDTH } from "./stateProofTree.ts";
import { Branch, getRadixDigit, DIGIT_MAX, findDivergenceDepth } from "./stateBranch.ts";
import { type LeafEntries, hashBranch, type LeafCache, type ReadRange } from "./leafCache.ts";

/** Placeholder for a child's hash until the update is finished. */
const NO_HASH = "\0".repeat(HASH_BYTES);

export class TreeChange {
  readonly #leaves: LeafCache;
  readonly #range: ReadRange;
  readonly #root: Branch;
  /** The changed keys, and for each the parent branch of its leaf. */
  readonly #keys: string[] = [];
  readonly #branches: Branch[] = [];
  /** The leaf cache's eviction count when the update began. If it changes, leaves must be loaded again. */
  readonly #evictionsAtStart: number;

  /** @param range reads the state before the changes */
  constructor(root: Branch, leaves: LeafCache, range: ReadRange) {
    this.#root = root.copy();
    this.#leaves = leaves;
    this.#evictionsAtStart = leaves.drops;
    this.#range = range;
  }

  /** Marks an entry as changed. Reads its leaf if that is not in memory. */
  add(key: string): void {
    const branch = this.#copyBranchesToKey(key, this.#root);
    this.#keys.push(key);
    this.#branches.push(branch);
    this.#loadLeaf(key, branch);
  }

  #loadLeaf(key: string, branch: Branch): void {
    branch.loadLeaf(getRadixDigit(key, branch.depth), this.#leaves, this.#range);
  }

  /**
   * Copies the branches on the path to a key.
   * @param from a branch whose range contains the key
   * @returns the parent branch of the key's leaf
   */
  #copyBranchesToKey(key: string, from: Branch): Branch {
    for (let branch = from; ;) {
      const digit = getRadixDigit(key, branch.depth);
      if (!branch.has(digit)) branch.add(digit, this.#leaves.add([], [], 0), NO_HASH);
      branch.changed |= 1 << digit;
      const part = branch.loadChild(digit);
      if (!(part instanceof Branch)) return branch;
      let next = part;
      if (part.depth > branch.depth + 1 && findDivergenceDepth(key, part.key, branch.depth + 1) < part.depth) {
        // The key leaves the child's common prefix, so a new branch is inserted above the child.
        next = new Branch(
          ++this.#leaves.lastBranchId,
          part.key,
          findDivergenceDepth(key, part.key, branch.depth + 1),
          part.size,
        );
        next.add(getRadixDigit(part.key, next.depth), part, branch.getChildHash(digit));
        if (part.changed !== 0) next.changed = next.digits;
      } else if (part.changed === 0) next = part.copy();
      if (next !== part) branch.replace(digit, next);
      branch = next;
    }
  }

  /**
   * Applies the changes, and returns the new root.
   * @param hashOf returns an entry's new hash, or null to delete the entry
   */
  end(hashOf: (key: string) => string | null): Branch {
    // Reload evicted leaves before changing any. Loading can copy a leaf, and the original would retain its old hash.
    if (this.#leaves.drops !== this.#evictionsAtStart)
      this.#keys.forEach((key, index) => this.#loadLeaf(key, this.#branches[index] as Branch));
    this.#keys.forEach((key, index) => this.#set(key, hashOf(key), this.#branches[index] as Branch));
    return this.#finish();
  }

  /**
   * Puts or deletes an entry in its leaf. @param above the leaf's former parent; other changes may have split the leaf
   * since
   */
  #set(key: string, hash: string | null, above: Branch): void {
    const branch = this.#copyBranchesToKey(key, above);
    const digit = getRadixDigit(key, branch.depth);
    const leaf = this.#leaves.set(branch.loadChild(digit) as number, key, hash, Math.max(0, branch.depth >> 2));
    branch.replace(
      digit,
      this.#leaves.countEntries(leaf) > TREE_WIDTH ? this.#splitLeaf(leaf, branch.depth + 1) : leaf,
    );
  }

  /** Splits an overfull leaf into a branch. @param from length of the keys' known common prefix, in digits */
  #splitLeaf(leaf: number, from: number): Branch {
    const { keys, hashes } = this.#leaves.readEntries(leaf);
    const first = keys[0] as string;
    let counted = keys.length - this.#leaves.drainSizeDelta(leaf);
    this.#leaves.remove(leaf);
    const branch = new Branch(
      ++this.#leaves.lastBranchId,
      first,
      findDivergenceDepth(first, keys.at(-1) as string, from),
      counted,
    );
    for (let at = 0; at < keys.length; counted = 0) {
      const digit = getRadixDigit(keys[at] as string, branch.depth);
      let end = at + 1;
      while (end < keys.length && getRadixDigit(keys[end] as string, branch.depth) === digit) end++;
      branch.add(digit, this.#leaves.add(keys.slice(at, end), hashes.slice(at, end), counted), NO_HASH);
      at = end;
    }
    branch.changed = branch.digits;
    return branch;
  }

  /** Rehashes all changed leaves and branches, from the leaves up. @returns the root */
  #finish(): Branch {
    const above: Branch[] = [];
    /** Sizes of the branches on the current path before the update, to compute their growth. */
    const sizes: number[] = [];
    for (let branch = this.#root; ;) {
      if (branch.changed === 0) {
        const next = above.pop();
        if (next === undefined) return branch;
        next.size += branch.size - (sizes.pop() as number);
        branch = next;
      }
      const digit = 31 - Math.clz32(branch.changed);
      const part = branch.loadChild(digit);
      if (part instanceof Branch && part.changed !== 0) {
        above.push(branch);
        sizes.push(part.size);
        branch = part;
        continue;
      }
      branch.changed ^= 1 << digit;
      if (part instanceof Branch) this.#finishBranch(part, digit, branch);
      else this.#finishLeaf(part, digit, branch);
    }
  }

  #finishBranch(branch: Branch, digit: number, above: Branch): void {
    if (branch.size <= TREE_WIDTH) {
      const all: LeafEntries = { keys: [], hashes: [] };
      for (let each = 0; each <= DIGIT_MAX; each++) {
        if (!branch.has(each)) continue;
        const { keys, hashes } = this.#leaves.readEntries(branch.loadLeaf(each, this.#leaves, this.#range));
        all.keys.push(...keys);
        all.hashes.push(...hashes);
      }
      this.#finishLeaf(this.#leaves.add(all.keys, all.hashes, branch.size), digit, above);
    } else if (branch.count > 1) above.setChildHash(digit, hashBranch(branch.hashes));
    else {
      // A branch with a single child is replaced by that child.
      above.replace(digit, branch.loadChild(31 - Math.clz32(branch.digits)));
      above.setChildHash(digit, branch.hashes);
    }
  }

  #finishLeaf(leaf: number, digit: number, above: Branch): void {
    above.replace(digit, leaf);
    above.size += this.#leaves.drainSizeDelta(leaf);
    const hash = this.#leaves.hash(leaf);
    if (hash === "") above.remove(digit);
    else above.setChildHash(digit, hash);
  }
}
