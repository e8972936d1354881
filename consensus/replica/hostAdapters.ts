/** Implements the host interfaces of the engine, sync and transport, which know nothing of the replica. */
import type { PeerKey } from "../../base/key.ts";
import { createSeededRandom } from "../../base/random.ts";
import { encodeBlockParts } from "../../chain/block/block.ts";
import type { BlockNode } from "../../chain/blockNode.ts";
import { hasInvalidSignature } from "../../chain/blockValidity.ts";
import { listBlockAndChildVoters } from "../../chain/producers/producerSets.ts";
import { computeSigningDigest } from "../../chain/block/signing.ts";
import { QUIET_RULES } from "../../chain/versions.ts";
import { ROUTE_DIGEST_FEATURE } from "../../net/transport/routeMessages.ts";
import { RoutedTransport } from "../../net/transport/routedTransport.ts";
import type { Transport } from "../../net/transport/types.ts";
import type { BftServices } from "../bft/host.ts";
import { type SignedVote, hashVote, type Votes } from "../messages/bft.ts";
import type { Engine, EngineHost, EngineStatus, SignedOptions } from "../engine.ts";
import {
  hashSignedContent,
  encodeSigned,
  encodeVotes,
  type SignedContent,
  withClockReading,
} from "../messages/engineMessages.ts";
import { encodeCertificatePayload } from "../sync/messages.ts";
import { BLOCK_PREFIX, BLOCK_RESPONSE_PREFIX, STREAM_MESSAGES } from "../sync/streamMessages.ts";
import type { RawBlock } from "../sync/bestChain.ts";
import { BlockSync } from "../sync/stream/blockSync.ts";
import type { SyncConnection } from "../sync/stream/syncConnection.ts";
import { SEARCH_STALL_MS } from "../sync/constants.ts";
import type { BlockIntake } from "../sync/stream/blockIntake.ts";
import type { CertificateBroadcast } from "../sync/stream/certificateBroadcast.ts";
import type { SecondKey } from "../protocol/options.ts";
import { getHighestStoredHeight } from "../sync/context.ts";
import type { EvidenceStore } from "../peers/evidenceStore.ts";
import { needsRotationKeySignature } from "../membership/keyRotation.ts";
import type { LinearizableReads } from "../reads/linearizableReads.ts";
import type { PeerScore } from "../peers/peerScore.ts";
import type { TransactionIntake } from "../mempool/transactionIntake.ts";
import { isCallOverdue } from "../production/scheduledCallTiming.ts";
import { computeIdleBlockDelayMs } from "../production/idleBlocks.ts";
import type { ReplicaContext } from "./replicaComponents.ts";
import { isLivenessNotice } from "../peers/messages.ts";

export function makeTransport(
  { options, now, getEngineAdapter, hasFeature, ledger, effects }: ReplicaContext,
  later: { readonly getEngine: () => Engine; readonly getSync: () => BlockSync },
): Transport {
  const { self, genesis, sign, floods = false } = options;
  return new RoutedTransport(
    {
      self,
      now,
      send: (to, lane, frame, { durable }) => effects.send(to, lane, frame, durable),
      isRoutedDestination: (key) => ledger.isProducer(key),
      isVoter: (key) => ledger.isVoter(key),
      takesRouteDigests: (peer) => hasFeature(peer, { name: ROUTE_DIGEST_FEATURE }),
      signSeqno: (seqno) => sign(computeSigningDigest("seqno", genesis.chainId, seqno)),
      // Under BFT the leader rotates constantly, so changes of the broadcast tree are not treated as urgent.
      onLinkStateChanged: (peer) => later.getSync().onLinkChanged(peer, getEngineAdapter().trustsProducers),
      // Only the leader's broadcasts may shape the broadcast tree. So exclude liveness announcements, which every
      // producer sends, and all broadcasts under BFT, where every producer also sends evidence.
      isLeaderBroadcast: (payload) => getEngineAdapter().trustsProducers && !isLivenessNotice(payload),
      needsRedundantRoutes: (source) => !getEngineAdapter().trustsProducers && ledger.isVoter(source),
      // Report a lost route to the engine like a broken connection, because both suggest that the producer has crashed.
      onRouteLost: (lostProducer) => later.getEngine().onLinkDown?.(lostProducer),
    },
    !floods,
  );
}

