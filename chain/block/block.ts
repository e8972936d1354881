/**
 * Encodes, decodes and checks blocks: a header, the producer's signature, and a body with the transactions. Header and
 * body are retained as the received bytes, which are used for ids, hashes and storage. `proto/chain.proto` describes
 * the format.
 */
import { fromTrustedHex, toHex } from "../../base/bytes.ts";
import type { DecodeError } from "../../base/codec.ts";
import { sha256Hex } from "../../base/hash.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type ByteList, EMPTY_LIST, scanList } from "./byteList.ts";
import { type Configuration, decodeConfiguration, encodeConfiguration } from "../producers/configuration.ts";
import {
  ATTACHMENTS_MAX_BYTES,
  BLOCK_OVERHEAD_BYTES,
  HARD_LIMITS,
  HEADER_MAX_BYTES,
  SIGNATURE_BYTES,
  VIEW_MAX,
} from "../constants.ts";
import { type Header, headerMessage } from "./header.ts";
import { hashLeaves, computeMerkleRoot } from "../history/merkle.ts";
import { countDelimitedBytes, scanLengthDelimited, writeLengthPrefix } from "./protobufScan.ts";
import { type SignatureClaim, computeSigningDigest } from "./signing.ts";

export interface Block {
  readonly id: string;
  readonly header: Header;
  readonly headerBytes: Uint8Array;
  readonly signature: Uint8Array;
  /** The encoded body. `transactions` are views of it. */
  readonly body: Uint8Array;
  readonly transactions: ByteList;
  /** Transaction ids, 32 bytes each, in order: the leaves of the header's `transactionRoot`. */
  readonly transactionIds: Uint8Array;
  /** The producers that the block proposes. The header contains the hash of this set. */
  readonly nextConfiguration?: Configuration;
  /** Consensus data that is opaque to the chain layer. The header contains the hashes of `entry` and `proof`. */
  readonly entry?: Uint8Array;
  readonly proof?: Uint8Array;
  /** The encoded list of members that pay for the transactions (usageBill.ts). The header contains its hash. */
  readonly bill?: Uint8Array;
}

type BodyParts = Pick<Block, "transactions" | "nextConfiguration" | "entry" | "proof" | "bill">;

/** The fields of a block body that follow its transactions. */
export type Attachments = Pick<Block, "nextConfiguration" | "entry" | "proof" | "bill">;

export type BlockError =
  | DecodeError
  | {
      readonly code: "BODY_DOES_NOT_MATCH";
      readonly id: string;
      readonly field: "transactionRoot" | "nextConfiguration" | "entryHash" | "proofHash" | "billHash";
    };

const HEADER_TAG = 0x0a;
const SIGNATURE_TAG = 0x12;
const BODY_TAG = 0x1a;
const CONFIGURATION_TAG = 0x12;
const ENTRY_TAG = 0x1a;
const PROOF_TAG = 0x22;
const BILL_TAG = 0x2a;

/** Maximum size of an encoded block, whatever the genesis allows. */
export const BLOCK_MAX_BYTES = HARD_LIMITS.blockBytes + BLOCK_OVERHEAD_BYTES;

/** Decodes a block from a peer or the disk, and checks that its body matches its header. */
export function decodeBlock(bytes: Uint8Array): Result<Block, BlockError> {
  const parts = splitBlock(bytes);
  if (!parts.ok) return parts;
  const { headerBytes, signature, body } = parts.value;
  return assembleBlock(headerBytes, signature, body);
}

/** Splits an encoded block into its three parts, as views. Their content is not checked. */
export function splitBlock(bytes: Uint8Array): Result<Pick<Block, "headerBytes" | "signature" | "body">, DecodeError> {
  const header = scanLengthDelimited(bytes, 0, HEADER_TAG);
  if (header === undefined) return err(makeDecodeError("header"));
  const signature = scanLengthDelimited(bytes, header.end, SIGNATURE_TAG);
  if (signature === undefined) return err(makeDecodeError("signature"));
  let body = { start: signature.end, end: signature.end };
  if (signature.end !== bytes.length) {
    const scanned = scanLengthDelimited(bytes, signature.end, BODY_TAG);
    if (scanned === undefined || scanned.end !== bytes.length) return err(makeDecodeError("body"));
    if (scanned.start === scanned.end) return err(makeDecodeError("an empty body is left out"));
    body = scanned;
  }
  return ok({
    headerBytes: bytes.subarray(header.start, header.end),
    signature: bytes.subarray(signature.start, signature.end),
    body: bytes.subarray(body.start, body.end),
  });
}

