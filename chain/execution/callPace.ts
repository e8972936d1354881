/**
 * The pace at which a leader runs calls without priority while submitted transactions need the chain [Q3]. Each node derives it
 * from the blocks that it has executed, so it outlasts a change of the leader. No block's validity depends on it.
 */
import { STEPS_A_MS } from "./isolation.ts";

/** These calls get a sixteenth of a node's time. */
const CALL_STEPS_A_MS = STEPS_A_MS / 16;
/** Time whose steps the calls may take at once, ms. */
const BURST_MS = 1_000;
/** Most time by which the calls can be ahead of their pace, ms. A faulty leader cannot suspend them for longer. */
const AHEAD_MAX_MS = 4_000;
/** Time after a submitted transaction in which its submitter's next one is expected, ms. */
const BUSY_MS = 1_000;

/** Both members are times of the chain, ms. */
export interface CallPace {
  /** The calls so far have used the steps up to this time. */
  readonly usedUntil: number;
  readonly busyUntil: number;
}

export const IDLE_PACE: CallPace = { usedUntil: 0, busyUntil: 0 };

/**
 * The pace after the calls of a block have taken some steps. They are free on a chain that nobody else uses.
 * @param hasSubmitted whether the block has submitted transactions
 */
export function advancePace(before: CallPace, time: number, steps: number, hasSubmitted: boolean): CallPace {
  const busyUntil = hasSubmitted ? time + BUSY_MS : before.busyUntil;
  if (time >= busyUntil) return before;
  const usedUntil = Math.max(before.usedUntil, time - BURST_MS) + Math.ceil(steps / CALL_STEPS_A_MS);
  return { usedUntil: Math.min(usedUntil, time + AHEAD_MAX_MS), busyUntil };
}

/** Time from which the next call without priority may run, ms. */
export function findResumeTime({ usedUntil, busyUntil }: CallPace = IDLE_PACE): number {
  return Math.min(usedUntil, busyUntil);
}
