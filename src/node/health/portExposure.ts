/** Describes who can access a node's peer port and HTTP port, according to its settings and its chain. */
import type { Config } from "../../directory/config.ts";

export interface AccessFacts {
  /** True if only admitted nodes may connect as peers. */
  readonly isPrivate: boolean;
  /** The requests that the operator protects with tokens; "nothing" if the settings have no token. */
  readonly tokenFor: "nothing" | "writing" | "everything";
  /**
   * Describes how `followers.json` differs from the follower admissions that this node's key has signed; undefined if
   * they match.
   */
  readonly followersDiffer?: string | undefined;
}

export function computePortExposure({ http }: Config, isPrivate: boolean): AccessFacts {
  const hasTokens = http.token !== undefined || http.tokens.length > 0 || http.tokensFile !== undefined;
  return { isPrivate, tokenFor: !hasTokens ? "nothing" : http.readWithoutToken ? "writing" : "everything" };
}
