/** Chooses the address at which HTTP listens. */
import { lookup } from "node:dns/promises";
import { isIP } from "node:net";

/**
 * Resolves a host name to a single address, preferring IPv4. Given a name with several addresses, fastify would start
 * several servers, and only the first would have the limits.
 */
export async function resolveHostAddress(host: string): Promise<string> {
  if (isIP(host) !== 0) return host;
  const [first] = (await lookup(host, { all: true })).sort((a, b) => a.family - b.family);
  return first?.address ?? host;
}
