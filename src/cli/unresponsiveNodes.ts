/** Warns the user about nodes that do not respond, while a command's client keeps retrying. */
import { formatShortMessage } from "../client/errors.ts";
import { printError } from "./terminal.ts";

/** Delay after which a node is reported as unresponsive. */
const UNRESPONSIVE_AFTER_MS = 3_000;
const NO_DATA_MESSAGE = `no data for ${UNRESPONSIVE_AFTER_MS / 1000} s`;

/** Wraps `fetch` to report each node that stays unresponsive. Immediate failures are left to the command. */
export function withUnresponsiveWarning() {
  /** Nodes that have been reported as unresponsive since the last response. */
  const told = new Set<string>();
  let silentSince: number | undefined;
  const tell = (node: string, why: string): void => {
    if (told.has(node)) return;
    told.add(node);
    printError(`waiting: ${node} does not answer: ${why}; the command continues as soon as a node answers`);
  };
  return async (url: string, init: RequestInit): Promise<Response> => {
    const node = new URL(url).origin;
    const since = (silentSince ??= Date.now());
    // A POST may legitimately take long, because a node responds to a transaction only once its outcome is known.
    const isQuick = init.method !== "POST";
    const timer = setTimeout(() => isQuick && tell(node, NO_DATA_MESSAGE), UNRESPONSIVE_AFTER_MS);
    try {
      const response = await fetch(url, init);
      if (told.size > 0) printError(`${node} answers`);
      told.clear();
      silentSince = undefined;
      return response;
    } catch (error) {
      const isCutOff = init.signal?.aborted === true;
      if (Date.now() - since >= UNRESPONSIVE_AFTER_MS && (isQuick || !isCutOff))
        tell(node, isCutOff ? NO_DATA_MESSAGE : formatShortMessage(error));
      throw error;
    } finally {
      clearTimeout(timer);
    }
  };
}
