/** `cairn inspect WHERE tx ID` and `transactions`, and the search that `history` uses, too. */
import { fromBase64Url } from "../../../base/base64url.ts";
import { EMPTY_BYTES } from "../../../base/bytes.ts";
import { decodeTransaction } from "../../../chain/block/transaction.ts";
import type { ForkView } from "../../api/chain.ts";
import { changeText } from "../../application/producerChangeJson.ts";
import { outcomeText } from "../../client/lostBlockText.ts";
import { hadEffect } from "../../client/shape.ts";
import { SEARCH_LIMIT } from "../../directory/limits.ts";
import { type SearchAnswer, type SearchQuery, wantedOf } from "../../http/routes/searchRoutes.ts";
import type { TransactionAnswer } from "../../http/routes/transactionRoutes.ts";
import { printable, timeText } from "../../system/shownText.ts";
import { CliError, EXIT, type ExitStatus } from "../error.ts";
import { asHex } from "../input.ts";
import { colour, fields, shortId, table } from "../terminal.ts";
import { incomplete, missingBlocks, missingReceipts } from "./gaps.ts";
import { type InspectFlags, type Range, type RangeFlags, rangeIn, showResult } from "./inspectFlags.ts";
import type { Source } from "./inspectSource.ts";

type Content = NonNullable<TransactionAnswer["transaction"]>;
type Found = SearchAnswer["transactions"][number];
export type Wanted = Omit<SearchQuery, "before" | "limit">;

/** Number of digits from which on two transactions of a chain are not expected to begin alike. */
const UNIQUE_DIGITS = 12;
const DOES_LENGTH = 100;
/** Number of transactions of undecided blocks that the text lists. */
const UNDECIDED_LISTED = 20;

/** Reads the first digits of an id or a key. Throws CliError 2. @param what such as "a transaction's id" */
export function digitsOf(text: string, what: string): string {
  const digits = asHex(text);
  if (/^[0-9a-f]{8,64}$/.test(digits)) return digits;
  throw new CliError(EXIT.usage, `${text}: ${what} is 64 hex digits; give at least the first 8`);
}

/** Says in one short line what a transaction asks for. */
export function doesText({ operations, producerChange, payload }: Content): string {
  const text = printable(producerChange ? `sets ${changeText(producerChange)}` : JSON.stringify(operations ?? payload));
  return text.length > DOES_LENGTH ? `${text.slice(0, DOES_LENGTH)}...` : text;
}

export async function inspectTx(source: Source, digits: string, flags: InspectFlags): Promise<ExitStatus> {
  const found = await findTransaction(source, digits);
  const { id, chainId, height, index, blockId, receipt, transaction } = found;
  // A transaction has the status of its block here.
  const status = found.status === "included" ? "pending" : found.status;
  showResult(flags, { ...found, status }, () => {
    const lines: [string, string][] = [
      ["transaction", id],
      ["status", height === undefined ? "waits for a block" : status],
    ];
    if (chainId !== undefined)
      lines.push(["chain", `${chainId}, which this one continues; its directories have the block`]);
    if (height !== undefined) lines.push(["place", `height ${height}, index ${index}`]);
    if (blockId !== undefined) lines.push(["block", blockId]);
    if (height !== undefined)
      lines.push(["receipt", receipt === undefined ? "not held" : printable(JSON.stringify(receipt))]);
    if (transaction === undefined) return fields(lines);
    const { author = "nobody has signed it", operations, producerChange, payload } = transaction;
    return fields([
      ...lines,
      ["author", author],
      ...(found.authorName === undefined ? [] : [["name", printable(found.authorName)] as [string, string]]),
      ["does", printable(JSON.stringify(producerChange ?? operations) ?? payload)],
    ]);
  });
  if (status !== "irreversible" || receipt !== undefined || height === undefined) return EXIT.ok;
  if (chainId === undefined) return incomplete(await missingReceipts(source, height));
  return incomplete(`the receipt is in chain ${chainId}, which this one continues: inspect a directory of that chain`);
}

