/** Describes who can access a node's peer port and HTTP port, according to its settings and its chain. */
import { type Config, hasToken } from "../../directory/config.ts";
import { LOOPBACK } from "../../directory/settings.ts";

export interface AccessFacts {
  /** True if only admitted nodes may connect as peers. */
  readonly isPrivate: boolean;
  /** The HTTP requests that require an access token. */
  readonly tokenFor: "nothing" | "writing" | "everything";
  /** True if other machines can reach HTTP. */
  readonly isHttpPublic: boolean;
  /**
   * Describes how `followers.json` differs from the follower admissions that this node's key has signed; undefined if
   * they match.
   */
  readonly followersDiffer?: string | undefined;
}

export function computePortExposure({ http }: Config, isPrivate: boolean): AccessFacts {
  const tokenFor = !hasToken(http) ? "nothing" : http.readWithoutToken ? "writing" : "everything";
  return { isPrivate, tokenFor, isHttpPublic: !LOOPBACK.test(http.host) };
}
