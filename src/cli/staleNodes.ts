/** Handles responses from stale nodes, which may lack the newest blocks: commands print a warning or fail. */
import type { ClientError } from "../client/errors.ts";
import { type OnStale, throttleStaleWarnings } from "../client/request/staleResponses.ts";
import { Failure } from "../system/failure.ts";
import { printError } from "./terminal.ts";

/** Problem codes that can mean that the whole chain has stopped, so the node may still have the newest block. */
const STALLED_CHAIN_CODES: ReadonlySet<string | undefined> = new Set(["QUORUM_UNREACHABLE", "SEARCHING"]);

/** Whether a stale node is cut off from a chain that may still be advancing, so that its head may be out of date. */
export function isNodeCutOffFromChain({ details }: ClientError): boolean {
  return !STALLED_CHAIN_CODES.has(details.nodeCode);
}

export function createStaleNodeWarner(): OnStale {
  return throttleStaleWarnings((message) => printError(`warning: ${message}`));
}

/** Records stale responses, so that a command that needs the newest blocks can finish its work and then fail. */
export class StaleResponseTracker {
  readonly #warn = createStaleNodeWarner();
  #cutOff: ClientError | undefined;

  readonly onStale: OnStale = (error) => {
    if (isNodeCutOffFromChain(error)) this.#cutOff = error;
    else this.#warn(error);
  };

  /**
   * Throws a Failure (exit status 1) if a response came from a node that is cut off from the chain.
   * @param result subject of the error message, such as "the backup"
   */
  requireNoCutOffResponses(result: string): void {
    if (this.#cutOff !== undefined) throw new Failure("refused", `${result} is not current: ${this.#cutOff.message}`);
  }
}
