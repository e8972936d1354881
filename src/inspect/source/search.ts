/** Searches for transactions in a node's directory, or on a running node over HTTP. */
import { fromBase64Url } from "../../../base/base64url.ts";
import { EMPTY_BYTES } from "../../../base/bytes.ts";
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import type { ForkView } from "../../api/chain.ts";
import type { SearchAnswer, SearchQuery, TransactionAnswer } from "../../api/transactions.ts";
import { SEARCH_LIMIT } from "../../api/limits.ts";
import { buildSearchFilter } from "../../http/routes/searchRoutes.ts";
import { ClientError } from "../../client/errors.ts";
import { explainMissingHistory, explainMissingReceipts } from "./missingHistoryMessages.ts";
import { type ChainSource, createAmbiguityError } from "./chainSource.ts";
import { describeLostTransaction } from "../../client/lostBlockText.ts";
import { formatUtcTime, shortenId } from "../../system/displayText.ts";
import { Failure } from "../../system/failure.ts";

export type FoundTransaction = SearchAnswer["transactions"][number];
export type SearchFilter = Omit<SearchQuery, "before" | "limit">;

export interface SearchRange {
  /** Lowest height to search; undefined for the whole history. */
  readonly from: number | undefined;
  readonly to: number;
  /** Index of the last transaction to search in the block `to`; default: all of them. */
  readonly toIndex?: number;
  readonly limit: number;
}

/** Progress callback. It receives the height that a search has reached, and undefined at the end. */
type OnSearchProgress = (height: number | undefined) => void;

/** An id prefix of this many hex digits is assumed to be unique. */
const UNIQUE_DIGITS = 12;

/** Finds a transaction by its id or an id prefix. If there is none, the Failure lists any unsearched blocks. */
export async function findTransaction(
  source: ChainSource,
  digits: string,
  onSearch: OnSearchProgress,
): Promise<TransactionAnswer> {
  // Read the node's lowest stored height before and after the search, because pruning or fetching old blocks can change
  // it meanwhile.
  const firstBefore = await source.getFirstHeight();
  const [id, other] = digits.length === 64 ? [digits] : await findIdsByPrefix(source, digits, onSearch);
  if (other !== undefined) throw createAmbiguityError("transactions", digits);
  const found = id === undefined ? undefined : await source.findTransaction(id);
  if (found !== undefined) return found;
  for (const block of await source.listLostBlocks()) {
    const lost = (await source.addLostBlockOutcomes(block)).outcomes.find((each) => each.id.startsWith(digits));
    if (lost === undefined) continue;
    const where = `was in block ${block.height} ${shortenId(block.id)}, which lost`;
    throw new Failure(
      "refused",
      `transaction ${lost.id} ${where}; its outcome: ${describeLostTransaction(lost, formatUtcTime)}`,
    );
  }
  const missing = await explainMissingHistory(source, undefined, Math.max(firstBefore, await source.getFirstHeight()));
  throw new Failure(
    "refused",
    `there is no transaction ${digits} here${missing === undefined ? "" : `, but ${missing}`}`,
  );
}

/** Finds transaction ids by prefix: first in uncommitted blocks, then from the newest irreversible block down. */
async function findIdsByPrefix(source: ChainSource, digits: string, onSearch?: OnSearchProgress): Promise<string[]> {
  const ids = new Set<string>();
  for (const { id } of await searchUncommittedBlocks(source, { id: digits })) ids.add(id);
  const enough = digits.length < UNIQUE_DIGITS ? 2 : 1;
  if (ids.size >= enough) return [...ids];
  for await (const { transactions } of searchPages(source, { id: digits }, undefined, 2, onSearch)) {
    for (const { id } of transactions) ids.add(id);
    if (ids.size >= enough) break;
  }
  return [...ids];
}

/** Searches the uncommitted blocks of the best chain for transactions, newest first. */
export async function searchUncommittedBlocks(source: ChainSource, query: SearchFilter): Promise<FoundTransaction[]> {
  const { matches } = buildSearchFilter(query);
  const found: FoundTransaction[] = [];
  const next = (block: ForkView): ForkView | undefined => block.children.find(({ onBestChain }) => onBestChain);
  for (let at = next(await source.getForks()); at !== undefined; at = next(at)) {
    const block = at.transactions === 0 ? undefined : await source.findBlock(at.id);
    for (const { id, index, ...transaction } of block?.transactions ?? []) {
      const bytes = fromBase64Url(transaction.bytes) ?? EMPTY_BYTES;
      const decoded = decodeTransaction(bytes);
      if (decoded.ok && matches(decoded.value, bytes))
        found.push({ id, status: "pending", height: at.height, index, blockId: at.id, time: at.time, transaction });
    }
  }
  return found.reverse();
}

