/**
 * Stores the branches of the state tree as rows of the state database. Each flush includes the rows that its blocks
 * have changed, so state and tree stay consistent after a crash. Startup reads only the root, and other rows on first
 * use.
 *
 * A change loads each branch that it touches, for all trees that share it. So a branch that is not loaded is equal in
 * all trees, and no flush has changed its row or its entries. Only branches of which that is true are unloaded.
 *
 * A row begins with varints: depth + 1, entries, digits, the last id in use (only at the root), and for each digit the
 * id of the branch below, or 0. The hashes of the children follow, and then the key up to where the branch divides.
 */
import { toBinaryString } from "../../../base/bytes.ts";
import { HASH_BYTES } from "../../../base/hash.ts";
import { toSuccessorKey } from "./stateProofTree.ts";
import { Branch, DIGIT_MAX, ROOT_ID, StoredBranch } from "./stateBranch.ts";
import { hashBranch, LeafCache, makeDamageError, type ReadRange } from "./leafCache.ts";
import { StateTree } from "./stateTree.ts";
import { TreeBuilder } from "./treeBuilder.ts";

/**
 * Minimum number of entries for which the tree is stored. A smaller state is read within a second, even at 1 MiB per
 * entry.
 */
const ENTRIES_MIN = 1_000;
/**
 * Depth from which a branch's key is stored in a separate row, under the negated id, so that a long key is written only
 * once.
 */
const LONG_KEY_DEPTH = 4 * 256;
const REBUILD_ENTRIES = 64;
const ROW_NUMBERS = 5 + DIGIT_MAX;

export interface TreeRow {
  readonly id: number;
  /** The encoded branch, as a binary string. Null deletes the row, or for the root's id all rows. */
  readonly content: string | null;
}

export interface TreeRows {
  /**
   * Reads a row; undefined if it is missing or fails its checksum. The checksum is needed because the tree's hashes
   * cover only part of a row. A row that has changed since the root's was read may be stale.
   */
  read(id: number): string | undefined;
  /** Replaces {@link ENTRIES_MIN}, so that the simulator can store small trees. */
  readonly entriesMin?: number;
  /** Number of branches that are loaded or created before the unchanged ones are unloaded. Default: no limit. */
  readonly branchesMax?: number;
}

export class TreeStore {
  readonly #rows: TreeRows;
  readonly #leaves: LeafCache;
  readonly #range: ReadRange;
  /** Root of the tree that was opened or saved last. */
  #savedRoot: Branch | undefined;
  /** Rebuilt rows that overwrite damaged rows in the next flush. */
  #repairs: TreeRow[] = [];
  /** Root of the newest tree whose rows can be read. */
  #flushedRoot: Branch | undefined;
  /** The number of loads since branches were last unloaded, and the last id in use at that time. */
  #sinceUnload = { loads: 0, branchId: 0 };
  /** The number of branches that the last unloading had to keep. They count as loads once a flush may have freed them. */
  #kept = 0;
  #mayReadStaleRows = false;

  /** @param range reads the state database */
  constructor(rows: TreeRows, leaves: LeafCache, range: ReadRange) {
    this.#rows = rows;
    this.#leaves = leaves;
    this.#range = range;
  }

