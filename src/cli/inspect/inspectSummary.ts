/** `cairn inspect WHERE summary`: shows a chain's producers, head and stored data. */
import { differenceLines } from "../../../chain/producers/producerDifference.ts";
import type { Source, Summary } from "../../inspect/source/source.ts";
import { printable, shortId, timeText } from "../../system/shownText.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { fields } from "../terminal.ts";
import { type InspectFlags, showResult } from "./inspectFlags.ts";
import { voteRecordLine } from "./voteRecord.ts";
import { formatRanges } from "../../../chain/history/heightRanges.ts";

export async function inspectSummary(source: Source, flags: InspectFlags): Promise<ExitStatus> {
  const summary = await source.summary();
  const { sets, producers: named } = await source.producerHistory();
  // The state.db of a running or crashed node may lack the names of the last change, which the history finds in the blocks.
  const producers = summary.producers.map((each) => ({ ...each, ...named.find(({ key }) => key === each.key) }));
  const changes = sets.flatMap(({ from, changing, difference }, index) =>
    changing
      ? [{ height: from - 1, activeFrom: sets[index + 1]?.from ?? null, ...(difference && { difference }) }]
      : [],
  );
  showResult(flags, { ...summary, producers, changes }, summaryText);
  return summary.record !== null && summary.record.verdict !== "ok" ? EXIT.no : EXIT.ok;
}

function summaryText(summary: Summary): string {
  const { chainId, name, engine, application, producers, head, irreversible, branches, changes = [] } = summary;
  const { engines = [], firstHeight, firstReceiptHeight = 0, record, stateHeight, indexHeight, files = [] } = summary;
  const lines: [string, string][] = [
    ["chain", `${printable(name)} (${chainId})`],
    ["engine", `${printable(engine)}, application ${printable(application)}`],
    ["producers", producers.map((producer) => `${printable(producer.name)} ${shortId(producer.key)}`).join(", ")],
    ...engines
      .filter(({ from }) => from > 0)
      .map(({ engine: next, from }): [string, string] => ["engine changed", `${printable(next)} from block ${from}`]),
    ...changes.flatMap(({ height, activeFrom, difference }): [string, string][] => [
      [
        "set changed",
        `by block ${height}, ` +
          `${activeFrom === null ? "old and new set both vote" : `new set alone from block ${activeFrom}`}`,
      ],
      ...(difference ? differenceLines(difference) : []).map(([label, text]): [string, string] => [
        `  ${label}`,
        printable(text),
      ]),
    ]),
    ["head", `${head.height}  ${head.id}  view ${head.view}  ${timeText(head.time)}`],
    ["irreversible", `${irreversible.height}  ${irreversible.id}  ${timeText(irreversible.time)}`],
    ["branches", String(branches)],
  ];
  lines.push(["first block", String(firstHeight)]);
  if (summary.archived !== undefined) lines.push(["archived", `blocks ${formatRanges(summary.archived)}`]);
  if (firstReceiptHeight > firstHeight) lines.push(["first receipts", String(firstReceiptHeight)]);
  if (record !== null) lines.push(["vote record", voteRecordLine(record)]);
  if (stateHeight !== undefined) lines.push(["state", stateHeight === null ? "none" : `height ${stateHeight}`]);
  if (indexHeight !== undefined) lines.push(["index", indexHeight === null ? "none" : `height ${indexHeight}`]);
  for (const { name: file, bytes } of files) lines.push([file, `${bytes} bytes`]);
  return fields(lines);
}
