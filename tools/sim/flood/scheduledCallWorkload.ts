/** Scheduled calls in flood runs. A JSON payload declares its cost and the calls that it schedules. */
import { fromUtf8, utf8 } from "../../../base/bytes.ts";
import { ok } from "../../../base/result.ts";
import {
  type Application,
  type CallTerms,
  type Scheduler,
  TransactionFailed,
} from "../../../chain/execution/application.ts";
import type { SeededRandom } from "../world/seededRandom.ts";
import { createDeclaredCostApplication, RECEIPT } from "./application.ts";

export interface PlannedCall extends CallTerms {
  readonly key: string;
  readonly steps: number;
  /** Steps that the scheduled call actually uses, if they differ from the declared `steps`. */
  readonly takes?: number;
  readonly afterMs?: number;
  /** Number of copies of itself that the call schedules when it runs. The first copy reuses the call's key. */
  readonly copies?: number;
  readonly fails?: boolean;
}

export interface CallOrder {
  readonly schedule?: readonly PlannedCall[];
  readonly cancel?: string;
  readonly retry?: string;
}

export const CALL_KINDS = ["deadline", "flexible", "background", undefined] as const;

export function encodeSchedulePayload(order: CallOrder): Uint8Array {
  return utf8(JSON.stringify(order));
}

/**
 * Lists the keys of an honest member's scheduled calls. The list is short, so that the member's transactions often
 * replace, cancel or retry an existing call.
 */
export function listScheduledCallKeys(member: number): string[] {
  return Array.from({ length: 12 }, (_, index) => `${member}/${index}`);
}

/** Draws an honest member's transaction, which schedules three cheap calls, cancels one and retries one. */
export function drawSchedulePayload(random: SeededRandom, member: number): CallOrder {
  const drawKey = (): string => random.pick(listScheduledCallKeys(member));
  const drawCall = (): PlannedCall => ({
    key: drawKey(),
    party: `member ${member}`,
    kind: random.pick(CALL_KINDS),
    steps: 100_000,
    afterMs: random.pick([0, 300, 2_000]),
    fails: random.chance(0.3),
    ...(random.chance(0.1) && { kind: "flexible", repeats: true, copies: 1, afterMs: 2_000 }),
  });
  return { schedule: Array.from({ length: 3 }, drawCall), cancel: drawKey(), retry: drawKey() };
}

/** Schedules a call and ignores a refusal, so that a flood uses all available scheduler capacity. */
export function scheduleIgnoringRefusal(scheduler: Scheduler | undefined, time: number, call: PlannedCall): void {
  scheduler?.schedule(call.key, time + (call.afterMs ?? 0), JSON.stringify(call), call);
}

/** Creates the flood application, extended with JSON transactions that schedule, cancel or retry scheduled calls. */
export function createSchedulingApplication(): Application {
  const work = createDeclaredCostApplication();
  const isJson = (payload: Uint8Array): boolean => payload[0] === "{".charCodeAt(0);
  let steps = 0;
  return {
    ...work,
    standsForIsolated: true,
    usedSteps: () => steps + (work.usedSteps?.() ?? 0),
    check: (payload, ...rest) => (isJson(payload) ? ok(undefined) : work.check(payload, ...rest)),
    screen: (payload, ...rest) => (isJson(payload) || !work.screen ? ok(undefined) : work.screen(payload, ...rest)),
    execute(payload, state, context) {
      if (!isJson(payload)) return work.execute(payload, state, context);
      const { scheduler, time, transactionId } = context;
      const given = JSON.parse(fromUtf8(payload) ?? "") as CallOrder | PlannedCall;
      if ("key" in given) {
        steps += given.takes ?? given.steps;
        for (let copy = 0; copy < (given.copies ?? 0); copy++)
          scheduleIgnoringRefusal(scheduler, time, {
            ...given,
            key: copy === 0 ? given.key : `${transactionId?.()}/${copy}`,
          });
        if (given.fails === true) throw new TransactionFailed("FAILED", "the payload says so");
        return RECEIPT;
      }
      for (const call of given.schedule ?? []) scheduleIgnoringRefusal(scheduler, time, call);
      if (given.cancel !== undefined) scheduler?.cancel(given.cancel);
      if (given.retry !== undefined) scheduler?.retry(given.retry);
      return RECEIPT;
    },
  };
}
