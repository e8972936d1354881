/** Tells those who approve code that it has another runtime than the code in force. */
import { getRuntime } from "../../../chain/execution/runtimes.ts";
import type { GuestProgram } from "./guestModules.ts";

/** The releases of quickjs-wasi from which two runtimes come. */
export interface RuntimeChange {
  readonly from: string;
  readonly to: string;
}

type IsolatedFile = Pick<GuestProgram, "runtime"> | undefined;

/** Returns undefined if the runtime stays, or if one of the two files is missing. */
export function findRuntimeChange(before: IsolatedFile, after: IsolatedFile): RuntimeChange | undefined {
  if (before === undefined || after === undefined) return undefined;
  const [from, to] = [getRuntime(before.runtime), getRuntime(after.runtime)];
  return from === to ? undefined : { from: from.release, to: to.release };
}
