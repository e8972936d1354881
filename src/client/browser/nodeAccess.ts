/** Browser replacement for nodeAccess.ts, since a web page has no local token. */
import type { Access, RequestTarget } from "../request/nodeAccess.ts";

export function openNodeAccess(given: RequestTarget): Access {
  return { findTarget: () => given, send: (sendTo) => sendTo(given) };
}
