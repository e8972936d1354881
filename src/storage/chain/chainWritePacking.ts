/**
 * Packs a ChainWrite into one buffer, and unpacks it as views into that buffer. A block's checksummed fields (height,
 * id, parent, header, signature, body) are contiguous, so that the worker computes the checksum in one call.
 */
import { Packer, Unpacker } from "../packing.ts";
import type {
  ChainWrite,
  StoredBlock,
  StoredCertificate,
  StoredEvidence,
  StoredIrreversible,
  StoredSets,
} from "../../../chain/storedRecords.ts";

export const ID_BYTES = 32;
/** Total length of a packed block's height, id and parent id. */
const BLOCK_PREFIX_BYTES = 8 + 2 * ID_BYTES;

/** The fields of `T`, with strings and bytes as views into the packed message. */
export type Packed<T> = { readonly [Name in keyof T]: T[Name] extends number ? number : Buffer };

export interface PackedBlock extends Packed<StoredBlock> {
  /** The bytes that the checksum covers: all fields of the block, concatenated. */
  readonly covered: Buffer;
}

export interface PackedIrreversible extends Packed<StoredIrreversible> {
  readonly below: Packed<StoredCertificate> | undefined;
  readonly producerSets: readonly Packed<StoredSets>[];
}

export interface PackedChainWrite {
  readonly token: number;
  readonly blocks: readonly PackedBlock[];
  readonly record: Buffer | undefined;
  readonly irreversible: PackedIrreversible | undefined;
  readonly evidence: readonly Packed<StoredEvidence>[];
  readonly firstHeight: number | undefined;
  readonly replaces?: boolean;
  readonly signedUpTo?: number;
}

/** Packs a write into one transferable buffer. Throws RangeError if an id is not 64 hex digits. */
export function packChainWrite(write: ChainWrite): ArrayBuffer {
  const packer = new Packer(countPackedBytes(write));
  packer.putNumber(write.token);
  packer.putNumber(write.firstHeight ?? -1);
  packer.putLength(write.blocks.length);
  for (const block of write.blocks) packBlock(packer, block);
  if (write.record === undefined) packer.putAbsentMarker();
  else {
    packer.putLength(write.record.length);
    packer.putBytes(write.record);
  }
  if (write.irreversible === undefined) packer.putAbsentMarker();
  else packIrreversible(packer, write.irreversible);
  packer.putLength(write.evidence?.length ?? 0);
  for (const each of write.evidence ?? []) packEvidence(packer, each);
  if (hasOptionalFields(write)) {
    packer.putLength(write.replaces ? 1 : 0);
    packer.putNumber(write.signedUpTo ?? -1);
  }
  return packer.finish();
}

/** Whether the write needs the trailing fields. They are optional because journals of release 0.3.0 lack them. */
function hasOptionalFields({ replaces, signedUpTo }: ChainWrite): boolean {
  return replaces !== undefined || signedUpTo !== undefined;
}

function countPackedBytes(write: ChainWrite): number {
  let bytes = 8 + 8 + 4 + 4 + (write.record?.length ?? 0) + 4 + 4;
  for (const block of write.blocks) {
    bytes += 12 + BLOCK_PREFIX_BYTES + block.header.length + block.signature.length + block.body.length;
  }
  if (write.irreversible !== undefined) {
    const { certificate, frontier, below } = write.irreversible;
    bytes += 8 + 8 + ID_BYTES + certificate.length + frontier.length + 4;
    if (below !== undefined) bytes += 8 + ID_BYTES + below.certificate.length;
    for (const { sets } of write.irreversible.producerSets ?? []) bytes += 20 + sets.length;
  }
  for (const each of write.evidence ?? []) bytes += 8 + ID_BYTES + each.kind.length + each.bytes.length;
  return hasOptionalFields(write) ? bytes + 4 + 8 : bytes;
}

function packBlock(packer: Packer, block: StoredBlock): void {
  packer.putLength(block.header.length);
  packer.putLength(block.signature.length);
  packer.putLength(block.body.length);
  packer.putNumber(block.height);
  packer.putHex(block.id, ID_BYTES);
  packer.putHex(block.parent, ID_BYTES);
  packer.putBytes(block.header);
  packer.putBytes(block.signature);
  packer.putBytes(block.body);
}

