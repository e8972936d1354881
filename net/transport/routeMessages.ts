/** Messages about routes between neighbours (`proto/transport.proto`). */
import { utf8 } from "../../base/bytes.ts";
import { type Decoded, fixedBytes, hash, message, nested, optional, repeated, uint } from "../../base/codec.ts";
import { sha256Hex } from "../../base/hash.ts";
import type { PeerKey } from "../types.ts";
import { HOPS_MAX, INFINITE_METRIC } from "./constants.ts";

const SIGNATURE_BYTES = 64;
const SEQNO_BYTES = 8;
/** Maximum number of routes in one message, which is the maximum size of a producer set. */
export const UPDATES_MAX = 200;

/** The feature of nodes that take a digest in place of a periodic repetition of all routes. */
export const ROUTE_DIGEST_FEATURE = "routes/1";

/** Types of routing messages. The type is the first byte of the payload. */
export const KIND = { updates: 48, routeRequest: 49, seqnoRequest: 50 } as const;

/** Announces a route to a producer, or that the sender has no route. */
export const routeUpdateMessage = message("RouteUpdate", {
  producer: hash(1),
  /** Sequence number, big-endian. */
  seqno: fixedBytes(2, SEQNO_BYTES),
  metric: uint(3),
  /** Producer's signature over the seqno; absent if there is no route. */
  signature: optional(fixedBytes(4, SIGNATURE_BYTES)),
});
export const routeUpdatesMessage = message("RouteUpdates", {
  updates: repeated(nested(1, routeUpdateMessage), UPDATES_MAX),
  /** Stands for all routes of the sender, which need not be in `updates`. */
  digest: optional(hash(2)),
});
/** Asks a neighbour for its route to a producer, or for all routes. */
export const routeRequestMessage = message("RouteRequest", { producer: optional(hash(1)) });
/**
 * Asks a producer for a newer route sequence number. `seqno` is the newest number that the sender knows, with the
 * producer's signature.
 */
export const seqnoRequestMessage = message("SeqnoRequest", {
  producer: hash(1),
  seqno: fixedBytes(2, SEQNO_BYTES),
  hops: uint(3),
  signature: fixedBytes(4, SIGNATURE_BYTES),
});

/** A sequence number with its producer's signature. */
export interface SignedSeqno {
  readonly producer: PeerKey;
  readonly seqno: bigint;
  readonly signature: Uint8Array;
}
/** A neighbour's route to a producer. `route` is undefined if the neighbour has no route. */
export interface RouteUpdate {
  readonly producer: PeerKey;
  readonly route: (SignedSeqno & { readonly metric: number }) | undefined;
}
export interface SeqnoRequest extends SignedSeqno {
  /** Number of links that the request may still cross, including this one. */
  readonly hops: number;
}
export type RoutingMessage =
  | { readonly kind: "updates"; readonly updates: readonly RouteUpdate[]; readonly digest?: string | undefined }
  | { readonly kind: "routeRequest"; readonly producer: PeerKey | undefined }
  | { readonly kind: "seqnoRequest"; readonly request: SeqnoRequest };

const NO_SEQNO = new Uint8Array(SEQNO_BYTES);

export function encodeSeqno(seqno: bigint): Uint8Array {
  const encoded = new Uint8Array(SEQNO_BYTES);
  new DataView(encoded.buffer).setBigUint64(0, seqno);
  return encoded;
}

function decodeSeqno(encoded: Uint8Array): bigint {
  return new DataView(encoded.buffer, encoded.byteOffset).getBigUint64(0);
}

/** Computes the digest of a node's routes, whatever their order. */
export function computeRouteDigest(routes: readonly { producer: PeerKey; seqno: bigint; metric: number }[]): string {
  const lines = routes.map(({ producer, seqno, metric }) => `${producer} ${seqno} ${metric}\n`);
  return sha256Hex(utf8(lines.sort().join("")));
}

/** Encodes at most {@link UPDATES_MAX} routes. */
export function encodeRouteUpdates(updates: readonly RouteUpdate[], digest?: string): Uint8Array {
  const encoded = updates.map(({ producer, route }) =>
    route === undefined
      ? { producer, seqno: NO_SEQNO, metric: INFINITE_METRIC }
      : { producer, seqno: encodeSeqno(route.seqno), metric: route.metric, signature: route.signature },
  );
  return routeUpdatesMessage.encodeAs(KIND.updates, { updates: encoded, ...(digest && { digest }) });
}

export function encodeRouteRequest(producer: PeerKey | undefined): Uint8Array {
  return routeRequestMessage.encodeAs(KIND.routeRequest, producer === undefined ? {} : { producer });
}

export function encodeSeqnoRequest({ producer, seqno, hops, signature }: SeqnoRequest): Uint8Array {
  return seqnoRequestMessage.encodeAs(KIND.seqnoRequest, { producer, seqno: encodeSeqno(seqno), hops, signature });
}

/** Whether a payload is a message about routes. */
export function isRoutingMessage(payload: Uint8Array): boolean {
  const kind = payload[0];
  return kind !== undefined && kind >= KIND.updates && kind <= KIND.seqnoRequest;
}

/** Decodes a routing message. @returns undefined for a malformed message, which no honest node sends */
export function decodeRoutingMessage(payload: Uint8Array): RoutingMessage | undefined {
  const content = payload.subarray(1);
  switch (payload[0]) {
    case KIND.updates: {
      const decoded = routeUpdatesMessage.decode(content);
      return decoded.ok
        ? { kind: "updates", ...decoded.value, updates: decoded.value.updates.map(toRouteUpdate) }
        : undefined;
    }
    case KIND.routeRequest: {
      const decoded = routeRequestMessage.decode(content);
      return decoded.ok ? { kind: "routeRequest", producer: decoded.value.producer } : undefined;
    }
    case KIND.seqnoRequest: {
      const decoded = seqnoRequestMessage.decode(content);
      if (!decoded.ok) return undefined;
      const { producer, seqno, hops, signature } = decoded.value;
      const seqnoHere = decodeSeqno(seqno);
      const request = { producer, seqno: seqnoHere, hops: Math.min(hops, HOPS_MAX), signature: signature.slice() };
      return { kind: "seqnoRequest", request };
    }
    default:
      return undefined;
  }
}

/** Converts a decoded update. Without a finite metric and a signature, it retracts the route. */
function toRouteUpdate({ producer, seqno, metric, signature }: Decoded<typeof routeUpdateMessage>): RouteUpdate {
  if (signature === undefined || metric >= INFINITE_METRIC) return { producer, route: undefined };
  // The signature is copied, because a view would keep the whole frame in memory.
  return { producer, route: { producer, seqno: decodeSeqno(seqno), metric, signature: signature.slice() } };
}
