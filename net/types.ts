/**
 * Types that the links, the transport and the replica share: a peer's identity, a link's streams (lanes), and reasons
 * to close a link. Everything else about links is in `net/link`, which the deterministic core may not import.
 */

export type { PeerKey } from "../base/key.ts";

/**
 * The streams (lanes) of a link, the most urgent first. Messages on one stream arrive in order; different streams are
 * not ordered against each other.
 */
export const LANES = ["urgent", "chain", "bulk"] as const;
export type Lane = (typeof LANES)[number];

/** Maximum frame size on each of a link's streams (lanes). */
export const FRAME_BYTES = { urgent: 256 * 1024, chain: 6 * 1024 * 1024, bulk: 6 * 1024 * 1024 } as const;

/** Reasons to close a link, for either side. Metrics and logs use these names. */
export const CLOSE_REASONS = [
  "shutdown",
  "wrongChain",
  "wrongVersion",
  "badInit",
  "duplicateLink",
  "duplicateIdentity",
  "frameTooLarge",
  "undecodable",
  "misbehaviour",
  "finalityConflict",
  "pingTimeout",
  "handshakeTimeout",
  "tooManyPeers",
  "switchedOff",
  "overloaded",
  "connectionLost",
  "selfLink",
  "notAdmitted",
] as const;
export type CloseReason = (typeof CLOSE_REASONS)[number];

export type LogLevel = "debug" | "info" | "warn" | "error";
