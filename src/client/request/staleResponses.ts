/** Callback for a response from a stale node, which may lack the newest blocks. Reads try other nodes first. */
import { ClientError } from "../errors.ts";

export type OnStale = (error: ClientError) => void;

/**
 * Parses the code in the header `cairn-stale` or a stream's field `stale`. The text is untrusted, so a malformed code
 * becomes NOT_READY.
 */
export function parseStaleReason(text: string | null | undefined): string | undefined {
  if (text === null || text === undefined) return undefined;
  return /^[A-Z_]{1,64}$/.test(text) ? text : "NOT_READY";
}

/** @param reason code of the node's problem */
export function createStaleNodeError(url: string, reason: string): ClientError {
  const remedy = `ask another node, or see why with cairn status --url ${url}`;
  return new ClientError("STALE", `${url} may lack the newest blocks (${reason}); ${remedy}`, {
    url,
    nodeCode: reason,
  });
}

/** Time after which the same warning is given again. */
const WARNING_INTERVAL_MS = 60_000;

/** Creates a listener that reports each stale node at most once a minute. */
export function throttleStaleWarnings(tell: (message: string) => void, now: () => number = Date.now): OnStale {
  const toldAt = new Map<string | undefined, number>();
  return ({ message, details: { url } }) => {
    if (now() < (toldAt.get(url) ?? Number.NEGATIVE_INFINITY) + WARNING_INTERVAL_MS) return;
    toldAt.set(url, now());
    tell(message);
  };
}
