/**
 * Caches the serialized events of consecutive blocks as segments, which streams share. Unused segments are retained
 * while capacity remains. Above the size limit, the oldest segments are evicted and their slow readers disconnected.
 * One segment larger than half the limit is exempt, so that streams can get past a very large block.
 */
import type { BlockView } from "../node/reads/types.ts";
import { CHUNK_BYTES } from "../directory/httpLimits.ts";
import type { EventLoopThrottle } from "./guards/eventLoopThrottle.ts";

/** An event stream that reads a cached segment of blocks, and is disconnected if the segment is evicted. */
export interface SegmentReader {
  disconnect(): void;
}

/** A stream's filter (key prefix or event name) as a binary string; undefined selects all transactions. */
export type Topic = string | undefined;

export interface SegmentText {
  /** Serialized events; empty if no transaction in the blocks matches the topic. */
  readonly pieces: readonly Buffer[];
  /** Height of the first block after the segment. */
  readonly end: number;
}

export interface SegmentSource {
  /** Height of the last block that streams may send. */
  getLastHeight(): number;
  /** Reads the block at a height. Throws if the block cannot be read. */
  readBlock(height: number): BlockView;
  /** Serializes a block's server-sent event in chunks; yields nothing if no transaction matches the topic. */
  encodeEvent(view: BlockView, topic: Topic): Iterable<Buffer>;
}

export interface StreamCacheLimits {
  /** Maximum total size of all segments, in bytes. */
  readonly maxBytes: number;
  /** Cache size above which segments without readers are evicted, in bytes. */
  readonly keptBytes: number;
}

interface Segment {
  readonly readers: Set<SegmentReader>;
  bytes: number;
  text: Promise<SegmentText> | undefined;
  /**
   * Set if a block lacks its receipts. The segment is dropped after use, because the backfill may supply them later.
   */
  isPartial?: true;
}

/** Estimated memory of a segment, excluding its text. */
const SEGMENT_OVERHEAD_BYTES = 512;
/** Maximum number of blocks in a segment, which bounds how long its first event is delayed. */
const SEGMENT_BLOCKS = 50;

export class EventSegmentCache {
  readonly #limits: StreamCacheLimits;
  readonly #source: SegmentSource;
  readonly #throttle: EventLoopThrottle;
  /** Segments by {@link toSegmentKey}, the oldest first. */
  readonly #segments = new Map<string, Segment>();
  #bytes = 0;
  #oversized: Segment | undefined;

  /** @param throttle spreads the serialization over turns of the event loop */
  constructor(limits: StreamCacheLimits, source: SegmentSource, throttle: EventLoopThrottle) {
    this.#limits = limits;
    this.#source = source;
    this.#throttle = throttle;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /**
   * Returns the segment that begins at a height, with up to about one chunk of events. Rejects if the first block
   * cannot be read. The reader must call {@link release}, even after a rejection.
   */
  acquire(first: number, topic: Topic, reader: SegmentReader): Promise<SegmentText> {
    const key = toSegmentKey(first, topic);
    const segment = this.#segments.getOrInsertComputed(key, () => ({ readers: new Set(), bytes: 0, text: undefined }));
    segment.readers.add(reader);
    segment.text ??= this.#buildSegment(key, segment, first, topic);
    return segment.text;
  }

  release(first: number, topic: Topic, reader: SegmentReader): void {
    const key = toSegmentKey(first, topic);
    const segment = this.#segments.get(key);
    segment?.readers.delete(reader);
    if (segment?.isPartial && segment.readers.size === 0) this.#drop(key, segment);
    this.#evict();
  }

  async #buildSegment(key: string, segment: Segment, first: number, topic: Topic): Promise<SegmentText> {
    const pieces: Buffer[] = [];
    let end = first;
    this.#addBytes(segment, SEGMENT_OVERHEAD_BYTES);
    while (end <= this.#source.getLastHeight() && end < first + SEGMENT_BLOCKS && segment.bytes < CHUNK_BYTES) {
      await this.#throttle.waitForSlot();
      let view: BlockView;
      try {
        view = this.#source.readBlock(end);
      } catch (error) {
        // Ends the segment before the unreadable block, so that the earlier blocks are still sent.
        if (end > first) break;
        this.#drop(key, segment);
        throw error;
      }
      if (view.receipts === undefined) segment.isPartial = true;
      for (const piece of this.#source.encodeEvent(view, topic)) {
        // Stops early if the segment was evicted, because its readers are disconnected.
        if (this.#segments.get(key) !== segment) return { pieces: [], end };
        pieces.push(piece);
        this.#addBytes(segment, piece.length);
        await this.#throttle.waitForSlot();
      }
      end++;
    }
    // Join short buffers into one, because a socket write costs more than a copy.
    return { pieces: segment.bytes < 2 * CHUNK_BYTES && pieces.length > 1 ? [Buffer.concat(pieces)] : pieces, end };
  }

  #addBytes(segment: Segment, bytes: number): void {
    segment.bytes += bytes;
    this.#bytes += bytes;
    if (segment.bytes > this.#limits.maxBytes / 2) this.#oversized ??= segment;
    this.#evict();
  }

  #evict(): void {
    for (const [key, segment] of this.#segments) {
      if (this.#bytes <= this.#limits.keptBytes) return;
      const fits = segment === this.#oversized || this.#bytes - (this.#oversized?.bytes ?? 0) <= this.#limits.maxBytes;
      if (segment.readers.size > 0 && fits) continue;
      for (const reader of segment.readers) reader.disconnect();
      this.#drop(key, segment);
    }
  }

  #drop(key: string, segment: Segment): void {
    if (this.#segments.get(key) !== segment) return;
    this.#segments.delete(key);
    if (segment === this.#oversized) this.#oversized = undefined;
    this.#bytes -= segment.bytes;
  }
}

function toSegmentKey(first: number, topic: Topic): string {
  return `${first} ${topic ?? ""}`;
}
