/**
 * Decodes frames and vote records without the production decoders, because the oracles must not depend on the code
 * under test. Reads only the two Protobuf wire types that occur, and only the fields that the oracles need.
 */
import { concatBytes, toHex } from "../../../base/bytes.ts";
import { sha256Hex } from "../../../base/hash.ts";

/** A message that a node has sent. */
export type WireMessage =
  | {
      readonly kind: "vote";
      readonly signer: string;
      readonly view: number;
      readonly candidate: string;
      readonly granted: boolean;
      readonly preVote: boolean;
    }
  | { readonly kind: "requestVote"; readonly signer: string; readonly view: number; readonly preVote: boolean }
  | {
      readonly kind: "ack";
      readonly signer: string;
      readonly view: number;
      readonly height: number;
      readonly id: string;
      readonly signature: Uint8Array;
    }
  | {
      readonly kind: "heartbeat" | "heartbeatReply" | "timeoutNow" | "startViewChange" | "commitNotice" | "recovery";
      readonly signer: string;
      /** The view of the message. In a "recovery" message, this field holds the nonce instead. */
      readonly view: number;
    }
  | { readonly kind: "doViewChange"; readonly signer: string; readonly view: number; readonly head: WireRef }
  | { readonly kind: "recoveryResponse"; readonly signer: string; readonly view: number }
  | {
      readonly kind: "certificate";
      readonly view: number;
      readonly path: readonly Uint8Array[];
      readonly acks: readonly { readonly signer: string; readonly position: number; readonly signature: Uint8Array }[];
    }
  | { readonly kind: "votes"; readonly signer: string; readonly votes: readonly WireVote[] }
  | {
      readonly kind: "viewChange";
      readonly signer: string;
      readonly view: number;
      readonly reported: WireRef;
      /** The certificate of the reported block; undefined for block 0. */
      readonly certificate: WireCertificate | undefined;
    }
  | { readonly kind: "quorum"; readonly certificate: WireCertificate }
  | { readonly kind: "summary"; readonly signer: string; readonly view: number }
  | { readonly kind: "evidence" }
  | { readonly kind: "snapshotRoot" }
  | {
      readonly kind: "block";
      readonly requested: boolean;
      readonly id: string;
      readonly header: WireHeader;
      readonly signature: Uint8Array;
    }
  | {
      readonly kind: "hello";
      readonly seq: number;
      readonly echo: number;
      readonly certificate: Uint8Array | undefined;
    }
  | { readonly kind: "blockRequest" | "blockAnnouncement" | "notice" | "gossip" | UninspectedKind };

export interface WireRef {
  readonly view: number;
  readonly height: number;
  readonly id: string;
}

export interface WireVote extends WireRef {
  readonly commit: boolean;
}

/** A certificate of BFT, for one block. */
export interface WireCertificate extends WireRef {
  readonly commit: boolean;
  /** Positions of the signers in the producer set. */
  readonly signers: readonly number[];
}

export interface WireHeader {
  readonly height: number;
  readonly parent: string;
  readonly view: number;
  readonly producer: string;
}

const SIGNED_KINDS = new Map([
  [16, "requestVote"],
  [17, "vote"],
  [18, "ack"],
  [19, "heartbeat"],
  [20, "heartbeatReply"],
  [21, "timeoutNow"],
  [22, "viewChange"],
  [23, "summary"],
  [24, "startViewChange"],
  [25, "doViewChange"],
  [26, "commitNotice"],
  [27, "recovery"],
  [28, "recoveryResponse"],
] as const);
/** Kinds of messages that no oracle inspects, by their first byte. */
const UNINSPECTED_KINDS = new Map([
  [33, "transactions"],
  [34, "transactions"],
  [35, "rangeRequest"],
  [36, "rangeResponse"],
  [37, "readIndex"],
  [38, "readIndexReply"],
  [41, "proofRequest"],
  [42, "proofResponse"],
  [48, "routes"],
  [49, "routeRequest"],
  [50, "seqnoRequest"],
  [56, "announcement"],
  [57, "graft"],
  [58, "prune"],
  [60, "addresses"],
] as const);
type UninspectedKind = typeof UNINSPECTED_KINDS extends Map<number, infer Kind> ? Kind : never;
/** Lowest first byte of a gossip frame, which has no envelope. */
const GOSSIP_KIND_MIN = 128;
const CERTIFICATE = 32;
const VOTES = 39;
const EVIDENCE = 40;
const SNAPSHOT_ROOT = 43;
/** Messages that maintain the broadcast tree: announcement, graft, prune. */
const TREE_KINDS = new Set([56, 57, 58]);
const SYNC_KINDS = ["hello", "block", "blockRequest", "blockResponse", "blockAnnouncement"] as const;
/** First bytes (message kinds) of the status messages that producers periodically broadcast about themselves. */
const NOTICES = new Set([64, 65, 66]);

