/**
 * Shrinks a failing run to a smaller one that fails the same oracle: fewer scheduled faults (delta debugging, Zeller
 * and Hildebrandt 2002), fewer background fault rates, fewer nodes and less time.
 */
import type { TestedApplication } from "../world/application.ts";
import { drawRunOptions, type SweepRun } from "./plan.ts";
import { type FaultProfile, NO_FAULTS } from "../faultProfiles.ts";
import { type RunOptions, runSimulation, type SimulationResult } from "../run.ts";
import { involvesOnlyNodesBelow, type Fault, type ScheduledFault } from "../faultSchedule.ts";

/** A run with an explicit fault schedule, in place of drawn faults. */
export interface ExplicitRun extends Omit<SweepRun, "faults"> {
  readonly profile: FaultProfile;
  readonly schedule: readonly ScheduledFault[];
}

export interface ShrinkResult {
  readonly run: ExplicitRun;
  readonly result: SimulationResult;
  /** Number of runs that the search has tried. */
  readonly tries: number;
}

/**
 * Fields of a fault profile that act continuously, outside the schedule. The shrinker tries to disable each of them.
 */
export const RATES = [
  "latency",
  "bytesPerMs",
  "corruption",
  "urgent",
  "disk",
  "clock",
  "brokenForGood",
  "checkedOnTheSpot",
] as const;
export type Rate = (typeof RATES)[number];

/** Returns the options with which {@link runSimulation} repeats a run. */
export function toRunOptions({ profile, ...run }: ExplicitRun, tested?: TestedApplication): RunOptions {
  return { ...run, ...drawRunOptions(run, tested), faults: profile };
}

/**
 * Searches for a smaller run that fails the same oracle.
 * @param budget maximum number of runs
 * @param tested the application that runs; default: the built-in one
 * @returns undefined when the run does not fail again with its recorded fault schedule
 */
export function shrink(
  start: ExplicitRun,
  oracle: string,
  budget: number,
  tested?: TestedApplication,
): ShrinkResult | undefined {
  let tries = 0;
  let best: { run: ExplicitRun; result: SimulationResult } | undefined;
  const fails = (run: ExplicitRun): boolean => {
    if (tries >= budget) return false;
    tries++;
    const result = runSimulation(toRunOptions(run, tested));
    if (result.violation?.oracle !== oracle) return false;
    best = { run, result };
    return true;
  };
  if (!fails(start)) return undefined;
  const current = (): ExplicitRun => (best as { run: ExplicitRun }).run;
  fails({ ...start, schedule: [] });
  shrinkDuration(current, fails);
  dropFaults(current, fails);
  dropNodes(current, fails);
  for (const rate of RATES) {
    const { profile } = current();
    if (profile[rate] !== NO_FAULTS[rate]) fails({ ...current(), profile: { ...profile, [rate]: NO_FAULTS[rate] } });
  }
  dropFaults(current, fails);
  fails({ ...current(), schedule: current().schedule.map(roundFaultTimesToMs) });
  const { run, result } = best as unknown as { run: ExplicitRun; result: SimulationResult };
  return { run, result, tries };
}

/** Rounds the times of a fault to whole milliseconds, so that reports and URLs are easier to read. */
function roundFaultTimesToMs({ atUs, fault }: ScheduledFault): ScheduledFault {
  const values = Object.entries(fault).map(([name, value]) => [
    name,
    typeof value === "number" ? Math.round(value) : value,
  ]);
  return { atUs: 1000 * Math.round(atUs / 1000), fault: Object.fromEntries(values) as Fault };
}

type Attempt = (run: ExplicitRun) => boolean;

/** Halves the duration as long as the run still fails, and drops the faults after its end. */
function shrinkDuration(current: () => ExplicitRun, fails: Attempt): void {
  for (let shorter = true; shorter;) {
    const run = current();
    const durationMs = Math.floor(run.durationMs / 2);
    shorter = durationMs >= 250 && fails({ ...run, durationMs, schedule: listFaultsBefore(run.schedule, durationMs) });
  }
}

function listFaultsBefore(schedule: readonly ScheduledFault[], ms: number): ScheduledFault[] {
  return schedule.filter(({ atUs }) => atUs < ms * 1000);
}

function dropFaults(current: () => ExplicitRun, fails: Attempt): void {
  for (let size = Math.ceil(current().schedule.length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let at = 0; at < current().schedule.length;) {
      const { schedule } = current();
      const rest = [...schedule.slice(0, at), ...schedule.slice(at + size)];
      if (!fails({ ...current(), schedule: rest })) at += size;
    }
  }
}

function dropNodes(current: () => ExplicitRun, fails: Attempt): void {
  while (current().followers > 0 && fails(withFewerNodes(current(), current().producers, current().followers - 1)));
  while (current().producers > 1 && fails(withFewerNodes(current(), current().producers - 1, current().followers)));
}

/** Removes the last nodes, and the faults that concern them. */
function withFewerNodes(run: ExplicitRun, producers: number, followers: number): ExplicitRun {
  const schedule = run.schedule.filter(({ fault }) => involvesOnlyNodesBelow(fault, producers + followers));
  return { ...run, producers, followers, schedule };
}