/** Finds a transaction by its id, or by the first digits of it. Throws CliError 1, which says where nobody could look. */
export async function findTransaction(source: Source, digits: string): Promise<TransactionAnswer> {
  const [id, other] = digits.length === 64 ? [digits] : await idsBeginningWith(source, digits);
  if (other !== undefined)
    throw new CliError(EXIT.no, `the ids of several transactions begin with ${digits}; give more digits`);
  const found = id === undefined ? undefined : await source.transaction(id);
  if (found !== undefined) return found;
  for (const block of await source.lostBlocks()) {
    const lost = (await source.lostBlock(block)).outcomes.find((each) => each.id.startsWith(digits));
    if (lost === undefined) continue;
    const where = `was in block ${block.height} ${shortId(block.id)}, which lost`;
    throw new CliError(EXIT.no, `transaction ${lost.id} ${where}; its outcome: ${outcomeText(lost, timeText)}`);
  }
  const missing = await missingHistory(source, undefined, await source.firstHeight());
  throw new CliError(
    EXIT.no,
    `there is no transaction ${digits} here${missing === undefined ? "" : `, but ${missing}`}`,
  );
}

/** Looks at the blocks that are not irreversible yet, and then at the chain from its newest block down. */
async function idsBeginningWith(source: Source, digits: string): Promise<string[]> {
  const ids = new Set<string>();
  for (const { id } of await undecidedOf(source, { id: digits })) ids.add(id);
  const enough = digits.length < UNIQUE_DIGITS ? 2 : 1;
  if (ids.size >= enough) return [...ids];
  for await (const { transactions } of pagesOf(source, { id: digits }, undefined, 2)) {
    for (const { id } of transactions) ids.add(id);
    if (ids.size >= enough) break;
  }
  return [...ids];
}

/** Finds transactions in the blocks above the irreversible one that lead to the head, newest first. */
async function undecidedOf(source: Source, query: Wanted): Promise<Found[]> {
  const { matches } = wantedOf(query);
  const found: Found[] = [];
  const next = (block: ForkView): ForkView | undefined => block.children.find(({ onBestChain }) => onBestChain);
  for (let at = next(await source.forks()); at !== undefined; at = next(at)) {
    const block = at.transactions === 0 ? undefined : await source.block(at.id);
    const { transactions = [] } = typeof block === "object" ? block : {};
    for (const { id, index, ...transaction } of transactions) {
      const bytes = fromBase64Url(transaction.bytes) ?? EMPTY_BYTES;
      const decoded = decodeTransaction(bytes);
      if (decoded.ok && matches(decoded.value, bytes))
        found.push({ id, status: "pending", height: at.height, index, blockId: at.id, time: at.time, transaction });
    }
  }
  return found.reverse();
}

/** Searches from a block downwards, page by page. A terminal shows how far the search is. */
async function* pagesOf(
  source: Source,
  wanted: Wanted,
  highest: number | undefined,
  limit: number,
): AsyncGenerator<SearchAnswer, void, undefined> {
  try {
    for (let before = highest === undefined ? undefined : String(highest + 1); ;) {
      const page = await source.search({ ...wanted, limit, ...(before !== undefined && { before }) });
      yield page;
      if (page.next === null) return;
      if (before !== undefined && !isBelow(page.next, before))
        throw new CliError(EXIT.unreachable, "the node's search makes no progress; ask another node");
      before = page.next;
      if (process.stderr.isTTY) process.stderr.write(`\rsearches block ${Number.parseInt(before)}\x1b[K`);
    }
  } finally {
    if (process.stderr.isTTY) process.stderr.write("\r\x1b[K");
  }
}

/** Compares places such as `812.5`. */
function isBelow(place: string, other: string): boolean {
  const [[height = 0, index = 0], [otherHeight = 0, otherIndex = 0]] = [place, other].map((each) =>
    each.split(".").map(Number),
  ) as [number[], number[]];
  return height < otherHeight || (height === otherHeight && index < otherIndex);
}

/**
 * Says which part of the history a node lacks, and where it is; undefined if it lacks none of what was asked for.
 * @param from the lowest block that the user asked for; undefined: the whole history
 * @param lowest the lowest block that could be read
 */
export async function missingHistory(
  source: Source,
  from: number | undefined,
  lowest: number,
): Promise<string | undefined> {
  if (lowest > Math.max(1, from ?? 0)) return missingBlocks(lowest);
  if (from !== undefined) return undefined;
  const { continues } = (await source.genesis()) as { readonly continues?: { readonly chainId: string } };
  return (
    continues &&
    `earlier transactions are in chain ${continues.chainId}, which this one continues: inspect a directory of that chain`
  );
}

