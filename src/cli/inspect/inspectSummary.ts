/** `cairn inspect WHERE summary`: shows a chain's producers, head and stored data. */
import { formatDifferenceLines } from "../../../chain/producers/producerDifference.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import { toPrintable, shortenId, formatUtcTime } from "../../system/displayText.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { formatFields } from "../terminal.ts";
import { type InspectFlags, outputResult } from "./inspectFlags.ts";
import { formatVoteRecordLine } from "./voteRecord.ts";
import { formatRanges } from "../../../chain/history/heightRanges.ts";
import { summarizeChain } from "../../inspect/source/consensusRecords.ts";

export async function inspectSummary(source: ChainSource, flags: InspectFlags): Promise<ExitStatus> {
  const summary = await summarizeChain(source);
  outputResult(flags, summary, formatSummary);
  return summary.record !== null && summary.record.verdict !== "ok" ? EXIT.no : EXIT.ok;
}

function formatSummary(summary: Awaited<ReturnType<typeof summarizeChain>>): string {
  const { chainId, name, engine, application, producers, head, irreversible, branches, changes } = summary;
  const { engines = [], firstHeight, firstReceiptHeight = 0, record, stateHeight, indexHeight, files = [] } = summary;
  const lines: [string, string][] = [
    ["chain", `${toPrintable(name)} (${chainId})`],
    ["engine", `${toPrintable(engine)}, application ${toPrintable(application)}`],
    ["producers", producers.map((producer) => `${toPrintable(producer.name)} ${shortenId(producer.key)}`).join(", ")],
    ...engines
      .filter(({ from }) => from > 0)
      .map(({ engine: next, from }): [string, string] => ["engine changed", `${toPrintable(next)} from block ${from}`]),
    ...changes.flatMap(({ height, activeFrom, difference }): [string, string][] => [
      [
        "set changed",
        `by block ${height}, ` +
          `${activeFrom === null ? "old and new set both vote" : `new set alone from block ${activeFrom}`}`,
      ],
      ...(difference ? formatDifferenceLines(difference) : []).map(([label, text]): [string, string] => [
        `  ${label}`,
        toPrintable(text),
      ]),
    ]),
    ["head", `${head.height}  ${head.id}  view ${head.view}  ${formatUtcTime(head.time)}`],
    ["irreversible", `${irreversible.height}  ${irreversible.id}  ${formatUtcTime(irreversible.time)}`],
    ["branches", String(branches)],
  ];
  lines.push(["first block", String(firstHeight)]);
  if (summary.archived !== undefined) lines.push(["archived", `blocks ${formatRanges(summary.archived)}`]);
  if (firstReceiptHeight > firstHeight) lines.push(["first receipts", String(firstReceiptHeight)]);
  if (record !== null) lines.push(["vote record", formatVoteRecordLine(record)]);
  if (stateHeight !== undefined) lines.push(["state", stateHeight === null ? "none" : `height ${stateHeight}`]);
  if (indexHeight !== undefined) lines.push(["index", indexHeight === null ? "none" : `height ${indexHeight}`]);
  for (const { name: file, bytes } of files) lines.push([file, `${bytes} bytes`]);
  return formatFields(lines);
}
