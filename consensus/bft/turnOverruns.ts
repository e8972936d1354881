/**
 * The time by which each leader has overdrawn its turns (docs/design/protocol.md, section 7, "Slow blocks"). Nobody can
 * interrupt a transaction, so a turn can last several times its length. Its leader repays that by missing turns [B15].
 */
import type { Configuration } from "../../chain/producers/configuration.ts";
import { getMaxFaults } from "./rules.ts";

/** A turn is overdrawn only beyond these multiples of its nominal length and of the other leaders' turns. */
const OVERRUN_TOLERANCE = { ofLength: 1.25, ofOthers: 1.1 };
/**
 * Penalty factor for the time by which a turn is overdrawn. A missed turn costs the others a view change, and is repaid
 * only later.
 */
const PENALTY_FACTOR = 2;
/** Most turns that a leader can owe. A stall of the network is charged to whoever leads. */
const OWED_TURNS_MAX = 4;

export class TurnOverruns {
  /** Length of each leader's last turn, and its overdraft before that turn. */
  readonly #accounts = new Map<string, { readonly lastMs: number; readonly owedMs: number }>();

  /**
   * Settles a leader's last turn when its next one begins, by comparing it with the turns in between. On slow machines all of
   * them are long, and so nobody owes anything.
   * @returns whether the leader owes a whole turn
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
