/** Built commands in the test's own process, for callers that give several at once, such as `Consortium.bootstrap`. */
import { runBuilt } from "../fixtures/builtPackage.ts";

let last: Promise<unknown> = Promise.resolve();

/** Runs a command after all earlier ones have ended, and returns its standard output. Rejects if it fails. */
export function runQueued(cwd: string, ...words: string[]): Promise<string> {
  const output = last.then(() => runBuilt(words, cwd));
  last = output.catch(() => undefined);
  return output;
}
