/** Memory, CPU time and disk usage of nodes. Memory and CPU time come from /proc, and are 0 without it. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import type { NodeProcess } from "./processes.ts";

export interface Usage {
  readonly residentMegabytes: number;
  /** Largest resident memory since the start. */
  readonly mostResidentMegabytes: number;
  readonly processorSeconds: number;
  readonly diskMegabytes: number;
}

const TICKS_PER_SECOND = 100;

export function readResourceUsage({ pid, node }: NodeProcess): Usage {
  return {
    residentMegabytes: readResidentMegabytes(pid),
    mostResidentMegabytes: readResidentMegabytes(pid, "VmHWM"),
    processorSeconds: readCpuSeconds(pid),
    diskMegabytes: Math.round(
      readdirSync(node.dir).reduce((sum, name) => sum + statSync(join(node.dir, name)).size, 0) / 1e6,
    ),
  };
}

/** Resident memory of a process: at present, or with "VmHWM" the most since its start. */
export function readResidentMegabytes(pid: number | undefined, field: "VmRSS" | "VmHWM" = "VmRSS"): number {
  return Math.round(Number(new RegExp(`^${field}:\\s+(\\d+)`, "m").exec(readProcFile(pid, "status"))?.[1] ?? 0) / 1024);
}

/** CPU time of a process with all its threads, or of its children that have ended. */
export function readCpuSeconds(pid: number | undefined, whose: "own" | "endedChildren" = "own"): number {
  // Count fields after the process name, which may contain spaces: user time is the 12th, and system time the 13th.
  const first = whose === "own" ? 11 : 13;
  const times =
    readProcFile(pid, "stat")
      .split(") ")[1]
      ?.split(" ")
      .slice(first, first + 2) ?? [];
  return times.reduce((sum, ticks) => sum + Number(ticks), 0) / TICKS_PER_SECOND;
}

/** Formats the usage of several nodes as one line. */
export function formatResourceUsage(usages: readonly Usage[]): string {
  const all = (of: (usage: Usage) => number): string => usages.map(of).join(" ");
  return (
    `resident MB ${all((each) => each.residentMegabytes)}, at most ${all((each) => each.mostResidentMegabytes)}; ` +
    `on disk MB ${all((each) => each.diskMegabytes)}; CPU s ${all((each) => Math.round(each.processorSeconds))}`
  );
}

/** Reads a byte counter of /proc/PID/io. Returns undefined if the system does not provide it. */
export function readIoBytes(pid: number | undefined, counter: "wchar" | "write_bytes"): number | undefined {
  const value = new RegExp(`^${counter}: (\\d+)$`, "m").exec(readProcFile(pid, "io"))?.[1];
  return value === undefined ? undefined : Number(value);
}

function readProcFile(pid: number | undefined, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, "utf8");
  } catch {
    return "";
  }
}
