/**
 * Messages by which a node fetches old blocks and their receipts, in batches called pages (docs/design/protocol.md,
 * section 8, "History").
 */
import { bytes, type Decoded, message, uint } from "../../base/codec.ts";

/** The feature name that a node lists in its Init message if it serves old blocks for backfill. */
export const HISTORY_FEATURE = "history/1";

/** Maximum size of one piece of a page of old blocks. Only a page with a single large block needs several chunks. */
export const HISTORY_PIECE_BYTES = 4 * 1024 * 1024;

/** Requests one chunk of the page of old blocks that ends with block `to`. */
export const historyRequestMessage = message("HistoryRequest", {
  to: uint(1),
  /** Byte offset of the requested chunk in the encoded page. */
  offset: uint(2),
});
export type HistoryRequest = Decoded<typeof historyRequestMessage>;

export const historyPieceMessage = message("HistoryPiece", {
  to: uint(1),
  offset: uint(2),
  /** Size of the whole encoded page; 0 if the neighbour lacks the block or its receipts. */
  pageBytes: uint(3),
  content: bytes(4, HISTORY_PIECE_BYTES),
});
export type HistoryPiece = Decoded<typeof historyPieceMessage>;
