/**
 * Asks neighbours for the ancestor of a known block at a given height. The response is a range of one block, which is
 * verified against the history root in the known block's header.
 */
import { BoundedMap } from "../../../base/boundedMap.ts";
import { verifyRange, type RangeProof, type RangeResponse } from "../blockRange.ts";
import type { RangeAnchor } from "../../certificate.ts";
import type { Transport } from "../../../net/transport/types.ts";
import { SYNC_MESSAGES } from "../messages.ts";
import { RequestTable } from "../requestTable.ts";
import type { BlockSync } from "../stream/blockSync.ts";
import type { SyncContext } from "../context.ts";

/** Maximum number of concurrent ancestor lookups, and the interval at which a request is repeated, ms. */
const ANCESTOR_LOOKUPS_MAX = 64;
const ANCESTOR_RETRY_MS = 5_000;

interface AncestorRequest {
  readonly name: string;
  readonly height: number;
  readonly anchor: RangeAnchor;
  /** Id of the ancestor, once a response has been verified against the history root. */
  id: string | undefined;
}

export class AncestorLookup {
  readonly requests: RequestTable<AncestorRequest>;
  /** Ancestor lookups, keyed by the requested height and the known block's id; the most recently used is last. */
  readonly #lookups = new BoundedMap<string, AncestorRequest>(ANCESTOR_LOOKUPS_MAX, ({ name }) =>
    this.requests.end(name),
  );

  constructor({ now }: SyncContext, transport: Transport, sync: BlockSync) {
    this.requests = new RequestTable({
      now,
      listPeers: () => sync.getConnections().keys(),
      send: (peer, { height, anchor }) => {
        const request = { from: height, to: height, anchorHeight: anchor.height, anchorId: anchor.id };
        transport.sendToNeighbour(peer, "bulk", SYNC_MESSAGES.rangeRequest.encode(request));
      },
      timeoutMs: ANCESTOR_RETRY_MS,
      asksAll: true,
    });
  }

  /**
   * Returns the id of the `anchor` block's ancestor at a height. If the id is not known yet, requests it and returns
   * undefined.
   */
  findAncestorId(height: number, anchor: RangeAnchor): string | undefined {
    if (height === anchor.height) return anchor.id;
    const name = `${height} ${anchor.id}`;
    const question = this.#lookups.get(name) ?? { name, height, anchor, id: undefined };
    this.#lookups.setNewest(name, question);
    if (question.id === undefined) this.requests.request(name, question);
    return question.id;
  }

  /**
   * Whether a lookup has requested this range. Stays true after the first response, because all neighbours were asked.
   */
  wasRequested(range: Pick<RangeProof, "from" | "anchorHeight">): boolean {
    return this.#listMatchingLookups(range).length > 0;
  }

  /** Accepts any range that begins with a requested block. A range of another chain is ignored. */
  onRangeResponse(range: RangeResponse): void {
    for (const question of this.#listMatchingLookups(range.proof)) {
      if (question.id !== undefined || range.blocks.count === 0) continue;
      const { height, anchor } = question;
      const opened = verifyRange(range, height, anchor.height, anchor);
      if (!opened.ok) continue;
      question.id = opened.value[0]?.id;
      this.requests.end(question.name);
    }
  }

  #listMatchingLookups({ from, anchorHeight }: Pick<RangeProof, "from" | "anchorHeight">): AncestorRequest[] {
    return [...this.#lookups.values()].filter(
      ({ height, anchor }) => height === from && anchor.height === anchorHeight,
    );
  }
}
