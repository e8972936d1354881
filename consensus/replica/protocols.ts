/** All protocols among nodes, and what follows from their declarations: decoders, features, handlers and bounds. */
import type { Result } from "../../base/result.ts";
import { DOCUMENTS_PROTOCOL } from "../documents/protocol.ts";
import { GOSSIP_PROTOCOL } from "../gossip/protocol.ts";
import { MEMPOOL_PROTOCOL } from "../mempool/protocol.ts";
import {
  type FrameError,
  type MessageDeclaration,
  type MessageOf,
  type MessageTable,
  createDecoder,
} from "../messages/declaration.ts";
import { PEERS_PROTOCOL } from "../peers/protocol.ts";
import type { Handlers } from "../protocol/protocol.ts";
import { READS_PROTOCOL } from "../reads/protocol.ts";
import { ENGINE_PROTOCOL } from "./engineProtocol.ts";
import type { ReplicaParts } from "./replicaComponents.ts";
import { SYNC_PROTOCOL } from "../sync/protocol.ts";
import { STREAM_MESSAGES } from "../sync/streamMessages.ts";
import type { Lane } from "../../net/types.ts";

export const PROTOCOLS = [
  ENGINE_PROTOCOL,
  PEERS_PROTOCOL,
  SYNC_PROTOCOL,
  MEMPOOL_PROTOCOL,
  READS_PROTOCOL,
  GOSSIP_PROTOCOL,
  DOCUMENTS_PROTOCOL,
];

type Tables = (typeof PROTOCOLS)[number]["messages"];
type KindsOf<Table> = Table extends MessageTable ? keyof Table : never;
type MessagesOf<Table> = Table extends MessageTable ? MessageOf<Table> : never;
export type MessageKind = KindsOf<Tables>;
/** A decoded message of any protocol. */
export type Payload = MessagesOf<Tables>;

const DECLARED = PROTOCOLS.flatMap(({ messages }) => Object.entries<MessageDeclaration>(messages));
export const MESSAGES = Object.fromEntries(DECLARED) as Readonly<Record<MessageKind, MessageDeclaration>>;
export const BOUNDS = PROTOCOLS.flatMap(({ bounds }) => Object.entries(bounds));

/** The features that a node announces, by their first bytes. */
export const FEATURES = new Map(DECLARED.flatMap(([, { feature }]) => (feature ? [[feature.firstByte, feature]] : [])));
export const FEATURE_NAMES = Array.from(FEATURES.values(), ({ name }) => name);

export function createHandlers(parts: ReplicaParts): Handlers<Payload> {
  return Object.assign({}, ...PROTOCOLS.map((protocol) => protocol.createHandlers(parts))) as Handlers<Payload>;
}

const ENVELOPED = Object.fromEntries(DECLARED.filter(([kind]) => !(kind in STREAM_MESSAGES)));
const decodeEnveloped = createDecoder(ENVELOPED, "in an envelope");

/** Decodes the message in a routing envelope. */
export function decodePayload(chainId: string, payload: Uint8Array): Result<Payload, FrameError> {
  return decodeEnveloped(payload, chainId) as Result<Payload, FrameError>;
}

/** Finds the name of a frame's feature; undefined for a frame with an envelope, or of the block stream. */
export function findFrameFeature(lane: Lane, frame: Uint8Array): string | undefined {
  const feature = FEATURES.get(frame[0] ?? 0);
  return feature?.lane === lane ? feature.name : undefined;
}

/** Decodes a frame of a feature; undefined if no correct node sends it. */
export function decodeFeatureFrame(feature: string, frame: Uint8Array): Payload | undefined {
  for (const [kind, declared] of DECLARED) {
    const decoded = declared.feature?.name === feature ? declared.decode(frame.subarray(1), "") : undefined;
    if (decoded?.ok === true) return { kind, ...decoded.value } as Payload;
  }
  return undefined;
}
