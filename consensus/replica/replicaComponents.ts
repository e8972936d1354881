/** All components of a replica except the inbox, which delivers messages to them. */
import type { Transport } from "../../net/transport/types.ts";
import type { Engine } from "../engine.ts";
import type { BlockSync } from "../sync/stream/blockSync.ts";
import type { BlockAdmission } from "../sync/stream/blockAdmission.ts";
import type { BlockProducer } from "../production/blockProducer.ts";
import type { Backfill } from "../sync/catchUp/backfill.ts";
import type { CatchUp } from "../sync/catchUp/catchUp.ts";
import type { CertificateBroadcast } from "../sync/stream/certificateBroadcast.ts";
import type { Discovery } from "../peers/discovery.ts";
import type { EvidenceStore } from "../peers/evidenceStore.ts";
import type { GracefulShutdown } from "../production/gracefulShutdown.ts";
import type { DeferredCertificateChecks } from "../sync/stream/deferredCertificateChecks.ts";
import type { LinearizableReads } from "../reads/linearizableReads.ts";
import type { PeerWorkLimiter, Flow } from "../peers/peerWorkLimiter.ts";
import type { PeerScore } from "../peers/peerScore.ts";
import type { ProducerMonitor } from "../peers/producerMonitor.ts";
import type { StaleVoteRecordDetector } from "../peers/staleVoteRecordDetector.ts";
import type { SnapshotRootSignatures } from "../sync/catchUp/snapshotRootSignatures.ts";
import type { StateFlusher } from "./stateFlusher.ts";
import type { KeyRotation } from "../membership/keyRotation.ts";
import type { JoinConfirmer } from "../membership/joinConfirmer.ts";
import type { TransactionRebroadcast } from "../mempool/transactionRebroadcast.ts";
import type { TransactionIntake } from "../mempool/transactionIntake.ts";
import type { Gossip } from "../gossip/gossip.ts";
import type { DocumentCoordinator } from "../documents/documentCoordinator.ts";
import type { MempoolContext } from "../mempool/context.ts";
import type { StepEffects } from "../protocol/stepEffects.ts";
import type { ReplicaOptions } from "./replicaOptions.ts";
import type { Effect } from "./types.ts";
import type { SyncContext } from "../sync/context.ts";
import type { PeerKey } from "../../base/key.ts";
import type { VerifiedTransactions } from "../mempool/verifiedTransactions.ts";
import type { StreamValidator } from "../sync/streamValidator.ts";

export interface ReplicaContext extends Omit<SyncContext & MempoolContext, "options" | "effects"> {
  readonly options: ReplicaOptions;
  readonly effects: StepEffects<Effect>;
  /** The features that each neighbour has announced. */
  readonly peerFeatures: Map<PeerKey, readonly string[]>;
}

export interface ReplicaParts extends ReplicaContext {
  readonly deferredChecks: DeferredCertificateChecks;
  readonly peerScore: PeerScore;
  readonly workLimiter: PeerWorkLimiter;
  readonly transport: Transport;
  readonly staleRecordDetector: StaleVoteRecordDetector;
  readonly admission: BlockAdmission;
  readonly certificates: CertificateBroadcast;
  /** The current consensus engine. */
  readonly engine: Engine;
  /**
   * Replaces the consensus engine, and its rules and decoders, with those that apply after the committed block.
   * @param record the vote record on disk
   */
  readonly changeEngine: (record: Uint8Array | undefined) => void;
  readonly sync: BlockSync;
  readonly streamValidator: StreamValidator;
  readonly catchUp: CatchUp;
  readonly backfill: Backfill;
  readonly intake: TransactionIntake;
  readonly verifiedTransactions: VerifiedTransactions<Flow>;
  readonly rebroadcast: TransactionRebroadcast;
  readonly joinConfirmer: JoinConfirmer;
  readonly rotation: KeyRotation;
  readonly reads: LinearizableReads;
  readonly producerMonitor: ProducerMonitor;
  readonly discovery: Discovery;
  readonly evidence: EvidenceStore;
  readonly snapshotRoots: SnapshotRootSignatures;
  readonly flusher: StateFlusher;
  readonly shutdown: GracefulShutdown;
  readonly blockProducer: BlockProducer;
  readonly gossip: Gossip;
  readonly documents: DocumentCoordinator;
}
