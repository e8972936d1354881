/** Functions that several benchmarks use: flags, statistics and a description of the machine. */
import { availableParallelism, cpus } from "node:os";
import { type CommandUnknownOpts, InvalidArgumentError } from "@commander-js/extra-typings";
import { parseDuration, UNIT_MS } from "../../src/system/duration.ts";
import { memoryLimitBytes } from "../../src/system/processLimits.ts";

/** The flags of the command that a function declares. */
export type FlagsOf<Declare extends () => CommandUnknownOpts> = Readonly<ReturnType<ReturnType<Declare>["opts"]>>;

export function oneOf<const Word extends string>(words: readonly Word[]): (text: string) => Word {
  return (text) => {
    const word = words.find((each) => each === text);
    if (word === undefined) throw new InvalidArgumentError(`must be one of ${words.join(", ")}`);
    return word;
  };
}

/** Reads a list of words, and returns them in the order of `words`. */
export function someOf<const Word extends string>(words: readonly Word[]): (text: string) => Word[] {
  return (text) => {
    const chosen = new Set(text.split(",").map(oneOf(words)));
    return words.filter((word) => chosen.has(word));
  };
}

export function integer(min: number, max: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (!Number.isInteger(value) || value < min || value > max)
      throw new InvalidArgumentError(`must be a whole number from ${min} to ${max}`);
    return value;
  };
}

export function integers(min: number, max: number): (text: string) => number[] {
  const one = integer(min, max);
  return (text) => text.split(",").map(one);
}

/** Reads a duration such as `30s`, and returns a whole number of `unit`. A bare number has that unit. */
export function duration(unit: "s" | "ms", min: number, max = Number.POSITIVE_INFINITY): (text: string) => number {
  return (text) => {
    const value = Number.isNaN(Number(text)) ? parseDuration(text) / UNIT_MS[unit] : Number(text);
    if (Number.isInteger(value) && value >= min && value <= max) return value;
    const bounds = Number.isFinite(max) ? `from ${min}${unit} to ${max}${unit}` : `at least ${min}${unit}`;
    throw new InvalidArgumentError(
      `must be a duration such as 30s or 5m, in whole ${unit === "s" ? "seconds" : "milliseconds"}, ${bounds}`,
    );
  };
}

export function machine() {
  return {
    cores: availableParallelism(),
    model: cpus()[0]?.model,
    memoryGigabytes: Math.round(memoryLimitBytes() / 2 ** 30),
    node: process.version,
  };
}

/**
 * Reads the flags of a command.
 * @returns undefined on success. Otherwise the exit status: 0 after the help, or 2 after a wrong flag, which was
 * reported
 */
export function parse(command: CommandUnknownOpts, argv: readonly string[]): 0 | 2 | undefined {
  command.exitOverride();
  try {
    command.parse([...argv], { from: "user" });
    return undefined;
  } catch (error) {
    const { code, exitCode } = error as { code?: string; exitCode?: number };
    return code === "commander.helpDisplayed" || exitCode === 0 ? 0 : 2;
  }
}

/** Returns the value below which this share of the samples lies. NaN without samples. */
export function quantile(samples: readonly number[], share: number): number {
  const sorted = [...samples].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(share * sorted.length))] ?? Number.NaN;
}

export function medianOf<T>(samples: readonly T[], of: (sample: T) => number): number {
  return quantile(samples.map(of), 0.5);
}

export function sumOf<T>(samples: readonly T[], of: (sample: T) => number): number {
  return samples.reduce((sum, sample) => sum + of(sample), 0);
}

export function round(value: number, digits = 2): number {
  return Number(value.toFixed(digits));
}
