/**
 * Bounded send queue for one of a link's streams (lanes). Frames leave in chunks: small frames are joined, because a
 * write of libp2p costs tens of microseconds whatever its size, and large payloads are sent without a copy.
 */

import { invariant } from "../../base/invariant.ts";
import { FRAME, type FrameType, HEADER_BYTES, writeHeader } from "./frame.ts";

/**
 * Maximum size of a chunk: one yamux frame (12 bytes of header) in one noise message (65,535 bytes with a tag of 16).
 */
export const CHUNK_BYTES = 65_535 - 16 - 12;

/** Frames up to this size are copied into one buffer together with their header. */
const SMALL_FRAME_BYTES = 4 * 1024;

/**
 * Returns a message's coalescing key: a newer message makes older messages with the same key obsolete. Undefined if the
 * message replaces no others.
 */
export type GetCoalescingKey = (payload: Uint8Array) => string | undefined;

interface Entry {
  readonly piece: Uint8Array;
  /**
   * Payload size of the data frame that ends with this buffer; undefined in the middle of a frame and for control
   * frames.
   */
  readonly endsPayload: number | undefined;
  readonly endsFrame: boolean;
}

/** Replaces a sent entry. A queue that never runs empty would else hold hundreds of large payloads until it is compacted. */
const SENT: Entry = { piece: new Uint8Array(0), endsPayload: undefined, endsFrame: false };

export class Outbox {
  readonly #cap: number;
  readonly #keyOf: GetCoalescingKey;
  #entries: Entry[] = [];
  #head = 0;
  /** Number of bytes of the first entry that were sent already. */
  #offset = 0;
  /** Whether a frame was sent only in part. */
  #midFrame = false;
  /** Size of all waiting frames, with their headers. */
  queuedBytes = 0;
  /** Payload size of the data frames that were sent completely since the last {@link readAndResetSentBytes}. */
  #drainedBytes = 0;
  bytesOut = 0;
  framesOut = 0;
  /** Number of messages that were refused or replaced because the queue was full. */
  drops = 0;
  /** Number of frames added since the waiting messages were last searched for obsolete ones. */
  #framesSinceCoalescing = 0;
  /** Payloads of low-priority frames that have not entered the main queue yet. They have a separate size limit. */
  #background: (readonly Uint8Array[])[] = [];
  #backgroundBytes = 0;
  /** Value of `bytesOut` at which the last background frame has left the queue. */
  #backgroundEnd = 0;

  constructor(capBytes: number, keyOf: GetCoalescingKey) {
    this.#cap = capBytes;
    this.#keyOf = keyOf;
  }

  /**
   * Queues a frame. If the queue is full, first drops all but the newest message of each coalescing key. Returns false
   * if the frame still does not fit. The buffers in `parts` must not change afterwards.
   */
  add(type: FrameType, parts: readonly Uint8Array[], isData: boolean): boolean {
    const payloadBytes = countBytes(parts);
    const size = HEADER_BYTES + payloadBytes;
    if (this.queuedBytes + size > this.#cap) this.#coalesce();
    if (this.queuedBytes + size > this.#cap) {
      if (isData) this.drops += 1;
      return false;
    }
    this.#append(type, parts, payloadBytes, isData);
    return true;
  }

  /** Queues a low-priority data frame. At most one large frame of this kind is ever ahead of other frames. */
  addLowPriority(parts: readonly Uint8Array[]): boolean {
    const bytes = countBytes(parts);
    if (bytes <= SMALL_FRAME_BYTES) return this.add(FRAME.data, parts, true);
    if (this.#backgroundBytes + bytes > this.#cap) {
      this.drops += 1;
      return false;
    }
    this.#background.push(parts);
    this.#backgroundBytes += bytes;
    this.#promoteLowPriorityFrame();
    return true;
  }

  #promoteLowPriorityFrame(): void {
    if (this.queuedBytes > 0 && this.bytesOut < this.#backgroundEnd) return;
    const parts = this.#background.shift();
    if (parts === undefined) return;
    const bytes = countBytes(parts);
    this.#backgroundBytes -= bytes;
    this.#append(FRAME.data, parts, bytes, true);
    this.#backgroundEnd = this.bytesOut + this.queuedBytes;
  }

  #append(type: FrameType, parts: readonly Uint8Array[], payloadBytes: number, isData: boolean): void {
    const size = HEADER_BYTES + payloadBytes;
    this.#framesSinceCoalescing += 1;
    this.queuedBytes += size;
    const endsPayload = isData ? payloadBytes : undefined;
    if (size <= SMALL_FRAME_BYTES) {
      this.#entries.push({ piece: encodeContiguousFrame(type, payloadBytes, parts), endsPayload, endsFrame: true });
      return;
    }
    const header = new Uint8Array(HEADER_BYTES);
    writeHeader(header, type, payloadBytes);
    const pieces = [header, ...parts.filter((part) => part.length > 0)];
    pieces.forEach((piece, i) => {
      const last = i === pieces.length - 1;
      this.#entries.push({ piece, endsPayload: last ? endsPayload : undefined, endsFrame: last });
    });
  }

  /** Next bytes to send, at most `most` and {@link CHUNK_BYTES}; undefined if nothing waits. */
  dequeueChunk(most: number): Uint8Array | undefined {
    const first = this.#entries[this.#head];
    if (first === undefined) return undefined;
    const firstLeft = first.piece.length - this.#offset;
    const size = Math.min(CHUNK_BYTES, most, this.queuedBytes);
    this.queuedBytes -= size;
    this.bytesOut += size;
    const chunk = firstLeft >= size ? this.#dequeueBytes(size) : this.#dequeueConcatenated(size);
    this.#promoteLowPriorityFrame();
    return chunk;
  }