/** How much of the history an answer covers. */
export interface Coverage {
  /** True if the answer has everything in the blocks that were asked for. */
  readonly complete: boolean;
  /** True if `--limit` has left out older entries. */
  readonly more: boolean;
  /** The part of the history that this node cannot give, and the remedy. */
  readonly missing?: string;
  readonly searched: { readonly from: number; readonly to: number };
}

/** Finds the newest transactions within a range of blocks. */
export async function searchRange(
  source: Source,
  wanted: Wanted,
  { from, to, limit }: Range,
): Promise<Coverage & { readonly transactions: readonly Found[] }> {
  const found: Found[] = [];
  const floor = Math.max(1, from ?? 0);
  let lowest = to + 1;
  for await (const page of pagesOf(source, wanted, to, Math.min(limit + 1, SEARCH_LIMIT))) {
    found.push(...page.transactions.filter(({ height }) => height >= floor));
    lowest = page.looked?.from ?? lowest;
    // The next page may go on within the lowest block of this one.
    if (found.length > limit || lowest < floor) break;
  }
  const transactions = found.slice(0, limit);
  const more = found.length > limit;
  const first = lowest > floor ? Math.max(Math.min(lowest, to), await source.firstHeight()) : floor;
  const withoutResult = transactions.find(({ receipt }) => receipt === undefined);
  const missing =
    (more ? undefined : await missingHistory(source, from, first)) ??
    (withoutResult && (await missingReceipts(source, withoutResult.height)));
  const searched = { from: more ? (transactions.at(-1) as Found).height : first, to };
  return { transactions, complete: !more && missing === undefined, more, ...(missing && { missing }), searched };
}

export interface SearchFlags extends RangeFlags {
  readonly author?: string;
  readonly text?: string;
}

export async function inspectTransactions(source: Source, flags: SearchFlags): Promise<ExitStatus> {
  const { author, text } = flags;
  if (text === "") throw new CliError(EXIT.usage, "--text must have at least one character");
  const wanted = {
    ...(author !== undefined && { author: digitsOf(author, "an author's key") }),
    ...(text !== undefined && { text }),
  };
  const answer = await searchRange(source, wanted, await rangeIn(source, flags, "irreversible"));
  return showCovered(source, wanted, flags, answer, () => transactionsTable(answer.transactions));
}

/**
 * Shows a part of the history with the blocks that it covers. If the node lacks some of them, the exit status is 1.
 * @param wanted transactions that are listed apart if undecided blocks have them. A node that was killed may have confirmed these
 */
export async function showCovered(
  source: Source,
  wanted: Wanted,
  flags: RangeFlags,
  answer: Coverage,
  textOf: () => string,
): Promise<ExitStatus> {
  const undecided = (flags.to ?? "head") === "head" ? await undecidedOf(source, wanted) : [];
  const listed = undecided.slice(0, UNDECIDED_LISTED);
  const newer =
    undecided.length === 0
      ? ""
      : `In blocks that are not irreversible here yet (${listed.length} of ${undecided.length}):\n${transactionsTable(listed)}\n\nIrreversible:\n`;
  const { more, missing, searched } = answer;
  const blocks = searched.from > searched.to ? "no blocks" : `irreversible blocks ${searched.from} to ${searched.to}`;
  const end =
    missing !== undefined
      ? colour("yellow", `INCOMPLETE (${blocks}): ${missing}`)
      : more
        ? `there are older transactions: raise --limit, or continue with --to ${searched.from}`
        : `complete for ${blocks}`;
  showResult(flags, { ...answer, undecided }, () => `${newer}${textOf()}\n\n${end}`);
  if (missing === undefined) return EXIT.ok;
  return flags.json || flags.out !== undefined ? incomplete(missing) : EXIT.no;
}

/** @param contentOf leaves out the operations that do not matter */
export function transactionsTable(
  transactions: readonly Found[],
  contentOf = (content: Content): Content => content,
): string {
  if (transactions.length === 0) return "none found";
  const rows = transactions.map(({ id, height, time, receipt, transaction, authorName }) => [
    String(height),
    shortId(id),
    timeText(time),
    authorName === undefined ? shortId(transaction.author ?? "-") : printable(authorName),
    receipt === undefined ? "unknown" : hadEffect(receipt) === false ? "no effect" : "ok",
    doesText(contentOf(transaction)),
  ]);
  return table(["HEIGHT", "TRANSACTION", "TIME", "AUTHOR", "RESULT", "DOES"], rows);
}