/** Searches from a block downwards, page by page. */
async function* searchPages(
  source: ChainSource,
  wanted: SearchFilter,
  firstBefore: string | undefined,
  limit: number,
  onSearch: OnSearchProgress | undefined,
): AsyncGenerator<SearchAnswer, void, undefined> {
  try {
    for (let before = firstBefore; ;) {
      const page = await source.searchTransactions({ ...wanted, limit, ...(before !== undefined && { before }) });
      yield page;
      if (page.next === null) return;
      if (before !== undefined && !isCursorBelow(page.next, before))
        throw new Failure("unavailable", "the node's search makes no progress; ask another node");
      before = page.next;
      onSearch?.(Number.parseInt(before));
    }
  } catch (error) {
    // BLOCKS_GONE (older blocks are not backfilled yet) ends the search without an error. The caller reports the
    // missing blocks.
    if (!(error instanceof ClientError) || error.details.nodeCode !== "BLOCKS_GONE") throw error;
  } finally {
    onSearch?.(undefined);
  }
}

/** Compares two cursors of the form HEIGHT.INDEX, such as `812.5`. */
function isCursorBelow(place: string, other: string): boolean {
  const [[height = 0, index = 0], [otherHeight = 0, otherIndex = 0]] = [place, other].map((each) =>
    each.split(".").map(Number),
  ) as [number[], number[]];
  return height < otherHeight || (height === otherHeight && index < otherIndex);
}

/** How much of the history an answer covers. */
export interface Coverage {
  /** True if the result contains every match in the requested blocks. */
  readonly complete: boolean;
  /** True if older entries were omitted because of the count or size limit. */
  readonly more: boolean;
  /** The value of `--to` that lists the omitted entries. */
  readonly next?: { readonly to: string };
  /** A message that explains which history this node lacks, and where to get it. */
  readonly missing?: string;
  readonly searched: { readonly from: number; readonly to: number };
}

type Place = { readonly height: number; readonly index?: number };

/** Names the first omitted entry: by its height, or as HEIGHT.INDEX if the list ends within its block. */
export function toNextPage({ height, index }: Place, lastListed: Place | undefined): { readonly to: string } {
  return { to: height === lastListed?.height ? `${height}.${index}` : String(height) };
}

/** Limit of a result list, in characters of JSON. The list has to fit into the heap, and into one string. */
export const LIST_LENGTH_MAX = 128 * 1024 * 1024;

/** Finds the newest transactions within a range of blocks. */
export async function searchBlockRange(
  source: ChainSource,
  wanted: SearchFilter,
  { from, to, toIndex, limit }: SearchRange,
  onSearch?: OnSearchProgress,
): Promise<Coverage & { readonly transactions: readonly FoundTransaction[] }> {
  const transactions: FoundTransaction[] = [];
  let [length, more] = [0, false];
  const floor = Math.max(1, from ?? 0);
  let lowest = to + 1;
  let next: Coverage["next"];
  const before = toIndex === undefined ? String(to + 1) : `${to}.${toIndex + 1}`;
  for await (const page of searchPages(source, wanted, before, Math.min(limit + 1, SEARCH_LIMIT), onSearch)) {
    for (const each of page.transactions.filter(({ height }) => height >= floor)) {
      more = transactions.length === limit || (length > LIST_LENGTH_MAX && each.height !== transactions.at(-1)?.height);
      if (more) {
        next = toNextPage(each, transactions.at(-1));
        break;
      }
      transactions.push(each);
      length += JSON.stringify(each).length;
    }
    lowest = page.looked?.from ?? lowest;
    // Continues when the search has only just reached the lowest requested height, because the next page may have more
    // transactions of that block.
    if (more || lowest < floor) break;
  }
  const first = lowest > floor ? Math.max(Math.min(lowest, to), await source.getFirstHeight()) : floor;
  const withoutResult = transactions.find(({ receipt }) => receipt === undefined);
  const missing =
    (more ? undefined : await explainMissingHistory(source, from, first)) ??
    (withoutResult && (await explainMissingReceipts(source, withoutResult.height)));
  const searched = { from: more ? (transactions.at(-1) as FoundTransaction).height : first, to };
  return {
    transactions,
    complete: !more && missing === undefined,
    more,
    ...(next && { next }),
    ...(missing && { missing }),
    searched,
  };
}
