/** Measures the compared systems in alternation, so that a change in the machine's speed affects all of them. */
import { takeTurns } from "../runner.ts";

export type Figures = Readonly<Partial<Record<string, number>>>;

export interface Sample {
  readonly system: string;
  readonly row: string;
  readonly figures: Figures;
}

export interface ComparedSystem {
  readonly name: string;
  readonly version: string;
  /** Name of the column with which this column is compared. Default: the first column. */
  readonly comparedWith?: string;
  /** Measures a new cluster, and rejects if that fails. `note` shows progress. */
  measure(report: (row: string, figures: Figures) => void, note: (text: string) => void): Promise<void>;
}

export interface Results {
  /** Number of repetitions that all systems have completed. */
  readonly turns: number;
  readonly samples: readonly Sample[];
  readonly failures: readonly string[];
}

/**
 * Measures each system (column) `repeat` times, in alternation. An abort discards the samples of the unfinished
 * repetition.
 */
export async function measureInterleaved(
  columns: readonly ComparedSystem[],
  repeat: number,
  signal?: AbortSignal,
): Promise<Results> {
  const samples: Sample[] = [];
  const failures: string[] = [];
  const began = performance.now();
  let finished = 0;
  for (const { subject: column, turn, label } of takeTurns(columns, repeat)) {
    if (column === columns[0]) finished = samples.length;
    const note = (text: string): string => {
      const line = `${label}, ${column.name}: ${text}`;
      process.stderr.write(`${Math.round((performance.now() - began) / 1_000)} s, ${line}\n`);
      return line;
    };
    try {
      await column.measure((row, figures) => samples.push({ system: column.name, row, figures }), note);
    } catch (error) {
      if (!signal?.aborted) failures.push(note((error as Error).message));
    }
    if (signal?.aborted) return { turns: turn - 1, samples: samples.slice(0, finished), failures };
  }
  return { turns: repeat, samples, failures };
}
