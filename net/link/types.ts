/**
 * Types of the link layer: authenticated links to peers, with messages on several prioritized streams, called lanes
 * (docs/design/network.md). This file does no I/O, so that the deterministic core can import it.
 */

import type { PeerAdmission } from "../peerAdmission.ts";
import type { AddressScope } from "../transport/addressScope.ts";
import type { CloseReason, Lane, LogLevel, PeerKey } from "../types.ts";
import type { CreditLimits } from "./flowControl.ts";

/**
 * Returns the libp2p protocol name for one of a link's streams (lanes). The 1 stays when the major version changes, so
 * that nodes of two versions can still read each other's Init and report the difference.
 */
export const getLaneProtocol = (lane: Lane): string => `/cairn/1/${lane}`;

/**
 * First message on every link, in both directions. If chain or major version differ, the link is closed with a reason.
 */
export interface Init {
  readonly versionMajor: number;
  readonly versionMinor: number;
  readonly chainId: string;
  /** Optional features that the node supports. */
  readonly features: readonly string[];
  readonly name: string;
  readonly role: "producer" | "follower";
  readonly listenAddresses: readonly string[];
  readonly firstHeight: number;
  readonly irreversibleHeight: number;
  /** Random nonce of this process, 16 hex digits. Peers use it to detect two running nodes with the same key. */
  readonly startNonce: string;
  /** Start of the process, ms since the epoch. */
  readonly startedAt: number;
}

/** The party that ended a connection: this node, the peer (by a close frame), or the network. */
export type EndedBy = "us" | "peer" | "network";

/** Whether an address is from the configuration or was announced by other nodes. */
export type TargetOrigin = "configured" | "learned";
export type LinkDirection = "inbound" | "outbound";
export type LinkLog = (level: LogLevel, message: string, fields?: Record<string, unknown>) => void;

/** Limits and times of the link layer. `limits.ts` contains the defaults with their reasons. */
export interface LinkLimits {
  /** Maximum payload of a data frame. */
  readonly frameBytes: Readonly<Record<Lane, number>>;
  /** Maximum size of each stream's send queue. Above this size, `send` returns false. */
  readonly queueBytes: Readonly<Record<Lane, number>>;
  /** Flow control limits for the `chain` and `bulk` streams. */
  readonly credit: CreditLimits;
  /** Maximum time that queued data may wait for flow control credit before the link is closed. */
  readonly creditTimeoutMs: number;
  /** Time for the handshake of a first dial. It doubles with each failure, up to `handshakeTimeoutMs`. */
  readonly firstDialTimeoutMs: number;
  /** Maximum time from TCP connection to link, on both sides. */
  readonly handshakeTimeoutMs: number;
  /** Maximum number of connections that are not links, because they are in a handshake or closing. */
  readonly maxHandshakes: number;
  readonly inboundPerHostPerSecond: number;
  /** Token bucket for the `notAdmitted` refusals of one IP address: its size, and the refill time per token. */
  readonly refusalsPerHost: number;
  readonly refusalIntervalMs: number;
  readonly pingIntervalMs: number;
  /** Timeouts of a ping and of each retry. The final retry reuses the last value. */
  readonly pingTimeoutsMs: readonly number[];
  /** Time in which an existing link must answer when the same key connects again. */
  readonly duplicateProbeMs: number;
  /** Time for a closed connection to deliver its close frame. */
  readonly closeLingerMs: number;
  readonly redialMinMs: number;
  readonly redialMaxMs: number;
  /** Maximum delay before a peer is dialed again that has announced its stop. */
  readonly departedRedialMs: number;
  /**
   * Number of consecutive failures that open the circuit breaker of an address, and the time for which it stays open.
   */
  readonly breakerFailures: number;
  readonly breakerOpenMs: number;
  /** A link that closes within this time counts as a failed dial. */
  readonly stableLinkMs: number;
  readonly maxTargets: number;
}

/** An HTTP proxy for outbound links. */
export interface ProxyOptions {
  /** `http://HOST:PORT` or `http://USER:PASSWORD@HOST:PORT`. */
  readonly url: string;
  /** Domains, IP addresses and subnets that are dialed without the proxy. */
  readonly direct: readonly string[];
}

/**
 * Why a dial failed: the peer is unreachable, or the proxy is down, rejects the credentials, or forbids the address.
 */
export type DialFailure = "unreachable" | "proxyDown" | "proxyLogin" | "proxyDenied";

export interface LinkOptions {
  /** Seed of this node's Ed25519 key, 32 bytes. */
  readonly privateKeySeed: Uint8Array;
  /** `host:port` or a multiaddr. Port 0 means any free port. */
  readonly listen: string;
  readonly proxy?: ProxyOptions | undefined;
  /** Returns this node's current handshake (Init) message. Called for every handshake. */
  readonly getInit: () => Init;
  readonly maxPeers: number;
  /** Returns the number of link slots that are reserved for other peers, and that this peer may not use; default 0. */
  readonly countReservedLinks?: (peer: PeerKey) => number;
  readonly log: LinkLog;
  /**
   * Returns why a peer with this Init is incompatible, which is reported as `wrongVersion`; undefined if it is
   * compatible.
   */
  readonly findIncompatibility?: (theirs: Init) => string | undefined;
  /** Decides which peers are admitted; default: all. */
  readonly gate?: PeerAdmission;
  /** Peers that are banned from the start. */
  readonly off?: readonly PeerKey[];
  /**
   * Returns a message's coalescing key: when a queue is full, only the newest message with each key is retained.
   * Undefined if the message replaces no others.
   */
  readonly getCoalescingKey?: (lane: Lane, payload: Uint8Array) => string | undefined;
  /**
   * Decides from a message's first buffer whether it has low priority, so that other messages on its stream may
   * overtake it.
   */
  readonly isLowPriority?: (lane: Lane, start: Uint8Array) => boolean;
  readonly limits?: Partial<LinkLimits>;
  /** Random numbers in [0, 1) for delays before redialing. */
  readonly random?: () => number;
}

