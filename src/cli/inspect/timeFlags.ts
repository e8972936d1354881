/** Turns dates and times in `--from` and `--to` into heights. */
import { findFirstBlockSince, type TimedBlocks } from "../../client/blockTimes.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { createNoSuchBlockError } from "../../inspect/source/missingHistoryMessages.ts";
import { formatUtcTime } from "../../system/displayText.ts";
import { UNIT_MS } from "../../system/duration.ts";
import { CliError, EXIT } from "../error.ts";
import { parseTime } from "../input.ts";
import { printError } from "../terminal.ts";

interface Heights {
  readonly from?: number | undefined;
  readonly to?: number | undefined;
}

/**
 * Finds the heights for those flags that are times. Both ends are included, and a date stands for its whole day in UTC.
 * If the node lacks the blocks at an end, the range includes them, so that the command reports them as missing.
 */
export async function resolveTimeFlags(
  source: ChainSource,
  flags: { readonly from?: string | undefined; readonly to?: string | undefined },
  top: "head" | "irreversible",
): Promise<Heights> {
  const first = parseTimeFlag("--from", flags.from);
  const last = parseTimeFlag("--to", flags.to);
  if (first === undefined && last === undefined) return {};
  const end = last === undefined ? undefined : last + (flags.to?.includes("T") ? 1 : UNIT_MS.d);
  if (first !== undefined && end !== undefined && end <= first)
    throw new CliError(EXIT.usage, `--to ${flags.to} is before --from ${flags.from}`);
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
  if (end === undefined) return { from };
  const to = (await findFirstBlockSince(end, blocks)).to - 1;
  if (to < 0)
    throw new CliError(EXIT.no, `--to ${flags.to}: the chain begins at ${formatUtcTime(await blocks.readTime(0))}`);
  if (newest.time + 1 < end)
    printError(`note: the blocks here end at ${formatUtcTime(newest.time)}, so more may follow before --to`);
  return { from, to };
}

/** Returns undefined for a height or a word. Text with a separator is meant as a time, and must be a valid one. */
function parseTimeFlag(flag: string, text: string | undefined): number | undefined {
  return text !== undefined && /^\d+(?:[-/:]|\.\d+\.)/.test(text) ? parseTime(flag, text) : undefined;
}
