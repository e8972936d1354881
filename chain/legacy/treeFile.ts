/**
 * Reads the file `state.tree`, in which releases up to 0.4.0 keep the branches of the state tree when they stop.
 *
 * The hash of the root comes first, and then the branches, from the root down and from left to right. Each has its key up to
 * where it divides (after its length, 2 bytes), the depth (4), the number of entries (8), its digits and which of its parts
 * are branches (a bit each, 1 byte each), and the hashes of the parts.
 */
import { type BinaryBuffer, readUint64 } from "../../base/bytes.ts";
import { HASH_BYTES } from "../../base/hash.ts";
import { Branch, DIGIT_MAX, createRootBranch } from "../state/tree/stateBranch.ts";
import type { LeafCache } from "../state/tree/leafCache.ts";

/** Size of a branch without its key and its hashes. */
const BRANCH_HEADER_BYTES = 16;

/** Decodes a `state.tree` file whose checksum was verified. @returns the root branch */
export function unpackBranches(bytes: BinaryBuffer, leaves: LeafCache): Branch {
  const root = createRootBranch(bytes.toString("latin1", 0, HASH_BYTES), 0);
  /** Stack of the branches that remain to be read, with the leftmost on top. */
  const left = [{ above: root, digit: 0 }];
  for (let at = HASH_BYTES; at < bytes.length;) {
    const { above, digit } = left.pop() as (typeof left)[number];
    const view = new DataView(bytes.buffer, bytes.byteOffset + at, BRANCH_HEADER_BYTES);
    const depth = view.getUint32(2);
    // The key's length is either `length` or, if the key ends at the branch's depth, one less. The stored 16-bit length
    // can overflow, so it is only used to choose between the two.
    const length = (depth >> 2) + 1;
    const hashesAt = at + BRANCH_HEADER_BYTES + length - (view.getUint16(0) === (length & 0xffff) ? 0 : 1);
    const key = bytes.toString("latin1", at + BRANCH_HEADER_BYTES, hashesAt);
    const branch = new Branch(++leaves.lastBranchId, key, depth, readUint64(bytes, at + 6));
    branch.digits = view.getUint8(14);
    const branches = view.getUint8(15);
    at = hashesAt + HASH_BYTES * branch.count;
    branch.hashes = bytes.toString("latin1", hashesAt, at);
    above.replace(digit, branch);
    for (let each = DIGIT_MAX; each >= 0; each--)
      if ((branches & (1 << each)) !== 0) left.push({ above: branch, digit: each });
  }
  root.size = (root.loadChild(0) as Branch).size;
  return root;
}
