/**
 * Remembers that a chain's first code was packed from source files on the way, and not given as a file. Only then does
 * `propose --upgrade` pack those sources again. `found` leaves a note beside the genesis, and `join`, `init`
 * and `testnet` one in the node.
 */
import { existsSync } from "node:fs";
import { join, parse } from "node:path";
import { CODE_FOLDER } from "../../directory/codeFiles.ts";
import { writeAtomically } from "../../system/atomicFile.ts";
import { readLossyText } from "../../system/textFile.ts";
import { throwWriteError } from "../error.ts";

export function getGenesisNotePath(genesisFile: string): string {
  const { dir, name } = parse(genesisFile);
  return join(dir, `${name}.sources`);
}

export function getNodeNotePath(dir: string): string {
  return join(dir, CODE_FOLDER, "sources.txt");
}

/** @param entry the absolute path of the application's module */
export function writeSourcesNote(file: string, chainId: string, entry: string): void {
  try {
    writeAtomically(file, `${chainId}\n${entry}\n`);
  } catch (error) {
    throwWriteError(file, error);
  }
}

/** Returns the application's module, or undefined if there is no note for this chain. */
export function readSourcesNote(file: string, chainId: string): string | undefined {
  const [noted, entry] = existsSync(file) ? readLossyText(file).split(/\r?\n/) : [];
  return noted === chainId ? entry : undefined;
}
