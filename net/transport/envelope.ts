/** Frame of the transport: a short header, and the payload, which is not copied (`proto/transport.proto`). */
import { toHex } from "../../base/bytes.ts";
import { bool, type Decoded, hash, message, repeated, uint } from "../../base/codec.ts";
import { HASH_BYTES } from "../../base/hash.ts";

const DESTINATIONS_MAX = 400;
const HEADER_LENGTH_BYTES = 2;
/** The source is the first field, after its tag and length. */
const SOURCE_OFFSET = HEADER_LENGTH_BYTES + 2;

export const envelopeMessage = message("Envelope", {
  source: hash(1),
  /** Public keys of the receivers; empty for a broadcast. */
  destinations: repeated(hash(2), DESTINATIONS_MAX),
  /** Number of links that the frame may still cross, including this one. */
  ttl: uint(3),
  broadcast: bool(4),
});
export type Envelope = Decoded<typeof envelopeMessage>;

/** Encodes a frame as two parts: {@link encodeEnvelopePrefix} and payload. */
export function encodeEnvelope(envelope: Envelope, payload: Uint8Array): Uint8Array[] {
  return [encodeEnvelopePrefix(envelope), payload];
}

/** Encodes the bytes before a frame's payload: length of the header, and the header. */
export function encodeEnvelopePrefix(envelope: Envelope): Uint8Array {
  const header = envelopeMessage.encode(envelope);
  const prefix = new Uint8Array(HEADER_LENGTH_BYTES + header.length);
  new DataView(prefix.buffer).setUint16(0, header.length);
  prefix.set(header, HEADER_LENGTH_BYTES);
  return prefix;
}

/** Offset of the payload in a frame; undefined if the frame has none. */
export function findEnvelopeEnd(frame: Uint8Array): number | undefined {
  if (frame.length < HEADER_LENGTH_BYTES) return undefined;
  const end = HEADER_LENGTH_BYTES + new DataView(frame.buffer, frame.byteOffset).getUint16(0);
  return end < frame.length ? end : undefined;
}

/** Compares the source field of a frame without decoding its envelope. */
export function hasSource(frame: Uint8Array, source: string): boolean {
  return toHex(frame.subarray(SOURCE_OFFSET, SOURCE_OFFSET + HASH_BYTES)) === source;
}

export function decodeEnvelope(frame: Uint8Array): { envelope: Envelope; payload: Uint8Array } | undefined {
  const end = findEnvelopeEnd(frame);
  if (end === undefined) return undefined;
  const envelope = envelopeMessage.decode(frame.subarray(HEADER_LENGTH_BYTES, end));
  return envelope.ok ? { envelope: envelope.value, payload: frame.subarray(end) } : undefined;
}
