/**
 * Makes a flooder waste the views that it leads: it forges blocks without other members' transactions, and never ends
 * its view voluntarily.
 */
import { toHex } from "../../../base/bytes.ts";
import { HARD_LIMITS } from "../../../chain/constants.ts";
import { BLOCK_STEPS_MAX, CALL_STEPS_MAX } from "../../../chain/execution/isolationLimits.ts";
import { hashLeaf, computeUniformRoot } from "../../../chain/history/merkle.ts";
import { type Attacker, FULL_AUDIENCE, type Turn } from "../attack/attacker.ts";
import { BLOCK_MOVES } from "../attack/blockMoves.ts";
import { watchLeaderTurns } from "../attack/interpreter.ts";
import { encodeCostPayload, RECEIPT } from "./application.ts";
import type { FloodPlan } from "./plan.ts";

/** Interval between the flooder's forged blocks, ms. */
const BLOCK_INTERVAL_MS = 200;
const INTERVALS_MAX = 60;
/**
 * Step cost of each transaction in a slow block, for three block sizes. The last uses the maximum that the rules allow.
 */
const SLOW_BLOCK_STEPS = [[CALL_STEPS_MAX / 4], [CALL_STEPS_MAX], [BLOCK_STEPS_MAX - 1, CALL_STEPS_MAX]];
/**
 * Delays, in block intervals, after which a late flooder sends its expensive blocks. The last ends just before the
 * deadline of a turn.
 */
const LATE_INTERVALS = [3, 6, 9, 13, 14];

export function wasteLeaderTurns(
  attacker: Attacker,
  how: Exclude<FloodPlan["turns"], "honest">,
  onTurn: () => void,
): void {
  const { simulation, node, toolkit } = attacker;
  const sign = (execute: number): Uint8Array => {
    const bytes = simulation.workload.makeSignedTransaction(node, encodeCostPayload({ check: 0, execute }), node.index);
    toolkit.recordTransaction(bytes);
    return bytes;
  };
  const signed = how === "signatures" ? Array.from({ length: HARD_LIMITS.blockTransactions }, () => sign(0)) : [];
  const extend = (turn: Turn, transactions: readonly Uint8Array[]): void => {
    const { length } = transactions;
    const audience = attacker.listTargetNodes(how === "hidden" && length > 0 ? 0b0110 : FULL_AUDIENCE);
    const fields = length === 0 ? {} : { receiptRoot: toHex(computeUniformRoot(hashLeaf(RECEIPT), length)) };
    attacker.sendNextBlockOfTurn(turn, attacker.forgeChildBlock(turn, turn.top, 0, fields, { transactions }), audience);
    BLOCK_MOVES.vote.perform(attacker, 1, audience);
  };
  const lead = (turn: Turn): void => {
    onTurn();
    if (how === "silent") return;
    const steps = toolkit.random.pick(SLOW_BLOCK_STEPS);
    const firstBeat = how === "slow" ? 0 : toolkit.random.pick(LATE_INTERVALS);
    const onBeat = (beat: number): void => {
      if (attacker.openTurn !== turn || beat === INTERVALS_MAX) return;
      if (how === "empty" || beat < firstBeat) extend(turn, []);
      else if (how === "signatures") return extend(turn, signed);
      else extend(turn, steps.map(sign));
      // Pause before the next block: voters send prepare votes only for the newest block, so back-to-back blocks would
      // not commit.
      if (how !== "hidden" || beat < firstBeat) attacker.schedule(BLOCK_INTERVAL_MS, () => onBeat(beat + 1));
    };
    attacker.schedule(0, () => onBeat(0));
  };
  watchLeaderTurns(attacker, true, lead);
}
