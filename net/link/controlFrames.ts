/**
 * Control frames of a link, which all use its highest-priority stream (the urgent lane): allowed types and lengths, and
 * the payloads of ping and flow control frames. Init and close frames are in `handshakeMessages.ts`.
 */

import type { Credit } from "./flowControl.ts";
import { FRAME } from "./frame.ts";
import { CLOSE_BYTES, INIT_BYTES } from "./handshakeMessages.ts";
import { GATE_FRAME_BYTES } from "../peerAdmission.ts";
import { type Lane, LANES } from "../types.ts";
import type { LinkLimits } from "./types.ts";

const PING_BYTES = 4;
/**
 * Size of a flow control (credit) frame: the stream's index in LANES, the number of bytes read (8 bytes, below 2^53),
 * and the window.
 */
const CREDIT_BYTES = 1 + 8 + 4;

/** The streams (lanes) of a link that use credit-based flow control. */
export const PACED_LANES = ["chain", "bulk"] as const satisfies readonly Lane[];
export type PacedLane = (typeof PACED_LANES)[number];

/**
 * Returns the maximum payload size for a frame type on a stream (lane); undefined if the type is not allowed on that
 * stream.
 */
export function getMaxPayloadBytes(lane: Lane, type: number, limits: LinkLimits): number | undefined {
  if (type === FRAME.data) return limits.frameBytes[lane];
  if (lane !== "urgent") return undefined;
  switch (type) {
    case FRAME.init:
      return INIT_BYTES;
    case FRAME.close:
      return CLOSE_BYTES;
    case FRAME.ping:
    case FRAME.pong:
      return PING_BYTES;
    case FRAME.ready:
      return 0;
    case FRAME.credit:
      return CREDIT_BYTES;
    case FRAME.gate:
      return GATE_FRAME_BYTES;
    default:
      return undefined;
  }
}

export function encodePing(id: number): Uint8Array {
  const payload = Buffer.alloc(PING_BYTES);
  payload.writeUInt32BE(id);
  return payload;
}

/** Decodes the id of a ping or pong; undefined if the payload has the wrong length. */
export function readPing(payload: Uint8Array): number | undefined {
  return payload.length === PING_BYTES ? toDataView(payload).getUint32(0) : undefined;
}

export function encodeCredit(lane: PacedLane, { readBytes, windowBytes }: Credit): Uint8Array {
  const payload = new Uint8Array(CREDIT_BYTES);
  const view = toDataView(payload);
  payload[0] = LANES.indexOf(lane);
  view.setBigUint64(1, BigInt(readBytes));
  view.setUint32(9, windowBytes);
  return payload;
}

/**
 * Decodes a flow control (credit) frame; undefined for a wrong length, a stream without flow control, or an impossible
 * byte count.
 */
export function readCredit(payload: Uint8Array): { readonly lane: PacedLane; readonly credit: Credit } | undefined {
  if (payload.length !== CREDIT_BYTES) return undefined;
  const lane = PACED_LANES.find((each) => LANES.indexOf(each) === payload[0]);
  const view = toDataView(payload);
  const readBytes = Number(view.getBigUint64(1));
  if (lane === undefined || !Number.isSafeInteger(readBytes)) return undefined;
  return { lane, credit: { readBytes, windowBytes: view.getUint32(9) } };
}

function toDataView(payload: Uint8Array): DataView {
  return new DataView(payload.buffer, payload.byteOffset, payload.byteLength);
}
