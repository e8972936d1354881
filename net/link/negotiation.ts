/**
 * Limits for the protocol negotiation. multistream-select reads a length byte by byte and decodes all bytes again each
 * time (@libp2p/utils 7). With some kilobytes of 0xff, a length that never ends, a stranger could keep a CPU core
 * busy for seconds. So this code reads the negotiation first, and cuts the connection at the first length that no
 * honest peer sends.
 */

import type { MessageStream, Stream, StreamMuxer, Transport, Upgrader } from "@libp2p/interface";

/**
 * Maximum size of a length prefix, as a varint. Two bytes are enough for the longest name that multistream-select
 * accepts.
 */
const LENGTH_BYTES_MAX = 2;
const NAME_BYTES_MAX = 1024;
/** Maximum number of refused protocol names before the accepted one. An honest dialer sends only one name. */
const NAMES_MAX = 8;

/**
 * Wraps a libp2p transport to enforce the negotiation limits while a new connection selects its encryption from
 * `protocols`.
 */
export function createGuardedTransport<Components extends object>(
  create: (components: Components) => Transport,
  protocols: readonly string[],
): (components: Components) => Transport {
  return (components) => {
    const { upgrader } = components as { upgrader?: Upgrader };
    if (upgrader === undefined) throw new Error("libp2p hands its upgrader to transports no more");
    for (const method of ["upgradeInbound", "upgradeOutbound"] as const) {
      const upgrade = upgrader[method].bind(upgrader) as (connection: MessageStream, options: unknown) => never;
      upgrader[method] = ((connection: MessageStream, options: unknown) => {
        guardNegotiation(connection, protocols);
        return upgrade(connection, options);
      }) as never;
    }
    return create(components);
  };
}

/** Calls `prepare` with every stream of a muxer, of either side, before other code gets it. */
export function interceptNewStreams(muxer: StreamMuxer, prepare: (stream: Stream) => void): void {
  // Patch `onRemoteStream` instead of adding a listener, which would consume early streams before libp2p's own
  // listener.
  const inner = muxer as StreamMuxer & { onRemoteStream?: (stream: Stream) => void };
  const announce = inner.onRemoteStream?.bind(muxer);
  if (announce === undefined) throw new Error("the muxer announces streams in another way than it did");
  inner.onRemoteStream = (stream) => {
    prepare(stream);
    announce(stream);
  };
  const open = muxer.createStream.bind(muxer);
  muxer.createStream = async (options) => {
    const stream = await open(options);
    prepare(stream);
    return stream;
  };
}

/**
 * Aborts `stream` if its negotiation exceeds the limits, before multistream-select reads the data. A stream buffers
 * data until it has a listener, so the guard attaches just before multistream-select's listener.
 */
export function guardNegotiation(stream: MessageStream, protocols: readonly string[]): void {
  const scanner = new ProtocolNameScanner(protocols);
  const listen = (event: MessageStreamEvent): void => {
    const { data } = event;
    for (const piece of data instanceof Uint8Array ? [data] : data) scanner.push(piece);
    if (scanner.fault !== undefined) {
      event.stopImmediatePropagation();
      stream.abort(new Error(scanner.fault));
    }
    if (scanner.isOver) stream.removeEventListener("message", listen);
  };
  const add = stream.addEventListener.bind(stream) as (...args: readonly unknown[]) => void;
  stream.addEventListener = ((...args: readonly unknown[]) => {
    if (args[0] === "message") {
      stream.addEventListener = add as never;
      add("message", listen);
    }
    add(...args);
  }) as never;
}
type MessageStreamEvent = Event & { readonly data: Uint8Array | Iterable<Uint8Array> };

/** Scans multistream-select messages for exceeded limits, until one selects an accepted protocol. */
export class ProtocolNameScanner {
  readonly #ends: ReadonlySet<string>;
  #length = 0;
  #lengthBytes = 0;
  /** Number of bytes of the name that are still missing; undefined while a length is read. */
  #remainingNameBytes: number | undefined;
  #name = "";
  #names = 0;
  #isNamed = false;
  fault: string | undefined;

  /** @param protocols names that end the negotiation */
  constructor(protocols: readonly string[]) {
    this.#ends = new Set(protocols.map((protocol) => `${protocol}\n`));
  }

  /** True once a protocol was selected or a limit was exceeded. Later data is not scanned. */
  get isOver(): boolean {
    return this.#isNamed || this.fault !== undefined;
  }

  push(input: Uint8Array): void {
    for (let at = 0; at < input.length && !this.isOver; at++) {
      const byte = input[at] as number;
      if (this.#remainingNameBytes === undefined) this.#readLength(byte);
      else {
        this.#name += String.fromCharCode(byte);
        this.#remainingNameBytes--;
      }
      if (this.#remainingNameBytes === 0) this.#onProtocolNameComplete();
    }
  }

  #readLength(byte: number): void {
    this.#length += (byte & 0x7f) * 128 ** this.#lengthBytes++;
    if (byte >= 0x80) {
      if (this.#lengthBytes === LENGTH_BYTES_MAX) this.fault = "a length without an end in the negotiation";
    } else if (this.#length > NAME_BYTES_MAX) this.fault = `a name of ${this.#length} bytes in the negotiation`;
    else this.#remainingNameBytes = this.#length;
  }

  #onProtocolNameComplete(): void {
    this.#isNamed = this.#ends.has(this.#name);
    if (!this.#isNamed && ++this.#names > NAMES_MAX) this.fault = "too many names in the negotiation";
    this.#length = this.#lengthBytes = 0;
    this.#remainingNameBytes = undefined;
    this.#name = "";
  }
}
