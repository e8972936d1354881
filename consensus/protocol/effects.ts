/** The effects on disk, links and process that any protocol may cause. A protocol adds its own in its `context.ts`. */
import type { PeerKey } from "../../base/key.ts";
import type { ChainWrite } from "../../chain/storedRecords.ts";
import type { Evidence } from "../bft/evidence.ts";
import type { HaltReason } from "../reasonCodes.ts";
import type { StoredAddresses } from "../../net/transport/addressBook.ts";
import type { CloseReason, Lane, LogLevel } from "../../net/types.ts";

export type CoreEffect =
  /** One atomic write, answered by `persisted` with the token, and by `stored` when it can be read. */
  | ({ readonly kind: "persist" } & ChainWrite)
  /**
   * Sends a frame to a peer. If `after` is set, the frame waits until the write with that token is durable. The buffers
   * in `parts` must not be modified.
   */
  | {
      readonly kind: "send";
      readonly to: PeerKey;
      readonly lane: Lane;
      readonly parts: readonly Uint8Array[];
      readonly after?: number;
    }
  | {
      readonly kind: "log";
      readonly level: LogLevel;
      readonly layer: string;
      readonly message: string;
      readonly fields?: Record<string, unknown>;
    }
  | { readonly kind: "disconnect"; readonly peer: PeerKey; readonly reason: CloseReason; readonly detail: string }
  /** Dials a restarted peer at once, unless it is connected. */
  | { readonly kind: "redial"; readonly peer: PeerKey }
  /** `dial`: maintain a link to this discovered node, at any of its addresses. `letGo`: stop maintaining it. */
  | { readonly kind: "dial" | "letGo"; readonly peer: PeerKey; readonly addresses: readonly string[] }
  /**
   * `spare`: stops dialing this producer, which has enough followers, unless it is a configured peer. `seek`: resumes
   * dialing it.
   */
  | { readonly kind: "spare" | "seek"; readonly peer: PeerKey }
  /** Stores the known addresses of other nodes for the next start. */
  | { readonly kind: "keepAddresses"; readonly addresses: readonly StoredAddresses[] }
  /** New evidence that a producer is Byzantine, detected locally or received from a peer. */
  | { readonly kind: "evidence"; readonly evidence: Evidence }
  /** `switch`: restarts the node with its next key and the same vote record. `retire`: retires its former key [K2]. */
  | { readonly kind: "rotateKey"; readonly step: "switch" | "retire" }
  /**
   * The node may stop: its leadership transfer and the forwarding of local transactions have ended or timed out.
   * `uncommitted` counts the locally submitted transactions that are not in the chain yet.
   */
  | { readonly kind: "handedOver"; readonly uncommitted: number }
  /**
   * This node or a quorum is faulty: the node leaves consensus, preserves the evidence and alerts the operator.
   * `certificates` are the conflicting certificates.
   */
  | { readonly kind: "halt"; readonly reason: HaltReason; readonly certificates: readonly Uint8Array[] };
