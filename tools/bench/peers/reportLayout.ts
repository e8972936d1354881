/** The rows and figures in the report of `cairn bench peers`. */
import { formatNumber, type Layout } from "../comparison/report.ts";
import {
  BUSY_PROCESSES,
  COLD_WRITES,
  type Figure,
  ORDERS_IN_FLIGHT,
  type RowName,
  ROWS,
  type TurnSettings,
} from "./measurements.ts";

const FIGURES_BY_ROW: Readonly<Record<RowName, readonly Figure[]>> = {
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

const UNITS: Readonly<Record<Figure, string>> = {
  p50Ms: "p50, ms",
  p99Ms: "p99, ms",
  writesPerSecond: "writes/s",
  serversUs: "CPU of all servers, µs a write",
  clientUs: "CPU of the client, µs a write",
  residentMegabytes: "memory of the largest server, MB",
  seconds: "s",
};

export function makeReportLayout({ warmUp, entries }: Pick<TurnSettings, "warmUp" | "entries">): Layout {
  const titles: Record<RowName, string> = {
    cold: `1 in flight, the first ${COLD_WRITES} writes`,
    warm: `1 in flight, after ${warmUp === undefined ? "the warm-up" : `${formatNumber(warmUp)} writes`}`,
    busy: `1 in flight, beside ${BUSY_PROCESSES} busy processes`,
    64: "64 in flight",
    1024: "1,024 in flight",
    "catch-up": `a server starts and catches up with ${formatNumber(entries)} entries`,
    failover: "first write after kill -9 of the leader",
    orders: `signed orders, ${ORDERS_IN_FLIGHT} in flight`,
    isolated: `signed orders of isolated code, ${ORDERS_IN_FLIGHT} in flight`,
    consortium: `signed orders of a consortium, ${ORDERS_IN_FLIGHT} in flight`,
  };
  return { rows: ROWS.map((row) => ({ row, title: titles[row], figures: FIGURES_BY_ROW[row] })), units: UNITS };
}
