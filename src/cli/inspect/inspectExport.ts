/** `cairn inspect WHERE export`: writes exactly the blocks that were asked for, or fails. */
import { once } from "node:events";
import { exportBlocks } from "../../inspect/exportChain.ts";
import { withGzip } from "../../system/gzip.ts";
import { type Sink, streamToNewFile } from "../../system/streamedFile.ts";
import { formatPercentDone, type ShowProgress, withProgress } from "../backup/progressLine.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus, throwWriteError } from "../error.ts";
import { parseHeightFlag, parseIntegerFlag } from "../input.ts";
import { printError, printJson } from "../terminal.ts";
import { exportIsolatedCode } from "../backup/replayCode.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import type { Flags } from "./commands.ts";
import { resolveTimeFlags } from "./timeFlags.ts";
import { type ExportRequest, readContiguousBlocks, resolveExportRange } from "../../inspect/source/exportRange.ts";

/** Streams blocks to standard output or a file. */
export async function inspectExport(source: ChainSource, flags: Flags["exportBlocks"]): Promise<ExitStatus> {
  const { format = "jsonl", json } = flags;
  const out = flags.out === "-" ? undefined : flags.out;
  const range = await resolveExportRange(source, await resolveExportFlags(source, flags));
  const { from, to, committed, isCut } = range;
  const next = isCut ? { from: String(to + 1) } : undefined;
  const codes = new Set<string>();
  const write = (sink: Sink, show: ShowProgress = () => undefined): Promise<number> => {
    const blocks = readContiguousBlocks(source, range, format, ({ header: { height }, nextConfiguration }) => {
      if (nextConfiguration?.code !== undefined) codes.add(nextConfiguration.code);
      show((seconds) => `exporting block ${height} of ${to}: ${formatPercentDone(height - from, to - from, seconds)}`);
    });
    return exportBlocks(blocks, format, sink);
  };
  if (out === undefined) await write(writeToStdout);
  else {
    const blocks = await withProgress((show) =>
      streamToNewFile(out, (sink) =>
        out.endsWith(".gz") ? withGzip(sink, (inner) => write(inner, show)) : write(sink, show),
      ),
    ).catch((error: unknown) => throwWriteError(out, error));
    // An earlier export cannot have the code of an upgrade that came after it.
    if (from <= 1 || codes.size > 0) await exportIsolatedCode(source, codes, out);
    if (json)
      printJson({ file: out, format, blocks, from, to: blocks === 0 ? null : to, more: isCut, ...(next && { next }) });
    else printError(`${blocks} blocks in ${out}`);
  }
  if (next !== undefined && !(json && out !== undefined))
    printError(`there are more: raise --limit, or continue with --from ${next.from}`);
  if (to > committed) printError(`blocks above ${committed} have the status pending: the chain can still drop them`);
  return EXIT.ok;
}

async function resolveExportFlags(source: ChainSource, flags: Flags["exportBlocks"]): Promise<ExportRequest> {
  const isProtobuf = flags.format === "protobuf";
  const timed = await resolveTimeFlags(source, flags, flags.to === "head" ? "head" : "irreversible");
  const asked = timed.from ?? parseHeightFlag("--from", flags.from) ?? 0;
  // A protobuf export starts at block 1, because block 0 is derived from the genesis and has no encoding.
  const from = isProtobuf ? Math.max(1, asked) : asked;
  const limit = flags.limit === undefined ? Number.POSITIVE_INFINITY : parseIntegerFlag("--limit", flags.limit, 1);
  const { to: end = "irreversible" } = flags;
  if (end === "head" && isProtobuf)
    throw new Failure(
      "invalid",
      "--to head needs --format jsonl: protobuf cannot mark blocks that are not irreversible",
    );
  const named =
    end === "head" || end === "irreversible" ? undefined : (timed.to ?? parseIntegerFlag("--to", end, asked));
  return { from, to: named ?? (end === "head" ? end : "irreversible"), limit, isProtobuf };
}

/**
 * Writes to standard output with backpressure. If the reader has closed the pipe, the error handler exits the process.
 */
async function writeToStdout(chunk: Uint8Array): Promise<void> {
  if (!process.stdout.write(chunk)) await once(process.stdout, "drain");
}
