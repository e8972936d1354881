/**
 * Ranges of irreversible blocks, for nodes that are far behind (docs/design/protocol.md, section 3, "Far behind"). A
 * range is verified by hashes: each block is the parent of the next, and a Merkle path links the last one to the
 * history root of a block with a verified certificate, the "anchor".
 */
import { type DecodeError, type Decoded, fixedBytes, hash, message, repeated, uint } from "../../base/codec.ts";
import { fromTrustedHex } from "../../base/bytes.ts";
import { HASH_BYTES } from "../../base/hash.ts";
import { err, mapOk, ok, type Result } from "../../base/result.ts";
import { type Block, BLOCK_MAX_BYTES, decodeBlock, encodeBlockParts } from "../../chain/block/block.ts";
import { type ByteList, getElement, scanList } from "../../chain/block/byteList.ts";
import { hashLeaf, verifyInclusion } from "../../chain/history/merkle.ts";
import { countDelimitedBytes, scanLengthDelimited, writeLengthPrefix } from "../../chain/block/protobufScan.ts";
import type { RangeAnchor } from "../certificate.ts";

/** Maximum number of blocks in one response. */
export const RANGE_BLOCKS_MAX = 1024;
/** Maximum length of a Merkle path, for a tree with 2^53 leaves. */
const MERKLE_PATH_MAX = 53;

/** Requests the irreversible blocks `from` to `to`, with a Merkle proof against the certified block `anchorId`. */
export const rangeRequestMessage = message("RangeRequest", {
  from: uint(1),
  /** Last requested block. The answer may end earlier. */
  to: uint(2),
  anchorHeight: uint(3),
  anchorId: hash(4),
});
export type RangeRequest = Decoded<typeof rangeRequestMessage>;

/** Merkle proof that the last block of a range is an ancestor of a certified block, the "anchor". */
export const rangeProofMessage = message("RangeProof", {
  from: uint(1),
  anchorHeight: uint(2),
  /**
   * Merkle path from the last block's id to the anchor's `historyRoot`, lowest sibling first; empty if the last block
   * is the anchor.
   */
  path: repeated(fixedBytes(3, HASH_BYTES), MERKLE_PATH_MAX),
});
export type RangeProof = Decoded<typeof rangeProofMessage>;

/** A received range. Its blocks are not decoded yet. */
export interface RangeResponse {
  /** Encoded blocks in ascending order; empty if the peer does not have them. */
  readonly blocks: ByteList;
  readonly proof: RangeProof;
  /** Set by the receiver if any block in the range has an invalid producer signature. */
  readonly hasSpoiled?: boolean;
}

/** Why a range is not what was requested. Its sender is at fault. */
export interface RangeFault {
  readonly code: "RANGE_BOUNDS" | "RANGE_BLOCK" | "RANGE_LINK" | "RANGE_PROOF";
  readonly detail: string;
}

const BLOCKS_TAG = 0x0a;
const PROOF_TAG = 0x12;

/** The parts of a block that are sent, unchanged. */
export type BlockParts = Pick<Block, "headerBytes" | "signature" | "body">;

export function encodeRangeResponse(blocks: readonly BlockParts[], proof: RangeProof, prefix: number): Uint8Array {
  const parts = blocks.map(encodeBlockParts);
  const sizes = parts.map((each) => each.reduce((sum, part) => sum + part.length, 0));
  const tail = rangeProofMessage.encode(proof);
  const length = sizes.reduce((sum, size) => sum + countDelimitedBytes(size), 1 + countDelimitedBytes(tail.length));
  const frame = new Uint8Array(length);
  frame[0] = prefix;
  let at = 1;
  for (let i = 0; i < parts.length; i++) {
    at = writeLengthPrefix(frame, at, BLOCKS_TAG, sizes[i] as number);
    for (const part of parts[i] as Uint8Array[]) {
      frame.set(part, at);
      at += part.length;
    }
  }
  frame.set(tail, writeLengthPrefix(frame, at, PROOF_TAG, tail.length));
  return frame;
}

export function decodeRangeResponse(content: Uint8Array): Result<RangeResponse, DecodeError> {
  const blocks = scanList(content, 0, { maxCount: RANGE_BLOCKS_MAX, maxElementBytes: BLOCK_MAX_BYTES });
  if (!blocks.ok) return blocks;
  const range = scanLengthDelimited(content, blocks.value.end, PROOF_TAG);
  if (range === undefined || range.end !== content.length) {
    return err({ code: "UNDECODABLE", message: "RangeResponse", detail: "proof" });
  }
  const decoded = rangeProofMessage.decode(content.subarray(range.start, range.end));
  return mapOk(decoded, (proof) => ({ blocks: blocks.value.list, proof }));
}

/**
 * Decodes a range and verifies it: its blocks begin at `from` and end at `to` or earlier, each is the parent of the
 * next, and the last one is in the anchor's history. That proves all of them but their producers' signatures, which
 * the inbox checks.
 */
export function verifyRange(
  { blocks: list, proof }: RangeResponse,
  from: number,
  to: number,
  anchor: RangeAnchor,
): Result<Block[], RangeFault> {
  if (list.count === 0 || list.count > to - from + 1)
    return failRange("RANGE_BOUNDS", `${list.count} blocks from ${from}`);
  const blocks: Block[] = [];
  for (let i = 0; i < list.count; i++) {
    const decoded = decodeBlock(getElement(list, i));
    if (!decoded.ok) return failRange("RANGE_BLOCK", `block ${from + i}: ${decoded.error.code}`);
    const block = decoded.value;
    if (block.header.height !== from + i) return failRange("RANGE_LINK", `block ${block.header.height} at ${from + i}`);
    const below = blocks.at(-1);
    if (below !== undefined && block.header.parent !== below.id)
      return failRange("RANGE_LINK", `parent of ${from + i}`);
    blocks.push(block);
  }
  const last = blocks.at(-1) as Block;
  if (!isInAnchorHistory(last, proof.path, anchor))
    return failRange("RANGE_PROOF", `block ${last.header.height} ${last.id}`);
  return ok(blocks);
}

function isInAnchorHistory({ id, header }: Block, path: readonly Uint8Array[], anchor: RangeAnchor): boolean {
  if (header.height === anchor.height) return id === anchor.id && path.length === 0;
  return verifyInclusion(
    hashLeaf(fromTrustedHex(id)),
    header.height,
    anchor.height,
    path,
    fromTrustedHex(anchor.historyRoot),
  );
}

function failRange(code: RangeFault["code"], detail: string): Result<never, RangeFault> {
  return err({ code, detail });
}
