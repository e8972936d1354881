/** Parses the shared flags of `cairn inspect`, and writes its output. */
import { existsSync } from "node:fs";
import { stripVTControlCharacters } from "node:util";
import type { HeightRange } from "../../../chain/history/heightRanges.ts";
import type { SearchRange } from "../../inspect/source/search.ts";
import { escapeKeepingColours } from "../../system/displayText.ts";
import { describeWriteError } from "../../system/systemError.ts";
import { writeExclusive } from "../../system/atomicFile.ts";
import { Failure } from "../../system/failure.ts";
import { EXIT, type ExitStatus } from "../error.ts";
import { parseHeightFlag, parseIntegerFlag } from "../input.ts";
import { formatJson, printError, printResult } from "../terminal.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";
import type { Flags } from "./commands.ts";
import { isUrlArgument } from "./openChainSource.ts";
import { resolveTimeFlags } from "./timeFlags.ts";

/** The flags of every subcommand. */
export type InspectFlags = Flags["summary"];

export type RangeFlags = Flags["blocks"];

export type KeyFlags = Flags["proof"];

/**
 * Throws a Failure for a flag that would have no effect, or if the `--out` file exists.
 * @param executes whether the subcommand re-executes the chain
 */
export function checkFlags(where: string, flags: InspectFlags, executes: boolean): void {
  if (!isUrlArgument(where) && flags.token !== undefined)
    throw new Failure("invalid", "--token is only for a URL; a directory needs none");
  if (isUrlArgument(where) && flags.application !== undefined && !executes)
    throw new Failure("invalid", "with a URL, --application is only for verify and history --collection");
  if (flags.out !== undefined && existsSync(flags.out))
    throw new Failure("unavailable", `${flags.out} exists already; delete it, or name another file with --out`);
}

const LIMIT_DEFAULT = "20";
const LIMIT_MAX = 100_000;

/**
 * Parses `--from`, `--to` and `--limit`. Throws a Failure.
 * @param top whether the range may extend to the head block or only to the irreversible block
 * @param listsTransactions whether `--to` may be HEIGHT.INDEX, the place of a transaction in its block
 */
export async function resolveRangeFlags(
  source: ChainSource,
  flags: RangeFlags,
  top: "head" | "irreversible",
  listsTransactions = false,
): Promise<SearchRange> {
  const [, height, index] = (listsTransactions && /^(\d+)\.(\d{1,9})$/.exec(flags.to ?? "")) || [];
  if (height !== undefined)
    return { ...(await resolveRangeFlags(source, { ...flags, to: height }, top)), toIndex: Number(index) };
  const limit = parseIntegerFlag("--limit", flags.limit ?? LIMIT_DEFAULT, 1, LIMIT_MAX);
  const timed = await resolveTimeFlags(source, flags, top);
  const from = timed.from ?? parseHeightFlag("--from", flags.from);
  if (timed.to !== undefined) return { from: from && Math.min(from, timed.to + 1), to: timed.to, limit };
  const { to: given = top } = flags;
  const named = given === "head" || given === "irreversible" ? undefined : parseIntegerFlag("--to", given, from);
  const summary = await source.getSummary();
  const { height: newest } = summary[top];
  if (named !== undefined && named > newest)
    throw new Failure(
      "refused",
      `--to ${named}: the ${top === "head" ? top : "irreversible block"} is at height ${newest}`,
    );
  return { from, to: named ?? Math.min(newest, summary[given as typeof top].height), limit };
}

/** The flag with which a cut list goes on, and its value. */
export type NextPage = { readonly from: string } | { readonly to: string };

export function formatNextPage(next: NextPage): string {
  return "from" in next ? `--from ${next.from}` : `--to ${next.to}`;
}

/**
 * Tells whether a list of blocks or certificates is cut. Without `--from` it has the newest ones, so older ones follow.
 * @param listed the heights that the list covers
 * @returns the fields for JSON, and the end of the text
 */
export function describeCutList(range: SearchRange, listed: HeightRange, firstHeight: number) {
  const hasOlder = range.from === undefined && listed.from > firstHeight;
  const older = hasOlder ? { to: String(listed.from - 1) } : undefined;
  const next: NextPage | undefined = listed.to < range.to ? { from: String(listed.to + 1) } : older;
  if (next === undefined) return { fields: { more: false }, text: "" };
  const text = `\n\nthere are ${next === older ? "older ones" : "more"}: raise --limit, or continue with ${formatNextPage(next)}`;
  return { fields: { more: true, next }, text };
}

/** Prints an answer as text or JSON, or writes it to the new file of `--out`. @returns the exit status 0 */
export function outputResult<T>(
  flags: Pick<InspectFlags, "json" | "out">,
  value: T,
  textOf: (value: T) => string,
): ExitStatus {
  const { json, out } = flags;
  if (out === undefined || out === "-") return printResult(flags, value, textOf);
  const text = json ? formatJson(value) : stripVTControlCharacters(textOf(value));
  try {
    writeExclusive(out, `${escapeKeepingColours(text)}\n`);
  } catch (error) {
    throw new Failure("unavailable", describeWriteError(out, error));
  }
  printError(`wrote ${out}`);
  return EXIT.ok;
}

/** Prints why the preceding output is incomplete. @returns the exit status 1 */
export function reportIncompleteOutput(missing: string): ExitStatus {
  printError(`cairn: the answer is incomplete: ${missing}`);
  return EXIT.no;
}