/** Components that are constructed after the engine, and that it uses only while the replica runs. */
interface EngineDependencies {
  readonly getSync: () => BlockSync;
  readonly getReads: () => LinearizableReads;
  readonly getIntake: () => TransactionIntake;
  readonly getEvidenceStore: () => EvidenceStore;
  readonly getRotationKey: () => SecondKey | undefined;
}

export function makeEngine(
  core: ReplicaContext,
  peerScore: PeerScore,
  transport: Transport,
  blockIntake: BlockIntake,
  certificates: CertificateBroadcast,
  later: EngineDependencies,
  record: Uint8Array | undefined,
): Engine {
  const { options, commonTime, getEngineAdapter, ledger, finality, effects } = core;
  const { self, genesis, settings, sign, verify } = options;
  const { chainId } = genesis;
  const random = createSeededRandom(options.seed);
  const signed = (content: SignedContent, attachment?: Uint8Array, by = { key: self, sign }): Uint8Array =>
    encodeSigned(
      chainId,
      by.key,
      withClockReading(content, () => commonTime.reading),
      by.sign,
      attachment,
    );
  /** Sends a message again, signed with the second key of a key rotation [K1]. */
  const repeat = (to: readonly string[], content: SignedContent, sending: SignedOptions): void => {
    const twin = later.getRotationKey();
    if (twin !== undefined && needsRotationKeySignature(content))
      transport.multicastFromKey(twin.key, to, signed(content, sending.attachment, twin), sending);
  };
  const voters = (): readonly string[] => listBlockAndChildVoters(ledger.head);
  const isSigned = (key: string, content: SignedContent, signature: Uint8Array): boolean =>
    verify({ key, digest: hashSignedContent(chainId, content), signature });
  const hasSigned: EngineHost["verifyDeferredSignature"] = (key, content, signature) => {
    const isValid = isSigned(key, content, signature);
    if (!isValid) peerScore.reportFault(key, "badSignature", `its ${content.kind} is not signed by it`);
    return isValid;
  };
  const adopt = ({ height, id, view, block }: BlockNode, bytes: Uint8Array): void => {
    const { historyRoot, configuration } = block.header;
    blockIntake.certificates.haltOnError(
      finality.addCertificate({ height, id, view, historyRoot, configuration, bytes }),
    );
  };
  const host: EngineHost = {
    self,
    settings,
    ledger,
    now: core.now,
    random: () => random.next(),
    getDiskLatencyMs: () => effects.diskMs,
    getRotationKey: () => {
      const twin = later.getRotationKey();
      return twin && { key: twin.key, sign: (content) => twin.sign(hashSignedContent(chainId, content)) };
    },
    isSelf: (key) => key === self || key === later.getRotationKey()?.key,
    unicast: (to, content, sending) => {
      repeat([to], content, sending);
      transport.unicast(to, "urgent", signed(content, sending.attachment), sending);
    },
    multicast: (content, sending) => {
      repeat(voters(), content, sending);
      transport.multicast(voters(), "urgent", signed(content, sending.attachment), sending);
    },
    returnMessageToSigner: (message) => {
      // Skip an invalid signature without reporting a fault, because stored messages are sent back to their signer on
      // every new connection [S14].
      if (!isSigned(message.signer, message, message.signature)) return;
      const payload = encodeSigned(chainId, message.signer, message, () => message.signature);
      transport.sendToNeighbour(message.signer, "urgent", payload);
    },
    sign: (content) => sign(hashSignedContent(chainId, content)),
    requestBlock: (id) => later.getSync().requestBlock(id),
    // Withhold the certificate until the state tree is built, so that no block can complete the producer change before
    // then.
    getFinalityProof: () => (ledger.isTreeAwaited ? undefined : finality.newestHere),
    canReach: (to) => transport.canReach(to),
    abandonBlock: (node) => {
      ledger.abandonBlock(node);
      later.getIntake().onResultDispute("refused", node);
    },
    onReadIndex: (answered, height) => later.getReads().onEngineReadIndex(answered, height),
    persistRecord: () => effects.persistRecord(),
    whenDurable: (action) => effects.whenDurable({ kind: "action", action }),
    commitAcknowledged: (node, certify) => {
      blockIntake.certificates.haltOnError(finality.commit(node));
      certificates.broadcast(node, () => {
        // Skip the certificate if the block is no longer in memory, which happens when a later leader has extended the
        // chain.
        const certificate = node.height < ledger.oldest.height ? undefined : certify(node);
        if (certificate === undefined) return undefined;
        adopt(node, certificate);
        effects.persistCertificate({ height: node.height, id: node.id, certificate });
        return encodeCertificatePayload(certificate);
      });
    },
    verifyDeferredSignature: hasSigned,
    commit: (node, bytes, tell) => {
      adopt(node, bytes);
      const payload = encodeCertificatePayload(bytes);
      if (tell) certificates.broadcast(node, () => payload);
      // Send the certificate to non-voting neighbours directly, because producers that counted the votes themselves do
      // not relay it.
      const members = voters();
      for (const peer of later.getSync().getConnections().keys())
        if (!members.includes(peer)) transport.sendToNeighbour(peer, "urgent", payload);
    },
    log: (level, message, fields) => effects.log(level, "consensus", message, fields),
  };
  return getEngineAdapter().makeEngine(host, record, () => createBftServices(core, transport, later));
}

