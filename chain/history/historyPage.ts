/**
 * History pages: consecutive irreversible blocks with their receipts, as peers send them and backups store them
 * (docs/design/protocol.md, section 8, "History"). A page is verified by hashes against the id of its last block,
 * without execution [T7].
 */
import { concatBytes, toHex } from "../../base/bytes.ts";
import { bytes, type Decoded, message, nested, optional, repeated } from "../../base/codec.ts";
import { err, ok, type Result } from "../../base/result.ts";
import { type Block, BLOCK_MAX_BYTES, decodeBlock, encodeBlockParts } from "../block/block.ts";
import { decodeList } from "../block/byteList.ts";
import { ATTACHMENTS_MAX_BYTES, HARD_LIMITS } from "../constants.ts";
import {
  type Frontier,
  frontierMessage,
  toFrontier,
  computeFrontierRoot,
  hashLeaves,
  computeMerkleRoot,
} from "./merkle.ts";

/** Target size of a history page, bytes. */
export const PAGE_BYTES = 1024 * 1024;
export const PAGE_BLOCKS_MAX = 1_024;
/** Maximum size of an encoded page. The receipts of one block can be far larger than the block. */
export const PAGE_MAX_BYTES = 512 * 1024 * 1024;

const pageEntryMessage = message("PageEntry", {
  /** An encoded `Block`. */
  block: bytes(1, BLOCK_MAX_BYTES),
  /** The encoded list of the block's receipts; absent if the source has none. */
  receipts: optional(bytes(2, PAGE_MAX_BYTES)),
  /** The quorum certificate of exactly this block. Present only in backups, and not checked when a page is verified. */
  certificate: optional(bytes(3, ATTACHMENTS_MAX_BYTES)),
});
export type PageEntry = Decoded<typeof pageEntryMessage>;

export const historyPageMessage = message("HistoryPage", {
  /** Frontier of the history tree over all earlier blocks. Its size is the height of the first entry. */
  frontier: nested(1, frontierMessage),
  entries: repeated(nested(2, pageEntryMessage), PAGE_BLOCKS_MAX),
});
export type HistoryPage = Decoded<typeof historyPageMessage>;

export interface VerifiedPageEntry extends Omit<PageEntry, "block"> {
  readonly block: Block;
}

/** A decoded history page whose hashes are consistent. It has at least one entry. */
export interface VerifiedHistoryPage {
  readonly frontier: Frontier;
  readonly entries: readonly VerifiedPageEntry[];
}

export function makePageEntry(
  block: Pick<Block, "headerBytes" | "signature" | "body">,
  receipts: Uint8Array | undefined,
  certificate?: Uint8Array,
): PageEntry {
  return { block: concatBytes(...encodeBlockParts(block)), receipts, certificate };
}

export function countEntryBytes({ block, receipts, certificate }: PageEntry): number {
  return block.length + (receipts?.length ?? 0) + (certificate?.length ?? 0);
}

/**
 * Decodes a page and checks that its hashes link the blocks, their receipts and the frontier. The caller must compare a
 * block id with a trusted id, and verify the producers' signatures, which ids do not cover. @returns the page, or a
 * description of the first error
 */
export function verifyHistoryPage(page: HistoryPage): Result<VerifiedHistoryPage, string> {
  const steps = verifyHistoryPageInSteps(page);
  for (let step = steps.next(); ; step = steps.next()) if (step.done === true) return step.value;
}

/** Verifies a page like {@link verifyHistoryPage}, but yields after each block. */
export function* verifyHistoryPageInSteps(
  page: HistoryPage,
): Generator<Block, Result<VerifiedHistoryPage, string>, undefined> {
  const entries: VerifiedPageEntry[] = [];
  for (const entry of page.entries) {
    const height = page.frontier.size + entries.length;
    const decoded = decodeBlock(entry.block);
    if (!decoded.ok) return err(`block ${height} is damaged: ${decoded.error.code}`);
    const block = decoded.value;
    const { header } = block;
    if (header.height !== height) return err(`block ${header.height} is in the place of block ${height}`);
    const parent = entries.at(-1)?.block;
    if (parent !== undefined && header.parent !== parent.id) return err(`block ${height} has another parent`);
    if (entry.receipts !== undefined && hashReceipts(entry.receipts) !== header.receiptRoot)
      return err(`the receipts of block ${height} do not match its header`);
    entries.push({ ...entry, block });
    yield block;
  }
  const first = entries[0]?.block.header;
  if (first === undefined || first.height === 0) return err("a page has no blocks, or begins with block 0");
  const frontier = toFrontier(page.frontier);
  if (!frontier.ok || toHex(computeFrontierRoot(frontier.value)) !== first.historyRoot)
    return err(`the history before block ${first.height} does not match its header`);
  return ok({ frontier: frontier.value, entries });
}

/** Computes the Merkle root of a block's encoded receipts; undefined if they do not decode. */
export function hashReceipts(receipts: Uint8Array): string | undefined {
  const list = decodeList(receipts, { maxCount: HARD_LIMITS.blockTransactions, maxElementBytes: receipts.length });
  return list.ok ? toHex(computeMerkleRoot(hashLeaves(list.value.buffer, list.value.offsets))) : undefined;
}
