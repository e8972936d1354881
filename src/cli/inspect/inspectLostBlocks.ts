/**
 * `cairn inspect WHERE lost [ID]`: blocks of abandoned forks, why they were dropped, and what became of their
 * transactions.
 */
import type { LostBlock } from "../../api/chain.ts";
import type { LostBlockAnswer } from "../../api/history.ts";
import { describeLostTransaction, describeWhyBlockLost } from "../../client/lostBlockText.ts";
import { type ChainSource, createAmbiguityError } from "../../inspect/source/chainSource.ts";
import { toPrintable, shortenId, formatUtcTime } from "../../system/displayText.ts";
import { Failure } from "../../system/failure.ts";
import type { ExitStatus } from "../error.ts";
import { colourize, formatFields, formatTable } from "../terminal.ts";
import { type InspectFlags, outputResult } from "./inspectFlags.ts";
import { type ProducerNameLookup, createNameLookup } from "./producerNames.ts";
import { summarizeOperations } from "./inspectTransactions.ts";

/** Maximum number of transactions that are printed per block when listing the blocks of abandoned forks. */
const LISTED_TRANSACTIONS_MAX = 10;

/**
 * Prints one or all blocks of abandoned forks.
 * @param digits a block id prefix; undefined for all lost blocks
 */
export async function inspectLostBlocks(
  source: ChainSource,
  digits: string | undefined,
  flags: InspectFlags,
): Promise<ExitStatus> {
  if (digits !== undefined) {
    const status = await showLostBlock(source, digits, flags);
    if (status !== undefined) return status;
    throw new Failure(
      "refused",
      `this node has no record of a lost block ${digits}; a node knows only the blocks that reached it`,
    );
  }
  const blocks = await fetchLostBlocks(source);
  const nameOf = createNameLookup(await source.getProducerHistory());
  return outputResult(flags, { blocks }, () => formatLostBlocks(blocks, nameOf));
}

/** Prints the block of an abandoned fork whose id begins with these digits. Returns undefined if there is none. */
export async function showLostBlock(
  source: ChainSource,
  digits: string,
  flags: InspectFlags,
): Promise<ExitStatus | undefined> {
  const [found, other] = (await source.listLostBlocks()).filter(({ id }) => id.startsWith(digits));
  if (found === undefined) return undefined;
  if (other !== undefined) throw createAmbiguityError("blocks", digits);
  const block = await source.addLostBlockOutcomes(found);
  const nameOf = createNameLookup(await source.getProducerHistory());
  return outputResult(flags, { status: "lost", ...block }, () =>
    formatLostBlock(block, nameOf, Number.POSITIVE_INFINITY),
  );
}

export async function fetchLostBlocks(source: ChainSource): Promise<LostBlockAnswer[]> {
  const blocks: LostBlockAnswer[] = [];
  for (const block of await source.listLostBlocks()) blocks.push(await source.addLostBlockOutcomes(block));
  return blocks;
}

export function formatLostBlocks(blocks: readonly LostBlockAnswer[], nameOf: ProducerNameLookup): string {
  if (blocks.length === 0) return "no block that reached this node has lost";
  return blocks.map((block) => formatLostBlock(block, nameOf, LISTED_TRANSACTIONS_MAX)).join("\n\n");
}

function formatLostBlock(block: LostBlockAnswer, nameOf: ProducerNameLookup, listed: number): string {
  const { id, transactions, outcomes } = block;
  const rows = outcomes.slice(0, listed).map((each) => {
    const does = each.transaction === undefined ? "(not kept)" : summarizeOperations(each.transaction);
    return [shortenId(each.id), describeLostTransaction(each, formatUtcTime), does];
  });
  const rest = [
    rows.length < outcomes.length ? `cairn inspect WHERE lost ${shortenId(id)} lists ${outcomes.length}` : "",
    outcomes.length < transactions ? `this node has kept only the first ${outcomes.length}` : "",
  ].filter((part) => part !== "");
  return [
    formatFields([...listLostBlockFields(block, nameOf), ["transactions", [String(transactions), ...rest].join("; ")]]),
    ...(rows.length === 0 ? [] : [formatTable(["TRANSACTION", "OUTCOME", "DOES"], rows)]),
  ].join("\n");
}

function listLostBlockFields(block: LostBlock, nameOf: ProducerNameLookup): [string, string][] {
  const { height, id, view, producer, time } = block;
  return [
    ["lost block", `${height}  ${id}`],
    ["made", `by ${nameOf(producer)} in view ${view}, ${formatUtcTime(time)}`],
    ["why", colourize("yellow", toPrintable(describeWhyBlockLost(block, nameOf)))],
  ];
}