function createBftServices(core: ReplicaContext, transport: Transport, later: EngineDependencies): BftServices {
  const { options, commonTime, ledger, finality, mempool, effects } = core;
  const { self, genesis, sign } = options;
  const { chainId } = genesis;
  const twinVotes = (votes: readonly SignedVote[]): Votes | undefined => {
    const twin = later.getRotationKey();
    if (twin === undefined) return undefined;
    const again = votes.map((each) => ({ ...each, signature: twin.sign(hashVote(chainId, each.commit, each.vote)) }));
    return { signer: twin.key, votes: again };
  };
  return {
    signWithRotationKey: twinVotes,
    signVote: (commit, block) => {
      const digest = hashVote(chainId, commit, block);
      const signature = sign(digest);
      // Cache this node's own signature as verified, because it comes back in other producers' certificates.
      core.verified.add({ key: self, digest, signature });
      return signature;
    },
    verifyVoteSignature: (key, { commit, vote, signature }) => {
      const claim = { key, digest: hashVote(chainId, commit, vote), signature };
      if (core.verified.has(claim)) return true;
      const isValid = options.verify(claim);
      if (isValid) core.verified.add(claim);
      return isValid;
    },
    sendVotes: (votes, sending) => {
      const payload = encodeVotes({ signer: self, votes });
      if (sending.to === undefined)
        transport.multicast(listBlockAndChildVoters(ledger.head), "urgent", payload, sending);
      else transport.unicast(sending.to, "urgent", payload, sending);
      const again = twinVotes(votes);
      if (again === undefined) return;
      const to = sending.to === undefined ? listBlockAndChildVoters(ledger.head) : [sending.to];
      transport.multicastFromKey(again.signer, to, encodeVotes(again), sending);
    },
    sendCertificate: (to) => {
      const bytes = finality.newestHere?.bytes;
      if (bytes !== undefined && later.getSync().getConnections().has(to))
        transport.sendToNeighbour(to, "urgent", encodeCertificatePayload(bytes));
    },
    returnVotesToSigner: (votes) => transport.sendToNeighbour(votes.signer, "urgent", encodeVotes(votes)),
    getIrreversibleId: (height) => options.blockLog.getIdAt(height),
    computeBlockTimeAheadMs: ({ block }) => commonTime.computeBlockTimeAheadMs(block.header.time),
    computeBlockTimeBehindMs: ({ block }) =>
      Math.max(0, commonTime.now - block.header.time - core.ledger.nextLimits.clockToleranceMs),
    hasPendingTransactions: () => mempool.hasWork(ledger.head.block.header.time) || isCallOverdue(core),
    isApplicationMetered: () => core.options.application.usedSteps !== undefined,
    stepTime: core.stepTime,
    isIdleBlockDue: () => computeIdleBlockDelayMs(core) <= 0,
    hasEvidenceAgainst: (producer) => later.getEvidenceStore().hasEvidenceAgainst(producer),
    reportEvidence: (evidence) => later.getEvidenceStore().onLocalEvidence(evidence),
    halt: (reason, contradicting) => effects.halt(reason, contradicting),
  };
}

const VOTING_STATUSES: ReadonlySet<EngineStatus> = new Set(["leader", "follower"] as const);

