/** Says where a node leaves its local token in its user's home directory, and where clients look for it. */

/** Returns the file for the node at a URL with an IP address. Throws outside Node.js, or without a home directory. */
export function locateLocalToken({ protocol, hostname, port }: URL): string {
  const { homedir } = process.getBuiltinModule("node:os");
  const name = `${describeNetwork()} ${protocol} ${hostname} ${port}`.trim().replaceAll(/[^\w.]+/g, "-");
  return process.getBuiltinModule("node:path").join(homedir(), ".cairn", "local-tokens", name);
}

/** Tells apart the Linux machines and containers that share a home directory, since each has its own loopback. */
function describeNetwork(): string {
  const { existsSync, readlinkSync } = process.getBuiltinModule("node:fs");
  const namespace = "/proc/self/ns/net";
  return existsSync(namespace) ? `${process.getBuiltinModule("node:os").hostname()} ${readlinkSync(namespace)}` : "";
}
