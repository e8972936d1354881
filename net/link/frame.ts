/**
 * Frames on one of a link's streams (lanes): payload length (4 bytes, big-endian), type (1 byte), payload.
 *
 * The reader checks the header of a frame before it stores any payload. It copies a payload at most once, and not at
 * all if the payload arrives in one read.
 */

import type { CloseReason } from "../types.ts";

export const HEADER_BYTES = 5;

/**
 * Frame types on the wire. `ready` ends the handshake and signals that its sender accepts data. `credit` is for flow
 * control (`flowControl.ts`), and `gate` for the admission check (`net/peerAdmission.ts`).
 */
export const FRAME = { init: 1, data: 2, ping: 3, pong: 4, close: 5, ready: 6, credit: 7, gate: 8 } as const;
export type FrameType = (typeof FRAME)[keyof typeof FRAME];

/** A protocol violation by the peer, for which the link is closed. */
export interface ProtocolViolation {
  readonly reason: CloseReason;
  readonly detail: string;
}

/**
 * Input chunks below this size are collected in one buffer, so that a peer that sends single bytes does not cost an
 * object per byte.
 */
const SMALL_PIECE_BYTES = 1024;
const GATHER_BYTES = 16 * 1024;

/** Payloads up to this size are copied out of much larger read buffers, so that the read buffers can be freed. */
const SMALL_PAYLOAD_BYTES = 4 * 1024;

export function writeHeader(into: Uint8Array, type: FrameType, payloadBytes: number): void {
  into[0] = payloadBytes >>> 24;
  into[1] = payloadBytes >>> 16;
  into[2] = payloadBytes >>> 8;
  into[3] = payloadBytes;
  into[4] = type;
}

/** Splits the bytes of one stream into frames. */
export class FrameReader {
  readonly #check: (type: number, payloadBytes: number) => ProtocolViolation | undefined;
  readonly #deliver: (type: FrameType, payload: Uint8Array) => void;
  readonly #header = new Uint8Array(HEADER_BYTES);
  #headerBytes = 0;
  #type: FrameType = FRAME.data;
  #missing = 0;
  #pieces: Uint8Array[] = [];
  #gather: Uint8Array | undefined;
  #gathered = 0;
  #stopped = false;

  /**
   * @param check checks a header, including unknown types, before any payload is stored
   * @param deliver gets complete frames in order, and may call {@link stop}
   */
  constructor(
    check: (type: number, payloadBytes: number) => ProtocolViolation | undefined,
    deliver: (type: FrameType, payload: Uint8Array) => void,
  ) {
    this.#check = check;
    this.#deliver = deliver;
  }

  /** Parses the next bytes of the stream. Ignores all input after a protocol violation or {@link stop}. */
  push(input: Uint8Array): ProtocolViolation | undefined {
    let at = 0;
    while (!this.#stopped && at < input.length) {
      if (this.#headerBytes < HEADER_BYTES) {
        this.#header[this.#headerBytes++] = input[at++]!;
        if (this.#headerBytes < HEADER_BYTES) continue;
        const fault = this.#beginFrame();
        if (fault !== undefined) {
          this.stop();
          return fault;
        }
        if (this.#missing === 0) this.#finishFrame(input.subarray(at, at));
        continue;
      }
      const piece = input.subarray(at, Math.min(input.length, at + this.#missing));
      at += piece.length;
      this.#missing -= piece.length;
      if (this.#missing > 0) this.#bufferFragment(piece);
      else this.#finishFrame(piece);
    }
    return undefined;
  }

  /** Drops the stored bytes and ignores all further input. */
  stop(): void {
    this.#stopped = true;
    this.#pieces = [];
    this.#gather = undefined;
  }

  #beginFrame(): ProtocolViolation | undefined {
    const header = this.#header;
    const length = header[0]! * 0x1000000 + (header[1]! << 16) + (header[2]! << 8) + header[3]!;
    const type = header[4]!;
    const fault = this.#check(type, length);
    if (fault !== undefined) return fault;
    this.#type = type as FrameType;
    this.#missing = length;
    return undefined;
  }

  #bufferFragment(piece: Uint8Array): void {
    if (piece.length >= SMALL_PIECE_BYTES) {
      this.#flushSmallFragments();
      this.#pieces.push(piece);
      return;
    }
    if (this.#gather !== undefined && this.#gathered + piece.length > this.#gather.length) this.#flushSmallFragments();
    this.#gather ??= new Uint8Array(GATHER_BYTES);
    this.#gather.set(piece, this.#gathered);
    this.#gathered += piece.length;
  }

  #flushSmallFragments(): void {
    if (this.#gather === undefined) return;
    this.#pieces.push(this.#gather.subarray(0, this.#gathered));
    this.#gather = undefined;
    this.#gathered = 0;
  }

  #finishFrame(last: Uint8Array): void {
    this.#headerBytes = 0;
    if (this.#pieces.length === 0 && this.#gather === undefined) {
      this.#deliver(this.#type, copyIfPinningLargeBuffer(last));
      return;
    }
    this.#flushSmallFragments();
    const pieces = this.#pieces;
    pieces.push(last);
    this.#pieces = [];
    this.#deliver(this.#type, concatFragments(pieces));
  }
}

function copyIfPinningLargeBuffer(payload: Uint8Array): Uint8Array {
  const pinsMuch = payload.buffer.byteLength > 2 * payload.length + 256;
  return pinsMuch && payload.length <= SMALL_PAYLOAD_BYTES ? payload.slice() : payload;
}

function concatFragments(pieces: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const piece of pieces) length += piece.length;
  // The memory need not be zeroed, because every byte is overwritten below. It is no Buffer, because the views of
  // one are slow to make, and its `slice` does not copy.
  const whole = new Uint8Array(Buffer.allocUnsafeSlow(length).buffer, 0, length);
  let at = 0;
  for (const piece of pieces) {
    whole.set(piece, at);
    at += piece.length;
  }
  return whole;
}