  #dequeueConcatenated(size: number): Uint8Array {
    const chunk = Buffer.allocUnsafe(size);
    for (let at = 0; at < size;) {
      const part = this.#dequeueBytes(size - at);
      chunk.set(part, at);
      at += part.length;
    }
    return chunk;
  }

  /** Whether the queue has capacity for a small frame. */
  get hasRoom(): boolean {
    return this.queuedBytes + SMALL_FRAME_BYTES <= this.#cap;
  }

  /** Payload size of the data frames that were sent since the last call. */
  readAndResetSentBytes(): number {
    const drained = this.#drainedBytes;
    this.#drainedBytes = 0;
    return drained;
  }

  /**
   * Drops all waiting frames, except the rest of a partly sent frame, without which the peer could not parse later
   * frames.
   */
  clear(): void {
    this.#background = [];
    this.#backgroundBytes = 0;
    const rest: Entry[] = [];
    if (this.#midFrame) {
      for (let i = this.#head; i < this.#entries.length; i++) {
        const entry = this.#entries[i]!;
        rest.push(entry);
        if (entry.endsFrame) break;
      }
    } else {
      this.#offset = 0;
    }
    this.#entries = rest;
    this.#head = 0;
    this.queuedBytes = rest.reduce((sum, entry) => sum + entry.piece.length, 0) - this.#offset;
  }

  /**
   * Drops every queued message for which a newer message has the same coalescing key. A partly sent message is
   * retained.
   */
  #coalesce(): void {
    // Coalescing scans the whole queue, so it runs again only when half of the entries are new.
    if (this.#framesSinceCoalescing * 2 < this.#entries.length - this.#head) return;
    this.#framesSinceCoalescing = 0;
    const frames = this.#listWaitingFrames();
    const seen = new Set<string>();
    const kept: Entry[][] = [];
    for (const frame of frames.reverse()) {
      const key = getFrameCoalescingKey(frame, this.#keyOf);
      if (key === undefined || !seen.has(key)) kept.push(frame);
      else this.#dropFrame(frame);
      if (key !== undefined) seen.add(key);
    }
    const begun = this.#entries.slice(
      this.#head,
      this.#entries.length - frames.reduce((sum, { length }) => sum + length, 0),
    );
    this.#entries = [...begun, ...kept.reverse().flat()];
    this.#head = 0;
  }

  /** Lists the queued frames, except a frame that is partly sent. */
  #listWaitingFrames(): Entry[][] {
    const frames: Entry[][] = [];
    let frame: Entry[] = [];
    for (let i = this.#head, begun = this.#midFrame; i < this.#entries.length; i++) {
      const entry = this.#entries[i]!;
      if (!begun) frame.push(entry);
      if (!entry.endsFrame) continue;
      if (!begun) frames.push(frame);
      begun = false;
      frame = [];
    }
    return frames;
  }

  #dropFrame(frame: readonly Entry[]): void {
    this.drops += 1;
    for (const { piece, endsPayload } of frame) {
      this.queuedBytes -= piece.length;
      // Report a dropped message like a sent message, so that the sender's byte budget is released.
      this.#drainedBytes += endsPayload ?? 0;
    }
  }

  /** Removes and returns up to `most` bytes of the first queue entry. */
  #dequeueBytes(most: number): Uint8Array {
    const { piece, endsPayload, endsFrame } = this.#entries[this.#head]!;
    const part = piece.subarray(this.#offset, this.#offset + most);
    this.#offset += part.length;
    this.#midFrame = true;
    if (this.#offset < piece.length) return part;
    this.#offset = 0;
    this.#entries[this.#head++] = SENT;
    if (endsFrame) {
      this.#midFrame = false;
      this.framesOut += 1;
      this.#drainedBytes += endsPayload ?? 0;
    }
    this.#compact();
    return part;
  }

  /**
   * Removes sent entries in large groups, because removing single ones from the start of an array takes linear time.
   */
  #compact(): void {
    if (this.#head === this.#entries.length) {
      invariant(this.queuedBytes === 0, "an empty send queue counts no bytes");
      this.#entries = [];
      this.#head = 0;
    } else if (this.#head >= 1024 && this.#head * 2 >= this.#entries.length) {
      this.#entries = this.#entries.slice(this.#head);
      this.#head = 0;
    }
  }
}

/**
 * Returns the coalescing key of a queued frame; undefined for control frames, and for messages that replace no others.
 */
function getFrameCoalescingKey(frame: readonly Entry[], keyOf: GetCoalescingKey): string | undefined {
  if (frame.at(-1)?.endsPayload === undefined) return undefined;
  const pieces = frame.map(({ piece }) => piece);
  const whole = pieces.length === 1 ? pieces[0]! : Buffer.concat(pieces);
  return keyOf(whole.subarray(HEADER_BYTES));
}

function countBytes(parts: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const part of parts) bytes += part.length;
  return bytes;
}

function encodeContiguousFrame(type: FrameType, payloadBytes: number, parts: readonly Uint8Array[]): Uint8Array {
  const frame = Buffer.allocUnsafe(HEADER_BYTES + payloadBytes);
  writeHeader(frame, type, payloadBytes);
  let at = HEADER_BYTES;
  for (const part of parts) {
    frame.set(part, at);
    at += part.length;
  }
  return frame;
}
