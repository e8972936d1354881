/** Finds repeating calls that the code of an upgrade repeats sooner than their waiting run, or not at all. */
import { utf8 } from "../../../base/bytes.ts";
import type { Application, ExecutionContext, Scheduler } from "../../../chain/execution/application.ts";
import { toRunningCall, type WaitingCall } from "../../../chain/execution/schedule.ts";
import type { LateRepetition } from "../../api/upgrade.ts";
import { NO_STATE } from "../../application/jobs/jobRecords.ts";

export interface Upgrade extends Pick<ExecutionContext, "height" | "time" | "rules" | "producers"> {
  readonly from: Code;
  readonly to: Code;
}

interface Code {
  readonly load: () => Application;
  readonly version: number;
}

/** Tries the latest call of each operation. @param calls waiting calls in the order of their queues */
export function compareRepetitions(
  calls: Iterable<WaitingCall>,
  upgrade: Upgrade,
): { readonly late: LateRepetition[]; readonly ending: WaitingCall[] } {
  const latest = new Map<string, WaitingCall>();
  for (const call of calls) if (call.kind === "flexible") latest.set(call.payload.split(":", 1).join(), call);
  const [late, ending] = [[] as LateRepetition[], [] as WaitingCall[]];
  for (const call of latest.values()) {
    const { key, plannedAt } = toRunningCall(call);
    const next = findNextTime(call, upgrade.to, upgrade);
    const findEarlier = () => findNextTime(call, upgrade.from, upgrade);
    if (next < plannedAt && next < findEarlier()) late.push({ key, scheduledFor: plannedAt });
    if (!Number.isFinite(next) && Number.isFinite(findEarlier())) ending.push(call);
  }
  return { late, ending };
}

export function describeLateRepetition({ key, scheduledFor }: LateRepetition): string {
  return (
    `The new code repeats calls such as ${JSON.stringify(key)} sooner, but its waiting run stays at ` +
    `${new Date(scheduledFor).toISOString()}. To move it, schedule its key again after the upgrade.`
  );
}

/** Returns when some code would repeat a call that ran at the time of the upgrade; Infinity if it would not. */
function findNextTime(call: WaitingCall, { load, version }: Code, { height, time, rules, producers }: Upgrade): number {
  let next = Number.POSITIVE_INFINITY;
  const stop = (): never => {
    throw new Error("the trial of a repeating call changes nothing");
  };
  const schedule: Scheduler["schedule"] = (_key, at, _payload, terms) => {
    if (terms?.repeats === true) next = at;
    return stop();
  };
  try {
    load().execute(
      utf8(call.payload),
      { ...NO_STATE, put: stop, delete: stop },
      {
        height,
        time,
        rules,
        producers,
        version,
        view: 0,
        proposeProducers: stop,
        isScheduled: true,
        stepsMax: call.steps,
        scheduler: { schedule, cancel: stop, retry: stop },
        runningCall: { key: call.key, steps: call.steps, plannedAt: time, hasRepeated: false },
      },
    );
  } catch {
    // A repeating call schedules its next run before anything else, and is stopped there.
  }
  return next;
}
