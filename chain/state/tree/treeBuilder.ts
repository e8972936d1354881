/** Builds the tree over entries that come in the order of their keys. Each entry and each branch is hashed once. */
import { EMPTY_BYTES } from "../../../base/bytes.ts";
import { TREE_WIDTH } from "./stateProofTree.ts";
import { Branch, getRadixDigit, findDivergenceDepth, createRootBranch, StoredBranch } from "./stateBranch.ts";
import { hashEntry, hashBranch, type LeafCache, UNLOADED_LEAF } from "./leafCache.ts";

/** A branch, or entries that fit into a leaf, with their hashes. */
type Subtree = Pick<Branch, "key" | "size" | "hashes">;

/** Subtrees whose keys differ first at one depth. */
interface OpenBranch {
  readonly depth: number;
  readonly parts: Subtree[];
}

export class TreeBuilder {
  readonly #leaves: LeafCache;
  /** The unfinished branches on the path to the last entry. */
  readonly #openBranches: OpenBranch[] = [];
  #last: Subtree | undefined;
  #isOrdered = true;
  readonly #onFinished: ((branch: Branch) => void) | undefined;

  /**
   * @param start the lowest possible key. If it is the empty key, the entry that every tree has for that key is added
   * @param onFinished receives each finished branch, which the builder then forgets. It keeps only one path in memory
   */
  constructor(leaves: LeafCache, start = "", onFinished?: (branch: Branch) => void) {
    this.#onFinished = onFinished;
    this.#leaves = leaves;
    if (start === "") this.#last = { key: "", size: 1, hashes: hashEntry("", EMPTY_BYTES) };
  }

  add(key: string, value: Uint8Array): void {
    const last = this.#last;
    this.#last = { key, size: 1, hashes: hashEntry(key, value) };
    if (last === undefined || (key === "" && last.key === "")) return;
    this.#isOrdered &&= key > last.key;
    if (!this.#isOrdered) return;
    const depth = findDivergenceDepth(last.key, key, 0);
    const closed = this.#finishBranchesBelowDepth(depth, last);
    const fork = this.#openBranches.at(-1);
    if (fork?.depth === depth) fork.parts.push(closed);
    else this.#openBranches.push({ depth, parts: [closed] });
  }

  /**
   * Finishes the tree.
   * @returns the root branch; undefined if there are no entries, or if they were not added in key order
   */
  end(): Branch | undefined {
    if (this.#last === undefined || !this.#isOrdered) return undefined;
    const all = (this.#last = this.#finishBranchesBelowDepth(-1, this.#last));
    const root = createRootBranch(hashSubtree(all), all.size);
    if (all instanceof Branch) root.replace(0, all);
    return root;
  }

  #finishBranchesBelowDepth(depth: number, last: Subtree): Subtree {
    let closed = last;
    for (
      let fork = this.#openBranches.at(-1);
      fork !== undefined && fork.depth > depth;
      fork = this.#openBranches.at(-1)
    ) {
      this.#openBranches.pop();
      fork.parts.push(closed);
      closed = this.#mergeSubtrees(fork, last.key);
    }
    return closed;
  }

  #mergeSubtrees({ depth, parts }: OpenBranch, key: string): Subtree {
    const size = parts.reduce((sum, part) => sum + part.size, 0);
    if (size <= TREE_WIDTH) return { key, size, hashes: parts.reduce((all, part) => all + part.hashes, "") };
    const branch = new Branch(++this.#leaves.lastBranchId, key, depth, size);
    for (const part of parts) {
      const digit = getRadixDigit(part.key, depth);
      branch.add(digit, UNLOADED_LEAF, hashSubtree(part));
      if (part instanceof Branch)
        branch.replace(digit, this.#onFinished ? new StoredBranch(part.id, refuseLoad) : part);
    }
    this.#onFinished?.(branch);
    return branch;
  }
}

function refuseLoad(): never {
  throw new Error("the builder has not kept this branch");
}

function hashSubtree({ size, hashes }: Subtree): string {
  return size === 1 ? hashes : hashBranch(hashes);
}
