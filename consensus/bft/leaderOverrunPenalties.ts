/**
 * Tracks by how much each leader has exceeded its time limit per view, its turn (docs/design/protocol.md, section 7,
 * "Slow blocks"). A transaction cannot be interrupted, so a turn can last several times its nominal length. The leader
 * is then skipped in later turns [B15].
 */
import type { Configuration } from "../../chain/producers/configuration.ts";
import { getMaxFaults } from "./safetyRules.ts";

/**
 * A leader is penalized only if its time as leader exceeds both these multiples: of the nominal limit, and of the other
 * leaders' times.
 */
const OVERRUN_TOLERANCE = { ofLength: 1.25, ofOthers: 1.1 };
/**
 * Penalty factor for the time by which a leader exceeded its limit. Above 1, because the leader is skipped only later,
 * which costs a view change. A flooding member also gets its share under the other leaders, so a lower factor would
 * leave the other members under half their throughput.
 */
const PENALTY_FACTOR = 6;
/**
 * Maximum number of times in a row that a leader is skipped as a penalty. Bounded because a network stall is also
 * charged to the current leader.
 */
const OWED_TURNS_MAX = 4;

export class LeaderOverrunPenalties {
  /** For each leader, the time that it used in its last view, and its accumulated penalty time before that view. */
  readonly #accounts = new Map<string, { readonly lastMs: number; readonly owedMs: number }>();

  /**
   * Updates a leader's penalty when it next becomes leader, by comparing the time that it last used with the other
   * leaders' times. On slow machines all leaders take long, so nobody is penalized.
   * @returns whether the penalty is large enough to skip the leader
   */
  updatePenalty(leader: string, turnMs: number, set: Configuration): boolean {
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
