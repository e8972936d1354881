/**
 * The startup options that all protocols share: the data loaded from disk, and the services that it calls as functions.
 *
 * Signing and reads of state and blocks are functions rather than effects: they are synchronous and deterministic, and
 * a step needs their result to continue. Each costs the event loop some microseconds. Large batches of signatures are
 * checked by an effect, because the node has threads for them.
 */
import type { PeerKey } from "../../base/key.ts";
import type { Block } from "../../chain/block/block.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import type { Application } from "../../chain/execution/application.ts";
import type { OldestBlock } from "../../chain/forkDatabase.ts";
import type { Genesis } from "../../chain/genesis.ts";
import type { ConsensusSettings } from "../constants.ts";
import type { StoredAddresses } from "../../net/transport/addressBook.ts";

/** The second key of a node that rotates its key: the next key before the switch, and the former key after it. */
export interface SecondKey {
  readonly role: "next" | "former";
  readonly key: PeerKey;
  readonly sign: (digest: Uint8Array) => Uint8Array;
}

export interface CoreOptions {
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
  /** The newest block that the disk has as irreversible, and its certificate. */
  readonly oldest: OldestBlock;
  /** Blocks above `oldest` on this node's disk, of all branches, parents first. They were checked when they came. */
  readonly blocks: readonly Block[];
  /** The stored vote record; undefined if it is missing or damaged. */
  readonly record: Uint8Array | undefined;
  /** Ids of the blocks that the operator rejected. */
  readonly rejected?: readonly string[];
  /** Addresses of other nodes that were known before the restart. Their signatures were checked. */
  readonly addresses?: readonly StoredAddresses[];
  /** Finds the producers that have admitted a follower. Default: none has. */
  readonly findAdmittingProducers?: (follower: PeerKey) => readonly PeerKey[];
  /** Number of links to dial, the configured ones included; default {@link OUTBOUND_PEERS}. */
  readonly outboundPeers?: number;
  /** Maximum number of connections that the node allows; default: unlimited. */
  readonly maxPeers?: number;
  readonly seed: number;
  /**
   * Reads the monotonic clock of `Replica.step` during a step, ms. It only decides how much work is left for the next
   * step and the next block. Default: a step takes no time.
   */
  readonly readMonotonicClock?: () => number;
}
