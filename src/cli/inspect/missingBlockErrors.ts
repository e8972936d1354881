/** Error messages of `cairn inspect` for a node that lacks some blocks or receipts. */
import { explainMissingBlocks } from "../../inspect/source/missingHistoryMessages.ts";
import { CliError, EXIT, type ExitStatus } from "../error.ts";
import { printError } from "../terminal.ts";
import type { ChainSource } from "../../inspect/source/chainSource.ts";

/** Creates the "no such block" error. For a lookup by id, adds which blocks the node does not store. */
export async function createNoSuchBlockError(source: ChainSource, ref: string): Promise<CliError> {
  const first = ref.length >= 8 ? await source.getFirstHeight() : 0;
  return new CliError(
    EXIT.no,
    `there is no block ${ref} here${first === 0 ? "" : `, but ${await explainMissingBlocks(source, first)}`}`,
  );
}

/**
 * Prints why the preceding output is incomplete.
 * @returns the exit status 1
 */
export function reportIncompleteOutput(missing: string): ExitStatus {
  printError(`cairn: the answer is incomplete: ${missing}`);
  return EXIT.no;
}