/** Reads a frame. Throws for a frame that no correct node sends. */
export function decodeWireFrame(lane: "urgent" | "chain" | "bulk", parts: readonly Uint8Array[]): WireMessage {
  if (lane === "chain") return decodeWireChainFrame(parts);
  return ((parts[0] as Uint8Array)[0] as number) >= GOSSIP_KIND_MIN
    ? { kind: "gossip" }
    : decodeWirePayload(extractPayload(parts));
}

/**
 * Returns whether a frame of the "urgent" channel is a broadcast certificate, or a message that maintains the broadcast
 * tree.
 */
export function isBroadcastFrame(parts: readonly Uint8Array[]): boolean {
  const [number] = extractPayload(parts);
  return number === CERTIFICATE || TREE_KINDS.has(number as number);
}

/** Returns whether a block frame is a response to a request, as opposed to a streamed block. */
export function isBlockResponse(parts: readonly Uint8Array[]): boolean {
  return SYNC_KINDS[((parts[0] as Uint8Array)[0] as number) - 1] === "blockResponse";
}

function decodeWireChainFrame(parts: readonly Uint8Array[]): WireMessage {
  const kind = SYNC_KINDS[((parts[0] as Uint8Array)[0] as number) - 1];
  if (kind === undefined) throw new Error(`kind ${parts[0]?.[0]} on the chain lane`);
  if (kind === "blockRequest" || kind === "blockAnnouncement") return { kind };
  const content = (parts[0] as Uint8Array).length > 1 ? (parts[0] as Uint8Array).subarray(1) : (parts[1] as Uint8Array);
  const fields = new ProtobufFieldReader(content);
  if (kind === "hello")
    return { kind, seq: fields.readNumber(1), echo: fields.readNumber(2), certificate: fields.readOptional(5) };
  // The header is field 1 of the block, and lies in the same buffer as its Protobuf tag, so the remaining buffers are
  // not read.
  const header = fields.readRequired(1);
  const signature = fields.readRequired(2);
  return {
    kind: "block",
    requested: isBlockResponse(parts),
    id: sha256Hex(header),
    header: decodeWireHeader(header),
    signature,
  };
}

export function decodeWireHeader(bytes: Uint8Array): WireHeader {
  const fields = new ProtobufFieldReader(bytes);
  return {
    height: fields.readNumber(1),
    parent: fields.readHex(2),
    view: fields.readNumber(3),
    producer: fields.readHex(4),
  };
}

/** Returns the payload of a frame, which follows a two-byte length and the envelope header of that length. */
function extractPayload(parts: readonly Uint8Array[]): Uint8Array {
  const first = parts[0] as Uint8Array;
  const end = 2 + (first[0] as number) * 256 + (first[1] as number);
  if (parts.length === 2 && first.length === end) return parts[1] as Uint8Array;
  return concatBytes(...parts).subarray(end);
}

