/**
 * Implements `cairn inspect WHERE tx ID` and `transactions`, and the output of search results that `history` shares.
 */
import type { TransactionAnswer } from "../../api/transactions.ts";
import { describeProducerChange } from "../../application/producerChangeJson.ts";
import { describeBytes } from "../../application/displayJson.ts";
import {
  describeApprovalOutcomes,
  describeFailedApprovals,
  formatRequestState,
  listRequestIds,
  requestStepsOf,
} from "../../application/approvalRequestSteps.ts";
import { describeRequestCall } from "../../application/requestCallText.ts";
import { listOpenRequestIds, type RequestStates } from "../../inspect/source/requestStates.ts";
import { explainMissingReceipts } from "../../inspect/source/missingHistoryMessages.ts";
import {
  type Coverage,
  type FoundTransaction,
  searchBlockRange,
  searchUncommittedBlocks,
  type SearchFilter,
  findTransaction,
} from "../../inspect/source/search.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { normalizeHex, toPrintable, shortenId, formatUtcTime, elideCiphertext } from "../../system/displayText.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { colourize, formatFields, formatTable } from "../terminal.ts";
import type { Flags } from "./commands.ts";
import {
  reportIncompleteOutput,
  type InspectFlags,
  type RangeFlags,
  resolveRangeFlags,
  outputResult,
} from "./inspectFlags.ts";
import { isSuccessReceipt } from "../../client/receiptJson.ts";

type DecodedTransaction = NonNullable<TransactionAnswer["transaction"]>;
const SUMMARY_MAX_LENGTH = 100;
/** Maximum number of uncommitted transactions in the text output. */
const UNCOMMITTED_LISTED_MAX = 20;

/**
 * Parses a hex prefix of an id or a key. Throws a usage error.
 * @param what label for the error message, such as "a transaction's id"
 */
export function parseHexPrefix(text: string, what: string): string {
  const digits = normalizeHex(text);
  if (/^[0-9a-f]{8,64}$/.test(digits)) return digits;
  throw new Failure("invalid", `${text}: ${what} is 64 hex digits; give at least the first 8`);
}

/** Summarizes a transaction's operations in one short line. */
export function summarizeOperations({ operations, producerChange, payload, undecoded }: DecodedTransaction): string {
  const asked = describeRequestCall(operations?.[0]) ?? JSON.stringify(operations) ?? describeBytes(payload, undecoded);
  const text = toPrintable(producerChange ? `sets ${describeProducerChange(producerChange)}` : asked);
  return text.length > SUMMARY_MAX_LENGTH ? `${text.slice(0, SUMMARY_MAX_LENGTH)}...` : text;
}

export async function inspectTx(source: ChainSource, digits: string, flags: InspectFlags): Promise<ExitStatus> {
  const found = await findTransaction(source, digits, showSearchProgress);
  const { id, chainId, height, index, blockId, receipt, transaction } = found;
  // Show the status of the transaction's block, so "included" (not yet irreversible) becomes "pending".
  const status = found.status === "included" ? "pending" : found.status;
  const requests = await source.findRequestStates(listOpenRequestIds(found));
  outputResult(flags, { ...found, status, ...toRequestsField(requests) }, () => {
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
        receipt === undefined ? "not held" : toPrintable(elideCiphertext(JSON.stringify(receipt))),
      ]);
    for (const line of describeApprovalOutcomes(receipt, (request) => requests[request]))
      lines.push(["outcome", toPrintable(line)]);
    for (const [request, state] of Object.entries(requests))
      lines.push(["request", toPrintable(`${request}: ${formatRequestState(state)}`)]);
    if (transaction === undefined) return formatFields(lines);
    const { author = "nobody has signed it", operations, producerChange, payload, scheduledFor } = transaction;
    return formatFields([
      ...lines,
      scheduledFor === undefined ? ["author", author] : ["scheduled for", formatUtcTime(scheduledFor)],
      ...(found.authorName === undefined ? [] : [["name", toPrintable(found.authorName)] as [string, string]]),
      [
        "does",
        toPrintable(
          elideCiphertext(
            JSON.stringify(producerChange ?? operations) ?? describeBytes(payload, transaction.undecoded),
          ),
        ),
      ],
    ]);
  });
  if (status !== "irreversible" || receipt !== undefined || height === undefined) return EXIT.ok;
  if (chainId === undefined) return reportIncompleteOutput(await explainMissingReceipts(source, height));
  return reportIncompleteOutput(
    `the receipt is in chain ${chainId}, which this one continues: inspect a directory of that chain`,
  );
}

function toRequestsField(requests: RequestStates): { readonly requests?: RequestStates } {
  return Object.keys(requests).length === 0 ? {} : { requests };
}

