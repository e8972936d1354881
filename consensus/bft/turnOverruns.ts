/**
 * Tracks the time by which each leader has overrun its turns (docs/design/protocol.md, section 7, "Slow blocks"). A
 * transaction cannot be interrupted, so a turn can last several times its nominal length. The leader is then skipped in
 * later turns [B15].
 */
import type { Configuration } from "../../chain/producers/configuration.ts";
import { getMaxFaults } from "./rules.ts";

/** A turn counts as overrun only beyond these multiples of its nominal length and of the other leaders' turns. */
const OVERRUN_TOLERANCE = { ofLength: 1.25, ofOthers: 1.1 };
/**
 * Penalty factor for overrun time. Above 1, because skipping a leader happens only later and costs the others a view
 * change. A flooding member also takes its share of the others' turns, so a lower factor leaves them under half their rate.
 */
const PENALTY_FACTOR = 6;
/**
 * Maximum number of turns that a leader can be skipped for. Bounded because a network stall is also charged to the
 * current leader.
 */
const OWED_TURNS_MAX = 4;

export class TurnOverruns {
  /** Length of each leader's last turn, and its accumulated penalty time before that turn. */
  readonly #accounts = new Map<string, { readonly lastMs: number; readonly owedMs: number }>();

  /**
   * Updates a leader's penalty when its next turn begins, by comparing its last turn with those of the other leaders.
   * On slow machines all turns are long, so nobody is penalized.
   * @returns whether the penalty amounts to a whole turn
   */
  settleLastTurn(leader: string, turnMs: number, set: Configuration): boolean {
    const accounts = this.#accounts;
    for (const key of accounts.keys()) if (!set.producers.includes(key)) accounts.delete(key);
    const others = [...accounts].filter(([key]) => key !== leader).map(([, { lastMs }]) => lastMs);
    const honestMs = others.sort((a, b) => b - a)[getMaxFaults(set)] ?? 0;
    const allowedMs = Math.max(OVERRUN_TOLERANCE.ofLength * turnMs, OVERRUN_TOLERANCE.ofOthers * honestMs);
    const { lastMs = 0, owedMs: beforeMs = 0 } = accounts.get(leader) ?? {};
    const excessMs = lastMs - allowedMs;
    const owedMs = Math.min(
      OWED_TURNS_MAX * allowedMs,
      Math.max(0, beforeMs + Math.max(excessMs, PENALTY_FACTOR * excessMs)),
    );
    accounts.set(leader, { lastMs: 0, owedMs });
    return owedMs >= allowedMs;
  }

  onTurnEnded(leader: string, usedMs: number): void {
    this.#accounts.set(leader, { lastMs: usedMs, owedMs: this.#accounts.get(leader)?.owedMs ?? 0 });
  }
}