function decodeWirePayload(payload: Uint8Array): WireMessage {
  const number = payload[0] as number;
  if (number === CERTIFICATE) return decodeWireCertificate(payload.subarray(1));
  if (number === EVIDENCE) return { kind: "evidence" };
  if (number === SNAPSHOT_ROOT) return { kind: "snapshotRoot" };
  if (number === VOTES) return decodeWireVotes(payload.subarray(1));
  if (NOTICES.has(number)) return { kind: "notice" };
  const unread = UNINSPECTED_KINDS.get(number as 33);
  if (unread !== undefined) return { kind: unread };
  const kind = SIGNED_KINDS.get(number as 16);
  if (kind === undefined) throw new Error(`no message has the kind ${number}`);
  const outer = new ProtobufFieldReader(payload.subarray(1));
  const signer = outer.readHex(1);
  const content = new ProtobufFieldReader(outer.readBytes(2));
  if (kind === "recoveryResponse") return { kind, signer, view: content.readNumber(3) };
  const view = content.readNumber(1);
  switch (kind as string) {
    case "doViewChange":
      return { kind: "doViewChange", signer, view, head: decodeBlockRef(content.readRequired(2)) };
    case "vote":
      return {
        kind: "vote",
        signer,
        view,
        candidate: content.readHex(2),
        granted: content.readNumber(3) === 1,
        preVote: content.readNumber(4) === 1,
      };
    case "requestVote":
      return { kind: "requestVote", signer, view, preVote: content.readNumber(3) === 1 };
    case "viewChange": {
      const certificate = outer.readBytes(4);
      return {
        kind: "viewChange",
        signer,
        view,
        reported: decodeBlockRef(content.readRequired(2)),
        certificate: certificate.length === 0 ? undefined : decodeQuorumCertificate(certificate),
      };
    }
    case "ack":
      return {
        kind: "ack",
        signer,
        view,
        height: content.readNumber(2),
        id: content.readHex(3),
        signature: outer.readBytes(3),
      };
    default:
      return { kind, signer, view } as WireMessage;
  }
}

/**
 * Reads a certificate as it is broadcast and stored: the view, the headers from the certified block upwards, and the
 * acks.
 */
export function decodeWireCertificate(bytes: Uint8Array): Extract<WireMessage, { kind: "certificate" | "quorum" }> {
  const fields = new ProtobufFieldReader(bytes);
  // Field 3 distinguishes the formats: a BFT signature identifies its signer by index, and a Raft or VSR ack by key.
  const first = fields.readOptional(3);
  if (first !== undefined && new ProtobufFieldReader(first).readRepeated(1).length === 0)
    return { kind: "quorum", certificate: decodeQuorumCertificate(bytes) };
  const acks = fields.readRepeated(3).map((ack) => {
    const inner = new ProtobufFieldReader(ack);
    return { signer: inner.readHex(1), position: inner.readNumber(2), signature: inner.readRequired(3) };
  });
  return { kind: "certificate", view: fields.readNumber(1), path: fields.readRepeated(2), acks };
}

export function decodeQuorumCertificate(bytes: Uint8Array): WireCertificate {
  const fields = new ProtobufFieldReader(bytes);
  // If the certificate lists ancestor headers of the signed header (field 4), the first ancestor is the certified
  // block.
  const header = fields.readOptional(4) ?? fields.readRequired(2);
  const { view, height } = decodeWireHeader(header);
  const signers = fields.readRepeated(3).map((signature) => new ProtobufFieldReader(signature).readNumber(1));
  return { view, height, id: sha256Hex(header), commit: fields.readNumber(1) === 1, signers };
}

function decodeWireVotes(bytes: Uint8Array): WireMessage {
  const fields = new ProtobufFieldReader(bytes);
  const votes = fields.readRepeated(2).map((each) => {
    const inner = new ProtobufFieldReader(each);
    return { commit: inner.readNumber(1) === 1, ...decodeBlockRef(inner.readRequired(2)) };
  });
  return { kind: "votes", signer: fields.readHex(1), votes };
}

function decodeBlockRef(bytes: Uint8Array): WireRef {
  const fields = new ProtobufFieldReader(bytes);
  return { view: fields.readNumber(1), height: fields.readNumber(2), id: fields.readHex(3) };
}

/**
 * Splits a Protobuf message into fields. Each field is stored as three numbers: its field number, and the start and end
 * of its content.
 */
