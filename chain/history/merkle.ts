/**
 * Merkle trees after RFC 9162, section 2.1: roots, inclusion proofs, consistency proofs, and the frontier of an
 * append-only tree. They are used for the transactions and receipts of a block, and for the ids of all blocks.
 *
 * A tree is given by its leaf hashes, n x 32 bytes in one buffer; 10,000 separate hashes would need ten times the
 * memory. The RFC splits n leaves at the largest power of two below n. Pairing neighbours level by level, and moving an
 * odd last node up unhashed, gives the same tree. That is how it is computed here.
 */
import { equalBytes } from "../../base/bytes.ts";
import { type DecodeError, type Decoded, fixedBytes, message, repeated, uint } from "../../base/codec.ts";
import { HASH_BYTES, sha256, sha256Into, sha256Parts } from "../../base/hash.ts";
import { ScratchBuffer } from "../../base/byteAllocators.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { isNonNegativeInteger } from "../../base/jsonGuards.ts";

const LEAF_PREFIX = 0x00;
const NODE_PREFIX = 0x01;
const PAIR_BYTES = 2 * HASH_BYTES;

/** Root of the tree without leaves: SHA-256 of the empty string. */
export const EMPTY_ROOT: Uint8Array = sha256(new Uint8Array(0));

// Reused inputs of SHA-256, with the prefix as first byte. Their content is not needed between calls.
const nodeInput = new Uint8Array(1 + PAIR_BYTES);
nodeInput[0] = NODE_PREFIX;
/** Maximum leaf size that fits the reused buffer. With default limits, every transaction fits. */
const LEAF_INPUT_BYTES = 64 * 1024;
const leafInput = new Uint8Array(1 + LEAF_INPUT_BYTES);
leafInput[0] = LEAF_PREFIX;
const levelScratch = new ScratchBuffer();

/** Hash of a leaf: SHA-256(0x00 || bytes). The id of a transaction is this hash. */
export function hashLeaf(bytes: Uint8Array): Uint8Array {
  // A large leaf, such as a part of a snapshot, is not copied.
  if (bytes.length > LEAF_INPUT_BYTES) return new Uint8Array(sha256Parts([Uint8Array.of(LEAF_PREFIX), bytes]));
  const input = getLeafBuffer(bytes.length);
  input.set(bytes, 1);
  return sha256(input);
}

/** Hash of an inner node: SHA-256(0x01 || left || right). */
export function hashNode(left: Uint8Array, right: Uint8Array): Uint8Array {
  nodeInput.set(left, 1);
  nodeInput.set(right, 1 + HASH_BYTES);
  return sha256(nodeInput);
}

/**
 * Leaf hashes of n byte ranges of `buffer`, n x 32 bytes.
 *
 * @param ranges start and end (exclusive) of each leaf, 2n numbers
 * @throws RangeError for a range outside the buffer
 */
export function hashLeaves(buffer: Uint8Array, ranges: Uint32Array): Uint8Array {
  const count = ranges.length >>> 1;
  const hashes = new Uint8Array(count * HASH_BYTES);
  let input = getLeafBuffer(0);
  for (let i = 0; i < count; i++) {
    const start = ranges[2 * i] as number;
    const end = ranges[2 * i + 1] as number;
    if (start > end || end > buffer.length) throw new RangeError(`leaf ${i}: ${start} to ${end} of ${buffer.length}`);
    // Transactions of one block often have the same length, so the view is reused until the length changes.
    if (input.length !== 1 + end - start) input = getLeafBuffer(end - start);
    input.set(buffer.subarray(start, end), 1);
    sha256Into(input, hashes, i * HASH_BYTES);
  }
  return hashes;
}

function getLeafBuffer(leafBytes: number): Uint8Array {
  if (leafBytes <= LEAF_INPUT_BYTES) return leafInput.subarray(0, 1 + leafBytes);
  const input = new Uint8Array(1 + leafBytes);
  input[0] = LEAF_PREFIX;
  return input;
}

