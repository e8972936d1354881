/**
 * `cairn inspect WHERE lost [ID]`: blocks of abandoned forks, why they were dropped, and what became of their
 * transactions.
 */
import type { LostBlock } from "../../api/chain.ts";
import type { LostBlockAnswer } from "../../api/history.ts";
import { outcomeText, whyLostText } from "../../client/lostBlockText.ts";
import type { Source } from "../../inspect/source/source.ts";
import { printable, shortId, timeText } from "../../system/shownText.ts";
import { CliError, EXIT, type ExitStatus } from "../error.ts";
import { colour, fields, table } from "../terminal.ts";
import { type InspectFlags, showResult } from "./inspectFlags.ts";
import { type NameOf, namesIn } from "./inspectNames.ts";
import { doesText } from "./inspectTransactions.ts";

/** Maximum number of transactions that are printed per block in the list of lost blocks. */
const LISTED = 10;

/** @param digits the beginning of a block's id; undefined: all lost blocks */
export async function inspectLost(
  source: Source,
  digits: string | undefined,
  flags: InspectFlags,
): Promise<ExitStatus> {
  if (digits !== undefined) {
    const status = await showLostBlock(source, digits, flags);
    if (status !== undefined) return status;
    throw new CliError(
      EXIT.no,
      `this node has no record of a lost block ${digits}; a node knows only the blocks that reached it`,
    );
  }
  const blocks = await lostWithOutcomes(source);
  const nameOf = namesIn(await source.producerHistory());
  return showResult(flags, { blocks }, () => lostText(blocks, nameOf));
}

/** Shows the lost block whose id begins with these digits. Returns undefined if there is none. */
export async function showLostBlock(
  source: Source,
  digits: string,
  flags: InspectFlags,
): Promise<ExitStatus | undefined> {
  const [found, other] = (await source.lostBlocks()).filter(({ id }) => id.startsWith(digits));
  if (found === undefined) return undefined;
  if (other !== undefined)
    throw new CliError(EXIT.no, `the ids of several blocks begin with ${digits}; give more digits`);
  const block = await source.lostBlock(found);
  const nameOf = namesIn(await source.producerHistory());
  return showResult(flags, { status: "lost", ...block }, () => lostBlockText(block, nameOf, Number.POSITIVE_INFINITY));
}

export async function lostWithOutcomes(source: Source): Promise<LostBlockAnswer[]> {
  const blocks: LostBlockAnswer[] = [];
  for (const block of await source.lostBlocks()) blocks.push(await source.lostBlock(block));
  return blocks;
}

export function lostText(blocks: readonly LostBlockAnswer[], nameOf: NameOf): string {
  if (blocks.length === 0) return "no block that reached this node has lost";
  return blocks.map((block) => lostBlockText(block, nameOf, LISTED)).join("\n\n");
}

function lostBlockText(block: LostBlockAnswer, nameOf: NameOf, listed: number): string {
  const { id, transactions, outcomes } = block;
  const rows = outcomes.slice(0, listed).map((each) => {
    const does = each.transaction === undefined ? "(not kept)" : doesText(each.transaction);
    return [shortId(each.id), outcomeText(each, timeText), does];
  });
  const rest = [
    rows.length < outcomes.length ? `cairn inspect WHERE lost ${shortId(id)} lists ${outcomes.length}` : "",
    outcomes.length < transactions ? `this node has kept only the first ${outcomes.length}` : "",
  ].filter((part) => part !== "");
  return [
    fields([...placeOf(block, nameOf), ["transactions", [String(transactions), ...rest].join("; ")]]),
    ...(rows.length === 0 ? [] : [table(["TRANSACTION", "OUTCOME", "DOES"], rows)]),
  ].join("\n");
}

function placeOf(block: LostBlock, nameOf: NameOf): [string, string][] {
  const { height, id, view, producer, time } = block;
  return [
    ["lost block", `${height}  ${id}`],
    ["made", `by ${nameOf(producer)} in view ${view}, ${timeText(time)}`],
    ["why", colour("yellow", printable(whyLostText(block, nameOf)))],
  ];
}
