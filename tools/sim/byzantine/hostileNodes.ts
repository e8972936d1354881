/**
 * Faulty followers, and a producer that sends invalid signatures. A Byzantine follower answers block range requests
 * with a different block, a flipped byte, an invalid signature, an empty range, or nothing. It corrupts snapshot chunks
 * and pages of old blocks in the same ways, and relays some certificates altered to reference a block that nobody
 * signed. Some followers also advertise false routes to the producers and drop the messages. Otherwise they behave
 * correctly.
 */
import { concatBytes } from "../../../base/bytes.ts";
import { type Block, decodeBlock } from "../../../chain/block/block.ts";
import { getElement } from "../../../chain/block/byteList.ts";
import { headerMessage } from "../../../chain/block/header.ts";
import { quorumCertificateMessage } from "../../../consensus/bft/certificates.ts";
import { certificateMessage } from "../../../consensus/certificate.ts";
import { encodeSigned } from "../../../consensus/messages/engineMessages.ts";
import { decodePayload, findFrameFeature } from "../../../consensus/replica/protocols.ts";
import {
  encodeCertificatePayload,
  encodeRangeResponsePayload,
  SYNC_MESSAGES,
} from "../../../consensus/sync/messages.ts";
import type { Effect, Input } from "../../../consensus/replica/types.ts";
import type { RangeResponse } from "../../../consensus/sync/blockRange.ts";
import { PIECE_INDEX, snapshotOfferMessage, type SnapshotPiece } from "../../../consensus/sync/snapshotMessages.ts";
import { decodeEnvelope, encodeEnvelope } from "../../../net/transport/envelope.ts";
import { decodeRoutingMessage, encodeRouteUpdates } from "../../../net/transport/routeMessages.ts";
import type { Lane } from "../../../net/types.ts";
import { forgeHistoryResponse } from "./forgedHistoryPages.ts";
import type { SeededRandom } from "../world/seededRandom.ts";

type FrameParts = readonly Uint8Array[];

/** Share of the relayed certificates that are forged. The receiver of a forged one disconnects the Byzantine node. */
const FORGED_CERTIFICATE_SHARE = 0.05;

/** A node that alters, drops or adds to the frames that its replica sends. */
export interface HostileNode {
  readonly index: number;
  /**
   * True if the node may send undecodable frames, or messages that no correct node sends. The simulator's invariant
   * checks then apply only to the receivers of these frames.
   */
  readonly garbles: boolean;
  /** Returns the frames to send to node `to` in place of the replica's frame `parts`: none, one or several. */
  rewriteFrame(lane: Lane, parts: FrameParts, to: number): readonly FrameParts[];
  /** Says whether the replica of the node receives this input. */
  acceptsInput?(input: Input): boolean;
  /** Called after each step of the replica. */
  onStep?(input: Input, effects: readonly Effect[]): void;
  /** Called when fault injection ends. */
  onHeal(): void;
}

export class ByzantineFollower implements HostileNode {
  readonly index: number;
  readonly garbles = false;
  readonly #chainId: string;
  readonly #random: SeededRandom;
  readonly #attractsAs: string | undefined;

  /** @param attractsAs the node's key, if it advertises false routes to attract messages */
  constructor(index: number, chainId: string, random: SeededRandom, attractsAs: string | undefined) {
    this.index = index;
    this.#chainId = chainId;
    this.#random = random;
    this.#attractsAs = attractsAs;
  }

