/** Finds the scheduled call that is most overdue, and says why it waits. */
import { readDueTimeFromNonce } from "../../../chain/block/scheduledCall.ts";
import type { StateView } from "../../../chain/execution/application.ts";
import { findLaneHold, type LaneHold } from "../../../chain/execution/calls/roundRobinQueues.ts";
import { listFirstWaitingCalls, type WaitingCall } from "../../../chain/execution/schedule.ts";
import { getUsageCaps } from "../../../chain/producers/usageCaps.ts";
import type { ProducerSets } from "../../../chain/producers/producerSets.ts";
import { PROBLEMS } from "../../api/codes.ts";
import type { Problem } from "../../api/node.ts";

/** Delay from which a call is overdue, ms. It is longer than an election, and than the rest after a heavy piece of a job. */
export const OVERDUE_MS = 60_000;

export interface EarliestCall extends WaitingCall {
  readonly dueAt: number;
  readonly hold: LaneHold | undefined;
  /** Time of the block whose state has the call, ms. */
  readonly blockTime: number;
}

export interface OverdueCall extends EarliestCall {
  readonly cause: LaneHold["cause"] | "backlog" | "noBlocks";
}

export function findEarliestCall(state: StateView, blockTime: number): EarliestCall | undefined {
  const [call] = listFirstWaitingCalls(state, 1)
    .map((each) => ({ ...each, dueAt: readDueTimeFromNonce(each.nonce) }))
    .sort((a, b) => a.dueAt - b.dueAt);
  return call && { ...call, blockTime, hold: findLaneHold(state, call, blockTime) };
}

/** Returns a due call with the cause of its delay, if that delay has reached {@link OVERDUE_MS} or is going to. */
export function toOverdueCall(call: EarliestCall | undefined, now: number): OverdueCall | undefined {
  if (call === undefined || now < call.dueAt) return undefined;
  const { dueAt, hold, blockTime } = call;
  if (Math.max(now, hold?.until ?? 0) < dueAt + OVERDUE_MS) return undefined;
  const isStopped = now >= (hold?.until ?? blockTime) + OVERDUE_MS;
  return { ...call, cause: isStopped ? "noBlocks" : (hold?.cause ?? "backlog") };
}

interface Members {
  readonly sets: ProducerSets;
  readonly getProducerName: (producer: string) => string;
}

/** @param stall the problem that keeps new blocks from this node, if there is one */
export function describeOverdueCall(call: OverdueCall, members: Members, stall: Problem | undefined): Problem {
  const { key, dueAt, cause } = call;
  const [why, action] = stall === undefined ? explainDelay(call, members) : [stall.message, stall.action];
  const code = "SCHEDULED_CALL_OVERDUE";
  const message = `the scheduled call ${JSON.stringify(key)} has been due since ${formatTime(dueAt)}: ${why}`;
  const facts = { key, dueAt, cause: stall === undefined ? cause : "noBlocks" };
  return { code, severity: PROBLEMS[code].severity, message, action, facts };
}

function explainDelay(call: OverdueCall, { sets, getProducerName }: Members): [why: string, action: string] {
  const until = formatTime(call.hold?.until ?? 0);
  switch (call.cause) {
    case "cap": {
      const [member] = [...getUsageCaps(sets)].find(([, { account }]) => account === call.account) ?? [];
      const cap = member === undefined ? "a former cap" : `the cap of ${getProducerName(member)}`;
      return [`${cap} holds it back until ${until}`, "Wait, or raise the cap. From rules 8 on, that resumes the call."];
    }
    case "rest":
      return [`its scheduler's jobs rest until ${until}`, "Let the job take fewer steps for one entry."];
    case "backlog":
      return ["more calls are due than the chain has run", "Wait. If this persists, schedule fewer or cheaper calls."];
    case "noBlocks":
      return [
        `this node has no irreversible block after ${formatTime(call.blockTime)}`,
        "cairn status --all shows the problems of the producers.",
      ];
  }
}

function formatTime(time: number): string {
  return new Date(time).toISOString();
}
