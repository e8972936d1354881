/** Services of the replica for every gossip protocol. */
import type { PeerKey } from "../../../base/key.ts";
import type { FaultClass } from "../peers/faults.ts";
import type { GossipFrame } from "./messages.ts";

/** Interval of the work that no message causes, ms. */
export const GOSSIP_TICK_MS = 1_000;

export interface GossipHost {
  /** Time since any moment, ms, which never goes back. */
  readonly now: () => number;
  /** Sends a frame to a neighbour. A full lane drops it. */
  readonly send: (to: PeerKey, frame: GossipFrame) => void;
  /** Adds to the score of a neighbour. */
  readonly fault: (peer: PeerKey, what: FaultClass, detail: string) => void;
}