  /** Returns the stored tree, if it has this hash or none is given. */
  open(stateHash?: string): StateTree | undefined {
    const root = this.#read(ROOT_ID);
    const tree = root && StateTree.fromRoot(root, this.#leaves);
    if (tree === undefined || (stateHash !== undefined && tree.stateHash !== stateHash)) return undefined;
    this.#savedRoot = this.#flushedRoot = root;
    this.#sinceUnload = { loads: 0, branchId: this.#leaves.lastBranchId };
    return tree;
  }

  /** Returns the rows to write, in order, with the root last. The tree must descend from the one that was saved before. */
  save(tree: StateTree): TreeRow[] {
    const before = this.#savedRoot;
    if (before === undefined && !isWorthStoring(tree, this.#rows.entriesMin)) return [];
    this.#savedRoot = tree.root;
    const rows = listChangedRows(before, tree.root, this.#leaves);
    return before === undefined ? [{ id: ROOT_ID, content: null }, ...rows] : this.#repairs.splice(0).concat(rows);
  }

  /** Notes that all rows which {@link save} has returned can be read. */
  onFlushed(): void {
    this.#flushedRoot = this.#savedRoot;
    this.#sinceUnload.loads += this.#kept;
    this.#kept = 0;
  }

  /**
   * Unloads branches if there are too many. A branch that the flushed tree shares with the newest one is in all trees
   * between them, so they all lose its children at once. No change may be under way, because it has copies.
   */
  trim(newest: StateTree): void {
    const { lastBranchId, growthFactor } = this.#leaves;
    const count = this.#sinceUnload.loads + lastBranchId - this.#sinceUnload.branchId;
    // Only a loaded branch finds its cached leaves, so more leaves need more branches.
    const limit = growthFactor * (this.#rows.branchesMax ?? Number.POSITIVE_INFINITY);
    if (this.#flushedRoot === undefined || count <= limit) return;
    const pairs: [Branch, Branch][] = [[this.#flushedRoot, newest.root]];
    for (const [flushed, branch] of pairs)
      for (let digit = 0; digit <= DIGIT_MAX; digit++) {
        const [old, child] = [flushed.peekChild(digit), branch.peekChild(digit)];
        if (!(old instanceof Branch && child instanceof Branch) || old.id !== child.id) continue;
        if (flushed === branch) branch.replace(digit, new StoredBranch(child.id, this.#load));
        else pairs.push([old, child]);
      }
    this.#sinceUnload = { loads: 0, branchId: lastBranchId };
    this.#kept = collectBranches([newest.root], () => true).length;
    this.#mayReadStaleRows = true;
  }

  readonly #load = (id: number, above: Branch, digit: number): Branch => {
    if (this.#mayReadStaleRows) this.#rows.read(ROOT_ID);
    this.#mayReadStaleRows = false;
    this.#sinceUnload.loads++;
    const branch = this.#read(id);
    if (branch !== undefined && hashBranch(branch.hashes) === above.getChildHash(digit)) return branch;
    return this.#rebuildDamagedBranch(id, above, digit);
  };

  #read(id: number): Branch | undefined {
    const content = this.#rows.read(id);
    if (content === undefined) return undefined;
    const { numbers, hashesAt } = decodeRowHeaderVarints(content);
    const [level = 0, size = 0, digits = 0, lastId = 0, ...below] = numbers;
    const depth = level - 1;
    const keyAt = hashesAt + HASH_BYTES * below.filter((_, digit) => (digits & (1 << digit)) !== 0).length;
    const key = depth < LONG_KEY_DEPTH ? content.slice(keyAt) : this.#rows.read(-id);
    if (key === undefined) return undefined;
    const branch = new Branch(id, key, depth, size);
    branch.digits = digits;
    branch.hashes = content.slice(hashesAt, keyAt);
    branch.isSaved = true;
    for (const [digit, each] of below.entries())
      if (each !== 0) branch.replace(digit, new StoredBranch(each, this.#load));
    if (id === ROOT_ID) this.#leaves.lastBranchId = lastId;
    return branch;
  }

  /** Rebuilds a branch from the state's entries, because its stored row is damaged. */
  #rebuildDamagedBranch(id: number, above: Branch, digit: number): Branch {
    const [start, end] = above.getChildKeyRange(digit);
    const builder = new TreeBuilder(this.#leaves, start);
    for (let from: string | undefined = start; from !== undefined;) {
      const entries = this.#range(from, end, REBUILD_ENTRIES);
      for (const { key, value } of entries) builder.add(key, value);
      const last = entries[REBUILD_ENTRIES - 1];
      from = last && toSuccessorKey(last.key);
    }
    const root = builder.end();
    if (root?.hashes !== above.getChildHash(digit)) throw makeDamageError();
    const branch = (root.loadChild(0) as Branch).copy(id);
    for (const row of listChangedRows(undefined, branch, this.#leaves)) this.#repairs.push(row);
    return branch;
  }
}

export type WriteTreeRows = (rows: readonly TreeRow[]) => void;

/** Builds the tree over a whole state, and passes its rows on as they are finished, so its memory does not grow. */
export class TreeRowStream {
  readonly #leaves = new LeafCache(0);
  readonly #finished: Branch[] = [];
  readonly #builder = new TreeBuilder(this.#leaves, "", (branch) => this.#finished.push(branch));
  readonly #write: WriteTreeRows | undefined;

  /** @param write stores rows in a database that has no tree yet */
  constructor(write?: WriteTreeRows) {
    this.#write = write;
  }

  /** Adds the next entries, in key order. */
  add(entries: Iterable<{ readonly key: Uint8Array; readonly value: Uint8Array }>): void {
    for (const { key, value } of entries) this.#builder.add(toBinaryString(key), value);
    this.#writeFinished();
  }

  /**
   * Writes the root, or deletes the rows of a tree that is not worth storing.
   * @returns the state hash; undefined if the entries were out of order
   */
  end(): string | undefined {
    const root = this.#builder.end();
    const tree = root && StateTree.fromRoot(root, this.#leaves);
    if (tree !== undefined && isWorthStoring(tree)) {
      this.#finished.push(tree.root);
      this.#writeFinished();
    } else this.#write?.([{ id: ROOT_ID, content: null }]);
    return tree?.stateHash;
  }

  #writeFinished(): void {
    const branches = this.#finished.splice(0);
    this.#write?.(branches.flatMap((branch) => listChangedRows(undefined, branch, this.#leaves)));
  }
}

function isWorthStoring(tree: StateTree, entriesMin = ENTRIES_MIN): boolean {
  return tree.isComplete && tree.size >= entriesMin;
}

/** Lists the rows that turn one stored tree into another, and marks its branches as saved. Shared branches are skipped. */
function listChangedRows(before: Branch | undefined, after: Branch, { lastBranchId }: LeafCache): TreeRow[] {
  const { copies, added, removed } = diffBranches(before, after);
  const shared = new Set<Branch>();
  const moved = collectBranches(added, (branch) => {
    if (branch.isSaved) shared.add(branch);
    return !branch.isSaved;
  });
  const replaced = new Map<number, Branch>();
  for (const branch of collectBranches(removed, (each) => !shared.has(each))) replaced.set(branch.id, branch);
  const rows: TreeRow[] = [];
  for (const branch of moved)
    if (!replaced.delete(branch.id) && branch.depth >= LONG_KEY_DEPTH)
      rows.push({ id: -branch.id, content: truncateKeyToDepth(branch) });
  for (const branch of copies.concat(moved).reverse()) {
    rows.push({ id: branch.id, content: encodeBranch(branch, lastBranchId) });
    branch.isSaved = true;
  }
  const gone = [...replaced.values()].flatMap(({ id, depth }) => (depth < LONG_KEY_DEPTH ? id : [id, -id]));
  return gone.map((id): TreeRow => ({ id, content: null })).concat(rows);
}

/**
 * Compares two trees from the root down, as far as their shapes match.
 * @returns the changed branches in the matching part, and the roots of the added and removed subtrees
 */
function diffBranches(before: Branch | undefined, after: Branch): Record<"copies" | "added" | "removed", Branch[]> {
  const [originals, copies, added, removed]: [Branch[], Branch[], Branch[], Branch[]] = [[], [], [], []];
  const pair = (old: unknown, part: unknown): void => {
    if (old === part) return;
    if (old instanceof Branch && part instanceof Branch && old.id === part.id && !part.isSaved) {
      originals.push(old);
      copies.push(part);
      return;
    }
    if (old instanceof Branch) removed.push(old);
    if (part instanceof Branch) added.push(part);
  };
  pair(before, after);
  for (let at = 0; at < copies.length; at++)
    for (let digit = 0; digit <= DIGIT_MAX; digit++)
      pair(originals[at]?.peekChild(digit), copies[at]?.peekChild(digit));
  return { copies, added, removed };
}

function encodeBranch(branch: Branch, lastBranchId: number): string {
  const { id, depth, size, digits, hashes } = branch;
  const codes: number[] = [];
  for (const number of [depth + 1, size, digits, id === ROOT_ID ? lastBranchId : 0]) pushVarint(codes, number);
  for (let digit = 0; digit <= DIGIT_MAX; digit++) {
    const part = branch.peekChild(digit);
    pushVarint(codes, typeof part === "number" ? 0 : part.id);
  }
  return String.fromCharCode(...codes) + hashes + (depth < LONG_KEY_DEPTH ? truncateKeyToDepth(branch) : "");
}

function pushVarint(codes: number[], number: number): void {
  let rest = number;
  for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) codes.push(0x80 | (rest & 0x7f));
  codes.push(rest & 0x7f);
}

function decodeRowHeaderVarints(content: string): { readonly numbers: number[]; readonly hashesAt: number } {
  const numbers: number[] = [];
  let at = 0;
  while (numbers.length < ROW_NUMBERS) {
    let number = 0;
    for (let weight = 1, code = 0x80; code >= 0x80; weight *= 0x80) {
      code = content.charCodeAt(at++);
      number += weight * (code & 0x7f);
    }
    numbers.push(number);
  }
  return { numbers, hashesAt: at };
}

function truncateKeyToDepth({ key, depth }: Branch): string {
  return key.slice(0, (depth >> 2) + 1);
}

/** Lists the loaded branches breadth first. Skips each branch for which `isTaken` is false, with its subtree. */
function collectBranches(tops: readonly Branch[], isTaken: (branch: Branch) => boolean): Branch[] {
  const found = tops.filter(isTaken);
  for (const branch of found)
    for (let digit = 0; digit <= DIGIT_MAX; digit++) {
      const part = branch.peekChild(digit);
      if (part instanceof Branch && isTaken(part)) found.push(part);
    }
  return found;
}
