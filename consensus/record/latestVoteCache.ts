/**
 * Retains in memory each producer's newest vote, ack and view change, which are sent back to that producer when it
 * connects. If its vote record lacks any of them, it knows that the record was restored from an old backup
 * (docs/design/protocol.md, section 4).
 */
import { BoundedMap } from "../../base/boundedMap.ts";
import { PRODUCERS_MAX } from "../../chain/constants.ts";
import { type BlockRank, isRankAtLeast, isRankGreater } from "../../chain/block/header.ts";
import type { PeerKey } from "../../base/key.ts";

/** Maximum number of tracked producers, enough for two sets. Beyond it, the earliest added producer is dropped. */
const SIGNERS_MAX = 2 * PRODUCERS_MAX;

interface StoredPromise<P> {
  readonly rank: BlockRank;
  readonly promise: P;
}

export class LatestVoteCache<P> {
  readonly #bySigner = new BoundedMap<PeerKey, Map<string, StoredPromise<P>>>(SIGNERS_MAX);

  /**
   * Records a vote, ack or view change if it is the signer's newest of that kind. Its signature may stay unverified
   * until it is sent back [S14].
   * @param about the block voted for, or only the view
   */
  record(signer: PeerKey, kind: string, about: Partial<BlockRank> & Pick<BlockRank, "view">, promise: P): void {
    let newest = this.#bySigner.get(signer);
    if (newest === undefined) {
      newest = new Map();
      this.#bySigner.set(signer, newest);
    }
    const rank = { view: about.view, height: about.height ?? 0 };
    const before = newest.get(kind);
    // Of two votes at one height, retain the first. A record restored from a backup would contain only the second vote,
    // so only the first reveals that the record is outdated.
    const isNewer = about.height === undefined ? isRankAtLeast : isRankGreater;
    if (before === undefined || isNewer(rank, before.rank)) newest.set(kind, { rank, promise });
  }

  listBySigner(signer: PeerKey): readonly P[] {
    return [...(this.#bySigner.get(signer)?.values() ?? [])].map(({ promise }) => promise);
  }
}