/**
 * Extracts the producer's signature claim from an encoded block; undefined if its header does not decode. The body is
 * not decoded.
 */
export function readBlockSignatureClaim(chainId: string, bytes: Uint8Array): SignatureClaim | undefined {
  const parts = splitBlock(bytes);
  if (!parts.ok || parts.value.signature.length !== SIGNATURE_BYTES) return undefined;
  const { headerBytes, signature } = parts.value;
  const header = headerMessage.decode(headerBytes);
  if (!header.ok) return undefined;
  return toBlockSignatureClaim(chainId, { id: sha256Hex(headerBytes), header: header.value, signature });
}

/** Decodes only the header and the transaction ids of a block whose body is known to match; undefined if it cannot. */
export function decodeTransactionIds(
  headerBytes: Uint8Array,
  body: Uint8Array,
): Pick<Block, "header" | "transactionIds"> | undefined {
  const [header, parts] = [headerMessage.decode(headerBytes), decodeBody(body)];
  if (!header.ok || !parts.ok) return undefined;
  return { header: header.value, transactionIds: hashLeaves(body, parts.value.transactions.offsets) };
}

/** Builds a block from its three parts, with the checks of {@link decodeBlock}. */
export function assembleBlock(
  headerBytes: Uint8Array,
  signature: Uint8Array,
  body: Uint8Array,
): Result<Block, BlockError> {
  if (headerBytes.length > HEADER_MAX_BYTES) return err(makeDecodeError("header too long"));
  if (signature.length !== SIGNATURE_BYTES) return err(makeDecodeError("signature length"));
  const header = headerMessage.decode(headerBytes);
  if (!header.ok) return header;
  if (header.value.view > VIEW_MAX) return err(makeDecodeError("view out of range"));
  const parts = decodeBody(body);
  if (!parts.ok) return parts;
  const { transactions, nextConfiguration, entry, proof, bill } = parts.value;
  const transactionIds = hashLeaves(body, transactions.offsets);
  const id = sha256Hex(headerBytes);
  if (toHex(computeMerkleRoot(transactionIds)) !== header.value.transactionRoot) {
    return err({ code: "BODY_DOES_NOT_MATCH", id, field: "transactionRoot" });
  }
  if (nextConfiguration?.hash !== header.value.nextConfiguration)
    return err({ code: "BODY_DOES_NOT_MATCH", id, field: "nextConfiguration" });
  if (hashAttachment(entry) !== header.value.entryHash)
    return err({ code: "BODY_DOES_NOT_MATCH", id, field: "entryHash" });
  if (hashAttachment(proof) !== header.value.proofHash)
    return err({ code: "BODY_DOES_NOT_MATCH", id, field: "proofHash" });
  if (hashAttachment(bill) !== header.value.billHash)
    return err({ code: "BODY_DOES_NOT_MATCH", id, field: "billHash" });
  return ok({
    id,
    header: header.value,
    headerBytes,
    signature,
    body,
    transactions,
    transactionIds,
    ...(nextConfiguration && { nextConfiguration }),
    ...(entry && { entry }),
    ...(proof && { proof }),
    ...(bill && { bill }),
  });
}

/** Encodes a block as parts that are sent one after the other, so that the body is not copied. */
export function encodeBlockParts(block: Pick<Block, "headerBytes" | "signature" | "body">): Uint8Array[] {
  const { headerBytes, signature, body } = block;
  const prefix = new Uint8Array(
    countDelimitedBytes(headerBytes.length) +
      countDelimitedBytes(signature.length) +
      (body.length === 0 ? 0 : countDelimitedBytes(body.length) - body.length),
  );
  let at = writeLengthPrefix(prefix, 0, HEADER_TAG, headerBytes.length);
  prefix.set(headerBytes, at);
  at = writeLengthPrefix(prefix, at + headerBytes.length, SIGNATURE_TAG, signature.length);
  prefix.set(signature, at);
  if (body.length === 0) return [prefix];
  writeLengthPrefix(prefix, at + signature.length, BODY_TAG, body.length);
  return [prefix, body];
}

