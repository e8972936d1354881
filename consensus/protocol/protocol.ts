/** The interface between the replica and a protocol among nodes. `replica/protocols.ts` lists all protocols. */
import type { PeerKey } from "../../base/key.ts";
import type { SignatureClaim } from "../../chain/block/signing.ts";
import type { EvidenceError } from "../bft/evidence.ts";
import type { CertificateError } from "../certificate.ts";
import type { ConsensusSettings } from "../constants.ts";
import type { MessageOf, MessageTable, Feature } from "../messages/declaration.ts";
import type { Core } from "./context.ts";
import type { FaultClass } from "./faults.ts";
import type { AddressScope } from "../../net/transport/addressScope.ts";
import type { Delivery } from "../../net/transport/types.ts";

/** `Parts` are the context and the components that the protocol uses, by their names in `replica/wiring.ts`. */
export interface Protocol<Table extends MessageTable, Parts> {
  readonly messages: Table;
  /**
   * Creates the handlers of the messages that the access check has passed. A handler decides whether to accept a message,
   * which signatures to verify first, and how to deliver it.
   */
  readonly createHandlers: (parts: Parts) => Handlers<MessageOf<Table>>;
  /** Every queue and cache of the protocol, by its name in the metrics. The simulator fails if one exceeds its bound. */
  readonly bounds: Readonly<Record<string, Bound<Parts>>>;
}

export type Handlers<Message extends { readonly kind: PropertyKey }> = {
  readonly [Kind in Message["kind"]]: (
    message: Extract<Message, { kind: Kind }>,
    route: MessageRoute,
  ) => ValidatedFrame | RefusedFrame;
};

export interface Bound<Parts> {
  readonly size: (parts: Parts) => number;
  readonly max: number | ((scale: Scale) => number);
}

/** The settings and the size of a network, on which some bounds depend. */
export interface Scale {
  readonly settings: ConsensusSettings;
  readonly limits: { readonly pullRanges: number };
  readonly peers: number;
  readonly producers: number;
}

/** A part of a protocol that holds state. The replica calls those of these members that it has. */
export interface Component {
  /** Time of the next step that the component needs, ms; Infinity if it needs none. */
  readonly deadline?: number;
  /** Handles an expired timer, which may be that of another component. */
  tick?(): void;
  /**
   * @param scope the kind of network in which the peer is reached
   * @param outbound whether this node dialed the peer
   * @param features the features listed in the peer's Init message
   */
  onPeerUp?(peer: PeerKey, scope: AddressScope, outbound: boolean, features: readonly string[]): void;
  /** @param hasEnough the peer closed the connection because it has enough connections */
  onPeerDown?(peer: PeerKey, hasEnough: boolean): void;
}

/** A valid frame, apart from the signatures in `claims`. */
export interface ValidatedFrame {
  readonly claims: readonly SignatureClaim[];
  /** Delivers the message, given its original sender. Absent if the message is not for this node. */
  readonly take?: ((source: PeerKey) => void) | undefined;
  /** Called in place of blaming the neighbour when a signature is not valid. */
  readonly onInvalidSignature?: (source: PeerKey) => void;
  /** Whether a message that skipped verification as a duplicate is still a duplicate when it is delivered. */
  readonly isStillDuplicate?: () => boolean;
  /**
   * Whether this node is still waiting for this response, in which case it does not count against the sender's rate
   * limit.
   */
  readonly isResponseAwaited?: () => boolean;
  /** Ids of the forwarded transactions whose signatures are in `claims`. */
  readonly signedIds?: ReadonlySet<string> | undefined;
  /** True if the signatures will reappear in certificates, so that their verification is cached. */
  readonly isCertified?: boolean;
  /** The envelope, if it must be relayed to other nodes. */
  readonly onward?: Delivery;
  /** The node that sent the message first; undefined if that is the neighbour. */
  readonly source?: PeerKey;
}

/** A frame that is dropped, silently or as a fault of its sender. */
export type RefusedFrame = "drop" | { readonly fault: FaultClass; readonly detail: string };

/** The route by which a message arrived. */
interface MessageRoute {
  /** The neighbour that delivered the message. */
  readonly from: PeerKey;
  /** The message's original sender. In a relayed message this is only a claim, unless a signature proves it. */
  readonly source: PeerKey;
  /** Whether the whole message is also relayed to other nodes. */
  readonly isForOthers: boolean;
  /** The bytes of the message, without its envelope. */
  readonly payload: Uint8Array;
}

/** Accepts a message that has no signatures for the inbox to verify. */
export function accept(take: (source: PeerKey) => void): ValidatedFrame {
  return { claims: [], take };
}

/** Sends a message at once, unless the neighbour lacks its feature. */
export function sendFeatureMessage<T>(
  core: Core,
  to: PeerKey,
  { feature, encode }: { readonly feature: Feature; readonly encode: (value: T) => Uint8Array },
  value: T,
): void {
  if (core.hasFeature(to, feature)) core.effects.add({ kind: "send", to, lane: feature.lane, parts: [encode(value)] });
}

/** Refuses a producer's message unless its signer is the envelope's source. Any neighbour may relay the message. */
export function refuseIfNotSigner(
  { options, ledger }: Core,
  source: PeerKey,
  signer: PeerKey,
  kind: string,
): RefusedFrame | undefined {
  // Accept this node's own messages too: it may have been a producer on a part of the chain that it does not have yet.
  if (signer === source) return signer === options.self || ledger.isProducer(signer) ? undefined : "drop";
  return { fault: "refusedMessage", detail: `${kind} in another's name` };
}

/**
 * Converts a decoding error to a refusal. Data signed by an unknown producer set is dropped without a penalty, because
 * it may be valid.
 */
export function toRefusal(what: string, { code, detail }: CertificateError | EvidenceError): RefusedFrame {
  return code === "PRODUCERS_UNKNOWN" ? "drop" : { fault: "invalidCertificate", detail: `${what}: ${detail}` };
}
