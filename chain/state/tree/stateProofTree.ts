/**
 * Proofs of the state: a pruned copy of the tree in `stateTree.ts` (docs/design/proofs.md). It shows some neighbouring entries,
 * and has a hash in the place of each subtree that it leaves out. Whoever checks it needs no knowledge of how the tree is
 * balanced: it only has to lead to the root, and entries without anything between them are neighbours.
 *
 * Encoding, from the root down and from left to right: 00, length of the key (2 bytes), key, SHA-256 of the value: an
 * entry. 01, number of children (1 byte): a node, whose children follow. 02, hash: a subtree that is left out. 03: an entry
 * whose key is longer than 65,535 bytes, with 4 bytes for the length.
 */
import { concatBytes, fromBinaryString, toBinaryString, toHex } from "../../../base/bytes.ts";
import { HASH_BYTES, sha256 } from "../../../base/hash.ts";

/**
 * Domain separation prefixes. No tree hash has a 64-byte input, so no tree hash can be confused with a state hash of
 * rules 1 and 2.
 */
export const HASH_PREFIX = { entry: 0x00, node: 0x01, root: 0x02 } as const;
export const PROOF_TAG = { entry: 0x00, node: 0x01, hidden: 0x02, longEntry: 0x03 } as const;

/** Maximum length of a key that is encoded with a two-byte length. */
const SHORT_KEY_MAX_BYTES = 0xffff;

/** Maximum number of children of a node. */
export const TREE_WIDTH = 32;
/** Maximum depth of a proof's tree. Each byte of a key adds at most four levels. */
const DEPTH_MAX = 16_384;

export interface ProofEntry {
  /** Key as a binary string. */
  readonly key: string;
  readonly valueHash: Uint8Array;
}

/** A decoded state proof. `entries` is in key order, with `undefined` for each run of entries that the proof omits. */
export interface DecodedStateProof {
  /** State hash that the header of the block must have. */
  readonly stateHash: string;
  readonly entries: readonly (ProofEntry | undefined)[];
}

/** Encodes a state entry for a proof. */
export function encodeProofEntry(key: string, value: Uint8Array): Uint8Array {
  const { length } = key;
  const head = length > SHORT_KEY_MAX_BYTES ? [PROOF_TAG.longEntry, length >>> 24, length >>> 16] : [PROOF_TAG.entry];
  return concatBytes(Uint8Array.of(...head, length >>> 8, length), fromBinaryString(key), sha256(value));
}

/** Decodes a state proof, and computes its root; undefined for invalid bytes. */
export function decodeStateProofTree(bytes: Uint8Array): DecodedStateProof | undefined {
  const entries: (ProofEntry | undefined)[] = [];
  let at = 0;
  const take = (length: number): Uint8Array => {
    if (at + length > bytes.length) throw new RangeError("it ends too early");
    return bytes.subarray(at, (at += length));
  };
  /** Stack of the inner nodes whose children are not all read yet, root first. */
  const open: { readonly count: number; readonly children: Uint8Array[] }[] = [];
  /** Reads the next element of the proof. @returns its hash; undefined for an inner node, whose children follow */
  const read = (): Uint8Array | undefined => {
    const [kind] = take(1);
    if (kind === PROOF_TAG.hidden) {
      if (entries.length === 0 || entries.at(-1) !== undefined) entries.push(undefined);
      return take(HASH_BYTES);
    }
    if (kind === PROOF_TAG.entry || kind === PROOF_TAG.longEntry) {
      const isLong = kind === PROOF_TAG.longEntry;
      const length = take(isLong ? 4 : 2).reduce((sum, byte) => 256 * sum + byte, 0);
      if (isLong && length <= SHORT_KEY_MAX_BYTES) throw new RangeError("no long key");
      const key = take(length);
      const valueHash = take(HASH_BYTES);
      entries.push({ key: toBinaryString(key), valueHash });
      return hashWithPrefix(HASH_PREFIX.entry, valueHash, key);
    }
    const [count = 0] = take(1);
    if (kind !== PROOF_TAG.node || count < 2 || count > TREE_WIDTH || open.length === DEPTH_MAX)
      throw new RangeError("no node");
    open.push({ count, children: [] });
    return undefined;
  };
  try {
    let hash = read();
    for (let node = open.at(-1); node !== undefined; node = open.at(-1)) {
      if (hash !== undefined) node.children.push(hash);
      hash =
        node.children.length < node.count ? read() : hashWithPrefix(HASH_PREFIX.node, ...(open.pop()?.children ?? []));
    }
    const keys = entries.flatMap((entry) => (entry === undefined ? [] : [entry.key]));
    const isOrdered = keys.every((key, index) => index === 0 || (keys[index - 1] as string) < key);
    if (at !== bytes.length || !isOrdered) return undefined;
    return { stateHash: toHex(hashWithPrefix(HASH_PREFIX.root, hash as Uint8Array)), entries };
  } catch (error) {
    if (error instanceof RangeError) return undefined;
    throw error;
  }
}

/**
 * Returns all entries with `start <= key < end` (`end` undefined: no upper bound); undefined if the proof may omit
 * some. The proof must include `start` or the entry before it, and also the entry after the range, unless no further
 * key fits into the range. A tree always begins with the empty key.
 */
export function getProvenRange(
  { entries }: DecodedStateProof,
  start: string,
  end: string | undefined,
): readonly ProofEntry[] | undefined {
  const before = entries.findLastIndex((entry) => entry !== undefined && entry.key <= start);
  if (before < 0) return undefined;
  const found: ProofEntry[] = [];
  for (const entry of entries.slice(before)) {
    if (entry === undefined) return undefined;
    if (entry.key >= start && (end === undefined || entry.key < end)) found.push(entry);
    if (end !== undefined && end <= toSuccessorKey(entry.key)) break;
  }
  return found;
}

/** Returns the immediate successor of a key in byte order. */
export function toSuccessorKey(key: string): string {
  return `${key}\0`;
}

/**
 * Hashes an entry, an inner node or the root of the tree, with a domain separation prefix. @param kind a byte of
 * {@link HASH_PREFIX}
 */
export function hashWithPrefix(kind: number, ...parts: readonly Uint8Array[]): Uint8Array {
  return sha256(concatBytes(Uint8Array.of(kind), ...parts));
}
