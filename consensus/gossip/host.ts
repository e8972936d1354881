/** Services of the replica for every gossip protocol. */
import type { PeerKey } from "../../base/key.ts";
import type { FaultClass } from "../protocol/faults.ts";
import type { GossipFrame } from "./messages.ts";

/** Interval of the gossip protocols' periodic work, ms. */
export const GOSSIP_TICK_MS = 1_000;

export interface GossipHost {
  /** Monotonic time, ms. */
  readonly now: () => number;
  /** Sends a frame to a neighbour. The frame is dropped if the connection's send queue is full. */
  readonly send: (to: PeerKey, frame: GossipFrame) => void;
  /** Charges a fault to a neighbour's peer score. */
  readonly reportFault: (peer: PeerKey, what: FaultClass, detail: string) => void;
}
