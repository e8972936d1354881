/** Measures how long no leader has been known, so that submissions are not refused during a normal election. */
import type { EngineName } from "../../chain/genesis.ts";
import type { ConsensusSettings } from "../../consensus/constants.ts";
import type { Clock } from "../system/clock.ts";

/**
 * Number of election timeouts (two failed elections) or BFT view timeouts without a leader before submissions are
 * refused.
 */
const ELECTION_TIMEOUTS = 4;
const VIEW_TIMEOUTS = 2;

export interface LeaderObservation {
  readonly leader: string | undefined;
  /** Transactions that wait for a block. */
  readonly waiting: number;
}

export class LeaderAbsenceTimer {
  readonly #sight: () => LeaderObservation;
  readonly #clock: Pick<Clock, "now">;
  readonly #isBft: boolean;
  readonly #patienceMs: number;
  #since: number | undefined;

  constructor(
    engine: EngineName,
    { electionTimeoutMs, viewTimeoutMs }: Pick<ConsensusSettings, "electionTimeoutMs" | "viewTimeoutMs">,
    clock: Pick<Clock, "now">,
    sight: () => LeaderObservation,
  ) {
    this.#isBft = engine === "bft";
    this.#patienceMs = this.#isBft ? VIEW_TIMEOUTS * viewTimeoutMs : ELECTION_TIMEOUTS * electionTimeoutMs;
    this.#clock = clock;
    this.#sight = sight;
  }

  /** Whether the leader has been unknown for so long that submissions are refused. */
  isProlonged(): boolean {
    const { waiting } = this.observe();
    // Under BFT, always accepts a submission while the mempool is empty, because a pending transaction is what triggers
    // a view change.
    if (this.#isBft && waiting === 0) return false;
    return this.#since !== undefined && this.#clock.now() > this.#since + this.#patienceMs;
  }

  /**
   * Records when the leader became unknown. The node calls this after each step, because only a step changes the
   * leader.
   */
  observe(): LeaderObservation {
    const seen = this.#sight();
    if (seen.leader !== undefined) this.#since = undefined;
    else this.#since ??= this.#clock.now();
    return seen;
  }
}
