/** Medians and ratios of the comparison, as data and as a table. */
import { quantile } from "../common.ts";
import {
  BUSY_PROCESSES,
  COLD_WRITES,
  type Figures,
  ORDERS_IN_FLIGHT,
  type RowName,
  type TurnSettings,
} from "./measurements.ts";

export interface Sample {
  readonly system: string;
  readonly row: RowName;
  readonly figures: Figures;
}

/** Names of two systems. The figure of the first is divided by the figure of the second. */
export type Ratio = readonly [string, string];

export interface Line {
  readonly row: RowName;
  readonly figure: keyof Figures;
  /** Medians by system. A system without a measurement is left out. */
  readonly medians: Readonly<Record<string, number>>;
  /** The figure of each turn, by system. */
  readonly turns: Readonly<Record<string, readonly number[]>>;
  /** Ratios of the medians, by names such as "cairn / etcd". */
  readonly ratios: Readonly<Record<string, number>>;
}

const SHOWN: Readonly<Record<RowName, readonly (keyof Figures)[]>> = {
  cold: ["p50Ms", "serversUs", "clientUs"],
  warm: ["p50Ms", "p99Ms", "serversUs", "clientUs"],
  busy: ["p50Ms"],
  64: ["writesPerSecond", "p99Ms", "serversUs", "clientUs"],
  1024: ["writesPerSecond", "p99Ms", "serversUs", "clientUs", "residentMegabytes"],
  "catch-up": ["seconds"],
  failover: ["seconds"],
  orders: ["writesPerSecond", "serversUs", "clientUs"],
  isolated: ["writesPerSecond", "serversUs", "residentMegabytes"],
  consortium: ["writesPerSecond", "p99Ms", "serversUs", "residentMegabytes"],
};

const UNITS: Readonly<Record<keyof Figures, string>> = {
  p50Ms: "p50, ms",
  p99Ms: "p99, ms",
  writesPerSecond: "writes/s",
  serversUs: "CPU of all servers, µs a write",
  clientUs: "CPU of the client, µs a write",
  residentMegabytes: "memory of the largest server, MB",
  seconds: "s",
};

export function linesOf(rows: readonly RowName[], samples: readonly Sample[], ratios: readonly Ratio[]): Line[] {
  const lineOf = (row: RowName, figure: keyof Figures): Line => {
    const turns: Record<string, number[]> = {};
    for (const { system, figures } of samples.filter((sample) => sample.row === row))
      (turns[system] ??= []).push(significant(figures[figure] ?? Number.NaN));
    const medians = Object.fromEntries(Object.entries(turns).map(([system, all]) => [system, quantile(all, 0.5)]));
    const quotients = ratios
      .map((ratio) => [nameOf(ratio), significant(Number(medians[ratio[0]]) / Number(medians[ratio[1]]))] as const)
      .filter(([, quotient]) => Number.isFinite(quotient));
    return { row, figure, medians, turns, ratios: Object.fromEntries(quotients) };
  };
  return rows
    .filter((row) => samples.some((sample) => sample.row === row))
    .flatMap((row) => SHOWN[row].map((figure) => lineOf(row, figure)));
}

export function tableOf(
  lines: readonly Line[],
  systems: readonly string[],
  ratios: readonly Ratio[],
  settings: Pick<TurnSettings, "warmUp" | "entries">,
): string {
  const ratioNames = ratios.map(nameOf);
  const body = lines.map(({ row, figure, medians, ratios: quotients }, index) => [
    lines[index - 1]?.row === row ? "" : titleOf(row, settings),
    UNITS[figure],
    ...systems.map((system) => textOf(medians[system])),
    ...ratioNames.map((name) => quotients[name]?.toFixed(2) ?? ""),
  ]);
  const headings = [...systems, ...ratioNames];
  const [head, ...rest] = [["", "", ...headings], ...body].map((cells) => `| ${cells.join(" | ")} |`);
  return [head, `|---|---|${"--:|".repeat(headings.length)}`, ...rest].join("\n");
}

function titleOf(row: RowName, { warmUp, entries }: Pick<TurnSettings, "warmUp" | "entries">): string {
  const titles: Record<RowName, string> = {
    cold: `1 in flight, the first ${COLD_WRITES} writes`,
    warm: `1 in flight, after ${textOf(warmUp)} writes`,
    busy: `1 in flight, beside ${BUSY_PROCESSES} busy processes`,
    64: "64 in flight",
    1024: "1,024 in flight",
    "catch-up": `a server starts and catches up with ${textOf(entries)} entries`,
    failover: "first write after kill -9 of the leader",
    orders: `signed orders, ${ORDERS_IN_FLIGHT} in flight`,
    isolated: `signed orders of isolated code, ${ORDERS_IN_FLIGHT} in flight`,
    consortium: `signed orders of a consortium, ${ORDERS_IN_FLIGHT} in flight`,
  };
  return titles[row];
}

function nameOf(ratio: Ratio): string {
  return ratio.join(" / ");
}

/** Rounds to three digits: further digits differ from run to run. */
function significant(value: number): number {
  return Number(value.toPrecision(3));
}

function textOf(value: number | undefined): string {
  return value?.toLocaleString("en-US") ?? "";
}
