/** The messages of the hello/block state machine, which have a link's lane `chain` to themselves. */
import { type Decoded, bytes, hash, message, nested, optional, repeated, uint } from "../../base/codec.ts";
import { mapOk } from "../../base/result.ts";
import { decodeBlock } from "../../chain/block/block.ts";
import { refMessage } from "../../chain/block/header.ts";
import { CERTIFICATE_MAX_BYTES } from "../certificate.ts";
import {
  type MessageOf,
  type MessageTable,
  createDecoder,
  createFieldDecoder,
  encodedBy,
  encodedInField,
} from "../messages/declaration.ts";

/**
 * Maximum number of entries in a block locator (sample blocks of a chain, used to find a fork point). Entries are
 * spaced ever wider, unless the locator was narrowed.
 */
export const LOCATOR_MAX = 64;

const locatorEntryMessage = message("LocatorEntry", { height: uint(1), id: hash(2) });

/** Describes the sender's chain to a peer (docs/design/protocol.md, section 3). */
export const helloMessage = message("Hello", {
  /** Number of this hello on the connection, from 1. */
  seq: uint(1),
  /** Newest `seq` that the sender has received from the peer; 0 if none. */
  echo: uint(2),
  head: nested(3, refMessage),
  /** The sender's committed block; under BFT its highest prepared block, if that is higher. */
  certified: nested(4, refMessage),
  certificate: optional(bytes(5, CERTIFICATE_MAX_BYTES)),
  /**
   * Block locator: sample blocks of the sender's best chain, highest first, from which the peer finds the fork point.
   */
  locator: repeated(nested(6, locatorEntryMessage), LOCATOR_MAX),
});

export type Hello = Decoded<typeof helloMessage>;

export const blockRequestMessage = message("BlockRequest", { id: hash(1) });

/**
 * Announces the newest block of the sender's best chain. Sent instead of whole blocks over links outside the broadcast
 * tree.
 */
export const blockAnnouncementMessage = message("BlockAnnouncement", { block: nested(1, refMessage) });

const decodeBlockField = createFieldDecoder("block", { decode: decodeBlock });

export const STREAM_MESSAGES = {
  hello: { ...encodedInField(1, "hello", helloMessage), from: "anybody" },
  // Blocks are streamed only after both peers have exchanged matching hellos.
  block: { number: 2, decode: decodeBlockField, from: "identified" },
  blockRequest: { ...encodedBy(3, blockRequestMessage), from: "anybody", requests: 1 },
  blockResponse: { number: 4, decode: decodeBlockField, from: "anybody" },
  blockAnnouncement: {
    ...encodedBy(5, blockAnnouncementMessage),
    decode: (content) => mapOk(blockAnnouncementMessage.decode(content), ({ block }) => ({ announced: block })),
    from: "identified",
  },
} satisfies MessageTable;
export type SyncMessage = MessageOf<typeof STREAM_MESSAGES>;

export const decodeSyncMessage = createDecoder(STREAM_MESSAGES, "on the chain lane");

/** First byte of a block message. The parts of the block follow. */
export const BLOCK_PREFIX = Uint8Array.of(STREAM_MESSAGES.block.number);
export const BLOCK_RESPONSE_PREFIX = Uint8Array.of(STREAM_MESSAGES.blockResponse.number);

export function isHello(frame: Uint8Array): boolean {
  return frame[0] === STREAM_MESSAGES.hello.number;
}
