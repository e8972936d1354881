/**
 * Serves this node's newest quorum-signed snapshot to neighbours: its description with the signatures (the "offer"),
 * the hashes of its parts, and the parts.
 */
import { EMPTY_BYTES } from "../../../base/bytes.ts";
import { encodeConfiguration } from "../../../chain/producers/configuration.ts";
import { decodeProducerSets } from "../../../chain/producers/producerSets.ts";
import { type SnapshotAnchor, SnapshotReader } from "../../../chain/snapshot.ts";
import { SYNC_MESSAGES } from "../messages.ts";
import { type SignedRoot, signedRootMessage } from "../../snapshotProof.ts";
import {
  OFFER_MAX_BYTES,
  OFFER_STEPS_MAX,
  PIECE_INDEX,
  snapshotOfferMessage,
  type SnapshotRequest,
} from "../snapshotMessages.ts";
import type { ProofStep } from "../catchUpProof.ts";
import type { PeerKey } from "../../../base/key.ts";
import type { Transport } from "../../../net/transport/types.ts";
import type { SnapshotStore } from "../context.ts";

export class SnapshotServer {
  readonly #snapshots: SnapshotStore | undefined;
  readonly #transport: Pick<Transport, "sendToNeighbour">;
  /**
   * Cached block header and producer history of the snapshot that was offered last, so that they are read only once.
   */
  #anchor: { readonly height: number; readonly anchor: SnapshotAnchor } | undefined;

  /** @param snapshots undefined if this node serves no snapshots */
  constructor(snapshots: SnapshotStore | undefined, transport: Pick<Transport, "sendToNeighbour">) {
    this.#snapshots = snapshots;
    this.#transport = transport;
  }

  /**
   * Sends the requested item of a snapshot: its offer, its list of hashes, or one chunk.
   * @returns the number of bytes sent
   */
  serve(peer: PeerKey, request: SnapshotRequest): number {
    const { height, piece } = request;
    const payload = SYNC_MESSAGES.snapshotPiece.encode({
      height,
      piece,
      content: this.#readRequestedContent(request) ?? EMPTY_BYTES,
    });
    this.#transport.sendToNeighbour(peer, "bulk", payload);
    return payload.length;
  }

  #readRequestedContent({ height, piece, above }: SnapshotRequest): Uint8Array | undefined {
    const snapshots = this.#snapshots;
    if (snapshots === undefined) return undefined;
    if (piece === PIECE_INDEX.offer) return this.#buildOffer(snapshots, height, above);
    return piece === PIECE_INDEX.hashes
      ? snapshots.readHashes(height)
      : snapshots.readPart(height, piece - PIECE_INDEX.parts);
  }

  /** @param asked height of the snapshot that the peer is fetching; 0 for the newest */
  #buildOffer(snapshots: SnapshotStore, asked: number, above: number): Uint8Array | undefined {
    const proven = snapshots.readProof(asked === 0 ? undefined : asked);
    const signed = proven && signedRootMessage.decode(proven);
    if (!signed?.ok) return undefined;
    const { height } = signed.value.root;
    const anchor = height > above ? this.#readSnapshotMetadata(snapshots, height) : undefined;
    return anchor && encodeOffer(signed.value, anchor, above);
  }

  #readSnapshotMetadata(snapshots: SnapshotStore, height: number): SnapshotAnchor | undefined {
    if (this.#anchor?.height === height) return this.#anchor.anchor;
    const reader = new SnapshotReader();
    for (let index = 0; reader.anchor === undefined; index++) {
      const part = snapshots.readPart(height, index);
      if (part === undefined || !reader.add(part).ok) return undefined;
    }
    this.#anchor = { height, anchor: reader.anchor };
    return reader.anchor;
  }
}

/**
 * Encodes a snapshot offer, including the proofs of the producer changes above a height.
 * @param above height up to which the receiver knows the producers
 * @returns undefined if there are too many changes to fit
 */
export function encodeOffer(
  signed: SignedRoot,
  { header, firstHeight, producerSets }: SnapshotAnchor,
  above: number,
): Uint8Array | undefined {
  const changes = producerSets.filter(({ provenHeight }) => provenHeight > above);
  if (changes.length > OFFER_STEPS_MAX) return undefined;
  const steps = changes.map(toProofStep);
  const offer = snapshotOfferMessage.encode({ signed, header, firstHeight, steps });
  return offer.length > OFFER_MAX_BYTES ? undefined : offer;
}

/** Converts a producer change recorded in a snapshot to a step of a catch-up proof. */
export function toProofStep({ sets, proof }: SnapshotAnchor["producerSets"][number]): ProofStep {
  const decoded = decodeProducerSets(sets);
  return { certificate: proof, producers: decoded && encodeConfiguration(decoded.current) };
}