/** Merkle root of n leaf hashes (n x 32 bytes): MTH(D[n]), section 2.1.1. `hashes` is not changed. */
export function computeMerkleRoot(hashes: Uint8Array): Uint8Array {
  const count = countLeaves(hashes);
  return count === 0 ? Uint8Array.from(EMPTY_ROOT) : computeRangeRoot(hashes, 0, count);
}

/** Merkle root of the leaves `start` to `end` (exclusive), at least one. */
function computeRangeRoot(hashes: Uint8Array, start: number, end: number): Uint8Array {
  const level = levelScratch.borrow((end - start) * HASH_BYTES);
  level.set(hashes.subarray(start * HASH_BYTES, end * HASH_BYTES));
  for (let nodes = end - start; nodes > 1; nodes = hashLevelIntoParents(level, nodes));
  return copyHashes(level, 0, 1);
}

/**
 * Merkle root of `count` equal leaves, at least one. Gives the same as {@link computeMerkleRoot} with at most two hashes
 * per level.
 */
export function computeUniformRoot(leafHash: Uint8Array, count: number): Uint8Array {
  if (!isNonNegativeInteger(count) || count === 0) throw new RangeError(`${count} leaves`);
  /** Hash of all nodes of a level except the last one. */
  let each = leafHash;
  let last = leafHash;
  for (let nodes = count; nodes > 1; nodes = Math.ceil(nodes / 2)) {
    const pair = nodes > 2 ? hashNode(each, each) : each;
    // An odd last node moves up unhashed.
    if (nodes % 2 === 0) last = last === each && nodes > 2 ? pair : hashNode(each, last);
    each = pair;
  }
  return last;
}

/** Replaces the first `nodes` hashes of `level` by their parents. @returns the number of parents */
function hashLevelIntoParents(level: Uint8Array, nodes: number): number {
  const pairs = nodes >>> 1;
  for (let i = 0; i < pairs; i++) {
    nodeInput.set(level.subarray(i * PAIR_BYTES, (i + 1) * PAIR_BYTES), 1);
    sha256Into(nodeInput, level, i * HASH_BYTES);
  }
  if (nodes === 2 * pairs) return pairs;
  level.copyWithin(pairs * HASH_BYTES, (nodes - 1) * HASH_BYTES, nodes * HASH_BYTES);
  return pairs + 1;
}

/**
 * Inclusion proof of a leaf: its siblings on the way to the root, lowest first. PATH(index, D[n]), section 2.1.3.1.
 * Computes n hashes.
 *
 * @throws RangeError if the leaf does not exist
 */
export function buildInclusionProof(hashes: Uint8Array, index: number): Uint8Array[] {
  let nodes = countLeaves(hashes);
  if (!isNonNegativeInteger(index) || index >= nodes) throw new RangeError(`leaf ${index} of ${nodes}`);
  const level = copyHashes(hashes, 0, nodes);
  const proof: Uint8Array[] = [];
  for (let at = index; nodes > 1; at >>>= 1) {
    const sibling = at ^ 1;
    if (sibling < nodes) proof.push(copyHashes(level, sibling, sibling + 1));
    nodes = hashLevelIntoParents(level, nodes);
  }
  return proof;
}

/**
 * Whether `proof` shows that `leafHash` is leaf `index` of the tree with `treeSize` leaves and this root. Section
 * 2.1.3.2.
 */
export function verifyInclusion(
  leafHash: Uint8Array,
  index: number,
  treeSize: number,
  proof: readonly Uint8Array[],
  root: Uint8Array,
): boolean {
  if (!isNonNegativeInteger(index) || !isNonNegativeInteger(treeSize) || index >= treeSize) return false;
  if (!isHash(leafHash) || !proof.every(isHash)) return false;
  const path = new ProofCursor(index, treeSize - 1);
  let hash = leafHash;
  for (const sibling of proof) {
    if (path.last === 0) return false;
    hash = path.isSiblingLeft() ? hashNode(sibling, hash) : hashNode(hash, sibling);
    path.ascend();
  }
  return path.last === 0 && equalBytes(hash, root);
}

/**
 * Consistency proof: the tree of the first `firstSize` leaves is the beginning of this one. PROOF(firstSize, D[n]),
 * section 2.1.4.1. It is empty if `firstSize` is 0 or the size of the tree, because nothing is to be proven then.
 * Computes n hashes.
 *
 * @throws RangeError if `firstSize` is greater than the tree
 */
