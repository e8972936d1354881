/**
 * Noise with less overhead than @chainsafe/libp2p-noise 17.0 has by itself. The bytes on the wire are the same. For a
 * small message, the library spends more time on system calls and exceptions than on encryption:
 *
 * - It gives the socket a list of pieces (length, ciphertext, tag), and @libp2p/tcp writes each piece with its own system
 *   call and TCP packet. Copying them into one buffer costs far less.
 * - After each message it reads the length of the next one, and only an exception tells it that none is there.
 */
import { noise, type NoiseComponents } from "@chainsafe/libp2p-noise";
import type { ConnectionEncrypter, MessageStream } from "@libp2p/interface";

/**
 * Maximum number of Noise messages per connection. Noise counts them in 32 bits and fails after the last, so this
 * leaves a margin for data in flight.
 */
const MESSAGES_MAX = 2 ** 32 - 2 ** 20;
const LENGTH_BYTES = 2;
/** Maximum length of a noise message, including its length field. A longer write contains several messages. */
const MESSAGE_BYTES = LENGTH_BYTES + 65_535;

type CreateEncrypter<Components> = (components: Components) => ConnectionEncrypter;

/** Makes an entry for libp2p's `connectionEncrypters`. */
export function createFastNoise(): CreateEncrypter<NoiseComponents> {
  return withSingleWrite(noise());
}

/**
 * Wraps an encrypter to send each message in one write. Aborts a connection after `messages` messages, so that a new
 * one gets fresh keys.
 */
export function withSingleWrite<Components>(
  create: CreateEncrypter<Components>,
  messages = MESSAGES_MAX,
): CreateEncrypter<Components> {
  return (components) => {
    const inner = create(components);
    return {
      protocol: inner.protocol,
      secureInbound: async (connection, options) =>
        requireEarlyMuxerSelection(await inner.secureInbound(coalesceWrites(connection, messages), options)),
      secureOutbound: async (connection, options) =>
        requireEarlyMuxerSelection(await inner.secureOutbound(coalesceWrites(connection, messages), options)),
    };
  };
}

/**
 * Requires the peer to select its muxer in the Noise handshake, as all honest nodes do. A separate negotiation would
 * have no limits.
 */
function requireEarlyMuxerSelection<
  Secured extends { readonly connection: MessageStream; readonly streamMuxer?: unknown },
>(secured: Secured): Secured {
  if (secured.streamMuxer === undefined) throw new Error("no muxer is named in the handshake");
  patchLengthDecoder(secured.connection);
  return secured;
}

/** The length decoder of the Noise library, which is not part of its public interface. */
interface NoiseLengthDecoder {
  readonly decoder?: { lengthDecoder?: (data: Uint8Array) => number };
}

/**
 * Avoids the exception that Noise throws after each message. While no length has arrived, the decoder reports the
 * maximum, so that Noise waits for more data. A test notices if the library changes.
 */
function patchLengthDecoder(connection: MessageStream): void {
  const { decoder } = connection as NoiseLengthDecoder;
  const read = decoder?.lengthDecoder;
  if (decoder === undefined || read === undefined) return;
  decoder.lengthDecoder = (data) => (data.byteLength < LENGTH_BYTES ? MESSAGE_BYTES : read(data));
}

function coalesceWrites<Connection extends MessageStream>(connection: Connection, messages: number): Connection {
  const send = connection.send.bind(connection);
  let left = messages;
  connection.send = (data) => {
    const isLast = left > 0 && (left -= Math.ceil(data.byteLength / MESSAGE_BYTES)) <= 0;
    if (isLast)
      queueMicrotask(() => connection.abort(new Error("renewed: its keys have had their number of messages")));
    return send(data instanceof Uint8Array ? data : data.subarray());
  };
  return connection;
}