class ProtobufFieldReader {
  readonly #bytes: Uint8Array;
  readonly #fields: number[] = [];

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
    let at = 0;
    const varint = (): number => {
      let value = 0;
      for (let scale = 1; ; scale *= 128) {
        const byte = bytes[at++];
        if (byte === undefined) throw new Error("a varint is cut short");
        value += (byte & 0x7f) * scale;
        if (byte < 0x80) return value;
      }
    };
    while (at < bytes.length) {
      const tag = varint();
      const value = varint();
      if ((tag & 7) === 0) this.#fields.push(tag >>> 3, value, VARINT_MARKER);
      else {
        this.#fields.push(tag >>> 3, at, at + value);
        at += value;
      }
    }
  }

  readNumber(field: number): number {
    const fields = this.#fields;
    for (let i = fields.length - 3; i >= 0; i -= 3)
      if (fields[i] === field && fields[i + 2] === VARINT_MARKER) return fields[i + 1] as number;
    return 0;
  }
  readBytes(field: number): Uint8Array {
    return this.readOptional(field) ?? new Uint8Array(0);
  }
  readOptional(field: number): Uint8Array | undefined {
    const fields = this.#fields;
    for (let i = 0; i < fields.length; i += 3)
      if (fields[i] === field && fields[i + 2] !== VARINT_MARKER)
        return this.#bytes.subarray(fields[i + 1], fields[i + 2]);
    return undefined;
  }
  readRequired(field: number): Uint8Array {
    const content = this.readOptional(field);
    if (content === undefined) throw new Error(`field ${field} is missing`);
    return content;
  }
  readRepeated(field: number): readonly Uint8Array[] {
    const fields = this.#fields;
    const contents: Uint8Array[] = [];
    for (let i = 0; i < fields.length; i += 3)
      if (fields[i] === field && fields[i + 2] !== VARINT_MARKER)
        contents.push(this.#bytes.subarray(fields[i + 1], fields[i + 2]));
    return contents;
  }
  readHex(field: number): string {
    return toHex(this.readRequired(field));
  }
}

/** Stored in place of a field's end offset to mark a varint field. */
const VARINT_MARKER = -1;

/** The vote record of Raft: the view, the vote if there is one, and the acked head. */
export interface WireRecord {
  readonly view: number;
  readonly votedFor: string | undefined;
  readonly acked: { readonly view: number; readonly height: number; readonly id: string };
}

/** The vote record of BFT. */
export interface WireBftRecord {
  readonly view: number;
  readonly viewChangeSent: number;
  readonly prepared: WireRef | undefined;
  readonly highQc: WireRef;
  readonly committed: WireRef | undefined;
  readonly acked: WireRef;
}

export function decodeBftVoteRecord(bytes: Uint8Array): WireBftRecord {
  const fields = new ProtobufFieldReader(bytes);
  const ref = (field: number): WireRef | undefined => {
    const content = fields.readOptional(field);
    return content && decodeBlockRef(content);
  };
  return {
    view: fields.readNumber(1),
    viewChangeSent: fields.readNumber(2),
    prepared: ref(3),
    highQc: decodeBlockRef(fields.readRequired(4)),
    committed: ref(6),
    acked: decodeBlockRef(fields.readRequired(7)),
  };
}

/** Returns the engine that has written a vote record, by the fields that only its records have. */
export function detectRecordEngine(bytes: Uint8Array): "raft" | "vsr" | "bft" {
  const fields = new ProtobufFieldReader(bytes);
  if (fields.readOptional(7) !== undefined) return "bft";
  return fields.readOptional(3) === undefined ? "vsr" : "raft";
}

/**
 * Protobuf field numbers, per engine, of the vote record's flags for "outdated" and for "loss confirmed by an
 * operator".
 */
const LOSS_FIELDS = { raft: [4, 6], vsr: [3, 6], bft: [8, 10] };

/** Returns whether a vote record has no loss flag set, and so claims to contain all its producer's votes. */
export function isCompleteVoteRecord(bytes: Uint8Array): boolean {
  const fields = new ProtobufFieldReader(bytes);
  return LOSS_FIELDS[detectRecordEngine(bytes)].every((field) => fields.readNumber(field) === 0);
}

