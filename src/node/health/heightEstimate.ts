/**
 * Estimates the chain's height from health reports. A node gets blocks and certificates only from its direct peers, so
 * it cannot tell an idle chain from stuck peers. But stuck peers still relay the reports of producers.
 */
import type { PeerKey } from "../../../base/key.ts";
import { type KnownReport, computeReportedHeight } from "../../../consensus/gossip/healthReports.ts";

/**
 * Problems that mean a peer may lack the newest blocks. Excludes `NO_NEWS`, which peers in a cycle would echo for ever.
 */
const LAGGING_PROBLEMS: ReadonlySet<string> = new Set(["HALTED", "DISK_FAULT", "STALLED", "BEHIND"]);
/** Time within which a newly connected peer is expected to send its health reports, ms. */
export const FIRST_REPORT_MS = 3_000;

export interface Neighbour {
  readonly key: PeerKey;
  /** Whether the peer connected so recently that its health reports may not have arrived yet. */
  readonly isNew: boolean;
}

export interface HeightEstimate {
  /** Height of an irreversible block that producers have reported; 0 if none has. */
  readonly height: number;
  /** Whether no peer is a producer, and each peer is behind or has not reported yet. */
  readonly isCutOff: boolean;
  /** Set if too few producers have reported for `height` to mean anything. */
  readonly lacksReports?: true;
}

export function estimateChainHeight(
  reports: ReadonlyMap<PeerKey, KnownReport>,
  producers: readonly PeerKey[],
  byzantineCount: number,
  neighbours: readonly Neighbour[],
): HeightEstimate {
  const bringsNoNews = ({ key, isNew }: Neighbour): boolean =>
    !producers.includes(key) && (reports.get(key)?.report.problems.some((code) => LAGGING_PROBLEMS.has(code)) ?? isNew);
  return {
    height: computeReportedHeight(reports, producers, byzantineCount),
    isCutOff: neighbours.length > 0 && neighbours.every(bringsNoNews),
    ...(producers.filter((key) => reports.has(key)).length <= byzantineCount && { lacksReports: true }),
  };
}
