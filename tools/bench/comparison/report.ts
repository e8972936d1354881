/** Medians and ratios of a comparison, as data and as a table. */
import { quantile } from "../statistics.ts";
import { formatMarkdownTable, type Report } from "../runner.ts";
import type { ComparedSystem, Results, Sample } from "./interleavedRuns.ts";

export interface Layout {
  readonly rows: readonly { readonly row: string; readonly title: string; readonly figures: readonly string[] }[];
  /** The label of each figure. */
  readonly units: Readonly<Record<string, string>>;
  /** Whether the table shows the minimum and maximum next to each median. */
  readonly showsRanges?: boolean;
}

/** Names of two systems. The figure of the first is divided by the figure of the second. */
type Ratio = readonly [string, string];

interface Line {
  readonly row: string;
  readonly figure: string;
  /** Medians by system. A system without a measurement is left out. */
  readonly medians: Readonly<Record<string, number>>;
  /** The measured value of each repetition, by system. */
  readonly turns: Readonly<Record<string, readonly number[]>>;
  /** Ratios of the medians, by names such as "cairn / etcd". */
  readonly ratios: Readonly<Record<string, number>>;
}

/** @param more additional fields for the JSON report */
export function makeReport(
  columns: readonly ComparedSystem[],
  { turns, samples, failures }: Results,
  layout: Layout,
  settings: { readonly repeat: number },
  more: object = {},
): Report {
  const names = columns.map(({ name }) => name);
  const ratios = columns.slice(1).map(({ name, comparedWith }): Ratio => [comparedWith ?? `${names[0]}`, name]);
  const lines = computeMediansAndRatios(layout, samples, ratios);
  const versions = Object.fromEntries(columns.map(({ name, version }) => [name, version]));
  const partial = turns < settings.repeat || failures.length > 0;
  const text = [
    `versions: ${JSON.stringify(versions)}`,
    `turns: ${turns}${partial ? ` of ${settings.repeat}; the result is partial` : ""}`,
    formatTable(layout, lines, names, ratios),
    ...failures.map((failure) => `\nfailed: ${failure}`),
  ];
  return { json: { settings, versions, ...more, turns, partial, failures, lines }, lines: text };
}

export function computeMediansAndRatios(
  { rows }: Layout,
  samples: readonly Sample[],
  ratios: readonly Ratio[],
): Line[] {
  const makeLine = (row: string, figure: string): Line => {
    const turns: Record<string, number[]> = {};
    for (const { system, figures } of samples.filter((sample) => sample.row === row))
      (turns[system] ??= []).push(roundSignificant(figures[figure] ?? Number.NaN));
    const medians = Object.fromEntries(Object.entries(turns).map(([system, all]) => [system, quantile(all, 0.5)]));
    const quotients = ratios
      .map(
        (ratio) =>
          [formatRatioName(ratio), roundSignificant(Number(medians[ratio[0]]) / Number(medians[ratio[1]]))] as const,
      )
      .filter(([, quotient]) => Number.isFinite(quotient));
    return { row, figure, medians, turns, ratios: Object.fromEntries(quotients) };
  };
  return rows
    .filter(({ row }) => samples.some((sample) => sample.row === row))
    .flatMap(({ row, figures }) => figures.map((figure) => makeLine(row, figure)));
}

export function formatTable(
  { rows, units, showsRanges }: Layout,
  lines: readonly Line[],
  systems: readonly string[],
  ratios: readonly Ratio[],
): string {
  const ratioNames = ratios.map(formatRatioName);
  const body = lines.map(({ row, figure, medians, turns, ratios }, index) => [
    lines[index - 1]?.row === row ? "" : rows.find((each) => each.row === row)?.title,
    units[figure],
    ...systems.map((system) => formatNumber(medians[system]) + (showsRanges ? formatRange(turns[system]) : "")),
    ...ratioNames.map((name) => ratios[name]?.toFixed(2) ?? ""),
  ]);
  return formatMarkdownTable(["", "", ...systems, ...ratioNames], body);
}

function formatRatioName(ratio: Ratio): string {
  return ratio.join(" / ");
}

/** Rounds to three digits: further digits differ from run to run. */
function roundSignificant(value: number): number {
  return Number(value.toPrecision(3));
}

function formatRange(values: readonly number[] = []): string {
  const [least, most] = [Math.min(...values), Math.max(...values)];
  return least < most ? ` (${formatNumber(least)} to ${formatNumber(most)})` : "";
}

export function formatNumber(value: number | undefined): string {
  return value?.toLocaleString("en-US") ?? "";
}
