/** The faults, workload, settings and storage that a seed has drawn for a run. */
import type { ConsensusSettings } from "../../../consensus/constants.ts";
import type { TrustedRef } from "../../../consensus/sync/context.ts";
import type { SyncLimits } from "../../../consensus/sync/constants.ts";
import type { FaultProfile, ScarceStorage, SnapshotTiming, WorkloadProfile } from "../faultProfiles.ts";
import type { ExecutionUs, TestedApplication } from "./application.ts";
import type { SeededRandom } from "./seededRandom.ts";
import type { PreviousChain } from "./previousChain.ts";

export interface DrawnWorld {
  readonly profile: FaultProfile;
  readonly workload: WorkloadProfile;
  readonly tested: TestedApplication | undefined;
  /** The earlier chain that this one continues. Undefined: none. */
  readonly past: PreviousChain | undefined;
  /** Returns the time that the execution of a payload takes. Undefined: it takes none. */
  readonly executionUs: ExecutionUs | undefined;
  /** True when metered steps and signatures take virtual time. */
  readonly hasCosts: boolean;
  readonly expiryAheadMs: number;
  readonly settings: ConsensusSettings;
  readonly syncLimits: SyncLimits;
  readonly floods: boolean;
  /** True if nodes gossip health reports, governance proposals and application code. */
  readonly hasGossip: boolean;
  readonly hasDocuments: boolean;
  /** Largest number of links of a node. Undefined: any number. */
  readonly maxPeers: number | undefined;
  /** Storage settings of a run in which every node may prune blocks. Undefined in other runs. */
  readonly scarcity: ScarceStorage | undefined;
  /** Interval between snapshots, measured by block time, ms. Undefined: no node takes snapshots. */
  readonly snapshotsEveryMs: number | undefined;
  /** Number of missing blocks at which a node syncs from a snapshot instead of fetching blocks. */
  readonly joinBlocks: number;
  /** Size of one snapshot chunk, bytes. */
  readonly partBytes: number;
  /**
   * True if each node copies its disks at every start, for restore faults. Off in other runs, because copying is slow.
   */
  readonly backsUp: boolean;
  /** Returns the settings of one node. A scenario may change them before the node restarts. */
  readonly getNodeConfig: (index: number) => DrawnNode;
  /** Separate random streams for later draws, so that all other draws of a seed stay the same. */
  readonly snapshotRandom: SeededRandom;
  readonly workloadRandom: SeededRandom;
  readonly pruningRandom: SeededRandom;
}

export interface DrawnNode {
  readonly settings: ConsensusSettings;
  readonly storing: SnapshotTiming;
  /** The block that the node is configured to trust. */
  readonly trusted: TrustedRef | undefined;
}
