/**
 * The throughput guarantee under BFT: Byzantine nodes reduce honest clients' throughput only by a limited fraction, and
 * followers cause no view change.
 */
import { RATE_SHARE_MIN } from "../../../../consensus/bft/guarantees.ts";
import { RuleBroken } from "../../violation.ts";
import { decodeWireFrame } from "../wireDecoders.ts";

/**
 * Checks that clients retain at least RATE_SHARE_MIN of their throughput when Byzantine nodes attack. Rates are in
 * transactions per second.
 * @returns the fraction of the throughput that remains
 */
export function assertThroughputUnderAttack(without: number, withByzantine: number, nodes: readonly number[]): number {
  const share = withByzantine / without;
  if (share >= RATE_SHARE_MIN) return share;
  const detail = `${withByzantine.toFixed(1)} transactions a second instead of ${without.toFixed(1)}`;
  throw new RuleBroken("liveness", `honest clients keep at least ${RATE_SHARE_MIN} of their rate`, detail, nodes);
}

/**
 * Throws if a frame that an honest node sends is a view change. Applies while all producers are honest and the network
 * is synchronous.
 */
export function assertNoViewChange(node: number, parts: readonly Uint8Array[]): void {
  const message = decodeWireFrame("urgent", parts);
  if (message.kind !== "viewChange") return;
  const detail = `${message.signer.slice(0, 8)} asks for view ${message.view}`;
  throw new RuleBroken("liveness", "a follower cannot cause a view change", detail, [node]);
}
