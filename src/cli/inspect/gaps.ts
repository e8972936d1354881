/** Errors of `cairn inspect` for a node that lacks a part of the chain. */
import { missingBlocks } from "../../inspect/source/gaps.ts";
import { CliError, EXIT, type ExitStatus } from "../error.ts";
import { printError } from "../terminal.ts";
import type { Source } from "../../inspect/source/source.ts";

/** The error for a block that a node has not found. The id may be that of a block which the node does not keep. */
export async function noSuchBlock(source: Source, ref: string): Promise<CliError> {
  const first = ref.length >= 8 ? await source.firstHeight() : 0;
  return new CliError(
    EXIT.no,
    `there is no block ${ref} here${first === 0 ? "" : `, but ${await missingBlocks(source, first)}`}`,
  );
}

/**
 * Prints why the preceding output is incomplete.
 * @returns the exit status 1
 */
export function incomplete(missing: string): ExitStatus {
  printError(`cairn: the answer is incomplete: ${missing}`);
  return EXIT.no;
}
