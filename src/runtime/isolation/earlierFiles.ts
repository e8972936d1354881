/**
 * Lets source files stand in for a file that release 0.7.0 or an earlier one has packed, as in a replay for debugging.
 * The library of such a file stores no fingerprints of inputs, so the sources must not store any in its blocks either.
 */
import { INPUT_QUERY } from "../../application/storedInputs.ts";

const earlierFiles = new Set<string | undefined>();

/** Takes note of a packed file whose blocks source files may execute. */
export function noteReplacedFile({
  code,
  modules,
}: {
  readonly code: string;
  readonly modules: readonly { readonly text: string }[];
}): void {
  if (!modules.some(({ text }) => text.includes(INPUT_QUERY))) earlierFiles.add(code);
}

/** Takes note of the file of the genesis, for whose blocks the producer set names no code. */
export function noteFirstFile(code: string): void {
  if (earlierFiles.has(code)) earlierFiles.add(undefined);
}

export function isEarlierFile(code: string | undefined): boolean {
  return earlierFiles.has(code);
}
