/** Sends ranges of irreversible blocks to peers that are far behind. */
import type { PeerKey } from "../../../base/key.ts";
import { type PrunedIdsSummary, type FindChunkRoot, HistoryTree } from "../../../chain/history/historyTree.ts";
import type { BestChain } from "../bestChain.ts";
import type { ServeResult } from "./bulkServer.ts";
import { HISTORY_CHUNKS_PER_STEP, type SyncLimits } from "../constants.ts";
import type { BlockParts, RangeProof, RangeRequest } from "../blockRange.ts";

/** Reads irreversible blocks for ranges, synchronously. */
export interface RangeLog {
  getIdAt(height: number): string | undefined;
  /** At most `count` ids from a height upwards, ending before the first missing one. */
  listIdsFrom(height: number, count: number): readonly string[];
  /** Summary of the deleted blocks; undefined if unknown. */
  getPrunedIdsSummary(): PrunedIdsSummary | undefined;
  readonly findChunkRoot?: FindChunkRoot;
  /** Blocks `from` to `to` in order, ending when they reach `maxBytes`. There is at least one, unless it is missing. */
  readRange(from: number, to: number, maxBytes: number): readonly BlockParts[];
}

export interface RangeServerHost {
  readonly limits: SyncLimits;
  readonly chain: BestChain;
  readonly log: RangeLog;
  /** Sends a range response. @returns the number of bytes sent */
  send(peer: PeerKey, blocks: readonly BlockParts[], proof: RangeProof): number;
}

export class RangeServer {
  readonly #host: RangeServerHost;
  readonly history: HistoryTree;

  constructor(host: RangeServerHost) {
    this.#host = host;
    this.history = new HistoryTree(
      (height, count) => host.log.listIdsFrom(height, count),
      () => host.log.getPrunedIdsSummary(),
      host.log.findChunkRoot,
    );
  }

  serve(peer: PeerKey, request: RangeRequest): ServeResult {
    if (this.#isSlightlyAheadOfChain(request)) return "early";
    if (!this.#canServeRange(request)) return this.#refuse(peer, request);
    if (!this.history.extend(request.anchorHeight, HISTORY_CHUNKS_PER_STEP, request.from)) return "begun";
    return this.#sendRange(peer, request);
  }

  /**
   * Whether the certified block that the request refers to is slightly above the local irreversible height, so the
   * request can wait for it.
   */
  #isSlightlyAheadOfChain({ anchorHeight }: RangeRequest): boolean {
    const { irreversibleHeight } = this.#host.chain;
    return anchorHeight > irreversibleHeight && anchorHeight <= irreversibleHeight + this.#host.limits.farBehindBlocks;
  }

  #canServeRange({ from, to, anchorHeight, anchorId }: RangeRequest): boolean {
    if (from < 1 || from > to || to > anchorHeight) return false;
    return anchorHeight <= this.#host.chain.irreversibleHeight && this.#host.log.getIdAt(anchorHeight) === anchorId;
  }

  #sendRange(peer: PeerKey, request: RangeRequest): number {
    const { from, to, anchorHeight } = request;
    const { rangeBlocks, rangeBytes } = this.#host.limits;
    const blocks = this.#host.log.readRange(from, Math.min(to, from + rangeBlocks - 1), rangeBytes);
    const last = from + blocks.length - 1;
    const path = last === anchorHeight ? [] : this.history.proveInclusion(last, anchorHeight);
    // Refuse the request if the blocks are damaged or were deleted.
    if (blocks.length === 0 || path === undefined) return this.#refuse(peer, request);
    return this.#host.send(peer, blocks, { from, anchorHeight, path });
  }

  #refuse(peer: PeerKey, { from, anchorHeight }: RangeRequest): number {
    return this.#host.send(peer, [], { from, anchorHeight, path: [] });
  }
}
