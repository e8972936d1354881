/** Nodes stream new blocks and certificates to each other, and serve proofs, ranges and snapshots to those behind. */
import type { PeerKey } from "../../base/key.ts";
import { readBlockSignatureClaim } from "../../chain/block/block.ts";
import { getElement } from "../../chain/block/byteList.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import { PAGE_MAX_BYTES } from "../../chain/history/historyPage.ts";
import { listCertificateSignatures } from "../certificate.ts";
import { WAITING_CERTIFICATES_MAX } from "../finalityTracker.ts";
import type { StaleVoteRecordDetector } from "../peers/staleVoteRecordDetector.ts";
import { type Protocol, accept, toRefusal } from "../protocol/protocol.ts";
import { listSnapshotRootSignatures } from "../snapshotProof.ts";
import type { RangeResponse } from "./blockRange.ts";
import type { Backfill } from "./catchUp/backfill.ts";
import type { CatchUp } from "./catchUp/catchUp.ts";
import { BAD_RANGES_MAX } from "./catchUp/signatureRepair.ts";
import type { SnapshotRootSignatures } from "./catchUp/snapshotRootSignatures.ts";
import { decodeCatchUpProof } from "./catchUpProof.ts";
import { BULK_REQUESTS_MAX, ENGINE_REQUESTS_MAX, PARTS_IN_FLIGHT_MAX, REQUESTS_PER_PEER } from "./constants.ts";
import type { SyncContext } from "./context.ts";
import { SYNC_MESSAGES, encodeCertificatePayload } from "./messages.ts";
import { PIECE_INDEX, decodeOffer } from "./snapshotMessages.ts";
import type { BlockSync } from "./stream/blockSync.ts";
import type { CertificateBroadcast } from "./stream/certificateBroadcast.ts";
import { STREAM_MESSAGES } from "./streamMessages.ts";
import type { StreamValidator } from "./streamValidator.ts";

export interface SyncParts {
  readonly sync: BlockSync;
  readonly streamValidator: StreamValidator;
  readonly certificates: CertificateBroadcast;
  readonly catchUp: CatchUp;
  readonly backfill: Backfill;
  readonly snapshotRoots: SnapshotRootSignatures;
  readonly staleRecordDetector: StaleVoteRecordDetector;
}

const MESSAGES = { ...STREAM_MESSAGES, ...SYNC_MESSAGES };

