/**
 * Lets source files stand in for a packed file, as in a replay for debugging. In the blocks of that file, they must store the
 * same fingerprints of inputs: with that file's number, or none if release 0.7.0 or an earlier one has packed it. They cannot
 * store those of release 0.8.0.
 */
import { readCodeNumber } from "./codeNumber.ts";
import type { IsolatedCode } from "./loadMachine.ts";

/** The number of each file by its hash, or `true` for a file without one. */
const replacedFiles = new Map<string | undefined, number | true | undefined>();

/** Takes note of a packed file whose blocks source files may execute. */
export function noteReplacedFile(file: Pick<IsolatedCode, "code" | "entry" | "modules">): void {
  replacedFiles.set(file.code, readCodeNumber(file) ?? true);
}

/** Takes note of the file of the genesis, for whose blocks the producer set names no code. */
export function noteFirstFile(code: string): void {
  replacedFiles.set(undefined, replacedFiles.get(code));
}

/** Gives all code of a development chain one number. `cairn dev` replays the chain after an edit, so nothing needs a check. */
export function noteDevelopmentChain(): void {
  replacedFiles.set(undefined, 1);
}

/**
 * Returns the number of the file for which code stands in, or `true` if that has none; undefined if it runs as itself.
 * @param named the hash in the producer set
 */
export function findReplacedNumber(named: string | undefined, own: string): number | true | undefined {
  const number = replacedFiles.get(named);
  return number === replacedFiles.get(own) ? undefined : number;
}
