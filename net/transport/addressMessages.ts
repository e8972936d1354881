/**
 * Messages with the addresses of nodes, each signed by its node (`proto/transport.proto`). Signatures are not checked
 * here.
 */
import { bytes, fixedBytes, hash, message, nested, repeated, text, uint } from "../../base/codec.ts";
import type { PeerKey } from "../types.ts";

/** Maximum number of addresses per node, and maximum size of one. */
export const ADDRESSES_MAX = 8;
export const ADDRESS_MAX_BYTES = 128;
/** Maximum number of records in a message. */
export const RECORDS_MAX = 64;
/** Approximate maximum size of a record's content. */
const CONTENT_MAX_BYTES = 1_100;
const SIGNATURE_BYTES = 64;

/** Message type of address records, which is the first byte of the payload. */
export const KIND = 60;

/** The signed part of an address record. */
export const nodeAddressesMessage = message("NodeAddresses", {
  /** Time of signing by the node's clock, ms. It grows from record to record. */
  sequence: uint(1),
  addresses: repeated(text(2, ADDRESS_MAX_BYTES), ADDRESSES_MAX),
});
export const addressRecordMessage = message("AddressRecord", {
  node: hash(1),
  content: bytes(2, CONTENT_MAX_BYTES),
  signature: fixedBytes(3, SIGNATURE_BYTES),
});
export const addressRecordsMessage = message("AddressRecords", {
  records: repeated(nested(1, addressRecordMessage), RECORDS_MAX),
});

export interface AddressRecord {
  readonly node: PeerKey;
  readonly sequence: number;
  /** Multiaddrs without the node's identity. */
  readonly addresses: readonly string[];
  /** Signed bytes, and the signature. */
  readonly content: Uint8Array;
  readonly signature: Uint8Array;
}

/** Addresses must be printable ASCII without spaces, because they are written to logs and terminals. */
const PRINTABLE = /^[\x21-\x7e]+$/;

/**
 * Creates a node's signed address record.
 * @param sign signs the content with the node's key
 */
export function makeAddressRecord(
  node: PeerKey,
  sequence: number,
  addresses: readonly string[],
  sign: (content: Uint8Array) => Uint8Array,
): AddressRecord {
  const content = nodeAddressesMessage.encode({ sequence, addresses });
  return { node, sequence, addresses, content, signature: sign(content) };
}

/** Decodes a record from its signed content; undefined for content that no honest node signs. */
export function decodeAddressRecord(
  node: PeerKey,
  content: Uint8Array,
  signature: Uint8Array,
): AddressRecord | undefined {
  const decoded = nodeAddressesMessage.decode(content);
  if (!decoded.ok) return undefined;
  const { sequence, addresses } = decoded.value;
  if (addresses.length === 0 || !addresses.every((address) => PRINTABLE.test(address))) return undefined;
  return { node, sequence, addresses, content, signature };
}

/** Encodes at most {@link RECORDS_MAX} records. */
export function encodeAddressRecords(records: readonly AddressRecord[]): Uint8Array {
  const encoded = addressRecordsMessage.encode({
    records: records.map(({ node, content, signature }) => ({ node, content, signature })),
  });
  const payload = new Uint8Array(1 + encoded.length);
  payload[0] = KIND;
  payload.set(encoded, 1);
  return payload;
}

export function isAddressRecords(payload: Uint8Array): boolean {
  return payload[0] === KIND;
}

/** Decodes a message of address records. @returns undefined for a malformed message, which no honest node sends */
export function decodeAddressRecords(payload: Uint8Array): AddressRecord[] | undefined {
  const decoded = payload[0] === KIND ? addressRecordsMessage.decode(payload.subarray(1)) : undefined;
  if (decoded?.ok !== true) return undefined;
  const records: AddressRecord[] = [];
  for (const { node, content, signature } of decoded.value.records) {
    // The bytes are copied, because a view would keep the whole frame in memory.
    const record = decodeAddressRecord(node, content.slice(), signature.slice());
    if (record === undefined) return undefined;
    records.push(record);
  }
  return records;
}
