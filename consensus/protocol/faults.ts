/** The classes of faults that a peer can commit, and what each adds to its score (peerScore.ts). */

/** Fault scores at which a non-producer peer is disconnected, and at which any peer is throttled. */
export const SCORE_DISCONNECT = 100;
export const SCORE_THROTTLE = 50;

/** Peer score penalty of each fault class. A single grave fault reaches the disconnect threshold. */
export const FAULT_WEIGHTS = {
  undecodable: SCORE_DISCONNECT,
  badSignature: SCORE_DISCONNECT,
  invalidBlock: SCORE_DISCONNECT,
  invalidCertificate: SCORE_DISCONNECT,
  invalidRange: SCORE_DISCONNECT,
  invalidSnapshot: SCORE_DISCONNECT,
  /** A message that this sender may never send, or not in this way. */
  refusedMessage: 10,
  /**
   * An unrequested response, or an unknown producer's block without its parent. Minor, because an honest peer's message
   * may arrive after this node has switched forks.
   */
  unrequested: 1,
  /** Far more duplicate messages than the peer's allowance, which grows with each new message. */
  duplicates: 10,
  /**
   * A frame is queued because its rate limit is exhausted. No penalty, only a metric, since another peer that shares
   * the limit may have exhausted it.
   */
  tooManyRequests: 0,
  /**
   * Hello messages that arrive faster than they are processed. Minor, because a peer that switches forks sends some
   * dozens.
   */
  hellos: 0.1,
  /** More messages than can be verified in time. No penalty, only a metric, since an honest peer may send that many. */
  overload: 0,
} as const;
export type FaultClass = keyof typeof FAULT_WEIGHTS;
export const FAULT_CLASSES = Object.keys(FAULT_WEIGHTS) as FaultClass[];

/**
 * Fault classes for too many messages. They count per time interval, not per message, because a stalled connection that
 * recovers can deliver hours of an honest peer's messages at once.
 */
export const FLOOD_FAULTS: ReadonlySet<FaultClass> = new Set(["unrequested", "duplicates", "hellos"]);
