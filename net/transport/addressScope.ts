/**
 * Scope of an address: the network from which it can be reached, according to its text. Addresses from a peer are
 * accepted and passed on only if they can be valid for the receiver. So nobody far away can make this node dial its own
 * machine or its local network.
 */

/** Network scopes, the widest last. A node in one scope can use addresses of that scope and of all wider scopes. */
export const SCOPES = ["loopback", "private", "public"] as const;
export type AddressScope = (typeof SCOPES)[number];

const ADDRESS_PATTERN = /^\/(ip4|ip6|dns|dns4|dns6)\/([^/]+)\/tcp\/(\d{1,5})$/;
const DNS_NAME_PATTERN = /^(?=.{1,253}$)[a-z0-9_](?:[a-z0-9_-]*[a-z0-9_])?(?:\.[a-z0-9_](?:[a-z0-9_-]*[a-z0-9_])?)*$/i;
/**
 * Matches host names such as `127.1` and `0x7f.0x1`, which are refused because resolvers and proxies read them as IP
 * addresses.
 */
const NUMERIC_NAME = /(?:^|\.)(?:\d+|0x[\da-f]*)$/i;
/** Names that the public DNS does not know. */
const LOCAL_NAME = /^[^.]+$|\.(?:local|internal|lan|home\.arpa)$/i;

/**
 * Classifies an address as loopback, private or public.
 * @returns undefined if the text is not the address of a single node: another kind of multiaddr, port 0, "any" or
 * multicast
 */
export function getAddressScope(address: string): AddressScope | undefined {
  const [, kind, host = "", port] = ADDRESS_PATTERN.exec(address) ?? [];
  if (kind === undefined || Number(port) < 1 || Number(port) > 65_535) return undefined;
  if (kind === "ip4") return getIp4Scope(host);
  if (kind === "ip6") return getIp6Scope(host);
  return NUMERIC_NAME.test(host) ? undefined : getDnsNameScope(host);
}

/**
 * Whether an address of scope `address` may be exchanged with a peer in scope `from`: it must be at least as widely
 * reachable.
 */
export function isWithinScope(address: AddressScope, from: AddressScope): boolean {
  return SCOPES.indexOf(address) >= SCOPES.indexOf(from);
}

function getIp4Scope(text: string): AddressScope | undefined {
  const bytes = parseIp4(text);
  if (bytes === undefined) return undefined;
  const [a, b] = bytes as [number, number, number, number];
  if (a === 0 || a >= 224) return undefined;
  if (a === 127) return "loopback";
  const isPrivate =
    a === 10 ||
    (a === 172 && b >= 16 && b < 32) ||
    (a === 192 && b === 168) ||
    (a === 169 && b === 254) ||
    (a === 100 && b >= 64 && b < 128);
  return isPrivate ? "private" : "public";
}

function parseIp4(text: string): number[] | undefined {
  const parts = text.split(".");
  const isDecimal = parts.every((part) => /^(?:0|[1-9]\d{0,2})$/.test(part) && Number(part) <= 255);
  return parts.length === 4 && isDecimal ? parts.map(Number) : undefined;
}

function getIp6Scope(text: string): AddressScope | undefined {
  const groups = parseIp6(text);
  if (groups === undefined) return undefined;
  const [first] = groups as [number];
  const upToLast = groups.slice(0, 7);
  if (upToLast.every((group) => group === 0)) return groups[7] === 1 ? "loopback" : undefined;
  // Reject IPv4-mapped and IPv4-compatible addresses, because the IPv6 rules would give them the wrong scope.
  if (upToLast.slice(0, 5).every((group) => group === 0)) return undefined;
  if (first >= 0xff00) return undefined;
  const isPrivate = (first & 0xfe00) === 0xfc00 || (first & 0xffc0) === 0xfe80;
  return isPrivate ? "private" : "public";
}

/** The eight groups of an IPv6 address; undefined if it ends in IPv4 notation or is invalid. */
export function parseIp6(text: string): number[] | undefined {
  const halves = text.split("::");
  if (halves.length > 2) return undefined;
  const [head, tail] = halves.map((half) => (half === "" ? [] : half.split(":"))) as [string[], string[] | undefined];
  const missing = 8 - head.length - (tail?.length ?? 0);
  if (tail === undefined ? missing !== 0 : missing < 1) return undefined;
  const all = [...head, ...Array<string>(tail === undefined ? 0 : missing).fill("0"), ...(tail ?? [])];
  return all.every((group) => /^[0-9a-f]{1,4}$/i.test(group)) ? all.map((group) => parseInt(group, 16)) : undefined;
}

/**
 * Returns the scope of a DNS name; undefined for an invalid name. Names that only a local resolver knows count as
 * private, so that they are not sent to public peers.
 */
export function getDnsNameScope(name: string): AddressScope | undefined {
  if (!DNS_NAME_PATTERN.test(name)) return undefined;
  if (/(?:^|\.)localhost$/i.test(name)) return "loopback";
  return LOCAL_NAME.test(name) ? "private" : "public";
}
