/**
 * The gate decides which connections become links, and which links stay (docs/design/network.md, "Private chains"). The link
 * layer and the simulator carry its frames, and do what it says.
 */
import type { CloseReason, PeerKey } from "./types.ts";

/** Maximum size of a frame between two gates. The largest frame has one certificate and one producer set. */
export const GATE_FRAME_BYTES = 192 * 1024;

/** A connection whose peer has proven its key, as the gate sees it. */
export interface GateLink {
  readonly peer: PeerKey;
  /** True if this node has dialed the peer. */
  readonly isDialed: boolean;
  /** True if the peer has a gate. Commands have none, and get no frames of the gate. */
  readonly hasGate: boolean;
  /** True if the peer's gate asks for proofs in pages. Releases up to 0.4.0 do not. */
  readonly hasPages: boolean;
  /** True if one of the two nodes withholds its description, because it takes the chain for private. */
  readonly isVeiled: boolean;
  /** Sends a frame to the peer's gate. Frames arrive in order, or the connection ends. */
  send(frame: Uint8Array): void;
  /** Sends the description of this node, if it was withheld. */
  unveil(): void;
  /** Lets the connection become a link. */
  pass(): void;
  close(reason: CloseReason, detail: string): void;
}

export interface GateConnection {
  receive(frame: Uint8Array): void;
  /** Reports that the connection has ended. */
  ended(): void;
}

export interface Gate {
  /** True if a new connection begins without the description of this node. */
  readonly isPrivate: boolean;
  /** Begins to judge a connection. The functions of `link` may be called before this returns. */
  connect(link: GateLink): GateConnection;
}
