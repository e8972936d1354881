/**
 * yamux with limits that the library lacks (@libp2p/yamux 8.0). The library stores a data frame of up to 4 GiB until it
 * is complete, and only then compares its length with the window. Its answers to pings and resets go into an unbounded
 * buffer. And a peer may open and reset any number of streams. So this code reads the frame headers first, and cuts the
 * connection at the first header that no honest peer sends.
 */
import type { MessageStream, StreamMuxerFactory, Stream } from "@libp2p/interface";
import { yamux } from "@libp2p/yamux";
import { abortConnection } from "./abort.ts";
import { guardNegotiation, interceptNewStreams } from "./negotiation.ts";
import { LANES } from "../types.ts";
import { getLaneProtocol } from "./types.ts";

const YAMUX_HEADER_BYTES = 12;
const DATA_FRAME = 0;
const FLAG_SYN = 1;

/**
 * Maximum number of streams that one side may open during a connection. A dialer needs only three: urgent, chain and
 * bulk.
 */
const MAX_STREAMS_OPENED = 16;

/**
 * Initial and maximum window of a yamux stream. The link layer's own credit-based flow control limits sending first.
 */
const INITIAL_WINDOW_BYTES = 256 * 1024;
const MAX_WINDOW_BYTES = 16 * 1024 * 1024;

/**
 * Maximum length of a yamux data frame, which is buffered until it is complete. Honest peers send chunks of at most 64
 * KiB.
 */
const DATA_FRAME_BYTES = 256 * 1024;

/** Bytes of the write buffer that are reserved for yamux control frames. */
const CONTROL_BYTES = 1024 * 1024;

/** Makes an entry for libp2p's `streamMuxers`. */
export function createBoundedYamux(): () => StreamMuxerFactory {
  const create = yamux({
    // Keep-alive is needed because yamux grows its window from the round trips of its pings.
    enableKeepAlive: true,
    maxInboundStreams: 2 * LANES.length,
    maxOutboundStreams: 2 * LANES.length,
    streamOptions: {
      initialStreamWindowSize: INITIAL_WINDOW_BYTES,
      maxStreamWindowSize: MAX_WINDOW_BYTES,
      maxReadBufferLength: 2 * DATA_FRAME_BYTES,
      // The write buffer never fills: the outbox sends one chunk at a time and stops when the stream is full.
      maxWriteBufferLength: 2 * DATA_FRAME_BYTES,
    },
  });
  return () => {
    const inner = create();
    return {
      protocol: inner.protocol,
      createStreamMuxer: (connection) => {
        connection.maxWriteBufferLength = LANES.length * DATA_FRAME_BYTES + CONTROL_BYTES;
        enforceYamuxLimits(connection, DATA_FRAME_BYTES);
        const muxer = inner.createStreamMuxer(connection);
        const protocols = LANES.map(getLaneProtocol);
        interceptNewStreams(muxer, (stream) => {
          guardNegotiation(stream, protocols);
          interceptWindowUpdates(stream);
        });
        return muxer;
      },
    };
  };
}

/**
 * Aborts `connection` if a data frame is longer than `maxDataBytes`, or if too many streams are opened. Must be added
 * before yamux listens.
 */
function enforceYamuxLimits(connection: MessageStream, maxDataBytes: number): void {
  const scanner = new HeaderScanner(maxDataBytes);
  connection.addEventListener("message", ({ data }) => {
    if (data instanceof Uint8Array) scanner.push(data);
    else for (const piece of data) scanner.push(piece);
    if (scanner.fault !== undefined) abortConnection(connection, new Error(scanner.fault));
  });
}

/** Scans a yamux byte stream for frame headers that exceed the limits. */
export class HeaderScanner {
  readonly #maxDataBytes: number;
  readonly #header = new Uint8Array(YAMUX_HEADER_BYTES);
  #headerBytes = 0;
  #skip = 0;
  #streamsOpened = 0;
  fault: string | undefined;

  constructor(maxDataBytes: number) {
    this.#maxDataBytes = maxDataBytes;
  }

  push(input: Uint8Array): void {
    let at = 0;
    while (at < input.length && this.fault === undefined) {
      if (this.#skip > 0) {
        const skipped = Math.min(this.#skip, input.length - at);
        this.#skip -= skipped;
        at += skipped;
        continue;
      }
      this.#header[this.#headerBytes++] = input[at++]!;
      if (this.#headerBytes === YAMUX_HEADER_BYTES) this.#checkHeader();
    }
  }

  #checkHeader(): void {
    const header = this.#header;
    this.#headerBytes = 0;
    if ((header[3]! & FLAG_SYN) !== 0 && header[1] !== 2 && ++this.#streamsOpened > MAX_STREAMS_OPENED) {
      this.fault = "too many streams opened";
    }
    if (header[1] !== DATA_FRAME) return;
    const length = header[8]! * 0x1000000 + (header[9]! << 16) + (header[10]! << 8) + header[11]!;
    if (length > this.#maxDataBytes) this.fault = `data frame of ${length} bytes`;
    this.#skip = length;
  }
}

/**
 * Lets the window of a stream grow to its maximum. yamux keeps a window within the limit of the read buffer, which is
 * low because a stream without a listener fills that buffer. So call this only once the stream has its listener.
 */
export function allowFullWindow(stream: Stream): void {
  stream.maxReadBufferLength = MAX_WINDOW_BYTES;
}

interface WindowedStream {
  sendWindowUpdate(): void;
}

const pausedStreams = new WeakSet<Stream>();

/**
 * Pauses or resumes a stream's window updates. The library's own pause is avoided because it buffers the rest of the
 * window, in as many fragments as the peer chooses.
 */
export function pauseWindowUpdates(stream: Stream, isPaused: boolean): void {
  if (isPaused) pausedStreams.add(stream);
  else if (pausedStreams.delete(stream) && stream.status === "open")
    (stream as unknown as WindowedStream).sendWindowUpdate();
}

/** Makes a stream obey {@link pauseWindowUpdates}. */
export function interceptWindowUpdates(stream: Stream): void {
  const windowed = stream as unknown as WindowedStream;
  const update = windowed.sendWindowUpdate?.bind(stream);
  if (update === undefined) throw new Error("yamux keeps its windows in another way");
  windowed.sendWindowUpdate = () => {
    if (!pausedStreams.has(stream)) update();
  };
}