export function buildConsistencyProof(hashes: Uint8Array, firstSize: number): Uint8Array[] {
  const count = countLeaves(hashes);
  if (!isNonNegativeInteger(firstSize) || firstSize > count)
    throw new RangeError(`first ${firstSize} leaves of ${count}`);
  if (firstSize === 0 || firstSize === count) return [];
  const proof: Uint8Array[] = [];
  let start = 0;
  let end = count;
  let first = firstSize; // number of the first tree's leaves in start..end
  // True while `start` is 0. If it stays true, the final range is the first tree, whose root the verifier knows.
  let known = true;
  while (first < end - start) {
    const split = start + findPowerOfTwoBelow(end - start);
    if (first <= split - start) {
      proof.push(computeRangeRoot(hashes, split, end));
      end = split;
    } else {
      proof.push(computeRangeRoot(hashes, start, split));
      first -= split - start;
      start = split;
      known = false;
    }
  }
  if (!known) proof.push(computeRangeRoot(hashes, start, end));
  return proof.reverse();
}

/**
 * Whether `proof` shows that the tree with `firstRoot` consists of the first `firstSize` leaves of the tree with
 * `secondRoot`. Section 2.1.4.2. An empty tree is the beginning of every tree.
 */
export function verifyConsistency(
  firstSize: number,
  secondSize: number,
  firstRoot: Uint8Array,
  secondRoot: Uint8Array,
  proof: readonly Uint8Array[],
): boolean {
  if (!isNonNegativeInteger(firstSize) || !isNonNegativeInteger(secondSize) || firstSize > secondSize) return false;
  if (!isHash(firstRoot) || !isHash(secondRoot) || !proof.every(isHash)) return false;
  if (firstSize === 0 && !equalBytes(firstRoot, EMPTY_ROOT)) return false;
  if (firstSize === secondSize) return proof.length === 0 && equalBytes(firstRoot, secondRoot);
  if (firstSize === 0) return proof.length === 0;

  const path = new ProofCursor(firstSize - 1, secondSize - 1);
  path.ascendWhileRight();
  // If the first tree is one complete subtree, the proof leaves out its root, with which the path starts.
  const nodes = path.at === 0 ? [firstRoot, ...proof] : proof;
  const [start, ...rest] = nodes;
  if (proof.length === 0 || start === undefined) return false;
  let first = start;
  let second = start;
  for (const node of rest) {
    if (path.last === 0) return false;
    if (path.isSiblingLeft()) {
      first = hashNode(node, first);
      second = hashNode(node, second);
    } else {
      second = hashNode(second, node);
    }
    path.ascend();
  }
  return path.last === 0 && equalBytes(first, firstRoot) && equalBytes(second, secondRoot);
}

/**
 * Position of a node on its level, and last position of the level: `fn` and `sn` in the RFC's algorithms. They may be
 * up to 2^53 - 1, so they are halved without 32-bit operators.
 */
class ProofCursor {
  at: number;
  last: number;

  constructor(at: number, last: number) {
    this.at = at;
    this.last = last;
  }

  /**
   * Whether the next sibling is on the left: the node is a right child, or an odd last node that moves up until it is
   * one.
   */
  isSiblingLeft(): boolean {
    return this.at % 2 === 1 || this.at === this.last;
  }

  /** Moves to the parent. An odd last node first moves up to the level where it is a right child. */
  ascend(): void {
    if (this.isSiblingLeft()) while (this.at % 2 === 0 && this.at !== 0) this.ascendOneLevel();
    this.ascendOneLevel();
  }

  ascendWhileRight(): void {
    while (this.at % 2 === 1) this.ascendOneLevel();
  }

  private ascendOneLevel(): void {
    this.at = Math.floor(this.at / 2);
    this.last = Math.floor(this.last / 2);
  }
}

/**
 * Frontier of an append-only tree: the roots of its complete subtrees, largest (leftmost) first. It is enough to add
 * leaves and to compute the root. Immutable.
 */
