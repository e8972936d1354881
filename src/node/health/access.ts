/** Who can access a node's peer port and HTTP port, according to its settings and its chain. */
import { type Config, hasToken } from "../../directory/config.ts";
import { LOOPBACK } from "../../directory/settings.ts";

export interface AccessFacts {
  /** True if only admitted nodes get links. */
  readonly isPrivate: boolean;
  /** The uses of HTTP that need a token. */
  readonly tokenFor: "nothing" | "writing" | "everything";
  /** True if other machines can reach HTTP. */
  readonly isHttpPublic: boolean;
  /** How `followers.json` differs from the decisions in force; undefined if it does not. */
  readonly followersDiffer?: string | undefined;
}

export function computeAccessFacts({ http }: Config, isPrivate: boolean): AccessFacts {
  const tokenFor = !hasToken(http) ? "nothing" : http.readWithoutToken ? "writing" : "everything";
  return { isPrivate, tokenFor, isHttpPublic: !LOOPBACK.test(http.host) };
}
