/** Chooses the address at which HTTP listens. */
import { lookup } from "node:dns/promises";
import { isIP } from "node:net";

/**
 * The address that a host name stands for, IPv4 first. For a name with several addresses, fastify would start several
 * servers, of which only the first has the limits.
 */
export async function resolveHostAddress(host: string): Promise<string> {
  if (isIP(host) !== 0) return host;
  const [first] = (await lookup(host, { all: true })).sort((a, b) => a.family - b.family);
  return first?.address ?? host;
}