/** Decodes a VSR vote record, which has a view and an acked head but no `votedFor`. */
export function decodeVsrVoteRecord(bytes: Uint8Array): WireRecord {
  const fields = new ProtobufFieldReader(bytes);
  return { view: fields.readNumber(1), votedFor: undefined, acked: decodeBlockRef(fields.readRequired(2)) };
}

/**
 * Returns a vote record's view and the leader chosen for it: the candidate of a Raft vote, or the new primary under
 * VSR.
 */
export function readChosenLeader(
  bytes: Uint8Array,
  engine: "raft" | "vsr",
): { readonly view: number; readonly candidate: string | undefined } {
  const fields = new ProtobufFieldReader(bytes);
  const candidate = fields.readOptional(engine === "raft" ? 2 : 5);
  return { view: fields.readNumber(1), candidate: candidate && toHex(candidate) };
}

export function decodeRaftVoteRecord(bytes: Uint8Array): WireRecord {
  const fields = new ProtobufFieldReader(bytes);
  const voted = fields.readOptional(2);
  const acked = new ProtobufFieldReader(fields.readRequired(3));
  return {
    view: fields.readNumber(1),
    votedFor: voted && toHex(voted),
    acked: { view: acked.readNumber(1), height: acked.readNumber(2), id: acked.readHex(3) },
  };
}

/** The header of a BFT block. */
export interface WireFullHeader extends WireHeader {
  readonly irreversibleHeight: number;
  readonly closing: boolean;
}

/**
 * The proof in a view's first block that its leader may start the view: a timeout certificate, or a handoff
 * certificate.
 */
interface WireEntry {
  readonly timeout?: {
    readonly view: number;
    readonly reports: readonly (WireRef & { readonly signer: number })[];
    readonly highest: WireCertificate | "genesis";
  };
  readonly handoff?: WireCertificate | "genesis";
}

export function decodeFullHeader(bytes: Uint8Array): WireFullHeader {
  const fields = new ProtobufFieldReader(bytes);
  return {
    ...decodeWireHeader(bytes),
    irreversibleHeight: fields.readNumber(10),
    closing: fields.readNumber(13) === 1,
  };
}

/**
 * Decodes the proof in a block's body that its leader may start the view. Undefined unless the block is the first of a
 * view.
 */
export function decodeViewEntry(body: Uint8Array): WireEntry | undefined {
  const bytes = new ProtobufFieldReader(body).readRepeated(3)[0];
  if (bytes === undefined) return undefined;
  const fields = new ProtobufFieldReader(bytes);
  const timeout = fields.readRepeated(1)[0];
  const handoff = fields.readRepeated(2)[0];
  return {
    ...(timeout && { timeout: decodeTimeoutCertificate(new ProtobufFieldReader(timeout)) }),
    ...(handoff && { handoff: decodeCertificateOrGenesis(new ProtobufFieldReader(handoff).readBytes(1)) }),
  };
}

/** Reads the certificate in a block's body. Undefined when the block has none. */
export function decodeEmbeddedCertificate(body: Uint8Array): ReturnType<typeof decodeWireCertificate> | undefined {
  const bytes = new ProtobufFieldReader(body).readRepeated(4)[0];
  return bytes && decodeWireCertificate(bytes);
}

function decodeTimeoutCertificate(fields: ProtobufFieldReader): NonNullable<WireEntry["timeout"]> {
  const reports = fields.readRepeated(2).map((report) => {
    const inner = new ProtobufFieldReader(report);
    return { ...decodeBlockRef(inner.readRequired(2)), signer: inner.readNumber(1) };
  });
  return { view: fields.readNumber(1), reports, highest: decodeCertificateOrGenesis(fields.readBytes(3)) };
}

/** Decodes a quorum certificate. Empty bytes stand for the genesis block, which needs none. */
function decodeCertificateOrGenesis(bytes: Uint8Array): WireCertificate | "genesis" {
  return bytes.length === 0 ? "genesis" : decodeQuorumCertificate(bytes);
}
