/** The flags that benchmarks share, and the parsers of flag values. */
import { type CommandUnknownOpts, InvalidArgumentError, Option } from "@commander-js/extra-typings";
import { ENGINE_NAMES } from "../../chain/genesis.ts";
import { parseDuration, UNIT_MS } from "../../src/system/duration.ts";

/** Type of the parsed flags of the command that `Declare` returns. */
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

/** Flags for `Command.addOption`. The argument `initial` is the default value. */
export const flag = {
  engine: () =>
    new Option("--engine <name>", "engine: raft, vsr or bft").argParser(oneOf(ENGINE_NAMES)).default("raft" as const),
  basePort: (initial = 27_600) =>
    new Option("--base-port <port>", "first port that the servers use")
      .argParser(integer(1024, 65_000))
      .default(initial),
  seconds: (initial: number, about = "time of each measurement") =>
    new Option("--seconds <duration>", `${about}; a bare number is seconds`)
      .argParser(duration("s", 1))
      .default(initial),
};
