/** The versions that a node announces to its peers. */
import { VERSION_MAX, type Versions } from "../../chain/versions.ts";
import type { Init } from "../../net/link/types.ts";

/**
 * Version of the peer protocol. Peers with another major version are refused; a minor version only adds things that
 * older nodes ignore.
 */
export const PROTOCOL_VERSION = { major: 2, minor: 0 } as const;

/**
 * The oldest release accepted as a peer, its newest rules version, and the preceding release. The handshake (Init)
 * contains no release, so the rules version identifies older peers.
 */
const OLDEST_PEER = { release: "0.3.0", rules: 5, before: "0.2.0" } as const;

/** Why a peer is too old for a link, and how to upgrade; undefined if it is not. The logs of both nodes show this text. */
export function describeOutdatedPeer({ name, features }: Pick<Init, "name" | "features">): string | undefined {
  const { release, rules, before } = OLDEST_PEER;
  if (parseVersionFeatures(features).rules >= rules) return undefined;
  return (
    `"${name}" runs release ${before}, and the other node links only with ${release} and later: install ${release} or ` +
    `later on "${name}" and restart it, which keeps its data (docs/reference/earlier-releases.md, "Upgrade from 0.2.0")`
  );
}

/** Encodes versions as handshake (Init) features, such as `rules/1` and `application/2`. */
export function toVersionFeatures({ rules, application }: Versions): readonly string[] {
  return [`rules/${rules}`, `application/${application}`];
}

/** Parses the versions in a peer's features. A missing version counts as 1. */
export function parseVersionFeatures(features: readonly string[]): Versions {
  const newest = (what: string): number => {
    const told = features.map((feature) => new RegExp(`^${what}/([1-9]\\d{0,6})$`).exec(feature)?.[1]);
    return Math.min(VERSION_MAX, Math.max(1, ...told.map((version) => Number(version ?? 1))));
  };
  return { rules: newest("rules"), application: newest("application") };
}