function packIrreversible(packer: Packer, irreversible: NonNullable<ChainWrite["irreversible"]>): void {
  packer.putLength(irreversible.certificate.length);
  packer.putLength(irreversible.frontier.length);
  packer.putNumber(irreversible.height);
  packer.putHex(irreversible.id, ID_BYTES);
  packer.putBytes(irreversible.certificate);
  packer.putBytes(irreversible.frontier);
  const { below } = irreversible;
  if (below === undefined) packer.putAbsentMarker();
  else {
    packer.putLength(below.certificate.length);
    packer.putNumber(below.height);
    packer.putHex(below.id, ID_BYTES);
    packer.putBytes(below.certificate);
  }
  const changes = irreversible.producerSets ?? [];
  packer.putLength(changes.length);
  for (const { from, provenHeight, sets } of changes) {
    packer.putNumber(from);
    packer.putNumber(provenHeight);
    packer.putLength(sets.length);
    packer.putBytes(sets);
  }
}

function packEvidence(packer: Packer, { producer, kind, bytes }: StoredEvidence): void {
  packer.putLength(kind.length);
  packer.putLength(bytes.length);
  packer.putHex(producer, ID_BYTES);
  packer.putBytes(Buffer.from(kind, "latin1"));
  packer.putBytes(bytes);
}

export function unpackChainWrite(message: ArrayBuffer | Buffer): PackedChainWrite {
  const unpacker = new Unpacker(message);
  const token = unpacker.readNumber();
  const firstHeight = unpacker.readNumber();
  const blocks: PackedBlock[] = [];
  for (let left = unpacker.readLength(); left > 0; left--) blocks.push(unpackBlock(unpacker));
  const recordLength = unpacker.readOptionalLength();
  const record = recordLength === undefined ? undefined : unpacker.readBytes(recordLength);
  const irreversible = unpackIrreversible(unpacker);
  const evidence: Packed<StoredEvidence>[] = [];
  for (let left = unpacker.readLength(); left > 0; left--) evidence.push(unpackEvidence(unpacker));
  const write = {
    token,
    blocks,
    record,
    irreversible,
    evidence,
    firstHeight: firstHeight < 0 ? undefined : firstHeight,
  };
  if (unpacker.isAtEnd) return write;
  const replaces = unpacker.readLength() === 1;
  const signedUpTo = unpacker.readNumber();
  return { ...write, replaces, ...(signedUpTo >= 0 && { signedUpTo }) };
}

function unpackBlock(unpacker: Unpacker): PackedBlock {
  const headerLength = unpacker.readLength();
  const signatureLength = unpacker.readLength();
  const bodyLength = unpacker.readLength();
  const covered = unpacker.readBytes(BLOCK_PREFIX_BYTES + headerLength + signatureLength + bodyLength);
  const headerEnd = BLOCK_PREFIX_BYTES + headerLength;
  const signatureEnd = headerEnd + signatureLength;
  return {
    height: covered.readDoubleLE(0),
    id: covered.subarray(8, 8 + ID_BYTES),
    parent: covered.subarray(8 + ID_BYTES, BLOCK_PREFIX_BYTES),
    header: covered.subarray(BLOCK_PREFIX_BYTES, headerEnd),
    signature: covered.subarray(headerEnd, signatureEnd),
    body: covered.subarray(signatureEnd),
    covered,
  };
}

function unpackIrreversible(unpacker: Unpacker): PackedIrreversible | undefined {
  const certificateLength = unpacker.readOptionalLength();
  if (certificateLength === undefined) return undefined;
  const frontierLength = unpacker.readLength();
  const height = unpacker.readNumber();
  const id = unpacker.readBytes(ID_BYTES);
  const certificate = unpacker.readBytes(certificateLength);
  const frontier = unpacker.readBytes(frontierLength);
  const below = unpackCertificate(unpacker);
  const producerSets: Packed<StoredSets>[] = [];
  for (let left = unpacker.readLength(); left > 0; left--) producerSets.push(unpackProducerSets(unpacker));
  return { height, id, certificate, frontier, below, producerSets };
}

function unpackCertificate(unpacker: Unpacker): Packed<StoredCertificate> | undefined {
  const length = unpacker.readOptionalLength();
  if (length === undefined) return undefined;
  return { height: unpacker.readNumber(), id: unpacker.readBytes(ID_BYTES), certificate: unpacker.readBytes(length) };
}

function unpackProducerSets(unpacker: Unpacker): Packed<StoredSets> {
  const from = unpacker.readNumber();
  const provenHeight = unpacker.readNumber();
  return { from, provenHeight, sets: unpacker.readBytes(unpacker.readLength()) };
}

function unpackEvidence(unpacker: Unpacker): Packed<StoredEvidence> {
  const kindLength = unpacker.readLength();
  const bytesLength = unpacker.readLength();
  const producer = unpacker.readBytes(ID_BYTES);
  const kind = unpacker.readBytes(kindLength);
  return { producer, kind, bytes: unpacker.readBytes(bytesLength) };
}
