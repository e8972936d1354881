/**
 * The throughput guarantee under BFT: Byzantine nodes reduce honest clients' throughput only by a limited fraction, and
 * followers cause no view change.
 */
import { RATE_SHARE_MIN } from "../../../../consensus/bft/guarantees.ts";
import type { Coroutine, Simulation } from "../../simulation.ts";
import { RuleBroken } from "../../violation.ts";
import { decodeWireFrame } from "../wireDecoders.ts";

/**
 * Runs for `ms`, and returns by how much `count` grows in a second. Only whole rotations count if there are any, so
 * that a Byzantine producer's turns weigh as much as they do in the long run.
 */
export function* measureRate(simulation: Simulation, ms: number, count: () => number): Coroutine<number> {
  const { listeners, oracles } = simulation;
  const mark = () => ({ atMs: simulation.nowMs, count: count() });
  const start = mark();
  const firstTurns = new Map<string, typeof start>();
  let longest = { ms: 0, count: 0 };
  listeners.push({
    onCommit({ header: { view, parent, producer } }) {
      if (view === oracles.getBlock(parent).header.view) return;
      const first = firstTurns.get(producer) ?? mark();
      firstTurns.set(producer, first);
      const span = { ms: simulation.nowMs - first.atMs, count: count() - first.count };
      if (span.ms > longest.ms) longest = span;
    },
  });
  yield* simulation.sleep(ms);
  return 1_000 * (longest.ms > 0 ? longest.count / longest.ms : (count() - start.count) / ms);
}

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
