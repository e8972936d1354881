/** Plain HTTP requests to the nodes that this user runs on this machine. */
import { LocalToken } from "../../src/client/request/localToken.ts";

const tokens = new Map<string, LocalToken>();

/** Returns the header with the local token of the node at a URL; none if this user runs no node there. */
export function getOwnerHeaders(url: string | URL): Record<string, string> {
  const token = tokens.getOrInsertComputed(new URL(url).origin, (origin) => new LocalToken(origin)).find()?.token;
  return token === undefined ? {} : { authorization: `Bearer ${token}` };
}

/** Like `fetch`, with the node's local token unless the request has another. */
export function fetchAsOwner(url: string | URL, init: RequestInit = {}): Promise<Response> {
  const headers = { ...getOwnerHeaders(url), ...Object.fromEntries(new Headers(init.headers)) };
  return fetch(url, { ...init, headers });
}
