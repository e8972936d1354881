/** Searches for the worst attack on each guarantee by generating random programs and mutating the most harmful ones. */
import { SeededRandom } from "../world/seededRandom.ts";
import type { Attack, AttackResult, AttackMetrics } from "./attack.ts";
import { drawAttackProgram, mutateProgram, type Program } from "./attackProgram.ts";

export interface AttackTrial {
  readonly attack: Attack;
  readonly result: AttackResult;
}

/** Number of initial runs that use random programs, and the fraction of later runs that use a mutated program. */
const INITIAL_RANDOM_RUNS = 4;
const MUTATED_SHARE = 0.6;

/** Metric values that a run reaches without any attack. A program is mutated further only if it exceeds one of them. */
const BASELINE_METRICS: AttackMetrics = {
  inclusionMs: 500,
  timeOffMs: 500,
  rateLost: 0.1,
  blocks: 8,
  bytes: 3e6,
  recoveryMs: 5_000,
};

export class AttackSearch {
  /** For each metric, the run with the highest value. A metric is absent if no run has exceeded its baseline. */
  readonly worst = new Map<keyof AttackMetrics, AttackTrial>();
  readonly #durationMs: number;
  #runs = 0;

  constructor(durationMs: number) {
    this.#durationMs = durationMs;
  }

  /**
   * Runs the next attack of the search. The program depends on this seed and on the results of all earlier runs.
   * @param given the program to run instead of a random or mutated one
   */
  runNextAttack(seed: number, run: (attack: Attack) => AttackResult, given?: Program): AttackTrial {
    const random = SeededRandom.createNamedStream(seed, "search");
    const mutates = this.#runs++ >= INITIAL_RANDOM_RUNS && this.worst.size > 0 && random.chance(MUTATED_SHARE);
    const program = mutates
      ? mutateProgram(random.pick([...this.worst.values()]).attack.program, random)
      : drawAttackProgram(random);
    const attack = { seed, program: given ?? program, durationMs: this.#durationMs };
    const tried = { attack, result: run(attack) };
    for (const [figure, value] of Object.entries(tried.result.figures) as [keyof AttackMetrics, number][])
      if (value > (this.worst.get(figure)?.result.figures[figure] ?? BASELINE_METRICS[figure]))
        this.worst.set(figure, tried);
    return tried;
  }
}
