/** `cairn inspect WHERE export`: writes exactly the blocks that were asked for, or fails. */
import { once } from "node:events";
import { exportBlocks, type ExportedBlock } from "../../inspect/exportChain.ts";
import { explainMissingReceipts } from "../../inspect/source/missingHistoryMessages.ts";
import { type Sink, streamToNewFile } from "../../system/streamedFile.ts";
import { formatPercentDone, type ShowProgress, withProgress } from "../backup/progressLine.ts";
import { CliError, EXIT, type ExitStatus, throwWriteError } from "../error.ts";
import { parseHeightFlag, parseIntegerFlag } from "../input.ts";
import { printError, printJson } from "../terminal.ts";
import { exportIsolatedCode } from "../backup/replayCode.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { isPrivateGenesis } from "../../directory/genesisFile.ts";
import { describeGap } from "../../../chain/history/heightRanges.ts";
import type { Flags } from "./commands.ts";

interface ExportRange {
  readonly from: number;
  /** Height of the last block; below `from` if the range is empty. */
  readonly to: number;
  /** Height up to which the blocks must be irreversible. */
  readonly committed: number;
}

/** Streams blocks to standard output or a file, holding one block in memory at a time. */
export async function inspectExport(source: ChainSource, flags: Flags["exportBlocks"]): Promise<ExitStatus> {
  const { format = "jsonl", json } = flags;
  const out = flags.out === "-" ? undefined : flags.out;
  const range = await resolveExportRange(source, flags);
  const { from, to, committed } = range;
  const codes = new Set<string>();
  const write = (sink: Sink, show: ShowProgress = () => undefined): Promise<number> => {
    const blocks = readContiguousBlocks(source, range, async ({ lacksReceipts, read }, height) => {
      const named = read().block.nextConfiguration?.code;
      if (named !== undefined) codes.add(named);
      if (format === "jsonl" && height <= committed && lacksReceipts()) {
        const otherwise = "Or export later blocks with --from, or all blocks without receipts with --format protobuf";
        throw new CliError(
          EXIT.no,
          `the export is incomplete: ${await explainMissingReceipts(source, height)}\n${otherwise}`,
        );
      }
      show((seconds) => `exporting block ${height} of ${to}: ${formatPercentDone(height - from, to - from, seconds)}`);
    });
    return exportBlocks(blocks, format, sink);
  };
  if (out === undefined) await write(writeToStdout);
  else {
    const isPrivate = isPrivateGenesis(await source.getGenesisJson());
    const blocks = await withProgress((show) => streamToNewFile(out, (sink) => write(sink, show), { isPrivate })).catch(
      (error: unknown) => throwWriteError(out, error),
    );
    // Export the application code only if the export starts at the first block, as no other export can be imported.
    if (from <= 1) await exportIsolatedCode(source, codes, out);
    if (json) printJson({ file: out, format, blocks, from, to: blocks === 0 ? null : to });
    else printError(`${blocks} blocks in ${out}`);
  }
  if (to > committed) printError(`blocks above ${committed} have the status pending: the chain can still drop them`);
  return EXIT.ok;
}

async function resolveExportRange(source: ChainSource, flags: Flags["exportBlocks"]): Promise<ExportRange> {
  const isProtobuf = flags.format === "protobuf";
  const asked = parseHeightFlag("--from", flags.from) ?? 0;
  // A protobuf export starts at block 1, because block 0 is derived from the genesis and has no encoding.
  const from = isProtobuf ? Math.max(1, asked) : asked;
  const limit = flags.limit === undefined ? Number.POSITIVE_INFINITY : parseIntegerFlag("--limit", flags.limit, 1);
  const { to: end = "irreversible" } = flags;
  if (end === "head" && isProtobuf)
    throw new CliError(
      EXIT.usage,
      "--to head needs --format jsonl: protobuf cannot mark blocks that are not irreversible",
    );
  const named = end === "head" || end === "irreversible" ? undefined : parseIntegerFlag("--to", end, asked);
  // With a fixed `--to`, avoid reading the head, so that the export works even if the newest blocks are damaged.
  if (named !== undefined && from >= (await source.getFirstHeight()) && (await isIrreversible(source, named)))
    return { from, to: Math.min(named, from + limit - 1), committed: named };
  const { head, irreversible, firstReceiptHeight = 0 } = await source.getSummary();
  // An incremental export may start right after the head. Any greater height is a mistake.
  if (from > head.height + 1) {
    const message = `--from ${from}: the head is at height ${head.height}; the next block will be --from ${head.height + 1}`;
    throw new CliError(EXIT.usage, message);
  }
  if (named !== undefined && named > irreversible.height) {
    const why = named > head.height ? `the head is at height ${head.height}` : "that block is not irreversible yet";
    throw new CliError(EXIT.no, `--to ${named}: ${why}; --to irreversible ends with block ${irreversible.height}`);
  }
  const to = Math.min(named ?? (end === "head" ? head : irreversible).height, from + limit - 1);
  const gap = (await source.listMissingRanges()).find((each) => from <= each.to && each.from <= Math.max(1, to));
  const later = gap && (await source.describePendingBackfill());
  if (later) throw new CliError(EXIT.no, `blocks ${gap.from} to ${gap.to} are ${later}`);
  if (gap !== undefined && gap.from > 1) {
    const parts = `--to ${gap.from - 1}, and --from ${gap.to + 1}`;
    throw new CliError(EXIT.no, `${describeGap(from, gap)}. Ask another node, or export in parts: ${parts}`);
  }
  if (gap !== undefined) {
    const first = gap.to + 1;
    const why = `this node has only the blocks from ${first} on: it has pruned the others, or began with a snapshot`;
    const whole = isProtobuf ? first : Math.max(first, firstReceiptHeight);
    throw new CliError(EXIT.no, `${why}. Ask another node, or export what it has in full with --from ${whole}`);
  }
  return { from, to, committed: irreversible.height };
}

async function isIrreversible(source: ChainSource, height: number): Promise<boolean> {
  for await (const each of source.exportBlocks(height, height)) return each.isIrreversible;
  return false;
}

/** Yields the blocks of a range. Throws a CliError if a block is missing or does not extend the previous one. */
async function* readContiguousBlocks(
  source: ChainSource,
  { from, to, committed }: ExportRange,
  onBlock: (block: ExportedBlock, height: number) => Promise<void>,
): AsyncGenerator<ExportedBlock, void, undefined> {
  if (to < from) return;
  let next = from;
  let parent: string | undefined;
  for await (const each of source.exportBlocks(from, to)) {
    const read = each.read();
    const { id, header } = read.block;
    if (header.height !== next || (next <= committed && !each.isIrreversible)) break;
    if (parent !== undefined && header.parent !== parent)
      throw new CliError(
        EXIT.no,
        `the export is incomplete: block ${next} does not follow block ${next - 1}; try again`,
      );
    const block = { ...each, read: () => read };
    await onBlock(block, next);
    yield block;
    if (++next > to) return;
    parent = id;
  }
  const remedy = "cairn inspect WHERE verify looks for damage; another node may have the block";
  throw new CliError(EXIT.no, `the export is incomplete: block ${next} is missing; ${remedy}`);
}

/**
 * Writes to standard output with backpressure. If the reader has closed the pipe, the error handler exits the process.
 */
async function writeToStdout(chunk: Uint8Array): Promise<void> {
  if (!process.stdout.write(chunk)) await once(process.stdout, "drain");
}
