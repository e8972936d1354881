/** `cairn inspect WHERE tx ID` and `transactions`, and the output that `history` uses, too. */
import type { TransactionAnswer } from "../../api/transactions.ts";
import { changeText } from "../../application/producerChangeJson.ts";
import { describeBytes } from "../../application/shownJson.ts";
import { outcomeText } from "../../client/lostBlockText.ts";
import { describeOutcomes, waitingIn } from "../../application/requestSteps.ts";
import { hadEffect } from "../../client/shape.ts";
import { missingHistory, missingReceipts } from "../../inspect/source/gaps.ts";
import {
  type Coverage,
  type Found,
  idsBeginningWith,
  searchRange,
  uncommittedOf,
  type Wanted,
} from "../../inspect/source/search.ts";
import type { Source } from "../../inspect/source/source.ts";
import { asHex, printable, shortId, timeText, withoutCiphertext } from "../../system/shownText.ts";
import { CliError, EXIT, type ExitStatus } from "../error.ts";
import { colour, fields, table } from "../terminal.ts";
import type { Flags } from "./commands.ts";
import { incomplete } from "./gaps.ts";
import { type InspectFlags, type RangeFlags, rangeIn, showResult } from "./inspectFlags.ts";

type Content = NonNullable<TransactionAnswer["transaction"]>;
const DOES_LENGTH = 100;
/** Maximum number of uncommitted transactions in the text output. */
const UNCOMMITTED_LISTED = 20;

/** Reads the first digits of an id or a key. Throws CliError 2. @param what such as "a transaction's id" */
export function digitsOf(text: string, what: string): string {
  const digits = asHex(text);
  if (/^[0-9a-f]{8,64}$/.test(digits)) return digits;
  throw new CliError(EXIT.usage, `${text}: ${what} is 64 hex digits; give at least the first 8`);
}

/** Summarizes a transaction's operations in one short line. */
export function doesText({ operations, producerChange, payload, undecoded }: Content): string {
  const asked = JSON.stringify(operations) ?? describeBytes(payload, undecoded);
  const text = printable(producerChange ? `sets ${changeText(producerChange)}` : asked);
  return text.length > DOES_LENGTH ? `${text.slice(0, DOES_LENGTH)}...` : text;
}

export async function inspectTx(source: Source, digits: string, flags: InspectFlags): Promise<ExitStatus> {
  const found = await findTransaction(source, digits);
  const { id, chainId, height, index, blockId, receipt, transaction } = found;
  // The output uses the status of the block, so "included" becomes "pending".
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
      lines.push([
        "receipt",
        receipt === undefined ? "not held" : printable(withoutCiphertext(JSON.stringify(receipt))),
      ]);
    for (const line of describeOutcomes(receipt)) lines.push(["outcome", printable(line)]);
    if (transaction === undefined) return fields(lines);
    const { author = "nobody has signed it", operations, producerChange, payload, scheduledFor } = transaction;
    return fields([
      ...lines,
      scheduledFor === undefined ? ["author", author] : ["scheduled for", timeText(scheduledFor)],
      ...(found.authorName === undefined ? [] : [["name", printable(found.authorName)] as [string, string]]),
      [
        "does",
        printable(
          withoutCiphertext(
            JSON.stringify(producerChange ?? operations) ?? describeBytes(payload, transaction.undecoded),
          ),
        ),
      ],
    ]);
  });
  if (status !== "irreversible" || receipt !== undefined || height === undefined) return EXIT.ok;
  if (chainId === undefined) return incomplete(await missingReceipts(source, height));
  return incomplete(`the receipt is in chain ${chainId}, which this one continues: inspect a directory of that chain`);
}

/**
 * Finds a transaction by its id, or by the first digits of it. Throws CliError 1, which names any blocks that could not
 * be searched.
 */
export async function findTransaction(source: Source, digits: string): Promise<TransactionAnswer> {
  // The backfill can lower the first height during the search, and pruning can raise it.
  const firstBefore = await source.firstHeight();
  const [id, other] = digits.length === 64 ? [digits] : await idsBeginningWith(source, digits, showSearch);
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
  const missing = await missingHistory(source, undefined, Math.max(firstBefore, await source.firstHeight()));
  throw new CliError(
    EXIT.no,
    `there is no transaction ${digits} here${missing === undefined ? "" : `, but ${missing}`}`,
  );
}

/** Shows on a terminal how far a search is. */
export function showSearch(height: number | undefined): void {
  if (process.stderr.isTTY) process.stderr.write(`\r${height === undefined ? "" : `searches block ${height}`}\x1b[K`);
}

export async function inspectTransactions(source: Source, flags: Flags["transactions"]): Promise<ExitStatus> {
  const { author, text } = flags;
  if (text === "") throw new CliError(EXIT.usage, "--text must have at least one character");
  const wanted = {
    ...(author !== undefined && { author: digitsOf(author, "an author's key") }),
    ...(text !== undefined && { text }),
  };
  const answer = await searchRange(source, wanted, await rangeIn(source, flags, "irreversible"), showSearch);
  return showCovered(source, wanted, flags, answer, () => transactionsTable(answer.transactions));
}

/**
 * Prints search results with the range of blocks that was searched. The exit status is 1 if the node lacks some.
 * @param wanted the filter for uncommitted transactions, which are listed too, since a killed node may have confirmed
 *   them
 */
export async function showCovered(
  source: Source,
  wanted: Wanted,
  flags: RangeFlags,
  answer: Coverage,
  textOf: () => string,
): Promise<ExitStatus> {
  const uncommitted = (flags.to ?? "head") === "head" ? await uncommittedOf(source, wanted) : [];
  const listed = uncommitted.slice(0, UNCOMMITTED_LISTED);
  const newer =
    uncommitted.length === 0
      ? ""
      : `In blocks that are not irreversible here yet (${listed.length} of ${uncommitted.length}):\n${transactionsTable(listed)}\n\nIrreversible:\n`;
  const { more, missing, searched } = answer;
  const blocks = searched.from > searched.to ? "no blocks" : `irreversible blocks ${searched.from} to ${searched.to}`;
  const end =
    missing !== undefined
      ? colour("yellow", `INCOMPLETE (${blocks}): ${missing}`)
      : more
        ? `there are older transactions: raise --limit if the list has reached it, or continue with --to ${searched.from}`
        : `complete for ${blocks}`;
  showResult(flags, { ...answer, undecided: uncommitted }, () => `${newer}${textOf()}\n\n${end}`);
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
    resultText(receipt),
    doesText(contentOf(transaction)),
  ]);
  return table(["HEIGHT", "TRANSACTION", "TIME", "AUTHOR", "RESULT", "DOES"], rows);
}

function resultText(receipt: unknown): string {
  if (receipt === undefined) return "unknown";
  if (hadEffect(receipt) === false) return "no effect";
  return waitingIn(receipt).waiting === undefined ? "ok" : "waiting";
}