/** Approximate size of a block on the wire and on disk, in bytes. */
export function estimateBlockBytes(block: Pick<Block, "headerBytes" | "signature" | "body">): number {
  return block.headerBytes.length + block.signature.length + block.body.length + 16;
}

/** Approximate memory of a decoded block. With empty transactions, that is over 20 times its size on the wire. */
export function estimateBlockMemory(block: Block): number {
  return estimateBlockBytes(block) + block.transactionIds.length + block.transactions.offsets.buffer.byteLength;
}

/** Returns the key, digest and signature needed to verify that `block.header.producer` signed the block. */
export function toBlockSignatureClaim(
  chainId: string,
  block: Pick<Block, "id" | "header" | "signature">,
): SignatureClaim {
  return {
    key: block.header.producer,
    digest: computeSigningDigest("block", chainId, fromTrustedHex(block.id)),
    signature: block.signature,
  };
}

/**
 * Size of the transactions in a block body, without the attachments that follow them, in bytes. The genesis limits this
 * size.
 */
export function countTransactionBytes({ body, ...attachments }: Pick<Block, "body"> & Attachments): number {
  return encodeAttachments(attachments).reduce(
    (left, [, bytes]) => left - countDelimitedBytes(bytes.length),
    body.length,
  );
}

/** Encodes a body: the transactions, then the attachments. */
export function encodeBody(transactions: Uint8Array, attachments: Attachments = {}): Uint8Array {
  const encoded = encodeAttachments(attachments);
  if (encoded.length === 0) return transactions;
  const attached = encoded.reduce((sum, [, bytes]) => sum + countDelimitedBytes(bytes.length), 0);
  const body = new Uint8Array(transactions.length + attached);
  body.set(transactions);
  let at = transactions.length;
  for (const [tag, attachment] of encoded) {
    at = writeLengthPrefix(body, at, tag, attachment.length);
    body.set(attachment, at);
    at += attachment.length;
  }
  return body;
}

export function hashAttachment(attachment: Uint8Array | undefined): string | undefined {
  return attachment && sha256Hex(attachment);
}

function encodeAttachments({ nextConfiguration, entry, proof, bill }: Attachments): (readonly [number, Uint8Array])[] {
  const encoded: (readonly [number, Uint8Array])[] = [];
  if (nextConfiguration !== undefined) encoded.push([CONFIGURATION_TAG, encodeConfiguration(nextConfiguration)]);
  if (entry !== undefined) encoded.push([ENTRY_TAG, entry]);
  if (proof !== undefined) encoded.push([PROOF_TAG, proof]);
  if (bill !== undefined) encoded.push([BILL_TAG, bill]);
  return encoded;
}

function decodeBody(body: Uint8Array): Result<BodyParts, DecodeError> {
  if (body.length === 0) return ok({ transactions: EMPTY_LIST });
  const scanned = scanList(body, 0, {
    maxCount: HARD_LIMITS.blockTransactions,
    maxElementBytes: HARD_LIMITS.transactionBytes,
  });
  if (!scanned.ok) return scanned;
  const { list, end } = scanned.value;
  const set = scanLengthDelimited(body, end, CONFIGURATION_TAG);
  const entry = scanLengthDelimited(body, set?.end ?? end, ENTRY_TAG);
  const proof = scanLengthDelimited(body, entry?.end ?? set?.end ?? end, PROOF_TAG);
  const billStart = proof?.end ?? entry?.end ?? set?.end ?? end;
  const bill = scanLengthDelimited(body, billStart, BILL_TAG);
  if ((bill?.end ?? billStart) !== body.length) return err(makeDecodeError("unknown field in the body"));
  if (body.length - end > ATTACHMENTS_MAX_BYTES) return err(makeDecodeError("attachments too long"));
  const nextConfiguration = set && decodeConfiguration(body.subarray(set.start, set.end));
  if (set !== undefined && nextConfiguration === undefined) return err(makeDecodeError("no producer set"));
  return ok({
    transactions: list,
    ...(nextConfiguration && { nextConfiguration }),
    ...(entry && { entry: body.subarray(entry.start, entry.end) }),
    ...(proof && { proof: body.subarray(proof.start, proof.end) }),
    ...(bill && { bill: body.subarray(bill.start, bill.end) }),
  });
}

function makeDecodeError(detail: string): DecodeError {
  return { code: "UNDECODABLE", message: "Block", detail };
}
