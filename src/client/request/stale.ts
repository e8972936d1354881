/** A stale node may lack the newest blocks, and says so in each answer. Readers prefer other nodes, or tell their user. */
import { ClientError } from "../errors.ts";

export type OnStale = (error: ClientError) => void;

/** The code in the header `cairn-stale`, or in the field `stale` of a stream. Any server could have sent the text. */
export function parseStaleReason(text: string | null | undefined): string | undefined {
  if (text === null || text === undefined) return undefined;
  return /^[A-Z_]{1,64}$/.test(text) ? text : "NOT_READY";
}

/** @param reason code of the node's problem */
export function createStaleError(url: string, reason: string): ClientError {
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