/** Shows the height that a search has reached, if standard error is a terminal. */
export function showSearchProgress(height: number | undefined): void {
  if (process.stderr.isTTY) process.stderr.write(`\r${height === undefined ? "" : `searches block ${height}`}\x1b[K`);
}

export async function inspectTransactions(source: ChainSource, flags: Flags["transactions"]): Promise<ExitStatus> {
  const { author, text } = flags;
  if (text === "") throw new Failure("invalid", "--text must have at least one character");
  const wanted = {
    ...(author !== undefined && { author: parseHexPrefix(author, "an author's key") }),
    ...(text !== undefined && { text }),
  };
  const answer = await searchBlockRange(
    source,
    wanted,
    await resolveRangeFlags(source, flags, "irreversible", true),
    showSearchProgress,
  );
  return printSearchResults(source, wanted, flags, answer, (requests) =>
    formatTransactionTable(answer.transactions, requests),
  );
}

/**
 * Prints search results and the searched block range. Returns exit status 1 if the node lacks part of the range.
 * @param wanted filter for uncommitted transactions, which are also listed because a node may have confirmed them
 * before crashing
 */
export async function printSearchResults(
  source: ChainSource,
  wanted: SearchFilter,
  flags: RangeFlags,
  answer: Coverage & { readonly transactions?: readonly FoundTransaction[] },
  textOf: (requests: RequestStates) => string,
): Promise<ExitStatus> {
  const uncommitted = (flags.to ?? "head") === "head" ? await searchUncommittedBlocks(source, wanted) : [];
  const listed = uncommitted.slice(0, UNCOMMITTED_LISTED_MAX);
  const requests = await source.findRequestStates(
    [...listed, ...(answer.transactions ?? [])].flatMap(listOpenRequestIds),
  );
  const newer =
    uncommitted.length === 0
      ? ""
      : `In blocks that are not irreversible here yet (${listed.length} of ${uncommitted.length}):\n${formatTransactionTable(listed, requests)}\n\nIrreversible:\n`;
  const { next, missing, searched } = answer;
  const blocks = searched.from > searched.to ? "no blocks" : `irreversible blocks ${searched.from} to ${searched.to}`;
  const end =
    missing !== undefined
      ? colourize("yellow", `INCOMPLETE (${blocks}): ${missing}`)
      : next !== undefined
        ? `there are older transactions: raise --limit if the list has reached it, or continue with --to ${next.to}`
        : `complete for ${blocks}`;
  outputResult(
    flags,
    { ...answer, undecided: uncommitted, ...toRequestsField(requests) },
    () => `${newer}${textOf(requests)}\n\n${end}`,
  );
  if (missing === undefined) return EXIT.ok;
  return flags.json || flags.out !== undefined ? reportIncompleteOutput(missing) : EXIT.no;
}

/**
 * Formats transactions as a table.
 * @param contentOf filters each transaction down to the relevant operations
 */
export function formatTransactionTable(
  transactions: readonly FoundTransaction[],
  requests: RequestStates,
  contentOf = (content: DecodedTransaction): DecodedTransaction => content,
): string {
  if (transactions.length === 0) return "none found";
  const rows = transactions.map(({ id, height, time, receipt, transaction, authorName }) => [
    String(height),
    shortenId(id),
    formatUtcTime(time),
    authorName === undefined ? shortenId(transaction.author ?? "-") : toPrintable(authorName),
    toPrintable(formatResult(receipt, transaction, requests)),
    summarizeOperations(contentOf(transaction)),
  ]);
  return formatTable(["HEIGHT", "TRANSACTION", "TIME", "AUTHOR", "RESULT", "DOES"], rows);
}

/** Says what a transaction has done, and what has become of its requests: "requested; now expired (UPGRADED)". */
function formatResult(receipt: unknown, { operations }: DecodedTransaction, requests: RequestStates): string {
  if (receipt === undefined) return "unknown";
  const steps = requestStepsOf(receipt);
  const states = listRequestIds(receipt, operations).flatMap((request) => {
    const own = steps.find((step) => step.request === request && step.status !== "waiting");
    const state = own ?? requests[request];
    return state === undefined || own?.status === "executed" ? [] : formatRequestState(state);
  });
  const [first, ...others] = new Set(states);
  const now = first === undefined ? "" : `${first}${others.length === 0 ? "" : ", ..."}`;
  if (steps.some(({ status }) => status === "waiting"))
    return now === "waiting" ? now : `requested${now && `; now ${now}`}`;
  const failed = describeFailedApprovals(receipt).length;
  const executed = steps.filter(({ status }) => status === "executed").length;
  if (failed > 0 && executed > 0) return `${executed} executed, ${failed} not counted`;
  const verdict = isSuccessReceipt(receipt) === false ? "no effect" : failed > 0 ? "not counted" : "ok";
  return `${verdict}${now && `; request ${now}`}`;
}
