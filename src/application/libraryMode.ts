/** Tells the library where it runs, and which of its checks the running call makes. */
import type { QueryContext } from "../../chain/execution/application.ts";
import { OUTPUT_HASH_RULES } from "../../chain/versions.ts";

export const library = {
  /** Whether a packed file contains this library. Trusted code runs with the library of each node. */
  isIsolated: false,
  /**
   * Whether the running call makes the checks that came with rules 9, such as those of fingerprints and written entries.
   * A packed file makes them always, unless it stands in for an earlier file in a replay.
   */
  followsRules9: false,
  /** The context of the running transaction or query. */
  context: undefined as Pick<QueryContext, "time" | "recovery"> | undefined,
  /** Gives the number by which the running file names itself (`runtime/isolation/codeNumber.ts`), if all nodes run that file. */
  readCodeNumber: (): number | undefined => undefined,
};

/** Begins a call of trusted code, which under earlier rules must compute the same results as earlier releases. */
export function adaptLibraryToRules(rules: number, context?: typeof library.context): void {
  library.context = context;
  if (!library.isIsolated) library.followsRules9 = rules >= OUTPUT_HASH_RULES;
}
