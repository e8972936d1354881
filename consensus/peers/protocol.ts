/** Nodes tell each other their addresses, which producers are running, and which have misbehaved. */
import type { PeerKey } from "../../base/key.ts";
import { computeSigningDigest } from "../../chain/block/signing.ts";
import { OUTBOUND_PEERS } from "../constants.ts";
import type { Discovery } from "./discovery.ts";
import { EVIDENCE_PER_PRODUCER, type EvidenceStore } from "./evidenceStore.ts";
import { PEER_MESSAGES } from "./messages.ts";
import { type PeerScore, SCORED_PEERS_MAX } from "./peerScore.ts";
import type { PeerWorkLimiter } from "./peerWorkLimiter.ts";
import type { ProducerMonitor } from "./producerMonitor.ts";
import type { Core } from "../protocol/context.ts";
import { type Protocol, toRefusal } from "../protocol/protocol.ts";
import { ADDRESS_BOOK_MAX, EVICTED_FOLLOWERS_MAX } from "../../net/transport/constants.ts";
import type { Transport } from "../../net/transport/types.ts";

export interface PeerParts {
  readonly transport: Transport;
  readonly peerScore: PeerScore;
  readonly workLimiter: PeerWorkLimiter;
  readonly producerMonitor: ProducerMonitor;
  readonly discovery: Discovery;
  readonly evidence: EvidenceStore;
}

export const PEERS_PROTOCOL: Protocol<typeof PEER_MESSAGES, Core & PeerParts> = {
  messages: PEER_MESSAGES,
  createHandlers(parts) {
    const { producerMonitor, commonTime, discovery } = parts;
    return {
      notice({ notice, claim }, { payload }) {
        const isNews = producerMonitor.isFreshLivenessNotice(notice) || commonTime.hasNewerClockReading(notice);
        const take = (source: PeerKey): void => {
          // Relay the notice even if its timestamp is far from this node's time, because other nodes need the clock reading.
          const tellsTime = commonTime.onLivenessNotice(notice);
          if (producerMonitor.onLivenessNotice(notice) || tellsTime) producerMonitor.broadcast(notice, payload, source);
        };
        return isNews ? { claims: [claim], take } : "drop";
      },
      evidence({ bytes }) {
        const evidence = parts.getEngineAdapter().decodeEvidence(bytes);
        if (!evidence.ok) return toRefusal("evidence", evidence.error);
        if (!parts.evidence.isNew(evidence.value)) return "drop";
        return { claims: evidence.value.claims, take: (source) => parts.evidence.onEvidence(evidence.value, source) };
      },
      // Only new records are verified, within the neighbour's rate limit.
      addresses(told, { from }) {
        const records = discovery.selectRecordsToVerify(from, told.records);
        if (records.length === 0) return "drop";
        const claims = records.map(({ node, content, signature }) => ({
          key: node,
          digest: computeSigningDigest("addresses", parts.options.genesis.chainId, content),
          signature,
        }));
        return { claims, take: () => discovery.onAddressRecords(from, records) };
      },
    };
  },
  bounds: {
    workAccounts: { size: (parts) => parts.workLimiter.size, max: ({ producers }) => producers + 1 },
    scoredPeers: { size: (parts) => parts.peerScore.scored, max: SCORED_PEERS_MAX },
    evidence: { size: (parts) => parts.evidence.size, max: ({ producers }) => producers * EVIDENCE_PER_PRODUCER },
    addressBook: { size: (parts) => parts.discovery.sizes.addressBook, max: ADDRESS_BOOK_MAX },
    // This counts the nodes that are being dialed, and those with an outbound link.
    addressesDialed: { size: (parts) => parts.discovery.sizes.addressesDialed, max: OUTBOUND_PEERS },
    producersSpared: { size: (parts) => parts.discovery.sizes.producersSpared, max: ({ producers }) => producers },
    followersSentAway: { size: (parts) => parts.discovery.sizes.followersSentAway, max: EVICTED_FOLLOWERS_MAX },
  },
};