export function makeSync(
  core: ReplicaContext,
  peerScore: PeerScore,
  transport: Transport,
  blockIntake: BlockIntake,
  engine: () => Engine,
  wantsNoStream: () => boolean,
): BlockSync {
  const { options, getEngineAdapter, ledger, finality, chain, effects } = core;
  const { links } = transport;
  const sendBlock = createBlockSender(core);
  const conflictsSince = new WeakMap<SyncConnection, number>();
  const sync: BlockSync = new BlockSync({
    chain,
    links: {
      // A BFT leader streams to all voters directly, because it leads only briefly and a Byzantine neighbour could
      // distort the broadcast tree.
      isActive: (peer) =>
        links.isActive(peer) ||
        (ledger.head.block.header.producer === options.self &&
          !getEngineAdapter().trustsProducers &&
          ledger.isVoter(peer)),
      onBlockArrived: (id, from) => links.onBlockArrived(id, from),
      preferLink: (id, from) => links.preferLink(id, from),
      graft: (peer) => links.graft(peer),
    },
    now: core.now,
    sendHello: (to, hello) => effects.send(to, "chain", [STREAM_MESSAGES.hello.encode(hello)], false),
    sendBlock: (to, block, requested) => {
      const sentBytes = sendBlock(to, block, requested);
      if (sentBytes !== undefined) engine().bft?.onBlockSent(to, block.id);
      return sentBytes;
    },
    sendBlockRequest: (to, id) => effects.send(to, "chain", [STREAM_MESSAGES.blockRequest.encode({ id })], false),
    sendBlockAnnouncement: (to, block) =>
      effects.send(to, "chain", [STREAM_MESSAGES.blockAnnouncement.encode({ block })], false),
    applyCertificate: (certificate, from) => {
      if (!blockIntake.certificates.apply(certificate) || !certificate.isFinal) return;
      // Relay a certificate that arrived in a hello message, because the other neighbours would not receive it
      // otherwise.
      const payload = encodeCertificatePayload(certificate.bytes);
      for (const [peer] of sync.getConnections()) if (peer !== from) transport.sendToNeighbour(peer, "urgent", payload);
    },
    addBlock: (from, block) => blockIntake.add(from, block),
    isBlockKnown: (id) => blockIntake.isKnown(id),
    areBothBftProducers: (peer) =>
      !getEngineAdapter().trustsProducers && ledger.isVoter(peer) && ledger.isVoter(options.self),
    votesServeAsAnnouncements: () =>
      ledger.nextVersions.rules >= QUIET_RULES && VOTING_STATUSES.has(engine().state.status),
    wouldDropStreamedBlocks: wantsNoStream,
    findMissingAncestor: (id) => ledger.findMissingAncestor(id),
    getNewestCertificate: () => engine().bft?.highestPrepared?.bytes ?? finality.shown,
    reportFault: (peer, what, detail) => peerScore.reportFault(peer, what, detail),
    onFinalityConflict: (peer, detail) => {
      // The link lasts until a later hello, so that a producer can fetch the proof of a history that it forgot [S17].
      const connection = sync.getConnections().get(peer) as SyncConnection;
      const since = conflictsSince.get(connection) ?? core.now();
      conflictsSince.set(connection, since);
      if (core.now() >= since + SEARCH_STALL_MS) effects.disconnect(peer, "finalityConflict", detail);
    },
  });
  return sync;
}

/**
 * Sends a block.
 * @returns bytes sent; undefined if the signature of the block is not valid
 */
type SendBlock = (to: PeerKey, block: RawBlock, requested: boolean) => number | undefined;

function createBlockSender({ options, effects }: ReplicaContext): SendBlock {
  const top = getHighestStoredHeight(options);
  // Cache of the last encoded block, because a new block is sent to all peers in turn.
  let encoded: { readonly id: string; readonly parts: readonly Uint8Array[] } | undefined;
  return (to, block, requested) => {
    const prefix = requested ? BLOCK_RESPONSE_PREFIX : BLOCK_PREFIX;
    if (encoded?.id !== block.id) {
      // Do not send a stored block whose wrong signature is not repaired yet, because the peer would penalize this
      // node.
      if (block.height <= top && hasInvalidSignature(options.genesis.chainId, block, options.verify)) return undefined;
      encoded = { id: block.id, parts: encodeBlockParts(block) };
    }
    const frame = [prefix, ...encoded.parts];
    effects.send(to, "chain", frame, false);
    // Return the exact size, which the connection later reports as sent. An estimate would make the stream's flow
    // control drift.
    return frame.reduce((sum, part) => sum + part.length, 0);
  };
}
