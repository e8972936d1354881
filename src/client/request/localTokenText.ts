/** The text of a local token. It names its node's address, so that a command which is given it sends it nowhere else. */

const PATTERN = /^local\/([^/]+)\/(\d+)\/[\da-f]{64}$/;
/** The names under which a server on all addresses, or on the usual one of loopback, is asked from its own machine. */
const OWN_HOSTS = ["localhost", "127.0.0.1", "0.0.0.0", "::"];

/** @param host the host in `http.listen` */
export function formatLocalToken(host: string, port: number, secret: string): string {
  return `local/${host}/${port}/${secret}`;
}

export function isLocalToken(token: string): boolean {
  return PATTERN.test(token.trim());
}

/** Whether a token is the local one of a node at another address than this URL's. */
export function isLocalTokenOfOtherNode(token: string, url: string): boolean {
  const [, host, port] = PATTERN.exec(token.trim()) ?? [];
  if (host === undefined) return false;
  const asked = new URL(url);
  const askedHost = asked.hostname.replace(/^\[|\]$/g, "");
  const isOwnHost = askedHost === host.toLowerCase() || (OWN_HOSTS.includes(host) && OWN_HOSTS.includes(askedHost));
  const askedPort = asked.port || (asked.protocol === "https:" ? "443" : "80");
  return !isOwnHost || askedPort !== port || asked.pathname !== "/";
}
