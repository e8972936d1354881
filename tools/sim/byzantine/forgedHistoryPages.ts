/** Forges responses to requests for history pages, which are batches of old blocks with their receipts. */
import { EMPTY_BYTES } from "../../../base/bytes.ts";
import { type Block, decodeBlock } from "../../../chain/block/block.ts";
import { encodeList } from "../../../chain/block/byteList.ts";
import { headerMessage } from "../../../chain/block/header.ts";
import {
  type HistoryPage,
  historyPageMessage,
  makePageEntry,
  type PageEntry,
} from "../../../chain/history/historyPage.ts";
import { SYNC_MESSAGES } from "../../../consensus/sync/messages.ts";
import type { HistoryPiece } from "../../../consensus/sync/historyMessages.ts";
import type { SeededRandom } from "../world/seededRandom.ts";

/** Corrupts a valid history page at the entry with index `at`. */
type Forgery = (page: HistoryPage, at: number) => HistoryPage;

const flipFirstBit = (bytes: Uint8Array): Uint8Array => bytes.map((byte, index) => (index === 0 ? byte ^ 1 : byte));

function makePageEntryForgery(change: (entry: PageEntry, block: Block) => PageEntry): Forgery {
  return ({ frontier, entries }, at) => ({
    frontier,
    entries: entries.map((entry, index) => {
      const block = index === at ? decodeBlock(entry.block) : undefined;
      return block?.ok === true ? change(entry, block.value) : entry;
    }),
  });
}

export const PAGE_FORGERIES: Readonly<Record<string, Forgery>> = {
  "another block": makePageEntryForgery(({ receipts }, block) =>
    makePageEntry({ ...block, headerBytes: headerMessage.encode({ ...block.header, time: 1 }) }, receipts),
  ),
  "another body": makePageEntryForgery(({ receipts }, block) =>
    makePageEntry({ ...block, body: encodeList([block.signature]).buffer }, receipts),
  ),
  "a wrong signature": makePageEntryForgery(({ receipts }, block) =>
    makePageEntry({ ...block, signature: flipFirstBit(block.signature) }, receipts),
  ),
  "other receipts": makePageEntryForgery((entry, block) => ({
    ...entry,
    receipts: encodeList([block.signature]).buffer,
  })),
  "no receipts": makePageEntryForgery((entry) => ({ ...entry, receipts: undefined })),
  "a missing block": ({ frontier, entries }, at) => ({ frontier, entries: entries.toSpliced(at, 1) }),
  "another frontier": ({ frontier, entries }) => ({
    frontier: { ...frontier, peaks: frontier.peaks.map(flipFirstBit) },
    entries,
  }),
};

/**
 * Returns a random response to a history request. Some are valid, so that peers keep asking.
 * @returns undefined to send no response
 */
export function forgeHistoryResponse(piece: HistoryPiece, random: SeededRandom): Uint8Array | undefined {
  const kind = random.below(10);
  if (kind === 0) return undefined;
  if (kind === 1)
    return SYNC_MESSAGES.historyPiece.encode({ ...piece, pageBytes: random.pick([0, 2 ** 28]), content: EMPTY_BYTES });
  const page = historyPageMessage.decode(piece.content);
  if (kind < 4 || !page.ok || page.value.entries.length === 0) return SYNC_MESSAGES.historyPiece.encode(piece);
  const forge = random.pick(Object.values(PAGE_FORGERIES));
  const content = historyPageMessage.encode(forge(page.value, random.below(page.value.entries.length)));
  return SYNC_MESSAGES.historyPiece.encode({ ...piece, pageBytes: content.length, content });
}
