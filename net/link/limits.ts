/** Default limits and times of the link layer, with their reasons. */

import { LinkError } from "./error.ts";
import { FRAME_BYTES, LANES } from "../types.ts";
import type { LinkLimits } from "./types.ts";

const KiB = 1024;
const MiB = 1024 * KiB;

export const DEFAULT_LIMITS: LinkLimits = {
  // Maximum frame size for each of a link's streams (lanes). Urgent frames (votes, routes) are small; the other streams
  // must fit the largest block (4 MiB) plus overhead.
  frameBytes: FRAME_BYTES,
  // Send queue size for each stream (lane): enough for at least two of that stream's largest frames.
  queueBytes: { urgent: 4 * MiB, chain: 16 * MiB, bulk: 16 * MiB },
  // Flow control windows (`flowControl.ts`), bounded because urgent messages wait behind the data in flight. The largest
  // window carries 320 MB/s over a round trip of 50 ms.
  credit: { startBytes: 256 * KiB, floorBytes: 128 * KiB, maxBytes: 16 * MiB, refillBytes: 32 * KiB },
  // Timeout for flow control credit, long enough that even a slow peer grants some. Pings detect a stopped peer
  // earlier.
  creditTimeoutMs: 30_000,
  // A handshake needs 6 round trips. A first dial allows 800 ms for each, so that a dead address is reported soon. Later
  // dials allow over 3 s, for a full line or a busy peer.
  firstDialTimeoutMs: 5_000,
  handshakeTimeoutMs: 20_000,
  maxHandshakes: 64,
  // Limit of new connections per host and second. Honest nodes that share a host (a devnet, a NAT) open far fewer.
  inboundPerHostPerSecond: 200,
  // Refusals per IP address before its connections are dropped early. Large enough that a dozen unadmitted followers
  // behind one address still learn why they are refused.
  refusalsPerHost: 50,
  refusalIntervalMs: 200,
  pingIntervalMs: 5_000,
  pingTimeoutsMs: [2_000, 3_000, 4_500],
  duplicateProbeMs: 2_000,
  closeLingerMs: 1_000,
  redialMinMs: 250,
  redialMaxMs: 30_000,
  // Delay before redialing a peer that shut down. Long enough for a restart, which takes a second or two.
  departedRedialMs: 4_000,
  breakerFailures: 6,
  breakerOpenMs: 30_000,
  stableLinkMs: 1_000,
  maxTargets: 1_000,
};

/** Maximum number of peers that an operator can ban. */
export const BANNED_PEERS_MAX = 1_000;

/** Adds the defaults to the given limits. Throws `BAD_OPTIONS` if the limits contradict each other. */
export function resolveLimits(given: Partial<LinkLimits> = {}): LinkLimits {
  const limits: LinkLimits = { ...DEFAULT_LIMITS, ...given };
  for (const lane of LANES) {
    if (limits.queueBytes[lane] < limits.frameBytes[lane] + 5) {
      throw new LinkError("BAD_OPTIONS", `the queue of lane ${lane} is smaller than its largest frame`);
    }
  }
  const { floorBytes, maxBytes, startBytes, refillBytes } = limits.credit;
  if (floorBytes > maxBytes || refillBytes > Math.min(floorBytes, startBytes) / 2) {
    throw new LinkError("BAD_OPTIONS", "a window of credit would be used up before it is refilled");
  }
  if (limits.pingTimeoutsMs.length === 0) throw new LinkError("BAD_OPTIONS", "pingTimeoutsMs is empty");
  return limits;
}