export interface Frontier {
  /** Number of leaves. */
  readonly size: number;
  /** One root for each 1 in the binary form of `size`. */
  readonly peaks: readonly Uint8Array[];
}

export const EMPTY_FRONTIER: Frontier = { size: 0, peaks: [] };

/**
 * Returns the frontier with one more leaf. Shares subtree roots with the old frontier, and computes one hash on
 * average.
 */
export function appendLeaf(frontier: Frontier, leaf: Uint8Array): Frontier {
  let kept = frontier.peaks.length;
  let peak = leaf;
  for (let rest = frontier.size; rest % 2 === 1; rest = (rest - 1) / 2) {
    peak = hashNode(frontier.peaks[--kept] as Uint8Array, peak);
  }
  const peaks = frontier.peaks.slice(0, kept);
  peaks.push(peak);
  return { size: frontier.size + 1, peaks };
}

/** Merkle root of the tree, as {@link computeMerkleRoot} gives for all its leaves. */
export function computeFrontierRoot(frontier: Frontier): Uint8Array {
  const { peaks } = frontier;
  let root = peaks.at(-1);
  if (root === undefined) return Uint8Array.from(EMPTY_ROOT);
  for (let i = peaks.length - 2; i >= 0; i--) root = hashNode(peaks[i] as Uint8Array, root);
  return root;
}

const MAX_PEAKS = 53; // number of bits of a safe integer

/** Encoding of a frontier, for peers and the disk. */
export const frontierMessage = message("Frontier", {
  size: uint(1),
  peaks: repeated(fixedBytes(2, HASH_BYTES), MAX_PEAKS),
});

export function encodeFrontier(frontier: Frontier): Uint8Array {
  return frontierMessage.encode(frontier);
}

/** Decodes a Merkle frontier. Rejects it if the number of subtree roots (peaks) does not match its size. */
export function decodeFrontier(bytes: Uint8Array): Result<Frontier, DecodeError> {
  const decoded = frontierMessage.decode(bytes);
  return decoded.ok ? toFrontier(decoded.value) : decoded;
}

/**
 * Converts a frontier that was part of another message. Copies the peaks, so that the message's memory can be freed.
 */
export function toFrontier(decoded: Decoded<typeof frontierMessage>): Result<Frontier, DecodeError> {
  const { size, peaks } = decoded;
  if (peaks.length !== countSetBits(size)) {
    return err({ code: "UNDECODABLE", message: "Frontier", detail: `${peaks.length} peaks for size ${size}` });
  }
  return ok({ size, peaks: peaks.map((peak) => Uint8Array.from(peak)) });
}

function countLeaves(hashes: Uint8Array): number {
  if (hashes.length % HASH_BYTES !== 0) throw new RangeError(`${hashes.length} bytes are not a list of hashes`);
  return hashes.length / HASH_BYTES;
}

/** Copies the hashes `start` to `end`. `slice` would not do: a Buffer's slice is a view. */
function copyHashes(hashes: Uint8Array, start: number, end: number): Uint8Array {
  const copy = new Uint8Array((end - start) * HASH_BYTES);
  copy.set(hashes.subarray(start * HASH_BYTES, end * HASH_BYTES));
  return copy;
}

function isHash(bytes: Uint8Array): boolean {
  return bytes.length === HASH_BYTES;
}

/** Largest power of two below `count`, which must be from 2 to 2^31. */
function findPowerOfTwoBelow(count: number): number {
  return 2 ** (31 - Math.clz32(count - 1));
}

function countSetBits(value: number): number {
  let ones = 0;
  for (let rest = value; rest > 0; rest = Math.floor(rest / 2)) ones += rest % 2;
  return ones;
}

/**
 * Extracts the frontier of all leaves before `index` from that leaf's inclusion proof: the proof's left siblings are
 * the frontier's subtree roots.
 */
export function extractFrontier(index: number, treeSize: number, proof: readonly Uint8Array[]): Frontier {
  const path = new ProofCursor(index, treeSize - 1);
  const peaks: Uint8Array[] = [];
  for (const node of proof) {
    if (path.isSiblingLeft()) peaks.unshift(node);
    path.ascend();
  }
  return { size: index, peaks };
}