export const SYNC_PROTOCOL: Protocol<typeof MESSAGES, SyncContext & SyncParts> = {
  messages: MESSAGES,
  createHandlers(parts) {
    const { ledger, catchUp, snapshotRoots, streamValidator } = parts;
    const { chainId } = parts.options.genesis;
    /**
     * Applies a chain proof's verified certificate as if it had arrived separately, and relays it to all neighbours. This
     * node waits for the blocks of a certified producer change [J3], and no peer would serve them if a Byzantine leader
     * had sent the certificate only to this node.
     */
    const publish = (from: PeerKey, certificate: Uint8Array): void => {
      const validated = streamValidator.validateCertificate(from, certificate);
      if (validated === "drop") parts.certificates.sendToPeers(encodeCertificatePayload(certificate), from);
      else if (!("fault" in validated)) validated.take?.(from);
    };
    return {
      hello: (message, { from }) => streamValidator.validateHello(from, message),
      block: (message, { from }) => streamValidator.validateBlock(from, message),
      blockResponse: (message, { from }) => streamValidator.validateBlock(from, message),
      blockRequest: (message) => streamValidator.accept(message),
      blockAnnouncement: (message) => streamValidator.accept(message),
      certificate: ({ bytes }, { from }) => streamValidator.validateCertificate(from, bytes),
      proofRequest: ({ above }) => accept((source) => catchUp.onProofRequest(source, above)),
      proofResponse({ steps }, { source }) {
        if (!catchUp.awaitsProof(source)) return "drop";
        const opened = decodeCatchUpProof(
          steps,
          parts.getEngineAdapter().getKnownSigners(),
          parts.getEngineAdapter().decoderOf,
          catchUp.getPeerChain(source),
        );
        if (!opened.ok) return toRefusal("a proof", opened.error);
        const { chain, certificates } = opened.value;
        const take = (): void => {
          // Check again that the proof is still awaited: several responses to one request may have been queued for
          // verification together.
          if (!catchUp.awaitsProof(source)) return;
          for (const certificate of certificates) parts.staleRecordDetector.onCertificate(certificate);
          if (chain.ends.length > 0 && !parts.getEngineAdapter().trustsProducers) publish(source, chain.newest.bytes);
          catchUp.onChainProof(source, chain);
        };
        return {
          claims: parts.verified.filterUnverified(listCertificateSignatures(certificates)),
          isCertified: true,
          take,
          isResponseAwaited: () => catchUp.awaitsProof(source),
        };
      },
      rangeRequest: (request) => accept((source) => catchUp.onBulkRequest(source, request)),
      // Unrequested ranges are refused, because any peer could otherwise cause hundreds of signature checks.
      rangeResponse({ response }, { source }) {
        const { proof } = response;
        if (!catchUp.awaitsRange(source, proof)) return { fault: "unrequested", detail: `a range from ${proof.from}` };
        return {
          claims: listRangeSignatures(chainId, response),
          isResponseAwaited: () => catchUp.awaitsRange(source, proof),
          take: () => catchUp.onRangeResponse(source, response),
          // Do not penalize the neighbour, which may be honest: releases up to 0.3.0 store and serve blocks with wrong
          // signatures.
          onInvalidSignature: () => catchUp.onRangeResponse(source, { ...response, hasSpoiled: true }),
        };
      },
      historyRequest: (request) => accept((source) => catchUp.onBulkRequest(source, request)),
      historyPiece({ piece }, { source }) {
        const { backfill } = parts;
        if (!backfill.wasRequested(source, piece)) return { fault: "unrequested", detail: `history up to ${piece.to}` };
        return {
          claims: [],
          take: () => backfill.onChunk(source, piece),
          isResponseAwaited: () => backfill.awaitsChunk(source, piece),
        };
      },
      snapshotRoot(payload) {
        const signed = snapshotRoots.filterNewSignatures(payload.signed);
        if (signed === undefined) return "drop";
        return {
          claims: listSnapshotRootSignatures(chainId, signed),
          take: (source) => snapshotRoots.onSignedRoot(signed, source),
        };
      },
      snapshotRequest: (request) => accept((source) => catchUp.onBulkRequest(source, request)),
      snapshotPiece({ piece }, { source }) {
        const { snapshotSync } = catchUp;
        const { mismatchLocator } = snapshotRoots;
        if (!snapshotSync.awaitsResponse(source, piece) && !mismatchLocator.awaitsPartHashes(piece))
          return { fault: "unrequested", detail: `piece ${piece.piece}` };
        const take = (): void =>
          mismatchLocator.awaitsPartHashes(piece)
            ? mismatchLocator.onPartHashes(piece)
            : snapshotSync.onSnapshotResponse(source, piece);
        if (piece.piece !== PIECE_INDEX.offer)
          return { claims: [], take, isResponseAwaited: () => snapshotSync.awaitsResponse(source, piece) };
        const request = { height: piece.height, piece: piece.piece };
        if (piece.content.length === 0)
          return { claims: [], take: () => snapshotSync.onOffer(source, request, undefined) };
        const rules = { ...parts.getEngineAdapter(), chainId, rootHeight: ledger.committed.height };
        const opened = decodeOffer(piece.content, rules, snapshotSync.findOfferProofBase(source));
        if (!opened.ok) return toRefusal("a snapshot's offer", opened.error);
        return {
          claims: parts.verified.filterUnverified(opened.value.claims),
          take: () => snapshotSync.onOffer(source, request, opened.value.offer),
        };
      },
    };
  },
  bounds: {
    earlyCertificates: {
      size: (parts) => parts.streamValidator.earlyCertificates + parts.finality.waiting.length,
      max: ({ peers }) => peers + WAITING_CERTIFICATES_MAX,
    },
    // The block requests to all disconnected peers share the limit of one further peer.
    blockRequests: {
      size: (parts) => parts.sync.requests,
      max: ({ peers }) => (peers + 1) * REQUESTS_PER_PEER + ENGINE_REQUESTS_MAX,
    },
    // A syncing node requests the first range even when the limit is reached.
    pullRanges: { size: (parts) => parts.catchUp.sizes.pullRanges, max: ({ limits }) => limits.pullRanges + 1 },
    rangeRequests: {
      size: (parts) => parts.catchUp.sizes.rangeRequests,
      max: ({ peers }) => peers * BULK_REQUESTS_MAX,
    },
    snapshotParts: { size: (parts) => parts.catchUp.sizes.snapshotParts, max: PARTS_IN_FLIGHT_MAX },
    spoiledRuns: { size: (parts) => parts.catchUp.sizes.spoiledRuns, max: BAD_RANGES_MAX },
    historyPageBytes: { size: (parts) => parts.backfill.bytes, max: PAGE_MAX_BYTES },
    snapshotRoots: { size: (parts) => parts.snapshotRoots.size, max: ({ producers }) => producers },
  },
};

/** Lists the producer signatures of a range's blocks. Everything else in these blocks is verified by hashes. */
function listRangeSignatures(chainId: string, { blocks }: RangeResponse): SignatureClaim[] {
  const claims: SignatureClaim[] = [];
  for (let i = 0; i < blocks.count; i++) {
    const claim = readBlockSignatureClaim(chainId, getElement(blocks, i));
    // Return no signatures if a block cannot be decoded, since the range is rejected later, when it is verified.
    if (claim === undefined) return [];
    claims.push(claim);
  }
  return claims;
}
