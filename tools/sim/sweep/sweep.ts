/** Runs many simulations on several threads. The results do not depend on the number of threads. */
import { parentPort, Worker, workerData } from "node:worker_threads";
import { runPlannedSimulation, type SweepRun } from "./plan.ts";
import type { SimulationResult } from "../run.ts";

/** The `workerData` value that identifies a worker thread of a seed sweep. */
const SWEEP_THREAD = "cairn sim";
// In a worker thread, execute each run that the main thread sends, and reply with the result.
if (workerData === SWEEP_THREAD)
  parentPort?.on("message", (run: SweepRun) => parentPort?.postMessage(runPlannedSimulation(run)));

/**
 * Runs the plan until a run breaks a rule, or to its end.
 * @param jobs number of threads; 1 runs everything on the calling thread
 * @param each called for every run, in the order in which the runs end
 * @returns the failing run with the lowest seed among those that were run
 */
export async function sweep(
  plan: Iterable<SweepRun>,
  jobs: number,
  each: (run: SweepRun, result: SimulationResult) => void,
): Promise<{ readonly run: SweepRun; readonly result: SimulationResult } | undefined> {
  const runs = plan[Symbol.iterator]();
  let failed: { run: SweepRun; result: SimulationResult } | undefined;
  const next = (): SweepRun | undefined => {
    const drawn = failed === undefined ? runs.next() : undefined;
    return drawn?.done === false ? drawn.value : undefined;
  };
  const done = (run: SweepRun, result: SimulationResult): void => {
    each(run, result);
    if (result.violation !== undefined && (failed === undefined || run.seed < failed.run.seed))
      failed = { run, result };
  };
  if (jobs <= 1) for (let run = next(); run !== undefined; run = next()) done(run, runPlannedSimulation(run));
  else await Promise.all(Array.from({ length: jobs }, () => runWorker(next, done)));
  return failed;
}

function runWorker(
  next: () => SweepRun | undefined,
  done: (run: SweepRun, result: SimulationResult) => void,
): Promise<void> {
  return new Promise((resolve, reject) => {
    const worker = new Worker(new URL(import.meta.url), { execArgv: [], workerData: SWEEP_THREAD });
    let current: SweepRun | undefined;
    const goOn = (): void => {
      current = next();
      if (current === undefined) void worker.terminate().then(() => resolve());
      else worker.postMessage(current);
    };
    worker.on("message", (result: SimulationResult) => {
      done(current as SweepRun, result);
      goOn();
    });
    worker.on("error", reject);
    goOn();
  });
}
