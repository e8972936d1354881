/** Common harness of the benchmarks: parses the flags, repeats the measurements, and prints the report. */
import { availableParallelism, cpus } from "node:os";
import { CommanderError, type CommandUnknownOpts } from "@commander-js/extra-typings";
import { USAGE_HINT } from "../../src/system/displayText.ts";
import { makeScratchDir, removeScratchDir } from "../../src/inspect/scratchDirs.ts";
import { getMemoryLimitBytes } from "../../src/system/memoryLimits.ts";
import { logProgress } from "../script.ts";
import type { FlagsOf } from "./flags.ts";

export interface Report {
  readonly lines: readonly string[];
  /** The fields that `--json` prints after `machine`. */
  readonly json?: object;
  /** Whether the JSON is printed on one line. */
  readonly isCompact?: boolean;
  /** The exit status. Default: 0. */
  readonly status?: number;
}

/** Returns a function that runs the benchmark with a command line, and resolves with the exit status. */
export function defineBenchmark<Declare extends () => CommandUnknownOpts>(
  makeCommand: Declare,
  measure: (flags: FlagsOf<Declare>) => Report | Promise<Report>,
): (argv: readonly string[]) => Promise<number> {
  return async (argv) => {
    const command = makeCommand().exitOverride().showHelpAfterError(USAGE_HINT);
    try {
      command.parse(argv, { from: "user" });
    } catch (error) {
      if (!(error instanceof CommanderError)) throw error;
      return error.exitCode === 0 ? 0 : 2;
    }
    const machine = {
      cores: availableParallelism(),
      model: cpus()[0]?.model,
      memoryGigabytes: Math.round(getMemoryLimitBytes() / 2 ** 30),
      node: process.version,
    };
    const isJson = command.opts()["json"] === true;
    if (!isJson) process.stdout.write(`machine: ${JSON.stringify(machine)}\n`);
    const { lines, json, isCompact, status = 0 } = await measure(command.opts() as FlagsOf<Declare>);
    for (const line of isJson ? [JSON.stringify({ machine, ...json }, null, isCompact ? 0 : 2)] : lines)
      process.stdout.write(`${line}\n`);
    return status;
  };
}

/** Yields each subject `repeat` times. The subjects alternate, so that a slow period of the machine affects them all. */
export function* takeTurns<Subject>(subjects: readonly Subject[], repeat: number) {
  for (let turn = 1; turn <= repeat; turn++)
    for (const subject of subjects) yield { subject, turn, label: `turn ${turn} of ${repeat}` };
}

/** Measures the subjects in turns, and returns the runs of each. */
export async function repeatInterleaved<Subject, Run>(
  subjects: readonly Subject[],
  repeat: number,
  describe: (subject: Subject) => string,
  measure: (subject: Subject, earlier: ReadonlyMap<Subject, readonly Run[]>) => Promise<Run>,
): Promise<Map<Subject, Run[]>> {
  const all = new Map<Subject, Run[]>(subjects.map((subject) => [subject, []]));
  for (const { subject, label } of takeTurns([...all.keys()], repeat)) {
    logProgress(`${label}: ${describe(subject)}`);
    all.get(subject)?.push(await measure(subject, all));
  }
  return all;
}

/** Runs `work` with a temporary directory, and then removes the directory. */
export async function withScratchDir<T>(work: (dir: string) => T | Promise<T>): Promise<T> {
  const dir = makeScratchDir("cairn-bench-");
  try {
    return await work(dir);
  } finally {
    removeScratchDir(dir);
  }
}

type Cell = string | number | undefined;

/** Formats a Markdown table, preceded by an empty line. Right-aligns columns in which no cell begins with a letter. */
export function formatMarkdownTable(headings: readonly string[], rows: readonly (readonly Cell[])[]): string {
  const [head, ...body] = [headings, ...rows].map((cells) => `| ${cells.join(" | ")} |`);
  const rule = headings.map((_, at) => (rows.some((cells) => /^[a-z]/i.test(`${cells[at] ?? ""}`)) ? "---|" : "--:|"));
  return ["", head, `|${rule.join("")}`, ...body].join("\n");
}

/** Formats a Markdown table. `columns` maps each heading to the function that computes a row's cell. */
export function formatRowsAsMarkdown<Row>(rows: readonly Row[], columns: Record<string, (row: Row) => Cell>): string {
  const cells = rows.map((row) => Object.values(columns).map((toCell) => toCell(row)));
  return formatMarkdownTable(Object.keys(columns), cells);
}
