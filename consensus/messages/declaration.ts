/**
 * The declaration of a peer message: its bytes, and who may send it (docs/design/network.md, "Access"). Each protocol
 * has a table of them, from which the decoders, the access checks and the fuzzers' inputs follow.
 */
import { SlabAllocator } from "../../base/byteAllocators.ts";
import { concatBytes } from "../../base/bytes.ts";
import type { DecodeError, Message } from "../../base/codec.ts";
import { type Result, err, mapOk, ok } from "../../base/result.ts";

export interface MessageDeclaration {
  /** The allowed senders. An "identified" one is a producer, or has sent a hello on its link. */
  readonly from: "anybody" | "identified" | "producers" | "leader";
  /** The receiver's status in which it accepts the message. Default: any but halted. */
  readonly while?: "always" | "leader" | "follower";
  /**
   * Whether the message may be relayed along routes, or comes by broadcast. Default: it comes over its sender's own
   * link. "both" is link and broadcast.
   */
  readonly by?: "routes" | "broadcast" | "both";
  /** Cost of the message for rate limiting, as a number of requests: one for each disk read. Default: none. */
  readonly requests?: number;
  /** The first byte of a message in a routing envelope, or on the lane `chain`. */
  readonly number?: number;
  readonly feature?: Feature;
  /** The codec of the value that `encode` takes. Fuzzers draw their inputs from it. */
  readonly codec?: Message<unknown>;
  encode?(this: void, value: unknown): Uint8Array;
  /** Decodes the bytes after the first into the fields that the handler gets. */
  decode(content: Uint8Array, chainId: string): Result<object, FrameError>;
}
export type MessageTable = Readonly<Record<string, MessageDeclaration>>;

/**
 * A group of messages that a node announces in its handshake. They go only to neighbours that have announced it, without
 * a routing envelope.
 */
export interface Feature {
  readonly name: string;
  /** The first byte of its frames, from 0xf0 on. No envelope is long enough to begin with such a byte. */
  readonly firstByte: number;
  readonly lane: "urgent" | "bulk";
}

export type FrameError = DecodeError | { readonly code: "BODY_DOES_NOT_MATCH"; readonly id: string };

/** A decoded message of a table. Messages that share a handler decode to a common `kind`. */
export type MessageOf<Table extends MessageTable> = {
  [Kind in keyof Table]: WithKind<Kind, Extract<ReturnType<Table[Kind]["decode"]>, { ok: true }>["value"]>;
}[keyof Table];
type WithKind<Kind, Fields> = Fields extends { kind: string } ? Fields : { readonly kind: Kind } & Readonly<Fields>;

type Decoder<T> = (content: Uint8Array) => Result<T, FrameError>;
interface Encoding<Value, Fields> extends Pick<MessageDeclaration, "number" | "codec"> {
  readonly encode: (value: Value) => Uint8Array;
  readonly decode: Decoder<Fields>;
}

/** Declares the bytes of a message: its number, and a value of the codec. */
export function encodedBy<T>(number: number, codec: Message<T>): Encoding<T, T> {
  return {
    number,
    codec,
    encode: (value) => codec.encodeAs(number, value),
    decode: (content) => codec.decode(content),
  };
}

/** Declares a message like {@link encodedBy}, whose handler gets the value in one field. */
export function encodedInField<Name extends string, T>(
  number: number,
  name: Name,
  codec: Message<T>,
): Encoding<T, Record<Name, T>> {
  return { ...encodedBy(number, codec), decode: createFieldDecoder(name, codec) };
}

/** Declares a message whose decoder checks only the size. The engine's adapter decodes the bytes later. */
export function encodedAsBytes(number: number, maxBytes: number): Encoding<Uint8Array, { bytes: Uint8Array }> {
  return {
    number,
    encode: (content) => prependKind(number, content),
    decode: (content) => (content.length <= maxBytes ? ok({ bytes: content }) : failUndecodable("size")),
  };
}

/** Declares the bytes of a feature's message: the feature's byte, a number within the feature, and a value of the codec. */
export function encodedInFeature<T>(
  feature: Feature,
  number: number,
  codec: Message<T>,
): Encoding<T, T> & { readonly feature: Feature } {
  return {
    feature,
    codec,
    encode: (value) => concatBytes(Uint8Array.of(feature.firstByte), codec.encodeAs(number, value)),
    decode: (content) => (content[0] === number ? codec.decode(content.subarray(1)) : failUndecodable("another kind")),
  };
}

/** Creates the decoder of all numbered messages of a table. `place` ends the error for an unknown number. */
export function createDecoder<Table extends MessageTable>(
  table: Table,
  place: string,
): (frame: Uint8Array, chainId?: string) => Result<MessageOf<Table>, FrameError> {
  const byNumber = new Map(Object.entries(table).map(([kind, declared]) => [declared.number, { kind, declared }]));
  return (frame, chainId = "") => {
    const { kind, declared } = byNumber.get(frame[0] ?? -1) ?? {};
    if (declared === undefined) return failUndecodable(`kind ${frame[0]} ${place}`);
    return mapOk(declared.decode(frame.subarray(1), chainId), (fields) => ({ kind, ...fields }) as MessageOf<Table>);
  };
}

/** Makes a decoder that puts the whole message into one field. */
export function createFieldDecoder<Name extends string, T>(
  name: Name,
  codec: { readonly decode: Decoder<T> },
): Decoder<Record<Name, T>> {
  return (content) => mapOk(codec.decode(content), (value) => ({ [name]: value }) as Record<Name, T>);
}

/** Memory for messages that are about to be sent. */
const SEND_BUFFER_POOL = new SlabAllocator();

export function prependKind(kind: number, content: Uint8Array): Uint8Array {
  const frame = SEND_BUFFER_POOL.allocate(1 + content.length);
  frame[0] = kind;
  frame.set(content, 1);
  return frame;
}

export function failUndecodable(detail: string): Result<never, DecodeError> {
  return err({ code: "UNDECODABLE", message: "frame", detail });
}
