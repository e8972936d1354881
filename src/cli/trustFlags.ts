/** The flags of commands that check a source against a genesis, which must not come from that source by oversight. */
import { Failure } from "../system/failure.ts";

export const TRUST_SOURCE_HELP =
  "without --genesis, take the genesis from the source, which could then forge everything";

/** Throws a Failure (exit status 2) unless the user has named a genesis, or has chosen to trust the source. */
export function requireTrustAnchor(flags: { readonly genesis?: string; readonly trustSource?: boolean }): void {
  if (flags.genesis !== undefined || flags.trustSource === true) return;
  const why = "give --genesis FILE: a source that supplies its own genesis can prove anything";
  throw new Failure(
    "invalid",
    `${why}\nEach node's directory has genesis.json. If you trust the source, add --trust-source`,
  );
}