/**
 * Events of the link layer. For each peer the order is `onLinkUp`, messages, `onLinkDown`, `onLinkUp` and so on; no message follows
 * `onLinkDown`. `onLinkDown` and `refused` are called in a microtask and never within `close` or `setBanned`. No event is called
 * within `send`. An exception in a handler is a bug and ends the process.
 */
export interface LinkEvents {
  /**
   * Called when a link is up. `way` gives the side that dialed, the remote address, and the scope of the addresses that
   * may be exchanged with the peer.
   */
  onLinkUp(
    peer: PeerKey,
    init: Init,
    way: Pick<PeerInfo, "direction" | "address"> & { readonly scope: AddressScope },
  ): void;
  onLinkDown(peer: PeerKey, reason: CloseReason, detail: string, by: EndedBy): void;
  /**
   * Delivers a received message. `payload` may be a view of a larger buffer, so copy it before retaining it for long.
   */
  onMessage(peer: PeerKey, lane: Lane, payload: Uint8Array): void;
  /** Reports that `bytes` of payload have left the send queue. */
  onDrained(peer: PeerKey, lane: Lane, bytes: number): void;
  /** Reports the processing time and payload size of a peer's control frames. */
  onControlFrameCost?(peer: PeerKey, ms: number, bytes: number): void;
  /** Reports that the round-trip time of a link has changed. A peer that leaves a ping unanswered counts as slow. */
  onRoundTrip?(peer: PeerKey, ms: number): void;
  /** A handshake failed, because of this side, the other side or the network. */
  onRefused(peer: PeerKey | undefined, reason: CloseReason, detail: string, by: EndedBy): void;
}

export interface LaneInfo {
  readonly queuedBytes: number;
  readonly bytesIn: number;
  readonly bytesOut: number;
  readonly framesIn: number;
  readonly framesOut: number;
  /** Number of outgoing messages that were dropped because the queue was full. */
  readonly drops: number;
  /** Number of times that data waited for flow control credit; 0 on the `urgent` stream, which has no flow control. */
  readonly creditWaits: number;
}

export interface PeerInfo {
  readonly key: PeerKey;
  readonly init: Init;
  readonly direction: LinkDirection;
  /** Address of the other end of the TCP connection, as a multiaddr. */
  readonly address: string;
  /** Origin of the dialed address; undefined if the peer dialed. */
  readonly origin: TargetOrigin | undefined;
  /** Smoothed round-trip time; undefined before the first answer to a ping. */
  readonly rttMs: number | undefined;
  /** Time since the first unanswered ping, ms; 0 if no ping is unanswered. */
  readonly unansweredMs: number;
  readonly connectedAtMs: number;
  readonly lanes: Readonly<Record<Lane, LaneInfo>>;
}

/** The last reason why a connection did not become a link, or did not stay a link. */
export interface Refusal {
  /** The peer's key; undefined if nobody answered at an address whose key is not configured. */
  readonly key: PeerKey | undefined;
  /** Name that the peer gave itself. */
  readonly name: string | undefined;
  /** Address that was dialed, or from which the peer dialed. */
  readonly address: string;
  readonly direction: LinkDirection;
  readonly isConfigured: boolean;
  /** Cause of the refusal. `otherKey` means that the node at this address has an unexpected key. */
  readonly reason: CloseReason | DialFailure | "otherKey";
  readonly detail: string;
  readonly by: EndedBy;
  /** Time, ms since the epoch. */
  readonly at: number;
}

export interface TargetInfo {
  readonly address: string;
  /** The DNS multiaddr that resolved to this address. */
  readonly resolvedFrom: string | undefined;
  readonly origin: TargetOrigin;
  /** Identity at the address, from the configuration or from the last link. */
  readonly peer: PeerKey | undefined;
  readonly breaker: "closed" | "open" | "halfOpen";
  readonly failures: number;
  readonly lastError: string | undefined;
}

/** Counters of the link layer since its start, some of them per close reason or per stream (lane). */
export interface LinkStats {
  readonly links: number;
  /** Number of banned peers. */
  readonly off: number;
  readonly handshakes: number;
  readonly linksOpened: number;
  readonly downs: Readonly<Record<CloseReason, number>>;
  readonly refused: Readonly<Record<CloseReason, number>>;
  readonly dials: number;
  readonly dialFailures: number;
  /** Number of inbound connections that were cut because too many handshakes were under way. */
  readonly connectionsShed: number;
  /** Number of `send` calls per stream (lane) that returned false because the queue was full. */
  readonly sendsRefused: Readonly<Record<Lane, number>>;
  readonly lanes: Readonly<Record<Lane, Omit<LaneInfo, "queuedBytes">>>;
  readonly targets: readonly TargetInfo[];
}

/** Why a call of the link layer failed: a wrong configuration or a bug of the caller, never a peer's fault. */
export type LinkErrorCode = "BAD_ADDRESS" | "BAD_OPTIONS" | "LISTEN_FAILED" | "FRAME_TOO_LARGE" | "TOO_MANY_TARGETS";
