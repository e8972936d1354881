/**
 * A replica's startup options: the data loaded from disk, and the services that it calls as functions.
 *
 * Signing and reads of state and blocks are functions rather than effects: they are synchronous and deterministic, and
 * a step needs their result to continue. Each costs the event loop some microseconds. Large batches of signatures are
 * checked by an effect, because the node has threads for them.
 */
import type { Application } from "../../chain/execution/application.ts";
import type { Block } from "../../chain/block/block.ts";
import type { ExecutionEnvironment } from "../../chain/execution/execution.ts";
import type { OldestBlock } from "../../chain/forkDatabase.ts";
import type { Genesis } from "../../chain/genesis.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import type { SnapshotRoot } from "../../chain/snapshot.ts";
import type { ConsensusSettings } from "../constants.ts";
import type { BlockLog } from "../sync/bestChain.ts";
import type { SyncLimits } from "../sync/constants.ts";
import type { ProvenChain } from "../sync/catchUpProof.ts";
import type { RangeLog } from "../sync/bulk/rangeServer.ts";
import type { StoredAddresses } from "../../net/transport/addressBook.ts";
import type { PeerKey } from "../../base/key.ts";
import type { ProducerEntry } from "../../chain/producers/producerChange.ts";
import type { CodeStore } from "../gossip/codeExchange.ts";
import type { ProposalBoard } from "../gossip/storedProposals.ts";
import type { RetainedHistory } from "../sync/catchUp/catchUpCosts.ts";
import type { DocumentsOptions } from "../documents/types.ts";

export interface TrustedRef {
  readonly height: number;
  readonly id: string;
}

/** Snapshots on a node's disk. An unreadable one counts as missing. */
export interface SnapshotStore {
  /**
   * Minimum block time between two snapshots, ms; Infinity disables them. Producers with different intervals agree on
   * fewer snapshots.
   */
  readonly everyMs: number;
  /**
   * Lag in blocks from which a node syncs by snapshot, unless replay is clearly cheaper; default
   * {@link SNAPSHOT_SYNC_LAG_BLOCKS}.
   */
  readonly joinBlocks?: number;
  /**
   * The node's block retention settings, used to estimate the cost of snapshot sync. Without them `joinBlocks` alone
   * decides.
   */
  readonly kept?: RetainedHistory | undefined;
  /** Size of a snapshot chunk in MiB; default 1. The simulator uses small chunks. */
  readonly partMebibytes?: number;
  /** Lists all snapshots on the disk, signed by a quorum or not, oldest first. */
  listSnapshots(): readonly SnapshotRoot[];
  /**
   * Reads the encoded `SignedRoot` (a quorum's signatures) of the snapshot at this height; default: of the newest
   * signed snapshot.
   */
  readProof(height?: number): Uint8Array | undefined;
  /** Reads the concatenated hashes of all chunks of a snapshot, 32 bytes each. */
  readHashes(height: number): Uint8Array | undefined;
  readPart(height: number, index: number): Uint8Array | undefined;
}

/** The part of a node's disk that the backfill uses. */
export interface HistoryStore {
  /**
   * Finds the newest block that the node wants from its neighbours, or whose receipts it wants; undefined if there is none
   * at the moment. It is called in every step.
   */
  findNewestMissingBlock(): TrustedRef | undefined;
  /** Reads the encoded receipts of an irreversible block. */
  readReceipts(height: number): Uint8Array | undefined;
}

/** The second key of a node that rotates its key: the next key before the switch, and the former key after it. */
export interface SecondKey {
  readonly role: "next" | "former";
  readonly key: PeerKey;
  readonly sign: (digest: Uint8Array) => Uint8Array;
}

