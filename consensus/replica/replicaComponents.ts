/** All components of a replica except the inbox, which delivers messages to them. */
import type { DocumentParts } from "../documents/protocol.ts";
import type { GossipParts } from "../gossip/protocol.ts";
import type { MempoolParts } from "../mempool/protocol.ts";
import type { PeerParts } from "../peers/protocol.ts";
import type { ReadParts } from "../reads/protocol.ts";
import type { SyncParts } from "../sync/protocol.ts";
import type { Engine } from "../engine.ts";
import type { BlockIntake } from "../sync/stream/blockIntake.ts";
import type { BlockProducer } from "../production/blockProducer.ts";
import type { GracefulShutdown } from "../production/gracefulShutdown.ts";
import type { DeferredCertificateChecks } from "../sync/stream/deferredCertificateChecks.ts";
import type { StateFlusher } from "./stateFlusher.ts";
import type { KeyRotation } from "../membership/keyRotation.ts";
import type { JoinConfirmer } from "../membership/joinConfirmer.ts";
import type { MempoolContext } from "../mempool/context.ts";
import type { StepEffects } from "../protocol/stepEffects.ts";
import type { ReplicaOptions } from "./replicaOptions.ts";
import type { Effect } from "./types.ts";
import type { SyncContext } from "../sync/context.ts";
import type { PeerKey } from "../../base/key.ts";

export interface ReplicaContext extends Omit<SyncContext & MempoolContext, "options" | "effects"> {
  readonly options: ReplicaOptions;
  readonly effects: StepEffects<Effect>;
  /** The features that each neighbour has announced. */
  readonly peerFeatures: Map<PeerKey, readonly string[]>;
}

export interface ReplicaParts
  extends ReplicaContext, PeerParts, SyncParts, MempoolParts, ReadParts, GossipParts, DocumentParts {
  readonly deferredChecks: DeferredCertificateChecks;
  readonly blockIntake: BlockIntake;
  /** The current consensus engine. */
  readonly engine: Engine;
  /**
   * Replaces the consensus engine, and its rules and decoders, with those that apply after the committed block.
   * @param record the vote record on disk
   */
  readonly changeEngine: (record: Uint8Array | undefined) => void;
  readonly joinConfirmer: JoinConfirmer;
  readonly rotation: KeyRotation;
  readonly flusher: StateFlusher;
  readonly shutdown: GracefulShutdown;
  readonly blockProducer: BlockProducer;
}