  rewriteFrame(lane: Lane, parts: FrameParts): readonly FrameParts[] {
    if (lane === "chain") return [parts];
    const attracting = this.#attractsAs === undefined ? [parts] : advertiseFalseRoutes(this.#attractsAs, parts);
    if (attracting[0] !== parts) return attracting;
    const opened = decodeEnvelope(concatBytes(...parts));
    const decoded = opened && decodePayload(this.#chainId, opened.payload);
    if (opened === undefined || decoded?.ok !== true) return [parts];
    const payload = decoded.value;
    if (payload.kind === "rangeResponse") {
      const forgery = forgeRangeResponse(payload.response, this.#random);
      return forgery === undefined ? [] : [encodeEnvelope(opened.envelope, forgery)];
    }
    if (payload.kind === "snapshotPiece") {
      const forgery = forgeSnapshotPartResponse(payload.piece, this.#random);
      return forgery === undefined ? [] : [encodeEnvelope(opened.envelope, forgery)];
    }
    if (payload.kind === "historyPiece") {
      const forgery = forgeHistoryResponse(payload.piece, this.#random);
      return forgery === undefined ? [] : [encodeEnvelope(opened.envelope, forgery)];
    }
    if (payload.kind === "certificate" && this.#random.chance(FORGED_CERTIFICATE_SHARE))
      return [encodeEnvelope(opened.envelope, forgeCertificate(payload.bytes))];
    return [parts];
  }

  /** Does nothing: the node may stay Byzantine after fault injection ends, because no correct node depends on it. */
  onHeal(): void {}
}

/**
 * Acts as a black hole: advertises the shortest route to every producer, and relays nothing.
 * @param self key of the Byzantine node
 * @returns the frames to send in place of this one
 */
export function advertiseFalseRoutes(self: string, parts: FrameParts): readonly FrameParts[] {
  const opened = decodeEnvelope(concatBytes(...parts));
  if (opened === undefined || opened.envelope.broadcast) return [parts];
  if (opened.envelope.source !== self) return [];
  const message = decodeRoutingMessage(opened.payload);
  if (message?.kind !== "updates") return [parts];
  const near = message.updates.map(({ producer, route }) => ({ producer, route: route && { ...route, metric: 0 } }));
  return [encodeEnvelope(opened.envelope, encodeRouteUpdates(near, message.digest))];
}

/**
 * Returns a randomly forged response to a block range request.
 * @returns undefined to send no response
 */
export function forgeRangeResponse({ blocks, proof }: RangeResponse, random: SeededRandom): Uint8Array | undefined {
  const list: Block[] = [];
  for (let i = 0; i < blocks.count; i++) {
    const block = decodeBlock(getElement(blocks, i));
    // An earlier forgery has made this block undecodable, so respond with an empty range, as if the blocks were not
    // stored.
    if (!block.ok) return encodeRangeResponsePayload([], { ...proof, path: [] });
    list.push(block.value);
  }
  const at = random.below(Math.max(1, list.length));
  const kind = list.length === 0 ? 0 : random.below(7);
  if (kind === 1) return undefined;
  if (kind === 2) return encodeRangeResponsePayload([], { ...proof, path: [] });
  // Modify a middle block, which the parent hashes reveal, or the last block, which only the range's proof reveals.
  if (kind === 3) list[Math.max(0, list.length - 2)] = withShiftedTime(list.at(-2) ?? (list[0] as Block));
  if (kind === 4) list[list.length - 1] = withShiftedTime(list.at(-1) as Block);
  if (kind === 5) list[at] = withFlippedByte(list[at] as Block);
  if (kind === 6) list[at] = withInvalidSignature(list[at] as Block);
  return encodeRangeResponsePayload(list, proof);
}

/**
 * Returns a randomly forged response to a snapshot chunk request. Some responses are valid, so that peers keep asking.
 * @returns undefined to send no response
 */
export function forgeSnapshotPartResponse(piece: SnapshotPiece, random: SeededRandom): Uint8Array | undefined {
  const kind = piece.content.length === 0 ? 0 : random.below(5);
  if (kind === 1) return undefined;
  if (kind === 4 && piece.piece === PIECE_INDEX.offer)
    return SYNC_MESSAGES.snapshotPiece.encode({ ...piece, content: forgeSnapshotOffer(piece.content, random) });
  const content = kind === 2 ? new Uint8Array(0) : Uint8Array.from(piece.content);
  if (kind === 3) content[random.below(content.length)]! ^= 1;
  return SYNC_MESSAGES.snapshotPiece.encode({ ...piece, content });
}

/** Returns the snapshot offer with a random `firstHeight`, a field that no signature covers. */
export function forgeSnapshotOffer(offer: Uint8Array, random: SeededRandom): Uint8Array {
  const decoded = snapshotOfferMessage.decode(offer);
  if (!decoded.ok) return offer;
  const { height } = decoded.value.signed.root;
  return snapshotOfferMessage.encode({ ...decoded.value, firstHeight: random.integer(1, height) });
}

/** Returns the block with a header that is one millisecond later, and therefore with another id. */
function withShiftedTime(block: Block): Block {
  const headerBytes = headerMessage.encode({ ...block.header, time: block.header.time + 1 });
  return { ...block, headerBytes };
}

/** Returns the block with an invalid signature. Block hashes do not cover signatures, so its proof still verifies. */
export function withInvalidSignature(block: Block): Block {
  const signature = Uint8Array.from(block.signature);
  signature[0] = (signature[0] as number) ^ 1;
  return { ...block, signature };
}

function withFlippedByte(block: Block): Block {
  const source = block.body.length > 0 ? block.body : block.headerBytes;
  const bytes = Uint8Array.from(source);
  bytes[bytes.length - 1] = (bytes.at(-1) as number) ^ 1;
  return block.body.length > 0 ? { ...block, body: bytes } : { ...block, headerBytes: bytes };
}

function forgeCertificate(bytes: Uint8Array): Uint8Array {
  const quorum = quorumCertificateMessage.decode(bytes);
  if (quorum.ok) {
    const certified = headerMessage.decode(quorum.value.header);
    if (!certified.ok) throw new Error("a certificate of a header that does not decode");
    const header = headerMessage.encode({ ...certified.value, time: certified.value.time + 1 });
    return encodeCertificatePayload(quorumCertificateMessage.encode({ ...quorum.value, header }));
  }
  const decoded = certificateMessage.decode(bytes);
  const header = decoded.ok ? headerMessage.decode(decoded.value.path[0] as Uint8Array) : undefined;
  if (!decoded.ok || header?.ok !== true) throw new Error("a certificate that does not decode");
  const path = [headerMessage.encode({ ...header.value, time: header.value.time + 1 })];
  const acks = decoded.value.acks.map((ack) => ({ ...ack, position: 0 }));
  return encodeCertificatePayload(certificateMessage.encode({ view: decoded.value.view, path, acks }));
}

/** A producer whose acks sometimes have an invalid signature, as with memory corruption. Otherwise it is correct. */
export class BadSignatureProducer implements HostileNode {
  readonly index: number;
  readonly garbles = false;
  #rate: number;
  readonly #chainId: string;
  readonly #random: SeededRandom;

  constructor(index: number, rate: number, chainId: string, random: SeededRandom) {
    this.index = index;
    this.#rate = rate;
    this.#chainId = chainId;
    this.#random = random;
  }

  rewriteFrame(lane: Lane, parts: FrameParts): readonly FrameParts[] {
    if (lane !== "urgent" || !this.#random.chance(this.#rate)) return [parts];
    const opened = decodeEnvelope(concatBytes(...parts));
    const decoded = opened && decodePayload(this.#chainId, opened.payload);
    if (opened === undefined || decoded?.ok !== true || decoded.value.kind !== "signed") return [parts];
    const { message } = decoded.value;
    if (message.kind !== "ack") return [parts];
    const signature = Uint8Array.from(message.signature);
    signature[0] = (signature[0] as number) ^ 1;
    return [
      encodeEnvelope(
        opened.envelope,
        encodeSigned(this.#chainId, message.signer, message, () => signature),
      ),
    ];
  }

  onHeal(): void {
    this.#rate = 0;
  }
}

/** Maximum number of random bytes in a garbled frame. */
const RANDOM_BYTES_MAX = 300;

/**
 * A follower that sometimes sends garbled frames: cut short, with a flipped bit, random bytes, or a valid envelope
 * around random bytes. The link delivers all of them, because the node really sent them.
 */
export class FrameCorruptingFollower implements HostileNode {
  readonly index: number;
  readonly garbles = true;
  #rate: number;
  readonly #random: SeededRandom;

  constructor(index: number, rate: number, random: SeededRandom) {
    this.index = index;
    this.#rate = rate;
    this.#random = random;
  }

  rewriteFrame(lane: Lane, parts: FrameParts): readonly FrameParts[] {
    // Do not garble forwarded transactions: one with a flipped bit is just another transaction, which any client may
    // submit.
    if (lane === "bulk" || !this.#random.chance(this.#rate)) return [parts];
    const frame = concatBytes(...parts);
    const hasEnvelope = lane === "urgent" && findFrameFeature(lane, frame) === undefined;
    switch (this.#random.below(hasEnvelope ? 4 : 3)) {
      case 0:
        return [[frame.subarray(0, this.#random.below(frame.length))]];
      case 1: {
        const at = this.#random.below(frame.length);
        frame[at] = (frame[at] as number) ^ (1 << this.#random.below(8));
        return [[frame]];
      }
      case 2:
        // Usually keep the first byte, the message kind, so that the random bytes reach that kind's decoder.
        return [[concatBytes(frame.subarray(0, this.#random.chance(0.7) ? 1 : 0), this.#drawBytes())]];
      default: {
        const opened = decodeEnvelope(frame);
        if (opened === undefined) throw new Error("a correct node's envelope does not decode");
        const kind = opened.payload.subarray(0, this.#random.chance(0.7) ? 1 : 0);
        return [encodeEnvelope(opened.envelope, concatBytes(kind, this.#drawBytes()))];
      }
    }
  }

  /** Stops the garbling. Frames that were garbled before still arrive. */
  onHeal(): void {
    this.#rate = 0;
  }

  #drawBytes(): Uint8Array {
    return Uint8Array.from({ length: this.#random.integer(1, RANDOM_BYTES_MAX) }, () => this.#random.below(256));
  }
}
