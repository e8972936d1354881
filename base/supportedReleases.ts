/** The oldest releases with which this one works together. Stored data has no such limit. */

/**
 * The oldest release that a node links with, and whose nodes the client and the commands use. A new chain begins with at
 * least its newest rules.
 */
export const OLDEST_PEER = { release: "0.8.0", rules: 8 } as const;

/** The oldest release whose clients and commands a node serves. */
export const OLDEST_CLIENT = "0.8.0";

/** Returns the release in a version such as `0.7.0+5d41c09e27b4`, if it is older than {@link OLDEST_PEER}. */
export function findOutdatedRelease(version: string): string | undefined {
  const release = /^\d{1,4}\.\d{1,4}\.\d{1,4}/.exec(version)?.[0];
  return release !== undefined && toNumber(release) < toNumber(OLDEST_PEER.release) ? release : undefined;
}

function toNumber(release: string): number {
  return release.split(".").reduce((sum, part) => sum * 10_000 + Number(part), 0);
}