export interface ReplicaOptions {
  readonly genesis: Genesis;
  readonly application: Application;
  readonly settings: ConsensusSettings;
  readonly self: PeerKey;
  /** Signs a 32-byte digest with this node's private key, which the replica never sees. */
  readonly sign: (digest: Uint8Array) => Uint8Array;
  /**
   * Looks up the second key of a key rotation. Called at startup, when the producers change, and while a producer
   * change is pending.
   */
  readonly getRotationKey?: () => SecondKey | undefined;
  /** Verifies a signature synchronously. */
  readonly verify: (claim: SignatureClaim) => boolean;
  /**
   * Largest batch of a message's signatures that is checked in the step that receives the message; default 0. Other batches
   * are checked by the effect `checkSignatures`.
   */
  readonly checkedInStep?: number;
  /** State database and duplicate window, both as of `oldest`. */
  readonly execution: ExecutionEnvironment;
  /** The newest block that the disk has as irreversible, and its certificate. */
  readonly oldest: OldestBlock;
  readonly certificate: Uint8Array;
  /** Blocks above `oldest` on this node's disk, of all branches, parents first. They were checked when they came. */
  readonly blocks: readonly Block[];
  readonly blockLog: BlockLog & RangeLog;
  /**
   * Height up to which the signatures of stored blocks are known to be valid. Later blocks are checked and repaired.
   * Default: all are valid.
   */
  readonly signedUpTo?: number;
  /** The stored vote record; undefined if it is missing or damaged. */
  readonly record: Uint8Array | undefined;
  /** Evidence against producers on this node's disk. */
  readonly evidence?: readonly Uint8Array[];
  /** Ids of the blocks that the operator rejected. */
  readonly rejected?: readonly string[];
  /** Addresses of other nodes that were known before the restart. Their signatures were checked. */
  readonly addresses?: readonly StoredAddresses[];
  /** Proposals that this node held before the restart. */
  readonly proposals?: ProposalBoard;
  /** Names and addresses of the producers in the genesis file, used to describe proposals. */
  readonly firstProducers?: readonly ProducerEntry[];
  /** Packed applications on this node's disk; undefined if it neither fetches nor serves them. */
  readonly code?: CodeStore | undefined;
  /** Private documents on this node's disk; undefined: it only relays those of others. */
  readonly documents?: DocumentsOptions | undefined;
  /**
   * Lists the keys of the peers at the configured addresses; undefined until all of them have answered. Without this
   * function a node always waits the full timeout before it chooses a chain to sync to [J4].
   */
  readonly listConfiguredPeers?: () => readonly PeerKey[] | undefined;
  /** Finds the producers that have admitted a follower. Default: none has. */
  readonly findAdmittingProducers?: (follower: PeerKey) => readonly PeerKey[];
  /** Number of links to dial, the configured ones included; default {@link OUTBOUND_PEERS}. */
  readonly outboundPeers?: number;
  /** Maximum number of connections that the node allows; default: unlimited. */
  readonly maxPeers?: number;
  readonly seed: number;
  /** A trusted checkpoint: a block that the chain must contain. */
  readonly trusted?: TrustedRef;
  /**
   * The sync target that this node had chosen before it installed a snapshot, so that neighbours need not prove that
   * chain again.
   */
  readonly shown?: ProvenChain;
  /** Snapshots on this node's disk; undefined if it neither makes nor serves them. */
  readonly snapshots?: SnapshotStore;
  /** The storage for backfill. Without it the node neither fetches nor serves history. */
  readonly history?: HistoryStore;
  /**
   * Reads the monotonic clock of `Replica.step` during a step, ms. It only decides how much work is left for the next
   * step and the next block. Default: a step takes no time.
   */
  readonly readMonotonicClock?: () => number;
  /** Sync limits, which must be equal on all nodes of a chain. The simulator uses small random ones. */
  readonly syncLimits?: SyncLimits;
  /** Floods broadcasts over all connections, to measure how much traffic the broadcast tree saves. Default false. */
  readonly floods?: boolean;
}

/** Height of the highest block that the disk held at the start. Every later block is checked before it is stored. */
export function getHighestStoredHeight({ oldest, blocks }: ReplicaOptions): number {
  return blocks.reduce((top, { header }) => Math.max(top, header.height), oldest.block.header.height);
}
