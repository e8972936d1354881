/** Turns dates and times in `--from` and `--to` into heights. */
import { findFirstBlockSince, type TimedBlocks } from "../../client/blockTimes.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { createNoSuchBlockError } from "../../inspect/source/missingHistoryMessages.ts";
import { formatUtcTime } from "../../system/displayText.ts";
import { UNIT_MS } from "../../system/duration.ts";
import { parseIsoTime, type TimeSpan } from "../../system/isoTime.ts";
import { Failure } from "../../system/failure.ts";
import { parseTimeSpan } from "../input.ts";
import { printError } from "../terminal.ts";

interface Heights {
  readonly from?: number | undefined;
  readonly to?: number | undefined;
}

/**
 * Finds the heights for those flags that are times. A period that ends with a date or with 23:59:59 includes that day
 * or second. Any other time is a moment, because the next period may begin with it. If the node lacks the blocks at an
 * end, the range includes them, so that the command reports them as missing.
 */
export async function resolveTimeFlags(
  source: ChainSource,
  flags: { readonly from?: string | undefined; readonly to?: string | undefined },
  top: "head" | "irreversible",
): Promise<Heights> {
  const since = parseTimeFlag("--from", flags.from);
  const until = parseTimeFlag("--to", flags.to);
  const [first, end] = [since?.from, until && (countsWhole(until, since) ? until.end : until.at + 1)];
  for (const name of ["from", "to"] as const) await warnOfTimeAsNumber(source, `--${name}`, flags[name]);
  if (first === undefined && end === undefined) return {};
  if (since !== undefined && end !== undefined && end <= since.at)
    throw new Failure("invalid", `--to ${flags.to} is before --from ${flags.from}`);
  const newest = (await source.getSummary())[top];
  const blocks: TimedBlocks = {
    newestHeight: newest.height,
    gaps: await source.listMissingRanges(),
    async readTime(height) {
      for await (const { header } of source.listBlocks(height, 1)) return header.time;
      throw await createNoSuchBlockError(source, String(height));
    },
  };
  const from = first === undefined ? undefined : (await findFirstBlockSince(first, blocks)).from;
  if (until === undefined || end === undefined) return { from };
  const to = (await findFirstBlockSince(end, blocks)).to - 1;
  if (to < 0)
    throw new Failure("refused", `--to ${flags.to}: the chain begins at ${formatUtcTime(await blocks.readTime(0))}`);
  if (newest.time + 1 < end)
    printError(`note: the blocks here end at ${formatUtcTime(newest.time)}, so more may follow before --to`);
  const mayMeanUnit = end < until.end && (until.isLast || until.at % UNIT_MS.m !== 0);
  if (mayMeanUnit && (await findFirstBlockSince(until.end, blocks)).from > to + 1)
    printError(`note: more blocks follow within ${flags.to}; for those, write --to ${formatUtcTime(until.end - 1)}`);
  return { from, to };
}

/**
 * A script that begins each period with the end of its last one can meet 23:59 or 23:59:59 too. Its period then begins
 * with an odd minute, or with a 59th second.
 */
function countsWhole({ at, end, endsDay }: TimeSpan, since: TimeSpan | undefined): boolean {
  if (end - at === UNIT_MS.d) return true;
  const begin = since?.at ?? 0;
  // Time zones differ by quarters of an hour.
  return (
    endsDay === true && (end - at === UNIT_MS.m ? begin % (UNIT_MS.h / 4) === 0 : begin % UNIT_MS.m < 59 * UNIT_MS.s)
  );
}

/** Returns undefined for a height, a transaction's place, or the name of a block. */
function parseTimeFlag(flag: string, text: string | undefined): TimeSpan | undefined {
  if (text === undefined || /^-?\d+(?:\.\d+)?$/.test(text)) return undefined;
  if (flag !== "--to") return parseTimeSpan(flag, text, "a time, a date or a height, such as");
  if (text === "head" || text === "irreversible") return undefined;
  return parseTimeSpan(flag, text, "a time, a date, a height, head or irreversible, such as");
}

/** A number is a height. Says how to write it as a time, if it looks like one and the chain is not that long. */
async function warnOfTimeAsNumber(source: ChainSource, flag: string, text: string | undefined): Promise<void> {
  const time = text && readNumberAsTime(text, flag === "--to");
  if (time === undefined || time === "") return;
  const { height } = (await source.getSummary()).head;
  if (Number(text) > height + 1)
    printError(`note: ${flag} ${text} is a height, and the head is at ${height}; for a time, write ${flag} ${time}`);
}

/** Rewrites a year, a date without hyphens, or a Unix time in seconds or milliseconds. */
function readNumberAsTime(text: string, isEnd: boolean): string | undefined {
  if (/^(?:\d{10}|\d{13})$/.test(text)) return formatUtcTime(Number(text.padEnd(13, isEnd ? "9" : "0")));
  const [, year, month = isEnd ? "12" : "01", day = isEnd ? "31" : "01"] =
    /^(20\d\d)(?:(\d\d)(\d\d))?$/.exec(text) ?? [];
  const date = `${year}-${month}-${day}`;
  return parseIsoTime(date) && date;
}
