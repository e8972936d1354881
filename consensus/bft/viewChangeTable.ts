/**
 * Stores each producer's newest view change. A quorum of view changes for one view permits its leader to open that
 * view.
 */
import { BoundedMap } from "../../base/boundedMap.ts";
import type { Configuration } from "../../chain/producers/configuration.ts";
import { PRODUCERS_MAX } from "../../chain/constants.ts";
import type { BlockRef } from "../../chain/block/header.ts";
import type { ProducerSets } from "../../chain/producers/producerSets.ts";
import { type SignedReport, encodeTimeoutJustification } from "./certificates.ts";
import { findHighestReportedQc, hasQuorum } from "./safetyRules.ts";

/**
 * Maximum number of stored view changes, enough for two producer sets. Beyond it, the least recently received view
 * change is dropped.
 */
const SIGNERS_MAX = 2 * PRODUCERS_MAX;

/** A view change whose certificate was checked. */
export interface CheckedViewChange {
  readonly view: number;
  readonly highQc: BlockRef;
  readonly signature: Uint8Array;
  /** Certificate of `highQc`; empty for block 0. */
  readonly certificate: Uint8Array;
}

/** The justification with which a producer may open a view, and the block that it must build on. */
export interface OpeningPermit {
  readonly view: number;
  readonly entry: Uint8Array;
  /** The block from which the first block of the view must descend. */
  readonly highest: BlockRef;
  /** Hash of the producer sets whose quorums the justification satisfies. */
  readonly judgedBy: string;
}

export class ViewChangeTable {
  readonly #held = new BoundedMap<string, CheckedViewChange>(SIGNERS_MAX);

  /**
   * Stores a view change, unless the signer has already requested this view or a higher view.
   * @returns whether the view change was new
   */
  record(signer: string, viewChange: CheckedViewChange): boolean {
    const before = this.#held.get(signer);
    if (before !== undefined && before.view >= viewChange.view) return false;
    this.#held.setNewest(signer, viewChange);
    return true;
  }

  /** Returns a producer's newest view change. */
  getNewest(signer: string): CheckedViewChange | undefined {
    return this.#held.get(signer);
  }

  /** Returns the view in a producer's newest view change. */
  getRequestedView(signer: string): number | undefined {
    return this.#held.get(signer)?.view;
  }

  /** Lists the views that the producers of this set have requested, except `self`. */
  listViewsRequestedByPeers({ producers }: Configuration, self: string): number[] {
    return producers.flatMap((key) => (key === self ? [] : (this.#held.get(key)?.view ?? [])));
  }

  /**
   * Builds the timeout certificate that opens `view`; undefined without a quorum of view changes.
   * @param sets the producer sets that vote on the block that opens the view [S10]
   */
  buildTimeoutCertificate(view: number, sets: ProducerSets): OpeningPermit | undefined {
    const reports: (SignedReport & { readonly certificate: Uint8Array })[] = [];
    for (const [index, key] of sets.members.entries()) {
      const held = this.#held.get(key);
      if (held?.view !== view) continue;
      const { highQc, signature, certificate } = held;
      reports.push({ signer: index, highQc, signature, certificate });
    }
    if (!hasQuorum(sets, (key) => this.#held.get(key)?.view === view)) return undefined;
    const highest = findHighestReportedQc(reports.map(({ highQc }) => highQc)) as BlockRef;
    const { certificate } = reports.find(({ highQc }) => highQc.id === highest.id) as (typeof reports)[number];
    return { view, highest, entry: encodeTimeoutJustification(view, reports, certificate), judgedBy: sets.hash };
  }
}
