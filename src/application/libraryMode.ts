/** Tells the library where it runs, and which of its checks the running call makes. */
import type { QueryContext } from "../../chain/execution/application.ts";
import { OUTPUT_HASH_RULES } from "../../chain/versions.ts";

export const library = {
  /** Whether a packed file contains this library. Trusted code runs with the library of each node. */
  isIsolated: false,
  /** Whether the running call stores and checks fingerprints. */
  protectsWaitingWork: false,
  /** The context of the running transaction or query. */
  context: undefined as Pick<QueryContext, "time" | "recovery"> | undefined,
  /** Gives the number by which the running file names itself (`runtime/isolation/codeNumber.ts`), if all nodes run that file. */
  readCodeNumber: (): number | undefined => undefined,
};

/** Begins a call of trusted code, which under earlier rules must compute the same results as earlier releases. */
export function adaptLibraryToRules(rules: number, context?: typeof library.context): void {
  library.context = context;
  if (!library.isIsolated) library.protectsWaitingWork = rules >= OUTPUT_HASH_RULES;
}
