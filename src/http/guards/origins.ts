/**
 * Cross-origin resource sharing (CORS) for the pages of `http.origins`. Other pages get no CORS headers: with them, any page
 * in a browser on the operator's machine could read a node on loopback. The headers never allow credentials, so a browser
 * does not lend a page the password that its user has typed for the node's own page.
 */
import type { FastifyReply, FastifyRequest } from "fastify";

/** Paths to which a page may send a POST. The other POST routes are for operators and producers. */
const POSTED_BY_PAGES = /^\/v1\/(?:live|query\/[^/?]+|transactions(?:\/batch|\/stream)?)(?:\?|$)/;

const PREFLIGHT_HEADERS = {
  "access-control-allow-methods": "GET, HEAD, POST",
  "access-control-allow-headers": "accept, authorization, content-type, if-none-match, last-event-id",
  // Some browsers ask for this before a public page may call a private address.
  "access-control-allow-private-network": "true",
  "access-control-max-age": "600",
};
const EXPOSED_HEADERS =
  "cairn-chain, cairn-height, cairn-stale, cairn-time, cairn-version, content-disposition, etag, retry-after";

/** Whether a page of a listed origin may make this request. */
export function isForPages(method: string, path: string): boolean {
  return method === "GET" || method === "HEAD" || (method === "POST" && POSTED_BY_PAGES.test(path));
}

/** Adds the headers that let a page of a listed origin read an answer, which may be an error or a stream. */
export function shareWithOrigins(origins: ReadonlySet<string>, request: FastifyRequest, reply: FastifyReply): void {
  if (origins.size === 0) return;
  // A cache must not give a page the answer to a request without its origin.
  const vary = reply.getHeader("vary");
  void reply.header("vary", vary === undefined ? "origin" : `${String(vary)}, origin`);
  const { origin, "access-control-request-method": method } = request.headers;
  if (origin === undefined || !origins.has(origin)) return;
  const isPreflight = request.method === "OPTIONS" && method !== undefined;
  if (isPreflight && !isForPages(method, request.url)) return;
  void reply.header("access-control-allow-origin", origin);
  void reply.headers(isPreflight ? PREFLIGHT_HEADERS : { "access-control-expose-headers": EXPOSED_HEADERS });
}
